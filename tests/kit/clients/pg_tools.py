"""Runs of psql and pg_dump that must succeed."""

import subprocess

from kit.sql.databases import Database


def run(database: Database, *arguments: str) -> str:
    """Run psql and return its output."""
    code, output, errors = database.psql("-v", "ON_ERROR_STOP=1", *arguments)
    assert (code, errors) == (0, "")
    return output


def dump(database: Database) -> list[str]:
    """Return the SQL lines that pg_dump prints."""
    done = subprocess.run(["pg_dump", database.url], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return [line for line in done.stdout.splitlines() if line and not line.startswith(("--", "\\"))]
