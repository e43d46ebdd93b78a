"""`phantomdb restore --into`: one table or database for a running cluster. Needs psycopg."""

import secrets
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from phantomdb.cli.backups.local import warn
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.backup.storage import file_errors
from phantomdb.tools.extraction.databases import DatabaseRestore
from phantomdb.tools.extraction.scratch import serving
from phantomdb.tools.extraction.tables import RelationName, TableRestore
from phantomdb.tools.extraction.transfer import Server, Transfer, require_programs


@dataclass(frozen=True, slots=True)
class Extraction:
    """The command's options. At least one of `database` and `table` is set."""

    into: str
    database: str | None
    table: str | None
    new_name: str | None
    scratch: Path | None
    no_owner: bool

    def run(self, write: Callable[[Path], dict[str, object]]) -> dict[str, object]:
        """Restore the object, and return the result. `write` makes a data directory."""
        require_programs()
        job, world = self._job(), RealWorld.make()
        job.check()
        parent = (self.scratch or Path()).absolute()
        with (
            file_errors(parent),
            TemporaryDirectory(prefix="phantomdb-restore-", dir=parent) as home,
        ):
            data = Path(home, "data")
            result = write(data)
            warn(f"copying {job.old} to {job.new} in the running cluster")
            with serving(data, datetime.now(UTC), world.clock, world.random) as source:
                warnings = job.run(Transfer(source, Path(home, "dump"), not self.no_owner))
        for warning in warnings:
            warn(warning)
        return {"name": str(job.new), **result, "warnings": warnings}

    def _job(self) -> DatabaseRestore | TableRestore:
        target = Server.at(self.into)
        staging = f"restoring_{secrets.token_hex(8)}"
        if self.table is None:
            assert self.database is not None, "the command requires a database or a table"
            new = self.database if self.new_name is None else self.new_name
            # The DSN may name the very database that was dropped.
            first = target.database("postgres")
            return DatabaseRestore(first, self.database, new, staging)
        old = RelationName.parse(self.table, "public")
        name = old if self.new_name is None else RelationName.parse(self.new_name, old.schema)
        target = target.database(self.database) if self.database else target
        return TableRestore(target, old, name, staging)
