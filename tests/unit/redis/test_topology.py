"""A change of the primary is announced, however briefly the former one was known."""

from types import SimpleNamespace

from phantomdb.server.redis.topology import Topology


def test_the_loss_of_a_primary_that_a_client_was_told_about_is_announced_once():
    serving, switches = {1, 3}, []
    node = SimpleNamespace(id=2, cluster=7, members=[1, 2, 3])
    peers = SimpleNamespace(handlers={}, serving=lambda: serving, notify=lambda *_: None)
    topology = Topology(node, peers, "two", 2, lambda: len(serving))
    topology.on_switch = lambda former, new: switches.append((former.port, new.port))
    peers.handlers["listener"](1, [b"one", 1])
    assert topology.live()[0].port == 1
    serving.remove(1)
    topology.announce()
    topology.announce()
    assert switches == [(1, 2)]
    serving.clear()
    assert (topology.live(), switches) == ([], [(1, 2)])
