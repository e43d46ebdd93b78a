"""Transfers written as a function keep their sums and their audit rows while nodes are killed."""

import random
from functools import partial

import pytest
from kit.cluster.nodes import running_cluster, session
from kit.sharding.spread import distribute, wait_spread
from kit.transactions.bank import SHARDS, Books, Tellers, audit, changes, open_bank
from kit.transactions.steady import settled

ROUTINES = """
    CREATE OR REPLACE FUNCTION transfer(number int, source int, target int, amount int)
    RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
        UPDATE accounts SET balance = balance - amount, last = number WHERE id = source;
        BEGIN
            UPDATE accounts SET balance = 0, last = number WHERE id = target;
            RAISE 'this write and its audit row are undone';
        EXCEPTION WHEN raise_exception THEN
            UPDATE accounts SET balance = balance + amount, last = number WHERE id = target;
        END;
        INSERT INTO transfers VALUES (number);
    END $$;
    CREATE OR REPLACE FUNCTION record_change() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO movements VALUES (NEW.last, NEW.id, NEW.balance - OLD.balance);
        RETURN NULL;
    END $$;
    CREATE OR REPLACE TRIGGER record_change AFTER UPDATE OF balance ON accounts
    FOR EACH ROW EXECUTE FUNCTION record_change()
"""


class Callers(Tellers):
    def _transfer(self, db, number, level):
        (source, _), (target, amount) = changes(number)
        db.execute(f"SET default_transaction_isolation = '{level}'")
        db.execute("SELECT transfer($1, $2, $3, $4)", (number, source, target, amount))


def install(cluster):
    with session(cluster.nodes[0]) as db:
        for sql in (
            "ALTER TABLE accounts ADD COLUMN IF NOT EXISTS last int",
            # Without a key, a trigger that fired twice leaves two rows.
            "CREATE TABLE IF NOT EXISTS movements (number int NOT NULL, account int, change int)",
            ROUTINES,
        ):
            settled(partial(db.execute, sql))
        distribute(db, "movements", "number", shards=SHARDS)


def audit_movements(node):
    with session(node) as db:
        numbers = settled(partial(db.execute, "SELECT number FROM transfers")).fetchall()
        movements = settled(partial(db.execute, "SELECT * FROM movements")).fetchall()
    assert sorted(movements) == sorted((n, *it) for (n,) in numbers for it in changes(n))


@pytest.mark.timeout(900)
def test_each_committed_transfer_is_whole_and_audited_once(tmp_path):
    draw, books = random.Random(1), Books()
    with running_cluster(tmp_path) as cluster:
        open_bank(cluster)
        install(cluster)
        for count in (1, 1, 3, 1):
            victims = draw.sample(cluster.nodes, count)
            survivors = [node for node in cluster.nodes if node not in victims]
            with Callers(cluster, books):
                books.wait_for(10, through=cluster.nodes)
                for node in victims:
                    node.kill()
                if survivors:
                    books.wait_for(10, through=survivors)
            for node in victims:
                node.start()
            for node in victims:
                node.wait_ready()
            audit(cluster.nodes, books)
            audit_movements(victims[0])
            wait_spread(cluster)
