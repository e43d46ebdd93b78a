//! PostgreSQL's types: values, their text and binary forms, and row and key codecs.
//!
//! - `value` has single values (`datum`), columns of values (`batch`), and arrays, which are values
//!   that hold such a column. All support NULL.
//! - `format` turns values into PostgreSQL's text and binary forms and back; what a session can set
//!   (`DateStyle`, `TimeZone`, `extra_float_digits`) is an argument, never a global.
//! - `postgres` holds extracts of PostgreSQL's catalogs.
//! - `json`, `packed` and `regex` have the structure of the types that are more than a number or a text.
//! - `codec` encodes keys (bytes that sort as the values do) and rows (any column without the
//!   rest).
//! - Errors are values (`phantom_base::Error`) with PostgreSQL 15's texts and codes. Texts compare
//!   by their bytes; the binder has other collations compare sort keys.
//!
//! Nothing here knows tables, plans, storage or time: the time of a statement is an argument too.

#![allow(
    clippy::cast_sign_loss,
    clippy::cast_possible_wrap,
    clippy::cast_precision_loss,
    clippy::float_cmp,
    clippy::similar_names,
    clippy::many_single_char_names,
    reason = "arithmetic on representations is this crate's subject; ranges are checked beside"
)]

pub mod codec;
pub mod context;
pub mod float;
pub mod format;
pub mod json;
pub mod keywords;
pub mod lexical;
mod order;
pub mod packed;
pub mod postgres;
mod quoting;
pub mod regex;
mod sequences;
pub mod signature;
pub mod type_id;
pub mod value;
pub mod vector;

pub use context::catalog_view::{
    CatalogKey, CatalogView, ColumnFilter, Definition, ENUM_IN, EncodedRows, Label, MembershipKind,
    ROLES, RelationPart, Relations, Right, Routine, RoutinePart, RowRequest, SCHEMAS,
    STORED_ROUTINE_SCHEMA, STORED_ZONE_PREFIX, Securable, Sizes, TEMPORARY, TableFacts,
    UserRoutine, is_temporary, replace_labels, stored_calls, support_functions, support_routines,
    with_routine_names, with_type_names,
};
pub use context::{
    BytesOutput, EvalContext, Locales, SessionFormat, SignalTargets, TextSettings, VolatileState,
};
pub use format::record;
pub use packed::identifiers::key_of_tid;
pub use packed::money::Money;
pub use packed::vector_elements;
pub use phantom_datetime::{
    DateOrder, DateOutput, Interval, IntervalOutput, TimeZone, zone_abbreviations,
};
pub use phantom_numeric::Numeric;
pub use quoting::{always_quoted, quoted};
pub use regex::ctype::Ctype;
pub use sequences::{
    Notification, RowEvent, SequenceBounds, SequenceValues, SideEffects, has_used_up_values,
};
pub use signature::support::{SUPPORT_FUNCTIONS, extension_type_functions};
pub use type_id::{
    Category, FIRST_USER_OID, NO_TYPMOD, OperatorClass, STORED_TYPE_SCHEMA, TypeId, row_array,
};
pub use value::array::{Array, Dimension};
pub use value::batch::{BATCH_ROWS, Batch, Column, Nulls, Selection, TextVector, Values};
pub use value::datum::{Datum, ValueRef};
