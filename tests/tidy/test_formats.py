"""The page on formats lists every feature bit and every descriptor format of the code."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "internals" / "formats.md").read_text()
RUST = [path.read_text() for path in (ROOT / "rust_core").glob("*/src/**/*.rs")]


def numbers(pattern, texts):
    return {int(found) for text in texts for found in re.findall(pattern, text, re.MULTILINE)}


def test_every_feature_bit_is_listed():
    declared = numbers(r"^/// Feature bit.*\n(?:///.*\n)*.*const \w+: u64 = ([\d_]+);", RUST)
    section = PAGE.partition("\n## Features\n")[2].partition("\n## ")[0]
    assert numbers(r"^\| (\d+) \|", [section]) == declared | {1}


def test_every_descriptor_format_is_listed():
    [source] = [text for text in RUST if "const FORMAT_WITH_RULES" in text]
    newest = max(numbers(r"const FORMAT\w*: u32 = (\d+);", [source]))
    [row] = re.findall(r"^\| descriptor \| (.*?) \|", PAGE, re.MULTILINE)
    assert numbers(r"(?:^|; )(\d+)", [row]) == set(range(1, newest + 1))
