"""Values at the edges of each type, as text, and arrays of them."""

_DATES = ["4714-11-24 BC", "0001-01-01", "2024-02-29", "infinity", "-infinity"]
_MOMENTS = [*_DATES, "294276-12-31 23:59:59.999999"]
_TEXTS = [
    *("", " ", "a", "é\U0010ffff", "%", "\\", "(", "0", "-1", "1e400", "{}", "{a,NULL}", "[1]"),
    *("year", "epoch", "UTC", "hex", "g", "YYYY-MM-DD", "S999D9", "%1$s %I", "pg_class", "SELECT"),
    "ab" * 200,
]
_JSON = ["null", "true", "-0.50", "1e400", '"é"', "[]", "{}", '[1, [null], {"a": {"0": "b"}}]']
_OIDS = ["0", "23", "1259", "2200", "4294967295"]
_FLOATS = ["0", "-0", "0.5", "-1", "2", "NaN", "Infinity", "-Infinity"]
#: The enumerated type, which the test creates.
ENUM = "edge_mood"

SCALARS = {
    "bool": ["t", "f"],
    "int2": ["-32768", "-1", "0", "1", "32767"],
    "int4": ["-2147483648", "-1", "0", "1", "2", "23", "2147483647"],
    "int8": ["-9223372036854775808", "-1", "0", "1", "4294967296", "9223372036854775807"],
    "float4": [*_FLOATS, "1e-45", "3.4e38"],
    "float8": [*_FLOATS, "5e-324", "9.3e18", "-1.7e308"],
    "numeric": [*_FLOATS, "1e-300", "9223372036854775807.5", "-1e300"],
    "text": _TEXTS,
    "varchar": _TEXTS[:8],
    "bpchar": ["", "a  ", "é"],
    "name": ["", "postgres", "public", "n" * 63],
    '"char"': ["", "a", "\\377"],
    "bytea": ["", "\\x00", "\\xff255f5c"],
    "uuid": ["00000000-0000-0000-0000-000000000000", "ffffffff-ffff-ffff-ffff-ffffffffffff"],
    "date": [*_DATES, "5874897-12-31"],
    "time": ["00:00", "12:30:00.000001", "24:00"],
    "timetz": ["00:00+15:59:59", "12:30:00.000001+00", "24:00-15:59:59"],
    "timestamp": _MOMENTS,
    "timestamptz": _MOMENTS,
    "interval": [
        *("0", "1 microsecond", "1 month -30 days", "178956970 years 7 months"),
        *("-178956970 years -8 months -2147483648 days", "2562047788:00:54.775807"),
    ],
    "json": _JSON,
    "jsonb": _JSON,
    "pg_lsn": ["0/0", "FFFFFFFF/FFFFFFFF"],
    "tsvector": ["", "a b", "a:1,16383A b:16383"],
    "tsquery": ["", "!a", "a:* <16384> !b <16384> (a | b)"],
    "regconfig": [*_OIDS, "english"],
    "inet": ["0.0.0.0/0", "255.255.255.255", "::/0", "ffff::ffff/1"],
    "cidr": ["0.0.0.0/0", "255.255.255.255", "::/0", "ffff::ffff"],
    "macaddr": ["000000000000", "ffffffffffff"],
    "refcursor": ["", "<unnamed portal 1>"],
    "jsonpath": ["$", "strict $.**[last]", "-$ / 0 > $x"],
    "int4range": ["empty", "(,)", "[-2147483648,2147483647)"],
    "numrange": ["empty", "[-Infinity,NaN]"],
    "daterange": ["(,)", "[-infinity,infinity]"],
    "int4multirange": ["{}", "{(,)}", "{[-2147483648,0),[1,2147483647)}"],
    "nummultirange": ["{}", "{[-Infinity,0),(0,NaN]}"],
    "datemultirange": ["{(,)}", "{[-infinity,infinity]}"],
    "money": ["-92233720368547758.08", "0", "92233720368547758.07"],
    "macaddr8": ["000000000000", "ffffffffffffffff"],
    "tid": ["(0,0)", "(4294967295,65535)"],
    "xid": ["0", "4294967295"],
    "xid8": ["0", "18446744073709551615"],
    "pg_snapshot": ["1:1:", "1:18446744073709551615:1,5"],
    "txid_snapshot": ["1:1:", "1:18446744073709551615:1,5"],
    "bit": ["0", "1"],
    "varbit": ["", "1", "xffffffffffffffff0"],
    "oid": _OIDS,
    "regclass": _OIDS,
    "regtype": _OIDS,
    "regproc": _OIDS,
    "regrole": _OIDS,
    "regnamespace": _OIDS,
    "int2vector": ["", "1 -32768"],
    "oidvector": ["", "23 4294967295"],
    "vector": ["[0]", "[3e38,-3e38]", "[1e-45,0,1]"],
    "halfvec": ["[0]", "[65504,-65504]", "[6e-8,0,1]"],
    "sparsevec": ["{}/1", "{1:3e38,2:-3e38}/2", "{1000000000:1e-45}/1000000000"],
    ENUM: ["sad", ""],
}


def arrays_of(values: list[str]) -> list[str]:
    quoted = ['"' + it.replace("\\", "\\\\").replace('"', '\\"') + '"' for it in values]
    first, last = quoted[0], quoted[-1]
    return [
        "{}",
        "{NULL}",
        "{" + ",".join(quoted) + "}",
        f"{{{{{first},NULL}},{{{last},{first}}}}}",
        f"[-2147483648:-2147483647]={{{last},{first}}}",
        f"[2147483646:2147483646]={{{quoted[1]}}}",
    ]


#: The values of each type, array types included.
VALUES = SCALARS | {f"{name}[]": arrays_of(values) for name, values in SCALARS.items()}
