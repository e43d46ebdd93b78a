"""The PL/pgSQL compiler. tests/sql/test_bodies.py checks the same errors against PostgreSQL."""

import json
import sys

import pytest
from kit.sql.bodies import EVERYTHING, KINDS, invalid_bodies, mutations

from phantomdb.base.errors import UsageError
from phantomdb.control.routines import INLINE, CompileError, Signature, compile_body


def compiled(body, kind="void"):
    return json.loads(compile_body(body, KINDS[kind][1]))


def flow(body, kind="void"):
    """Return the operations of a body, each with the target of its jump."""
    code = compiled(body, kind)["code"]
    return ", ".join(f"{it['op']} {it.get('to', it.get('exit', ''))}".strip() for it in code)


def first(statement, declared="x int; y int; r record;", kind="void"):
    """Return the first instruction of a statement. `a` has slot 0, and `x` slot 2."""
    code = compiled(f"DECLARE {declared} BEGIN {statement} END", kind)["code"]
    return next(it for it in code if it["op"] != "init")


def visible(program, sql):
    """Return the names that SQL sees, innermost first, with a colon after each label."""
    names, at = [], sql["scope"]
    while at is not None:
        entry = program["names"][at]
        names.append(entry["name"] + ":" * (entry["slot"] is None))
        at = entry["previous"]
    return " ".join(names)


def target(slot, field=None):
    return {"slot": slot, "field": field, "subscripts": []}


def refusal(body, signature=INLINE):
    with pytest.raises(CompileError) as raised:
        compile_body(body, signature)
    return f"{raised.value.sqlstate} {raised.value.message}"


@pytest.mark.parametrize(
    ("statements", "expected"),
    [
        ("IF a THEN a := 1; END IF;", "branch 2, assign"),
        (
            "IF a THEN a := 1; ELSIF a THEN NULL; ELSE a := 2; END IF;",
            "branch 3, assign, jump 6, branch 5, jump 6, assign",
        ),
        ("CASE a WHEN 1 THEN NULL; END CASE;", "assign, branch 3, jump 4, raise"),
        ("WHILE a LOOP CONTINUE WHEN a; EXIT; END LOOP;", "branch 4, branch 0, jump 4, jump 0"),
        (
            "FOR i IN 1..2 LOOP BEGIN EXIT; END; END LOOP;",
            "loop_start, loop_next 4, jump 4, jump 1, loop_end",
        ),
        (
            "<<o>> LOOP FOR i IN 1..2 LOOP CONTINUE o WHEN a; END LOOP; END LOOP;",
            "loop_start, loop_next 6, branch 5, loop_end, jump 0, jump 1, loop_end, jump 0",
        ),
        (
            "LOOP BEGIN EXIT; RETURN; EXCEPTION WHEN OTHERS THEN EXIT; END; END LOOP;",
            "try, end_try, jump 8, return, end_try, jump 7, jump 8, jump 0",
        ),
    ],
)
def test_control_flow_becomes_jumps_that_end_what_they_leave(statements, expected):
    assert flow(f"BEGIN {statements} END") == f"{expected}, return"


def test_only_a_body_that_owes_a_value_can_end_without_return():
    owing = {kind for kind in KINDS if flow("BEGIN END", kind) == "no_return"}
    assert owing == {"value", "trigger"}


def test_handlers_cover_the_statements_but_not_the_declarations():
    program = compiled(
        """DECLARE x int; BEGIN RAISE; EXCEPTION
        WHEN null_value_not_allowed OR data_exception THEN RAISE;
        WHEN SQLSTATE 'P0001' OR OTHERS THEN GET STACKED DIAGNOSTICS x = MESSAGE_TEXT; END"""
    )
    init, start, outside, *_ = code = program["code"]
    assert (init["op"], start["op"], outside["error"]) == ("init", "try", None)
    assert [(it["conditions"], code[it["to"]]["op"]) for it in start["handlers"]] == [
        (["22004", "39004", "22000"], "reraise"),
        (["P0001", "others"], "diagnostics"),
    ]
    assert {code[it["to"]]["error"] for it in start["handlers"]} == {start["error"]}
    assert program["variables"][start["sqlerrm"]]["name"] == "sqlerrm"


def test_sql_sees_the_names_that_were_declared_before_it_and_around_it():
    program = compiled(
        """<<b>> DECLARE x int := 0; p ALIAS FOR $1; BEGIN
        FOR i IN 1..2 LOOP x := 1; END LOOP; x := 2; END"""
    )
    values = [visible(program, it["value"]) for it in program["code"] if it.get("value")]
    assert values == ["b: found a f:", "i : p x b: found a f:", "p x b: found a f:"]


def test_a_target_is_the_innermost_variable_unless_a_label_qualifies_it():
    body = """<<b>> DECLARE a int; r record; exit int; BEGIN DECLARE a int; BEGIN
        a := 1; b.a := 1; f.a := 1; $1 := 1; b.r."End" := 1; exit = 1; END; END"""
    targets = [it["target"] for it in compiled(body)["code"] if it["op"] == "assign"]
    assert targets == [target(5), target(2), target(0), target(0), target(3, "End"), target(4)]


def test_types_stay_text_or_name_their_source():
    body = """DECLARE t s.t.c%TYPE; n numeric (10, 2)[] NOT NULL := '{}'; r s.t%ROWTYPE;
        u t.id%TYPE; v n%TYPE; w r.c%TYPE; x RECORD; y refcursor; BEGIN END"""
    variables = compiled(body)["variables"][2:]
    assert [it.pop("name") for it in variables if it.pop("not_null")] == ["n"]
    assert [[value for key, value in it.items() if key != "name"] for it in variables] == [
        ["column_type", ["s", "t", "c"]],
        ["type", "numeric (10, 2)[]"],
        ["row_type", ["s", "t"]],
        ["column_type", ["t", "id"]],
        ["variable_type", 3, None],
        ["variable_type", 4, "c"],
        ["record"],
        ["cursor"],
    ]


@pytest.mark.parametrize(
    ("statement", "text", "slots"),
    [
        ("SELECT 1, 2 INTO x, y FROM t;", "SELECT 1, 2 FROM t", [2, 3]),
        ("SELECT INTO r * FROM t -- ;\n;", "SELECT * FROM t", [4]),
        ("INSERT INTO t TABLE u RETURNING k INTO x;", "INSERT INTO t TABLE u RETURNING k", [2]),
        ("SELECT t.into, ';', $$;$$ FROM t;", "SELECT t.into, ';', $$;$$ FROM t", []),
        ("PERFORM g(1) FROM t;", "SELECT g(1) FROM t", []),
        (
            "CREATE PROCEDURE p() BEGIN ATOMIC SELECT CASE WHEN a THEN 1 END; END;",
            "CREATE PROCEDURE p() BEGIN ATOMIC SELECT CASE WHEN a THEN 1 END; END",
            [],
        ),
    ],
)
def test_into_is_cut_out_of_a_statement(statement, text, slots):
    run = first(statement)
    assert run["query"]["sql"]["text"] == text
    assert [it["slot"] for it in run["into"] or []] == slots


def test_a_call_can_assign_its_plain_variables():
    run = first("CALL s.p(x, x + 1, g(x, y), r.f, n => y, m := 1);")
    assert run["outputs"] == [target(2), None, None, target(4, "f")]
    assert run["named_outputs"] == {"n": target(3)}


@pytest.mark.parametrize(
    ("literal", "pieces"),
    [
        ("'it''s %%%', 1", ["it's %", ""]),
        ("'a'\n -- b\n 'c\\'", ["ac\\"]),
        (r"E'\t\'\101\xc3\xa9\u00e9\ud83d\ude00\U0001F600'", ["\t'Aéé😀😀"]),
        ("$x$ $$ % $x$, 1", [" $$ ", " "]),
    ],
)
def test_a_format_is_decoded_and_cut_at_its_placeholders(literal, pieces):
    assert first(f"RAISE {literal};")["pieces"] == pieces


@pytest.mark.parametrize(
    ("statement", "sqlstate"),
    [
        ("RAISE 'x';", None),
        ("RAISE unique_violation;", "23505"),
        ("RAISE 'x' USING ERRCODE = 'check_violation';", "23514"),
        ("RAISE USING ERRCODE = 'AB123';", "AB123"),
        ("RAISE USING ERRCODE = 'nope';", "42704"),
        ("RAISE NOTICE 'x' USING MESSAGE = 'y';", "42601"),
        ("GET STACKED DIAGNOSTICS x = MESSAGE_TEXT;", "0Z002"),
    ],
)
def test_conditions_and_late_mistakes_become_sqlstates(statement, sqlstate):
    instruction = first(statement)
    assert (instruction["level"], instruction["sqlstate"]) == ("exception", sqlstate)


def test_a_bound_cursor_is_opened_with_the_names_of_its_declaration():
    program = compiled(
        """DECLARE c CURSOR (p int, q int) FOR SELECT p; late int;
        BEGIN OPEN c(q := 1, p := 2); FETCH LAST FROM c INTO late; MOVE 3 IN c; END"""
    )
    q, p, opened, fetched, moved, _ = [it for it in program["code"] if it["op"] != "init"]
    assert (p["target"], q["target"]) == (target(2), target(3))
    assert visible(program, opened["query"]["sql"]) == "q p c: : found a f:"
    steps = [(it["direction"], it["count"]["text"]) for it in (fetched, moved)]
    assert steps == [("absolute", "-1"), ("forward", "3")]


def test_instructions_and_errors_know_their_lines():
    code = compiled("\nBEGIN /*\n*/ a := '\n';\nPERFORM 1; END")["code"]
    assert [(it["line"], it["what"]) for it in code[:2]] == [(3, "assignment"), (5, "PERFORM")]
    with pytest.raises(CompileError) as raised:
        compiled("BEGIN\n\nnope := 1; END")
    assert raised.value.context == 'compilation of PL/pgSQL function "f" near line 3'


def test_the_callers_check_sees_all_sql_and_may_refuse_it():
    seen = []
    compile_body("DECLARE x int := 1; BEGIN DELETE FROM t; END", INLINE, seen.append)
    assert seen == ["SELECT CAST(NULL AS int)", "SELECT 1", "DELETE FROM t"]

    def refuse(text):
        raise UsageError(text)

    with pytest.raises(UsageError, match="SELECT 1"):
        compile_body("BEGIN PERFORM 1; END", INLINE, refuse)


@pytest.mark.parametrize(("kind", "body", "error"), list(invalid_bodies()))
def test_an_invalid_body_has_postgresqls_error(kind, body, error):
    assert refusal(body, KINDS[kind][1]).startswith(error)


@pytest.mark.parametrize(
    "body",
    [
        "DECLARE v int[]; BEGIN v[1:2] := v; END",
        "DECLARE r record; BEGIN r.a.b := 1; END",
        "DECLARE r record; BEGIN r.a[1].b := 1; END",
        "DECLARE t ALIAS FOR $0; BEGIN END",
    ],
)
def test_absent_forms_are_refused(body):
    assert refusal(body).startswith("0A000")


@pytest.mark.parametrize(
    ("body", "error"),
    [
        pytest.param("BEGIN " * 5_000, "54001 statements can be nested at most 100", id="blocks"),
        pytest.param("BEGIN " + "IF a THEN " * 5_000, "54001", id="branches"),
        pytest.param(" " * 300_000, "54000 a routine's body can have at most", id="length"),
        pytest.param(
            "BEGIN " + "<<a>>LOOP " + "BEGIN " * 90 + "EXIT a;" * 600,
            "54000 a routine can have at most 50000 instructions",
            id="exits",
        ),
        pytest.param(
            f"DECLARE c CURSOR FOR SELECT '{'x' * 50_000}'; BEGIN {'OPEN c;' * 50} END",
            "54000 a routine can have at most 2097152 characters of SQL",
            id="cursors",
        ),
    ],
)
def test_a_body_has_limits(body, error):
    assert refusal(body).startswith(error)


def test_a_routine_has_a_limited_number_of_variables():
    signature = Signature("f", ((None, False),) * 10_000, "void")
    assert refusal("BEGIN END", signature).endswith("at most 10000 variables")


def test_work_is_linear_in_the_length_of_a_body():
    def calls(count):
        declared = "".join(f"v{n} int := {n};" for n in range(count))
        body = f"DECLARE {declared} BEGIN {'IF v0 THEN SELECT 1 INTO v0; END IF;' * count} END"
        events = []
        sys.setprofile(lambda *_: events.append(None))
        try:
            compile_body(body, INLINE)
        finally:
            sys.setprofile(None)
        return len(events)

    assert calls(200) <= 4 * calls(50)


def test_a_body_with_every_statement_uses_every_instruction_but_one():
    assert len({it["op"] for it in compiled(EVERYTHING, "set")["code"]}) == 21


@pytest.mark.parametrize("count", [150, pytest.param(20_000, marks=pytest.mark.slow)])
def test_a_mutated_body_gives_an_sql_error_or_a_sound_program(count):
    accepted = 0
    for body in mutations(seed=count, count=count):
        try:
            program = compiled(body, "set")
        except CompileError:
            continue
        accepted += 1
        code = program["code"]
        for it in code:
            jumps = [it, *it.get("handlers", [])]
            assert all(0 <= jump.get("to", jump.get("exit", 0)) < len(code) for jump in jumps), body
            assert it["op"] not in {"jump", "branch"} or "to" in it, body
            assert it.get("slot", 0) < len(program["variables"]), body
    assert 0 < accepted < count
