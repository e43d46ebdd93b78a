"""Points, distances and geohashes, on Redis's model of the Earth.

A score interleaves 26 bits of longitude with 26 of latitude. So a *cell* of a coarser grid is one
range of scores.
"""

import math
from dataclasses import dataclass
from typing import NamedTuple

LONGITUDE_MAX, LATITUDE_MAX = 180.0, 85.05112878
_EARTH_RADIUS_M = 6_372_797.560856
_BITS = 26
_LETTERS = b"0123456789bcdefghjkmnpqrstuvwxyz"
_CELLS_MAX = 9
#: Widens an area's bounds beyond any rounding error.
_MARGIN_DEGREES = 1e-5


def _index(degrees: float, limit: float) -> int:
    return int((degrees + limit) / (2 * limit) * (1 << _BITS))


def _middle(index: int, limit: float) -> float:
    low, high = (-limit + edge / (1 << _BITS) * (2 * limit) for edge in (index, index + 1))
    return min((low + high) / 2, limit)


def _interleaved(column: int, row: int) -> int:
    # Binary digits that are read in base four have a zero bit between them.
    return int(f"{column:b}", 4) << 1 | int(f"{row:b}", 4)


class Point(NamedTuple):
    """A position, in degrees."""

    longitude: float
    latitude: float

    @classmethod
    def of_score(cls, score: float) -> Point:
        """Return the middle of a score's cell."""
        bits = f"{int(score) % (1 << 64) if math.isfinite(score) else 0:064b}"
        column, row = int(bits[::2], 2), int(bits[1::2], 2)
        return cls(_middle(column, LONGITUDE_MAX), _middle(row, LATITUDE_MAX))

    def score(self, latitude_max: float = LATITUDE_MAX) -> int:
        """Return the point's score."""
        column = _index(self.longitude, LONGITUDE_MAX)
        return _interleaved(column, _index(self.latitude, latitude_max))

    def geohash(self) -> bytes:
        """Return the standard geohash, whose grid reaches the poles."""
        bits = self.score(90.0)
        return bytes(_LETTERS[bits >> at & 31] for at in range(2 * _BITS - 5, 0, -5)) + b"0"

    def distance_m(self, other: Point) -> float:
        """Return the distance along a great circle, by the haversine formula."""
        own, theirs = math.radians(self.latitude), math.radians(other.latitude)
        east = math.sin((math.radians(other.longitude) - math.radians(self.longitude)) / 2)
        if not east:
            return _EARTH_RADIUS_M * abs(theirs - own)
        north = math.sin((theirs - own) / 2)
        haversine = north * north + math.cos(own) * math.cos(theirs) * east * east
        return 2 * _EARTH_RADIUS_M * math.asin(math.sqrt(min(haversine, 1)))


@dataclass(frozen=True, slots=True)
class Area:
    """A circle or a box."""

    center: Point
    #: How far it reaches from the center. For a circle, both are the radius.
    east_m: float
    north_m: float
    is_box: bool

    def contains(self, point: Point) -> bool:
        """Whether a point is within the area."""
        if not self.is_box:
            return self.center.distance_m(point) <= self.north_m
        corner = Point(self.center.longitude, point.latitude)
        is_level = corner.distance_m(self.center) <= self.north_m
        return is_level and point.distance_m(corner) <= self.east_m

    def score_ranges(self) -> list[range]:
        """Return a few disjoint ranges, in order, that hold the scores of all its points."""
        height = math.degrees(self.north_m / _EARTH_RADIUS_M) + _MARGIN_DEGREES
        south = max(self.center.latitude - height, -LATITUDE_MAX)
        north = min(self.center.latitude + height, LATITUDE_MAX)
        bottom, top = _index(south, LATITUDE_MAX), _index(north, LATITUDE_MAX)
        spans = self._columns(max(abs(south), abs(north)))

        # Take the finest grid of which few cells cover those bounds.
        for shift in range(_BITS + 1):
            rows = range(bottom >> shift, (top >> shift) + 1)
            columns = [range(west >> shift, (east >> shift) + 1) for west, east in spans]
            if len(rows) * sum(map(len, columns)) <= _CELLS_MAX:
                break
        cells = {_interleaved(column, row) for some in columns for column in some for row in rows}

        ranges: list[range] = []
        for cell in sorted(cells):
            start = cell << 2 * shift
            if ranges and ranges[-1].stop == start:
                start = ranges.pop().start
            ranges.append(range(start, cell + 1 << 2 * shift))
        return ranges

    def _columns(self, latitude: float) -> list[tuple[int, int]]:
        """Return the spans of columns at the latitude nearest a pole: two across the date line."""
        angle = min(self.east_m / _EARTH_RADIUS_M, math.pi)
        sine = math.sin(angle / 2) / math.cos(math.radians(latitude))
        width = math.degrees(2 * math.asin(min(sine, 1))) + _MARGIN_DEGREES
        spans = []
        for turn in (-360, 0, 360):
            west = max(self.center.longitude + turn - width, -LONGITUDE_MAX)
            east = min(self.center.longitude + turn + width, LONGITUDE_MAX)
            if west <= east:
                spans.append((_index(west, LONGITUDE_MAX), _index(east, LONGITUDE_MAX)))
        return spans
