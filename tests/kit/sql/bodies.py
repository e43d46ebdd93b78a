"""PL/pgSQL bodies for tests of the compiler: valid ones, invalid ones, and drawn mutations."""

import random
import re

from phantomdb.control.routines import Signature

#: Each kind of routine, as SQL declares it and as the compiler sees it.
KINDS = {
    "void": ("FUNCTION f(a int) RETURNS void", Signature("f", (("a", False),), "void")),
    "value": ("FUNCTION f(a int) RETURNS int", Signature("f", (("a", False),), "value")),
    "set": ("FUNCTION f(a int) RETURNS SETOF int", Signature("f", (("a", False),), "set")),
    "table": ("FUNCTION f() RETURNS TABLE (a int)", Signature("f", (("a", True),), "set")),
    "outputs": ("FUNCTION f(OUT a int)", Signature("f", (("a", True),), "outputs")),
    "trigger": ("FUNCTION f() RETURNS trigger", Signature("f", (), "trigger")),
    "procedure": ("PROCEDURE f(a int)", Signature("f", (("a", False),), "void", is_procedure=True)),
}

#: A body of the kind `set` with every statement.
EVERYTHING = r"""#variable_conflict use_column
<<top>> DECLARE
  n CONSTANT numeric(10, 2) NOT NULL := 1.5; x int = 0; y x%TYPE; "Z" text COLLATE "C" DEFAULT 'z';
  b ALIAS FOR $1; r record; k pg_class%ROWTYPE; o pg_class.oid%TYPE; v int[]; u refcursor;
  c NO SCROLL CURSOR (lo int, hi int) FOR SELECT generate_series(lo, hi);
BEGIN
  x := 1; top.y = f.a; v[x + 1] := 2; k.relname := 'it''s'; /* a /* nested */ comment */
  IF x > 0 THEN NULL; ELSIF x < 0 THEN PERFORM 1; ELSE SELECT 1, 2 INTO STRICT x, y; END IF;
  CASE x WHEN 1, 2 THEN NULL; ELSE NULL; END CASE; CASE WHEN true THEN NULL; END CASE;
  <<outer_loop>> FOR i IN REVERSE 9..1 BY 2 LOOP
    WHILE x < 3 LOOP CONTINUE outer_loop WHEN x = 1; EXIT; END LOOP;
    FOREACH x SLICE 0 IN ARRAY v LOOP EXIT top; END LOOP;
  END LOOP outer_loop;
  FOR r IN SELECT 1 LOOP RETURN NEXT 1; END LOOP; -- a comment
  FOR x, y IN EXECUTE $q$SELECT $1, 2$q$ USING x LOOP NULL; END LOOP;
  FOR w IN c(hi := 2, lo := 1) LOOP NULL; END LOOP;
  OPEN c(1, 2); FETCH PRIOR FROM c INTO x; MOVE FORWARD 2 IN c; CLOSE c; OPEN u FOR SELECT 1;
  BEGIN
    EXECUTE 'SELECT $1' INTO x USING 1; GET DIAGNOSTICS x = ROW_COUNT; ASSERT x = 1, 'one';
    RAISE WARNING E'%\n%%', x USING HINT = 'h', ERRCODE = 'unique_violation';
  EXCEPTION WHEN division_by_zero OR SQLSTATE '23505' THEN RAISE;
    WHEN OTHERS THEN GET STACKED DIAGNOSTICS "Z" = MESSAGE_TEXT; RAISE SQLSTATE '22012';
  END;
  CALL p(x, 1); COMMIT AND NO CHAIN; ROLLBACK;
  RETURN QUERY SELECT 1; RETURN QUERY EXECUTE 'SELECT 1'; RETURN;
END top"""

_DECLARED = "DECLARE x int; k CONSTANT int := 1; r record; u refcursor; c CURSOR FOR SELECT 1;"
_DECLARED += " d CURSOR (p int, q int) FOR SELECT p;"

#: Lines of a kind of routine, statements or a whole body, a SQLSTATE and a message's beginning.
_INVALID = r"""
void | BEGIN | 42601 syntax error at end of input
void | BEGIN END; x | 42601 syntax error at or near "x"
void | BEGIN END x | 42601 end label "x" specified for unlabeled block
void | <<a>> BEGIN END b | 42601 end label "b" differs from block's label "a"
void | DECLARE <<a>> BEGIN END | 42601 block label must be placed before DECLARE, not after
void | DECLARE x int; x text; BEGIN END | 42601 duplicate declaration at or near "x"
void | DECLARE x; BEGIN END | 42601 missing data type declaration at or near ";"
void | DECLARE x int NOT NULL; BEGIN END | 22004 variable "x" must have a default value
void | DECLARE x ALIAS FOR $2; BEGIN END | 42704 variable "$2" does not exist
void | DECLARE loop int; BEGIN END | 42601 syntax error at or near "loop"
void | BEGIN SELECT 1 END | 42601 unexpected end of function definition at end of input
void | BEGIN EXCEPTION END | 42601 syntax error at or near "END"
void | BEGIN EXCEPTION WHEN nope THEN END | 42704 unrecognized exception condition "nope"
void | BEGIN EXCEPTION WHEN SQLSTATE '1' THEN END | 42601 invalid SQLSTATE code at or near "'1'"
void | BEGIN EXCEPTION WHEN OTHERS THEN sqlerrm := ''; END | 22005 variable "sqlerrm" is declared
void | x := 'a; | 42601 unterminated quoted string at or near "'a; END"
void | x := $a$; | 42601 unterminated dollar-quoted string
void | "x := 1; | 42601 unterminated quoted identifier
void | "" := 1; | 42601 zero-length delimited identifier
void | /* /* */ | 42601 unterminated /* comment
void | RAISE E'\xff'; | 22021 invalid byte sequence for encoding "UTF8"
void | y := 1; | 42601 "y" is not a known variable
void | y.z := 1; | 42601 "y.z" is not a known variable
void | k := 1; | 22005 variable "k" is declared CONSTANT
void | x := (1; | 42601 mismatched parentheses at or near ";"
void | x := 1); | 42601 mismatched parentheses at or near ")"
void | IF true; | 42601 missing "THEN" at end of SQL expression
void | IF true THEN END; | 42601 syntax error at or near ";"
void | WHILE true; | 42601 missing "LOOP" at end of SQL expression
void | EXIT; | 42601 EXIT cannot be used outside a loop, unless it has a label
void | CONTINUE; | 42601 CONTINUE cannot be used outside a loop
void | LOOP EXIT b; END LOOP; | 42601 there is no label "b" attached to any block or loop
void | <<b>> BEGIN CONTINUE b; END; | 42601 block label "b" cannot be used in CONTINUE
void | FOR y IN SELECT 1 LOOP END LOOP; | 42601 loop variable of loop over rows must be a record
void | FOR y IN EXECUTE '' LOOP END LOOP; | 42804 loop variable of loop over rows must be a record
void | FOR k IN SELECT 1 LOOP END LOOP; | 22005 variable "k" is declared CONSTANT
void | FOR x, a IN 1..2 LOOP END LOOP; | 42601 integer FOR loop must have only one target variable
void | FOR r IN REVERSE SELECT 1 LOOP END LOOP; | 42601 cannot specify REVERSE in query FOR loop
void | FOR r IN u LOOP END LOOP; | 42601 cursor FOR loop must use a bound cursor variable
void | FOREACH y IN ARRAY '{}' LOOP END LOOP; | 42601 loop variable of FOREACH must be a known
void | SELECT 1 INTO y; | 42601 "y" is not a known variable
void | SELECT 1 INTO x INTO x; | 42601 INTO specified more than once at or near "INTO"
void | SELECT 1, 2 INTO r, x; | 42601 record variable cannot be part of multiple-item INTO list
void | SELECT 1, 2 INTO x, r; | 42601 "r" is not a scalar variable
void | EXECUTE '' INTO x INTO x; | 42601 syntax error at or near "INTO"
void | RAISE nope; | 42704 unrecognized exception condition "nope"
void | RAISE '% %', 1; | 42601 too few parameters specified for RAISE
void | RAISE '%%', 1; | 42601 too many parameters specified for RAISE
void | RAISE USING colour = 1; | 42601 unrecognized RAISE statement option at or near "colour"
void | RAISE USING hint 1; | 42601 syntax error, expected "=" at or near "1"
void | GET DIAGNOSTICS x = oid; | 42601 unrecognized GET DIAGNOSTICS item at or near "oid"
void | GET DIAGNOSTICS x = TABLE_NAME; | 42601 diagnostics item TABLE_NAME is not allowed in GET C
void | GET STACKED DIAGNOSTICS x = ROW_COUNT; | 42601 diagnostics item ROW_COUNT is not allowed in
void | OPEN x FOR SELECT 1; | 42804 variable "x" must be of type cursor or refcursor
void | OPEN u; | 42601 syntax error, expected "FOR" at or near ";"
void | OPEN c(1); | 42601 cursor "c" has no arguments
void | OPEN d; | 42601 cursor "d" has arguments
void | OPEN d(1); | 42601 not enough arguments for cursor "d"
void | OPEN d(1, 2, 3); | 42601 too many arguments for cursor "d"
void | OPEN d(z := 1, 2); | 42601 cursor "d" has no argument named "z"
void | OPEN d(1, p := 2); | 42601 value for parameter "p" of cursor "d" specified more than once
void | FETCH ALL FROM c INTO x; | 0A000 FETCH statement cannot return multiple rows
void | FETCH NEXT c INTO x; | 42601 expected FROM or IN at or near "c"
void | RETURN 1; | 42804 RETURN cannot have a parameter in function returning void
void | RETURN NEXT 1; | 42804 cannot use RETURN NEXT in a non-SETOF function
value | RETURN QUERY SELECT 1; | 42804 cannot use RETURN QUERY in a non-SETOF function
value | RETURN; | 42601 missing expression at or near ";"
set | RETURN 1; | 42804 RETURN cannot have a parameter in function returning set
table | RETURN NEXT 1; | 42804 RETURN NEXT cannot have a parameter in function with OUT parameters
outputs | RETURN 1; | 42804 RETURN cannot have a parameter in function with OUT parameters
procedure | RETURN 1; | 42601 RETURN cannot have a parameter in a procedure
"""


def invalid_bodies():
    """Yield bodies that PostgreSQL refuses: the kind, the body, and the error's beginning."""
    for line in _INVALID.strip().splitlines():
        kind, body, error = line.split(" | ")
        is_whole = body.startswith(("BEGIN", "DECLARE", "<<a>>"))
        yield kind, body if is_whole else f"{_DECLARED} BEGIN {body} END", error


def mutations(seed, count):
    """Yield copies of `EVERYTHING` with a few words deleted, replaced or inserted."""
    draw = random.Random(seed)
    words = re.findall(r"\w+\s*|.\s*", EVERYTHING)
    for _ in range(count):
        mutated = list(words)
        for _ in range(draw.randint(1, 3)):
            at = draw.randrange(len(mutated))
            mutated[at : at + draw.choice([0, 1, 1, 4])] = draw.sample(words, draw.randint(0, 1))
        yield "".join(mutated)
