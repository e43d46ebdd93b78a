"""PostgreSQL's isolation specs differ on PhantomDB exactly as `differences.toml` lists.

`ci/isolation` downloads them. Each spec's entry and differing steps are written to
`test-results/isolation`.
"""

import json
import re
import tomllib
from pathlib import Path

import pytest
from kit.sql.postgres import postgres
from kit.transactions.isolation.comparison import UNEXPLAINED, Comparison
from kit.transactions.isolation.specs import parse

ROOT = Path(__file__).parents[2]
SPECS = ROOT / ".venv" / "postgres-tests" / "isolation" / "specs"
REPORTS = ROOT / "test-results" / "isolation"
LISTED = tomllib.loads(Path(__file__).with_name("differences.toml").read_text())
NAMES = sorted({path.stem for path in SPECS.glob("*.spec")}.union(LISTED))
#: Edits for both servers.
EDITS = {
    # A clause that is refused and two sizes, none of which is its spec's subject.
    r"(PRIMARY KEY \(\w+\)) INCLUDE \(\w+\)": r"\1",
    r"generate_series\(1, 1000000\)": "generate_series(0, 1000000, 500) UNION SELECT 1",
    r"(table bigt as .*), 10000\)": r"\1, 100)",
    # The text of a ctid is each server's own.
    "tableoid::regclass, ctid,": "tableoid::regclass,",
    # On a busy machine, it would also cancel statements that do not wait.
    "statement_timeout = '10ms'": "statement_timeout = '2s'",
}

pytestmark = [
    pytest.mark.skipif(not SPECS.exists(), reason="needs the specs: run ci/isolation"),
    pytest.mark.timeout(900),
]


@pytest.fixture(scope="module")
def oracle():
    with postgres(max_prepared_transactions="10") as port:
        yield port


@pytest.mark.parametrize("name", NAMES)
def test_a_spec_has_only_its_listed_differences(quiet_node, oracle, name):
    text = (SPECS / f"{name}.spec").read_text()
    for pattern, replacement in EDITS.items():
        text = re.sub(pattern, replacement, text)
    comparison = Comparison(parse(text))
    found = comparison.run(quiet_node.pg.port, oracle)

    entry = [f"[{name}]", *(f"{key} = {json.dumps(value)}" for key, value in found.items())]
    report = REPORTS / f"{name}.txt"
    REPORTS.mkdir(parents=True, exist_ok=True)
    report.write_text("\n\n".join(["\n".join(entry), *comparison.report]) + "\n")

    listed = dict(LISTED.get(name, {}))
    reason = listed.pop("why", "")
    assert UNEXPLAINED not in found, f"see {report}"
    assert found == listed, f"see {report}"
    assert found or name not in LISTED, "the spec no longer differs"
    assert reason or "watched" not in found, "the entry needs a reason"
