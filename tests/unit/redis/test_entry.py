"""SQL can store any number as a key's kind."""

import pytest

from phantomdb.server.redis.store.entry import Entry


@pytest.mark.parametrize("kind", [-7, -1, 99])
def test_an_unknown_kind_is_not_taken_for_another(kind):
    key, row_id, _, *rest = Entry(b"key", b"id").state()
    with pytest.raises(LookupError):
        Entry.from_state((key, row_id, kind, *rest))
