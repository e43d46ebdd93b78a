"""The `phantomdb` program. Each command has its own module."""

import importlib
import keyword
from functools import cache

import click

from phantomdb.cli import variables
from phantomdb.cli.escaping import escape_standard_streams

#: Each command's module, which is imported only when the command runs.
_COMMANDS = {
    name: name for name in ("start", "status", "demo", "cert", "saga", "scale", "region")
} | {
    name: f"operate.{name}"
    for name in ("stop", "ha", "node", "shard", "rebalance", "proxy", "decision", "token", "audit")
}
_COMMANDS |= {name: f"backups.{name}" for name in ("backup", "restore", "recover", "feed", "hold")}
_COMMANDS["verify"] = "operate.verify"
_COMMANDS["report"] = "operate.report"
_COMMANDS["completion"] = "completion"


_COMMANDS["import"] = "importing"
_COMMANDS["migrate"] = "migrate"


@cache
def _load(name: str) -> click.Command:
    module = importlib.import_module(f"phantomdb.cli.{_COMMANDS[name]}")
    command = getattr(module, f"{name}_" if keyword.iskeyword(name) else name)
    assert isinstance(command, click.Command), f"{name} is a command"
    variables.attach(command, (name,), lambda: map(_load, _COMMANDS))
    return command


class _LazyGroup(click.Group):
    """Imports a command's module on demand."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the command line, which is the first step that can print anything."""
        escape_standard_streams()
        return super().parse_args(ctx, args)

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the names of all commands."""
        del ctx
        return list(_COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return a command, or `None` for an unknown name."""
        del ctx
        return _load(cmd_name) if cmd_name in _COMMANDS else None


#: Click keeps the lines of a paragraph that begins with a backspace as they are.
_HELP = """PhantomDB: a distributed database that speaks PostgreSQL.

\b
phantomdb demo                      run a local cluster on real data
phantomdb start --data ./node1      run a node
phantomdb status --address H:P      show members and Raft groups
phantomdb import FILE TABLE         load CSV or JSON Lines into a table
phantomdb migrate check SOURCE      try a move from PostgreSQL; also start or finish it
phantomdb cert authority            create TLS certificates
phantomdb saga work MODULE          run sagas; also list, retry or abort them
phantomdb ha switchover             change the primary
phantomdb proxy haproxy             print an HAProxy configuration
phantomdb node list                 list the members; also drain or remove one
phantomdb shard list                list the shards; also abandon a lost one
phantomdb rebalance status          show, plan, start or stop moves of shards
phantomdb backup create DIR         back up; also follow, list, verify or prune
phantomdb restore DIR --data NEW    make a node from a backup; or bring back one table
phantomdb recover DIR --data NEW    make a node from the survivors of a lost quorum
phantomdb feed TABLE                print the changes of tables as JSON lines
phantomdb hold list                 show what keeps old row versions
phantomdb scale plan                show the wanted size; also set policies, or run them
phantomdb region status             show regions; also set rules, or link two clusters
phantomdb stop --address H:P        drain and stop a node
phantomdb decision list             show cluster events and their causes
phantomdb token create ROLE         create a token for the admin API
phantomdb audit                     show the audit log of the admin API
phantomdb verify                    check files and replicas for damage
phantomdb report                    write an archive for a bug report
phantomdb completion bash           print a shell's completion script
"""


@click.group(cls=_LazyGroup, help=_HELP, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="phantomdb")
def main() -> None:
    """Run a command."""
