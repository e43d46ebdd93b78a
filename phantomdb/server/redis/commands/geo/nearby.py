"""GEOSEARCH and the older GEORADIUS, which find the places within an area."""

from dataclasses import dataclass, field
from functools import partial
from operator import attrgetter
from typing import NamedTuple

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import double, integer, syntax_error
from phantomdb.server.redis.commands.geo.places import parse_point, parse_unit_m, points_of
from phantomdb.server.redis.commands.geo.sphere import Area, Point
from phantomdb.server.redis.commands.sorted_sets.model import SortedSet, score_field
from phantomdb.server.redis.commands.sorted_sets.ranges import store
from phantomdb.server.redis.commands.table import GROW, READ, TWO_KEYS, Args, Table
from phantomdb.server.redis.replies import Coordinate, Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import PAGE_ROWS

TABLE = Table[Keyspace]("geo")
_DETAILS = (b"withdist", b"withhash", b"withcoord")
#: Options, and the number of their values.
_COMMON = dict.fromkeys((*_DETAILS, b"any", b"asc", b"desc"), 0) | {b"count": 1}
_SEARCHING = _COMMON | {b"frommember": 1, b"fromlonlat": 2, b"byradius": 2, b"bybox": 3}
_STORING = _COMMON | {b"store": 1, b"storedist": 1}
_EXCLUSIVE = ({b"frommember", b"fromlonlat"}, {b"byradius", b"bybox"})


class _Place(NamedTuple):
    name: bytes
    score: float
    #: In the search's unit.
    distance: float


@dataclass(slots=True)
class _Search:
    db: Keyspace
    key: bytes
    members: SortedSet
    target: bytes | None = None
    given: set[bytes] = field(default_factory=set)
    center: Point | None = None
    reach: tuple[float, float] = (0, 0)
    unit_m: float = 1
    order: bytes | None = None
    count: int | None = None
    stores_distances: bool = False

    async def parse(self, words: Args, options: dict[bytes, int]) -> None:
        at = 0
        while at < len(words):
            await self.db.pacer.pause()
            option = words[at].lower()
            values = words[at + 1 : at + 1 + options.get(option, 0)]
            self.given.add(option)
            if len(values) != options.get(option) or any(
                options <= self.given for options in _EXCLUSIVE
            ):
                raise syntax_error()
            await self._set(option, values)
            at += 1 + len(values)

    async def _set(self, option: bytes, values: Args) -> None:
        match option:
            case b"asc" | b"desc":
                self.order = option
            case b"count":
                self.count = integer(values[0])
                if self.count <= 0:
                    raise ReplyError("ERR COUNT must be > 0")
            case b"store" | b"storedist":
                self.target = values[0] if values else self.target
                self.stores_distances = option == b"storedist"
            case b"fromlonlat":
                self.center = parse_point(*values)
            case b"frommember":
                [self.center] = await points_of(self.db, self.key, values)
                if self.center is None and self.members:
                    raise ReplyError("ERR could not decode requested zset member")
            case b"byradius" | b"bybox":
                self.reach = _parse_reach(values[:-1])
                self.unit_m = parse_unit_m(values[-1])

    def check_store(self, subject: str) -> None:
        if self.target is not None and self.given.intersection(_DETAILS):
            raise ReplyError(
                f"ERR {subject} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            )

    async def run(self, event: str) -> Reply:
        takes_any = b"any" in self.given
        if takes_any and not self.count:
            raise ReplyError("ERR the ANY argument requires COUNT argument")
        places = await self._find(self.count if takes_any else None)
        if self.order or (self.count and not takes_any):
            places.sort(key=attrgetter("distance"), reverse=self.order == b"desc")
        places = places[: self.count]
        if self.target is None:
            return [self._described(place) async for some in Slices(places) for place in some]
        scored = attrgetter("name", "distance" if self.stores_distances else "score")
        return await store(self.db, self.target, list(map(scored, places)), event)

    async def _find(self, most: int | None) -> list[_Place]:
        if self.center is None:
            return []
        east_m, north_m = (length * self.unit_m for length in self.reach)
        area = Area(self.center, east_m, north_m, is_box=b"bybox" in self.given)
        places: list[_Place] = []
        for scores in area.score_ranges():
            start, stop = score_field(scores.start), score_field(scores.stop)
            while True:
                page = await self.members.within((start, stop), limit=PAGE_ROWS)
                for name, score in page:
                    if area.contains(point := Point.of_score(score)):
                        distance = self.center.distance_m(point) / self.unit_m
                        places.append(_Place(name, score, distance))
                if most and len(places) >= most:
                    return places[:most]
                if len(page) < PAGE_ROWS:
                    break
                start = score_field(page[-1][1]) + page[-1][0] + b"\0"
        return places

    def _described(self, place: _Place) -> Reply:
        details: list[Reply] = []
        if b"withdist" in self.given:
            details.append(b"%.4f" % place.distance)
        if b"withhash" in self.given:
            details.append(int(place.score))
        if b"withcoord" in self.given:
            details.append(list(map(Coordinate, Point.of_score(place.score))))
        return [place.name, *details] if details else place.name


def _parse_reach(words: Args) -> tuple[float, float]:
    """Parse a radius, or a width and a height, into the distances from the center."""
    if len(words) == 1:
        if (radius := double(words[0], "need numeric radius")) < 0:
            raise ReplyError("ERR radius cannot be negative")
        return radius, radius
    width, height = double(words[0], "need numeric width"), double(words[1], "need numeric height")
    if min(width, height) < 0:
        raise ReplyError("ERR height or width cannot be negative")
    return width / 2, height / 2


@TABLE.add("geosearch", -7, READ, stores=False)
@TABLE.add("geosearchstore", -8, GROW, TWO_KEYS, stores=True)
async def _geosearch(db: Keyspace, args: Args, *, stores: bool) -> Reply:
    key, *words = args[stores:]
    name = "GEOSEARCHSTORE" if stores else "GEOSEARCH"
    search = _Search(db, key, SortedSet(db, key), args[0] if stores else None)
    await search.parse(words, _SEARCHING | {b"storedist": 0} if stores else _SEARCHING)
    search.check_store(name)
    choices = ("FROMMEMBER or FROMLONLAT", "BYRADIUS and BYBOX")
    for options, choice in zip(_EXCLUSIVE, choices, strict=True):
        if not options & search.given:
            raise ReplyError(f"ERR exactly one of {choice} can be specified for {name}")
    return await search.run("geosearchstore")


def _keys(options_at: int, words: Args) -> Args:
    target: Args = []
    rest = iter(words[options_at:])
    for word in rest:
        if word.lower() in (b"store", b"storedist") and (key := next(rest, None)) is not None:
            target = [key]
    return [words[1], *target]


@TABLE.add("georadius", -6, GROW, find_keys=partial(_keys, 6), origin=b"fromlonlat", stores=True)
@TABLE.add("georadius_ro", -6, READ, origin=b"fromlonlat", stores=False)
@TABLE.add(
    "georadiusbymember", -5, GROW, find_keys=partial(_keys, 5), origin=b"frommember", stores=True
)
@TABLE.add("georadiusbymember_ro", -5, READ, origin=b"frommember", stores=False)
async def _georadius(db: Keyspace, args: Args, *, origin: bytes, stores: bool) -> Reply:
    search = _Search(db, args[0], SortedSet(db, args[0]))
    at = 1 + _SEARCHING[origin]
    if search.members or origin == b"fromlonlat":
        await search.parse([origin, *args[1:at], b"byradius", *args[at : at + 2]], _SEARCHING)
    await search.parse(args[at + 2 :], _STORING if stores else _COMMON)
    search.check_store("STORE option in GEORADIUS")
    return await search.run("georadiusstore")
