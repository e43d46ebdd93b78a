"""The hints that decide whether a table's writes can be published."""

from phantomdb.control.catalog.descriptors import TABLE_ITSELF, Hint

#: The name of a column's hint after a rewrite that may have changed its values.
CONVERTED = "CONVERTED"
#: The hint of an unlogged table.
UNLOGGED = Hint(TABLE_ITSELF, 0, "UNLOGGED", "")
#: The name of a sequence's hint after SET LOGGED or SET UNLOGGED.
PERSISTENCE = "PERSISTENCE"
#: The name of a table's hint while CREATE TABLE AS fills it from the catalogs.
UNLISTED = "UNLISTED"
#: The name of a table's hint with the OID of the last partition that was detached concurrently.
DETACHED = "DETACHED"
