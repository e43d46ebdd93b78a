"""Points and distances on the earth, as requests write them."""

import re

from phantomdb.core import search as core
from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.values import Json

_UNITS = {
    ("m", "meters", ""): 1.0,
    ("km", "kilometers"): 1_000.0,
    ("cm", "centimeters"): 0.01,
    ("mm", "millimeters"): 0.001,
    ("mi", "miles"): 1_609.344,
    ("yd", "yards"): 0.9144,
    ("ft", "feet"): 0.3048,
    ("in", "inch"): 0.0254,
    ("nm", "nmi", "nauticalmiles"): 1_852.0,
}
_UNITS_M = {name: meters for names, meters in _UNITS.items() for name in names}
_DISTANCE = re.compile(r"(.*?)([a-zA-Z]{0,20})", re.DOTALL)
_DISTANCE_LENGTH_MAX = 100


def point(given: object, what: str) -> Json:
    """Return the `lat` and `lon` of a point in any form that a document may have."""
    if (found := core.read_point(values.dumps(given))) is None:
        raise illegal(f"[{what}] must be a point with a valid latitude and longitude")
    return {"lat": found[0], "lon": found[1]}


def unit_m(given: object) -> float:
    """Return the length of a unit such as `km`."""
    return _UNITS_M[values.choice(given, "unit", _UNITS_M)]


def distance_m(given: object, what: str) -> float:
    """Return a distance such as `12km`. A plain number is in metres."""
    text = values.text(given, what).strip()
    if len(text) > _DISTANCE_LENGTH_MAX or not (found := _DISTANCE.fullmatch(text)):
        raise illegal(f"[{what}] must be a distance, but is [{values.shown(text)}]")
    return float(values.number(values.number(found[1], what) * unit_m(found[2]), what))
