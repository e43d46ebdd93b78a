"""The requests that a node makes of its child, other than running a worker."""

from collections.abc import Callable

from phantomdb.logical.jobs import Subscription
from phantomdb.logical.subscriber import source
from phantomdb.logical.subscriber.connection import without_secrets

REQUESTS: dict[str, Callable[[Subscription], object]] = {
    "show_conninfo": lambda subscription: without_secrets(subscription.conninfo),
    "list_tables": source.list_tables,
    "has_slot": source.has_slot,
    "create_slot": source.create_slot,
    "drop_slot": source.drop_slot,
}
