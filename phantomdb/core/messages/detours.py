"""Control messages that route a link through a third node (`control.cluster.detours`)."""

from phantomdb.core.messages import Message, message

#: Stands for the relay of a link that has none. No node has this ID.
DIRECT = 0


@message(tag=12)
class LinkReport(Message):
    """The sender's links.

    `routes` has the relay, or `DIRECT`, of each peer that it receives from. `down` are the peers
    that only other members receive from.
    """

    routes: dict[int, int]
    down: list[int]


@message(tag=13)
class LinkProbe(Message):
    """Tests the direct path to `target`, which echoes it on the same connection."""

    cluster: int
    target: int
    padding: bytes


@message(tag=14)
class Splice(Message):
    """Asks for this connection to be spliced to `target`. `life` is that of the sender's `Hello`.

    The response is `Spliced` or a `Refusal`.
    """

    node: int
    life: bytes
    target: int


@message(tag=15)
class Spliced(Message):
    """The relay's last message. All further bytes go to and come from the target."""
