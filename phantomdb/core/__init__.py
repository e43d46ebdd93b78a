"""The only interface to the Rust extension: commands, events, replies and errors.

Data crosses it in batches (bytes, ints and lists of them), never row by row. Errors from the core
are raised as `PhantomError`.

Four modules serve the services above it:

```text
messages  encodes the control messages that nodes send each other
rpc       matches peers' answers to calls
sql.pool  pools of the node's own SQL sessions
pacing    splits long computations, so that other tasks run
```
"""

from phantomdb.core.node import Node, claim
from phantomdb.core.reactor import (
    FEATURES,
    REQUIRED_FEATURES,
    HandshakeFailed,
    NobodyAnswers,
    Reactor,
    Stream,
)
from phantomdb.core.security import BadCertificates, Certified, Files, Security
from phantomdb.core.status import GroupStatus, Members, MemberStatus, Step

__all__ = [
    "FEATURES",
    "REQUIRED_FEATURES",
    "BadCertificates",
    "Certified",
    "Files",
    "GroupStatus",
    "HandshakeFailed",
    "MemberStatus",
    "Members",
    "NobodyAnswers",
    "Node",
    "Reactor",
    "Security",
    "Step",
    "Stream",
    "claim",
]
