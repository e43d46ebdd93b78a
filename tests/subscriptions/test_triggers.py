"""Replica triggers see the changes that they see at a PostgreSQL subscriber."""

import pytest
from kit.streams.publications import subscribed

pytestmark = pytest.mark.slow

TABLE = "CREATE TABLE t (k int PRIMARY KEY, n int)"
TRIGGER = """
    CREATE TABLE seen (n int);
    CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN INSERT INTO public.seen VALUES (NEW.n); RETURN NULL; END $$;
    CREATE TRIGGER see AFTER UPDATE OF {} ON t FOR EACH ROW EXECUTE FUNCTION see();
    ALTER TABLE t ENABLE REPLICA TRIGGER see
""".format


@pytest.mark.parametrize("column", ["n", "k"])
def test_a_new_trigger_on_any_sent_column_sees_the_next_updates(pair, source_port, column):
    pair.both(TABLE)
    pair.subscribe()
    with subscribed(pair.publisher, pair.node, source_port) as peer:
        pair.source.execute("SELECT pg_create_logical_replication_slot('peer', 'pgoutput')")
        peer.target.execute(f"""
            {TABLE}; CREATE SUBSCRIPTION s CONNECTION '{peer.url}' PUBLICATION p
            WITH (create_slot = false, slot_name = peer, copy_data = false)
        """)
        pair.source.execute("INSERT INTO t VALUES (1, 0)")
        pair.catch_up()
        for db in (peer.target, pair.target):
            db.execute(TRIGGER(column))
        pair.source.execute("UPDATE t SET n = n + 1;" * 20)
        for db in (peer.target, pair.target):
            pair.wait("the updates", lambda db=db: db.execute("TABLE t").fetchall() == [(1, 20)])
            seen = [n for (n,) in db.execute("TABLE seen ORDER BY n")]
            assert seen == [*range(1, 21)], f"at the peer: {db is peer.target}"


@pytest.mark.parametrize(
    ("kind", "trigger"),
    [
        ("statement", "TRIGGER late AFTER INSERT ON t"),
        ("deferrable", "CONSTRAINT TRIGGER late AFTER INSERT ON t DEFERRABLE FOR EACH ROW"),
    ],
)
def test_a_new_trigger_that_would_fire_differently_pauses_at_once(pair, kind, trigger):
    pair.both(TABLE)
    pair.target.execute(TRIGGER("n"))
    pair.subscribe()
    pair.source.execute("INSERT INTO t VALUES (1, 0)")
    pair.catch_up()
    pair.target.execute(
        f"CREATE {trigger} EXECUTE FUNCTION see(); ALTER TABLE t ENABLE ALWAYS TRIGGER late"
    )
    pair.source.execute("INSERT INTO t VALUES (2, 0)")
    assert f'{kind} trigger "late"' in pair.wait_for("paused").error
    assert pair.target.execute("TABLE seen").fetchall() == []
