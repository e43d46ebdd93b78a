"""The options, logins, output and exit codes that admin commands share.

Exit codes: 0 done, 1 not found or not confirmed, 2 usage, 3 refused, 4 outcome unknown, 130
interrupted.
"""

import functools
import json
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import click

from phantomdb.base.errors import PhantomError, UnknownOutcome, UsageError
from phantomdb.base.world import Address
from phantomdb.cli.output import TerminalOutput
from phantomdb.client import view
from phantomdb.client.admin import TIMEOUT_S, Absent, Admin
from phantomdb.server.node.world import RealWorld

_EXIT_CODES: tuple[tuple[type[Exception], int], ...] = (
    (Absent, 1),
    (UsageError, 2),
    (UnknownOutcome, 4),
    (PhantomError, 3),
)
_INTERRUPTED = 130
#: The options of a login.
USER = click.option(
    "--user",
    default="",
    help="Role to log in as. The password comes from PHANTOMDB_PASSWORD or a prompt.",
)
CERTS = click.option(
    "--certs",
    type=click.Path(path_type=Path, file_okay=False),
    help="Directory with ca.crt for TLS, and optionally client.crt and client.key to log in.",
)
_OPTIONS = (
    click.option(
        "--address",
        type=Address.parse,
        default="127.0.0.1:5434",
        show_default=True,
        metavar="HOST:PORT",
        help="The admin address of a node.",
    ),
    USER,
    CERTS,
    click.option(
        "--timeout",
        type=click.FloatRange(0.1, 3_600),
        default=TIMEOUT_S,
        show_default=True,
        help="Seconds to wait for the node's response.",
    ),
    click.option("--json", "as_json", is_flag=True, help="Print one JSON object per line."),
    click.option("--no-color", is_flag=True, help="Print without colours."),
)
#: The option of commands that ask for confirmation.
YES = click.option("--yes", "--force", "is_sure", is_flag=True, help="Do not ask for confirmation.")


@dataclass(frozen=True, slots=True)
class Remote:
    """A client of the admin API, and the output for its results."""

    admin: Admin
    output: TerminalOutput
    as_json: bool

    def cluster(self) -> view.ClusterView:
        """Return the node's view of its cluster."""
        return view.read(self.admin.ask("GET", "/cluster").encode(), self.admin.address)

    def show(self, columns: Sequence[str], rows: Sequence[Mapping[str, object]]) -> None:
        """Print the given columns as a table, or whole rows as JSON."""
        if self.as_json:
            for row in rows:
                click.echo(json.dumps(row))
        else:
            self.output.table(columns, [[row.get(name) for name in columns] for row in rows])

    def done(self, what: str) -> None:
        """Print the result of an action."""
        click.echo(json.dumps({"done": what}) if self.as_json else what)


def admin_client(address: Address, timeout_s: float, user: str, certs: Path | None) -> Admin:
    """Return a client with the login of the options and the environment. May ask for a password."""
    password = os.environ.get("PHANTOMDB_PASSWORD", "")
    if user and not password:
        password = click.prompt(f"Password of {user}", hide_input=True, err=True)
    token = "" if user else os.environ.get("PHANTOMDB_TOKEN", "").strip()
    return Admin(address, timeout_s, user, password, token, certs)


def remote(command: Callable[..., None]) -> Callable[..., None]:
    """Add the shared options to a command, and pass it a `Remote` built from them."""

    @functools.wraps(command)
    def run(
        *,
        address: Address,
        user: str,
        certs: Path | None,
        timeout: float,
        as_json: bool,
        no_color: bool,
        **own: object,
    ) -> None:
        output = TerminalOutput(RealWorld.make().clock, no_color=no_color)
        admin = admin_client(address, timeout, user, certs)
        try:
            command(Remote(admin, output, as_json), **own)
        except PhantomError as error:
            code = "" if isinstance(error, Absent) else f" ({error.sqlstate})"
            output.fail(PhantomError(error.message + code, hint=error.hint))
            sys.exit(next(status for cls, status in _EXIT_CODES if isinstance(error, cls)))
        except KeyboardInterrupt:
            sys.exit(_INTERRUPTED)

    made: Callable[..., None] = run
    for option in reversed(_OPTIONS):
        made = option(made)
    return made
