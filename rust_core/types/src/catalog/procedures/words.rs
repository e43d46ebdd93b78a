//! Procedures that format and quote text.

use super::{Procedure, immutable, loose, stable};
use crate::TypeId as T;
use crate::catalog::Volatility::{Immutable, Stable, Volatile};
use crate::functions::format::{self, amount, datetime};
use crate::functions::{digest, session, unicode};

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    immutable(400, "hashtext", &[T::TEXT], T::INT4, digest::HASHTEXT),
    immutable(448, "hashtextextended", &[T::TEXT, T::INT8], T::INT8, digest::HASHTEXTEXTENDED),
    immutable(872, "initcap", &[T::TEXT], T::TEXT, format::INITCAP),
    immutable(878, "translate", &[T::TEXT, T::TEXT, T::TEXT], T::TEXT, format::TRANSLATE),
    immutable(1158, "to_timestamp", &[T::FLOAT8], T::TIMESTAMPTZ, datetime::FLOAT8_TIMESTAMPTZ),
    immutable(1282, "quote_ident", &[T::TEXT], T::TEXT, format::QUOTE_IDENT),
    immutable(1283, "quote_literal", &[T::TEXT], T::TEXT, format::QUOTE_LITERAL),
    stable(1285, "quote_literal", &[T::ANYELEMENT], T::TEXT, format::QUOTE_ANY),
    loose(1289, "quote_nullable", (&[T::TEXT], T::TEXT), (Immutable, format::QUOTE_NULLABLE)),
    loose(1290, "quote_nullable", (&[T::ANYELEMENT], T::TEXT), (Stable, format::QUOTE_NULLABLE)),
    immutable(1620, "ascii", &[T::TEXT], T::INT4, format::ASCII),
    immutable(1621, "chr", &[T::INT4], T::TEXT, format::CHR),
    stable(1768, "to_char", &[T::INTERVAL, T::TEXT], T::TEXT, datetime::INTERVAL_TO_CHAR),
    stable(1770, "to_char", &[T::TIMESTAMPTZ, T::TEXT], T::TEXT, datetime::TIMESTAMPTZ_TO_CHAR),
    stable(1772, "to_char", &[T::NUMERIC, T::TEXT], T::TEXT, amount::NUMERIC_TO_CHAR),
    stable(1773, "to_char", &[T::INT4, T::TEXT], T::TEXT, amount::INTEGER_TO_CHAR),
    stable(1774, "to_char", &[T::INT8, T::TEXT], T::TEXT, amount::INTEGER_TO_CHAR),
    stable(1775, "to_char", &[T::FLOAT4, T::TEXT], T::TEXT, amount::FLOAT_TO_CHAR),
    stable(1776, "to_char", &[T::FLOAT8, T::TEXT], T::TEXT, amount::FLOAT_TO_CHAR),
    stable(1778, "to_timestamp", &[T::TEXT, T::TEXT], T::TIMESTAMPTZ, datetime::TO_TIMESTAMP),
    stable(1780, "to_date", &[T::TEXT, T::TEXT], T::DATE, datetime::TO_DATE),
    immutable(1810, "bit_length", &[T::BYTEA], T::INT4, format::BYTEA_BIT_LENGTH),
    immutable(1811, "bit_length", &[T::TEXT], T::INT4, format::TEXT_BIT_LENGTH),
    stable(2049, "to_char", &[T::TIMESTAMP, T::TEXT], T::TEXT, datetime::TIMESTAMP_TO_CHAR),
    immutable(2089, "to_hex", &[T::INT4], T::TEXT, format::TO_HEX32),
    immutable(2090, "to_hex", &[T::INT8], T::TEXT, format::TO_HEX64),
    immutable(2311, "md5", &[T::TEXT], T::TEXT, digest::MD5_TEXT),
    immutable(2321, "md5", &[T::BYTEA], T::TEXT, digest::MD5_BYTES),
    loose(2649, "clock_timestamp", (&[], T::TIMESTAMPTZ), (Volatile, session::CLOCK_TIMESTAMP)),
    loose(3036, "pg_notify", (&[T::TEXT, T::TEXT], T::VOID), (Volatile, session::PG_NOTIFY)),
    Procedure { variadic: Some(T::ANY), ..loose(3059, "concat_ws", (&[T::TEXT, T::ANY], T::TEXT), (Stable, format::CONCAT_WS)) },
    immutable(3419, "sha224", &[T::BYTEA], T::BYTEA, digest::SHA224),
    immutable(3420, "sha256", &[T::BYTEA], T::BYTEA, digest::SHA256),
    immutable(3421, "sha384", &[T::BYTEA], T::BYTEA, digest::SHA384),
    immutable(3422, "sha512", &[T::BYTEA], T::BYTEA, digest::SHA512),
    Procedure { variadic: Some(T::ANY), ..loose(3539, "format", (&[T::TEXT, T::ANY], T::TEXT), (Stable, format::TEXT_FORMAT)) },
    loose(3540, "format", (&[T::TEXT], T::TEXT), (Stable, format::TEXT_FORMAT)),
    immutable(3696, "starts_with", &[T::TEXT, T::TEXT], T::BOOL, format::STARTS_WITH),
    immutable(4350, "normalize", &[T::TEXT, T::TEXT], T::TEXT, unicode::NORMALIZE),
    immutable(4351, "is_normalized", &[T::TEXT, T::TEXT], T::BOOL, unicode::IS_NORMALIZED),
    // PostgreSQL declares a default for the form.
    immutable(9723, "normalize", &[T::TEXT], T::TEXT, unicode::NORMALIZE),
    immutable(9724, "is_normalized", &[T::TEXT], T::BOOL, unicode::IS_NORMALIZED),
];
