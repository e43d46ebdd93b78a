"""Control messages that gather sessions and statement statistics (`control.cluster.activity`)."""

from phantomdb.core.messages import Message, message


@message(tag=80)
class ActivityWanted(Message):
    """Requests a node's share of a `topic`, as `role` may see it. Empty is the superuser."""

    token: int
    topic: str
    role: str


@message(tag=81)
class ActivityPart(Message):
    """The bytes from `offset` on of an answer, which has `size` in all. 0 means a failure."""

    token: int
    offset: int
    size: int
    data: bytes


ActivityMessage = ActivityWanted | ActivityPart
