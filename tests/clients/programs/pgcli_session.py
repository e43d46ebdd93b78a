"""pgcli, typed into through a terminal: two migrations, completion, and its backslash commands.

Takes the URL of an empty database.
"""

import os
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import pexpect

PROMPT = "ready>"
FIRST = [
    "CREATE TYPE mood AS ENUM ('calm', 'busy')",
    "CREATE TABLE authors (id serial PRIMARY KEY, nickname text UNIQUE, feels mood DEFAULT 'calm')",
    "CREATE TABLE books (id int PRIMARY KEY, author int REFERENCES authors, title text)",
    "CREATE VIEW titles AS SELECT title FROM books",
    "INSERT INTO authors (nickname) VALUES ('ann')",
    "INSERT INTO books VALUES (1, 1, 'Tides')",
]
SECOND = "ALTER TABLE books ALTER author TYPE bigint, ADD pagecount int DEFAULT 321 CHECK (id > 0)"
#: Backslash commands, each with something that it prints.
LISTINGS = {
    r"\d": "authors_id_seq",
    r"\d+ books": "books_author_fkey",
    r"\d authors": "Referenced by",
    r"\d+ titles": "View definition",
    r"\d books_pkey": "primary key, btree",
    r"\d authors_id_seq": "Owned by",
    r"\dt+": "books",
    r"\di+": "authors_nickname_key",
    r"\dv": "titles",
    r"\ds": "authors_id_seq",
    r"\dT+": "busy",
    r"\dn+": "standard public schema",
    r"\du+": "postgres",
    r"\dp": "books",
    r"\df+": "SELECT 0",
    r"\df pg_catalog.left": "text, integer",
    r"\dx": "plpgsql",
    r"\db": "pg_default",
    r"\l+": "pg_default",
}


def enter(terminal, keys, *wanted):
    """Type a line, and wait for each text and then for the time that pgcli prints."""
    terminal.send(keys + "\r")
    for text in (*wanted, "Time: "):
        assert terminal.expect_exact([text, "ERROR", "Traceback"]) == 0, keys + terminal.before


def complete(terminal, keys, wanted):
    """Type until pgcli offers `wanted`. It reads the catalog in the background."""
    for _ in range(30):
        terminal.send(keys + "\t")
        is_offered = terminal.expect_exact([wanted, pexpect.TIMEOUT], timeout=2) == 0
        terminal.sendintr()
        terminal.expect_exact(PROMPT)
        if is_offered:
            return
    raise AssertionError(f"{keys!r} is not completed to {wanted!r}")


def main(home):
    Path(home, "rc").write_text(
        f"[main]\ndestructive_warning =\nenable_pager = False\nkeyring = False\n"
        f"log_file = {home}/log\nhistory_file = {home}/history\n"
    )
    arguments = ["-m", "pgcli", "--pgclirc", f"{home}/rc", "--prompt", PROMPT, sys.argv[1]]
    environment = os.environ | {"XDG_CONFIG_HOME": home, "PROMPT_TOOLKIT_NO_CPR": "1"}
    terminal = pexpect.spawn(
        sys.executable, arguments, env=environment, encoding="utf-8", dimensions=(200, 250)
    )
    terminal.timeout = 60
    terminal.expect_exact(PROMPT)
    # pgcli fails if the schema changes while it is reading the catalog.
    complete(terminal, "SELECT * FROM pg_catalog.generate_sub", "generate_subscripts")
    enter(terminal, "; ".join(FIRST), "INSERT 0 1")
    complete(terminal, "SELECT * FROM authors WHERE nick", "nickname")
    complete(terminal, "SELECT * FROM authors a JOIN books b ON ", "b.author = a.id")
    enter(terminal, SECOND)
    complete(terminal, "SELECT * FROM books WHERE pagec", "pagecount")
    enter(terminal, "SELECT * FROM books JOIN authors a ON a.id = author", "Tides", "321", "ann")
    for command, wanted in LISTINGS.items():
        enter(terminal, command, wanted)
    terminal.send("\\q\r")
    terminal.expect(pexpect.EOF)
    log = Path(home, "log").read_text()
    assert "ERROR" not in log, log


with TemporaryDirectory() as folder:
    main(folder)
