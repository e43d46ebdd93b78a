"""The labels of metrics that never hold a name which a user has given to an object."""

#: Their values are fixed words or numbers, or describe nodes. Any other label is private.
PUBLIC_LABELS = frozenset(
    {"cause", "group", "kind", "le", "level", "name", "outcome", "path", "peer", "scope", "state"}
    | {"sqlstate", "task", "version", "why"}
)
