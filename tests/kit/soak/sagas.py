"""The soak test's client that starts sagas. `kit.soak.orders` has their steps."""

from collections import defaultdict
from functools import partial

from kit.clients.applications import dsn_of, eventually
from kit.cluster.nodes import session
from kit.soak.loads import Load
from kit.soak.orders import order
from kit.transactions.steady import settled

import phantomdb


class SagaLoad(Load):
    """Each saga must end as its number says, with each of its effects once."""

    name = "sagas"
    pause_s = 0.1

    def __init__(self, node) -> None:
        super().__init__()
        with session(node) as db:
            settled(partial(db.execute, "CREATE TABLE IF NOT EXISTS effects (n int, effect text)"))

    def run(self, nodes, draw, stop):
        with phantomdb.connect(dsn_of(draw.sample(nodes, len(nodes)))) as db:
            while not stop.wait(self.pause_s):
                self.tried += 1
                # The client retries through faults, so every start must succeed.
                db.sagas.start(order, self.tried, key=str(self.tried))
                self.acknowledged.add(self.tried)

    def audit(self, nodes):
        with session(nodes[0]) as db:

            def rows(query):
                return settled(partial(db.execute, query)).fetchall()

            states = "SELECT key::int, state FROM phantom_saga.saga"
            eventually(lambda: not rows(f"{states} WHERE wake_at IS NOT NULL LIMIT 1"), 120)
            ended, effects = dict(rows(states)), defaultdict(list)
            for number, effect in rows("SELECT n, effect FROM effects ORDER BY effect"):
                effects[number].append(effect)
        assert ended.keys() == self.acknowledged == effects.keys()
        for number, state in ended.items():
            done, undone = ("done", "reserved", "shipped"), ("compensated", "released", "reserved")
            assert (state, *effects[number]) == (done if number % 3 else undone), f"saga {number}"
