"""Large Rust types do not grow. To add to one, first give a part of it its own type."""

import re
from collections import Counter
from pathlib import Path

RUST = Path(__file__).parents[2] / "rust_core"
#: The methods of any type, in all its `impl` blocks.
METHODS_MAX = 160
#: The largest types. Lower a figure when its type shrinks, and never raise it.
LARGEST = {
    "binder::Binder": 366,
    "node::Sessions": 138,
    "txn::GroupLeader": 147,
    "wire::PgSession": 148,
}

_IMPL = re.compile(
    r"^impl(?:<[^{]*?>)? (?:[^{]*? for )?(?:\w+::)*(\w+)[^{]*\{\n(.*?)^\}", re.DOTALL | re.MULTILINE
)
_METHOD = re.compile(r"^    (?:pub(?:\([^)]*\))? )?(?:const |unsafe )*fn ", re.MULTILINE)


def method_counts():
    counts = Counter()
    for path in RUST.glob("**/src/**/*.rs"):
        crate = next(it.parent.name for it in path.parents if it.name == "src")
        for name, block in _IMPL.findall(path.read_text()):
            counts[f"{crate}::{name}"] += len(_METHOD.findall(block))
    return counts


def test_the_largest_types_do_not_grow_and_no_other_joins_them():
    counts = method_counts()
    large = {name: n for name, n in counts.items() if name in LARGEST or n > METHODS_MAX}
    assert large == LARGEST
