"""The geo commands get the replies of Redis."""

from random import Random

import pytest

COMMANDS = """
GEOADD g 13.4 52.5 berlin 2.35 48.85 paris -0.12 51.5 london 0 0 zero; SET s 1; GEOADD s 1 1 a
GEOADD g NX 1 1 paris; GEOADD g XX CH 2.3 48.8 paris 1 1 new; GEOADD g NX XX 1 1 a; GEOADD g 1 1 a 2
GEOADD g 181 0 a; GEOADD g 0 86 a; GEOADD g x 0 a; GEOADD g CH CH CH; ZRANGE g 0 -1 WITHSCORES
GEOADD e 180 85.05112878 a -180 -85.05112878 b; GEOPOS e a b; GEOHASH e a b; GEODIST e a b
GEOPOS g zero none paris; GEOPOS g; GEOPOS none a; GEOPOS s a; GEOHASH g berlin none zero
GEODIST g paris berlin; GEODIST g paris london MI; GEODIST g paris none; GEODIST g a b x
GEODIST g a b m m; GEORADIUS g 2 49 500 km DESC WITHDIST; GEORADIUS g 2 49 -1 m
GEORADIUS g 2 49 x m
GEORADIUS g 2 49 900 km STORE d; ZRANGE d 0 -1 WITHSCORES; GEORADIUS none 2 49 1 m STORE d; EXISTS d
GEORADIUS g 2 49 1 m STORE d WITHDIST; GEORADIUS_RO g 2 49 1 m STORE d; GEORADIUS s 2 49 1 m
GEORADIUS g 2 49 1 m ANY; GEORADIUS g 2 49 1 m COUNT 0; GEORADIUS g 2 49 99 km COUNT 1 ANY
GEORADIUSBYMEMBER g paris 0 m; GEORADIUSBYMEMBER g none 1 m; GEORADIUSBYMEMBER_RO none a x y
GEORADIUSBYMEMBER g paris 600 mi STOREDIST d COUNT 2; ZRANGE d 0 -1 WITHSCORES
GEOSEARCH g FROMMEMBER paris FROMLONLAT 1 1 BYRADIUS 1 m; GEOSEARCH g BYRADIUS 1 m ASC ASC
GEOSEARCH g FROMLONLAT 1 1 ASC ASC; GEOSEARCH g FROMLONLAT 1 1 BYBOX 1 -1 m
GEOSEARCH none FROMMEMBER a BYBOX 1 1 m; GEOSEARCH g FROMMEMBER zero BYRADIUS 1 m STOREDIST
GEOSEARCHSTORE d g FROMMEMBER paris BYBOX 900 900 km STOREDIST; ZRANGE d 0 -1 WITHSCORES
GEOSEARCHSTORE d g FROMMEMBER paris BYRADIUS 1 m WITHHASH
COMMAND GETKEYS georadius g 1 1 1 m store d
EVAL return(redis.call('geopos','g','paris')) 0"""


def test_options_and_errors(same_replies):
    same_replies([it.split() for it in COMMANDS.strip().replace("\n", ";").split(";")])


@pytest.mark.slow
def test_drawn_areas_hold_the_same_places(same_replies):
    random = Random(1)

    def point():
        """Draw near the origin, the date line or the Arctic, at any scale."""
        longitude, latitude = random.choice([(0, 0), (180, -30), (20, 70)])
        east, north = (random.uniform(-1, 1) * 10 ** random.uniform(-2, 1) for _ in range(2))
        return (longitude + east + 180) % 360 - 180, latitude + north

    commands = [["GEOADD", "g", *(part for it in range(1_100) for part in (*point(), it))]]
    for _ in range(25):
        width, height = (10 ** random.uniform(0, 3) for _ in range(2))
        shape = random.choice([("BYRADIUS", width), ("BYBOX", width, height)])
        details = random.sample(["WITHDIST", "WITHHASH", "WITHCOORD"], random.randrange(4))
        commands.append(["GEOSEARCH", "g", "FROMLONLAT", *point(), *shape, "km", "ASC", *details])
    same_replies([*commands, ["GEORADIUS", "g", 1, 2, 30_000, "km", "DESC"]])
