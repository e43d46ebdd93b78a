"""Visits every reachable state of a model. States are hashable, and transitions assert safety."""

from collections import defaultdict


def replaced(values, index, value):
    """Return a tuple with one other element."""
    return (*values[:index], value, *values[index + 1 :])


def reachable_ends(starts, progress, faults, is_end):
    """Return the final states, and check that every state can reach one without further faults.

    `progress` and `faults` yield the successors of a state.
    """
    seen, pending, before = set(starts), list(starts), defaultdict(list)
    while pending:
        state = pending.pop()
        following = list(progress(state))
        for after in following:
            before[after].append(state)
        for after in [*following, *faults(state)]:
            if after not in seen:
                seen.add(after)
                pending.append(after)

    ends = set(filter(is_end, seen))
    can_end, pending = set(ends), list(ends)
    while pending:
        earlier = set(before[pending.pop()]) - can_end
        can_end |= earlier
        pending += earlier
    stuck = seen - can_end
    assert not stuck, f"no end is reachable from {stuck.pop()}"
    return ends
