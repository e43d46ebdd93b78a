"""Routes a query whose tables are all in one group to that group, as a single fragment.

That holds for local and reference tables. A distributed table names the group of its descriptor.
The system's relations are in no group: the node that runs a query derives their rows from the
catalog.
"""

from collections.abc import Mapping

from phantomdb.control.planning.plan import (
    GATEWAY,
    DistributedPlan,
    Fragment,
    Output,
    PlanError,
    Query,
)

#: The colocation set of the system's relations.
NO_COLOCATION = 0


def plan(query: Query, groups: Mapping[int, int]) -> DistributedPlan:
    """Return the plan of a query; `groups` maps colocation sets to their group.

    Raises `PlanError` for a query over several groups.
    """
    sets = {relation.colocation for relation in query.relations} - {NO_COLOCATION}
    used = {groups[colocation] for colocation in sets}
    if len(used) > 1:
        raise PlanError("a query over tables of several groups is not supported")
    shards = used.pop() if used else GATEWAY
    return DistributedPlan(query.catalog_version, (Fragment(shards, Output.GATHER),))
