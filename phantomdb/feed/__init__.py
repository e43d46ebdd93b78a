"""The change feed: the committed changes of tables, read through the admin API.

    source = Source(Admin(Address.parse("127.0.0.1:5434")))
    window = source.window(["accounts"], None)            # all rows
    window = source.window(["accounts"], window.upto)     # the commits since then
    for change in window.changes(): ...

```text
source      `Source`: timestamps, retention holds and windows
windows     a window's tables and changes
connection  requests that survive the loss of a node
lines       the JSON lines of `phantomdb feed`
```
"""

from phantomdb.feed.connection import Gap
from phantomdb.feed.source import Hold, Source, timestamp_ms
from phantomdb.feed.windows import Change, Column, Table, Window

__all__ = ["Change", "Column", "Gap", "Hold", "Source", "Table", "Window", "timestamp_ms"]
