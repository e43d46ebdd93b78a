"""Commands that add places, and read those that they name."""

from itertools import takewhile

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import double, syntax_error
from phantomdb.server.redis.commands.geo.sphere import LATITUDE_MAX, LONGITUDE_MAX, Point
from phantomdb.server.redis.commands.sorted_sets.members import zadd
from phantomdb.server.redis.commands.sorted_sets.model import SortedSet
from phantomdb.server.redis.commands.table import GROW, READ, Args, Table
from phantomdb.server.redis.replies import NULL_ARRAY, Coordinate, Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace

TABLE = Table[Keyspace]("geo")
_UNITS_M = {b"m": 1.0, b"km": 1_000.0, b"ft": 0.3048, b"mi": 1_609.34}


def parse_point(longitude: bytes, latitude: bytes) -> Point:
    """Parse a position."""
    point = Point(double(longitude), double(latitude))
    if abs(point.longitude) > LONGITUDE_MAX or abs(point.latitude) > LATITUDE_MAX:
        pair = f"{point.longitude:f},{point.latitude:f}"
        raise ReplyError(f"ERR invalid longitude,latitude pair {pair}")
    return point


def parse_unit_m(text: bytes) -> float:
    """Parse a unit of length."""
    if text.lower() not in _UNITS_M:
        raise ReplyError("ERR unsupported unit provided. please use M, KM, FT, MI")
    return _UNITS_M[text.lower()]


async def points_of(db: Keyspace, key: bytes, names: Args) -> list[Point | None]:
    """Return the positions of members."""
    scores = Slices(await SortedSet(db, key).scores(names))
    return [
        None if score is None else Point.of_score(score) async for some in scores for score in some
    ]


@TABLE.add("geoadd", -5, GROW)
async def _geoadd(db: Keyspace, args: Args) -> Reply:
    options = list(
        takewhile(lambda word: word in (b"nx", b"xx", b"ch"), map(bytes.lower, args[1:]))
    )
    rest = args[1 + len(options) :]
    if len(rest) % 3 or {b"nx", b"xx"} <= set(options):
        raise syntax_error()
    words = [args[0], *options]
    async for some in Slices(range(0, len(rest), 3)):
        for at in some:
            words += b"%d" % parse_point(rest[at], rest[at + 1]).score(), rest[at + 2]
    return await zadd(db, words)


@TABLE.add("geopos", -2, READ)
async def _geopos(db: Keyspace, args: Args) -> Reply:
    points = Slices(await points_of(db, args[0], args[1:]))
    return [
        list(map(Coordinate, point)) if point else NULL_ARRAY
        async for some in points
        for point in some
    ]


@TABLE.add("geohash", -2, READ)
async def _geohash(db: Keyspace, args: Args) -> Reply:
    points = Slices(await points_of(db, args[0], args[1:]))
    return [point.geohash() if point else None async for some in points for point in some]


@TABLE.add("geodist", -4, READ)
async def _geodist(db: Keyspace, args: Args) -> Reply:
    if args[4:]:
        raise syntax_error()
    unit_m = parse_unit_m(args[3]) if args[3:] else 1
    first, second = await points_of(db, args[0], args[1:3])
    return b"%.4f" % (first.distance_m(second) / unit_m) if first and second else None
