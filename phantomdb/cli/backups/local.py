"""The options, output and exit codes of commands that work on a backup folder alone."""

import functools
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from phantomdb.base.errors import PhantomError, UsageError
from phantomdb.cli.output import TerminalOutput
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.backup.encryption import Key

FOLDER = click.argument("path", metavar="DIR", type=click.Path(file_okay=False))
KEY_FILE = click.option(
    "--key-file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="The key of an encrypted folder: 64 hexadecimal digits. The first backup sets it.",
)
_USAGE, _REFUSED, _INTERRUPTED = 2, 3, 130


def local(command: Callable[..., None]) -> Callable[..., None]:
    """Add `--json` and `--no-color` to a command, pass it an output, and report its errors."""

    @click.option("--json", "as_json", is_flag=True, help="Print one JSON object per line.")
    @click.option("--no-color", is_flag=True, help="Print without colours.")
    @functools.wraps(command)
    def run(*, no_color: bool, **own: object) -> None:
        output = TerminalOutput(RealWorld.make().clock, no_color=no_color)
        try:
            command(output, **own)
        except PhantomError as error:
            output.fail(PhantomError(f"{error.message} ({error.sqlstate})", hint=error.hint))
            sys.exit(_USAGE if isinstance(error, UsageError) else _REFUSED)
        except KeyboardInterrupt:
            sys.exit(_INTERRUPTED)

    return run


def key_in(key_file: Path | None) -> Key | None:
    """Return the key that `--key-file` names, if it was given."""
    return None if key_file is None else Key.read(key_file)


def warn(message: str) -> None:
    """Report a problem that does not end the command."""
    click.echo(message, err=True)


def on_sigterm(status: int) -> None:
    """Have SIGTERM unwind the command, so that it cleans up, and exit with `status`."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(status))


@contextmanager
def progress(output: TerminalOutput, doing: str) -> Iterator[Callable[[int, int], None]]:
    """Show a progress bar. Yields a function of the bytes done and an estimate of all."""
    with output.gauge("MiB") as show:
        yield lambda done, total: show(done >> 20, max(done, total) >> 20, doing)


def size(size_bytes: int) -> str:
    """Format a size in bytes for display."""
    if size_bytes < 1 << 20:
        return f"{size_bytes / (1 << 10):,.1f} KiB"
    return f"{size_bytes / (1 << 20):,.1f} MiB"
