"""A decoder that hangs is reported by every node, from its copy of the journal's head."""

from unittest.mock import Mock

import pytest

from phantomdb.control.publications.journal import Head
from phantomdb.control.publications.service import SlotService
from phantomdb.control.publications.slots import Slot
from phantomdb.core.changes import COUNTER_BITS
from phantomdb.server.node.subscriptions.decoder import DecoderSupervisor


@pytest.mark.parametrize(
    ("lag_s", "loss", "problem"),
    [(5, None, ""), (90, None, "logical decoding is 90 s behind"), (90, "it is lost", "")],
)
async def test_a_long_lag_is_a_problem_while_a_slot_waits(lag_s, loss, problem):
    service = SlotService(Mock())
    service.node.hlc.return_value = (1 + lag_s) * 1_000 << COUNTER_BITS
    service.journal.head = Head(mark=1_000 << COUNTER_BITS)
    service.slots.known = [Slot("s", 1, 1, 5, "postgres", confirmed_lsn=7, loss=loss)]
    assert DecoderSupervisor(service, "n1").problem() == problem
