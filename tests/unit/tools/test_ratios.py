"""`ci/bench` compares and draws ratios."""

import json
from xml.etree import ElementTree as ET

import pytest
from kit import ratios, targets


def run(tmp_path, *, selects, copy):
    """Judge a run with a ratio of rates and one of times, against saved speeds of 2 and 0.5."""
    figures = {"Select by key, 64 clients": selects, "COPY": copy}
    benchmarks = [
        {"fullname": f"bench/suites/{it['test']}", "extra_info": {it["key"]: value}}
        for it, value in zip(map(ratios.RATIOS.get, figures), figures.values(), strict=True)
    ]
    (tmp_path / "run").write_text(json.dumps({"benchmarks": benchmarks}))
    (tmp_path / "saved").write_text(json.dumps(dict(zip(figures, (2, 0.5), strict=True))))
    return ratios.main([f"--results={tmp_path}/run", f"--against={tmp_path}/saved"], tmp_path)


@pytest.mark.parametrize(
    ("selects", "copy", "status"), [(1.5, 2.5, 0), (9, 0.1, 0), (1.49, 2, 1), (2, 2.7, 1)]
)
def test_a_fall_by_more_than_a_quarter_fails(tmp_path, selects, copy, status):
    assert run(tmp_path, selects=selects, copy=copy) == status
    assert ("FALLEN" in (tmp_path / "ratios.md").read_text()) == bool(status)
    assert f"{1 / copy:.2f}x" in "".join(ET.parse(tmp_path / "benchmarks.svg").getroot().itertext())


def test_a_run_without_ratios_fails(tmp_path):
    (tmp_path / "run").write_text('{"benchmarks": []}')
    assert ratios.main([f"--results={tmp_path}/run"], tmp_path) == 1


SUITE = """
import pytest
from kit.targets import known_miss

def test_copy(benchmark):
    benchmark.pedantic(int)
    benchmark.extra_info["local / postgres"] = 0.1
    {ending}
"""


@pytest.mark.parametrize(
    ("ending", "status"), [("known_miss(['copy: MISSED'])", 0), ("pytest.skip('no peer')", 1)]
)
def test_a_skip_fails_a_run_but_a_known_miss_does_not(tmp_path, monkeypatch, ending, status):
    suite = tmp_path / "bench" / "suites" / "test_shards.py"
    suite.parent.mkdir(parents=True)
    suite.write_text(SUITE.format(ending=ending))
    options = ["-c", str(ratios.ROOT / "pyproject.toml"), f"--rootdir={tmp_path}"]
    monkeypatch.setattr(ratios, "ROOT", tmp_path)
    # pytest-benchmark measures nothing in what it takes for a parallel worker.
    monkeypatch.delenv("PYTEST_XDIST_WORKER", raising=False)
    assert ratios.main(["--all", *options], tmp_path) == status


def test_the_picture_in_the_manual_is_of_the_saved_run():
    saved = json.loads(ratios.SAVED.read_text())
    assert saved.keys() == ratios.RATIOS.keys()
    assert ratios.PICTURE.read_text() == ratios.picture(saved)


@pytest.mark.parametrize(
    ("suite", "name", "value", "ending"),
    [
        ("tpch", "worst query", 5, "target at most 5: met"),
        ("tpch", "worst query", 5.1, "target at most 5: MISSED"),
        ("cache_shortcut", "SET", 0.6, "target at least 0.6: met"),
        ("cache_shortcut", "SET", 0.5, "target at least 0.6: MISSED"),
    ],
)
def test_a_figure_is_judged_by_its_declared_target(suite, name, value, ending):
    assert targets.verdict(suite, name, value).endswith(ending)
