"""Records an installed release: `python tests/upgrade/record.py PYTHON NAME`; see README.md.

PYTHON is the interpreter that has the release installed. Three of its nodes take the workload,
and their directories are archived into the folder NAME beside this file.
"""

import json
import lzma
import subprocess
import sys
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).parent
sys.path.append(str(HERE.parent))

from kit.cluster.nodes import running_cluster, wait_caught_up  # noqa: E402
from upgrade import stored_logic, stored_services, surfaces, workload  # noqa: E402

from phantomdb.client.admin import Admin  # noqa: E402
from phantomdb.tools.processes import STOP_S, Cluster, NodeProcess  # noqa: E402

#: Its memtable, of 24 MiB, holds all that follows the filler.
MEMORY_BYTES = 256 << 20


def psql_command(node: NodeProcess) -> list[str]:
    """Return a psql that prints bare rows and stops at the first error."""
    dsn = f"host={node.pg.host} port={node.pg.port} user=postgres client_encoding=UTF8"
    return ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", f"{dsn} options=-cTimeZone=UTC"]


def psql(node: NodeProcess, script: str) -> str:
    """Run a script and return its output."""
    return subprocess.check_output(psql_command(node), input=script, text=True, timeout=300)


def write_round(node: NodeProcess, name: str) -> None:
    """Write one object of each kind."""
    psql(node, workload.OBJECTS.format(s=name))
    surfaces.write(node, name)
    psql(node, stored_logic.OBJECTS.format(s=name))
    stored_logic.write_stream(node, name)


def table_bytes(node: NodeProcess) -> bytes:
    """Return the contents of a node's table files."""
    return b"".join(path.read_bytes() for path in (node.directory / "tables").iterdir())


def flush(cluster: Cluster) -> None:
    """Write until each node has flushed the first round, which leaves its memtable nearly empty."""
    psql(cluster.nodes[0], workload.FILLER)
    for node in cluster.nodes:
        while b"flushed" not in table_bytes(node):
            psql(node, "UPDATE filler SET v = repeat('g', 500000) WHERE k = 1")


def write(cluster: Cluster) -> dict[str, list[str]]:
    """Write the workload, through each node in turn; return the release's own answers."""
    first, second, third = cluster.nodes
    write_round(first, "flushed")
    flush(cluster)
    psql(second, stored_services.OBJECTS)
    stored_services.write_listeners(second)
    write_round(third, "logged")
    psql(first, workload.CHANGES)
    queries = workload.ALL_QUERIES + stored_logic.QUERIES + stored_services.QUERIES
    return {query: psql(first, query).splitlines() for query in queries}


def write_former_view(node: NodeProcess) -> dict[str, list[str]]:
    """Store the view that today's code would refuse; return the release's own answer."""
    psql(node, stored_services.FORMER_VIEW)
    return {stored_services.FORMER_QUERY: psql(node, stored_services.FORMER_QUERY).splitlines()}


def end(cluster: Cluster, kind: str) -> None:
    """Stop or kill all nodes, with a large transaction open."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(psql_command(cluster.nodes[0]), text=True, **pipes) as client:
        client.stdin.write(f"{workload.UNFINISHED} SELECT 'written';\n")
        client.stdin.flush()
        assert client.stdout.readline() == "written\n"
        for node in cluster.nodes:
            wait_caught_up(cluster, node)
        if kind == "killed":
            for node in cluster.nodes:
                node.kill()
        else:
            # During a grace period, garbage collection would flush the second round.
            for node in cluster.nodes:
                Admin(node.admin).ask("POST", "/sigterm", {"grace_s": 0})
            assert [node.wait_stopped(STOP_S) for node in cluster.nodes] == [0, 0, 0]


def check_placement(node: NodeProcess) -> None:
    """Check that the second round of the workload is only in the log."""
    assert b"logged" not in table_bytes(node), f"{node.name}: the second round was flushed"


def archive(cluster: Cluster, file: Path) -> None:
    """Pack the nodes' directories. The large dictionary lets replicas share their bytes."""
    filters = [{"id": lzma.FILTER_LZMA2, "preset": 6, "dict_size": 64 << 20}]
    with lzma.open(file, "wb", filters=filters) as out, tarfile.open(fileobj=out, mode="w") as tar:
        for node in cluster.nodes:
            check_placement(node)
            tar.add(node.directory, node.name)


def save(file: Path, value: object) -> None:
    """Write JSON with one item a line."""
    file.write_text(json.dumps(value, indent=0, ensure_ascii=False, default=sorted) + "\n")


def record_backup(python: str, options: dict, folder: Path) -> None:
    """Have the release back the workload up, and keep its answers beside the archive."""
    folder.mkdir()
    with TemporaryDirectory() as top, running_cluster(Path(top), **options) as cluster:
        node, backups = cluster.nodes[0], Path(top) / "backups"
        save(folder / "folder.json", write(cluster) | write_former_view(node))
        save(folder / "surfaces.json", surfaces.read(node))
        create = ["backup", "create", backups, "--address", str(node.admin)]
        subprocess.run([python, "-P", "-m", "phantomdb", *create], check=True, timeout=300)
        with tarfile.open(folder / "folder.tar.xz", "w:xz") as tar:
            tar.add(backups, backups.name)


def main(python: str, name: str) -> None:
    folder = HERE / name
    if folder.exists():
        sys.exit(f"{folder} exists: a recorded release is never changed")
    folder.mkdir()
    options = {"command": (python, "-P", "-m", "phantomdb", "start"), **surfaces.LISTENERS}
    for kind in ("stopped", "killed"):
        with (
            TemporaryDirectory() as top,
            running_cluster(Path(top), memory_bytes=MEMORY_BYTES, **options) as cluster,
        ):
            answers = write(cluster) | write_former_view(cluster.nodes[0])
            save(folder / f"{kind}-surfaces.json", surfaces.read(cluster.nodes[0]))
            end(cluster, kind)
            archive(cluster, folder / f"{kind}.tar.xz")
        save(folder / f"{kind}.json", answers)
    record_backup(python, options, folder / "backup")


if __name__ == "__main__":
    main(*sys.argv[1:])
