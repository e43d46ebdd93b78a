"""`phantomdb start`: a node in the foreground."""

import gc
import os
import re
import sys
from pathlib import Path

import click
import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.settings import (
    AUTO_ANALYZE_S_DEFAULT,
    BALANCE_AFTER_S_DEFAULT,
    LABELS_MAX,
    LOG_BYTES_MIN,
    MEMORY_BYTES_MIN,
    SCRUB_INTERVAL_S_DEFAULT,
    SERVING_PROCESSES_MAX,
    SESSION_THREADS_MAX,
    SLOW_STATEMENT_MS_DEFAULT,
    SNAPSHOT_BYTES_PER_S_MIN,
    SQL_MEMORY_BYTES_MIN,
    TRACKED_STATEMENTS_DEFAULT,
    Network,
    NodeSettings,
    Source,
    memory_bytes,
    sql_memory_bytes,
)
from phantomdb.base.world import Address
from phantomdb.cli import config_file
from phantomdb.server.admin.recent_log import RECENT_LOG
from phantomdb.server.node.logs import to_stderr
from phantomdb.server.node.world import RealWorld

_UNITS = {
    "": 1,
    "kib": 1 << 10,
    "mib": 1 << 20,
    "gib": 1 << 30,
    "kb": 1000,
    "mb": 10**6,
    "gb": 10**9,
}

#: The maximum length of a path.
_TEXT_MAX = 4_096
_PORT_DIGITS = 5
_TRACKED_STATEMENTS_MAX = 5_000
#: One day.
_SLOW_STATEMENT_MS_MAX = 86_400_000


class _Bytes(click.ParamType[int]):
    """A size: bytes, or a number with KiB, MiB, GiB, kB, MB or GB."""

    name = "bytes"

    def __init__(self, least: int) -> None:
        self._least = least

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> int:
        """Parse and validate the value."""
        if isinstance(value, int):
            return value
        found = re.fullmatch(r"(\d+)\s*([a-zA-Z]*)", str(value).strip())
        unit = _UNITS.get(found[2].lower()) if found else None
        if found is None or unit is None:
            self.fail(f"{value!r} is not a size such as 256MiB", param, ctx)
        size = int(found[1]) * unit
        if size < self._least:
            self.fail(f"{value} is less than {self._least >> 20} MiB", param, ctx)
        return size


class _Text(click.ParamType[str]):
    """Valid UTF-8 of bounded length. The system allows any bytes in an argument."""

    name = "text"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        """Parse and validate the value."""
        text = str(value)
        try:
            text.encode()
        except UnicodeEncodeError:
            self.fail(f"{text!r} is not UTF-8", param, ctx)
        if len(text) > _TEXT_MAX:
            self.fail(f"{text[:20]}... has more than {_TEXT_MAX} characters", param, ctx)
        return text


class _Name(click.ParamType[str]):
    """A node's name."""

    name = "name"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        """Parse and validate the value."""
        text = str(value)
        if not NodeSettings.is_name(text):
            what = f"1 to {NodeSettings.NAME_MAX} letters, digits, dots, underscores and hyphens"
            self.fail(
                f"{text[: NodeSettings.NAME_MAX]!r} is not a valid name: use {what}", param, ctx
            )
        return text


class _Address(click.ParamType[Address]):
    """HOST:PORT."""

    name = "host:port"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> Address:
        """Parse and validate the value."""
        if isinstance(value, Address):
            return value
        try:
            return Address.parse(str(value))
        except ValueError as error:
            self.fail(str(error), param, ctx)


class _Addresses(click.ParamType[tuple[Address, ...]]):
    """HOST:PORT,HOST:PORT,.."""

    name = "host:port,..."

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> tuple[Address, ...]:
        """Parse and validate the value."""
        if isinstance(value, tuple):
            return value
        try:
            return tuple(Address.parse(part.strip()) for part in str(value).split(","))
        except ValueError as error:
            self.fail(str(error), param, ctx)


def _tags(_ctx: click.Context, _param: click.Parameter, text: str) -> tuple[tuple[str, str], ...]:
    """Read NAME[=VALUE],..; a name alone is true."""
    pairs = (part.strip().partition("=") for part in text.split(",") if part)
    tags = {name: value or "true" for name, _, value in pairs}
    for name, value in tags.items():
        if not (NodeSettings.is_name(name) and NodeSettings.is_name(value)):
            raise click.BadParameter("names and values may contain only letters, digits, . _ -")
        if name in ("nofailover", "noloadbalance") and value not in ("true", "false"):
            raise click.BadParameter(f"{name} must be true or false")
    return tuple(tags.items())


def _labels(
    _ctx: click.Context, _param: click.Parameter, text: str | None
) -> tuple[tuple[str, str], ...] | None:
    """Read NAME=VALUE,.."""
    if text is None:
        return None
    pairs = [part.strip().partition("=")[::2] for part in text.split(",") if part]
    if not all(NodeSettings.is_name(word) for pair in pairs for word in pair):
        raise click.BadParameter("write NAME=VALUE, with only letters, digits, . _ - in both")
    if not len(dict(pairs)) == len(pairs) <= LABELS_MAX:
        raise click.BadParameter(f"a node has at most {LABELS_MAX} labels, with different names")
    return tuple(pairs)


def _join(_ctx: click.Context, _param: click.Parameter, text: str) -> tuple[Address | Source, ...]:
    """Read addresses, and dns:NAME:PORT, file:PATH and lan:CLUSTER."""
    try:
        entries = tuple(_join_entry(part.strip()) for part in text.split(",")) if text else ()
    except ValueError as error:
        raise click.BadParameter(str(error)) from error
    if len(set(entries)) < len(entries):
        raise click.BadParameter("the list has the same entry twice")
    return entries


def _join_entry(text: str) -> Address | Source:
    kind, _, target = text.partition(":")
    # A host may be called `dns`, `file` or `lan`.
    if kind not in ("dns", "file", "lan") or (target.isdecimal() and len(target) <= _PORT_DIGITS):
        return Address.parse(text)
    if kind == "dns":
        Address.parse(target)
    elif not target or (kind == "lan" and not NodeSettings.is_name(target)):
        raise ValueError(f"{text!r} is neither file:PATH nor lan:CLUSTER")
    return Source(kind, target)


@click.command(
    epilog="Example: phantomdb start --data ./n1 --listen-pg 127.0.0.1:5432",
)
@click.option(
    "--config",
    type=click.Path(path_type=Path),
    is_eager=True,
    expose_value=False,
    callback=config_file.load,
    metavar="FILE",
    help="A TOML file with any of these options as keys. Flags and variables override it.",
)
@click.option(
    "--data",
    type=_Text(),
    default="phantomdb-data",
    show_default=True,
    help="The data directory. Only one process can use it at a time.",
)
@click.option(
    "--name",
    type=_Name(),
    default=None,
    help=(
        "The node's name: 1 to 63 letters, digits, dots, underscores and hyphens. It is fixed "
        "once the cluster has formed.  [default: the data directory's name]"
    ),
)
@click.option(
    "--memory",
    type=_Bytes(MEMORY_BYTES_MIN),
    help=(
        "Memory for memtables and caches; at least 16MiB. Units: KiB, MiB, GiB, kB, MB, GB.  "
        "[default: an eighth of the machine's memory, or of the cgroup's limit if that is lower]"
    ),
)
@click.option(
    "--sql-memory",
    type=_Bytes(SQL_MEMORY_BYTES_MIN),
    default=None,
    help=(
        "Memory shared by all running statements; at least 16MiB.  "
        "[default: a quarter of the machine's memory, or of the cgroup's limit if that is lower]"
    ),
)
@click.option(
    "--session-threads",
    type=click.IntRange(0, SESSION_THREADS_MAX),
    default=None,
    help=(
        "Threads that serve SQL and Redis clients; with 0, the thread of the leaders does.  "
        "[default: 0 up to four usable cores, else half of the cores, at most 16]"
    ),
)
@click.option(
    "--serving-processes",
    type=click.IntRange(1, SERVING_PROCESSES_MAX),
    default=None,
    help=(
        "Processes that run Redis commands and searches, on a node with such a listener.  "
        "[default: a third of the usable cores, from 1 to 8]"
    ),
)
@click.option(
    "--log-retention",
    type=_Bytes(LOG_BYTES_MIN),
    default="1GiB",
    show_default=True,
    help="How much log to keep for absent members; at least 8MiB. Beyond it they get snapshots.",
)
@click.option(
    "--snapshot-rate",
    type=_Bytes(SNAPSHOT_BYTES_PER_S_MIN),
    default="128MiB",
    show_default=True,
    help="The most bytes of snapshots to send, and to install, in a second; at least 1MiB.",
)
@click.option(
    "--slow-statement-ms",
    type=click.IntRange(0, _SLOW_STATEMENT_MS_MAX),
    default=SLOW_STATEMENT_MS_DEFAULT,
    show_default=True,
    help="Log statements that take at least this many milliseconds; 0 turns this off.",
)
@click.option(
    "--tracked-statements",
    type=click.IntRange(0, _TRACKED_STATEMENTS_MAX),
    default=TRACKED_STATEMENTS_DEFAULT,
    show_default=True,
    help="How many different statements this node counts for pg_stat_statements; 0 counts none.",
)
@click.option(
    "--scrub-interval-s",
    type=click.IntRange(0, 366 * 86_400),
    default=SCRUB_INTERVAL_S_DEFAULT,
    show_default=True,
    help="Seconds between scrubs, which read all files and compare replicas; 0 turns them off.",
)
@click.option(
    "--auto-analyze-s",
    type=click.FloatRange(0, 86_400),
    default=AUTO_ANALYZE_S_DEFAULT,
    show_default=True,
    help="Seconds between checks for tables that need ANALYZE; 0 turns automatic ANALYZE off.",
)
@click.option(
    "--balance-after-s",
    type=click.FloatRange(0, 86_400),
    default=BALANCE_AFTER_S_DEFAULT,
    show_default=True,
    help="Seconds of high load on a node before shards move away; 0 turns balancing by load off.",
)
@click.option(
    "--split-above",
    type=_Bytes(1 << 20),
    help="Split a shard in two once it exceeds this size, such as 20GiB.  [default: never]",
)
@click.option(
    "--split-hot",
    is_flag=True,
    help="Split a busy shard in two if no move would relieve its node.",
)
@click.option(
    "--join",
    type=_Text(),
    default="",
    callback=_join,
    metavar="HOST:PORT,...",
    help=(
        "The peer address of any member, to join its cluster; or dns:NAME:PORT, file:PATH or "
        "lan:CLUSTER, to look for one. A list that includes this node's own address forms a new "
        "cluster of up to 32 nodes, and must be the same on each."
    ),
)
@click.option(
    "--replace",
    is_flag=True,
    help=(
        "Join with an empty data directory in place of the unreachable node that has this --name. "
        "That node is removed for good."
    ),
)
@click.option(
    "--labels",
    type=_Text(),
    default=None,
    callback=_labels,
    metavar="NAME=VALUE,...",
    help="Labels for placement, such as region=eu,zone=a.  [default: keep the recorded ones]",
)
@click.option(
    "--network",
    type=click.Choice([network.value for network in Network]),
    default=Network.LAN.value,
    show_default=True,
    help=(
        "Timing profile for heartbeats and elections: lan, shared (busy machines) or wan (round "
        "trips of up to 500 ms). The cluster uses the slowest profile of any member."
    ),
)
@click.option(
    "--listen-pg",
    type=_Addresses(),
    default="127.0.0.1:5432",
    show_default=True,
    help="Addresses for PostgreSQL clients. Port 0 picks a free port.",
)
@click.option(
    "--listen-pg-read",
    type=_Address(),
    default=None,
    help="Address for read-only sessions, which read this node's replicas (up to 5 s stale).",
)
@click.option(
    "--listen-resp",
    type=_Address(),
    default=None,
    help="Address for Redis clients, such as 127.0.0.1:6379. Off unless given.",
)
@click.option(
    "--listen-search",
    type=_Address(),
    default=None,
    help="Address for Elasticsearch clients, such as 127.0.0.1:9200. Off unless given.",
)
@click.option(
    "--resp-shortcut/--no-resp-shortcut",
    default=True,
    help="Whether the core answers the most frequent Redis commands without Python.",
)
@click.option(
    "--listen-unix",
    type=_Text(),
    default=None,
    help="Directory for a Unix socket, `.s.PGSQL.<port>`, that only the node's user can open.",
)
@click.option(
    "--listen-peer",
    type=_Addresses(),
    default="127.0.0.1:5433",
    show_default=True,
    help="Addresses for connections from other nodes.",
)
@click.option(
    "--listen-admin",
    type=_Address(),
    default="127.0.0.1:5434",
    show_default=True,
    help="Address for HTTP: health checks, metrics and the admin API.",
)
@click.option(
    "--advertise-pg",
    type=_Address(),
    default=None,
    help="SQL address to publish.  [default: the first of --listen-pg, or the host name]",
)
@click.option(
    "--advertise-peer",
    type=_Address(),
    default=None,
    help="Peer address to publish.  [default: the first of --listen-peer, or the --join entry]",
)
@click.option(
    "--advertise-admin",
    type=_Address(),
    default=None,
    help="Admin address to publish.  [default: --listen-admin, or the host name]",
)
@click.option(
    "--tags",
    type=_Text(),
    default="",
    callback=_tags,
    metavar="NAME[=VALUE],...",
    help="Tags for load balancers: nofailover, noloadbalance, or your own.",
)
@click.option(
    "--ready-fd",
    type=click.IntRange(1, 1 << 16),
    default=1,
    metavar="N",
    help="File descriptor to write the ready line to.  [default: stdout]",
)
@click.option(
    "--certs",
    type=_Text(),
    default=None,
    help=(
        "Directory with node.crt, node.key and ca.crt, as made by `phantomdb cert node`. "
        "Every TCP client must then log in, also on this machine."
    ),
)
@click.option(
    "--insecure",
    "is_insecure",
    is_flag=True,
    help="Accept connections from any address without authentication or TLS.",
)
@click.option(
    "--distrust-loopback",
    "distrusts_loopback",
    is_flag=True,
    help=(
        "Trust no local client: require a password on the Unix socket too. Loopback clients need "
        "TLS and a login, as they always do with --certs."
    ),
)
def start(
    *,
    data: str,
    name: str | None,
    memory: int | None,
    sql_memory: int | None,
    session_threads: int | None,
    serving_processes: int | None,
    log_retention: int,
    snapshot_rate: int,
    slow_statement_ms: int,
    tracked_statements: int,
    auto_analyze_s: float,
    balance_after_s: float,
    split_above: int | None,
    split_hot: bool,
    scrub_interval_s: int,
    join: tuple[Address | Source, ...],
    replace: bool,
    labels: tuple[tuple[str, str], ...] | None,
    network: str,
    listen_pg: tuple[Address, ...],
    listen_pg_read: Address | None,
    listen_resp: Address | None,
    listen_search: Address | None,
    resp_shortcut: bool,
    listen_unix: str | None,
    listen_peer: tuple[Address, ...],
    listen_admin: Address,
    advertise_pg: Address | None,
    advertise_peer: Address | None,
    advertise_admin: Address | None,
    tags: tuple[tuple[str, str], ...],
    ready_fd: int,
    certs: str | None,
    is_insecure: bool,
    distrusts_loopback: bool,
) -> None:
    """Run a node in the foreground, until SIGTERM or Ctrl-C.

    Without --join the node forms a cluster of one. A restart needs no --join. Once the node is
    serving, it prints its addresses to stdout as one line of JSON. Logs are JSON lines on stderr.

    Exit codes: 0 stopped, 2 usage, 3 refused, 5 directory in use, 6 corrupt data, 7 disk full or
    failed, 8 port in use, 9 data written by a newer release.
    """
    RealWorld.ignore_stray_signals()
    RealWorld.hold_standard_files()
    try:
        os.fstat(ready_fd)  # If it were closed, a data file could get its number, and the line.
    except OSError as closed:
        raise click.BadParameter("it is not open", param_hint="--ready-fd") from closed
    if replace and not join:
        raise click.UsageError("--replace needs --join, to find the cluster")

    world = RealWorld.make()
    shown = name or NodeSettings.name_of(data)
    to_stderr(shown, RECENT_LOG)
    settings = NodeSettings(
        directory=data,
        name=shown,
        memory_bytes=memory or memory_bytes(RealWorld.memory_bytes()),
        sql_memory_bytes=sql_memory or sql_memory_bytes(RealWorld.memory_bytes()),
        join=tuple(entry for entry in join if isinstance(entry, Address)),
        discovery=tuple(entry for entry in join if isinstance(entry, Source)),
        labels=labels,
        replaces=replace,
        listen_pg=listen_pg,
        listen_peer=listen_peer,
        listen_admin=listen_admin,
        listen_pg_read=listen_pg_read,
        listen_resp=listen_resp,
        listen_search=listen_search,
        resp_shortcut=resp_shortcut,
        tags=tags,
        listen_unix=listen_unix,
        advertise_pg=advertise_pg,
        advertise_peer=advertise_peer,
        advertise_admin=advertise_admin,
        certs=certs,
        is_insecure=is_insecure,
        distrusts_loopback=distrusts_loopback,
        slow_statement_ms=slow_statement_ms,
        tracked_statements=tracked_statements,
        auto_analyze_s=auto_analyze_s,
        balance_after_s=balance_after_s,
        split_above_bytes=split_above or 0,
        splits_hot=split_hot,
        scrub_interval_s=scrub_interval_s,
        session_threads=session_threads,
        serving_processes=serving_processes,
        log_bytes=log_retention,
        snapshot_bytes_per_s=snapshot_rate,
        network=Network(network),
    )
    _run(settings, world, ready_fd)


def _run(settings: NodeSettings, world: RealWorld, ready_fd: int) -> None:
    """Load the node and run it. Help and usage errors do not wait for these imports."""
    # Modules live as long as the process, so the collector need never scan their objects.
    gc.disable()
    from phantomdb.server.node.exits import exit_code  # noqa: PLC0415
    from phantomdb.server.node.launch import Launcher  # noqa: PLC0415

    gc.freeze()
    gc.enable()
    cores, descriptors = RealWorld.cores(), RealWorld.descriptors()
    launcher = Launcher(settings, world, cores=cores, descriptors=descriptors)
    try:
        trio.run(launcher.run, lambda line: RealWorld.say(line, ready_fd))
    except* PhantomError as group:
        error = _first(group)
        hint = f"\n{error.hint}" if error.hint else ""
        click.echo(f"phantomdb: {error.message}{hint}", err=True)
        if launcher.restarts_after(error):
            RealWorld.start_anew()
        sys.exit(exit_code(error))
    if launcher.restarts:
        RealWorld.start_anew()


def _first(group: BaseExceptionGroup[PhantomError]) -> PhantomError:
    error = group.exceptions[0]
    return _first(error) if isinstance(error, BaseExceptionGroup) else error
