"""Turns decoded JSON or CBOR into typed values, such as dataclasses.

Unknown keys are ignored, because a newer release may have added them. A missing key takes its
field's default.
"""

import json

import msgspec


def convert[T](value: object, kind: type[T]) -> T:
    """Return `value` as a `kind`. Raises `ValueError`, which names the place of a mismatch."""
    return msgspec.convert(value, kind, builtin_types=[bytes])


def from_json[T](text: bytes, kind: type[T]) -> T:
    """Read the output of `json.dumps`, which may have NaN and lone surrogates."""
    return convert(json.loads(text), kind)
