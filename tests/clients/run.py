"""Run clients of other languages beside PostgreSQL 15, on each node of a cluster: they print alike.

    ci/conformance

Each program takes a port and prints what it is told while a table is dropped and made anew with
another type under its prepared statements. pgjdbc must not be told of an error at all. Then each
does the same on nodes with certificates that trust nobody without one: it gets a folder with its
own, looks who the node is, and prints what it has printed before.
"""

import shutil
import subprocess
import sys
from itertools import zip_longest
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE.parent))

from cryptography.hazmat.primitives import serialization  # noqa: E402  # As below.
from kit.certified import Made, certified_cluster, made_certificates  # noqa: E402  # As below.
from kit.cluster import running_cluster  # noqa: E402  # `kit` lies beside this folder.
from kit.servers import postgres  # noqa: E402  # As above.

#: Copies the driver's archive to where Java finds it.
FETCH_JARS = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"
#: How each program is built, and run before its port.
PROGRAMS: dict[str, tuple[list[str], list[str]]] = {
    "node": (["npm", "ci", "--silent", "--no-audit", "--no-fund"], ["node", "becomes.js"]),
    "go": (["go", "build", "-o", "becomes", "."], ["./becomes"]),
    "java": (
        ["mvn", "-q", "-B", FETCH_JARS, "-DoutputDirectory=lib"],
        ["java", "-cp", "lib/*", "Becomes.java"],
    ),
    "psql": (["true"], ["./becomes.sh"]),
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
    """Run all programs on a node; how many lines are not what they were."""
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
    differ = 0
    with TemporaryDirectory(prefix="clients-") as directory, postgres() as oracle:
        top = Path(directory)
        for name, (build, _) in PROGRAMS.items():
            shutil.copytree(HERE / name, top / name)
            subprocess.run(build, cwd=top / name, check=True, timeout=RUN_S)
        wanted = {name: said(run, top / name, oracle, None) for name, (_, run) in PROGRAMS.items()}
        with running_cluster(top / "cluster", nodes=3) as cluster:
            for node in cluster.nodes:
                differ += differing(top, wanted, node.pg.port)
        made = made_certificates(top / "certificates")
        own = certificate(made, "postgres")
        with certified_cluster(top / "encrypted", made, "--distrust-loopback", nodes=3) as nodes:
            for node in nodes:
                differ += differing(top, wanted, node.pg.port, own)
    sys.exit(1 if differ else 0)


if __name__ == "__main__":
    main()
