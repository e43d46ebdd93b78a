"""The core's interface in a serving process, and the node's end of it.

`RemoteReactor` and `RemoteNode` stand in for `Reactor` and `Node`, so the code of Redis and search
runs unchanged in either process. They support only the commands that those services use.
`rust_core/py/src/serving` is the other end.
"""

from phantomdb.core.remote.connection import CoreConnection, FrameSocket
from phantomdb.core.remote.node import RemoteNode
from phantomdb.core.remote.reactor import (
    FromNode,
    RemoteEvent,
    RemoteReactor,
    SearchLeft,
    SharedCommands,
)
from phantomdb.core.remote.route import TOKENS, VERSION, Route

__all__ = [
    "TOKENS",
    "VERSION",
    "CoreConnection",
    "FrameSocket",
    "FromNode",
    "RemoteEvent",
    "RemoteNode",
    "RemoteReactor",
    "Route",
    "SearchLeft",
    "SharedCommands",
]
