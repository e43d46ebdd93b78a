//! The CBOR encoding of a bound query, as sent to other nodes in a fragment.
//!
//! Arrays whose first element is a number: the format of the whole, the tag of an expression. Tags
//! are never reused; a reader refuses what it does not know. Values travel in PostgreSQL's binary
//! format, which `phantom_types` reads and writes for every type.
//!
//! The types that cannot contain an expression derive their codecs. The others are read by `Reader`,
//! which bounds their depth, and most of them flatten a part into its parent's array.
//!
//! ```text
//! query     [format, command, relations, from, filter, grouping, targets, distinct, sort, limit, offset, parameters,
//!            with, locks, distinct_on, windows, checks, indexes, dependents, switched, analysis]  [[number, query]..],
//!            [[relation, strength, taken]..], [target..], [window..], [[name, expr]..], [[index, [expr..], condition]..],
//!            [[table, checks, [[attnum, expr]..]]..], [foreign key..] and [json, times, summary, [[relation, name, [column..]]..]],
//!            then target, with_ties and the generated [[attnum, expr]..], which may also end a dependent; as far as there are some
//! command   [0] select | [1, rows, skip_conflicts] insert, then [excluded, [[attnum, expr]..], filter] for DO UPDATE, then [index..] of ON CONFLICT | [2, [[attnum, expr]..]] update | [3] delete | [4, [rule..]] enforce | [5, [foreign key..]] settle
//! relation  [table, version]                 from  [0, relation] | [1, kind, left, right, on] | [2, relation, types, rows]
//! rows      [0, nested] | [1, values] | [2, operation, all, queries] | [3, number] | [4, [[procedure, arguments, types]..], counted] | [5, fragment]
//! with      [number, query], then [all, query] of a recursion
//! nested    [query, [[relation, attnum, expr]..]]
//! grouping  [keys, aggregates, having]       aggregate  [procedure, arguments, distinct, filter, type], then [sort, keys] with an ORDER BY,
//!           or its phase: 1 partial, 2 final
//! window    [relation, partition, order, sort, frame, [[procedure, arguments, filter, type]..]]
//! frame     [by_rows, start, end], or unless it is basic [.., by_groups, exclusion]
//!           an end is [0] first | [1, offset] before | [2] current | [3, offset] behind | [4] last
//! target    [expr, name, hidden, origin table, origin attnum]     sort key  [target, descending, nulls_first]
//! expr      [tag, type, typmod, ..]          null marks an absent field
//! ```

#[cfg(test)]
mod golden;
mod pure;
mod reader;
mod writer;

use minicbor::{Decoder, Encoder};
use phantom_base::{Error, sqlstate};

use super::{Expr, Query};
use reader::Reader;
use writer::Writer;

/// The format that this release writes and reads.
pub const FORMAT: u32 = 1;

/// The CBOR form of a query.
pub fn encode(query: &Query) -> Vec<u8> {
    let mut writer = Writer { out: Encoder::new(Vec::new()), value: Vec::new() };
    writer.query(query).expect("writing to a Vec cannot fail");
    writer.out.into_writer()
}

/// Decodes a query. The result may still be invalid: the executor checks types as it compiles.
///
/// # Errors
/// `XX000` if the bytes are not a query of this format.
pub fn decode(bytes: &[u8]) -> Result<Query, Error> {
    let mut reader = Reader { input: Decoder::new(bytes), depth: 0 };
    reader.query().map_err(|error| {
        Error::new(sqlstate::INTERNAL_ERROR, format!("fragment does not decode: {error}"))
    })
}

/// Decodes one expression.
///
/// # Errors
/// `XX000` if the bytes are not an expression.
pub fn decode_expr(bytes: &[u8]) -> Result<Expr, Error> {
    let expr = Reader { input: Decoder::new(bytes), depth: 0 }.expr();
    expr.map_err(|error| Error::internal(format!("an expression does not decode: {error}")))
}

mod tag {
    pub const CONST: u8 = 0;
    pub const PARAM: u8 = 1;
    pub const COLUMN: u8 = 2;
    pub const GROUP_KEY: u8 = 3;
    pub const AGGREGATE_REF: u8 = 4;
    pub const CALL: u8 = 5;
    pub const CAST_BY_TEXT: u8 = 6;
    pub const RELABEL: u8 = 7;
    pub const AND: u8 = 8;
    pub const OR: u8 = 9;
    pub const NOT: u8 = 10;
    pub const IS: u8 = 11;
    pub const DISTINCT: u8 = 12;
    pub const CASE: u8 = 13;
    pub const COALESCE: u8 = 14;
    pub const NULL_IF: u8 = 15;
    pub const EXTREME: u8 = 16;
    pub const IN: u8 = 17;
    pub const STEPS: u8 = 18;
    pub const PREVIOUS: u8 = 19;
    pub const SUBQUERY: u8 = 20;
    pub const ANY_OF: u8 = 21;
}
