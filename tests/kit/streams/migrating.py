"""A database of PostgreSQL, its copy in a cluster, and runs of `phantomdb migrate` between them."""

import json
import os
import subprocess
import sys
from collections import Counter
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from kit.sql.databases import Database
from kit.sql.postgres import POSTGRES_BIN

from phantomdb.cli.output import TerminalOutput
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.migration import finishing, starting
from phantomdb.tools.migration.endpoints import Endpoint, server_at

_TABLES = """
    SELECT format('%I.%I', nspname, relname)
    FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'm') AND relispopulated
        AND nspname NOT IN ('pg_catalog', 'information_schema')"""
_LEFTOVERS = """
    SELECT slot_name FROM pg_replication_slots WHERE NOT temporary
    UNION ALL SELECT pubname FROM pg_publication UNION ALL SELECT subname FROM pg_subscription"""


def run(database, text):
    with database.connect() as db:
        cursor = db.execute(text.encode())
        return cursor.fetchall() if cursor.description else None


def contents(database):
    """Return the lines of COPY for each table, which do not depend on the move's digests."""
    found = {}
    with database.connect() as db:
        for (name,) in db.execute(_TABLES).fetchall():
            with db.cursor().copy(f"COPY (TABLE ONLY {name}) TO STDOUT") as copy:
                found[name] = Counter(map(bytes, copy))
    return found


def objects(result, kind):
    return {it["object"] for it in result["findings"] if it["kind"] == kind}


def progress():
    return TerminalOutput(RealWorld.make().clock)


@dataclass
class Pair:
    source: Database
    target: Database
    dsn: str
    programs: Path = POSTGRES_BIN

    def launch(self, *arguments, **variables):
        defaults = {
            "PHANTOMDB_SOURCE": self.source.url,
            "PHANTOMDB_DSN": self.dsn,
            "PATH": f"{self.programs}:{os.environ['PATH']}",
        }
        return subprocess.Popen(
            [sys.executable, "-P", "-m", "phantomdb", "migrate", *arguments],
            env=os.environ | defaults | variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def command(self, *arguments, code=0, **variables):
        """Run a command. Returns its JSON, or all that it has printed."""
        with self.launch(*arguments, **variables) as process:
            try:
                output, errors = process.communicate(timeout=280)
            finally:
                process.kill()
        assert process.returncode == code, output + errors
        assert "Traceback" not in errors, errors
        return json.loads(output) if "--json" in arguments else output + errors

    @contextmanager
    def endpoints(self):
        with (
            closing(Endpoint("source", server_at(self.source.url, ""))) as source,
            closing(Endpoint("cluster", server_at(self.target.url, ""))) as target,
        ):
            yield source, target

    def start(self):
        """Start the move in this process, where a test can intervene."""
        with self.endpoints() as both:
            starting.copy_schema(*both, starting.MoveOptions(sets_identity=True), progress())
            starting.start_stream(*both, None)
            starting.wait_for_copy(*both, progress())

    def finish(self, timeout_s=60):
        with self.endpoints() as both:
            return finishing.CutOver(*both, progress(), accepts_changes=False).run(timeout_s)

    def leftovers(self):
        return run(self.source, _LEFTOVERS)

    def assert_moved(self):
        assert contents(self.target) == contents(self.source) != {}
        assert self.leftovers() == []


@contextmanager
def pair_of(port, nodes, programs=POSTGRES_BIN):
    """Create a source. Afterwards both databases are dropped, and the roles `moved_*`."""
    ports = nodes[0].pg.port, port
    dsn = ",".join(str(it.pg) for it in nodes)
    pair = Pair(Database(port, "moved"), Database(ports[0], "moved"), dsn, programs)
    run(Database(port, "postgres"), "CREATE DATABASE moved")
    yield pair
    if pair.leftovers():
        with pair.endpoints() as both:
            finishing.abandon(*both)
    for server in (Database(it, "postgres") for it in ports):
        run(server, "DROP DATABASE IF EXISTS moved WITH (FORCE)")
        for (role,) in run(server, "SELECT rolname::text FROM pg_roles WHERE rolname ~ '^moved_'"):
            run(server, f'DROP ROLE "{role}"')
