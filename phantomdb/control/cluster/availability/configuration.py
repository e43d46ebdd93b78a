"""The cluster-wide configuration: one row, which each node reads again when it changes."""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field

from phantomdb.base.decoding import from_json
from phantomdb.base.errors import UsageError
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.keys import CONFIGURATION
from phantomdb.core import Node
from phantomdb.core.profile import check_setting
from phantomdb.core.rows import RowSpan, RowWrite

#: Prefixes of settings that only make sense for one session or transaction.
_SESSION_ONLY_PREFIXES = (
    "role",
    "session_authorization",
    "transaction_",
    "phantom.idempotency_key",
    "phantom.session_token",
)
#: Limits on the number and length of parameters, since every login applies them all.
_PARAMETERS_MAX, _PARAMETER_CHARACTERS_MAX = 64, 1_024


@dataclass(frozen=True, slots=True)
class Configuration:
    """The settings that operators make through the admin API."""

    #: Maintenance mode: a healthy leader is moved only on an immediate request.
    is_paused: bool = False
    #: The most that a switchover's target may lag, since writes wait while it catches up.
    lag_bytes_max: int = 1 << 20
    #: Settings that all new sessions start with.
    parameters: dict[str, str] = field(default_factory=dict)
    #: A scheduled switchover, as `/cluster` shows it: `at`, `from`, and optionally `to`.
    scheduled: dict[str, str] = field(default_factory=dict)

    def write(self, seen: int) -> RowWrite:
        """Return the write that stores this, provided that the row still has version `seen`."""
        return RowWrite(CONFIGURATION, [0], json.dumps(asdict(self)).encode(), seen)


def check_parameters(parameters: Mapping[str, str]) -> None:
    """Raise `PhantomError` unless all sessions can start with these settings."""
    if len(parameters) > _PARAMETERS_MAX:
        raise UsageError(f"at most {_PARAMETERS_MAX} parameters are allowed")
    for name, text in parameters.items():
        is_plain = (name + text).isprintable() and len(name + text) <= _PARAMETER_CHARACTERS_MAX
        if name.lower().startswith(_SESSION_ONLY_PREFIXES) or not is_plain:
            raise UsageError(f'parameter "{name}" cannot be set to this value for all sessions')
        check_setting(name, text)


class CachedConfiguration:
    """One node's cached copy of the configuration."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._version = 0
        self._applied: int | None = None
        self.known = Configuration()

    async def read(self) -> tuple[Configuration, int]:
        """Return the latest configuration and its version. Raises as `Node.read_rows` does."""
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(CONFIGURATION, [0])])
        if rows and rows[0].version > self._version:
            self.known = from_json(rows[0].value, Configuration)
            self._version = rows[0].version
        return self.known, self._version

    async def follow(self) -> None:
        """Refresh the copy if the system group has changed, so an idle cluster does no reads."""
        applied = self._node.group(SYSTEM_GROUP).applied
        if applied != self._applied:
            await self.read()
            self._applied = applied
