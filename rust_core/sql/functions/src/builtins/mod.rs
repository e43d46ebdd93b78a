//! The implementations of procedures, with one file per subject. Kernels are named after
//! PostgreSQL's `prosrc`, in capitals.
//!
//! Each function is written once, over values (`fn(a, b) -> Result<r>`), and `lanes` derives its
//! scalar and batch forms. The list `FUNCTIONS` at the end of each module registers its kernels
//! under their signatures.

/// Defines kernels that are evaluated row by row.
macro_rules! kernels {
    ($($name:ident = |$arguments:tt, $cx:tt| $body:expr;)+) => { $(
        pub(crate) const $name: Kernel = Kernel::scalar(|$arguments, $cx| $body);
    )+ };
}

pub(crate) mod arrays;
pub(crate) mod bytes;
pub mod cache;
pub(crate) mod cast;
pub(crate) mod collation;
pub(crate) mod compare;
pub(crate) mod definition;
pub(crate) mod digest;
pub(crate) mod domains;
pub mod extensions;
pub(crate) mod float;
pub(crate) mod format;
mod hashes;
pub(crate) mod integer;
pub mod json;
pub(crate) mod lanes;
pub(crate) mod like;
pub(crate) mod lsn;
pub(crate) mod names;
pub(crate) mod numeric;
pub(crate) mod packed;
pub(crate) mod parsing;
pub(crate) mod random;
pub(crate) mod ranks;
pub(crate) mod records;
pub(crate) mod regex;
pub(crate) mod rows;
pub(crate) mod session;
pub mod sets;
pub(crate) mod support;
pub(crate) mod tables;
pub(crate) mod text;
pub(crate) mod times;
mod timetz;
pub(crate) mod transcendental;
pub(crate) mod unicode;
pub(crate) mod uuid;
pub(crate) mod vectors;

pub(crate) use times::datetime;

use phantom_base::{Error, sqlstate};

/// The definitions of each module.
pub(crate) const MODULES: &[&[definition::Function]] = &[
    arrays::FUNCTIONS,
    arrays::assign::FUNCTIONS,
    arrays::build::FUNCTIONS,
    arrays::percentile::FUNCTIONS,
    arrays::reorder::FUNCTIONS,
    bytes::FUNCTIONS,
    cache::FUNCTIONS,
    cast::FUNCTIONS,
    collation::FUNCTIONS,
    compare::FUNCTIONS,
    digest::FUNCTIONS,
    domains::FUNCTIONS,
    extensions::citext::FUNCTIONS,
    extensions::fuzzystrmatch::FUNCTIONS,
    extensions::ltree::FUNCTIONS,
    extensions::passwords::FUNCTIONS,
    extensions::pg_trgm::FUNCTIONS,
    extensions::pgcrypto::FUNCTIONS,
    extensions::unaccent::FUNCTIONS,
    extensions::uuid_ossp::FUNCTIONS,
    float::FUNCTIONS,
    format::FUNCTIONS,
    format::amount::FUNCTIONS,
    format::datetime::FUNCTIONS,
    hashes::FUNCTIONS,
    integer::FUNCTIONS,
    json::FUNCTIONS,
    json::constructors::FUNCTIONS,
    json::hstore::FUNCTIONS,
    json::path::FUNCTIONS,
    json::path::extraction::FUNCTIONS,
    json::records::FUNCTIONS,
    json::reshape::FUNCTIONS,
    json::rows::FUNCTIONS,
    json::subscripts::FUNCTIONS,
    like::FUNCTIONS,
    lsn::FUNCTIONS,
    names::FUNCTIONS,
    names::citus::FUNCTIONS,
    names::descriptions::FUNCTIONS,
    names::encodings::FUNCTIONS,
    names::extracts::FUNCTIONS,
    names::labels::FUNCTIONS,
    names::privileges::FUNCTIONS,
    names::system::FUNCTIONS,
    numeric::FUNCTIONS,
    packed::addresses::FUNCTIONS,
    packed::bits::FUNCTIONS,
    packed::identifiers::FUNCTIONS,
    packed::money::FUNCTIONS,
    packed::extents::FUNCTIONS,
    packed::multiranges::FUNCTIONS,
    packed::ranges::FUNCTIONS,
    packed::text_parts::FUNCTIONS,
    packed::text_search::FUNCTIONS,
    packed::vectors::FUNCTIONS,
    parsing::FUNCTIONS,
    random::FUNCTIONS,
    ranks::FUNCTIONS,
    records::FUNCTIONS,
    regex::FUNCTIONS,
    rows::FUNCTIONS,
    session::FUNCTIONS,
    sets::FUNCTIONS,
    support::FUNCTIONS,
    tables::FUNCTIONS,
    text::FUNCTIONS,
    times::datetime::FUNCTIONS,
    times::interval::FUNCTIONS,
    times::make::FUNCTIONS,
    times::periods::FUNCTIONS,
    timetz::FUNCTIONS,
    transcendental::FUNCTIONS,
    unicode::FUNCTIONS,
    uuid::FUNCTIONS,
    vectors::FUNCTIONS,
];

fn out_of_range(type_name: &str) -> Error {
    Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, format!("{type_name} out of range"))
}

fn division_by_zero() -> Error {
    Error::new(sqlstate::DIVISION_BY_ZERO, "division by zero")
}
