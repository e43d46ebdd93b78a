"""The list of the soak test's loads."""

from kit.soak.aliases import AliasLoad
from kit.soak.batches import BatchLoad
from kit.soak.cache import CacheLoad
from kit.soak.loads import Load
from kit.soak.notes import NoteLoad
from kit.soak.reshaping import ReshapeLoad, shapes_of
from kit.soak.sagas import SagaLoad
from kit.soak.search import SearchLoad
from kit.soak.streams import StreamLoad


def create_loads(node) -> dict[str, Load]:
    """Create the tables, keys and indexes of all loads, and return the loads by name.

    The bank must be open.
    """
    notes, batches = NoteLoad(node), BatchLoad(node)
    loads = [CacheLoad(), StreamLoad(node), SearchLoad(node), AliasLoad(node), SagaLoad(node)]
    loads += [notes, batches, ReshapeLoad(node, shapes_of(notes, batches))]
    return {load.name: load for load in loads}
