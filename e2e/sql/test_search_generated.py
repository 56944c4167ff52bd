"""Generated searches and partitions, beside the MySQL whose port is in UNDERPIN_REFERENCE."""

import datetime
import os
import random

import pymysql
import pytest
from conftest import connect, rows

SEED = int(os.environ.get("UNDERPIN_SEED", "1"))
ROUNDS = int(os.environ.get("UNDERPIN_ROUNDS", "400"))

LATIN = (
    "apple Apple apples applet pear pears plum the with is zz café cafe crème straße strasse "
    "x_y 2024 12 don't well-known naïve"
).split()
CHINESE = "数据 数据库 管理 系统 仓库 库 全文 搜索引擎 mysql bx table，".split()


@pytest.fixture
def both(db, database):
    """Runs a statement on both servers, and returns the rows or the error of each."""
    mysql = connect(port=int(os.environ["UNDERPIN_REFERENCE"]))
    rows(mysql, f"DROP DATABASE IF EXISTS {database}")
    rows(mysql, f"CREATE DATABASE {database} CHARACTER SET utf8mb4")
    mysql.select_db(database)

    def answer(server, statement, arguments):
        try:
            return rows(server, statement, arguments)
        except pymysql.MySQLError as error:
            return error.args[0]

    return lambda statement, arguments=None: [
        answer(it, statement, arguments) for it in (db, mysql)
    ]


def same(both, statement, arguments=None):
    ours, theirs = both(statement, arguments)
    assert ours == theirs, (statement, arguments)
    return ours


def boolean_query(draw, words, has_distances, depth=0):
    def operand():
        kind = draw.random()
        if kind < 0.15 and depth < 2:
            return f"({boolean_query(draw, words, has_distances, depth + 1)})"
        if kind < 0.35:
            phrase = " ".join(draw.sample(words, draw.randint(1, 3)))
            is_near = has_distances and draw.random() < 0.4
            return f'"{phrase}"' + (f" @{draw.randint(1, 6)}" if is_near else "")
        word = draw.choice(words)
        return word[: draw.randint(1, 5)] + "*" if kind > 0.85 else word

    operators = ["", "", "", "+", "+", "-", ">", "<", "~"]
    return " ".join(draw.choice(operators) + operand() for _ in range(draw.randint(1, 3)))


@pytest.mark.parametrize(
    ("collation", "parser"),
    [
        ("utf8mb4_0900_ai_ci", ""),
        ("utf8mb4_general_ci", ""),
        ("utf8mb4_unicode_ci", ""),
        ("utf8mb4_0900_as_cs", ""),
        ("utf8mb4_bin", ""),
        ("latin1_swedish_ci", ""),
        ("utf8mb4_0900_ai_ci", "WITH PARSER ngram"),
    ],
)
def test_searches_find_the_same_rows(both, collation, parser):
    draw, words = random.Random(f"{SEED} {collation} {parser}"), CHINESE if parser else LATIN
    # MySQL is inconsistent about capital letters under `_bin`, and about ß under `_as_cs`.
    left_out = {"utf8mb4_bin": "Apple", "utf8mb4_0900_as_cs": "straße"}.get(collation)
    words = [it for it in words if it != left_out]
    gaps = [" ", " ", " ", ", ", ". ", "" if parser else "\n"]

    def text():
        return "".join(draw.choice(words) + draw.choice(gaps) for _ in range(draw.randint(0, 7)))

    columns = "id int PRIMARY KEY, a varchar(200), b text"
    same(both, f"CREATE TABLE t ({columns}) COLLATE {collation}")
    # MySQL can miss a phrase of ngrams that follows an empty column.
    for id in range(60):
        same(both, "INSERT INTO t VALUES (%s, %s, %s)", [id, text() or None, text()])
    # In rows that it has not yet written to its index, MySQL finds no prefix after a phrase.
    same(both, f"ALTER TABLE t ADD FULLTEXT (a, b) {parser}")
    same(both, "ANALYZE TABLE t")
    differences, hits = [], 0
    for _ in range(ROUNDS):
        mode = draw.choice(["IN BOOLEAN MODE"] * 6 + ["", "", "WITH QUERY EXPANSION"])
        query = " ".join(draw.sample(words, draw.randint(1, 3)))
        if "BOOLEAN" in mode:
            query = boolean_query(draw, words, not parser)
        match = f"MATCH (a, b) AGAINST (%s {mode})"
        ours, theirs = both(f"SELECT id FROM t WHERE {match} ORDER BY id", [query])
        hits += bool(theirs) and isinstance(theirs, list)
        if ours != theirs:
            differences.append((query, mode, ours, theirs))
    assert differences == [] and hits > ROUNDS / 4
    # The clear cases are different words that are each written in one way.
    plain = (
        ["数据", "管理", "仓库", "搜索"] if parser else ["pear", "plum", "applet", "2024", "x_y"]
    )
    for _ in range(ROUNDS // 10):
        mode, signs = draw.choice([("", [""]), ("IN BOOLEAN MODE", ["", "+", "-", ">", "<"])])
        query = " ".join(draw.choice(signs) + it for it in draw.sample(plain, draw.randint(1, 3)))
        ranks = both(f"SELECT MATCH (a, b) AGAINST (%s {mode}) FROM t ORDER BY id", [query])
        ours, theirs = ([rank for (rank,) in it] for it in ranks)
        assert ours == pytest.approx(theirs, abs=1e-5), query


INTEGERS = ["a", "b", "u", "a + b", "a DIV 7", "MOD(b, 9)", "ABS(a) * 2", "-a", "FLOOR(m)"]
DATES = ["YEAR(d)", "TO_DAYS(d)", "TO_SECONDS(t)", "MONTH(t)", "WEEKDAY(d)", "DAYOFYEAR(d)"]
DATES += ["YEARWEEK(d)", "HOUR(t)", "EXTRACT(YEAR_MONTH FROM d)", "UNIX_TIMESTAMP(z)"]
TABLE = (
    "CREATE TABLE t (id int, a smallint, b int, u bigint unsigned, m decimal(6, 2), d date, "
    "t datetime, z timestamp NULL, s varchar(5), y varbinary(5))"
)


def partitioning(draw, both):
    """A PARTITION BY clause whose values come from the rows, with the names of its partitions."""
    kind = draw.choice(["RANGE", "LIST", "RANGE COLUMNS", "LIST COLUMNS", "HASH", "KEY"])
    source = draw.choice(INTEGERS + DATES)
    if kind.endswith(("COLUMNS", "KEY")):
        columns = ["a", "b", "u", "d", "y"] if kind == "KEY" else ["a", "b", "d", "t", "s"]
        source = ", ".join(draw.sample(columns, draw.randint(1, 2)))
    count = draw.randint(2, 7)
    if kind in ("HASH", "KEY"):
        clause = f"{draw.choice(['', 'LINEAR'])} {kind} ({source}) PARTITIONS {count}"
        return clause, [f"p{number}" for number in range(count)]
    values = both(f"SELECT DISTINCT {source} FROM t ORDER BY {source}")[1]
    if "RANGE" in kind:
        values = [it for it in values if None not in it]
    values = [", ".join(pymysql.converters.escape_item(v, "utf8") for v in it) for it in values]
    if "RANGE" in kind:
        chosen = sorted(draw.sample(range(len(values)), min(count, len(values))))
        limits = [values[at] for at in chosen] + [", ".join(["MAXVALUE"] * len(source.split(", ")))]
        limits[-1] = limits[-1] if "COLUMNS" in kind else "MAXVALUE"
        parts = [f"LESS THAN ({it})" for it in limits]
    else:
        values = [f"({it})" if "COLUMNS" in kind and "," in source else it for it in values]
        parts = [f"IN ({', '.join(values[at::count])})" for at in range(min(count, len(values)))]
    parts = [f"PARTITION p{number} VALUES {it}" for number, it in enumerate(parts)]
    return f"{kind} ({source}) ({', '.join(parts)})", [f"p{it}" for it in range(len(parts))]


def test_rows_lie_in_the_same_partitions(both):
    draw = random.Random(SEED)

    def row(id):
        time = datetime.datetime(1995, 1, 1) + datetime.timedelta(seconds=draw.randrange(10**9))
        text = draw.choice(["a", "A", "b", "é", "e", "", "ab", "Zz"])
        unsigned = draw.choice([draw.randrange(99), draw.randrange(2**64)])
        values = [draw.randint(-99, 99), draw.randint(-(10**6), 10**6), unsigned]
        values += [draw.randint(-999, 999) / 100, time.date(), time, time, text, text.encode()]
        return [id, *(None if draw.random() < 0.1 else value for value in values)]

    def insert(ids):
        marks = ", ".join(["%s"] * len(ids))
        same(both, f"INSERT IGNORE INTO t VALUES {marks}", [tuple(row(id)) for id in ids])

    for _ in range(ROUNDS // 8):
        same(both, "DROP TABLE IF EXISTS t")
        same(both, TABLE)
        insert(range(30))
        clause, names = partitioning(draw, both)
        assert same(both, f"ALTER TABLE t PARTITION BY {clause}") == [], clause
        insert(range(30, 40))
        for name in names:
            ours, theirs = both(f"SELECT id FROM t PARTITION ({name}) ORDER BY id")
            assert ours == theirs, (clause, name)
        same(
            both,
            f"ALTER TABLE t {draw.choice(['DROP', 'TRUNCATE'])} PARTITION {draw.choice(names)}",
        )
        ours, theirs = both("SELECT * FROM t ORDER BY id")
        assert ours == theirs, clause
