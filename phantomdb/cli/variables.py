"""Gives each option its environment variable, and refuses a variable that is a misspelling of one.

The variable of `--listen-pg` is `PHANTOMDB_LISTEN_PG`. An option that belongs to one task also has
the command's name in it, as in `PHANTOMDB_BACKUP_PRUNE_KEEP`, because commands share an
environment: a node's `PHANTOMDB_NAME` must not select the sagas that `saga prune` deletes.
"""

import difflib
import functools
import os
import re
from collections.abc import Callable, Iterator, Mapping

import click

_PREFIX = "PHANTOMDB_"
#: The commands whose variables have no command's name.
_PLAIN_COMMANDS = frozenset({"start", "status", "demo"})
#: The options that mean the same in all commands, and so have one variable.
_SHARED_FLAGS = frozenset(
    {"--address", "--user", "--certs", "--timeout", "--json", "--no-color", "--dsn", "--key-file"}
    | {"--other-user", "--other-certs"}
)
#: The commands in which one of those flags has another meaning.
_OWN_MEANINGS = frozenset({("cert", "--certs"), ("migrate", "--timeout")})
#: Further names that a variable has had in a release.
_ALIASES = {
    "PHANTOMDB_INSECURE": "PHANTOMDB_IS_INSECURE",
    "PHANTOMDB_DISTRUST_LOOPBACK": "PHANTOMDB_DISTRUSTS_LOOPBACK",
    "PHANTOMDB_JSON": "PHANTOMDB_AS_JSON",
    "PHANTOMDB_WATCH": "PHANTOMDB_WATCHES",
    "PHANTOMDB_KEY_FILE": "PHANTOMDB_BACKUP_KEY_FILE",
}
#: The secrets that go with an option. They have no flag, since others can read a command line.
_SECRETS = {
    "--user": ("PHANTOMDB_PASSWORD", "PHANTOMDB_TOKEN"),
    "--other-user": ("PHANTOMDB_OTHER_PASSWORD", "PHANTOMDB_OTHER_TOKEN"),
}
#: `NAME=VALUE` of the test suites, and as Kubernetes sets it for a Service named phantomdb or so.
_FOREIGN = re.compile(
    r"""PHANTOMDB_(
        (TEST|BENCH)_
        | (\w+_)? (SERVICE_HOST= | SERVICE_PORT | PORT_\d+_(TCP|UDP|SCTP) | PORT=(tcp|udp|sctp)://)
    )""",
    re.VERBOSE,
)
#: The least ratio of `difflib` for a misspelling: two swapped letters among four.
_SIMILARITY_MIN = 0.75

#: Returns all of the program's commands.
type Program = Callable[[], Iterator[click.Command]]


def attach(command: click.Command, path: tuple[str, ...], program: Program) -> None:
    """Name the variables of a command and its subcommands, and make each check the environment."""
    if isinstance(command, click.Group):
        for name, subcommand in command.commands.items():
            attach(subcommand, (*path, name), program)
        return
    for option in _options(command):
        variable = _variable_of(path, option.opts[0])
        option.envvar = (variable, _ALIASES[variable]) if variable in _ALIASES else variable
    run = command.callback
    assert run is not None, f"{path} does something"

    @functools.wraps(run)
    def checked(**values: object) -> object:
        _refuse_misspellings(command, program, os.environ)
        return run(**values)

    command.callback = checked


def variables_of(parameter: click.Parameter) -> list[str]:
    """Return the names that set a parameter, the preferred one first."""
    names = parameter.envvar or ()
    return [names] if isinstance(names, str) else list(names)


def _options(command: click.Command) -> list[click.Option]:
    return [parameter for parameter in command.params if isinstance(parameter, click.Option)]


def _variable_of(path: tuple[str, ...], flag: str) -> str:
    is_shared = flag in _SHARED_FLAGS and (path[0], flag) not in _OWN_MEANINGS
    return _joined(flag) if is_shared or path[0] in _PLAIN_COMMANDS else _joined(*path, flag)


def _joined(*words: str) -> str:
    return _PREFIX + "_".join(word.lstrip("-") for word in words).upper().replace("-", "_")


def _known_variables(command: click.Command) -> dict[str, str]:
    """Return the preferred name of each variable that a command or its subcommands read."""
    known: dict[str, str] = {}
    for parameter in command.params:
        if names := variables_of(parameter):
            known |= dict.fromkeys(names, names[0])
        known |= {name: name for name in _SECRETS.get(parameter.opts[0], ())}
    if isinstance(command, click.Group):
        for subcommand in command.commands.values():
            known |= _known_variables(subcommand)
    return known


def _refuse_misspellings(
    command: click.Command, program: Program, environment: Mapping[str, str]
) -> None:
    """Raise `UsageError` for a variable that no command reads, and that resembles one of these."""
    known = _known_variables(command)
    for name, value in sorted(environment.items()):
        if not name.upper().startswith(_PREFIX) or not value or name in known:
            continue
        if _FOREIGN.match(f"{name}={value}"):
            continue
        meant = _resembled(_joined(name[len(_PREFIX) :]), command, known)
        # Loading all commands is slow, so it comes last.
        if meant and not any(name in _known_variables(other) for other in program()):
            raise click.UsageError(f"unknown environment variable {name}; did you mean {meant}?")


def _resembled(name: str, command: click.Command, known: Mapping[str, str]) -> str | None:
    """Return the variable that an unknown name probably stands for."""
    for option in _options(command):
        if name in map(_joined, option.opts):
            return variables_of(option)[0]

    # The common beginning would make all names similar.
    endings = {variable.removeprefix(_PREFIX): preferred for variable, preferred in known.items()}
    ending = name.removeprefix(_PREFIX)
    close = difflib.get_close_matches(ending, endings, n=1, cutoff=_SIMILARITY_MIN)
    # A word too many or too few, as in DATA_DIR and LISTEN.
    close += [
        known
        for known in endings
        if ending.startswith(f"{known}_") or ending == known.rpartition("_")[0]
    ]
    return endings[close[0]] if close else None
