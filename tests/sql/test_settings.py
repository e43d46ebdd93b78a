"""Every setting that PostgreSQL 15 has: known here, obeyed or refused by its name.

A minor release of PostgreSQL may add settings. So the test lane compares those in
`settings.txt`, and the nightly lane reports what the installed release has gained.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from kit.clients.frontend import Answer, Frontend

from phantomdb.tools.processes import NodeProcess

#: The settings that we claim to know, with their words.
CLAIMED = {
    name: words
    for line in Path(__file__).with_name("settings.txt").read_text().splitlines()[1:]
    for name, *words in [line.split()]
}
#: The settings that a session can set to a word.
WORDS = """SELECT name, array_to_string(enumvals, ' ') FROM pg_settings
    WHERE vartype IN ('enum', 'bool') AND context IN ('user', 'superuser') ORDER BY name"""
#: Settings that `pg_settings` leaves out.
UNLISTED = ["default_with_oids", "is_superuser", "role", "seed", "session_authorization"]
#: Boolean spellings, which PostgreSQL accepts even if a setting does not document them.
SWITCHES = ["on", "off", "true", "false", "yes", "no", "1", "0"]
#: Levels of messages that it does not document.
LEVELS = ["debug", "info"]
#: `not supported`
ABSENT = "0A000"


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def code(answer: Answer) -> str:
    return answer.error["C"] if answer.errors else ""


def is_named(answer: Answer, name: str) -> bool:
    """Whether it is refused as absent, and by the setting's name."""
    return code(answer) == ABSENT and name.lower() in answer.error["M"].lower()


def pairs(side: Frontend, sql: str) -> dict[str, str]:
    return {name.decode(): (value or b"").decode() for name, value in side.query(sql).rows}


@pytest.fixture
def both(oracle: int, node: NodeProcess) -> Iterator[tuple[Frontend, Frontend]]:
    """Give a session of PostgreSQL and one of PhantomDB."""
    with Frontend.connect(oracle) as wanted, Frontend.connect(node.pg.port) as found:
        yield wanted, found


def test_each_setting_is_known(both: tuple[Frontend, Frontend]) -> None:
    wanted, found = both
    listed = pairs(wanted, "SELECT name, setting FROM pg_settings ORDER BY name")
    own = {name: value for name, value in listed.items() if name in CLAIMED}
    assert len(own) > 300
    wrong = []
    for name in [*own, *UNLISTED, "ssl_renegotiation_limit"]:
        statements = [f'SHOW "{name}"', f'RESET "{name}"']
        if name in own:
            statements.append(f'SET "{name}" = {quoted(own[name])}')
        for sql in statements:
            theirs, ours = wanted.query(sql), found.query(sql)
            if code(ours) != code(theirs) and not is_named(ours, name):
                wrong.append(f"{sql}: {theirs.errors} and {ours.errors}")
    assert not wrong, "\n".join(wrong)


def test_each_word_of_a_setting_is_known(both: tuple[Frontend, Frontend]) -> None:
    wanted, found = both
    listed = {name: words for name, words in pairs(wanted, WORDS).items() if name in CLAIMED}
    assert len(listed) > 80
    wrong = []
    for name, words in listed.items():
        documented = [word for word in words.split() if word in CLAIMED[name]]
        for word in [
            *documented,
            *(word.upper() for word in documented),
            *SWITCHES,
            "debug",
            "info",
        ]:
            sql = f'SET "{name}" = {quoted(word)}'
            theirs, ours = wanted.query(sql), found.query(sql)
            if code(ours) != code(theirs) and not is_named(ours, name):
                wrong.append(f"{sql}: {code(theirs)} and {code(ours)}")
            elif not ours.errors:
                shown = [side.query(f'SHOW "{name}"').rows for side in both]
                if shown[0] != shown[1]:
                    wrong.append(f"{sql}: {shown}")
        for side in both:
            side.query(f'RESET "{name}"')
    assert not wrong, "\n".join(wrong)


@pytest.mark.slow
def test_the_installed_postgresql_has_no_setting_that_we_do_not_claim(oracle: int) -> None:
    with Frontend.connect(oracle) as peer:
        names, words = pairs(peer, "SELECT name, '' FROM pg_settings"), pairs(peer, WORDS)
    gained = [name for name in names if name not in CLAIMED] + [
        f"{name} = {word}"
        for name in words.keys() & CLAIMED.keys()
        for word in words[name].split()
        if word not in CLAIMED[name]
    ]
    assert not gained, "support or refuse these, and add them to settings.txt"


#: The statements that each client sends, in order.
SENT = {
    # Version 15, and `default_with_oids` of those before 12.
    "pg_dump": """
        SET statement_timeout = 0
        SET lock_timeout = 0
        SET idle_in_transaction_session_timeout = 0
        SET client_encoding = 'UTF8'
        SET standard_conforming_strings = on
        SET check_function_bodies = false
        SET xmloption = content
        SET client_min_messages = warning
        SET row_security = off
        SET default_tablespace = ''
        SET default_table_access_method = heap
        SET default_with_oids = false
        SET synchronize_seqscans TO off
        SET DATESTYLE = ISO
        SET INTERVALSTYLE = POSTGRES
        SET extra_float_digits TO 3""",
    "JDBC": """
        SET extra_float_digits = 3
        SET application_name = 'PostgreSQL JDBC Driver'
        SHOW TRANSACTION ISOLATION LEVEL""",
    "Npgsql": """
        SET ssl_renegotiation_limit = 0
        SET lc_messages = 'C'
        DISCARD ALL
        SET SESSION AUTHORIZATION DEFAULT
        RESET ALL""",
    "Rails": """
        SET client_min_messages TO 'warning'
        SET standard_conforming_strings = on
        SET SESSION timezone TO 'UTC'
        SET intervalstyle = iso_8601
        SHOW max_identifier_length""",
    "Django and SQLAlchemy": """
        SET TIME ZONE 'UTC'
        SET DATESTYLE TO 'ISO'
        SHOW standard_conforming_strings
        SHOW search_path""",
    "pools that change roles": """
        SHOW role
        SET ROLE postgres
        SHOW role
        SET ROLE NONE
        RESET ROLE
        SET SESSION ROLE NONE
        SET SESSION AUTHORIZATION postgres
        RESET SESSION AUTHORIZATION
        SHOW session_authorization""",
}


@pytest.mark.parametrize("client", SENT)
def test_the_settings_that_clients_send_are_accepted(
    both: tuple[Frontend, Frontend], client: str
) -> None:
    for line in SENT[client].strip().splitlines():
        sql = line.strip()
        theirs, ours = (side.query(sql) for side in both)
        assert (code(theirs), code(ours)) == ("", ""), f"{sql}: {ours.errors}"
        assert ours.rows == theirs.rows, sql
