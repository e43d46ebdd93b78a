//! Procedures of `json` and `jsonb`.

use super::{Procedure, immutable, loose, stable};
use crate::TypeId as T;
use crate::catalog::Volatility::{Immutable, Stable};
use crate::catalog::{ASSIGN_JSONB, JSONB_SUBSCRIPT, ROW_TO_JSON};
use crate::functions::json;

const BOTH: &[T] = &[T::JSONB, T::JSONB];
const SET: &[T] = &[T::JSONB, T::TEXT_ARRAY, T::JSONB, T::BOOL];

const fn variadic(oid: u32, name: &'static str, (ty, kernel): (T, crate::Kernel)) -> Procedure {
    let row = loose(oid, name, (&[T::ANY], ty), (Stable, kernel));
    Procedure { variadic: Some(T::ANY), ..row }
}

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    immutable(2580, "float8", &[T::JSONB], T::FLOAT8, json::JSONB_FLOAT8),
    stable(3153, "array_to_json", &[T::ANYARRAY], T::JSON, json::TO_JSON),
    stable(3176, "to_json", &[T::ANYELEMENT], T::JSON, json::TO_JSON),
    variadic(3198, "json_build_array", (T::JSON, json::JSON_BUILD_ARRAY)),
    loose(3199, "json_build_array", (&[], T::JSON), (Stable, json::JSON_BUILD_ARRAY)),
    variadic(3200, "json_build_object", (T::JSON, json::JSON_BUILD_OBJECT)),
    loose(3201, "json_build_object", (&[], T::JSON), (Stable, json::JSON_BUILD_OBJECT)),
    immutable(3207, "jsonb_array_length", &[T::JSONB], T::INT4, json::JSONB_ARRAY_LENGTH),
    immutable(3210, "jsonb_typeof", &[T::JSONB], T::TEXT, json::JSONB_TYPEOF),
    immutable(3214, "jsonb_object_field_text", &[T::JSONB, T::TEXT], T::TEXT, json::JSONB_OBJECT_FIELD_TEXT),
    immutable(3215, "jsonb_array_element", &[T::JSONB, T::INT4], T::JSONB, json::JSONB_ARRAY_ELEMENT),
    immutable(3216, "jsonb_array_element_text", &[T::JSONB, T::INT4], T::TEXT, json::JSONB_ARRAY_ELEMENT_TEXT),
    immutable(3217, "jsonb_extract_path", &[T::JSONB, T::TEXT_ARRAY], T::JSONB, json::JSONB_EXTRACT_PATH),
    immutable(3262, "jsonb_strip_nulls", &[T::JSONB], T::JSONB, json::JSONB_STRIP_NULLS),
    variadic(3271, "jsonb_build_array", (T::JSONB, json::JSONB_BUILD_ARRAY)),
    loose(3272, "jsonb_build_array", (&[], T::JSONB), (Stable, json::JSONB_BUILD_ARRAY)),
    variadic(3273, "jsonb_build_object", (T::JSONB, json::JSONB_BUILD_OBJECT)),
    loose(3274, "jsonb_build_object", (&[], T::JSONB), (Stable, json::JSONB_BUILD_OBJECT)),
    immutable(3301, "jsonb_concat", BOTH, T::JSONB, json::JSONB_CONCAT),
    immutable(3302, "jsonb_delete", &[T::JSONB, T::TEXT], T::JSONB, json::JSONB_DELETE),
    immutable(3303, "jsonb_delete", &[T::JSONB, T::INT4], T::JSONB, json::JSONB_DELETE_IDX),
    immutable(3304, "jsonb_delete_path", &[T::JSONB, T::TEXT_ARRAY], T::JSONB, json::JSONB_DELETE_PATH),
    immutable(3305, "jsonb_set", SET, T::JSONB, json::JSONB_SET),
    immutable(3306, "jsonb_pretty", &[T::JSONB], T::TEXT, json::JSONB_PRETTY),
    immutable(3343, "jsonb_delete", &[T::JSONB, T::TEXT_ARRAY], T::JSONB, json::JSONB_DELETE_ARRAY),
    immutable(3449, "numeric", &[T::JSONB], T::NUMERIC, json::JSONB_NUMERIC),
    immutable(3450, "int2", &[T::JSONB], T::INT2, json::JSONB_INT2),
    immutable(3451, "int4", &[T::JSONB], T::INT4, json::JSONB_INT4),
    immutable(3452, "int8", &[T::JSONB], T::INT8, json::JSONB_INT8),
    immutable(3453, "float4", &[T::JSONB], T::FLOAT4, json::JSONB_FLOAT4),
    immutable(3478, "jsonb_object_field", &[T::JSONB, T::TEXT], T::JSONB, json::JSONB_OBJECT_FIELD),
    immutable(3556, "bool", &[T::JSONB], T::BOOL, json::JSONB_BOOL),
    immutable(3579, "jsonb_insert", SET, T::JSONB, json::JSONB_INSERT),
    stable(3787, "to_jsonb", &[T::ANYELEMENT], T::JSONB, json::TO_JSONB),
    immutable(3940, "jsonb_extract_path_text", &[T::JSONB, T::TEXT_ARRAY], T::TEXT, json::JSONB_EXTRACT_PATH_TEXT),
    immutable(3947, "json_object_field", &[T::JSON, T::TEXT], T::JSON, json::JSON_OBJECT_FIELD),
    immutable(3948, "json_object_field_text", &[T::JSON, T::TEXT], T::TEXT, json::JSON_OBJECT_FIELD_TEXT),
    immutable(3949, "json_array_element", &[T::JSON, T::INT4], T::JSON, json::JSON_ARRAY_ELEMENT),
    immutable(3950, "json_array_element_text", &[T::JSON, T::INT4], T::TEXT, json::JSON_ARRAY_ELEMENT_TEXT),
    immutable(3951, "json_extract_path", &[T::JSON, T::TEXT_ARRAY], T::JSON, json::JSON_EXTRACT_PATH),
    immutable(3953, "json_extract_path_text", &[T::JSON, T::TEXT_ARRAY], T::TEXT, json::JSON_EXTRACT_PATH_TEXT),
    immutable(3956, "json_array_length", &[T::JSON], T::INT4, json::JSON_ARRAY_LENGTH),
    immutable(3968, "json_typeof", &[T::JSON], T::TEXT, json::JSON_TYPEOF),
    immutable(4038, "jsonb_ne", BOTH, T::BOOL, json::JSONB_NE),
    immutable(4039, "jsonb_lt", BOTH, T::BOOL, json::JSONB_LT),
    immutable(4040, "jsonb_gt", BOTH, T::BOOL, json::JSONB_GT),
    immutable(4041, "jsonb_le", BOTH, T::BOOL, json::JSONB_LE),
    immutable(4042, "jsonb_ge", BOTH, T::BOOL, json::JSONB_GE),
    immutable(4043, "jsonb_eq", BOTH, T::BOOL, json::JSONB_EQ),
    immutable(4046, "jsonb_contains", BOTH, T::BOOL, json::JSONB_CONTAINS),
    immutable(4047, "jsonb_exists", &[T::JSONB, T::TEXT], T::BOOL, json::JSONB_EXISTS),
    immutable(4048, "jsonb_exists_any", &[T::JSONB, T::TEXT_ARRAY], T::BOOL, json::JSONB_EXISTS_ANY),
    immutable(4049, "jsonb_exists_all", &[T::JSONB, T::TEXT_ARRAY], T::BOOL, json::JSONB_EXISTS_ALL),
    immutable(4050, "jsonb_contained", BOTH, T::BOOL, json::JSONB_CONTAINED),
    immutable(9042, "", &[T::JSON], T::JSONB, json::JSON_JSONB),
    immutable(9043, "", &[T::JSONB], T::JSON, json::JSONB_JSON),
    // Overloads without the arguments that have defaults.
    immutable(9044, "jsonb_set", &[T::JSONB, T::TEXT_ARRAY, T::JSONB], T::JSONB, json::JSONB_SET),
    immutable(9045, "jsonb_insert", &[T::JSONB, T::TEXT_ARRAY, T::JSONB], T::JSONB, json::JSONB_INSERT),
    variadic(ROW_TO_JSON, "", (T::JSON, json::records::OF_FIELDS)),
    Procedure { variadic: Some(T::ANY), ..immutable(JSONB_SUBSCRIPT, "", &[T::JSONB, T::ANY], T::JSONB, json::subscripts::FETCH) },
    Procedure { variadic: Some(T::ANY), ..loose(ASSIGN_JSONB, "", (&[T::JSONB, T::JSONB, T::ANY], T::JSONB), (Immutable, json::subscripts::ASSIGN)) },
];
