//! The supported part of `pg_operator`, with one file per subject.

mod addresses;
mod arrays;
mod bits;
mod citext;
mod hstore;
mod json;
mod logs;
mod names;
mod numbers;
mod paths;
mod ranges;
mod records;
mod text_search;
mod texts;
mod times;
mod trigrams;
mod vectors;

use super::Operator;
use crate::TypeId as T;

/// All operators, by OID.
pub static OPERATORS: &[Operator] = merged!(
    Operator,
    [
        addresses::ROWS,
        arrays::ROWS,
        bits::ROWS,
        json::ROWS,
        hstore::ROWS,
        citext::ROWS,
        paths::ROWS,
        ranges::ROWS,
        logs::ROWS,
        names::ROWS,
        numbers::ROWS,
        records::ROWS,
        text_search::ROWS,
        texts::ROWS,
        times::ROWS,
        trigrams::ROWS,
        vectors::ROWS
    ]
);

const fn infix(
    oid: u32,
    (left, name, right, ret): (T, &'static str, T, T),
    procedure: u32,
    (commutator, negator): (u32, u32),
) -> Operator {
    Operator { oid, name, left: Some(left), right, ret, procedure, commutator, negator }
}

const fn prefix(oid: u32, (name, right, ret): (&'static str, T, T), procedure: u32) -> Operator {
    Operator { oid, name, left: None, right, ret, procedure, commutator: 0, negator: 0 }
}
