"""Tries each call that replication trusts on MySQL and on Underpin, with values of all its classes.

A row may fail on either server, because that stops a replica. It may not have another result.
"""

import argparse
import itertools
import sys
from collections.abc import Iterator
from pathlib import Path
from random import Random

import known_values as values
import pymysql

LIST = Path(__file__).parent / "../../services/sql/sql-engine/src/binlog/known.txt"
INFIX = "= <> < <= > >= <=> + - * / % div & | ^ << >> xor like regexp rlike".split()
# The forms that are not those of a function, by the number of their arguments.
FORMS = {
    **{(name, 2): [f"({{}} {name} {{}})"] for name in INFIX},
    ("extract", 2): ["EXTRACT({} FROM {})"],
    ("+", 1): ["(0 + {})"],
    ("-", 1): ["(- {})"],
    ("~", 1): ["(~ {})"],
    ("not", 1): ["(NOT {})"],
    ("istrue", 1): ["({} IS TRUE)"],
    ("isfalse", 1): ["({} IS FALSE)"],
    ("between", 3): ["({} BETWEEN {} AND {})"],
    ("in", 3): ["({} IN ({}, {}))"],
    ("case", 2): [
        "IF(id % 2, {}, {})",
        "COALESCE({}, {})",
        "CASE id % 2 WHEN 0 THEN {} ELSE {} END",
    ],
    ("trim", 2): ["TRIM(BOTH {1} FROM {0})"],
    ("ltrim", 2): ["TRIM(LEADING {1} FROM {0})"],
    ("rtrim", 2): ["TRIM(TRAILING {1} FROM {0})"],
    ("position", 2): ["POSITION({} IN {})"],
    ("date_add", 3): ["({} + INTERVAL {} {})"],
    ("date_sub", 3): ["({} - INTERVAL {} {})"],
    ("->", 2): ["{}->{}"],
    ("->>", 2): ["{}->>{}"],
    ("member of", 2): ["({} MEMBER OF ({}))"],
}
NO_SUCH_CALL = [1064, 1305, 1582]
CONDITIONALS = ["case", "nullif", "greatest", "least"]
DATE_MODES = ["", "NO_ZERO_DATE,NO_ZERO_IN_DATE", "ALLOW_INVALID_DATES"]

Rows = dict[int, tuple[bytes | None, ...]]


class Server:
    def __init__(self, port: int, rows: list[str]) -> None:
        self.cursor = pymysql.connect(
            host="127.0.0.1",
            port=port,
            user="root",
            conv={},
            use_unicode=False,
            autocommit=True,
            ssl_disabled=True,
        ).cursor()
        targets = [f"s{at} {ty}" for at, ty in enumerate(values.ALL_TARGETS)]
        for statement in [
            "SET NAMES utf8mb4 COLLATE utf8mb4_0900_ai_ci",
            "SET sql_mode = 'ALLOW_INVALID_DATES'",
            "SET time_zone = '+02:00', timestamp = 1711846799.5, sql_log_bin = 0",
            "DROP DATABASE IF EXISTS known",
            "CREATE DATABASE known COLLATE utf8mb4_0900_ai_ci",
            "USE known",
            f"CREATE TABLE t (id INT PRIMARY KEY, {values.DEFINITIONS})",
            f"CREATE TABLE s (id INT PRIMARY KEY, {', '.join(targets)})",
            f"INSERT INTO t VALUES {', '.join(rows)}",
            "SET sql_mode = ''",
        ]:
            self.cursor.execute(statement)

    def lacks(self, call: str) -> bool:
        """Whether there is no such call, whatever its arguments are."""
        try:
            self.cursor.execute(f"SELECT {call} FROM t LIMIT 0")
        except pymysql.Error as error:
            return error.args[0] in NO_SUCH_CALL
        return False

    def rows(self, statements: list[str], condition: str) -> Rows | None:
        """The rows of the last statement by their ids, or None after an error."""
        try:
            for statement in statements:
                self.cursor.execute(f"{statement} WHERE {condition}")
        except pymysql.Error:
            if not self.cursor.connection.open:
                raise
            return None
        return {int(row[0]): row[1:] for row in self.cursor}


def entries() -> Iterator[tuple[str, list[list[str]]]]:
    for line in LIST.read_text().splitlines():
        if line and not line.startswith("#"):
            names, signatures = line.split(": ")
            for name in names.split(","):
                yield name, [it.split() for it in signatures.split(" | ")]


def arguments(random: Random, name: str, words: list[str], draws: int) -> Iterator[list[str]]:
    """Every sample at every place, and for two arguments every pair of classes."""
    places = [[values.samples(name, at, it) for it in word] for at, word in enumerate(words)]

    def draw() -> list[str]:
        return [random.choice(random.choice(place)) for place in places]

    for _ in range(draws):
        for at, place in enumerate(places):
            for sample in itertools.chain(*place):
                drawn = draw()
                yield [*drawn[:at], sample, *drawn[at + 1 :]]
        if len(places) in (0, 2):
            yield from ([random.choice(it) for it in pair] for pair in itertools.product(*places))


def trials(
    mysql: Server, random: Random, name: str, words: list[str], draws: int
) -> Iterator[list[str]]:
    """The statements of each trial. The last one reads its results."""
    if name in ("store", "cast"):
        sources = [it for letter in words[0] for it in values.samples(name, 0, letter)]
        targets = values.TARGETS if name == "store" else values.CASTS
        for source, ty in itertools.product(sources, [t for it in words[1] for t in targets[it]]):
            if name == "cast":
                yield [f"SELECT id, CAST({source} AS {ty}), CONCAT(CAST({source} AS {ty})) FROM t"]
                continue
            column = f"s{values.ALL_TARGETS.index(ty)}"
            shown = f"{column} + 0e0" if ty.startswith("FLOAT") else column
            yield [
                f"REPLACE INTO s (id, {column}) /* {ty} */ SELECT id, {source} FROM t",
                f"SELECT id, {shown} FROM s",
            ]
        return
    for count in range(len(words) if words[-1] == "-" else max(len(words) + 2, 4)):
        all_drawn = list(arguments(random, name, (words + words[-1:] * 3)[:count], draws))
        # Arguments that only repeat the last word need fewer trials.
        is_repeated = count > len(words) and (name, count) not in FORMS
        for drawn in (
            random.sample(all_drawn, min(len(all_drawn), 15 * draws)) if is_repeated else all_drawn
        ):
            plain = f"{name}({', '.join(['{}'] * count)})"
            call = random.choice(FORMS.get((name, count), [plain])).format(*drawn)
            if mysql.lacks(call):
                break
            # A real that a conditional has passed on is not trusted as text.
            kinds = {letter for letter in "fWte" if set(drawn) & set(values.SAMPLES[letter])}
            passes_real = name in CONDITIONALS and kinds and kinds <= set("fW")
            second = f"{call} + 0e0" if passes_real else f"CONCAT({call})"
            yield [f"SELECT id, {second if passes_real else call}, {second} FROM t"]


def compare(servers: list[Server], statements: list[str], rows: int) -> tuple[int, str | None]:
    """How many rows both servers have computed, and the first that differs."""
    theirs, ours = servers[0].rows(statements, "TRUE"), None
    if theirs is None and servers[0].rows(statements, "FALSE") is None:
        return 0, None
    if theirs is not None:
        ours = servers[1].rows(statements, "TRUE")
    if theirs is None or ours is None:
        theirs, ours = {}, {}
        for row in range(rows):
            if found := servers[0].rows(statements, f"id = {row}"):
                theirs |= found
                ours |= servers[1].rows(statements, f"id = {row}") or {}
    differing = (f"row {id}: {theirs[id]} and {it}" for id, it in ours.items() if theirs[id] != it)
    return len(ours), next(differing, None)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mysql_port", type=int)
    parser.add_argument("underpin_port", type=int)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rows", type=int, default=40)
    parser.add_argument("--draws", type=int, default=1)
    parser.add_argument("--only", nargs="*", help="the names of the calls to try")
    options = parser.parse_args()
    rows = values.rows(Random(options.seed), options.rows)
    servers = [Server(port, rows) for port in (options.mysql_port, options.underpin_port)]
    faults = total = 0
    for name, signatures in entries():
        if options.only and name not in options.only:
            continue
        for words, mode in itertools.product(signatures, DATE_MODES):
            if mode and not set("DK") & set("".join(words)):
                continue
            for server in servers:
                server.cursor.execute(f"SET sql_mode = '{mode}'")
            random, compared = Random(f"{options.seed} {name} {words}"), 0
            for statements in trials(servers[0], random, name, words, options.draws):
                count, difference = compare(servers, statements, options.rows)
                compared += count
                if difference:
                    faults += 1
                    print(f"DIFFERENT ({mode}) {statements[0]}: {difference:.300}", flush=True)
            if not compared:
                faults += 1
                print(f"NOT TRIED {name}: {words}", flush=True)
            total += compared
    print(f"{total} results were compared, with {faults} faults")
    sys.exit(faults > 0)


if __name__ == "__main__":
    main()
