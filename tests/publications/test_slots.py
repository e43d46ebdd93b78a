"""Slots: their positions, snapshots, rights and limits."""

import json
import time
from dataclasses import replace
from itertools import pairwise

import psycopg
import pytest
from kit.backup.backups import back_up, restored
from kit.clients import pg_tools
from kit.cluster.console import fetch
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.cluster.runbooks import quoted_in
from kit.sql.databases import Database, fresh_database
from kit.sql.postgres import postgres
from kit.streams.publications import (
    CREATE_SLOT,
    Stream,
    decoder_held,
    end_lsn,
    publishing,
    replication,
    slot,
)
from psycopg import errors

from phantomdb.client.admin import Admin
from phantomdb.control.catalog.keys import JOURNAL_CHUNKS, LOGICAL_MESSAGES
from phantomdb.control.publications.slots import LEASE_S
from phantomdb.feed import Gap, Source
from phantomdb.logical.pgoutput import format_lsn, parse_lsn

SCHEMA = "CREATE TABLE t (k int PRIMARY KEY, v text); CREATE PUBLICATION p FOR TABLE t"
START = "START_REPLICATION SLOT s LOGICAL 0/0 (proto_version '1', publication_names 'p'"
FILL = "INSERT INTO t SELECT k, repeat('x', 1000) FROM generate_series({}, {}) k"


def publish(db):
    db.execute(SCHEMA)
    db.execute(CREATE_SLOT)


def keys(database, **options):
    with Stream(database, **options) as stream:
        return [int(it[3].partition(",")[0]) for it in stream.changes()]


def holds(node):
    return json.loads(fetch(node, "/v1/holds")[1])


def stored(node, relation) -> bytes:
    """Return a system relation's first page, as a backup would copy it."""
    part = f"2:0:{relation:016x}:{relation + 1:016x}"
    with Source(Admin(node.admin)) as feed:
        body = {"part": part, "to": str(feed.now())}
        return feed.connection.request("POST", "/v1/backup/page", body).body


def test_a_bad_or_absent_command_is_refused_by_name(database):
    with replication(database) as db:
        for command, sqlstate, words in [
            ("BASE_BACKUP", "0A000", "BASE_BACKUP"),
            ("CREATE_REPLICATION_SLOT s PHYSICAL", "0A000", "physical"),
            ("CREATE_REPLICATION_SLOT s LOGICAL wal2json", "0A000", "wal2json"),
            ("CREATE_REPLICATION_SLOT s LOGICAL pgoutput (TWO_PHASE)", "0A000", "two-phase"),
            ("CREATE_REPLICATION_SLOT s LOGICAL pgoutput USE_SNAPSHOT", "55000", "REPEATABLE"),
            ('CREATE_REPLICATION_SLOT "S" LOGICAL pgoutput', "42602", "invalid"),
            ("CREATE_REPLICATION_SLOT s LOGICAL pgoutput (", "42601", "end of input"),
            ("DROP_REPLICATION_SLOT s", "42704", "does not exist"),
            ("IDENTIFY_SYSTEM 'x", "42601", "syntax"),
            ("IDENTIFY_SYSTEM" + " " * 40_000, "54000", "too long"),
            ("START_REPLICATION 0/0", "0A000", "physical"),
            (f"{START}, binary 'true')", "0A000", "binary"),
            (f"{START}, origin 'none')", "0A000", "origin"),
            (f"{START}, colour)", "22023", "colour"),
            (f"{START})", "42704", "does not exist"),
            ("CREATE PUBLICATION p FOR TABLE t (k)", "0A000", "column list"),
            ("CREATE PUBLICATION p FOR TABLE t WHERE (k > 0)", "0A000", "row filter"),
            ("COMMENT ON PUBLICATION p IS ''", "0A000", "PUBLICATION"),
            (CREATE_SLOT.replace(")", ", true)"), "0A000", "temporary"),
            ("SELECT pg_drop_replication_slot(NULL)", "22023", "null"),
            ("SELECT pg_logical_slot_get_binary_changes('s', NULL, 1)", "0A000", "binary_changes"),
            ("SELECT FROM pg_logical_slot_get_binary_changes('s', NULL, 1)", "42704", "not exist"),
            ("SET max_slot_wal_keep_size = 1", "55P02", "cluster"),
        ]:
            with pytest.raises(psycopg.Error, match=words) as refused:
                db.execute(command)
            assert refused.value.sqlstate == sqlstate, command
        assert db.execute("IDENTIFY_SYSTEM;").fetchone()[1::2] == (1, database.name)
    with pytest.raises(psycopg.OperationalError, match="physical replication is not supported"):
        psycopg.connect(database.url, replication="true")


def test_slots_need_the_replication_attribute(database, db):
    db.execute("CREATE ROLE consumer LOGIN IN ROLE pg_read_all_data, pg_write_all_data")
    try:
        with pytest.raises(psycopg.OperationalError, match="replication role"):
            replication(database, user="consumer")
        for call in (CREATE_SLOT, "SELECT pg_drop_replication_slot('s')"):
            with pytest.raises(errors.InsufficientPrivilege):
                db.execute(f"SET LOCAL ROLE consumer; {call}")
        db.execute("ALTER ROLE consumer REPLICATION")
        with replication(database, user="consumer") as own:
            assert own.execute("IDENTIFY_SYSTEM").rowcount == 1
    finally:
        db.execute("DROP ROLE consumer")


@pytest.mark.slow
def test_a_stream_resumes_at_any_position_with_the_same_distinct_lsns(database, db, node):
    publish(db)
    with decoder_held(node):
        for first, last in ((1, 2), (3, 300), (301, 301), (302, 302)):
            db.execute(FILL.format(first, last))
    with Stream(database) as stream:
        found = [(it.payload[:1], it.lsn) for it in stream.messages()]
    lsns = [lsn for tag, lsn in found if tag in b"IC"]
    ends = [lsn for tag, lsn in found if tag == b"C"]
    assert all(later > earlier + 1 for earlier, later in pairwise(lsns))
    assert ends[-1] == end_lsn(db)

    # A position inside a transaction repeats all of it.
    with Stream(database, start=lsns[200]) as stream:
        assert [it.lsn for it in stream.messages() if it.payload[:1] in b"IC"] == lsns[3:]
        stream.confirm(lsns[200])
    assert keys(database) == [*range(3, 303)]
    assert parse_lsn(slot(db).confirmed_flush_lsn) == lsns[200]
    db.execute("SELECT pg_replication_slot_advance('s', %s)", [format_lsn(ends[2] + 1)])
    assert keys(database) == [302]
    with pytest.raises(psycopg.Error, match="is ahead of"):
        Stream(database, start=ends[-1] + 2)


@pytest.mark.slow
def test_neither_a_keepalive_nor_a_confirmation_passes_an_unsent_commit(database, db):
    publish(db)
    with Stream(database) as stream:
        for n in range(10):
            db.execute(FILL.format(200 * n, 200 * n + 199))
            stream.confirm(0)
            # The reading ends at the first message or keepalive that reaches the log's end.
            assert len(stream.changes()) == 200
        stream.confirm(1 << 60)
    assert keys(database) == []
    db.execute(FILL.format(-1, -1))
    assert keys(database) == [-1]


@pytest.mark.slow
def test_a_slot_has_one_consumer_and_one_database(database, db, node):
    publish(db)
    with pytest.raises(errors.DuplicateObject):
        db.execute(CREATE_SLOT)
    with fresh_database(node.pg.port, "beside") as other, other.connect() as beside:
        beside.execute(SCHEMA)
        beside.execute(CREATE_SLOT.replace("'s'", "'beside'"))
        beside.execute(FILL.format(2, 2))
        db.execute(FILL.format(1, 1))
        with pytest.raises(psycopg.Error, match="not created in this database"):
            Stream(other)
        assert keys(database) == [1]
    assert slot(db, "beside") is None

    with Stream(database) as stream:
        pid = stream.pid
        assert slot(db).active_pid == pid
        assert db.execute("SELECT pid, usename FROM pg_stat_replication").fetchall() == [
            (pid, "postgres")
        ]
        with pytest.raises(psycopg.Error, match=f"is active for PID {pid}"):
            Stream(database)
        with session(node) as outside, pytest.raises(errors.ObjectInUse, match="slot"):
            outside.execute(f"DROP DATABASE {database.name} WITH (FORCE)")
        db.execute("SELECT pg_cancel_backend(%s)", [pid])
        wait_until(node, "the slot is free", lambda: not slot(db).active)
    assert db.execute("SELECT total_txns > 0 FROM pg_stat_replication_slots").fetchall() == [
        (True,)
    ]


@pytest.mark.slow
def test_a_snapshot_is_imported_on_any_node_and_the_stream_continues_it(shared_cluster):
    first, *others = shared_cluster.nodes
    with publishing(first.pg.port, first) as database, database.connect() as db:
        db.execute(SCHEMA)
        db.execute("SELECT create_distributed_table('t', 'k', shard_count => 4)")
        db.execute(FILL.format(1, 9))
        with replication(database) as creator:
            create = "CREATE_REPLICATION_SLOT s LOGICAL pgoutput EXPORT_SNAPSHOT"
            snapshot = creator.execute(create).fetchone()[2]
            begin = f"BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'"
            db.execute(FILL.format(10, 19))
            for node in others:
                elsewhere = replace(database, port=node.pg.port)
                with elsewhere.connect() as reader:
                    reader.execute(begin)
                    assert reader.execute("SELECT count(*) FROM t").fetchone() == (9,)
                    received = reader.execute("SELECT pg_last_wal_receive_lsn()").fetchone()
                    assert parse_lsn(*received) == end_lsn(db)
                assert sorted(keys(elsewhere)) == [*range(10, 20)]
            creator.execute("CREATE_REPLICATION_SLOT brief TEMPORARY LOGICAL pgoutput")
            assert slot(db, "brief").temporary
            with database.connect() as late, pytest.raises(errors.InvalidParameterValue):
                late.execute(begin)
        wait_until(first, "the temporary slot is gone", lambda: not slot(db, "brief"))


@pytest.mark.slow
def test_a_stalled_consumer_loses_its_slot_and_no_other(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        [node] = cluster.nodes
        database = Database(node.pg.port, "postgres")
        db.execute("ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'")
        publish(db)
        db.execute(CREATE_SLOT.replace("'s'", "'kept'"))
        with Stream(database) as stalled:
            db.execute(FILL.format(1, 700))
            db.execute("SELECT pg_replication_slot_advance('kept', 'FFFF/0')")
            assert 0 < slot(db).safe_wal_size < 400_000
            assert "slot s is far behind" in str(fetch(node, "/ui/"))
            db.execute(FILL.format(701, 1400))
            wait_until(node, "the stream ends", lambda: not slot(db).active)
            db.execute(FILL.format(1401, 1401))
            with pytest.raises(psycopg.Error, match="exceeded the maximum reserved size"):
                stalled.read()
        assert (slot(db).wal_status, slot(db).restart_lsn) == ("lost", None)
        listing = quoted_in("A replication slot is behind or lost", "SELECT slot_name")
        assert ("s", False, "lost", None) in db.execute(listing).fetchall()
        assert keys(database, name="kept") == [*range(701, 1402)]
        assert 'slot="s",state="lost"} 1' in str(fetch(node, "/metrics"))
        assert "slot s is lost" in str(fetch(node, "/ui/"))
        assert "kept" in str(fetch(node, "/ui/replication"))

        assert stored(node, JOURNAL_CHUNKS)
        db.execute("SELECT pg_replication_slot_advance('kept', 'FFFF/0')")
        wait_until(node, "the journal is trimmed", lambda: not stored(node, JOURNAL_CHUNKS))
        assert holds(node)
        db.execute("SELECT pg_drop_replication_slot('kept')")
        wait_until(node, "nothing is retained", lambda: not holds(node))


@pytest.mark.slow
def test_a_restore_keeps_publications_and_loses_slots(tmp_path):
    with running_cluster(tmp_path / "old", nodes=1) as cluster, session(cluster.nodes[0]) as db:
        publish(db)
        db.execute(FILL.format(1, 1))
        end_lsn(db)
        back_up(cluster.nodes[0], tmp_path / "backup")
    with restored(tmp_path / "backup", tmp_path / "new") as new, session(new.nodes[0]) as db:
        database = Database(new.nodes[0].pg.port, "postgres")
        assert "ALTER PUBLICATION p ADD TABLE ONLY public.t" in str(pg_tools.dump(database))
        with pytest.raises(psycopg.Error, match="the cluster has been restored"):
            Stream(database)
        db.execute("SELECT pg_drop_replication_slot('s')")
        db.execute(CREATE_SLOT)
        db.execute(FILL.format(2, 2))
        assert keys(database) == [2]


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_a_gap_in_the_row_versions_loses_the_slots(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        [node] = cluster.nodes
        publish(db)
        with decoder_held(node), Source(Admin(node.admin)) as feed:
            db.execute(FILL.format(1, 1))
            after = feed.now()

            def has_gap():
                time.sleep(1)
                feed.release("replication slots")
                try:
                    feed.window(["t"], after)
                except Gap:
                    return True
                return False

            wait_until(node, "the versions are gone", has_gap, seconds=300)
        wait_until(node, "the slot is lost", lambda: slot(db).wal_status == "lost")
        assert "replication_slot_lost s: its changes are gone" in node.log.read_text()


@pytest.mark.slow
def test_a_consumer_that_pauses_keeps_its_stream(database, db):
    publish(db)
    with Stream(database) as stream:
        db.execute(FILL.format(1, 30_000))
        end = format_lsn(end_lsn(db))
        time.sleep(LEASE_S + 2)
        assert db.execute("SELECT sent_lsn < %s FROM pg_stat_replication", [end]).fetchone()[0]
        assert len(stream.changes()) == 30_000


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_a_node_without_a_quorum_ends_its_streams(tmp_path):
    with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
        publish(db)
        with Stream(Database(cluster.nodes[0].pg.port, "postgres")) as stream:
            for node in cluster.nodes[1:]:
                node.kill()
            with pytest.raises(errors.CannotConnectNow):
                list(stream.messages(end=1 << 60))


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_messages_are_removed_without_any_slot(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        [node] = cluster.nodes
        db.execute("SELECT pg_logical_emit_message(true, 'a', 'b')")
        assert stored(node, LOGICAL_MESSAGES)

        def is_empty():
            time.sleep(1)
            return not stored(node, LOGICAL_MESSAGES)

        wait_until(node, "the message is gone", is_empty, seconds=300)


@pytest.mark.parametrize("actions", ["insert", "update, truncate", "insert, delete"])
def test_publishing_only_some_kinds_of_row_changes_is_refused(db, actions):
    db.execute(SCHEMA)
    for statement in ("CREATE PUBLICATION q WITH", "ALTER PUBLICATION p SET"):
        with pytest.raises(errors.FeatureNotSupported, match="only some of insert"):
            db.execute(f"{statement} (publish = '{actions}')")


@pytest.mark.slow
def test_the_address_of_a_consumer_is_not_shown(database, db):
    publish(db)
    with Stream(database):
        shown = db.execute("SELECT client_addr, client_port FROM pg_stat_replication")
        assert shown.fetchall() == [(None, None)]


@pytest.mark.slow
def test_a_row_with_too_much_text_loses_only_the_slots_of_its_database(database, db, node):
    publish(db)
    with fresh_database(node.pg.port, "beside") as other, other.connect() as beside:
        beside.execute("CREATE TABLE huge (v numeric[]); CREATE PUBLICATION p FOR TABLE huge")
        beside.execute(CREATE_SLOT.replace("'s'", "'beside'"))
        beside.execute("INSERT INTO huge SELECT array_agg(1e100000) FROM generate_series(1, 3500)")
        db.execute(FILL.format(1, 1))
        wait_until(node, "the loss", lambda: slot(db, "beside").wal_status == "lost", seconds=200)
        with pytest.raises(psycopg.Error, match='a row of table "huge" cannot be sent'):
            Stream(other, name="beside")
        assert keys(database) == [1]


@pytest.mark.slow
def test_the_position_rises_across_a_time_without_slots(database, db):
    publish(db)
    drop = "SELECT pg_drop_replication_slot('s')"
    lsns = [end_lsn(db)]
    for statement in (FILL.format(1, 1), drop, FILL.format(2, 2), CREATE_SLOT, FILL.format(3, 3)):
        db.execute(statement)
        lsns.append(end_lsn(db))
    assert lsns == sorted(set(lsns))
    assert keys(database) == [3]


def test_a_session_is_warned_once_that_messages_have_no_position(db):
    notices = []
    db.add_notice_handler(lambda it: notices.append((it.severity, it.message_primary)))
    for _ in range(2):
        assert db.execute("SELECT pg_logical_emit_message(true, 'a', 'b')").fetchone() == (None,)
    [(severity, message)] = notices
    assert severity == "WARNING"
    assert "pg_logical_emit_message() returns NULL" in message


def read_by_sql(db, verb, limits="NULL, NULL", name="s"):
    """Return the kinds of the messages, and the rows."""
    arguments = f"'{name}', {limits}, 'proto_version', '1', 'publication_names', 'p'"
    rows = db.execute(f"SELECT * FROM pg_logical_slot_{verb}_changes({arguments})").fetchall()
    return "".join(chr(data[0]) for _, _, data in rows), rows


def test_sql_reads_and_copies_a_slot_as_in_postgresql(database):
    with postgres(wal_level="logical") as port:
        for server in (Database(port, "postgres"), database):
            with server.connect() as db:
                publish(db)
                for key in (1, 2, 3):
                    db.execute(FILL.format(10 * key, 10 * key + 1))
                kinds, rows = read_by_sql(db, "peek_binary")
                assert kinds == "BRIICBIICBIIC"
                assert len({xid for _, xid, _ in rows}) == 3
                assert read_by_sql(db, "get_binary", "NULL, 2")[1] == rows[:5]

                db.execute("SELECT pg_copy_logical_replication_slot('s', 'twin')")
                assert read_by_sql(db, "get_binary", f"'{rows[8][0]}', NULL")[0] == "BRIIC"
                assert read_by_sql(db, "get_binary")[1][-3:] == rows[-3:]
                assert read_by_sql(db, "get_binary")[0] == ""
                assert read_by_sql(db, "get_binary", name="twin")[0] == "BRIICBIIC"

                with pytest.raises(errors.FeatureNotSupported):
                    read_by_sql(db, "get")
                with pytest.raises(errors.DuplicateObject):
                    db.execute("SELECT pg_copy_logical_replication_slot('s', 'twin')")
                db.execute("SET ROLE pg_monitor")
                with pytest.raises(errors.InsufficientPrivilege):
                    read_by_sql(db, "peek_binary")


@pytest.mark.slow
def test_a_refused_read_by_sql_consumes_nothing(database):
    with database.connect() as db:
        publish(db)
        db.execute(FILL.format(0, 0))
        db.execute("INSERT INTO t SELECT k, repeat('x', 1 << 20) FROM generate_series(1, 33) k")
        with pytest.raises(errors.ProgramLimitExceeded):
            read_by_sql(db, "get_binary")
        call = "FROM pg_logical_slot_get_binary_changes('s', NULL, 1, 'proto_version')"
        with pytest.raises(errors.InvalidParameterValue):
            db.execute(f"SELECT {call}")
        with pytest.raises(errors.FeatureNotSupported):
            db.execute(f"DO $$ BEGIN PERFORM {call}; END $$")
        assert read_by_sql(db, "get_binary", "NULL, 1")[0] == "BRIC"
