"""Run public programs that keep their state in PostgreSQL, or that read its catalogs.

    ci/conformance

Each is installed into an environment of its own, and runs with its telemetry off and no route out.
Its script checks its own results, first on PostgreSQL 15 and then through a follower of a cluster
of three. Arguments name the programs to run, by default all.

The names that end in `-suite` are whole test suites, with lists of known failures. They run on one
node. With REWRITE=1, the tests that pass are removed from the lists.
"""

import argparse
import os
import shutil
import subprocess
import sys
import traceback
from difflib import unified_diff
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE.parents[1]))

from kit.clients import outside_suites  # noqa: E402  # Found just above.
from kit.clients.outside_suites import SUITES  # noqa: E402  # As above.
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster  # noqa: E402  # As above.
from kit.harness import offline  # noqa: E402  # As above.
from kit.sql.databases import fresh_database  # noqa: E402  # As above.
from kit.sql.postgres import postgres  # noqa: E402  # As above.

ENVIRONMENT = os.environ | {
    # ci/setup puts postgres_exporter beside the interpreter.
    "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
    "DO_NOT_TRACK": "true",
    "MLFLOW_DISABLE_TELEMETRY": "true",
    "MLFLOW_LOGGING_LEVEL": "WARNING",
    "LANGSMITH_TRACING": "false",
    "LANGCHAIN_TRACING_V2": "false",
}
RUN_S = 600
#: The script of each program, which takes the URL of a database. A Python program has `NAME.txt`.
SCRIPTS = {
    "sequelize": "sequelize_model.js",
    "typeorm": "typeorm_model.js",
    "drizzle": "drizzle_model.js",
    "pg-boss": "pg_boss_jobs.js",
    "graphile-worker": "graphile_jobs.js",
    "active_record": "active_record.rb",
    "mlflow": "mlflow_store.py",
    "langgraph": "langgraph_store.py",
    "langchain": "langchain_store.py",
    "llama-index": "llamaindex_store.py",
    "pgvector": "pgvector_suites.py",
    "psycopg2": "psycopg2_two_phase.py",
    "wagtail": "wagtail_site.py",
    "multitenant": "multitenant_site.py",
    "pgcli": "pgcli_session.py",
    "exporter": "exporter_scrape.py",
    "procrastinate": "procrastinate_jobs.py",
    "dbos": "dbos_workflows.py",
    "synapse": "synapse_rooms.py",
    "superset": "superset_migrations.py",
    "prefect": "prefect_flows.py",
    "liquibase": "liquibase_changelog.py",
    "tryton": "tryton_ledger.py",
    "pgqueuer": "pgqueuer_jobs.py",
    "postgraphile": "postgraphile_api.js",
    "pgtap": "pgtap_tests.py",
    "pgadmin": "pgadmin_session.py",
}
#: The packages whose own tests are run. Only their source distributions have those.
SOURCES = {
    "pgvector": "pgvector",
    "psycopg2": "psycopg2-binary",
    "asyncpg": "asyncpg",
    "Django": "django",
    "SQLAlchemy": "sqlalchemy",
}
#: These print the schema that they find, which must be the same on both servers.
COMPARED = {"typeorm", "drizzle", "active_record", "liquibase", "postgraphile", "pgadmin", "pgtap"}
#: These need Citus or pgvector.
NOT_ON_POSTGRESQL = {"langchain", "llama-index", "pgvector", "multitenant"}


def run(*command: str | Path, folder: Path) -> str:
    """Run a command, which must succeed, and return its output."""
    return subprocess.run(
        command,
        cwd=folder,
        env=ENVIRONMENT,
        check=True,
        timeout=RUN_S,
        stdout=subprocess.PIPE,
        text=True,
    ).stdout


def install(name: str, top: Path) -> str | Path:
    """Install a program, unless it is Debian's, and return the interpreter of its script."""
    if SCRIPTS[name].endswith(".js"):
        if not (top / "node_modules").exists():
            offline.install_node_modules(top)
        return "node"
    if SCRIPTS[name].endswith(".rb"):
        return "ruby"
    if name == "liquibase":
        offline.install(offline.FETCH_JARS, cwd=top)
    if not (top / f"{name}.txt").exists():
        return sys.executable
    return install_python(name, top)


def install_python(name: str, top: Path) -> Path:
    """Install a Python program, unless `top` has it already, and return its interpreter."""
    venv = top / f"{name}-venv"
    requirements = top / f"{name}.txt"
    stamp = venv / "installed.txt"
    if stamp.exists():
        assert stamp.read_text() == requirements.read_text(), f"pins have changed: remove {top}"
        return venv / "bin/python"

    python = offline.install_venv(venv, requirements)
    if package := SOURCES.get(name):
        sources = "--no-deps", f"--no-binary={package}", f"--constraint={name}.txt", package
        offline.install([python, "-m", "pip", "download", "-q", *sources], cwd=top)
    shutil.copy(requirements, stamp)
    return python


def check(name: str, top: Path, servers: list[tuple[str, int]]) -> bool:
    """Install a program and run it on each server. Return whether it passed."""
    printed, step = [], "its installation"
    try:
        interpreter = install(name, top)
        for step, port in servers[name in NOT_ON_POSTGRESQL :]:
            with fresh_database(port) as database:
                output = run(interpreter, SCRIPTS[name], database.url, folder=top)
            printed.append(output.splitlines())
            sys.stdout.write(f"{name} on {step}: passed\n")
    except subprocess.SubprocessError as error:
        sys.stdout.write(f"{name} on {step}: FAILED: {error}\n")
        return False
    differences = list(unified_diff(*printed, lineterm="")) if name in COMPARED else []
    sys.stdout.writelines(f"{line}\n" for line in differences)
    return not differences


def check_suite(name: str, top: Path, options: outside_suites.Options) -> bool:
    """Install a suite and run it. Return whether its failures are the known ones."""
    program = SUITES[name].program
    sources = top / f"{program}-sources"
    try:
        python = install_python(program, top)
        [archive] = top.glob(f"{program.lower()}*.tar.gz")
        sources.mkdir(exist_ok=True)
        run("tar", "-xf", archive, "--strip-components=1", "--skip-old-files", folder=sources)
        return outside_suites.check(name, python, sources, options)
    except subprocess.SubprocessError, AssertionError:
        # A failed download or a crashed node must not stop the other suites.
        traceback.print_exc()
        return False


def failed_programs(names: list[str], top: Path, scratch: Path) -> list[str]:
    """Run programs on PostgreSQL and on a cluster, and return the names of those that fail."""
    with (
        postgres(max_prepared_transactions="10") as oracle,
        running_cluster(scratch / "cluster") as cluster,
    ):
        leader = leader_of(cluster, ROWS_GROUP)
        follower = next(node for node in cluster.nodes if node is not leader)
        servers = [("PostgreSQL", oracle), ("PhantomDB", follower.pg.port)]
        return [name for name in names if not check(name, top, servers)]


def parse_arguments() -> argparse.Namespace:
    """Read the command line."""
    known = [*SCRIPTS, *SUITES]
    parser = argparse.ArgumentParser()
    parser.add_argument("names", nargs="*", default=known, help=", ".join(known))
    parser.add_argument("--keep", metavar="DIR", help="install here, and reuse it in later runs")
    suites = parser.add_argument_group("options for suites")
    suites.add_argument("--listed", action="store_true", help="run only the known failures")
    suites.add_argument("--only", default="", metavar="PREFIX", help="select tests by their names")
    suites.add_argument("--postgresql", action="store_true", help="run on PostgreSQL 15 instead")
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - set(known):
        parser.error(f"unknown programs: {', '.join(sorted(unknown))}")
    if arguments.listed or arguments.only or arguments.postgresql:
        arguments.names = [name for name in arguments.names if name in SUITES]
        if not arguments.names:
            parser.error(f"these options need one of {', '.join(SUITES)}")
    return arguments


def main() -> None:
    """Run all the programs, and fail if any does."""
    arguments = parse_arguments()
    options = outside_suites.Options(arguments.only, arguments.listed, arguments.postgresql)
    programs = [name for name in arguments.names if name in SCRIPTS]
    suites = [name for name in arguments.names if name in SUITES]

    offline.isolate()
    with TemporaryDirectory(prefix="programs-") as directory:
        top = Path(arguments.keep or directory, "programs").resolve()
        shutil.copytree(HERE, top, dirs_exist_ok=True)
        failed = failed_programs(programs, top, Path(directory)) if programs else []
        failed += [name for name in suites if not check_suite(name, top, options)]
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
