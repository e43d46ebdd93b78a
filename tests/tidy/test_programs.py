"""The manual's list of tested programs agrees with the pins that the tests install."""

import json
import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
CLIENTS = ROOT / "tests" / "clients"
PAGE = ROOT / "docs" / "reference" / "programs.md"
LISTED = set(re.findall(r"`([\w-]+)` (\d[\d.]*\w+)", PAGE.read_text()))
REQUIREMENTS = sorted(CLIENTS.glob("*/*.txt"))
NODE_PINS = {
    pin
    for file in CLIENTS.glob("*/package.json")
    for pin in json.loads(file.read_text())["dependencies"].items()
}


def pins(file, pattern=r"(?m)^([\w-]+)==(\S+)"):
    return set(re.findall(pattern, file.read_text()))


def test_each_listed_version_is_pinned():
    pinned = NODE_PINS.union(
        *map(pins, [*REQUIREMENTS, ROOT / "ci" / "constraints.txt"]),
        pins(CLIENTS / "go" / "go.mod", r"require \S+/(\w+)/v\d+ v(\S+)"),
        *(
            pins(it, r">([\w-]+)</artifactId>\s*<version>([^<]+)")
            for it in CLIENTS.glob("*/pom.xml")
        ),
    )
    assert LISTED
    assert not LISTED - pinned


def test_each_pinned_program_is_listed():
    """A file of requirements is named after its program, and also pins that one's libraries."""
    assert REQUIREMENTS
    unlisted = [it for it in REQUIREMENTS if not any(it.stem in n for n, _ in pins(it) & LISTED)]
    assert not unlisted
    assert not NODE_PINS - LISTED
