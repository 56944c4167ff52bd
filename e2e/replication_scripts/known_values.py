"""The columns, expressions and constants that stand for each class of arguments."""

from collections.abc import Callable
from random import Random


def quoted(texts: str) -> list[str]:
    return [f"'{it}'" for it in texts.split("|")]


def real(random: Random) -> str:
    """Mostly of a size at which a server chooses between forms."""
    exponent = random.choice([random.randint(-17, 17)] * 4 + [random.randint(-37, 37)])
    return f"{random.uniform(-10, 10):.{random.choice([0, 2, 5, 10, 15, 16, 16])}f}e{exponent}"


def json_number(random: Random) -> str:
    def digits() -> str:
        return "".join(random.choices("0123456789", k=random.randint(1, 22)))

    whole = random.choice(["0", str(random.randrange(200)), str(int(digits()))])
    fraction = random.choice(["", f".{digits()}", f".{digits()}", f".0000{digits()}"])
    exponent = random.choice(
        ["", "", f"e{random.randint(-30, 30)}", f"E{random.randint(-340, 280)}"]
    )
    return random.choice(["", "-"]) + whole + fraction + exponent


def document(random: Random) -> str:
    a, b, c = (json_number(random) for _ in range(3))
    text = random.choice(["é", "a", "12", "2024-01-02", ""])
    whole = f'{{"a": {a}, "b": [{b}, {c}, 7, true, null], "c": "{text}", "d": {{"a": 1.5}}}}'
    return "'" + random.choice([whole, whole, whole, whole, a, f"[{a}, 2]", f'"{text}"']) + "'"


SMALL = "0 1 -1 2 3 7 -3 12 100 127".split()
INTEGERS = [*SMALL, "2147483647", "-2147483648", "20240229", "1711846799", "202402"]
WORDS = quoted("|a|A|é|Straße |a,b| ab c|中😀|it''s|a\\\\b|a%|12|1.5x|a_|b|E")
WORDS += quoted(" |a\\0b|a\\t|\\n7|İıǅȺﬁ|e\u0301|ÿµ€|ss|a---b")
WORDS += quoted("-0|1e3|.5|+ 1|1e|-|0x1A|1-2-3|99999999999999999999")
DATES = quoted(
    "2024-02-29 23:59:59.9996|2024-03-31 01:30:00|1999-12-31|2038-01-01 12:00:00.5|"
    "2021-01-03 00:00:01|1000-01-01|9999-12-31 10:00:00|0000-00-00|1970-01-02 03:04:05.678|"
    "2024-00-00|2024-05-00 01:00:00|0000-01-01|0099-03-01|9999-12-31 23:59:59.999999|2023-02-31"
)
ODD_DATES = quoted(
    "2024-01-02T03:04:05Z|2024-01-02T03:04:05.5+05:30|24/1/2 3.4.5|2024-02-30|2024-00-10|2024-01|"
    " 2024-01-02 |2024-01-02 24:00:00|20240102030405.9999996|0001-01-01|2024-01-02 03:04 PM"
)
TIMES = quoted("00:00:00|12:34:56.789|-838:59:59|-00:00:00.5|100:00:01|23:59:59.995")
ADDRESSES = quoted("10.0.0.1|::1|::ffff:1.2.3.4|6ccd780c-baba-1026-9564-5b8c656024db|4a6F|YWJj|1.2")
BYTES = [
    "''",
    "x'00'",
    "x'ff00'",
    "'a '",
    "'é'",
    "x'0a000001'",
    "x'00000000000000000000ffff01020304'",
]
COLUMNS: dict[str, tuple[str, list[str] | Callable[[Random], str]]] = {
    "i1": ("TINYINT", SMALL),
    "i4": ("INT", INTEGERS),
    "i8": ("BIGINT", [*INTEGERS, "9223372036854775807", "-9007199254740993"]),
    "u8": ("BIGINT UNSIGNED", ["0", "1", "5", "64", "4294967295", "18446744073709551615"]),
    "u4": ("INT UNSIGNED", ["0", "7", "123456", "4294967295"]),
    "d2": ("DECIMAL(10,2)", ["0", "1.5", "-2.5", "-12.35", "99999.99", "0.01", "7"]),
    "d14": ("DECIMAL(30,14)", lambda it: f"{it.uniform(-200, 200):.14f}"),
    "f4": ("FLOAT", real),
    "f8": ("DOUBLE", real),
    "h8": (
        "DOUBLE",
        ["0", "0.5", "-2.5", "1.5", "48.858372", "100", "1e15", "-1.2345678901234567e-300"],
    ),
    "m8": ("DOUBLE(12,3)", ["0", "1.145", "-2.5", "622.44"]),
    "tv": ("VARCHAR(40)", WORDS),
    "tb": ("TEXT COLLATE utf8mb4_bin", WORDS),
    "tl": ("CHAR(12) CHARSET latin1", WORDS),
    "tn": ("VARCHAR(60)", lambda it: f"'{it.choice([real(it), *SMALL, '2.50'])}'"),
    "td": ("VARCHAR(40)", [*DATES, "'20240102'", "'12:34:56'", "''", *ODD_DATES]),
    "tj": ("TEXT", document),
    "ta": ("VARCHAR(40)", [*ADDRESSES, "'+01:00'", "'-03:30'"]),
    "en": ("ENUM('b','a','12','é')", quoted("a|b|12|é")),
    "st": ("SET('a','b','é')", quoted("|a|a,é|b")),
    "bv": ("VARBINARY(30)", BYTES),
    "dd": ("DATE", DATES),
    "dt": ("DATETIME(6)", DATES),
    "ts": ("TIMESTAMP NULL", DATES),
    "t0": ("TIME", TIMES),
    "t3": ("TIME(3)", TIMES),
    "yr": ("YEAR", ["0", "1901", "2024", "2155"]),
    "bt": ("BIT(10)", ["0", "1", "65", "513"]),
    "js": ("JSON", document),
    "gp": ("POINT", lambda it: f"POINT({it.uniform(-90, 90)}, {it.uniform(-90, 90)})"),
}
DEFINITIONS = ", ".join(f"{name} {ty}" for name, (ty, _) in COLUMNS.items())

REALS = ["f4", "f8", "h8", "m8", "(f8 * 3)", "(- f4)", "7.6712252712e-13"]
SAMPLES = {
    "i": ["i1", "i4", "i8", "u4", "u8", "(i1 > 0)", "3"],
    "I": ["i1", "i4", "i8", "u4", "3"],
    "U": ["u4", "u8"],
    "W": ["f8", "h8", "m8", "(f8 * 3)", "IFNULL(h8, 0)"],
    "x": ["(f8 * 3)", "(m8 * m8)", "(- f4)"],
    "p": ["d2", "d14", "ROUND(d2, 1)", "ABS(d2)", "IF(id % 3, d2, 0)"],
    "d": ["d2", "d14", "(i4 * 0.7)", "(d2 * i1)", "(d2 - d2)", "IF(id % 3, d2, 0)", "2.50"],
    "f": [*REALS, "IFNULL(f4, 0)", "IF(id % 3, f4, h8)"],
    "r": [*REALS, "(- m8)"],
    "t": ["tv", "tb", "tl", "tn", "td", "tj", "ta", "js->>'$.a'", "'a'"],
    "e": ["en", "st"],
    "b": ["bv", "UNHEX(MD5(id))"],
    "D": ["dd", "dt", "ts", "(dt + INTERVAL 1 DAY)"],
    "K": ["dd", "dt", "ts"],
    "T": ["t0", "t3"],
    "y": ["yr"],
    "B": ["bt"],
    "j": ["js", "js->'$.a'", "js->'$.c'", "js->'$.b[2]'"],
    "g": ["gp"],
    "n": ["0", "1", "2", "3", "6", "16", "256"],
    "S": DATES[:5],
}
UNITS = "MICROSECOND SECOND MINUTE HOUR DAY WEEK MONTH QUARTER YEAR".split()
PATHS = quoted("$.a|$.b|$.b[1]|$.c|$.d.a|$[0]|$.new|$|$.b[*]")
FORMATS = quoted("%Y-%m-%d|%Y-%m-%d %H:%i:%s.%f|%y %c %e %k %S|%T|%Y%m")
TARGETS = {
    "i": ["TINYINT", "INT UNSIGNED", "BIGINT"],
    "d": ["DECIMAL(12,2)", "DECIMAL(40,20)"],
    "f": ["FLOAT(9,1)", "DOUBLE(12,2)"],
    "F": ["FLOAT", "DOUBLE"],
    "t": ["CHAR(9)", "VARCHAR(200)", "TEXT"],
    "L": ["VARCHAR(40)"],
    "e": ["ENUM('a','12','b')", "SET('b','a')"],
    "b": ["BINARY(16)", "BLOB"],
    "D": ["DATE", "DATETIME(3)", "TIMESTAMP NULL"],
    "T": ["TIME(1)"],
    "y": ["YEAR"],
    "B": ["BIT(10)"],
    "j": ["JSON"],
    "g": ["GEOMETRY"],
}
ALL_TARGETS = [ty for types in TARGETS.values() for ty in types]
CASTS = {
    "i": ["SIGNED", "UNSIGNED"],
    "d": TARGETS["d"],
    "W": ["DOUBLE"],
    "t": ["CHAR", "CHAR(9)", "CHAR CHARSET latin1"],
    "b": ["BINARY", "BINARY(9)"],
    "D": ["DATE", "DATETIME(3)"],
    "T": ["TIME(1)"],
    "j": ["JSON"],
}


def constants(name: str, at: int) -> list[str]:
    """The constant texts that a call can take at a position."""
    match name, at:
        case ("date_add" | "date_sub", 1):
            return quoted("1|-2|1:30")
        case ("date_add" | "date_sub" | "extract", _):
            return [*UNITS, "YEAR_MONTH", "HOUR_MINUTE"]
        case ("timestampadd" | "timestampdiff", _):
            return UNITS
        case ("json_object", _):
            return quoted("a|%2%|é")
        case _ if name.startswith(("json", "->")):
            return PATHS
        case _ if name.endswith("format"):
            return FORMATS
        case _:
            return quoted("|a|A|é|,| |a%|%b_|12|.|ss|0|--")


def samples(name: str, at: int, letter: str) -> list[str]:
    if letter == "u":
        return [it for it in constants(name, at) if it != "YEAR"]
    return constants(name, at) if letter in "cw" else SAMPLES[letter]


def rows(random: Random, count: int) -> list[str]:
    """Each column goes through all its values, in an order of its own."""
    columns = []
    for _, source in COLUMNS.values():
        listed = [source(random) for _ in range(count)] if callable(source) else source * count
        columns.append(random.sample(["NULL", *listed[: count - 1]], count))
    return [f"({id}, {', '.join(row)})" for id, row in enumerate(zip(*columns, strict=True))]
