"""The row of a retention hold, as `rust_core/txn/leader/src/catalog/holds.rs` reads it."""

import json
import struct

#: A row begins with the held timestamp and the expiry. JSON follows.
HEAD = struct.Struct(">QQ")


def encode_hold(fields: dict[str, str], at: int, expiry: int) -> bytes:
    """Return a hold's row. `fields` are its name, kind, detail and role."""
    return HEAD.pack(at, expiry) + json.dumps(fields).encode()
