"""Runs the benchmarks behind bench/ratios.toml, draws their ratios, and compares with a saved run.

A ratio is PhantomDB's speed divided by its peer's in the same run, so higher is better.
`ci/bench --help` has the options.
"""

import argparse
import json
import math
import subprocess
import sys
import tomllib
from collections.abc import Mapping
from html import escape
from itertools import groupby
from pathlib import Path

ROOT = Path(__file__).parents[2]
RATIOS = tomllib.loads((ROOT / "bench" / "ratios.toml").read_text())["ratios"]
SAVED, PICTURE = ROOT / "bench" / "ratios.json", ROOT / "docs" / "benchmarks.svg"
#: A ratio that is below this share of the saved one fails the run.
KEPT_SHARE = 0.75

_WIDTH, _ROW, _CENTRE, _OCTAVE = 760, 22, 490, 60
_STYLE = """
text { font: 13px system-ui, sans-serif; fill: #1b1d29 }
.peer { font-weight: 600 } .tick { fill: #62677c; font-size: 11px; text-anchor: middle }
.faster { fill: #5b4bd6 } .slower { fill: #d9822b }
line { stroke: #e2e4ec } .equal { stroke: #62677c }
"""


def measured(results: Mapping) -> dict[str, float]:
    """Return the ratios in the JSON of pytest-benchmark. Tests that did not run have none."""
    recorded = {it["fullname"]: it["extra_info"] for it in results["benchmarks"]}
    found = {}
    for name, ratio in RATIOS.items():
        if figures := recorded.get(f"bench/suites/{ratio['test']}"):
            value = figures[ratio["key"]]
            found[name] = round(1 / value if ratio.get("is_time") else value, 3)
    return found


def fallen(now: Mapping[str, float], saved: Mapping[str, float]) -> list[str]:
    """Return the names of the ratios that have fallen by more than a quarter."""
    return [name for name, value in now.items() if value < KEPT_SHARE * saved.get(name, 0)]


def table(now: Mapping[str, float], saved: Mapping[str, float]) -> str:
    """Return the comparison in Markdown."""
    lines = ["| Workload | Peer | Saved | Now | Change |", "| --- " * 5 + "|"]
    for name, value in now.items():
        before, change = "none", ""
        if name in saved:
            before, change = f"{saved[name]:.2f}x", f"{value / saved[name] - 1:+.0%}"
        change += " FALLEN" * (name in fallen(now, saved))
        lines.append(f"| {name} | {RATIOS[name]['peer']} | {before} | {value:.2f}x | {change} |")
    return "\n".join(lines) + "\n"


def picture(ratios: Mapping[str, float]) -> str:
    """Return a bar chart in SVG. Its scale is logarithmic, and bars end at 1/8 and at 8."""
    shapes, y = [], 42
    names = [name for name in RATIOS if name in ratios]
    for peer, own in groupby(names, lambda name: RATIOS[name]["peer"]):
        y += _ROW + 6
        shapes.append(f'<text class="peer" x="16" y="{y}">Against {escape(peer)}</text>')
        for name in own:
            y += _ROW
            length = _OCTAVE * max(-3, min(3, math.log2(ratios[name])))
            kind, anchor, gap = ("faster", "start", 6) if length >= 0 else ("slower", "end", -6)
            box = f'x="{_CENTRE + min(length, 0):.0f}" y="{y - 12}" width="{abs(length):.0f}"'
            label = f'x="{_CENTRE + length + gap:.0f}" y="{y}" text-anchor="{anchor}"'
            shapes.append(f'<text x="28" y="{y}">{escape(name)}</text>')
            shapes.append(f'<rect class="{kind}" {box} height="15" rx="2"/>')
            shapes.append(f"<text {label}>{ratios[name]:.2f}x</text>")
    grid = []
    for power in range(-3, 4):
        x, kind = _CENTRE + _OCTAVE * power, "" if power else ' class="equal"'
        grid.append(f'<line{kind} x1="{x}" x2="{x}" y1="56" y2="{y + 10}"/>')
        grid.append(f'<text class="tick" x="{x}" y="49">{2.0**power:g}x</text>')
    title = "PhantomDB's speed as a multiple of its peer's. Three nodes, unless it says one."
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{_WIDTH}" height="{y + 22}" role="img">',
        f"<style>{_STYLE}</style>",
        '<rect width="100%" height="100%" rx="8" fill="#fff"/>',
        f'<text x="16" y="24">{title}</text>',
    ]
    return "\n".join([*lines, *grid, *shapes, "</svg>", ""])


def main(arguments: list[str], results: Path = ROOT / "test-results") -> int:
    parser = argparse.ArgumentParser(prog="ci/bench", allow_abbrev=False)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--save", action="store_true")
    parser.add_argument("--against", type=Path, default=SAVED)
    parser.add_argument("--results", type=Path)
    options, for_pytest = parser.parse_known_args(arguments)
    if not options.against.exists():
        parser.error(f"there is no saved run {options.against}")
    saved, status = json.loads(options.against.read_text()), 0
    results.mkdir(exist_ok=True)
    recorded = options.results or results / "benchmarks.json"
    if not options.results:
        recorded.unlink(missing_ok=True)
        tests = [""] if options.all else sorted(it["test"] for it in RATIOS.values())
        command = [sys.executable, "-P", "-m", "pytest", "-s", "--no-skips", "--benchmark-quiet"]
        command.append("--runxfail")  # A known miss would otherwise count as a skip.
        command += [f"--benchmark-json={recorded}", *(f"bench/suites/{it}" for it in tests)]
        status = subprocess.run([*command, *for_pytest], cwd=ROOT, check=False).returncode
    text = recorded.read_text() if recorded.exists() else ""
    if not (now := measured(json.loads(text)) if text else {}):
        print("No ratio of bench/ratios.toml was measured.", file=sys.stderr)
        return status or 1
    print(f"\n{table(now, saved)}")
    (results / "ratios.md").write_text(f"# Ratios\n\n{table(now, saved)}")
    (results / "ratios.json").write_text(json.dumps(now, indent=2) + "\n")
    (results / "benchmarks.svg").write_text(picture(now))
    if options.save and not status:
        merged = json.loads(SAVED.read_text()) | now
        SAVED.write_text(json.dumps(merged, indent=2) + "\n")
        PICTURE.write_text(picture(merged))
        return 0
    for name in fallen(now, saved):
        print(f"{name} has fallen by more than a quarter.", file=sys.stderr)
    return status or int(bool(fallen(now, saved)))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
