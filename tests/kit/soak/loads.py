"""The soak test's clients of the cache, of search and of sagas. `kit.bank` has those of SQL.

Each load takes numbered steps through drawn nodes, and checks every answer. A step that fails as a
fault allows is unknown: it may take effect at any later time, but at most once. `audit` compares
the whole state once the cluster is well.
"""

import http.client
import random
import threading
from collections import defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial

import redis
from kit.applications import dsn_of, eventually
from kit.cluster import session
from kit.resp import client
from kit.search import ids, send, wait_green
from kit.soak.orders import order
from kit.steady import settled

import phantomdb

_PAUSE_S = 0.02
#: The errors with which the Redis listener reports a fault.
_UNAVAILABLE = ("UNKNOWN", "CLUSTERDOWN", "READONLY", "TRYAGAIN", "LOADING")


class Load:
    """One client and its acknowledged steps. Subclasses define `audit`, and `step` or `run`."""

    name: str

    def __init__(self) -> None:
        self.tried = 0
        self.acknowledged: set[int] = set()

    def step(self, number: int, writer, reader) -> None:
        """Write through one node, and check the result through another."""
        raise NotImplementedError

    def audit(self, nodes: Sequence) -> None:
        """Compare the stored state with the acknowledged steps."""
        raise NotImplementedError

    def run(self, nodes: Sequence, draw: random.Random, stop: threading.Event) -> None:
        while not stop.wait(_PAUSE_S):
            self.tried += 1
            self.step(self.tried, *draw.sample(nodes, 2))


class CacheLoad(Load):
    """Each MULTI adds its number to a set, and increments two counters."""

    name = "cache"
    _COUNTERS = ("soak:left", "soak:right")

    def run(self, nodes, draw, stop):
        with ExitStack() as stack:
            super().run([stack.enter_context(client(node)) for node in nodes], draw, stop)

    def step(self, number, writer, reader):
        left, right = self._COUNTERS
        try:
            replies = writer.pipeline().sadd("soak:set", number).incr(left).incr(right).execute()
            self.acknowledged.add(number)
            assert replies == [1, replies[1], replies[1]], f"MULTI {number} gave {replies}"
            counts = [int(it) for it in reader.mget(left, right)]
            assert counts[0] == counts[1], f"MGET shows half of a MULTI: {counts}"
            assert len(self.acknowledged) <= replies[1] <= counts[0] <= number, (replies, counts)
        except (redis.ConnectionError, redis.TimeoutError, redis.ReadOnlyError):
            pass
        except (redis.exceptions.ClusterDownError, redis.exceptions.TryAgainError):
            pass
        except redis.ResponseError as error:
            assert any(code in str(error) for code in _UNAVAILABLE), error  # noqa: PT017

    def audit(self, nodes):
        for node in nodes:
            with client(node) as cache:
                members, counts = (
                    cache.pipeline().smembers("soak:set").mget(self._COUNTERS).execute()
                )
            numbers = set(map(int, members))
            assert not self.acknowledged - numbers, f"{node.name} has lost acknowledged commands"
            assert [int(it) for it in counts] == [len(numbers)] * 2, "a MULTI ran twice, or in part"


class SearchLoad(Load):
    """Each document must be found through another node as soon as it is acknowledged."""

    name = "search"

    def __init__(self, node) -> None:
        super().__init__()
        self._audited = 0
        mappings = {"properties": {"n": {"type": "long"}, "title": {"type": "text"}}}
        body = {"settings": {"number_of_shards": 3, "number_of_replicas": 2}, "mappings": mappings}
        assert send(node.search, "PUT", "/soak", body)[0] == 200

    def step(self, number, writer, reader):
        try:
            document = {"n": number, "title": f"order w{number}"}
            status, reply = send(writer.search, "PUT", f"/soak/_doc/{number}", document)
            assert status in (201, 503, 504), reply
            if status != 201:
                return
            self.acknowledged.add(number)
            query = {"query": {"match": {"title": f"w{number}"}}}
            status, reply = send(reader.search, "POST", "/soak/_search", query)
        except (OSError, http.client.HTTPException):
            return
        assert status in (200, 503, 504), reply
        if status == 200 and not reply["_shards"]["failed"] and not reply["timed_out"]:
            assert ids(reply) == [str(number)], f"{reader.name} misses document {number}: {reply}"

    def audit(self, nodes):
        wait_green(nodes[0], "soak")
        recent = {"query": {"range": {"n": {"gt": self._audited}}}, "size": 10_000}
        for node in nodes:
            found = list(map(int, ids(send(node.search, "POST", "/soak/_search", recent)[1])))
            lost = {it for it in self.acknowledged if it > self._audited} - set(found)
            assert not lost, f"{node.name} has lost documents {sorted(lost)}"
            assert len(found) == len(set(found)), f"{node.name} has documents twice"
            count = send(node.search, "GET", "/soak/_count")[1]["count"]
            assert len(self.acknowledged) <= count <= self.tried
        self._audited = self.tried


class SagaLoad(Load):
    """Each saga must end as its number says, with each of its effects once."""

    name = "sagas"

    def __init__(self, node) -> None:
        super().__init__()
        with session(node) as db:
            settled(partial(db.execute, "CREATE TABLE IF NOT EXISTS effects (n int, effect text)"))

    def run(self, nodes, draw, stop):
        with phantomdb.connect(dsn_of(draw.sample(nodes, len(nodes)))) as db:
            while not stop.wait(5 * _PAUSE_S):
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


@contextmanager
def running_loads(loads: Sequence[Load], nodes: Sequence, draw: random.Random) -> Iterator[None]:
    """Run each load on a thread. Before and after the block, each must have a step acknowledged."""
    stop, threads = threading.Event(), ThreadPoolExecutor(len(loads))
    runs = [threads.submit(it.run, nodes, random.Random(draw.random()), stop) for it in loads]

    def wait_for_each() -> None:
        for load, run in zip(loads, runs, strict=True):
            count = len(load.acknowledged)
            eventually(lambda it=load, n=count, run=run: run.done() or len(it.acknowledged) > n, 90)
            if run.done():
                run.result()

    try:
        wait_for_each()
        yield
        wait_for_each()
    finally:
        stop.set()
        threads.shutdown(wait=False)
    for run in runs:
        run.result(90)
