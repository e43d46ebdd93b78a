"""The table of public names in docs/reference/python.md is true and complete."""

import importlib
import re
from pathlib import Path
from types import ModuleType

import pytest

import phantomdb.feed
import phantomdb.regions

ROOT = Path(__file__).parents[2]
ROW = re.compile(r"^\| `(phantomdb[\w.]*)` \| ([^|]+) \|", re.MULTILINE)
LISTED = [
    (module, name)
    for module, names in ROW.findall((ROOT / "docs" / "reference" / "python.md").read_text())
    for name in re.findall(r"`(\w+)`", names)
]


@pytest.mark.parametrize(("module", "name"), LISTED)
def test_a_public_name_can_be_imported(module: str, name: str) -> None:
    assert callable(getattr(importlib.import_module(module), name))


@pytest.mark.parametrize("module", [phantomdb, phantomdb.feed, phantomdb.regions])
def test_every_exported_name_is_listed(module: ModuleType) -> None:
    listed = {name for place, name in LISTED if place == module.__name__}
    assert listed == set(module.__all__)


def test_the_docs_import_only_public_names() -> None:
    imported = {
        (module, name)
        for path in [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]
        for module, names in re.findall(r"from (phantomdb[\w.]*) import (.+)", path.read_text())
        for name in names.split(", ")
    }
    assert imported
    assert imported <= set(LISTED)
