"""Measures the nesting of JSON without parsing it.

Only the size of the stack limits Python's JSON parsers and encoders, so they accept tens of
thousands of levels. Code that walks the result has the much lower recursion limit.
"""

from itertools import accumulate

_IRRELEVANT = bytes(byte for byte in range(256) if byte not in b'[]{}"')
#: Turns opening and closing brackets into the signed bytes 1 and -1.
_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")


def is_nested_deeper(text: bytes, depth_max: int) -> bool:
    """Whether JSON has more levels than `depth_max`. Invalid JSON is measured up to its error."""
    if text.count(b"[") + text.count(b"{") <= depth_max:
        return False

    # Without the escaped quotes, every second piece between quotes is a string.
    unescaped = text.replace(b"\\\\", b"").replace(b'\\"', b"")
    marks = unescaped.translate(_STEPS, _IRRELEVANT).replace(b'""', b"")
    steps = b"".join(marks.split(b'"')[::2])
    return max(accumulate(memoryview(steps).cast("b")), default=0) > depth_max
