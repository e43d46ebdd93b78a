//! PostgreSQL's types: values, formats, operators, casts, row and key codecs.
//!
//! - `datum` is one value, and `batch` holds columns of values; both support NULL. An `array` is a
//!   value that holds such a column.
//! - `format` turns values into PostgreSQL's text and binary forms and back; what a session can set
//!   (`DateStyle`, `TimeZone`, `extra_float_digits`) is an argument, never a global.
//! - `catalog` lists types, procedures, operators and casts under PostgreSQL's OIDs; the binder
//!   resolves overloads over it and the executor calls the kernels that it names.
//! - `codec` encodes keys (bytes that sort as the values do) and rows (any column without the
//!   rest).
//! - Errors are values (`phantom_base::Error`) with PostgreSQL 15's texts and codes. Collation is
//!   `C`, ctype `C.UTF-8`.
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

mod account;
mod array;
pub mod batch;
pub mod catalog;
pub mod codec;
mod datetime;
pub mod datum;
pub mod format;
pub mod functions;
mod json;
pub mod kernel;
mod meter;
pub mod numeric;
mod registered;
mod sequences;
mod spill;
mod type_id;
pub mod vector;

pub use account::{Account, QueryMemory, Share};
pub use array::{Array, Dimension};
pub use batch::{BATCH_ROWS, Batch, Column, Nulls, Selection, TextVector, Values};
pub use datetime::Interval;
pub use datum::{Datum, ValueRef};
pub use format::{BytesOutput, DateOrder, DateOutput, IntervalOutput, SessionFormat, TimeZone};
pub use functions::names::system::size_pretty;
pub use kernel::{Argument, Draws, EvalContext, Kernel, Reach};
pub use meter::{Meter, Pace};
pub use numeric::Numeric;
pub use registered::{
    Definition, Dictionary, ENUM_IN, EncodedRows, Label, Part, ROLES, Relations, Right, SCHEMAS,
    Securable, Sizes, TEMPORARY, is_temporary, quoted, support_functions, with_type_names,
};
pub use sequences::{
    Notification, SequenceBounds, SequenceNews, SequenceValues, has_used_up_values,
};
pub use spill::{SpillFile, SpillFiles};
pub use type_id::{Category, FIRST_USER_OID, KEPT_SCHEMA, NO_TYPMOD, TypeId};
