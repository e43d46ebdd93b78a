"""Liquibase generates the changelog of a schema, rebuilds the schema from it, and rolls that back.

Takes the URL of an empty database, and prints the changelog.
"""

import json
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg

HERE = Path(__file__).resolve().parent
RELATIONS = "SELECT relname FROM pg_class WHERE relname IN ('authors', 'books', 'cheap_books')"


def liquibase(*arguments):
    command = [
        *("java", "-cp", HERE / "lib/*", "liquibase.integration.commandline.LiquibaseCommandLine"),
        *("--analytics-enabled=false", "--show-banner=false", f"--username={db.info.user}"),
        f"--url=jdbc:postgresql://{db.info.host}:{db.info.port}/{db.info.dbname}",
    ]
    done = subprocess.run(
        [*command, *arguments], cwd=folder, check=False, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr


def generate(name):
    """Write a changelog, and return its changes."""
    liquibase("generate-changelog", f"--changelog-file={name}")
    entries = json.loads(Path(folder, name).read_text())["databaseChangeLog"]
    return [change for entry in entries for change in entry["changeSet"]["changes"]]


with TemporaryDirectory() as folder, psycopg.connect(sys.argv[1], autocommit=True) as db:
    db.execute((HERE / "library.sql").read_text())
    changes = generate("first.json")
    assert {kind for change in changes for kind in change} == {
        *("createTable", "createView", "createIndex", "createSequence"),
        *("addUniqueConstraint", "addForeignKeyConstraint"),
    }

    db.execute("DROP TABLE authors, books CASCADE; DROP SEQUENCE tickets")
    liquibase("update", "--changelog-file=first.json")
    db.execute("INSERT INTO authors (name) VALUES ('Clare')")
    db.execute("INSERT INTO books (author_id, title, price) SELECT id, 'Poems', 5 FROM authors")
    assert db.execute("SELECT title FROM cheap_books").fetchall() == [("Poems",)]

    liquibase("rollback-count", f"--count={len(changes)}", "--changelog-file=first.json")
    assert db.execute(RELATIONS).fetchall() == []

    # The servers lay out a view's query differently, and independent changes have no fixed order.
    for change in changes:
        change.get("createView", {}).pop("selectQuery", None)
    json.dump(sorted(changes, key=str), sys.stdout, indent=1)
