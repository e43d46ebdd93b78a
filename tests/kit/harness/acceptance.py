"""A pytest plugin for the acceptance suite: a named cluster, targets, and the report.

With a named cluster (`kit.harness.named`) only tests that are marked `portable` run. The mark's
`nodes` is the least number of members, and its `listener` one that must be named. `own_nodes` takes
a test out again, and so does the fixture `tmp_path`, in which tests start nodes.

Without a named cluster, every run of pytest moves into a network of its own
(`kit.harness.offline`).
"""

import os
import tomllib
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest
from kit.harness.offline import NotIsolated, isolate, separate

SUITE = tomllib.loads((Path(__file__).parents[2] / "acceptance" / "acceptance.toml").read_text())
_LEFT_OUT = pytest.StashKey[Counter[str]]()


def is_cluster_named() -> bool:
    """Whether the environment names a cluster to test."""
    return bool(os.environ.get("PHANTOMDB_TEST_HOST") or os.environ.get("RUVECTOR_HOST"))


def _target():
    """Return the named cluster. Lanes that run before the build must not import the package."""
    if not is_cluster_named():
        return None
    from kit.harness.named import TARGET  # noqa: PLC0415

    return TARGET


def pytest_load_initial_conftests() -> None:
    """Leave the machine's network, before a conftest imports a library that starts threads."""
    if not is_cluster_named():
        try:
            isolate()
        except NotIsolated as error:
            raise pytest.UsageError(error) from None


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("acceptance")
    flags = {
        "--destructive": "also run the tests that disturb a named cluster",
        "--targets": "fail a test whose figure misses its target",
        "--no-skips": "fail a test that is skipped",
    }
    for flag, text in flags.items():
        group.addoption(flag, action="store_true", help=text)
    group.addoption("--report", metavar="FILE", type=Path, help="write a report, in Markdown")


def pytest_configure(config: pytest.Config) -> None:
    config.stash[_LEFT_OUT] = Counter()
    if target := _target():
        from kit.harness.named_scratch import check_named  # noqa: PLC0415

        check_named(target)
    elif hasattr(config, "workerinput"):
        separate()
    if path := config.getoption("report"):
        from kit.harness.report import Reporter  # noqa: PLC0415

        config.pluginmanager.register(Reporter(config, path, target, config.stash[_LEFT_OUT]))


def why_left_out(item: pytest.Item, target, *, may_disturb: bool) -> str | None:
    """Return why a test cannot run on a named cluster, if it cannot."""
    mark = item.get_closest_marker("portable")
    if not mark or item.get_closest_marker("own_nodes") or "tmp_path" in item.fixturenames:
        return "need nodes of the suite's own"
    if (nodes := mark.kwargs.get("nodes", 1)) > len(target.cluster.nodes):
        return f"need {nodes} nodes"
    if (listener := mark.kwargs.get("listener")) and not getattr(target, listener):
        return f"need PHANTOMDB_TEST_{listener.upper()}_PORT"
    if item.get_closest_marker("destructive") and not may_disturb:
        return "need --destructive"
    return None


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if target := _target():
        may_disturb = config.getoption("destructive")
        reasons = {item: why_left_out(item, target, may_disturb=may_disturb) for item in items}
        config.stash[_LEFT_OUT].update(filter(None, reasons.values()))
        config.hook.pytest_deselected(items=[item for item in items if reasons[item]])
        items[:] = [item for item in items if not reasons[item]]


@pytest.fixture(scope="session", autouse=True)
def named_cluster_objects() -> Iterator[None]:
    """On a named cluster, create the suite's database, and afterwards remove all that it made."""
    if target := _target():
        from kit.harness.named_scratch import scratch_objects  # noqa: PLC0415

        with scratch_objects(target):
            yield
    else:
        yield


def pytest_terminal_summary(terminalreporter, config: pytest.Config) -> None:
    for reason, count in config.stash[_LEFT_OUT].items():
        terminalreporter.write_line(f"Not run on the named cluster: {count} that {reason}.")


def verdicts(
    test: str, figures: Mapping, targets: Mapping = SUITE["targets"]
) -> dict[str, tuple[str, bool]]:
    """Return each target of a test as text, and whether it is met, by the figure's name."""
    found = {}
    for name, bound in targets.get(test, {}).items():
        value, [(sign, limit)] = figures.get(name), bound.items()
        is_met = value is not None and (value <= limit if sign == "at_most" else value >= limit)
        found[name] = f"{sign.replace('_', ' ')} {limit:g}", is_met
    return found


def _refuse_skip(report: pytest.CollectReport | pytest.TestReport, config: pytest.Config) -> None:
    if report.skipped and config.getoption("no_skips"):
        report.outcome, report.longrepr = "failed", f"the test was skipped: {report.longrepr}"
        vars(report).pop("wasxfail", None)  # pytest does not count a failure that has it.


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector):
    report = yield
    _refuse_skip(report, collector.config)
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item):
    report = yield
    _refuse_skip(report, item.config)
    if report.when == "call" and report.passed and item.config.getoption("targets"):
        figures = dict(item.user_properties)
        judged = verdicts(getattr(item, "originalname", item.name), figures)
        if missed := [
            f"{name} is {figures.get(name)}; its target is {target}"
            for name, (target, is_met) in judged.items()
            if not is_met
        ]:
            report.outcome, report.longrepr = "failed", "\n".join(missed)
    return report
