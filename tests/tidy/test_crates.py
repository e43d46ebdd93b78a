"""Each crate has a bounded size, and no import cycle among its top-level modules.

Imports are read from the source text: paths that start with `crate` or `super`, also inside a
grouped `use`. A name that `lib.rs` re-exports belongs to the module that defines it, and the items
that `lib.rs` defines itself count as one more module. Code under `#[cfg(test)]` is ignored.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[2]
CRATES = sorted(path.parent for path in (ROOT / "rust_core").rglob("Cargo.toml"))
#: Lines in a crate's `src`, with comments and unit tests. An edit recompiles the whole crate.
CRATE_LINES_MAX = 35_000

_COMMENT_OR_LITERAL = re.compile(
    r"""//[^\n]*|/\*.*?\*/|\bb?r(\#*)".*?"\1|"(?:\\.|[^"\\])*"|'(?:\\.[^']*|[^'\\])'""", re.DOTALL
)
_TEST_ONLY = re.compile(r"#\[cfg\((?:all\()?test\b[^\]]*\]")
_ITEM = re.compile(r"\s*(?:#\[[^\]]*\]\s*)*(?:pub\S*\s+)?(?:fn|impl|const|static|type|struct)\b")
_MODULE = re.compile(r"\bmod\s+(\w+)\s*([;{])")
_USE = re.compile(r"\buse\s+([^;]+);")
_PATH_START = re.compile(r"(?<![\w:])(crate|super(?:::super)*)::")
_DEFINITION = re.compile(r"\b(?:fn|struct|enum|trait|type|const|static|macro_rules!)\s+(\w+)")


@dataclass(frozen=True)
class Import:
    """A reference from one top-level module to another."""

    source: str
    target: str
    place: str


def blank(text: str) -> str:
    """Return spaces in place of a text, keeping offsets and line numbers."""
    return re.sub(r"[^\n]", " ", text)


def end_of_item(code: str, start: int) -> int:
    """Return the offset behind the item, field or statement that begins at `start`."""
    separators = ";" if _ITEM.match(code, start) else ";,"
    depth = 0
    for found in re.compile(r"[][(){};,]").finditer(code, start):
        depth += (found[0] in "([{") - (found[0] in ")]}")
        if depth < 0:
            return found.start()
        if depth == 0 and found[0] in separators + "}":
            return found.end()
    return len(code)


def product_code(path: Path) -> str:
    """Return a file with its comments, literals and test-only items blanked."""
    code = _COMMENT_OR_LITERAL.sub(lambda found: blank(found[0]), path.read_text())
    while found := _TEST_ONLY.search(code):
        start, end = found.start(), end_of_item(code, found.end())
        code = code[:start] + blank(code[start:end]) + code[end:]
    return code


def modules(
    file: Path, folder: Path, path: tuple[str, ...], code: str
) -> Iterator[tuple[tuple[str, ...], Path, str]]:
    """Yield the path, file and code of a module and of all modules below it."""
    while found := _MODULE.search(code):
        name, end = found[1], end_of_item(code, found.start())
        if found[2] == "{":
            child, body = file, blank(code[: found.end()]) + code[found.end() : end]
        else:
            child = folder / f"{name}.rs"
            child = child if child.exists() else folder / name / "mod.rs"
            body = product_code(child)
        yield from modules(child, folder / name, (*path, name), body)
        code = code[: found.start()] + blank(code[found.start() : end]) + code[end:]
    yield path, file, code


def first_names(code: str, start: int) -> list[str]:
    """Return the first segment of the path at `start`, or that of each path in a group."""
    if code[start] != "{":
        return re.findall(r"^(?:\w+|\*)", code[start : start + 200])
    group = code[start + 1 : end_of_item(code, start) - 1]
    while "{" in group:
        group = re.sub(r"\{[^{}]*\}", "", group)
    return re.findall(r"(?:^|,)\s*(\w+|\*)", group)


def root_names(code_by_module: dict[str, str]) -> dict[str, str]:
    """Return the top-level module that each name at the crate's root belongs to."""
    root = code_by_module["lib"]
    owners = dict.fromkeys(_DEFINITION.findall(root), "lib")
    for module, code in code_by_module.items():
        macros = re.findall(r"#\[macro_export\]\s*macro_rules!\s*(\w+)", code)
        owners |= dict.fromkeys(macros, module)
    for tree in _USE.findall(root):
        module = re.sub(r"^(?:crate|self)::", "", tree).split("::")[0]
        if module in code_by_module:
            names = re.findall(r"(\w+)\s*(?:[,}]|$)", tree)
            names += _DEFINITION.findall(code_by_module[module]) if "*" in tree else []
            owners |= dict.fromkeys(names, module)
    return owners | {module: module for module in code_by_module}


def imports(crate: Path) -> list[Import]:
    """Return all references between the top-level modules of a crate."""
    root = crate / "src" / "lib.rs"
    parts = list(modules(root, root.parent, (), product_code(root)))
    code_by_module: dict[str, str] = {}
    for path, _, code in parts:
        module = path[0] if path else "lib"
        code_by_module[module] = code_by_module.get(module, "") + code
    owners = root_names(code_by_module)
    found = []
    for path, file, code in parts:
        if path:
            starts = _PATH_START.finditer(code)
            to_root = [at for at in starts if at[1] == "crate" or at[1].count("super") == len(path)]
            names = [(name, at.start()) for at in to_root for name in first_names(code, at.end())]
        else:
            own = _USE.sub(lambda use: blank(use[0]), code)
            names = [(at[0], at.start()) for at in re.finditer(r"(?<![\w.])\w+\b(?!:[^:])", own)]
        source = path[0] if path else "lib"
        for name, offset in names:
            line = code.count("\n", 0, offset) + 1
            place = f"{file.relative_to(crate.parent)}:{line}"
            targets = code_by_module if name == "*" else [owners.get(name, source)]
            found += [Import(source, target, place) for target in targets if target != source]
    return found


def cyclic_imports(crate: Path) -> list[str]:
    """Return the imports of a crate that are part of a cycle, each with its file and line."""
    edges = imports(crate)
    reachable: dict[str, set[str]] = {}
    for edge in edges:
        reachable.setdefault(edge.source, set()).add(edge.target)
    for middle, beyond in reachable.items():
        for targets in reachable.values():
            if middle in targets:
                targets.update(beyond)
    cyclic = [edge for edge in edges if edge.source in reachable.get(edge.target, ())]
    return sorted({f"{edge.source} -> {edge.target} at {edge.place}" for edge in cyclic})


def source_lines(crate: Path) -> int:
    return sum(path.read_text().count("\n") for path in (crate / "src").rglob("*.rs"))


def planted(folder: Path, files: dict[str, str]) -> list[str]:
    """Return the cyclic imports of a crate with the given source files."""
    for name, text in files.items():
        path = folder / "demo" / "src" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return cyclic_imports(folder / "demo")


def test_no_crate_has_a_cycle_among_its_top_level_modules() -> None:
    assert not [edge for crate in CRATES for edge in cyclic_imports(crate)]


def test_crates_are_small() -> None:
    assert not {crate.name: n for crate in CRATES if (n := source_lines(crate)) > CRATE_LINES_MAX}


def test_a_cycle_is_found_through_every_form_of_path(tmp_path: Path) -> None:
    files = {
        "lib.rs": "mod a; mod b; mod c; mod d; mod e; mod leaf;\npub use d::{D as Renamed};\n"
        "pub use e::*;\nfn start() { a::run() }",
        "a.rs": "use crate::{leaf::{X, Y}, b::B};",
        "b/mod.rs": "mod inner;",
        "b/inner.rs": "use super::B;\nmod deep { use super::super::super::c::C; }",
        "c.rs": "fn f<'a>(_: &'a str) { g('\"', super::Renamed::new(), '\"') }",
        "d.rs": "#[cfg(test)]\nuse std::fmt;\nuse crate::E;",
        "e.rs": "pub struct E;\nfn f() { crate::start() }",
        "leaf.rs": "",
    }
    assert planted(tmp_path, files) == [
        "a -> b at demo/src/a.rs:1",
        "b -> c at demo/src/b/inner.rs:2",
        "c -> d at demo/src/c.rs:1",
        "d -> e at demo/src/d.rs:3",
        "e -> lib at demo/src/e.rs:2",
        "lib -> a at demo/src/lib.rs:4",
    ]


def test_comments_strings_and_test_code_make_no_cycle(tmp_path: Path) -> None:
    files = {
        "lib.rs": "mod a; mod b;",
        "a.rs": "use crate::b::B;",
        "b/mod.rs": '// crate::a\nconst S: &str = "crate::a";\n#[cfg(test)]\nmod tests;\n'
        "#[cfg(test)]\nfn f<X, Y>() { crate::a::g() }\nmod a { use super::a; }",
        "b/tests.rs": "use crate::a::A;",
    }
    assert planted(tmp_path, files) == []
