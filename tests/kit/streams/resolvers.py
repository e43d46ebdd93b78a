"""Resolvers that tests give to links."""


def add(conflict):
    """Keep both clusters' changes of the column `n`. Other tables have no such column."""
    base, earlier, later = conflict.base, conflict.earlier, conflict.later
    if not (earlier and later and "n" in later):
        return later
    return later | {"n": later["n"] + earlier["n"] - (base["n"] if base else 0)}


def by_key(conflict):
    """Do something else for each key."""
    later = conflict.later
    match conflict.key["k"]:
        case 1:
            later["doc"]["both"] = conflict.earlier["doc"]
            return later | {"tags": conflict.earlier["tags"] + later["tags"], "data": b"\\\0"}
        case 2:
            raise ValueError("no rule for this row")
        case 3:
            return later | {"n": -1}
        case 4:
            return later | {"k": 40}
        case 5:
            return "a text"
    return None
