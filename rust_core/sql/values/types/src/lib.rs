//! PostgreSQL's types: values, formats, operators, casts, row and key codecs.
//!
//! - `value` has single values (`datum`), columns of values (`batch`), and arrays, which are values
//!   that hold such a column. All support NULL.
//! - `format` turns values into PostgreSQL's text and binary forms and back; what a session can set
//!   (`DateStyle`, `TimeZone`, `extra_float_digits`) is an argument, never a global.
//! - `functions` defines the built-in functions. Their signatures come from `postgres`, which holds
//!   extracts of PostgreSQL's catalogs.
//! - `catalog` lists types, procedures, operators and casts under PostgreSQL's OIDs; the binder
//!   resolves overloads over it and the executor calls the kernels that it names.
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

pub mod catalog;
pub mod codec;
mod context;
mod float;
pub mod format;
pub mod functions;
pub mod inverted;
mod json;
pub mod kernel;
mod keywords;
mod lexical;
mod oids;
mod order;
mod packed;
mod packed_rows;
pub mod postgres;
mod quoting;
mod regex;
mod sequences;
mod signature;
mod type_id;
pub mod value;
pub mod vector;

pub use context::catalog_view::{CatalogKey, ColumnFilter, RowRequest};
pub use context::catalog_view::{
    CatalogView, Definition, ENUM_IN, EncodedRows, KEPT_ROUTINES, KEPT_ZONE, Label, MembershipKind,
    Part, ROLES, Relations, Right, Routine, RoutinePart, SCHEMAS, Securable, Sizes, TEMPORARY,
    TableFacts, UserRoutine, is_temporary, kept_calls, replace_labels, support_functions,
    support_routines, with_routine_names, with_type_names,
};
pub use context::{
    BytesOutput, EvalContext, Locales, SessionFormat, SignalTargets, TextSettings, VolatileState,
};
pub use datetime::{DateOrder, DateOutput, Interval, IntervalOutput, TimeZone, zone_abbreviations};
pub use format::record;
pub use functions::collation::encode_key_column;
pub use functions::names::system::size_pretty;
pub use functions::packed::identifiers::tid_of_row;
pub use functions::packed::{extents::Extent, fold::Fold};
pub use functions::tables::{partition_hash, partition_span};
pub use kernel::{Argument, Kernel};
pub use numeric::Numeric;
pub use packed::identifiers::key_of_tid;
pub use packed::{money::Money, vector_elements};
pub use packed_rows::pack_rows;
use phantom_datetime as datetime;
pub use phantom_memory::{Account, Meter, Pace, QueryMemory, Share, SpillFile, SpillFiles};
pub use phantom_numeric as numeric;
pub use phantom_text::collator::{Collator, VERSION as COLLATOR_VERSION};
pub use phantom_text::config::{CONFIGS as TEXT_CONFIGS, Config as TextConfig};
pub use quoting::{always_quoted, quoted};
pub use regex::ctype::Ctype;
pub use sequences::{
    Notification, RowEvent, SequenceBounds, SequenceValues, SideEffects, has_used_up_values,
};
pub use signature::support::{SUPPORT_FUNCTIONS, extension_type_functions};
pub use type_id::row_array;
pub use type_id::{Category, FIRST_USER_OID, KEPT_SCHEMA, NO_TYPMOD, OperatorClass, TypeId};
pub use value::array::{Array, Dimension};
pub use value::batch::{BATCH_ROWS, Batch, Column, Nulls, Selection, TextVector, Values};
pub use value::datum::{Datum, ValueRef};
