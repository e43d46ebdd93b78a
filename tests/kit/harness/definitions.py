"""Reads constants, functions, types, system relations and settings from the sources.

No build is needed. A line of a table that these patterns cannot read is an error, not an omission.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[3]
CORE = ROOT / "rust_core"
TYPES = CORE / "sql/values/types/src"
OBJECTS = CORE / "sql/catalog/src/objects"
#: The names and the values of an assignment in Python, or of a constant in Rust.
ASSIGNMENT = re.compile(
    r"^ *(?:(?:pub.*)?const )?(\w+(?:, \w+)*)(?:: \S+)? = ([^;#\n]+)", re.MULTILINE
)
#: A definition's name and parameters, and the rest of its declaration if it has one.
FUNCTION = re.compile(r'^    (?:\w*function|builtin)\("([\w.]+)\((.*?)\)(.*?)"', re.MULTILINE)
TYPE = re.compile(r'\w+ = [\d_]+(, \w+ = [\d_]+)?: "(\w+)", "(.+?)", (.+);')
SETTING = re.compile(r'(?:hidden\()?\w+\("(\S+)", SettingKind::(\w+)(?:\((.*)\))?, "(.*)"\)+,')


class Type(NamedTuple):
    name: str
    sql_name: str
    has_array: bool
    is_ordered: bool


class Relation(NamedTuple):
    schema: str
    name: str
    is_empty: bool


class Setting(NamedTuple):
    name: str
    #: The variant of `SettingKind`, and the text of its fields.
    kind: str
    fields: str
    default: str


def constant(path: Path, name: str) -> float:
    """Return the value of a numeric constant, which may be computed from others in its file."""
    for names, values in ASSIGNMENT.findall(path.read_text()):
        if value := dict(zip(names.split(", "), values.split(", "), strict=False)).get(name):
            arithmetic = re.sub(r"\b[A-Z_]+\b", lambda it: str(constant(path, it[0])), value)
            assert re.fullmatch(r"[\d_. ()<*+-]+", arithmetic), f"cannot compute {name} = {value}"
            return eval(arithmetic)
    raise LookupError(f"{path} does not define {name}")


def entries(text: str, opening: str, pattern: re.Pattern) -> Iterator[tuple[str, ...]]:
    """Yield the pattern's groups for each indented line of the table that follows `opening`."""
    for line in text.split(opening)[1].splitlines()[1:]:
        if line and not line.startswith(" "):
            return
        if line and not line.strip().startswith("//"):
            found = pattern.fullmatch(line.strip())
            assert found, f"cannot read {line}"
            yield tuple(it.replace('\\"', '"') for it in found.groups(""))


def inputs(parameters: str) -> list[str]:
    listed = parameters.replace("pg_node_tree", "text").split(", ")
    return [it for it in listed if it and not it.startswith("OUT ")]


def functions() -> Iterator[tuple[str, list[str], list[str]]]:
    """Yield the name, the input parameters and the flags of each function that the core defines."""
    declared = {}
    extract = (TYPES / "postgres/pg_proc.txt").read_text()
    for name, parameters, rest in re.findall(r"(\w+)\((.*)\)(.*)", extract):
        listed = ", ".join(it.split(" = ")[0].split()[-1] for it in inputs(parameters))
        declared[name, listed] = parameters, rest
    for path in CORE.glob("**/src/**/*.rs"):
        for name, listed, own in FUNCTION.findall(path.read_text()):
            parameters, rest = (listed, own) if own else declared[name, listed]
            yield name, inputs(parameters), rest.split()[2:]

    # The records of ordered types bring their `min` and `max`.
    ordered = {it.name for it in types() if it.is_ordered} | {"anyarray", "anyenum"}
    for (name, listed), (parameters, rest) in declared.items():
        if name in ("min", "max") and listed in ordered:
            yield name, inputs(parameters), rest.split()[2:]


def types() -> Iterator[Type]:
    """Yield the built-in types, without pseudo-types."""
    text = (TYPES / "type_id/builtin.rs").read_text()
    for array, name, sql_name, record in entries(text, "macro_rules! builtin_types", TYPE):
        if not record.startswith(("base(Pseudo", "base(Unknown")):
            order = re.search(r"\b(btree|ordered_as|oid_alias|(multi)?range_of|array_of)\(", record)
            yield Type(name, sql_name, bool(array), bool(order))


def relations() -> Iterator[Relation]:
    """Yield the system relations, without the views that only serve other views."""
    folder = OBJECTS / "system"
    for line in re.findall(r"(?m)^\w.*", (folder / "relations.txt").read_text()):
        schema, name, *rest = line.split()
        yield Relation(schema, name, "empty" in rest)
    for path in folder.glob("views/*.sql"):
        for schema, name in re.findall(r"(?m)^CREATE VIEW (\w+)\.(?!_)(\w+)", path.read_text()):
            yield Relation(schema, name, is_empty=False)

    # The binder defines this one, from the session's settings.
    yield Relation("pg_catalog", "pg_settings", is_empty=False)


def settings() -> Iterator[Setting]:
    """Yield the settings of sessions, with values in place of the constants that they name."""
    folder = CORE / "sql/settings/src/settings"
    shards_max = constant(OBJECTS / "distribution/mod.rs", "SHARD_COUNT_MAX")
    values = {"phantom_catalog::SHARD_COUNT_MAX": str(shards_max)}
    for path in folder.glob("*.rs"):
        for name, value in re.findall(r"const (\w+): \S*&str.*? =\s+([^;]+)", path.read_text()):
            texts = re.findall(r'".*?"', value)
            values[name] = ", ".join(texts)
            values |= {f"{name}[{at}]": text for at, text in enumerate(texts)}

    text = (folder / "known.rs").read_text().replace(" as i64", "")
    text = re.sub(r"[\w:]+(\[\d+\])?", lambda it: values.get(it[0], it[0]), text)
    return map(Setting._make, entries(text, "static SETTINGS", SETTING))
