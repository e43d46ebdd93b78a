"""Control messages that make peers apply the newest catalog (`control.planning.session`)."""

from phantomdb.core.messages import Message, message


@message(tag=52)
class CatalogWanted(Message):
    """Requests a `CatalogApplied` once the receiver has applied all committed schema changes."""

    token: int


@message(tag=53)
class CatalogApplied(Message):
    """Answers the `CatalogWanted` with the same token."""

    token: int


CatalogMessage = CatalogWanted | CatalogApplied
