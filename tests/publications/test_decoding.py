"""The messages of a slot: equal to PostgreSQL's where row versions allow."""

import psycopg
import pytest
from kit.streams.publications import CREATE_SLOT, Stream, decoded, decoder_held, publishing

from phantomdb.logical import pgoutput

TABLE = "CREATE TABLE t (k int PRIMARY KEY, v text)"
ALL = "CREATE PUBLICATION p FOR ALL TABLES"
PARTITIONED = """
    CREATE TABLE t (k int PRIMARY KEY, v text) PARTITION BY RANGE (k);
    CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO (10);
    CREATE TABLE high (gone int, v text, k int NOT NULL); ALTER TABLE high DROP gone;
    ALTER TABLE t ATTACH PARTITION high FOR VALUES FROM (10) TO (20)
"""
IN_PARTITIONS = """
    INSERT INTO t VALUES (1, 'a'), (11, 'b')
    UPDATE t SET v = 'c' WHERE k = 11
    UPDATE t SET k = 12 WHERE k = 1
    TRUNCATE high
    CREATE TABLE later PARTITION OF t DEFAULT; INSERT INTO t VALUES (30, 'd')
    ALTER TABLE t DETACH PARTITION low
    INSERT INTO low VALUES (2, 'unpublished')
    TRUNCATE t
"""
#: A schema, and one transaction on each line. The stream is read only after the last.
SCRIPTS = {
    "identities": (
        f"CREATE TABLE t (k int PRIMARY KEY, u int NOT NULL UNIQUE, v varchar(9)); {ALL}",
        """
        INSERT INTO t VALUES (1, 1, 'é'), (2, 2, NULL), (3, 3, '')
        UPDATE t SET v = v WHERE k = 1
        DELETE FROM t WHERE k = 1
        BEGIN; DELETE FROM t; ROLLBACK
        ALTER TABLE t REPLICA IDENTITY USING INDEX t_u_key
        UPDATE t SET u = 9 WHERE k = 2
        DELETE FROM t WHERE k = 2
        ALTER TABLE t REPLICA IDENTITY FULL
        UPDATE t SET v = 'b'
        DELETE FROM t
        """,
    ),
    "schema changes": (
        f"{TABLE}; {ALL}",
        """
        INSERT INTO t VALUES (1, 'a')
        ALTER TABLE t ADD n int DEFAULT 7
        UPDATE t SET v = 'b'
        ALTER TABLE t ALTER n TYPE numeric(5, 1) USING n * 2
        UPDATE t SET v = 'c'
        ALTER TABLE t ADD g int GENERATED ALWAYS AS (k + 1) STORED, ADD s serial
        ALTER TABLE t DROP v; ALTER TABLE t RENAME TO u; INSERT INTO u (k) VALUES (2)
        CREATE TABLE copied AS SELECT k FROM u ORDER BY k LIMIT 1
        ALTER TABLE u ALTER n TYPE text USING 'x'; INSERT INTO copied VALUES (5)
        ALTER TABLE u ALTER s TYPE bigint
        UPDATE u SET s = 0 WHERE k = 2
        CREATE TEMPORARY TABLE own AS SELECT 1; CREATE MATERIALIZED VIEW seen AS SELECT 1
        DROP TABLE u
        """,
    ),
    "truncation": (
        f"{TABLE}; CREATE TABLE c (k serial REFERENCES t); {ALL}",
        """
        INSERT INTO t VALUES (1, 'a')
        TRUNCATE t CASCADE
        INSERT INTO t VALUES (2, 'b')
        TRUNCATE t, c RESTART IDENTITY; INSERT INTO t VALUES (3, 'c')
        ALTER TABLE t ALTER v TYPE int USING 1
        CREATE TABLE alike (LIKE t INCLUDING ALL); INSERT INTO alike TABLE t
        """,
    ),
    "members": (
        (
            f"{TABLE}; CREATE SCHEMA a; CREATE TABLE a.u (k int); CREATE PUBLICATION p;"
            " CREATE PUBLICATION other FOR ALL TABLES"
        ),
        """
        INSERT INTO t VALUES (1)
        ALTER PUBLICATION p ADD TABLE t
        INSERT INTO t VALUES (2); INSERT INTO a.u VALUES (2)
        ALTER PUBLICATION p SET (publish = 'insert, update, delete')
        DELETE FROM t WHERE k = 1; INSERT INTO t VALUES (3)
        TRUNCATE t
        ALTER PUBLICATION p SET TABLES IN SCHEMA a
        DROP PUBLICATION other
        INSERT INTO t VALUES (4); INSERT INTO a.u VALUES (4)
        ALTER TABLE t SET SCHEMA a
        INSERT INTO a.t VALUES (5)
        ALTER PUBLICATION p SET (publish = 'truncate')
        INSERT INTO a.t VALUES (6)
        TRUNCATE a.t
        """,
    ),
    "types": (
        f"""CREATE EXTENSION citext; CREATE TYPE e AS ENUM ('a'); CREATE DOMAIN d AS varchar(3);
        CREATE TABLE t (k citext PRIMARY KEY, e e, es e[], d d); {ALL}""",
        """
        INSERT INTO t VALUES ('ann', 'a', '{a}', 'x')
        UPDATE t SET k = 'Ann'
        ALTER TYPE e RENAME VALUE 'a' TO 'b'
        UPDATE t SET d = 'y'
        DROP TYPE e CASCADE
        DELETE FROM t
        """,
    ),
    "inheritance and renames": (
        """CREATE SCHEMA a; CREATE TYPE r AS (n int); CREATE TABLE a.t (k int PRIMARY KEY, r r);
        CREATE TABLE heir (v text) INHERITS (a.t); ALTER TABLE heir REPLICA IDENTITY FULL;
        CREATE PUBLICATION p FOR TABLE a.t; CREATE TABLE later () INHERITS (a.t)""",
        """
        INSERT INTO a.t VALUES (1, '(1)'); INSERT INTO heir TABLE a.t; INSERT INTO later VALUES (3)
        ALTER SCHEMA a RENAME TO b
        ALTER TABLE b.t ADD n int DEFAULT 7
        ALTER TABLE b.t RENAME k TO id
        UPDATE b.t SET n = n + 1
        ALTER TABLE heir ADD PRIMARY KEY (id), REPLICA IDENTITY DEFAULT
        UPDATE heir SET v = 'a'
        ALTER TABLE heir DROP CONSTRAINT heir_pkey
        VACUUM FULL heir
        REINDEX TABLE b.t
        BEGIN; SAVEPOINT s; TRUNCATE heir; ROLLBACK TO s; INSERT INTO heir VALUES (4); END
        TRUNCATE b.t
        """,
    ),
    "triggers and actions": (
        f"""{TABLE}; CREATE TABLE c (k int PRIMARY KEY, t int REFERENCES t ON DELETE SET NULL);
        CREATE TABLE log (verb text);
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN INSERT INTO log VALUES (TG_OP); RETURN NULL; END $$;
        CREATE TRIGGER skip BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f();
        CREATE TRIGGER note AFTER INSERT OR TRUNCATE ON c EXECUTE FUNCTION f(); {ALL}""",
        """
        INSERT INTO t VALUES (1, 'a')
        INSERT INTO c VALUES (1, 1)
        UPDATE t SET v = 'b'
        SELECT FROM t FOR UPDATE; INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING
        DELETE FROM t
        TRUNCATE t CASCADE
        """,
    ),
    "unlogged tables": (
        f"""CREATE UNLOGGED TABLE u (n int); CREATE TABLE t (k int) PARTITION BY LIST (k);
        CREATE UNLOGGED TABLE rest PARTITION OF t DEFAULT; {ALL}""",
        """
        INSERT INTO u VALUES (1); INSERT INTO t VALUES (1); UPDATE u SET n = 2; DELETE FROM t
        CREATE UNLOGGED TABLE copied AS TABLE u
        ALTER TABLE u SET LOGGED
        INSERT INTO u VALUES (3), (4)
        ALTER TABLE rest SET LOGGED
        INSERT INTO t VALUES (2)
        TRUNCATE u
        ALTER TABLE u SET UNLOGGED
        TRUNCATE u
        """,
    ),
    "unlogged partitions": (
        f"""CREATE TABLE t (k int) PARTITION BY LIST (k);
        CREATE UNLOGGED TABLE rest PARTITION OF t DEFAULT;
        CREATE UNLOGGED TABLE u (k int) PARTITION BY LIST (k);
        CREATE TABLE logged PARTITION OF u DEFAULT; {ALL} WITH (publish_via_partition_root)""",
        """
        INSERT INTO t VALUES (1); INSERT INTO u VALUES (1), (2)
        TRUNCATE t
        INSERT INTO u VALUES (3)
        """,
    ),
    "partitions": (f"{PARTITIONED}; CREATE PUBLICATION p FOR TABLE t", IN_PARTITIONS),
    "roots": (
        f"""{PARTITIONED}; CREATE PUBLICATION other FOR TABLE t;
        CREATE PUBLICATION p FOR TABLE t WITH (publish_via_partition_root)""",
        IN_PARTITIONS,
    ),
    "messages": (
        f"""{TABLE}; {ALL};
        CREATE FUNCTION say(text) RETURNS void LANGUAGE plpgsql
            AS $$ BEGIN PERFORM pg_logical_emit_message(true, 'said', $1); END $$;
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN PERFORM say(NEW.v); RETURN NEW; END $$;
        CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()""",
        r"""
        SELECT pg_logical_emit_message(true, 'a', 'é')
        BEGIN; SELECT say('lost'), pg_logical_emit_message(false, 'b', '\x00ff'::bytea); ROLLBACK
        BEGIN; SELECT say('1'); SAVEPOINT a; SELECT say('2'); ROLLBACK TO a; SELECT say('1'); END
        BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT say('3'); TABLE t; END
        SELECT pg_logical_emit_message(true, 'c', n::text) FROM generate_series(1, 20) n
        INSERT INTO t VALUES (1, NULL)
        INSERT INTO t VALUES (2, 'row')
        """,
    ),
}


def run(database, schema, script):
    with database.connect() as db:
        for statement in (schema, CREATE_SLOT, *script.strip().splitlines()):
            db.execute(statement)
    with Stream(database, messages="true") as stream:
        return stream.read()


def with_descriptions(messages):
    """Attach its table's description to each change, since a server may repeat descriptions."""
    described, types, found = {}, [], []
    for it in messages:
        if it[0] == "Type":
            types.append(it)
        elif it[0] == "Relation":
            described[it[2]], types = (it, types), []
        else:
            found.append((it, described[it[1]]) if it[0] in ("INSERT", "UPDATE", "DELETE") else it)
    return found


@pytest.mark.parametrize(
    "name",
    [it if it == "identities" else pytest.param(it, marks=pytest.mark.slow) for it in SCRIPTS],
)
def test_a_slot_sends_what_postgresql_sends(database, node, peer_port, name):
    with publishing(peer_port, node) as peer:
        wanted = with_descriptions(run(peer, *SCRIPTS[name]))
    assert len(wanted) > 9
    assert with_descriptions(run(database, *SCRIPTS[name])) == wanted


@pytest.mark.slow
def test_one_window_is_cut_at_each_of_its_schema_changes(database, db, node, peer_port):
    schema, script = SCRIPTS["types"]
    script += "DROP TABLE t; " + TABLE + SCRIPTS["schema changes"][1]
    with publishing(peer_port, node) as peer:
        wanted = with_descriptions(run(peer, schema, script))
    db.execute(schema)
    db.execute(CREATE_SLOT)
    with decoder_held(node):
        for statement in script.strip().splitlines():
            db.execute(statement)
    with Stream(database) as stream:
        assert with_descriptions(stream.read()) == wanted


@pytest.mark.slow
def test_a_transaction_sends_its_net_changes(database):
    script = """
        INSERT INTO t VALUES (1, 'outbox'); DELETE FROM t
        INSERT INTO t VALUES (2, 'a'); UPDATE t SET v = 'b'
        UPDATE t SET k = 3
    """
    assert [it for it in run(database, f"{TABLE}; {ALL}", script) if it[0].isupper()] == [
        ("INSERT", "t", None, "2,b"),
        ("DELETE", "t", "2,~", None),
        ("INSERT", "t", None, "3,b"),
    ]


@pytest.mark.slow
@pytest.mark.parametrize("key", ["(v)", "(lower(v))", "(v) WHERE k > 0"])
def test_only_a_cycle_of_unique_keys_splits_an_update(database, key):
    schema = (
        f"{TABLE}; CREATE UNIQUE INDEX ON t {key}; INSERT INTO t VALUES (1, 'a'), (2, 'b'); {ALL}"
    )
    script = """
        UPDATE t SET v = 'c' WHERE k = 2; UPDATE t SET v = 'b' WHERE k = 1
        UPDATE t SET v = NULL; UPDATE t SET v = CASE k WHEN 1 THEN 'c' ELSE 'b' END
    """
    assert [(it[0], it[3]) for it in run(database, schema, script) if it[0].isupper()] == [
        *[("UPDATE", "2,c"), ("UPDATE", "1,b")],
        *[("DELETE", None), ("UPDATE", "2,b"), ("INSERT", "1,c")],
    ]


@pytest.mark.slow
def test_a_distribution_sends_nothing_and_a_commit_across_shards_is_whole(database):
    script = """
        SELECT create_distributed_table('t', 'k', shard_count => 4)
        UPDATE t SET v = 'a'
        BEGIN; UPDATE t SET v = 'b'; PREPARE TRANSACTION 'published'
        COMMIT PREPARED 'published'
        SELECT undistribute_table('t')
    """
    found = run(database, f"{TABLE}; INSERT INTO t SELECT generate_series(1, 20); {ALL}", script)
    assert [it[0] for it in found if it[0] != "Relation"] == [
        "Begin",
        *["UPDATE"] * 20,
        "Commit",
    ] * 2


@pytest.mark.slow
def test_columns_have_the_types_of_pg_attribute(database, db):
    db.execute(f"""
        CREATE EXTENSION vector; CREATE DOMAIN d AS numeric(4, 1); CREATE TYPE r AS (n int);
        CREATE TABLE t (a vector(2), b vector[], c d, d r, e r[]); {ALL}
    """)
    db.execute(CREATE_SLOT)
    db.execute("INSERT INTO t VALUES ('[1,2]')")
    with Stream(database) as stream:
        messages = [decoded(it.payload) for it in stream.messages()]
    [relation] = (it for it in messages if isinstance(it, pgoutput.Relation))
    query = "SELECT atttypid, atttypmod FROM pg_attribute WHERE attrelid = %s AND attnum > 0"
    wanted = db.execute(f"{query} ORDER BY attnum", [relation.oid]).fetchall()
    assert [(it.type_oid, it.typmod) for it in relation.columns] == wanted
    assert messages[1].body.endswith(b"public\0vector\0")


@pytest.mark.slow
def test_a_publication_has_more_tables_than_a_feed_and_ignores_row_security(database):
    schema = "".join(f"CREATE TABLE t{n} (k int);" for n in range(300))
    schema += f"ALTER TABLE t0 ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; {ALL}"
    found = run(database, schema, "".join(f"INSERT INTO t{n} VALUES (1);" for n in range(300)))
    assert [it[1] for it in found if it[0] == "INSERT"] == [f"t{n}" for n in range(300)]


@pytest.mark.slow
def test_a_stream_fails_once_its_publication_is_gone_and_loses_nothing(database, db):
    db.execute(f"{TABLE}; {ALL}")
    db.execute(CREATE_SLOT)
    with Stream(database) as stream:
        db.execute("ALTER PUBLICATION p RENAME TO q")
        db.execute("INSERT INTO t VALUES (1)")
        with pytest.raises(psycopg.Error, match='publication "p" does not exist'):
            stream.read()
    with Stream(database, publication_names='"q"') as stream:
        assert stream.changes() == [("INSERT", "t", None, "1,~")]


@pytest.mark.slow
def test_messages_may_outgrow_a_write_buffer_and_are_sent_only_on_request(database, db):
    db.execute(ALL)
    db.execute(CREATE_SLOT)
    emit = "SELECT pg_logical_emit_message(true, '', repeat('x', {})) FROM generate_series(1, 12)"
    db.execute(emit.format(1_000_000))
    with pytest.raises(psycopg.errors.ProgramLimitExceeded):
        db.execute(emit.format(3_000_000))
    with Stream(database, messages="on") as stream:
        assert [len(it[3]) for it in stream.changes()] == [1_000_000] * 12
    with Stream(database) as stream:
        assert stream.read() == []


@pytest.mark.slow
@pytest.mark.parametrize("then", ["", "ALTER TABLE t ADD n int"])
def test_a_truncate_that_began_before_the_first_publication_is_not_lost(database, db, then):
    db.execute(f"{TABLE}; INSERT INTO t VALUES (1)")
    with database.begun() as early:
        early.execute(f"TRUNCATE t; {then}")
        db.execute(ALL)
        db.execute(CREATE_SLOT)
    with Stream(database) as stream:
        assert stream.changes() == [("TRUNCATE", ["t"], False, False)]
