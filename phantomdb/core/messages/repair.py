"""Control messages that verify and repair replicas (`control.repair`)."""

from typing import Any

from phantomdb.core.messages import Message, message


@message(tag=90)
class RepairRequest(Message):
    """Calls the procedure `name`."""

    token: int
    name: str
    arguments: list[Any]


@message(tag=91)
class RepairAnswer(Message):
    """A procedure's results, unless `error` says why it has failed."""

    token: int
    results: list[Any]
    error: str = ""


RepairMessage = RepairRequest | RepairAnswer
