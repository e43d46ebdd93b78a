"""Compares a reply of search with that of OpenSearch."""

import json

import pytest

#: Members that depend on the server, the time or the number of copies, or that are absent here.
VOLATILE = ("took", "_seq_no", "_shards", "print_format")


def differences(ours, theirs, path=""):
    """Yield where two replies differ. Scores have single precision."""
    if isinstance(ours, dict) and isinstance(theirs, dict):
        for key in sorted((ours.keys() | theirs.keys()) - set(VOLATILE)):
            yield from differences(
                ours.get(key, "absent"), theirs.get(key, "absent"), f"{path}.{key}"
            )
    elif isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        for at, pair in enumerate(zip(ours, theirs, strict=True)):
            yield from differences(*pair, f"{path}[{at}]")
    else:
        is_close = isinstance(theirs, float) and ours == pytest.approx(
            theirs, rel=1e-5 if "score" in path or "sort" in path else 1e-9
        )
        if type(ours) is not type(theirs) or not (ours == theirs or is_close):
            yield f"{path}: {json.dumps(ours)[:150]} != {json.dumps(theirs)[:150]}"
