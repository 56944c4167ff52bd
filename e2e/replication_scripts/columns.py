"""Random types of columns, and values for them."""

from random import Random

TEXT_SETS = [
    "",
    "",
    " CHARSET utf8mb4",
    " CHARSET latin1",
    " CHARSET utf8mb3",
    " CHARSET ascii",
    " COLLATE utf8mb4_bin",
    " COLLATE utf8mb4_general_ci",
    " COLLATE utf8mb4_unicode_ci",
]
TYPES = {
    "integer": ["TINYINT", "SMALLINT UNSIGNED", "MEDIUMINT", "INT", "INT UNSIGNED", "BIGINT"],
    "decimal": ["DECIMAL(10,2)", "DECIMAL(30,12)", "DECIMAL(6)"],
    "real": ["FLOAT", "DOUBLE"],
    "text": ["CHAR(12)", "VARCHAR(20)", "VARCHAR(300)", "TEXT", "MEDIUMTEXT"],
    "bytes": ["BINARY(8)", "VARBINARY(30)", "BLOB"],
    "date": ["DATE", "DATETIME", "DATETIME(3)", "DATETIME(6)", "TIMESTAMP", "TIMESTAMP(6)"],
    "time": ["TIME", "TIME(2)"],
    "year": ["YEAR"],
    "bit": ["BIT(1)", "BIT(10)"],
    "enum": ["ENUM('a','b','é')", "ENUM('b','é','a','new')"],
    "set": ["SET('a','b','é')", "SET('é','b','a','new')"],
    "json": ["JSON"],
}
VALUES = {
    "integer": ["0", "1", "2", "7", "100", "127", "-1", "40000", "2.5", "'12'"],
    "decimal": ["0", "1.5", "-12.345", "99999.995", "0.000000000001", "1e3", "7"],
    "real": [
        *["0", "0.1", "-2.5", "1e20", "48.858372", "7.6712252712e-13", "1/3e6"],
        *["1e-7", "16777217", "622.44", "-1.2345678901234567e-4", "6.27267e-31"],
    ],
    "text": [
        *["''", "'a'", "'A'", "'é'", "'Straße '", "'12'", """'{"n":94.95886283158103}'"""],
        *["'it''s'", r"'a\\b'", "'中'", "'😀'", "'-121.19284421724745'"],
    ],
    "bytes": ["''", "x'00'", "x'ff00'", "'a '", "'é'", "x'0102030405060708'"],
    "date": [
        "'2024-02-29 23:59:59.9996'",
        "'2024-03-31 01:30:00'",
        "'2024-10-27 02:30:00'",
        "'1999-12-31'",
        "'2038-01-01 12:00:00.5'",
        "'0000-00-00'",
        "'2020-02-31'",
        "NOW(6)",
    ],
    "time": ["'00:00:00'", "'12:34:56.789'", "'-838:59:59'", "'-00:00:00.5'", "1234"],
    "year": ["0", "1901", "2024", "'69'", "2155"],
    "bit": ["0", "1", "b'1'", "b'1000000001'"],
    "enum": ["'a'", "'b'", "'é'", "2", "'new'"],
    "set": ["''", "'a'", "'a,é'", "'b,a'", "3"],
    "json": [
        """'{"a": [1, 2.50, "é"], "b c": {"d": null}, "e": "a longer text", "n": 1.1e-31}'""",
        """'{"a": [true, 1e30, 18446744073709551615, [3]], "b c": {}, "e": "😀 and more"}'""",
        "JSON_OBJECT('a', JSON_ARRAY(1.50, DATE '2024-01-02'), 'e', REPEAT('x', 80))",
        "'[]'",
    ],
}
# What a value of each family is changed to, or what a generated column makes of it.
EXPRESSIONS = {
    "integer": ["{} + 1", "{} DIV 2", "{} % 3", "ABS({})", "{} / 3"],
    "decimal": ["{} * 1.1", "ROUND({}, 1)", "{} + 0.005"],
    "real": ["{} * 2", "{} + 0.1"],
    "text": ["CONCAT({}, 'é')", "UPPER({})", "LEFT({}, 2)", "TRIM({})", "HEX({})"],
    "bytes": ["REVERSE({})", "LEFT({}, 3)"],
    "date": ["{} + INTERVAL 1 MONTH", "DATE({})", "{} - INTERVAL 90 MINUTE"],
}
# Generated columns of another family than their input, in which the last digit of a number shows.
CONVERSIONS = {
    "decimal": ["JSON AS (CAST(CONCAT({}) AS JSON))", "VARCHAR(60) AS (CONCAT({} * 1e-9))"],
    "real": [
        "VARCHAR(60) AS (CONCAT({}))",
        "VARCHAR(60) AS ({})",
        "TEXT AS ({} * 3)",
        "CHAR(32) AS (MD5({}))",
        "BIGINT AS (CRC32({} + 1e-9))",
        "INT AS (LENGTH({}))",
        "JSON AS (JSON_EXTRACT(CONCAT('[', {}, ']'), '$[0]'))",
    ],
    "text": [
        "DOUBLE AS (IF(JSON_VALID({0}), JSON_EXTRACT({0}, '$.n'), NULL))",
        "JSON AS (IF(JSON_VALID({0}), CAST({0} AS JSON), NULL))",
    ],
    "json": ["DOUBLE AS ({}->>'$.n')", "TEXT AS ({}->>'$.a')", "CHAR(32) AS (MD5({}))"],
}
JSON_CHANGES = [
    "JSON_SET({}, '$.a[0]', 9)",
    "JSON_SET({}, '$.e', 'short', '$.\"b c\".d', 1)",
    "JSON_REPLACE({}, '$.a[last]', 'z')",
    "JSON_REMOVE({}, '$.a[1]')",
    "JSON_REMOVE(JSON_SET({}, '$.a[9]', 1.5, '$.new', 2), '$.\"b c\"')",
]
# The beginnings of the types that SHOW COLUMNS has. The first that fits counts.
FAMILIES = [
    (("tinyint", "smallint", "mediumint", "int", "bigint"), "integer"),
    (("decimal",), "decimal"),
    (("float", "double"), "real"),
    (("binary", "varbinary", "blob", "tinyblob", "mediumblob", "longblob"), "bytes"),
    (("date", "timestamp"), "date"),
    (("time",), "time"),
    (("year",), "year"),
    (("bit",), "bit"),
    (("enum",), "enum"),
    (("set",), "set"),
    (("json", "longtext"), "json"),
]


def family_of(shown: str) -> str:
    return next((family for names, family in FAMILIES if shown.startswith(names)), "text")


def value(random: Random, family: str) -> str:
    """Mostly a value that every type of the family holds, since those come first."""
    choices = VALUES[family]
    if random.random() < 0.1:
        return random.choice(["NULL", "DEFAULT"])
    return random.choice(choices if random.random() < 0.3 else choices[: len(choices) // 2 + 1])


def type_of(random: Random, family: str) -> str:
    name = random.choice(TYPES[family])
    return name + random.choice(TEXT_SETS) if family == "text" else name


def definition(random: Random, family: str) -> str:
    """A type with its attributes."""
    name, draw = type_of(random, family), random.random()
    nullable = "NOT NULL" if random.random() < 0.2 else "NULL"
    if draw < 0.3 and name.startswith(("DATETIME", "TIMESTAMP")):
        now = "CURRENT_TIMESTAMP" + name.lstrip("ADEIMPST")
        return f"{name} {nullable} DEFAULT {now} ON UPDATE {now}"
    if draw < 0.5 and family != "json" and not any(word in name for word in ["TEXT", "BLOB"]):
        return f"{name} {nullable} DEFAULT {random.choice(VALUES[family][:3])}"
    if draw > 0.97 and name.startswith("VARCHAR(300)"):
        return f"{name} {nullable} DEFAULT (UUID())"
    return f"{name} {nullable}"
