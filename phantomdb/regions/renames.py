"""Follows the renames of the labels and objects that keys name, as enums and `regclass` do.

The feed shows old rows with the newest names. So a stored list of keys has the OIDs of its names.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterable

from phantomdb.regions.datatypes import DataType, Spelling
from phantomdb.regions.resolution import Encoded
from phantomdb.regions.session import Session
from phantomdb.regions.spellings import map_scalars
from phantomdb.regions.tables import Table

#: For each type, the OIDs of some of its values by their texts.
type Oids = dict[str, dict[str, int]]


def oids_in(sql: Session, table: Table, keys: Iterable[Encoded]) -> Oids:
    """Return the OIDs of the names in some keys."""
    texts: defaultdict[str, set[str]] = defaultdict(set)

    def note(datatype: DataType, text: str) -> str:
        texts[_type_id(datatype)].add(text)
        return text

    if not (types := _named_types(table)):
        return {}
    for key in keys:
        _map_key(table, key, note)

    oids: Oids = {}
    for type_id, datatype in types.items():
        if datatype.labels is None:
            names = sorted(texts[type_id])
            query = t"SELECT c, c::{datatype.sql:q}::oid FROM unnest({names}::text[]) a(c)"
            oids[type_id] = dict(sql.run(query))
        else:
            oids[type_id] = {text: oid for oid, text in datatype.labels if text in texts[type_id]}
    return oids


def present_keys(sql: Session, table: Table, keys: list[Encoded], oids: Oids) -> list[Encoded]:
    """Return stored keys with the present names, and in normal form."""
    if not keys or all(datatype.has_fixed_text for datatype in table.key_types):
        return keys
    renames: dict[tuple[str, str], str] = {}
    for type_id, datatype in _named_types(table).items():
        if former := oids.get(type_id):
            texts = [*map(str, former.values())]
            query = (
                t"SELECT c::oid, c::oid::{datatype.sql:q}::text FROM unnest({texts}::text[]) a(c)"
            )
            present = dict(datatype.labels or sql.run(query))
            renames |= {(type_id, text): present.get(oid, text) for text, oid in former.items()}

    def rename(datatype: DataType, text: str) -> str:
        return renames.get((_type_id(datatype), text), text)

    # A new copy also reads the keys from before a change of the primary key.
    fitting = (key for key in keys if len(json.loads(key)) == len(table.key))
    return [table.encode_key(_map_key(table, key, rename)) for key in fitting]


def _map_key(table: Table, key: Encoded, change: Callable[[DataType, str], str]) -> dict[str, str]:
    columns = zip(table.key, table.key_types, json.loads(key), strict=True)
    return {
        name: text if datatype.has_fixed_text else map_scalars(datatype, text, change)
        for name, datatype, text in columns
    }


def _named_types(table: Table) -> dict[str, DataType]:
    scalars = (scalar for datatype in table.key_types for scalar in datatype.scalars())
    return {_type_id(scalar): scalar for scalar in scalars if scalar.spelling is Spelling.NAME}


def _type_id(datatype: DataType) -> str:
    """Identify a scalar type. Unlike a built-in type, an enum can be renamed."""
    return datatype.name if datatype.labels is None else str(datatype.oid)
