//! Procedures of bit strings.

use super::{Procedure, immutable};
use crate::TypeId as T;
use crate::functions::packed::{self, bits};

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    immutable(1581, "biteq", &[T::BIT, T::BIT], T::BOOL, packed::EQ),
    immutable(1582, "bitne", &[T::BIT, T::BIT], T::BOOL, packed::NE),
    immutable(1592, "bitge", &[T::BIT, T::BIT], T::BOOL, packed::GE),
    immutable(1593, "bitgt", &[T::BIT, T::BIT], T::BOOL, packed::GT),
    immutable(1594, "bitle", &[T::BIT, T::BIT], T::BOOL, packed::LE),
    immutable(1595, "bitlt", &[T::BIT, T::BIT], T::BOOL, packed::LT),
    immutable(1596, "bitcmp", &[T::BIT, T::BIT], T::INT4, packed::CMP),
    immutable(1666, "varbiteq", &[T::VARBIT, T::VARBIT], T::BOOL, packed::EQ),
    immutable(1667, "varbitne", &[T::VARBIT, T::VARBIT], T::BOOL, packed::NE),
    immutable(1668, "varbitge", &[T::VARBIT, T::VARBIT], T::BOOL, packed::GE),
    immutable(1669, "varbitgt", &[T::VARBIT, T::VARBIT], T::BOOL, packed::GT),
    immutable(1670, "varbitle", &[T::VARBIT, T::VARBIT], T::BOOL, packed::LE),
    immutable(1671, "varbitlt", &[T::VARBIT, T::VARBIT], T::BOOL, packed::LT),
    immutable(1672, "varbitcmp", &[T::VARBIT, T::VARBIT], T::INT4, packed::CMP),
    immutable(1673, "bitand", &[T::BIT, T::BIT], T::BIT, bits::BIT_AND),
    immutable(1674, "bitor", &[T::BIT, T::BIT], T::BIT, bits::BIT_OR),
    immutable(1675, "bitxor", &[T::BIT, T::BIT], T::BIT, bits::BITXOR),
    immutable(1676, "bitnot", &[T::BIT], T::BIT, bits::BITNOT),
    immutable(1677, "bitshiftleft", &[T::BIT, T::INT4], T::BIT, bits::BITSHIFTLEFT),
    immutable(1678, "bitshiftright", &[T::BIT, T::INT4], T::BIT, bits::BITSHIFTRIGHT),
    immutable(1679, "bitcat", &[T::VARBIT, T::VARBIT], T::VARBIT, bits::BITCAT),
    immutable(1680, "substring", &[T::BIT, T::INT4, T::INT4], T::BIT, bits::BITSUBSTR),
    immutable(1681, "length", &[T::BIT], T::INT4, bits::BITLENGTH),
    immutable(1682, "octet_length", &[T::BIT], T::INT4, bits::BITOCTETLENGTH),
    immutable(1683, "bit", &[T::INT4, T::INT4], T::BIT, bits::BITFROMINT),
    immutable(1684, "int4", &[T::BIT], T::INT4, bits::BITTOINT4),
    immutable(1685, "bit", &[T::BIT, T::INT4, T::BOOL], T::BIT, bits::BIT),
    immutable(1687, "varbit", &[T::VARBIT, T::INT4, T::BOOL], T::VARBIT, bits::VARBIT),
    immutable(1698, "position", &[T::BIT, T::BIT], T::INT4, bits::BITPOSITION),
    immutable(1699, "substring", &[T::BIT, T::INT4], T::BIT, bits::BITSUBSTR),
    immutable(1812, "bit_length", &[T::BIT], T::INT4, bits::BITLENGTH),
    immutable(2075, "bit", &[T::INT8, T::INT4], T::BIT, bits::BITFROMINT),
    immutable(2076, "int8", &[T::BIT], T::INT8, bits::BITTOINT8),
    immutable(3030, "overlay", &[T::BIT, T::BIT, T::INT4, T::INT4], T::BIT, bits::BITOVERLAY),
    immutable(3031, "overlay", &[T::BIT, T::BIT, T::INT4], T::BIT, bits::BITOVERLAY),
    immutable(3032, "get_bit", &[T::BIT, T::INT4], T::INT4, bits::BITGETBIT),
    immutable(3033, "set_bit", &[T::BIT, T::INT4, T::INT4], T::BIT, bits::BITSETBIT),
    immutable(6162, "bit_count", &[T::BIT], T::INT8, bits::BIT_BIT_COUNT),
    immutable(9540, "hamming_distance", &[T::BIT, T::BIT], T::FLOAT8, bits::HAMMING_DISTANCE),
    immutable(9541, "jaccard_distance", &[T::BIT, T::BIT], T::FLOAT8, bits::JACCARD_DISTANCE),
    immutable(9542, "binary_quantize", &[T::VECTOR], T::BIT, bits::BINARY_QUANTIZE),
    immutable(9543, "binary_quantize", &[T::HALFVEC], T::BIT, bits::BINARY_QUANTIZE),
    immutable(9863, "", &[T::BIT], T::VARBIT, packed::RETYPE),
    immutable(9864, "", &[T::VARBIT], T::BIT, packed::RETYPE),
];
