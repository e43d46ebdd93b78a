"""Run public programs that keep their state in PostgreSQL: each does its first job.

    ci/conformance

Each is installed into an environment of its own, with its telemetry off. Its script checks its own
results, first on PostgreSQL 15 and then through a follower of a cluster of three.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE.parents[1]))

from kit.cluster import ROWS_GROUP, leader_of, running_cluster  # noqa: E402  # Found just above.
from kit.databases import fresh_database  # noqa: E402  # As above.
from kit.servers import postgres  # noqa: E402  # As above.

ENVIRONMENT = os.environ | {
    "DO_NOT_TRACK": "true",
    "MLFLOW_DISABLE_TELEMETRY": "true",
    "MLFLOW_LOGGING_LEVEL": "WARNING",
    "LANGSMITH_TRACING": "false",
    "LANGCHAIN_TRACING_V2": "false",
}
RUN_S = 600


def run(*command: str | Path, folder: Path) -> None:
    """Run a command, which must succeed."""
    subprocess.run(command, cwd=folder, env=ENVIRONMENT, check=True, timeout=RUN_S)


def install(top: Path) -> dict[str, list[str | Path]]:
    """Install the programs; returns the command of each, which takes the URL of a database."""
    run("npm", "ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts", folder=top)
    commands: dict[str, list[str | Path]] = {"sequelize": ["node", "sequelize_model.js"]}
    for name in ("mlflow", "langgraph"):
        python = top / f"{name}-venv/bin/python"
        run(sys.executable, "-m", "venv", python.parents[1], folder=top)
        run(python, "-m", "pip", "install", "-q", "--no-compile", "-r", f"{name}.txt", folder=top)
        commands[name] = [python, f"{name}_store.py"]
    return commands


def main() -> None:
    """Install and run all; fails with the first that does."""
    with TemporaryDirectory(prefix="programs-") as directory:
        top = Path(shutil.copytree(HERE, Path(directory, "programs")))
        commands = install(top)
        with postgres() as oracle, running_cluster(top / "cluster") as cluster:
            leader = leader_of(cluster, ROWS_GROUP)
            follower = next(node for node in cluster.nodes if node is not leader)
            for name, command in commands.items():
                for server, port in (("PostgreSQL", oracle), ("PhantomDB", follower.pg.port)):
                    with fresh_database(port) as database:
                        run(*command, database.url, folder=top)
                    sys.stdout.write(f"{name} on {server}: passed\n")


if __name__ == "__main__":
    main()
