"""`phantomdb cert`: an authority, and certificates of nodes and clients."""

import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import click

from phantomdb.base.errors import PhantomError, UsageError
from phantomdb.base.settings import NodeSettings
from phantomdb.cli.output import TerminalOutput
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.certificates import folders
from phantomdb.tools.certificates.signing import Authority

USAGE, REFUSED = 2, 3
#: Ten years, since every certificate must be reissued when the authority expires.
_AUTHORITY_DAYS = 3_650
#: A century. Anything longer is a typo.
_DAYS_MAX = 36_500

_DIRECTORY = click.Path(path_type=Path)
_CERTS = click.option(
    "--certs",
    type=_DIRECTORY,
    default=Path("certs"),
    show_default=True,
    help="Directory of the certificate authority.",
)
_INTO = click.option(
    "--into",
    type=_DIRECTORY,
    default=None,
    help="Output directory.  [default: nodes/NAME or clients/ROLE under --certs]",
)
_DAYS = click.option(
    "--days",
    type=click.IntRange(1, _DAYS_MAX),
    default=365,
    show_default=True,
    help="Days until the certificate expires.",
)


@click.group(epilog="Example: phantomdb cert authority && phantomdb cert node n1 --host n1.example")
def cert() -> None:
    """Create the TLS certificates of a cluster.

    Each cluster has its own certificate authority. Nodes load their certificates with
    `phantomdb start --certs`. A client certificate names a role. Files are never overwritten.

    Exit codes: 0 done, 2 usage, 3 refused.
    """


@cert.command(epilog="Example: phantomdb cert authority --certs ./certs --cluster bank")
@_CERTS
@click.option(
    "--cluster",
    default="phantomdb",
    show_default=True,
    help="The cluster's name. Nodes whose certificate names another cluster are refused.",
)
@click.option(
    "--days",
    type=click.IntRange(1, _DAYS_MAX),
    default=_AUTHORITY_DAYS,
    show_default=True,
    help="Days until the certificate expires.",
)
def authority(*, certs: Path, cluster: str, days: int) -> None:
    """Create a cluster's certificate authority.

    Anyone with ca.key can issue certificates, so keep it off the nodes. Everyone needs ca.crt.
    """
    with _answering() as output:
        made = Authority.make(cluster, now=_now(), days=days)
        folders.write_authority(certs, made.files)
        output.say(f"{certs / 'ca.crt'}, {certs / 'ca.key'}: the authority of {made.cluster}")


@cert.command(epilog="Example: phantomdb cert node n1 --host n1.example --host 10.0.0.1")
@click.argument("name")
@click.option(
    "--host",
    "hosts",
    multiple=True,
    help="A host name or IP address at which clients reach the node. Can be repeated.",
)
@_CERTS
@_INTO
@_DAYS
def node(*, name: str, hosts: tuple[str, ...], certs: Path, into: Path | None, days: int) -> None:
    """Create a node certificate. NAME must match `phantomdb start --name`.

    Pass the output directory to `phantomdb start --certs`.
    """
    with _answering() as output:
        if not NodeSettings.is_name(name):
            raise UsageError(f"{name!r} is not a valid node name: use letters, digits, . _ -")
        folder = into or folders.folder_of(certs, "nodes", name)
        own = Authority.read(folders.read_authority(certs))
        signed = own.sign_node(name, list(hosts), now=_now(), days=days)
        folders.write_node(folder, signed, own.files.certificate)
        output.say(f"phantomdb start --name {name} --certs {shlex.quote(str(folder))}")


@cert.command(epilog="Example: phantomdb cert client alice")
@click.argument("role")
@_CERTS
@_INTO
@_DAYS
def client(*, role: str, certs: Path, into: Path | None, days: int) -> None:
    """Create a client certificate that logs in as ROLE.

    The output directory has the files for libpq's sslcert, sslkey and sslrootcert.
    """
    with _answering() as output:
        folder = into or folders.folder_of(certs, "clients", role)
        own = Authority.read(folders.read_authority(certs))
        signed = own.sign_client(role, now=_now(), days=days)
        folders.write_client(folder, signed, own.files.certificate)
        files = [f"{key}={folder / file}" for key, file in _CLIENT_FILES.items()]
        words = ["sslmode=verify-full", *files, f"user={role}"]
        output.say(f"psql {shlex.quote(' '.join(words))}")


#: Parameters of libpq, and the files that they name.
_CLIENT_FILES = {"sslrootcert": "ca.crt", "sslcert": "client.crt", "sslkey": "client.key"}


@contextmanager
def _answering() -> Iterator[TerminalOutput]:
    """Provide the terminal output. An error is printed, and exits the program."""
    output = TerminalOutput(RealWorld.make().clock)
    try:
        yield output
    except PhantomError as error:
        output.fail(error)
        sys.exit(USAGE if isinstance(error, UsageError) else REFUSED)


def _now() -> datetime:
    return datetime.fromtimestamp(RealWorld.make().clock.wall_ns() / 1e9, UTC)
