"""The list of the soak test's loads."""

from collections.abc import Sequence

from kit.soak.aliases import AliasLoad
from kit.soak.archive import ArchiveLoad
from kit.soak.batches import BatchLoad
from kit.soak.cache import CacheLoad
from kit.soak.loads import Load
from kit.soak.mirror import MirrorLoad
from kit.soak.notes import NoteLoad
from kit.soak.parcels import ParcelLoad
from kit.soak.reshaping import ReshapeLoad, shapes_of
from kit.soak.sagas import SagaLoad
from kit.soak.search import SearchLoad
from kit.soak.streams import StreamLoad


def create_loads(node, hosts: Sequence[str], archive_bytes: int) -> dict[str, Load]:
    """Create the tables, keys and indexes of all loads, and return the loads by name.

    The bank must be open. `hosts` are those at which a node may ever listen.
    """
    notes, batches = NoteLoad(node), BatchLoad(node)
    loads = [CacheLoad(), StreamLoad(node), SearchLoad(node), AliasLoad(node), SagaLoad(node)]
    parcels = ParcelLoad(node)
    loads += [ArchiveLoad(node, archive_bytes), parcels, MirrorLoad(node, hosts, parcels)]
    loads += [notes, batches, ReshapeLoad(node, shapes_of(notes, batches))]
    return {load.name: load for load in loads}
