"""Runs the test suites of drivers and ORMs, unchanged, for `tests/clients/programs/run.py`.

A suite consists of parts. Each part has a process and a server of its own, so a part that cannot
start, hangs or leaves objects behind does not affect the others. The name of a test begins with
that of its part. A part that does not finish counts as one failure, under its own name.
"""

import json
import os
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg
from kit.cluster.nodes import running_cluster
from kit.harness import known_failures
from kit.harness.known_failures import Cause, Outcome
from kit.sql.databases import Database
from kit.sql.postgres import postgres

ROOT = Path(__file__).parents[3]
#: Holds the lists of known failures, and the modules that run in the suites' environments.
FOLDER = ROOT / "tests" / "clients" / "programs" / "suites"
PART_S = 1800
#: The error of an unfinished part is this many of its log's last lines.
TAIL_LINES = 60


@dataclass(frozen=True, slots=True)
class Suite:
    """The tests in a package's source distribution."""

    #: The stem of its file of requirements.
    program: str
    #: The arguments of Python, in the unpacked distribution.
    command: str
    parts: tuple[str, ...]
    #: Statements that prepare the database `test`.
    setup: tuple[str, ...] = ()


SUITES = {
    "django-suite": Suite(
        "Django",
        "tests/runtests.py --settings=django_settings --noinput --parallel=1 -v2 {part}",
        (
            *("queries", "aggregation", "expressions", "expressions_window", "db_functions"),
            *("constraints", "indexes", "introspection", "inspectdb", "backends", "transactions"),
            *("select_for_update", "schema", "migrations", "postgres_tests"),
        ),
    ),
    "sqlalchemy-suite": Suite(
        "SQLAlchemy",
        "-m pytest -p recording --maxfail=0 -o faulthandler_timeout=180"
        " -o faulthandler_exit_on_timeout=true"
        " --dburi=postgresql+psycopg://postgres:unused@127.0.0.1:{port}/test {part}",
        ("test/dialect/test_suite.py", "test/dialect/postgresql"),
        (
            "CREATE SCHEMA test_schema",
            "CREATE SCHEMA test_schema_2",
            "CREATE EXTENSION btree_gist",
            # The suite creates it too, but after the dialect has looked for its type.
            "CREATE EXTENSION hstore",
        ),
    ),
    "psycopg2-suite": Suite(
        "psycopg2",
        "-P -m recording",
        ("tests",),
        ("CREATE EXTENSION hstore",),
    ),
    "asyncpg-suite": Suite("asyncpg", "-P -m recording", ("tests",)),
}


@dataclass(frozen=True, slots=True)
class Options:
    """The tests to run, and their server."""

    prefix: str
    is_listed_only: bool
    is_on_postgresql: bool


@dataclass(frozen=True, slots=True)
class Run:
    """An installed suite, and the folder for its results."""

    suite: Suite
    options: Options
    python: Path
    sources: Path
    results: Path
    left_out: list[str]


@contextmanager
def _server(options: Options, scratch: Path) -> Iterator[int]:
    if options.is_on_postgresql:
        with postgres(max_prepared_transactions="10", max_connections="200") as port:
            yield port
    else:
        with running_cluster(scratch / "cluster", nodes=1) as cluster:
            yield cluster.nodes[0].pg.port


def _create_database(suite: Suite, port: int) -> None:
    with Database(port, "postgres").connect() as db:
        db.execute("CREATE DATABASE test")
    with Database(port, "test").connect() as db:
        for statement in suite.setup:
            try:
                db.execute(statement)
            except psycopg.NotSupportedError as error:
                # The suites skip the tests of an absent extension.
                sys.stdout.write(f"  {statement}: {error.diag.message_primary}\n")


def _environment(port: int, plan: Path) -> dict[str, str]:
    return os.environ | {
        "PGHOST": "127.0.0.1",
        "PGPORT": str(port),
        "PGUSER": "postgres",
        # Some tests of asyncpg assume that this is the default.
        "PGDATABASE": "postgres",
        "PSYCOPG2_TESTDB": "test",
        "PHANTOM_SUITE_PLAN": str(plan),
        "PYTHONPATH": str(FOLDER),
        # Some names of tests depend on the order of a set.
        "PYTHONHASHSEED": "0",
    }


def _run_part(run: Run, part: str, tests: list[str] | None) -> dict[str, Outcome]:
    """Run some tests of a part, or all if `tests` is None."""
    log = run.results / f"{Path(part).stem}.log"
    records = log.with_suffix(".jsonl")
    records.write_text("")
    plan = {
        "part": part,
        "prefix": run.options.prefix,
        "tests": tests,
        "left_out": run.left_out,
        "outcomes": str(records),
    }

    with TemporaryDirectory(prefix="suite-") as top, _server(run.options, Path(top)) as port:
        _create_database(run.suite, port)
        plan_file = Path(top, "plan.json")
        plan_file.write_text(json.dumps(plan))
        with log.open("w") as output, suppress(subprocess.TimeoutExpired):
            subprocess.run(
                [run.python, *run.suite.command.format(part=part, port=port).split()],
                cwd=run.sources,
                env=_environment(port, plan_file),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                check=False,
                timeout=PART_S,
            )

    tail = "\n".join(log.read_text(errors="replace").splitlines()[-TAIL_LINES:])
    unfinished = {part: Outcome("failed", tail)}
    return unfinished | known_failures.read_outcomes(records.read_text().splitlines())


def _is_within(name: str, part: str) -> bool:
    return name == part or name.startswith((f"{part}.", f"{part}/", f"{part}::"))


def _run_parts(run: Run, causes: dict[str, Cause]) -> dict[str, Outcome]:
    outcomes = {}
    prefix = run.options.prefix
    for part in run.suite.parts:
        if not (part.startswith(prefix) or _is_within(prefix, part)):
            continue
        if not run.options.is_listed_only or part in causes:
            outcomes |= _run_part(run, part, None)
        elif listed := [name for name in causes if _is_within(name, part)]:
            outcomes |= _run_part(run, part, listed)
    return outcomes


def _write_failures(path: Path, causes: dict[str, Cause], outcomes: dict[str, Outcome]) -> None:
    with path.open("w", errors="backslashreplace") as file:
        for name, outcome in outcomes.items():
            if outcome.status == "failed":
                cause = causes[name].title if name in causes else "NOT LISTED"
                file.write(f"## {name}\nCause: {cause}\n{outcome.text}\n\n")


def check(name: str, python: Path, sources: Path, options: Options) -> bool:
    """Run a suite, and return whether its failures are the listed ones."""
    suite = SUITES[name]
    results = ROOT / "test-results" / (f"{name}-postgresql" if options.is_on_postgresql else name)
    results.mkdir(parents=True, exist_ok=True)
    listing = FOLDER / f"{suite.program.lower()}.toml"
    causes = known_failures.read_causes(listing.read_text())
    causes = {test: cause for test, cause in causes.items() if test.startswith(options.prefix)}
    left_out = [test for test, it in causes.items() if it.is_left_out and test != options.prefix]
    causes = {test: cause for test, cause in causes.items() if test not in left_out}

    began = time.monotonic()
    outcomes = _run_parts(Run(suite, options, python, sources, results, left_out), causes)
    _write_failures(results / "failures.txt", causes, outcomes)
    counts = Counter(outcome.status for outcome in outcomes.values())
    totals = ", ".join(f"{counts[it]} {it}" for it in ("passed", "failed", "skipped"))
    totals += f", {len(left_out)} left out" if left_out else ""
    sys.stdout.write(f"{name}: {totals} in {time.monotonic() - began:.0f} s; see {results}\n")

    # The list describes PhantomDB, so a run on PostgreSQL only reports.
    if options.is_on_postgresql:
        return True
    if os.environ.get("REWRITE"):
        fixed = known_failures.fixed_tests(causes, outcomes)
        listing.write_text(known_failures.without_tests(listing.read_text(), fixed))
        causes = {test: cause for test, cause in causes.items() if test not in fixed}
        sys.stdout.write(f"  removed {len(fixed)} from {listing.name}\n")
    differences = known_failures.differences(causes, outcomes)
    if not (counts["passed"] or counts["failed"] or options.is_listed_only):
        differences.append("no test ran")
    sys.stdout.writelines(f"  {line}\n" for line in differences)
    return not differences
