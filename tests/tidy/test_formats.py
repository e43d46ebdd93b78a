"""The page on formats has the feature words and every descriptor format of the code."""

import re
from pathlib import Path

from phantomdb.core import FEATURES, REQUIRED_FEATURES

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "internals" / "formats.md").read_text()
RUST = [path.read_text() for path in (ROOT / "rust_core").glob("**/src/**/*.rs")]


def numbers(pattern, texts):
    return {int(found) for text in texts for found in re.findall(pattern, text, re.MULTILINE)}


def test_the_feature_words_are_those_of_the_core():
    shown = re.findall(r"`0x(\w+)`, which is `(\w+)`", PAGE)
    words = {name: int(word, 16) for word, name in shown}
    assert words == {"FEATURES": FEATURES, "REQUIRED_FEATURES": REQUIRED_FEATURES}


def test_every_descriptor_format_is_listed():
    [source] = [text for text in RUST if "const FIELDS_MIN" in text]
    [newest] = numbers(r"const FORMAT: u32 = (\d+);", [source])
    [row] = re.findall(r"^\| descriptor \| (.*?) \|", PAGE, re.MULTILINE)
    assert numbers(r"(?:^|; )(\d+)", [row]) == set(range(1, newest + 1))
