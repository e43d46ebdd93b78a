//! Procedures of row values and domains.

use super::{Procedure, Volatility, immutable, loose, stable};
use crate::TypeId as T;
use crate::catalog::{DOMAIN_CAST, DOMAIN_TEST, MAKE_ROW, ROW_FIELD, ROW_NULL_TEST, ROW_TO_RECORD};
use crate::functions::records as kernels;
use crate::functions::{domains, json};

const RECORDS: &[T] = &[T::RECORD, T::RECORD];

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    immutable(2981, "record_eq", RECORDS, T::BOOL, kernels::EQ),
    immutable(2982, "record_ne", RECORDS, T::BOOL, kernels::NE),
    immutable(2983, "record_lt", RECORDS, T::BOOL, kernels::LT),
    immutable(2984, "record_gt", RECORDS, T::BOOL, kernels::GT),
    immutable(2985, "record_le", RECORDS, T::BOOL, kernels::LE),
    immutable(2986, "record_ge", RECORDS, T::BOOL, kernels::GE),
    stable(3155, "row_to_json", &[T::RECORD], T::JSON, json::TO_JSON),
    Procedure { variadic: Some(T::ANY), ..loose(MAKE_ROW, "", (&[T::ANY], T::ANY), (Volatility::Immutable, kernels::MAKE)) },
    immutable(ROW_FIELD, "", &[T::ANY, T::INT4, T::TEXT], T::ANY, kernels::FIELD),
    immutable(ROW_TO_RECORD, "", &[T::ANY, T::TEXT_ARRAY], T::RECORD, kernels::TO_RECORD),
    loose(ROW_NULL_TEST, "", (&[T::ANY, T::BOOL], T::BOOL), (Volatility::Immutable, kernels::NULL_TEST)),
    Procedure { variadic: Some(T::ANY), ..loose(DOMAIN_CAST, "", (&[T::ANY], T::ANY), (Volatility::Immutable, domains::CAST)) },
    Procedure { variadic: Some(T::ANY), ..loose(DOMAIN_TEST, "", (&[T::ANY], T::BOOL), (Volatility::Immutable, domains::TEST)) },
];
