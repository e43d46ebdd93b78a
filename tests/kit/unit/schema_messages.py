"""Builds the messages that the core sends for schema changes."""

import cbor2

from phantomdb.control.catalog import changes


def message(kind, /, **fields):
    return {"kind": kind, "fields": fields}


def encoded(value):
    """Encode a message, with each descriptor in its stored form."""
    return cbor2.dumps(value, default=lambda encoder, it: encoder.encode(it.encode()))


def decoded(change, *existing, **request):
    """Return a bound change as the control plane decodes it."""
    return changes.decode(encoded({"change": change, "existing": existing, **request}))
