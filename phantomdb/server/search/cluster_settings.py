"""The settings of `_cluster/settings`. They are stored with the templates, as one row."""

import math
from contextlib import suppress

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.indexes.settings import flattened
from phantomdb.server.search.indexes.template_store import TemplateStore
from phantomdb.server.search.indexes.templates import SETTINGS, Templates

_HIDES_DISTRIBUTION = "compatibility.hide_distribution"
_POLL_INTERVAL = "indices.lifecycle.poll_interval"
DEFAULTS = {_HIDES_DISTRIBUTION: "false", _POLL_INTERVAL: "10m"}
#: For how long a node uses its copy, and how long it waits for a new one.
_COPY_S = 5.0
_READ_S = 1.0
_ROW = "persistent"


def read_changes(given: object) -> dict[str, str | None]:
    """Return the settings of a request. `None` resets one to its default."""
    changes: dict[str, str | None] = {}
    for name, value in flattened(given):
        if name not in DEFAULTS:
            raise illegal(f"unknown or unsupported setting [{values.shown(name)}]")
        if value is None:
            changes[name] = None
        elif name == _POLL_INTERVAL:
            values.duration_ms(value, name)
            changes[name] = values.text(value, name)
        else:
            changes[name] = values.choice(value, name, ("true", "false"))
    return changes


class ClusterSettings:
    """A node's copy of the settings."""

    def __init__(self, store: TemplateStore) -> None:
        self._store = store
        self._copy: dict[str, str] = {}
        self._read_at = -math.inf

    async def load(self) -> dict[str, str]:
        """Return the settings that were made. Raises `PhantomError`."""
        self._copy = await self._store.find(SETTINGS, _ROW) or {}
        return self._copy

    async def change(self, role: str, changes: dict[str, str | None]) -> None:
        """Store settings, with the privileges that templates need."""

        def edit(old: Templates) -> Templates:
            merged = old.by_kind[SETTINGS].get(_ROW, {}) | changes
            return old.with_entry(
                SETTINGS, _ROW, {name: value for name, value in merged.items() if value}
            )

        await self._store.change(role, edit)
        self._read_at = -math.inf

    async def hides_distribution(self) -> bool:
        """Whether `GET /` leaves out `distribution`, as Elasticsearch does."""
        return await self._value(_HIDES_DISTRIBUTION) == "true"

    async def poll_interval_s(self) -> float:
        """Return the interval at which lifecycle policies are applied."""
        return values.duration_ms(await self._value(_POLL_INTERVAL), _POLL_INTERVAL) / 1_000

    async def _value(self, name: str) -> str:
        """Return a recent value, or the last known one while there is no majority."""
        if trio.current_time() >= self._read_at + _COPY_S:
            with trio.move_on_after(_READ_S), suppress(PhantomError):
                await self.load()
            self._read_at = trio.current_time()
        return self._copy.get(name, DEFAULTS[name])
