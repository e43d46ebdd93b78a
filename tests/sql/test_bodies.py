"""The PL/pgSQL compiler refuses the bodies that PostgreSQL 15 refuses, and no others."""

import pytest
from kit.clients.frontend import Frontend
from kit.sql.bodies import EVERYTHING, KINDS, invalid_bodies, mutations

from phantomdb.control.routines import CompileError, compile_body


def postgresqls_error(session, kind, body):
    created = f"CREATE {KINDS[kind][0]} LANGUAGE plpgsql AS $body${body}$body$"
    answer = session.query(f"BEGIN; {created}")
    session.query("ROLLBACK")
    return f"{answer.error['C']} {answer.error['M']}" if answer.errors else None


def our_error(kind, body):
    try:
        compile_body(body, KINDS[kind][1])
    except CompileError as error:
        return f"{error.sqlstate} {error.message}"
    return None


def test_invalid_bodies_have_the_same_errors(oracle):
    with Frontend.connect(oracle) as session:
        errors = [
            (body, postgresqls_error(session, kind, body), our_error(kind, body))
            for kind, body, _ in invalid_bodies()
        ]
    # PostgreSQL adds the bytes to its error about an encoding.
    assert [it for it in errors if it[1].removesuffix(": 0xff") != it[2]] == []


@pytest.mark.slow
def test_a_body_that_postgresql_accepts_compiles(oracle):
    with Frontend.connect(oracle) as session:
        bodies = [EVERYTHING, *mutations(seed=1, count=5_000)]
        valid = [body for body in bodies if postgresqls_error(session, "set", body) is None]
    assert valid[0] == EVERYTHING
    errors = {our_error("set", body) or "" for body in valid}
    # PostgreSQL compiles `x := ;`, and fails when it runs.
    assert {error for error in errors if not error.startswith("0A000")} <= {
        "",
        '42601 missing expression at or near ";"',
    }
