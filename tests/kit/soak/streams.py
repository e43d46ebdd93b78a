"""The soak test's producer and consumer of a Redis stream."""

from kit.redis.resp import client
from kit.soak.cache import RedisLoad

STREAM, GROUP, HANDLED = "soak:stream", "workers", "soak:handled"


def _position(entry_id: str) -> tuple[int, ...]:
    return tuple(map(int, entry_id.split("-")))


class StreamLoad(RedisLoad):
    """Each step adds an entry, and a group reads it through another node.

    One MULTI acknowledges an entry and counts it as handled. Every fifth entry stays pending.
    """

    name = "entries"
    pause_s = 0.1

    def __init__(self, node) -> None:
        super().__init__()
        self._ids: dict[int, str] = {}
        self._delivered: set[str] = set()
        self._handled: set[str] = set()
        self._newest = self._audited = "0-0"
        self._audited_count = 0
        with client(node) as cache:
            cache.xgroup_create(STREAM, GROUP, mkstream=True)

    def step(self, number, writer, reader):
        added = writer.xadd(STREAM, {"n": number})
        assert _position(added) > _position(self._newest), f"{added} follows {self._newest}"
        self._ids[number] = self._newest = added
        self.acknowledged.add(number)
        assert reader.xrange(STREAM, added, added) == [(added, {"n": str(number)})]
        for _, entries in reader.xreadgroup(GROUP, "worker", {STREAM: ">"}):
            for entry_id, fields in entries:
                assert entry_id not in self._delivered, f"entry {entry_id} was delivered twice"
                self._delivered.add(entry_id)
                if int(fields["n"]) % 5:
                    handle = writer.pipeline().xack(STREAM, GROUP, entry_id)
                    assert handle.hincrby(HANDLED, entry_id).execute() == [1, 1]
                    self._handled.add(entry_id)

    def audit(self, nodes):
        """Check the entries since the last audit, and the number of all."""
        for node in nodes:
            with client(node, decode_responses=True) as cache:
                entries = self._audit_entries(cache)
                self._audit_group(cache, entries)
        self._audited = entries[-1]
        self._audited_count += len(entries)
        self._ids = {n: it for n, it in self._ids.items() if it not in entries}

    def _audit_entries(self, cache) -> list[str]:
        entries, length = (
            cache.pipeline().xrange(STREAM, f"({self._audited}").xlen(STREAM).execute()
        )
        found = {int(fields["n"]): entry_id for entry_id, fields in entries}
        assert len(found) == len(entries), "an XADD ran twice"
        assert not (lost := self._ids.items() - found.items()), f"lost entries: {sorted(lost)}"
        assert length == self._audited_count + len(entries), "the stream has a wrong length"
        return list(found.values())

    def _audit_group(self, cache, entries: list[str]) -> None:
        reads = cache.pipeline().xinfo_groups(STREAM).hmget(HANDLED, entries)
        reads.xpending_range(STREAM, GROUP, entries[0], entries[-1], len(entries))
        [group], counts, pending = reads.execute()
        deliveries = {it["message_id"]: it["times_delivered"] for it in pending}
        for entry_id, count in zip(entries, counts, strict=True):
            state = deliveries.get(entry_id, 0), int(count or 0)
            allowed = {(0, 1)} if entry_id in self._handled else {(0, 1), (1, 0)}
            if _position(entry_id) > _position(group["last-delivered-id"]):
                allowed = set() if entry_id in self._delivered else {(0, 0)}
            assert state in allowed, f"entry {entry_id} is (pending, handled) {state} times"
