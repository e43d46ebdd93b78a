"""The Redis listener, as the control plane uses it.

The core parses frames, keeps replies in order, and answers the most frequent commands itself
(`rust_core/server/protocol/src/resp`). All other commands arrive as events.
"""

from phantomdb.core.resp.events import (
    Binding,
    RespBindings,
    RespClosed,
    RespCommands,
    RespEnded,
    RespEvent,
    RespOpened,
)
from phantomdb.core.resp.listener import Mode, Resp, kv_id

__all__ = [
    "Binding",
    "Mode",
    "Resp",
    "RespBindings",
    "RespClosed",
    "RespCommands",
    "RespEnded",
    "RespEvent",
    "RespOpened",
    "kv_id",
]
