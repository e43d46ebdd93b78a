"""Tables with values and keys of every type: plain, and in arrays, domains and composite types."""

import re
from dataclasses import dataclass

import psycopg
from kit.sql.edge_values import ENUM, SCALARS, arrays_of

PRELUDE = f"""
    CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION vector;
    CREATE EXTENSION ltree;
    CREATE TYPE {ENUM} AS ENUM ('sad', '', 'a "b", (c)')
"""
#: The types that the server has, without arrays, pseudo-types and the rows of tables.
LISTED = """
    SELECT typname::text FROM pg_type
    WHERE typtype NOT IN ('p', 'c', 'd') AND oid NOT IN (SELECT typarray FROM pg_type)
"""
SAMPLES = SCALARS | {
    ENUM: ["sad", "", 'a "b", (c)'],
    "text": ["", " ", "NULL", "\\N", '\t\r\n"(,)\\', "é\U0010ffff"],
    "citext": ["", "Émile", "a,b"],
    "hstore": ["", '"a b"=>NULL, c=>"\\""'],
    "ltree": ["", "a.b_1", "é"],
    "lquery": ["*", "a.!b|c*{1,2}"],
    "ltxtquery": ["a", "a & !(b | c@)"],
    "int8range": ["empty", "(,9223372036854775807)"],
    "tsrange": ["empty", '("0001-01-01 BC",infinity]'],
    "tstzrange": ["(,)", '["2024-03-31 02:30:00.000001+02",)'],
    "int8multirange": ["{}", "{(,0),[1,9223372036854775807)}"],
    "tsmultirange": ["{}", '{("0001-01-01 BC",infinity]}'],
    "tstzmultirange": ["{(,)}", '{["2024-03-31 02:30:00.000001+02",)}'],
    "regprocedure": ["0", "lower(text)"],
    "regtype": ["0", "int4", ENUM, "vector"],
    # A modifier changes how a text is read.
    "numeric(5,2)": ["0", "-999.99", "NaN"],
    "char(3)": ["", "a", "abc"],
    "varchar(3)": ["a ", "abc"],
    "bit(3)": ["000", "101"],
    "varbit(3)": ["", "101"],
    "time(0)": ["00:00", "23:59:59"],
    "timestamptz(3)": ["infinity", "2024-01-01 00:00:00.001+01"],
    "interval day to second(1)": ["0", "-1 day 0.1 s"],
    "vector(2)": ["[0,1]", "[0.1,2]"],
}
#: Two texts of equal values, for the types that have such.
SPELLINGS = {
    "numeric": ("7.0", "7.00"),
    "float4": ("0", "-0"),
    "float8": ("0", "-0"),
    "bpchar": ("b", "b "),
    "citext": ("ann", "Ann"),
    "interval": ("1 day", "24 hours"),
    "interval day to second(1)": ("1 day", "24 hours"),
    "jsonb": ("[7.0]", "[7.00]"),
    "numrange": ("[1,7.0)", "[1,7.00)"),
    "nummultirange": ("{[1,7.0)}", "{[1,7.00)}"),
    "vector": ("[0,7]", "[-0,7]"),
    "vector(2)": ("[0,7]", "[-0,7]"),
    "halfvec": ("[0,7]", "[-0,7]"),
}
#: The types that no key can have.
UNORDERED = (
    *("json", "jsonpath", "tsquery", "lquery", "ltxtquery"),
    *("xid", "pg_snapshot", "txid_snapshot", "refcursor"),
)
WITHOUT_ARRAYS = ("int2vector", "oidvector")


def quoted(text):
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def literal(text):
    return psycopg.sql.quote(text)


@dataclass(frozen=True)
class Form:
    """A listed type, or one that is built on it, with some texts of its values."""

    base: str
    kind: str
    type: str
    samples: list[str]
    spellings: list[str]

    @property
    def key_table(self):
        return f"key_{self.kind}_{word(self.base)}"


def word(base):
    return re.sub(r"\W", "_", base)


def forms(base):
    samples, spellings = SAMPLES[base], list(SPELLINGS.get(base, ()))
    rows, equal_rows = ([f"(1,{quoted(it)})" for it in of] for of in (samples, spellings))
    arrays = arrays_of(samples)
    built = [
        Form(base, "plain", base, samples, spellings),
        Form(base, "array", f"{base}[]", arrays, [f"{{{quoted(it)}}}" for it in spellings]),
        Form(base, "domain", f"domain_{word(base)}", samples, spellings),
        Form(base, "row", f"row_{word(base)}", ["(,)", *rows], equal_rows),
        Form(base, "rows", f"row_{word(base)}[]", arrays_of(rows)[:4], []),
    ]
    return [it for it in built if it.kind != "array" or base not in WITHOUT_ARRAYS]


def value_table(base):
    return f"value_{word(base)}"


def key_forms(base):
    return [] if base in UNORDERED else forms(base)[:-1]


def tables(base):
    return [value_table(base), *(it.key_table for it in key_forms(base))]


def create_values(db, base):
    columns = ", ".join(f'"{it.kind}" {it.type}' for it in forms(base))
    db.execute(f"CREATE DOMAIN domain_{word(base)} AS {base}")
    db.execute(f"CREATE TYPE row_{word(base)} AS (n int, v {base})")
    db.execute(f"CREATE TABLE {value_table(base)} (k int PRIMARY KEY, {columns})")


def create(db, base):
    create_values(db, base)
    for form in key_forms(base):
        db.execute(f"CREATE TABLE {form.key_table} (k {form.type} PRIMARY KEY, n int)")


def _values(base, shift):
    columns = [[*it.samples, None] for it in forms(base)]
    return ", ".join(
        f"({k}, {', '.join(literal(it[(k + shift) % len(it)]) for it in columns)})"
        for k in range(max(map(len, columns)))
    )


def fill_values(db, base):
    db.execute(f"INSERT INTO {value_table(base)} VALUES {_values(base, 0)}")


def fill(db, base):
    fill_values(db, base)
    for form in key_forms(base):
        keys = ", ".join(f"({literal(it)}, 0)" for it in (*form.spellings[:1], *form.samples))
        db.execute(f"INSERT INTO {form.key_table} VALUES {keys} ON CONFLICT DO NOTHING")


def change(db, base):
    """Update every row, delete one of each table of keys, and spell one key differently."""
    assigned = ", ".join(f'"{it.kind}" = excluded."{it.kind}"' for it in forms(base))
    upsert = f"{_values(base, 1)} ON CONFLICT (k) DO UPDATE SET {assigned}"
    db.execute(f"INSERT INTO {value_table(base)} VALUES {upsert}")
    for form in key_forms(base):
        table, last = form.key_table, literal(form.samples[-1])
        db.execute(f"UPDATE {table} SET n = 1")
        # PostgreSQL has no `=` for a domain over an enumerated type.
        cast = f"::{ENUM}" if (base, form.kind) == (ENUM, "domain") else ""
        delete = f"DELETE FROM {table} WHERE k{cast} = {last}::{form.type}{cast}"
        assert db.execute(delete).rowcount == 1, table
        if form.spellings:
            old, new = (f"{literal(it)}::{form.type}" for it in form.spellings)
            assert db.execute(f"UPDATE {table} SET k = {new} WHERE k = {old}").rowcount == 1, table


def texts(db, names):
    """Return the rows of some tables as sets of the server's texts."""
    found = {}
    for name in names:
        result = db.execute(f"TABLE {name}").pgresult
        columns = range(result.nfields)
        rows = ([result.get_value(at, it) for it in columns] for at in range(result.ntuples))
        found[name] = {tuple(None if it is None else it.decode() for it in row) for row in rows}
    return found
