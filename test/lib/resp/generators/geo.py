"""Geospatial commands. Other commands never get these keys, because most scores are not positions."""
from replies import shape, unordered

DETAILS = "[withdist] [withhash] [withcoord]"
ORDER = "[asc|desc] [count,I|count,I|count,1000,any|any]"
AREA = "frommember,M|fromlonlat,LON,LAT byradius,SIZE,UNIT|bybox,SIZE,SIZE,UNIT"
TEMPLATES = f"""
geoadd P [nx|xx] [ch|xx] LON LAT M [LON,LAT,M]; geoadd P LON LAT M; geodist P M M [UNIT]; geohash P [M] [M]
geopos P [M] [M]; georadius P LON LAT SIZE UNIT {DETAILS} {ORDER}; georadiusbymember P M SIZE UNIT {DETAILS} {ORDER}
georadius_ro P LON LAT SIZE UNIT [withdist|store,found]; georadiusbymember_ro P M SIZE UNIT {ORDER}
georadius P LON LAT SIZE UNIT store|storedist found {ORDER}; georadiusbymember P M SIZE UNIT [withhash] store found
geosearch P {AREA} {DETAILS} {ORDER}; geosearch P {AREA} asc withdist; zrange found 0 -1 withscores
geosearchstore found P {AREA} {ORDER} [storedist|storedist|withdist]
geosearch P [frommember,M] [fromlonlat,LON,LAT] [byradius,1,m] [bybox,1,1,m] asc withdist [storedist]
"""
TOP_LEVEL = """
geoadd places1 181,0|0,86|inf,0|nan,0 a; set text x; geosearchstore places2 P frommember a byradius 3000 km
command getkeys georadius,a,0,0,1,m,store,b|georadiusbymember,a,m,1,m,storedist,b|georadius,a,0,0,1,m
"""


def longitude(run):
    return (run.random.gauss(run.random.choice([0, 180]), 3) + 180) % 360 - 180


def latitude(run):
    return run.random.choice([0, 60]) + run.random.uniform(-4, 4)


WORDS = {
    "P": ["places1", "places2"] * 6 + ["text"],
    "LON": longitude,
    "LAT": latitude,
    "SIZE": [0, 50, 150.5, 300, 300, 700, 700, 100000, -1],
    "UNIT": ["m", "km", "KM", "km", "mi", "ft"],
}


def fill(run):
    return [["geoadd", key, *[word for member in run.members for word in (longitude(run), latitude(run), member)]]
            for key in ("places1", "places2")]


def any_matches(run):
    return [["georadius", "places1", 0, 0, 500, "km", "count", 2, "any"]]


def corners(run):
    return [["geoadd", "corners", 180, 85.05112878, "a", -180, -85.05112878, "b"], ["geopos", "corners", "a", "b"],
            ["geohash", "corners", "a", "b"], ["zrange", "corners", 0, -1, "withscores"]]


def matches(command, reply):
    if command[-2:] == [2, "any"]:
        return shape(command, reply)
    ordered = "asc" in command or "desc" in command or ("count" in command and "any" not in command)
    return reply if ordered else unordered(command, reply)


SEQUENCES = [any_matches, corners]
NORMALISE = dict.fromkeys(["georadius", "georadius_ro", "georadiusbymember", "georadiusbymember_ro", "geosearch"],
                          matches)
