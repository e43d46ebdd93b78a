//! The OIDs of the functions that the binder and the executor refer to.

/// The function that builds `json` from a row's field names and values.
pub const ROW_TO_JSON: u32 = 9100;
/// `ROW(..)`: an `oid[]` of the fields' types, a `text[]` of their names or NULL, then their values.
pub const MAKE_ROW: u32 = 9150;
/// `(row).field`: the row, the field's index, and its name.
pub const ROW_FIELD: u32 = 9151;
/// The cast of a composite value to `record`: the value, and a `text[]` of its fields' names.
pub const ROW_TO_RECORD: u32 = 9152;
/// `IS NULL` of a row value if the second argument is true, and otherwise `IS NOT NULL`.
pub const ROW_NULL_TEST: u32 = 9153;
/// A cast to a domain: the value, the domain's OID, and what its constraints need.
pub const DOMAIN_CAST: u32 = 9154;
/// Checks a column's value against a domain's constraints, and returns true.
pub const DOMAIN_TEST: u32 = 9155;
/// `phantom.row_version()`
pub const ROW_VERSION: u32 = 9303;
/// `phantom.lock_token()`
pub const LOCK_TOKEN: u32 = 9304;
/// `doc['key'][0]`: the `jsonb`, then the subscripts.
pub const JSONB_SUBSCRIPT: u32 = 9700;
/// `SET doc['key'] = value`: the `jsonb`, the value, then the subscripts.
pub const ASSIGN_JSONB: u32 = 9701;
/// `array_append`, which is also `array || element`.
pub const ARRAY_APPEND: u32 = 378;
/// `SET a[i] = value`: the array, the value, then the subscripts.
pub const ASSIGN_ELEMENT: u32 = 9702;
/// `SET a[i:j] = values`: the array, the values, a bitmask of the bounds that are given, then all
/// bounds.
pub const ASSIGN_SLICE: u32 = 9703;
/// `pg_export_snapshot()`
pub const EXPORT_SNAPSHOT: u32 = 3809;
/// `phantom.import_snapshot(text)`, which implements SET TRANSACTION SNAPSHOT.
pub const IMPORT_SNAPSHOT: u32 = 9704;
/// `phantom.hold_role(oid)`, which keeps a role from being dropped until the transaction ends.
pub const HOLD_ROLE: u32 = 9705;

/// The filter of TABLESAMPLE: the percentage, a seed, then values that identify the row.
pub const IS_SAMPLED: u32 = 9720;
/// Packs any values into a `bytea`, so that a scalar subquery can return a row.
pub const PACK_ROW: u32 = 9721;
/// A value of a packed row, by its position from 0.
pub const UNPACK_ROW: u32 = 9722;
/// Marks the condition of row security, which runs before all others. A second argument ties it to its table.
pub const POLICY: u32 = 9740;
/// True if its condition is; otherwise fails with the SQLSTATE and the message that follow.
pub const REQUIRE: u32 = 9741;
/// The partition of a key, from the sorted starts of spans, their owners, and the key's values.
pub const PARTITION_OF: u32 = 9742;
/// Whether some spans, given by their edges, hold a key whose first value satisfies an operator with a value.
pub const PARTITION_MATCHES: u32 = 9743;
/// The remainder of a hash partition key, from the modulus and the key's values.
pub const PARTITION_HASH: u32 = 9744;

/// The cast from `cidr` to `inet`, which leaves the key of a value as it is.
pub const CIDR_TO_INET: u32 = 9860;
/// `set_limit(real)`, of `pg_trgm`.
pub const SET_LIMIT: u32 = 9590;

/// `SET store['key'] = value`: the `hstore`, the value, and the key.
pub const ASSIGN_HSTORE: u32 = 9660;
/// `json_populate_record` with the fields of its row as columns.
pub const POPULATE_ROW: u32 = 9680;
/// `json_populate_recordset` with the fields of its rows as columns.
pub const POPULATE_ROWS: u32 = 9681;
/// The rows of `JSON_TABLE`.
pub const JSON_TABLE: u32 = 9376;
/// A row's `ctid`.
pub const TID_OF_KEY: u32 = 9386;
/// Returns a `tid` or an array of them, and fails if one names a block and an offset in a page.
pub const CHECKED_TID: u32 = 9790;
/// An option of a role's membership.
pub const MEMBERSHIP_OPTION: u32 = 9377;

/// Yields the rows of `pack_rows`.
pub const PACKED_ROWS: u32 = 9800;

/// `f(.., VARIADIC array)` of an immutable function: its OID, then the arguments.
pub const SPREAD_IMMUTABLE: u32 = 9725;
/// The same for a stable function.
pub const SPREAD_STABLE: u32 = 9726;

/// The sort key of a value: the value, and the rules of a collator.
pub const SORT_KEY: u32 = 9710;
/// The value that the sort key of a deterministic collator holds.
pub const VALUE_OF_SORT_KEY: u32 = 9711;
/// `lower` in a language: the text, and the rules of a collator.
pub const COLLATED_LOWER: u32 = 9712;
/// The same for `upper`.
pub const COLLATED_UPPER: u32 = 9713;
/// A regular expression, or an array of some, with the `Ctype::mark` of its second argument.
pub const MARKED_PATTERN: u32 = 9714;
