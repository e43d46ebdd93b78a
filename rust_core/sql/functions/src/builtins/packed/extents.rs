//! Sorts ranges into classes by their width, so that a B-tree can find those that touch a given one.
//!
//! The ranges of class `c` are narrower than 2^c. So one of them can reach a point only if it begins less than 2^c
//! before it. Bounds are rounded to floats, which keeps their order.
//!
//! A range's *key* has its class, counted from 0, and then the leading bits of its lower bound.

use std::ops::Range;

use phantom_types::Datum;
use phantom_types::format::range::Cut;

use super::ranges::bounds;
use crate::Kernel;
use crate::builtins::definition::{Function, function};

/// The lowest class, which also holds all narrower ranges.
const NARROWEST: i16 = -64;
/// The class of the ranges whose width is infinite, or nearly.
const UNBOUNDED: i16 = 1_000;

/// The rounded bounds of a range.
#[derive(Clone, Copy, Debug)]
pub struct Extent {
    lower: f64,
    upper: f64,
}

impl Extent {
    /// The bits of a key that hold the bound.
    pub const BOUND_BITS: u32 = 52;

    /// Returns `None` for an empty range.
    pub fn of(range: &Datum) -> Option<Self> {
        bounds(range).map(|[lower, upper]| Self { lower: rounded(&lower), upper: rounded(&upper) })
    }

    fn class(self) -> i16 {
        // Indexes store the class, so it must not depend on how a library rounds a logarithm. It is read from
        // the float's exponent instead.
        let biased = ((self.upper - self.lower).abs().to_bits() >> 52) as i16;
        (biased - 1_022).clamp(NARROWEST, UNBOUNDED)
    }

    /// The keys of the ranges that may touch this extent, within the class of `key`.
    pub fn keys_nearby(self, key: i64) -> Range<i64> {
        let class = class_of(key);
        let from = width_of(class).map_or(f64::NEG_INFINITY, |width| self.lower - width);
        key_of(class, from)..key_of(class, self.upper) + 1
    }

    /// The lowest key of the class after that of `key`.
    pub fn next_class(key: i64) -> i64 {
        ((key >> Self::BOUND_BITS) + 1) << Self::BOUND_BITS
    }
}

fn key_of(class: i16, bound: f64) -> i64 {
    // Adding zero removes the sign of a zero.
    let bits = (bound + 0.0).to_bits();
    let ordered = if bound < 0.0 { !bits } else { bits | 1 << 63 };
    i64::from(class - NARROWEST) << Extent::BOUND_BITS
        | (ordered >> (64 - Extent::BOUND_BITS)).cast_signed()
}

fn class_of(key: i64) -> i16 {
    (key >> Extent::BOUND_BITS) as i16 + NARROWEST
}

/// The limit on the widths of a class, if it has one.
fn width_of(class: i16) -> Option<f64> {
    (NARROWEST..UNBOUNDED)
        .contains(&class)
        .then(|| f64::from_bits(u64::from((class + 1_023).unsigned_abs()) << 52))
}

fn rounded(cut: &Cut) -> f64 {
    match &cut.value {
        Datum::Int4(bound) | Datum::Date(bound) => f64::from(*bound),
        Datum::Int8(bound) | Datum::Timestamp(bound) | Datum::TimestampTz(bound) => *bound as f64,
        // NaN sorts after all numbers, and `min` replaces it.
        Datum::Numeric(bound) => bound.to_f64_unchecked().min(f64::INFINITY),
        _ if cut.is_after => f64::INFINITY,
        _ => f64::NEG_INFINITY,
    }
}

const KEY: Kernel = Kernel::scalar(|arguments, _| {
    Ok(Extent::of(&arguments[0])
        .map_or(Datum::Null, |extent| Datum::Int8(key_of(extent.class(), extent.lower))))
});

/// `(range, key)`: the lower bound in multiples of the width of the key's class. If two ranges of at most that class
/// touch, their cells differ by at most one.
const CELL: Kernel = Kernel::scalar(|arguments, _| {
    let (Some(extent), Datum::Int8(key)) = (Extent::of(&arguments[0]), &arguments[1]) else {
        return Ok(Datum::Null);
    };
    Ok(Datum::Float8(width_of(class_of(*key)).map_or(0.0, |width| (extent.lower / width).floor())))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("phantom.width_key(anyrange) -> int8", KEY).oid(9357),
    function("phantom.width_cell(anyrange, int8) -> float8", CELL).oid(9358),
];
