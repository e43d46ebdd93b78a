"""Runs a command of `phantomdb migrate`, and prints its result. Needs psycopg."""

import json
import sys
from collections.abc import Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

import click

from phantomdb.base.errors import UsageError
from phantomdb.cli.backups.local import size
from phantomdb.cli.output import TerminalOutput
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.extraction.scratch import serving
from phantomdb.tools.extraction.transfer import check_name
from phantomdb.tools.migration import finishing, readiness, record, returning, starting
from phantomdb.tools.migration.endpoints import Endpoint, route_at, server_at, source_at
from phantomdb.tools.migration.findings import Finding, MoveBlocked, has_refusal
from phantomdb.tools.migration.roles import INITIAL
from phantomdb.tools.migration.stream import StreamStatus

_TABLES_SHOWN = 50
_NEXT_STEPS = {
    "schema": "The schema is copied. Distribute tables now, then run phantomdb migrate start.",
    "starting": "The cluster is starting the subscription's worker.",
    "copying": "The cluster is copying the rows.",
    "streaming": "When the lag is small, stop the application and run phantomdb migrate finish.",
    "retrying": "The cluster keeps trying.",
    "reversed": "The source follows the cluster, until phantomdb migrate back or abandon.",
    "finishing": "If phantomdb migrate finish was interrupted, run it again.",
    "abandoning": "If phantomdb migrate abandon was interrupted, run it again.",
}


@dataclass(slots=True, repr=False)
class Invocation:
    """The options of any command, and its findings so far."""

    output: TerminalOutput
    source: str
    as_json: bool
    dsn: str = ""
    database: str | None = None
    schema_file: Path | None = None
    skipped_tables: Sequence[str] = ()
    skips_large_objects: bool = False
    sets_identity: bool = False
    schema_only: bool = False
    no_wait: bool = False
    source_for_nodes: str | None = None
    timeout_s: float = 0
    accepts_changes: bool = False
    keeps_way_back: bool = False
    cluster_for_source: str | None = None
    source_is_lost: bool = False
    findings: list[Finding] = field(default_factory=list)

    def run(self, command: str) -> None:
        """Run the command of that name. Raises `PhantomError`."""
        commands = {
            "start": self._start,
            "status": self._status,
            "finish": self._finish,
            "back": self._back,
            "abandon": self._abandon,
        }
        server = source_at(self.source)
        is_read_only = command in ("check", "status")
        with closing(Endpoint("source", server, is_read_only=is_read_only)) as source:
            if not self.source_is_lost:
                readiness.require_postgres(source)
            if command == "check":
                self._check(source)
                return
            with closing(self._target(source)) as target:
                try:
                    commands[command](source, target)
                except MoveBlocked as error:
                    self._report(error.findings)
                    self._conclude("", error=error.message)
                    raise

    def _target(self, source: Endpoint) -> Endpoint:
        cluster = server_at(self.dsn, "--dsn")
        name = cluster.parameters["dbname"]
        name = self.database or (source.database if name == INITIAL else name)
        check_name(name)
        return Endpoint("cluster", cluster.database(name))

    def _options(self) -> starting.MoveOptions:
        return starting.MoveOptions(
            self.schema_file, self.skipped_tables, self.skips_large_objects, self.sets_identity
        )

    def _check(self, source: Endpoint) -> None:
        world = RealWorld.make()
        with (
            TemporaryDirectory(prefix="phantomdb-migrate-") as home,
            serving(Path(home, "data"), datetime.now(UTC), world.clock, world.random) as node,
        ):
            self._report(starting.check(source, node, self._options(), self.output))
        if has_refusal(self.findings):
            self._conclude(f'Database "{source.database}" cannot move yet.', can_move=False)
            sys.exit(1)
        self._conclude(f'Database "{source.database}" can move.', can_move=True)

    def _start(self, source: Endpoint, target: Endpoint) -> None:
        for_nodes = route_at(self.source_for_nodes) if self.source_for_nodes else None
        self._report(starting.copy_schema(source, target, self._options(), self.output))
        if not self.schema_only:
            starting.start_stream(source, target, for_nodes)
            if not self.no_wait:
                starting.wait_for_copy(source, target, self.output)
        self._show(starting.status(source, target), target)

    def _status(self, source: Endpoint, target: Endpoint) -> None:
        status = starting.status(source, target)
        if status.state in ("reversed", "stalled"):
            self._report(
                returning.check_unstreamed_tables(source, target, record.require(target, None))
            )
        self._show(status, target)
        if status.remedy or status.state in ("retrying", "stalled"):
            sys.exit(1)

    def _finish(self, source: Endpoint, target: Endpoint) -> None:
        dsn = self.cluster_for_source
        if dsn and not self.keeps_way_back:
            raise UsageError("--cluster-for-source needs --keep-way-back")
        route = route_at(dsn, "--cluster-for-source") if dsn else None
        way_back = target.conninfo_for_nodes(route) if self.keeps_way_back else None
        cut = finishing.CutOver(source, target, self.output, accepts_changes=self.accepts_changes)
        sentence = (
            f'The move is finished. Point the application at the cluster\'s "{target.database}".'
        )
        if way_back:
            sentence += f"\n{_NEXT_STEPS['reversed']}"
        self._show_outcome(cut.run(self.timeout_s, way_back), sentence, target)

    def _back(self, source: Endpoint, target: Endpoint) -> None:
        outcome = finishing.go_back(source, target, self.output, self.timeout_s)
        self._show_outcome(
            outcome, "The source has all changes. Point the application at it.", source
        )

    def _show_outcome(self, outcome: finishing.FinishedMove, sentence: str, used: Endpoint) -> None:
        self._report(outcome.findings)
        if not self.as_json:
            rows = list(outcome.tables.items())
            self.output.table(["table", "equal rows"], rows, rows_max=_TABLES_SHOWN)
        self._conclude(sentence, database=used.database, tables=outcome.tables)

    def _abandon(self, source: Endpoint, target: Endpoint) -> None:
        sentence = (
            f'The move is abandoned. The cluster keeps its unverified copy, "{target.database}".'
        )
        if record.require(target, None).has_way_back:
            sentence = "The way back is ended. The source no longer follows the cluster."
        self._report(finishing.abandon(None if self.source_is_lost else source, target))
        self._conclude(sentence, database=target.database)

    def _show(self, status: StreamStatus, target: Endpoint) -> None:
        if not self.as_json and status.lag_bytes is not None:
            row = {
                "database": target.database,
                "state": status.state,
                "tables copied": f"{status.tables_ready:,} of {status.tables:,}",
                "rows copied": status.rows_copied,
                "lag": size(status.lag_bytes),
                "log retained": size(status.retained_bytes or 0),
            }
            if status.state in ("reversed", "stalled"):
                del row["tables copied"], row["rows copied"]
            self.output.table(list(row), [list(row.values())])
        cause = f"The stream is {status.state}: {status.error}\n" if status.error else ""
        advice = status.remedy or _NEXT_STEPS.get(status.state, "")
        self._conclude(cause + advice, database=target.database, **asdict(status))

    def _report(self, findings: Sequence[Finding]) -> None:
        """Print new findings, with the refusals last."""
        seen = set(self.findings)
        new = [finding for finding in dict.fromkeys(findings) if finding not in seen]
        self.findings += new
        if self.as_json:
            return
        for finding in sorted(new, key=lambda finding: finding.kind == "refused"):
            self.output.say(f"{finding.kind}  {finding.object}: {finding.message}")
            if finding.hint:
                self.output.say(f"         {finding.hint}")

    def _conclude(self, sentence: str, **result: object) -> None:
        if self.as_json:
            click.echo(
                json.dumps({**result, "findings": [asdict(finding) for finding in self.findings]})
            )
        elif sentence:
            self.output.say(sentence)
