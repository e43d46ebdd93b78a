"""Run public programs that keep their state in PostgreSQL, or that read its catalogs.

    ci/conformance

Each is installed into an environment of its own, and runs with its telemetry off and no route out.
Its script checks its own results, first on PostgreSQL 15 and then through a follower of a cluster
of three. Arguments name the programs to run, by default all.
"""

import os
import shutil
import subprocess
import sys
from difflib import unified_diff
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE.parents[1]))

from kit import offline  # noqa: E402  # As below.
from kit.cluster import ROWS_GROUP, leader_of, running_cluster  # noqa: E402  # Found just above.
from kit.databases import fresh_database  # noqa: E402  # As above.
from kit.servers import postgres  # noqa: E402  # As above.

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
}
#: The packages whose own tests are run. Only their source distributions have those.
SOURCES = {"pgvector": "pgvector", "psycopg2": "psycopg2-binary"}
#: These print the schema that they find, which must be the same on both servers.
COMPARED = {"typeorm", "drizzle", "active_record"}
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
    if not (top / f"{name}.txt").exists():
        return sys.executable
    python = offline.install_venv(top / f"{name}-venv", top / f"{name}.txt")
    if package := SOURCES.get(name):
        sources = "--no-deps", f"--no-binary={package}", f"--constraint={name}.txt", package
        offline.install([python, "-m", "pip", "download", "-q", *sources], cwd=top)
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


def main() -> None:
    """Run all the programs, and fail if any does."""
    offline.isolate()
    with TemporaryDirectory(prefix="programs-") as directory:
        top = Path(shutil.copytree(HERE, Path(directory, "programs")))
        with (
            postgres(max_prepared_transactions="10") as oracle,
            running_cluster(top / "cluster") as cluster,
        ):
            leader = leader_of(cluster, ROWS_GROUP)
            follower = next(node for node in cluster.nodes if node is not leader)
            servers = [("PostgreSQL", oracle), ("PhantomDB", follower.pg.port)]
            failed = [name for name in sys.argv[1:] or SCRIPTS if not check(name, top, servers)]
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
