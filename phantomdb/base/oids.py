"""The OIDs of types, as `rust_core/sql/values/types/src/type_id` numbers them."""

#: The first OID of user-defined objects, as in PostgreSQL.
FIRST_USER_OID = 16_384
#: The types of pgvector and their arrays, as descriptors store them.
_STORED_VECTORS = range(9_400, 9_406)
_SHOWN_OFFSET = 6_000


def shown_type_oid(oid: int) -> int:
    """Return the OID in `pg_type` of a descriptor's type. One from `pg_type` stays as it is."""
    return oid + _SHOWN_OFFSET if oid in _STORED_VECTORS else oid
