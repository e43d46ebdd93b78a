"""Encodes the inputs of sagas and the results of steps."""

import json

BYTES_MAX = 1 << 20


class InvalidPayload(ValueError, TypeError):
    """A value is not JSON, or too large. `json.dumps` raises either base class."""


def encode(value: object, what: str) -> str:
    """Return a value as JSON; `what` names it in the error."""
    try:
        text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
        size_bytes = len(text.encode())
    except (TypeError, ValueError, RecursionError) as error:
        raise InvalidPayload(f"{what} is not JSON: {error}") from None
    if size_bytes > BYTES_MAX:
        raise InvalidPayload(
            f"{what} has {size_bytes:,} bytes as JSON, over the limit of 1 MiB; "
            "store the data in a table and pass its key"
        )
    return text
