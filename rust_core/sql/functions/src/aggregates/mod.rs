//! Mergeable aggregate states: each shard computes a partial state, and the gathering node combines
//! them.
//!
//! A state goes through `accumulate` (rows), `combine` (states of other nodes, serialized or not)
//! and `finish` (the value). The result does not depend on how rows were spread over states, or on
//! the order in which states were combined: sums are exact until `finish`, even for floats.
//! In `Phase::Whole`, whose states are never combined, floats round as PostgreSQL's do.
//!
//! - `AGGREGATES` lists them under PostgreSQL's OIDs, with its result types. The executor handles
//!   DISTINCT, FILTER and ORDER BY.
//! - `States` holds one state per group, so that a batch is accumulated in one pass.
//! - Of equal values that look different (1.0 and 1.00, -0 and 0) `min` and `max` keep the one that
//!   came last, as PostgreSQL does. That depends on row order, as do the aggregates that list all
//!   values: `array_agg`, `string_agg` and the aggregates of JSON (`Function::shows_order`).
//!
//! Serialized states begin with `STATE_FORMAT`. Little endian:
//!
//! ```text
//! count     i64
//! integers  count i64 | sum i128
//! numerics  count i64 | sum, as in rows                         (types: numeric/binary)
//! floats    count i64 | flags u8 | first u8 | limb i64 ..       flags: 1 NaN, 2 Infinity,
//!                                                               4 -Infinity, 8 not only -0
//! vectors   length u32 | as floats, a dimension
//! lengths   count i64 | months i64 | days i64 | microseconds i128
//! squares   length u32 | the values, as numerics or floats | their squares, likewise
//! pairs     for x, y, x*x, y*y and x*y: length u32 | as floats
//! extremes  nothing, or the value as the one column of a row    (types: codec/row)
//! booleans  nothing, or u8
//! bits      nothing, or i64
//! folded    nothing, or the value in PostgreSQL's binary form
//! lists     length u32 | the value as the one column of a row, a value
//! pieces    nothing, or length of the first delimiter u32 | each delimiter and piece
//! ```

mod errors;
mod exact;
mod folded;
mod lists;
mod pieces;
mod registry;
mod regression;
mod rounded;
mod single;
mod squares;
mod states;
mod sums;
mod vectors;

pub use exact::ExactSum;
pub use registry::{
    AGGREGATES, Aggregate, Function, JSON_ROW_TYPMOD, Regression, Spread, aggregate,
    aggregate_for_typmod, aggregates_named,
};
pub use states::{Groups, Phase, STATE_FORMAT, States};
