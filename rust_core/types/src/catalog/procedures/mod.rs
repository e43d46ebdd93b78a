//! The supported part of `pg_proc`, with one file per subject.

mod addresses;
mod arrays;
mod bits;
mod cache;
mod citext;
mod citus;
mod extensions;
mod hstore;
mod json;
mod logs;
mod names;
mod numbers;
mod paths;
mod patterns;
mod ranges;
mod records;
mod rows;
mod system;
mod text_search;
mod texts;
mod times;
mod vectors;
mod words;

use super::{Procedure, Volatility};
use crate::{Kernel, TypeId as T};

/// All procedures, by OID.
pub static PROCEDURES: &[Procedure] = merged!(
    Procedure,
    [
        addresses::ROWS,
        arrays::ROWS,
        bits::ROWS,
        cache::ROWS,
        citus::ROWS,
        extensions::ROWS,
        json::ROWS,
        hstore::ROWS,
        citext::ROWS,
        paths::ROWS,
        ranges::ROWS,
        logs::ROWS,
        names::ROWS,
        numbers::ROWS,
        patterns::ROWS,
        records::ROWS,
        rows::ROWS,
        system::ROWS,
        text_search::ROWS,
        texts::ROWS,
        times::ROWS,
        vectors::ROWS,
        words::ROWS,
    ]
);

/// Stable system procedures that read encodings or session state, not the catalog.
const OF_NO_CATALOG: [u32; 11] = [1597, 2026, 2034, 2077, 2560, 2854, 2943, 3163, 3294, 9063, 9065];

/// Whether a procedure reads the catalog.
pub fn asks_catalog(oid: u32) -> bool {
    let mut rows = [citus::ROWS, names::ROWS, system::ROWS].into_iter();
    let found = rows.find_map(|rows| {
        let place = rows.binary_search_by_key(&oid, |procedure| procedure.oid);
        place.ok().map(|place| &rows[place])
    });
    let is_stable = found.is_some_and(|it| matches!(it.volatility, Volatility::Stable));
    is_stable && !OF_NO_CATALOG.contains(&oid)
}

const fn strict(
    oid: u32,
    name: &'static str,
    (args, ret): (&'static [T], T),
    (volatility, kernel): (Volatility, Kernel),
) -> Procedure {
    Procedure { oid, name, args, variadic: None, ret, strict: true, volatility, kernel }
}

const fn immutable(
    oid: u32,
    name: &'static str,
    args: &'static [T],
    ret: T,
    kernel: Kernel,
) -> Procedure {
    strict(oid, name, (args, ret), (Volatility::Immutable, kernel))
}

const fn stable(
    oid: u32,
    name: &'static str,
    args: &'static [T],
    ret: T,
    kernel: Kernel,
) -> Procedure {
    strict(oid, name, (args, ret), (Volatility::Stable, kernel))
}

const fn volatile(
    oid: u32,
    name: &'static str,
    args: &'static [T],
    ret: T,
    kernel: Kernel,
) -> Procedure {
    strict(oid, name, (args, ret), (Volatility::Volatile, kernel))
}

/// A non-strict procedure: it is also called with NULL arguments.
const fn loose(
    oid: u32,
    name: &'static str,
    (args, ret): (&'static [T], T),
    (volatility, kernel): (Volatility, Kernel),
) -> Procedure {
    Procedure { oid, name, args, variadic: None, ret, strict: false, volatility, kernel }
}

/// A non-strict procedure that takes any number of arguments of any type.
const fn concat(oid: u32, name: &'static str, kernel: Kernel) -> Procedure {
    Procedure {
        oid,
        name,
        args: &[T::ANY],
        variadic: Some(T::ANY),
        ret: T::TEXT,
        strict: false,
        volatility: Volatility::Stable,
        kernel,
    }
}
