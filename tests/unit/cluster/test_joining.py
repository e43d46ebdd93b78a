"""After every start, a node answers formation requests as soon as it knows its identity."""

import random
from typing import Any, ClassVar

import pytest
import trio

from phantomdb.base.world import Address
from phantomdb.control.cluster.formation import LocalIdentity
from phantomdb.control.cluster.joining.directory import Joining
from phantomdb.control.cluster.joining.discovery import Discovery
from phantomdb.core import messages
from phantomdb.core.messages import Form, MalformedMessage, Probe

FORM = Form(b"nonce", b"list", [[1, bytes(16), "n1", "a:2", "a:1", "a:3"]])
PROBE = Probe(b"", b"", 1, 1)
OWN = LocalIdentity(b"", "n1", Address("a", 2), Address("a", 1), Address("a", 3))


class Core:
    """The core of a directory that was formed before this start."""

    id = cluster = 1
    stored_nodes = b""
    bootstrap_record: ClassVar = messages.encode(FORM)


async def test_a_formed_directory_opens_and_answers_with_its_bootstrap_record() -> None:
    core: Any = Core()
    nothing: Any = None
    joining = Joining(
        nothing, random.Random(0), lambda: core, nothing, Discovery(nothing, (), (), OWN.peer)
    )
    with pytest.raises(MalformedMessage, match="before this node is open"):
        joining.answer(PROBE)
    with trio.fail_after(1):
        assert await joining.join(OWN) is core
    assert joining.answer(PROBE) == FORM
    assert joining.missing == {}
