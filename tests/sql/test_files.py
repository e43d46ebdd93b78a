"""Each statement in this folder's SQL files has the same answer on PostgreSQL 15 and PhantomDB."""

import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from kit.clients.frontend import Frontend
from kit.cluster.cold import cold_node
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, SYSTEM_GROUP, leader_of, running_cluster
from kit.harness.marks import slow_except
from kit.sharding.rebalancing import local_groups
from kit.sharding.rebalancing import run as run_command
from kit.sql.databases import fresh_database
from kit.sql.disguises import DISGUISES, ColdCache, Disguise, pinned_differences
from kit.sql.distributing import Distributor, Splitter, exceptions
from kit.sql.postgres import postgres
from kit.sql.sqlfile import brief, compare, differences, statements

from phantomdb.tools.processes import Cluster, NodeProcess

HERE = Path(__file__).parent
FILES = sorted(path.name for path in HERE.glob("*.sql"))
#: The files that run through a node without shards with every change.
QUICK = {"change.sql"}
QUICK_IN_DISGUISE = {"change.sql", "merge.sql", "with_writes.sql"}
#: The files that run in the binary format with every change. They cover most types.
QUICK_IN_BINARY = {
    "arrays.sql",
    "bytes.sql",
    "change.sql",
    "composites.sql",
    "cursors.sql",
    "enums.sql",
    "expressions.sql",
    "json.sql",
    "ranges.sql",
    "reals.sql",
    "select.sql",
    "times.sql",
}
QUICK_WHEN_DISTRIBUTED = QUICK_IN_DISGUISE | {
    "aggregates.sql",
    "alter.sql",
    "cursors.sql",
    "foreign_keys.sql",
    "frames.sql",
    "guarded_subqueries.sql",
    "indexes.sql",
    "insert.sql",
    "invariant_subqueries.sql",
    "joins.sql",
    "partition_choice.sql",
    "pauses.sql",
    "recursive.sql",
    "row_security.sql",
    "select.sql",
    "subqueries.sql",
    "subquery_errors.sql",
    "transactions.sql",
    "triggers_after.sql",
    "triggers_before.sql",
    "views.sql",
    "windows.sql",
}
QUICK_WHEN_COLD = {"merge.sql"}
INITCAP = ("SELECT initcap(", "0A000 initcap under an ICU collation is not supported")
#: The statements that differ under an ICU collation, by their first words, with their answers.
IN_ENGLISH = {
    "words.sql": INITCAP,
    "functions.sql": INITCAP,
}
PARTITIONED = HERE / "partitioned.toml"
DIFFERENCES = HERE / "differences.toml"
UNDISTRIBUTED = HERE / "undistributed.toml"
_TABLE = re.compile(r'\bCREATE TABLE (?:IF NOT EXISTS )?("[^"]+"|[\w.]+)', re.IGNORECASE)

_LISTS_ROLES = re.compile(r"\bpg_(roles|user|authid|auth_members|group|shadow)\b")


@pytest.fixture
def file_node(name: str, node: NodeProcess, tmp_path: Path) -> Iterator[NodeProcess]:
    """Give the shared node, or a new one to a file that would list the roles of other tests."""
    if not _LISTS_ROLES.search((HERE / name).read_text()):
        yield node
        return
    with running_cluster(tmp_path, nodes=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def file_oracle(name: str, oracle: int) -> Iterator[int]:
    """Give the peer of `file_node`: a new node lacks what other tests left on the shared one."""
    if not _LISTS_ROLES.search((HERE / name).read_text()):
        yield oracle
        return
    with postgres() as port:
        yield port


def run_file(name, protocol, wanted, found, *, spread=None, disguise=Disguise, pinned=()):
    """Run a file on both servers, and fail with all differences. Return `Disguise.counts`.

    `spread` is the class that distributes its tables.
    `pinned` has the statements that must differ under the disguise, each with its answer.
    """
    path = HERE / name
    sessions = [disguise(frontend, path.read_text()) for frontend in (wanted, found)]
    meant = differences(DIFFERENCES)
    distributor = spread and spread(found, exceptions(UNDISTRIBUTED).get(name, {}))
    wrong = []
    unseen = set(pinned)
    tables: set[str] = set()
    try:
        for statement in statements(path):
            sql = statement.sql
            tables |= set(_TABLE.findall(sql))
            theirs, ours = (session.ask(sql, protocol) for session in sessions)
            differs = compare(theirs, ours, sql)
            if distributor and not ours.errors:
                wrong += [f"{name}:{statement.line}: {it}" for it in distributor.after(sql)]
            if sessions[1].shows_in(sql) or (sql in meant and disguise is not Disguise):
                for session in sessions:
                    session.counts["is not compared"] += 1
            elif sql in meant:
                answer = meant[sql]["answer"]
                if protocol == "simple" and brief(ours) != answer:
                    wrong.append(f"{name}:{statement.line}: {sql}\n  {brief(ours)}, not {answer}")
                elif not differs:
                    wrong.append(f"{name}:{statement.line}: {sql}\n  differs no more")
            elif differs and (sql, brief(ours)) in pinned:
                unseen.discard((sql, brief(ours)))
                sessions[1].counts["differs as pinned"] += 1
            elif differs:
                wrong.append("\n".join([f"{name}:{statement.line}: {sql}", *differs]))
    finally:
        for session in sessions:
            for table in sorted(tables):
                session.frontend.query(f"DROP TABLE IF EXISTS {table}")
            session.close()
    wrong += [f"{name}: {sql}\n  differs no more as pinned" for sql, _ in sorted(unseen)]
    if wrong:
        pytest.fail("\n".join([f"{len(wrong)} differ", *wrong]), pytrace=False)
    return sessions[1].counts


# "text" differs from "binary" only in the format of values, which "simple" covers.
@pytest.mark.parametrize(
    ("name", "protocol"),
    [
        pytest.param(name, protocol, marks=() if name in quick else pytest.mark.slow)
        for name in FILES
        for protocol, quick in {"simple": FILES, "text": (), "binary": QUICK_IN_BINARY}.items()
    ],
)
def test_a_statement_has_postgresqls_answer(
    file_oracle: int, file_node: NodeProcess, name: str, protocol: str
) -> None:
    with Frontend.connect(file_oracle) as wanted, Frontend.connect(file_node.pg.port) as found:
        run_file(name, protocol, wanted, found)


@pytest.mark.parametrize("disguise", DISGUISES)
@pytest.mark.parametrize("name", slow_except(FILES, QUICK_IN_DISGUISE))
def test_a_disguise_changes_no_answer(file_oracle, file_node, name, disguise, record_property):
    pinned = pinned_differences(PARTITIONED, name) if disguise == "partitions" else ()
    with Frontend.connect(file_oracle) as wanted, Frontend.connect(file_node.pg.port) as found:
        counts = run_file(
            name, "simple", wanted, found, disguise=DISGUISES[disguise], pinned=pinned
        )
    record_property("statements", dict(counts))


@pytest.mark.parametrize("name", slow_except(FILES, QUICK_WHEN_COLD))
def test_a_cold_cache_changes_no_answer(oracle, tmp_path, name, record_property):
    with (
        cold_node(tmp_path) as cold,
        Frontend.connect(oracle) as wanted,
        Frontend.connect(cold.node.pg.port) as found,
    ):
        counts = run_file(name, "simple", wanted, found, disguise=partial(ColdCache, cold))
    record_property("statements", dict(counts))


@pytest.mark.slow
def test_a_cold_node_finds_no_block_in_its_cache(tmp_path):
    lookup = "SELECT v FROM t WHERE k = 1;"
    with cold_node(tmp_path) as cold, Frontend.connect(cold.node.pg.port) as db:
        db.query("CREATE TABLE t (k int PRIMARY KEY, v int)")
        for earlier in ["INSERT INTO t VALUES (1, 1)", lookup * 5, "UPDATE t SET v = 1"]:
            assert not db.query(earlier).errors
            cold.evict()
            misses = cold.misses()
            assert db.query(lookup).values() == [("1",)]
            # The event loop misses the block, and then so does the worker that waits for the disk.
            assert cold.misses() - misses >= 2, earlier


@pytest.fixture(scope="module")
def follower(shared_cluster: Cluster) -> NodeProcess:
    """Give a node that leads no rows: it sends every statement to another."""
    leader = leader_of(shared_cluster, ROWS_GROUP)
    return next(node for node in shared_cluster.nodes if node is not leader)


@pytest.mark.slow
@pytest.mark.parametrize("name", FILES)
def test_a_follower_has_postgresqls_answer(oracle: int, follower: NodeProcess, name: str) -> None:
    with Frontend.connect(oracle) as wanted, Frontend.connect(follower.pg.port) as found:
        run_file(name, "simple", wanted, found)


@pytest.mark.parametrize("name", slow_except(FILES, QUICK_WHEN_DISTRIBUTED))
def test_distributed_tables_have_postgresqls_answer(
    file_oracle: int, file_node: NodeProcess, name: str
) -> None:
    with Frontend.connect(file_oracle) as wanted, Frontend.connect(file_node.pg.port) as found:
        run_file(name, "simple", wanted, found, spread=Distributor)


@pytest.mark.slow
@pytest.mark.parametrize("name", FILES)
def test_distributed_tables_on_three_nodes_have_postgresqls_answer(
    oracle: int, sharding_cluster: Cluster, name: str
) -> None:
    leader = leader_of(sharding_cluster, ROWS_GROUP)
    port = next(node for node in sharding_cluster.nodes if node is not leader).pg.port
    with Frontend.connect(oracle) as wanted, Frontend.connect(port) as found:
        run_file(name, "simple", wanted, found, spread=Distributor)


@pytest.mark.parametrize("name", slow_except(FILES, QUICK_IN_DISGUISE))
def test_tables_in_a_home_have_postgresqls_answer(file_oracle, file_node, name):
    with (
        fresh_database(file_oracle, "homed"),
        fresh_database(file_node.pg.port, "homed", has_home=True),
        Frontend.connect(file_oracle, database="homed") as wanted,
        Frontend.connect(file_node.pg.port, database="homed") as found,
    ):
        run_file(name, "simple", wanted, found)


@pytest.mark.parametrize("name", slow_except(FILES, {"languages.sql", "select.sql"}))
def test_a_database_with_a_language_has_postgresqls_answer(file_oracle, file_node, name):
    start, answer = IN_ENGLISH.get(name, ((), ""))
    pinned = [(it.sql, answer) for it in statements(HERE / name) if it.sql.startswith(start)]
    english = "TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'"
    with (
        fresh_database(file_oracle, "english", options=english),
        fresh_database(file_node.pg.port, "english", options=english),
        Frontend.connect(file_oracle, database="english") as wanted,
        Frontend.connect(file_node.pg.port, database="english") as found,
    ):
        run_file(name, "simple", wanted, found, pinned=pinned)


@pytest.mark.slow
@pytest.mark.parametrize("name", FILES)
def test_tables_with_split_shards_have_postgresqls_answer(file_oracle, file_node, name):
    with Frontend.connect(file_oracle) as wanted, Frontend.connect(file_node.pg.port) as found:
        run_file(name, "simple", wanted, found, spread=Splitter)


@pytest.fixture(scope="module")
def empty_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    """Run a cluster of two, and give the node that holds no shards."""
    with running_cluster(tmp_path_factory.mktemp("drained"), nodes=2) as cluster:
        drained = cluster.nodes[1]
        run_command(drained, "node", "drain", drained.name)
        yield drained
        assert local_groups(drained) == {SYSTEM_GROUP, ROWS_GROUP}
        assert metric(drained, "phantomdb_remote_shard_reads_total") > 0


@pytest.mark.parametrize("name", slow_except(FILES, QUICK))
def test_a_node_without_shards_has_postgresqls_answer(
    oracle: int, empty_node: NodeProcess, name: str
) -> None:
    with Frontend.connect(oracle) as wanted, Frontend.connect(empty_node.pg.port) as found:
        run_file(name, "simple", wanted, found, spread=Distributor)


def test_remote_shards_are_read_in_pages_under_a_transactions_own_writes(
    oracle: int, empty_node: NodeProcess
) -> None:
    script = [
        "BEGIN ISOLATION LEVEL REPEATABLE READ",
        "DELETE FROM paged WHERE k % 7 = 0 AND k < 3000",
        "UPDATE paged SET v = 'own' WHERE k % 500 = 1",
        "INSERT INTO paged VALUES (-1, 'first'), (9000, 'last')",
        "SELECT k, v FROM paged ORDER BY k",
        "SELECT k, v FROM paged WHERE k < 3500 ORDER BY k DESC",
        "SELECT count(*), sum(b.k) FROM paged a JOIN paged b ON b.k = a.k * 37 % 4001",
        "ROLLBACK",
    ]
    with Frontend.connect(oracle) as wanted, Frontend.connect(empty_node.pg.port) as found:
        for session in (wanted, found):
            session.query("CREATE TABLE paged (k int PRIMARY KEY, v text)")
            session.query(
                "INSERT INTO paged SELECT k, md5(k::text) FROM generate_series(1, 4000) k"
            )
        distribute = "SELECT create_distributed_table('paged', 'k', shard_count => 4)"
        assert not found.query(f"{distribute}; SET phantom.pushdown = off").errors
        for sql in [*script, "DROP TABLE paged"]:
            theirs, ours = wanted.query(sql), found.query(sql)
            assert (ours.errors, ours.rows) == ([], theirs.rows), sql


@pytest.mark.slow
def test_many_spans_of_remote_shards_take_few_round_trips(empty_node: NodeProcess) -> None:
    with fresh_database(empty_node.pg.port) as made, made.connect() as db:
        db.execute("CREATE TABLE lines (k int, n int, PRIMARY KEY (k, n))")
        db.execute("INSERT INTO lines SELECT n / 3, n % 3 FROM generate_series(0, 5999) n")
        db.execute("SELECT create_distributed_table('lines', 'k', shard_count => 4)")
        db.execute("SET phantom.pushdown = off")
        keys = list(range(0, 2000, 10))
        before = metric(empty_node, "phantomdb_remote_shard_reads_total")
        found = db.execute("SELECT count(*), sum(k) FROM lines WHERE k = ANY (%s)", [keys])
        assert found.fetchall() == [(3 * len(keys), 3 * sum(keys))]
        assert 0 < metric(empty_node, "phantomdb_remote_shard_reads_total") - before <= 4 * 4


def test_every_listed_undistributed_table_occurs_in_a_file() -> None:
    for name, tables in exceptions(UNDISTRIBUTED).items():
        assert tables.keys() <= set(_TABLE.findall((HERE / name).read_text())), name


def test_every_listed_difference_matches_a_statement() -> None:
    known = {s.sql for name in FILES for s in statements(HERE / name)}
    assert not differences(DIFFERENCES).keys() - known
