"""The object that `phantomdb.connect` returns: transactions, reads and sagas over one pool."""

from functools import cached_property

from phantomdb.client.transactions import Client
from phantomdb.sagas.handles import Sagas


class Database(Client):
    """A pool of connections to a cluster, with `run`, `read` and `sagas`."""

    @cached_property
    def sagas(self) -> Sagas:
        """Starts sagas and finds them again."""
        return Sagas(self)
