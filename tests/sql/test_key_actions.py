"""The action of a foreign key runs as the owner of the referencing table."""

from contextlib import ExitStack

import pytest
from kit.clients.frontend import Frontend
from kit.harness.marks import slow_except
from kit.sql.databases import Database, fresh_database
from kit.sql.sqlfile import assert_same_answers

SCHEMA = """
    GRANT CREATE ON SCHEMA public TO keeper;
    SET ROLE keeper;
    CREATE TABLE boxes (site int, id int, name text, PRIMARY KEY (site, id));
    GRANT ALL ON boxes TO clerk;
    CREATE TABLE rules AS SELECT 1 AS spare;
    CREATE SEQUENCE spares;
    CREATE FUNCTION spare() RETURNS int STABLE LANGUAGE sql AS 'TABLE rules';
    CREATE FUNCTION told() RETURNS int LANGUAGE plpgsql
        AS $$ BEGIN RAISE NOTICE 'default as %', current_user; RETURN 1; END $$;
    CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN RAISE NOTICE '% as %', TG_WHEN, current_user; RETURN NULL; END $$;
    REVOKE ALL ON FUNCTION spare, told FROM PUBLIC;
    CREATE DOMAIN slot AS int DEFAULT spare()"""
THINGS = "CREATE TABLE things (site int NOT NULL, n int, box {box})"
KEY = "ALTER TABLE things ADD FOREIGN KEY (site, box) REFERENCES boxes {actions}"
ROWS = """
    INSERT INTO boxes SELECT 7, id FROM generate_series(1, 9) id;
    INSERT INTO things VALUES (7, 1, 5), (7, 2, 6), (7, 3, 6), (7, 4, 7), (7, 5, 8)"""
CHANGES = [
    "DELETE FROM boxes WHERE id = 9",
    "DELETE FROM boxes WHERE site = 7 AND id = 5",
    "DELETE FROM boxes WHERE id IN (6, 7)",
    "UPDATE boxes SET id = 18 WHERE id = 8",
    # The default may be the very key that is removed.
    "DELETE FROM boxes WHERE id = 1",
]
DEFAULTS = {
    "query": "int DEFAULT spare()",
    "sequence": "int DEFAULT nextval('spares')",
    "notice": "int DEFAULT told()",
    "role": "int DEFAULT CASE current_user WHEN 'keeper' THEN 1 ELSE 2 END",
    "domain": "slot",
    "literal": "int DEFAULT 1",
}


@pytest.fixture
def ports(oracle, node):
    ports = oracle, node.pg.port
    with ExitStack() as stack:
        for port in ports:
            outside = stack.enter_context(Database(port, "postgres").connect())
            outside.execute("CREATE ROLE keeper; CREATE ROLE clerk")
            stack.callback(outside.execute, "DROP ROLE keeper, clerk")
            stack.enter_context(fresh_database(port, "actions"))
        yield ports


def outcome(answer):
    """Leave out an error's text, which may name another partition or show more of the key."""
    notices = [notice["M"] for notice in answer.notices]
    return answer.sqlstate, answer.tags, sorted(answer.rows, key=repr), notices


def as_clerk(changes):
    """Return each change as a role with no privilege on the child, and a look at the result."""
    for change in changes:
        yield from ("SET ROLE clerk", change, "RESET ROLE", "TABLE things")


@pytest.mark.parametrize("layout", ["local", "partitioned", "distributed"])
@pytest.mark.parametrize("default", slow_except(DEFAULTS, {"query"}))
def test_a_default_is_computed_as_the_childs_owner(ports, layout, default):
    things = THINGS.format(box=DEFAULTS[default])
    if layout == "partitioned":
        things += """ PARTITION BY RANGE (box);
            CREATE TABLE low PARTITION OF things FOR VALUES FROM (0) TO (3);
            CREATE TABLE high (box int DEFAULT 4, n int, site int NOT NULL);
            ALTER TABLE things ATTACH PARTITION high DEFAULT"""
        things = things.replace("box int DEFAULT 4", "box slot") if default == "domain" else things
    key = KEY.format(actions="ON DELETE SET DEFAULT (box) ON UPDATE CASCADE")
    with ExitStack() as stack:
        theirs, ours = (
            stack.enter_context(Frontend.connect(port, database="actions")) for port in ports
        )
        for session in (theirs, ours):
            assert not session.query(f"{SCHEMA}; {things}").errors
        for table in ("boxes", "things") if layout == "distributed" else ():
            distribute = f"SELECT create_distributed_table('{table}', 'site', shard_count => 2)"
            assert not ours.query(distribute).errors
        for session in (theirs, ours):
            assert not session.query(f"{key}; {ROWS}").errors
        for sql in as_clerk(CHANGES):
            assert outcome(ours.query(sql)) == outcome(theirs.query(sql)), sql


@pytest.mark.parametrize(
    "actions",
    [
        "ON UPDATE SET DEFAULT",
        "ON UPDATE SET DEFAULT ON DELETE SET DEFAULT (box)",
        "ON UPDATE SET DEFAULT ON DELETE SET NULL (box)",
        "ON UPDATE SET DEFAULT ON DELETE CASCADE",
        "ON UPDATE CASCADE ON DELETE SET DEFAULT",
    ],
)
def test_each_change_of_a_parent_has_its_own_action(ports, actions):
    things = THINGS.format(box=DEFAULTS["query"]).replace("NOT NULL", "DEFAULT 6 + spare()")
    both = """MERGE INTO boxes USING (VALUES (2), (3)) AS s (id) ON boxes.id = s.id
        WHEN MATCHED AND s.id = 2 THEN DELETE WHEN MATCHED THEN UPDATE SET id = 13"""
    script = [SCHEMA, things, KEY.format(actions=actions), ROWS]
    script += ["INSERT INTO things VALUES (7, 6, 2), (7, 7, 3)"]
    assert_same_answers(ports, "actions", [*script, *as_clerk([both, *CHANGES])])


def test_actions_that_cannot_be_told_apart_are_refused(node):
    both = "WITH gone AS (DELETE FROM parent WHERE id = 1) UPDATE parent SET id = 3 WHERE id = 2"
    with (
        fresh_database(node.pg.port) as database,
        Frontend.connect(database.port, database=database.name) as session,
    ):
        session.query("""CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE child (
            id serial REFERENCES parent ON DELETE SET DEFAULT ON UPDATE SET NULL)""")
        assert session.query(both).error["M"].startswith("both SET DEFAULT and another action")


def test_a_childs_statement_triggers_fire_before_as_its_owner(ports):
    triggers = """
        CREATE TRIGGER before BEFORE DELETE ON things EXECUTE FUNCTION tell();
        CREATE TRIGGER after AFTER DELETE ON things EXECUTE FUNCTION tell()"""
    script = [SCHEMA, THINGS.format(box="int"), KEY.format(actions="ON DELETE CASCADE"), ROWS]
    assert_same_answers(ports, "actions", [*script, triggers, *as_clerk(CHANGES[1:3])])


def test_only_an_action_passes_forced_row_security(ports):
    guard = """
        ALTER TABLE things ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
        CREATE POLICY few ON things USING (n = 5)"""
    sweeps = [
        f"""DO $$ DECLARE least int = 0; BEGIN
            DELETE FROM ONLY public.things AS "{alias}" WHERE n > least; END $$"""
        for alias in ("child", "........pg.child........")
    ]
    key = KEY.format(actions="ON DELETE SET DEFAULT (box)")
    script = [SCHEMA, THINGS.format(box=DEFAULTS["query"]), key, ROWS, guard, *sweeps]
    assert_same_answers(ports, "actions", [*script, *as_clerk(CHANGES)])
