"""PostgreSQL's regression statements run beside PostgreSQL, and no script's results get worse.

`ci/isolation` downloads them. `regression.toml` has each script's counts, and `REWRITE=1` renews
them. `explained.toml` lists the other values that have a reason, which are not counted as wrong.
The statements that differ are written to `test-results/regression`.
"""

import os
import re
import tomllib
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest
from kit.sql.postgres import postgres
from kit.sql.regression.comparison import (
    ACCEPTED,
    EQUAL,
    EXPLAINED,
    INTERNAL,
    OTHER_VALUES,
    compare,
)
from kit.sql.regression.scripts import scheduled, statements

ROOT = Path(__file__).parents[2]
SCRIPTS = ROOT / ".venv" / "postgres-tests" / "regress"
REPORTS = ROOT / "test-results" / "regression"
COUNTS = Path(__file__).with_name("regression.toml")
LIST = Path(__file__).with_name("explained.toml")
REASONS = tomllib.loads(LIST.read_text())
LEFT_OUT = {
    "psql": "tests the client",
    "psql_crosstab": "tests the client",
    "euc_kr": "needs another encoding",
    "subscription": "connects to other servers",
}
FAULTS = (OTHER_VALUES, ACCEPTED, INTERNAL)
HEADING = "# For each script: statements, equal, other values, wrongly accepted, XX000.\n"

pytestmark = [
    pytest.mark.skipif(not SCRIPTS.exists(), reason="needs the scripts: run ci/isolation"),
    pytest.mark.timeout(3600),
]


def statements_of(reasons):
    """Return the script and the line of each statement that some reasons list."""
    scripts = (it for reason in reasons for it in reason.get("lines", {}).items())
    return {(name, line) for name, lines in scripts for line in lines}


def run_script(name, ports, unseen):
    """Return a script's counts. Remove from `unseen` the statements that differ as listed."""
    lines = {line for script, line in unseen if script == name}
    verdicts = list(compare(statements(SCRIPTS, name), ports, lines))
    drawn = statements_of(it for it in REASONS.values() if it.get("may_coincide"))
    for at, it in enumerate(verdicts):
        if it.kind == EQUAL and (name, it.statement.line) in drawn:
            verdicts[at] = replace(it, kind=EXPLAINED)
    unseen -= {(name, it.statement.line) for it in verdicts if it.kind == EXPLAINED}
    differing = (str(it) for it in verdicts if it.kind != EQUAL)
    (REPORTS / f"{name}.sql").write_text("\n\n".join(differing))
    kinds = Counter(it.kind for it in verdicts)
    return [len(verdicts), kinds[EQUAL], *(kinds[it] for it in FAULTS)]


def list_without(stale):
    """Return the text of `explained.toml` without some statements."""

    def shortened(entry):
        kept = [it for it in map(int, entry[2].split(",")) if (entry[1], it) not in stale]
        return f"lines.{entry[1]} = {kept}\n" if kept else ""

    return re.sub(r"lines\.(\w+) = \[(.*)\]\n", shortened, LIST.read_text())


def is_worse(found, listed):
    return found[1] < listed[1] or any(a > b for a, b in zip(found[2:], listed[2:], strict=True))


def test_no_script_has_fewer_equal_results_or_more_wrong_ones(quiet_node):
    REPORTS.mkdir(parents=True, exist_ok=True)
    # After a refusal, `publication` leaves one for all tables, which would fail later updates.
    names = sorted(scheduled(SCRIPTS), key=lambda name: name == "publication")
    unseen = statements_of(REASONS.values())
    with (
        postgres(max_prepared_transactions="10") as reference,
        postgres(max_prepared_transactions="10") as shadow,
    ):
        ports = [quiet_node.pg.port, reference, shadow]
        found = {name: run_script(name, ports, unseen) for name in names if name not in LEFT_OUT}

    if os.environ.get("REWRITE"):
        COUNTS.write_text(HEADING + "".join(f'"{it}" = {found[it]}\n' for it in sorted(found)))
        LIST.write_text(list_without(unseen))
        unseen.clear()
    listed = tomllib.loads(COUNTS.read_text())
    assert found.keys() == listed.keys()
    assert {name: it for name, it in found.items() if is_worse(it, listed[name])} == {}
    assert sorted(unseen) == [], "these give other values no more: remove them from explained.toml"
