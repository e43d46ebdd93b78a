"""The regression harness takes a definition for reworded only if it has the same meaning."""

from contextlib import closing

import pytest
from kit.sql.regression.definitions import are_reworded
from kit.sql.regression.sessions import Result, Session

OBJECTS = """BEGIN; CREATE TABLE t (a int); CREATE VIEW v AS SELECT a + 1 AS b FROM t;
    CREATE INDEX i ON t ((a + 1)); CREATE FUNCTION plus(a int) RETURNS int RETURN a + 1"""
DEFINITIONS = {
    "pg_get_viewdef('v')": "SELECT {} b FROM public.t;",
    "pg_get_indexdef('i'::regclass)": "CREATE INDEX i ON public.t (({}))",
    "pg_get_functiondef('plus'::regproc)": (
        "CREATE OR REPLACE FUNCTION public.plus(a int) RETURNS int RETURN {}"
    ),
}


@pytest.mark.parametrize("call", DEFINITIONS)
def test_only_the_same_meaning_is_reworded(oracle, call):
    with closing(Session(oracle)) as postgres:
        assert not postgres.run(OBJECTS).sqlstate
        theirs = postgres.run(f"SELECT {call}")
        for expression, is_same in [("a + 2", False), ("missing", False), ("(a)+1", True)]:
            ours = Result("", theirs.tags, [(DEFINITIONS[call].format(expression).encode(),)])
            assert are_reworded(postgres, ours, theirs) == is_same
            assert postgres.run(f"SELECT {call}") == theirs


def test_only_the_same_condition_of_a_policy_is_reworded(oracle):
    with closing(Session(oracle)) as postgres:
        assert not postgres.run(f"{OBJECTS}; CREATE POLICY p ON t USING (a > 1)").sqlstate
        theirs = postgres.run("SELECT * FROM pg_policies WHERE tablename = 't'")
        [(*start, _, check)] = theirs.rows
        for condition, is_same in [(b"a > 2", False), (b"t.a>1", True)]:
            ours = Result("", theirs.tags, [(*start, condition, check)])
            assert are_reworded(postgres, ours, theirs) == is_same
