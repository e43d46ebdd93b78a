"""Compares the output of other languages' drivers on PostgreSQL 15 and on each node of a cluster.

    ci/conformance

Each program takes a port and prints what it is told while a table is dropped and made anew with
another type under its prepared statements. pgjdbc must not be told of an error at all. Then each
does the same on nodes with certificates that require client certificates: it gets a folder with its
own, verifies the node's identity, and must print the same.

A second program of each driver does what applications do, in a fresh database with the tables of
`application.sql`: transactions, batches, portals, types, COPY, errors, questions about the catalog.
"""

import shutil
import subprocess
import sys
from difflib import unified_diff
from itertools import zip_longest
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE.parent))

import psycopg  # noqa: E402  # As below.
from cryptography.hazmat.primitives import serialization  # noqa: E402  # As below.
from kit.cluster.certified import Made, certified_cluster, made_certificates  # noqa: E402  # As below.
from kit.cluster.nodes import running_cluster  # noqa: E402  # `kit` lies beside this folder.
from kit.harness.offline import FETCH_JARS, FETCH_NODE_MODULES, install, isolate  # noqa: E402  # As above.
from kit.sql.postgres import postgres  # noqa: E402  # As above.

#: The command that builds each program, and the one that runs it, without the port.
PROGRAMS: dict[str, tuple[list[str], list[str]]] = {
    "node": (FETCH_NODE_MODULES, ["node", "becomes.js"]),
    "go": (["go", "build", "-o", "bin/", "./..."], ["bin/clients"]),
    "java": (
        FETCH_JARS,
        ["java", "-cp", "lib/*", "Becomes.java"],
    ),
    "psql": (["true"], ["./becomes.sh"]),
}
#: The command that runs each application, without the port. It is built with its driver's program.
APPLICATIONS = {
    "node": ["node", "application.js"],
    "go": ["bin/application"],
    "java": ["java", "-cp", "lib/*", "Application.java"],
}
#: Programs whose driver hides that a statement had to be prepared again.
HEALING = frozenset({"java"})
RUN_S = 300


def said(command: list[str], folder: Path, port: int, certificates: Path | None) -> list[str]:
    """Return the lines that a program prints."""
    arguments = [*command, str(port), *([str(certificates)] if certificates else [])]
    done = subprocess.run(
        arguments, cwd=folder, check=True, stdout=subprocess.PIPE, text=True, timeout=RUN_S
    )
    return done.stdout.splitlines()


def differing(
    top: Path, wanted: dict[str, list[str]], port: int, certificates: Path | None = None
) -> int:
    """Run all programs on a node, and count the lines that differ."""
    differ = 0
    for name, (_, run) in PROGRAMS.items():
        found = said(run, top / name, port, certificates)
        pairs = zip_longest(wanted[name], found)
        lines = [f"  {ours!r}, not {theirs!r}" for theirs, ours in pairs if ours != theirs]
        if name in HEALING:
            lines += [f"  {line!r}" for line in found if "0A000" in line]
        differ += len(lines)
        how = " encrypted" if certificates else ""
        sys.stdout.write("\n".join([f"{name}, port {port}{how}: {len(found)} lines", *lines, ""]))
    return differ


def said_by_application(top: Path, name: str, port: int) -> list[str]:
    """Return the lines that an application prints in a database of its own."""
    server = f"host=127.0.0.1 port={port} user=postgres"
    with psycopg.connect(server, autocommit=True) as outside:
        outside.execute("CREATE DATABASE application")
        try:
            with psycopg.connect(server, dbname="application") as db:
                db.execute((HERE / "application.sql").read_bytes())
            return said(APPLICATIONS[name], top / name, port, None)
        finally:
            outside.execute("DROP DATABASE application WITH (FORCE)")


def differing_applications(top: Path, oracle: int, ports: list[int]) -> int:
    """Run all applications on each node, and count the runs that differ from PostgreSQL's."""
    differ = 0
    for name in APPLICATIONS:
        wanted = said_by_application(top, name, oracle)
        failed = [line for line in wanted if "FAILED" in line]
        assert not failed, f"the application itself is wrong: {failed}"
        assert sum("40001" in line for line in wanted) == 2, "two levels refuse a lost update"
        for port in ports:
            found = said_by_application(top, name, port)
            lines = unified_diff(wanted, found, "PostgreSQL", "PhantomDB", n=0, lineterm="")
            differ += found != wanted
            head = f"application in {name}, port {port}: {len(found)} lines"
            sys.stdout.write("\n".join([head, *lines, ""]))
    return differ


def certificate(made: Made, role: str) -> Path:
    """Return the folder of a client, with the key as Java reads it too."""
    folder = Path(made.client(role)["sslkey"]).parent
    key = serialization.load_pem_private_key((folder / "client.key").read_bytes(), None)
    kinds = serialization.Encoding.DER, serialization.PrivateFormat.PKCS8
    (folder / "client.pk8").touch(mode=0o600)
    (folder / "client.pk8").write_bytes(key.private_bytes(*kinds, serialization.NoEncryption()))
    return folder


def main() -> None:
    """Build and run all; ends with 1 if some line differs."""
    isolate()
    differ = 0
    with TemporaryDirectory(prefix="clients-") as directory, postgres() as oracle:
        top = Path(directory)
        for name, (build, _) in PROGRAMS.items():
            shutil.copytree(HERE / name, top / name)
            install(build, cwd=top / name)
        wanted = {name: said(run, top / name, oracle, None) for name, (_, run) in PROGRAMS.items()}
        with running_cluster(top / "cluster", nodes=3) as cluster:
            for node in cluster.nodes:
                differ += differing(top, wanted, node.pg.port)
            differ += differing_applications(top, oracle, [node.pg.port for node in cluster.nodes])
        made = made_certificates(top / "certificates")
        own = certificate(made, "postgres")
        with certified_cluster(top / "encrypted", made, nodes=3) as nodes:
            for node in nodes:
                differ += differing(top, wanted, node.pg.port, own)
    sys.exit(1 if differ else 0)


if __name__ == "__main__":
    main()
