"""Computes random nestings of the known calls as generated columns, on MySQL and on Underpin.

If Underpin logs no assertions for a column, it trusts the expression, and all values must be equal.
Otherwise each assertion must fail on MySQL exactly if its row has another value there.
"""

import argparse
import re
import sys
from collections import Counter
from random import Random

import known_values as values
import pymysql
from known_calls import FORMS, Rows, Server, entries
from pymysql.constants import FIELD_TYPE as TYPE

# The classes that a result of each type may stand for. Any other type is text.
CLASSES = {
    **dict.fromkeys([TYPE.TINY, TYPE.SHORT, TYPE.LONG, TYPE.LONGLONG, TYPE.YEAR], "iI"),
    **dict.fromkeys([TYPE.FLOAT, TYPE.DOUBLE], "fWxr"),
    **dict.fromkeys([TYPE.DATE, TYPE.DATETIME, TYPE.TIMESTAMP], "D"),
    TYPE.NEWDECIMAL: "dp",
    TYPE.TIME: "T",
    TYPE.JSON: "j",
    TYPE.GEOMETRY: "g",
}
# The calls that have most forms are drawn more often.
WEIGHTS = {"case": 6, "cast": 4}
NESTED_LENGTH_MAX = 70
# The share of the columns without a difference whose assertions are tried too.
ASSERTED_SHARE = 0.05
ASSERTION_FAILED = 1411
ALWAYS_FAILS = b"may differ for a zero or invalid date"


class Expressions:
    """Makes each expression of samples and of earlier expressions."""

    def __init__(self, random: Random, mysql: Server) -> None:
        self.random, self.mysql = random, mysql
        calls = [(name, words) for name, signatures in entries() for words in signatures]
        self.stores = [words for name, words in calls if name == "store"]
        self.calls = [it for it in calls if it[0] != "store" for _ in range(WEIGHTS.get(it[0], 1))]
        self.earlier: dict[str, list[str]] = {}

    def argument(self, name: str, at: int, word: str) -> str:
        letter = self.random.choice(word)
        is_nested = letter in self.earlier and self.random.random() < 0.5
        return self.random.choice(
            self.earlier[letter] if is_nested else values.samples(name, at, letter)
        )

    def call(self) -> str:
        choice = self.random.choice
        name, words = choice(self.calls)
        if name == "cast":
            target = choice(values.CASTS[choice(words[1])])
            return f"CAST({self.argument(name, 0, words[0])} AS {target})"
        count = choice([count for it, count in FORMS if it == name] or [1, 2, 3])
        words = [it for it in (words + words[-1:] * 3)[:count] if it != "-"]
        drawn = [self.argument(name, at, word) for at, word in enumerate(words)]
        forms = FORMS.get((name, len(drawn)), [f"{name}({', '.join(['{}'] * len(drawn))})"])
        a, b = (self.argument(name, 0, "i") for _ in range(2))
        condition = choice(["id % 2", a, f"({a} AND {b})", f"({a} OR {b})"])
        return choice(forms).replace("id % 2", condition).format(*drawn)

    def column(self) -> str:
        while True:
            call = self.call()
            if not inputs(call) or self.mysql.rows([f"SELECT {call} FROM t"], "FALSE") is None:
                continue
            classes = CLASSES.get(self.mysql.cursor.description[0][1], "t")
            for letter in classes if len(call) <= NESTED_LENGTH_MAX else "":
                self.earlier.setdefault(letter, []).append(call)
            targets = "".join(to for of, to in self.stores if set(of) & set(classes))
            target = self.random.choice([classes[0], self.random.choice(targets)])
            ty = self.random.choice(values.TARGETS[target]).removesuffix(" NULL")
            return f"{ty} AS ({call}) {self.random.choice(['STORED', 'STORED', 'VIRTUAL'])}"


def inputs(expression: str) -> list[str]:
    return sorted(set(re.findall(r"\w+", expression)) & values.COLUMNS.keys())


def compute(server: Server, table: str, column: str, ids: list[int]) -> Rows:
    """Makes the table `g`, and returns the values of those rows that the server accepts."""
    definitions = "".join(f"{it} {values.COLUMNS[it][0]}, " for it in inputs(column))
    server.cursor.execute("DROP TEMPORARY TABLE IF EXISTS g")
    try:
        server.cursor.execute(f"CREATE {table} g (id INT PRIMARY KEY, {definitions}g {column})")
    except pymysql.Error:
        return {}
    names = ", ".join(["id", *inputs(column)])
    insert = [f"INSERT INTO g ({names}) SELECT {names} FROM t"]
    if server.rows(insert, f"id IN ({', '.join(map(str, ids))})") is None:
        for id in ids:
            server.rows(insert, f"id = {id}")
    shown = {"FLOAT": "g * 1e0", "DOUBL": "g * 1e0", "JSON ": "g, JSON_TYPE(g)"}
    return server.rows([f"SELECT id, {shown.get(column[:5], 'g')} FROM g"], "TRUE") or {}


def assertions(underpin: Server, column: str, ids: list[int]) -> list[bytes]:
    """What the binlog asserts about these rows, in their order."""
    cursor = underpin.cursor
    cursor.execute("SHOW BINARY LOG STATUS")
    file, offset, *_ = cursor.fetchall()[0]
    cursor.execute("SET sql_log_bin = 1")
    compute(underpin, "TABLE", column, ids)
    cursor.execute("SET sql_log_bin = 0")
    cursor.execute("DROP TABLE g")
    cursor.execute(f"SHOW BINLOG EVENTS IN '{file.decode()}' FROM {int(offset)}")
    texts = [event[5].removeprefix(b"use `known`; ") for event in cursor]
    return [it for it in texts if it.startswith(b"DO ")]


def holds(mysql: Server, assertion: bytes) -> bool:
    try:
        mysql.cursor.execute(assertion.decode())
    except pymysql.Error as error:
        if error.args[0] != ASSERTION_FAILED:
            raise
        return False
    return True


def judge(mysql: Server, underpin: Server, column: str, rows: int, is_asserted: bool) -> str:
    """What has become of a column. A fault is printed, and its name is in upper case."""
    theirs = compute(mysql, "TEMPORARY TABLE", column, list(range(rows)))
    ours = compute(underpin, "TEMPORARY TABLE", column, sorted(theirs)) if theirs else {}
    differing = [id for id in ours if ours[id] != theirs[id]]
    if not differing and not (is_asserted and ours):
        return "equal" if ours else "refused"
    if logged := assertions(underpin, column, sorted(ours)):
        pairs = zip(sorted(ours), logged, strict=True)
        wrong = [
            id for id, it in pairs if holds(mysql, it) == (id in differing or ALWAYS_FAILS in it)
        ]
        outcome, fault = "caught" if differing else "asserted equal", "WRONG ASSERTION"
    else:
        wrong, outcome, fault = differing, "equal", "DIFFERENT"
    for id in wrong[:1]:
        row = mysql.rows([f"SELECT id, {', '.join(inputs(column))} FROM t"], f"id = {id}")
        print(f"{fault}: {column} of {row}: {theirs[id]} and {ours[id]}", flush=True)
    return fault if wrong else outcome


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mysql_port", type=int)
    parser.add_argument("underpin_port", type=int)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rows", type=int, default=40)
    parser.add_argument("--columns", type=int, default=3000)
    options = parser.parse_args()
    random = Random(options.seed)
    rows = values.rows(random, options.rows)
    mysql, underpin = (Server(port, rows) for port in (options.mysql_port, options.underpin_port))
    for server in mysql, underpin:
        # The listing of an assertion does not show its time zone.
        server.cursor.execute("SET time_zone = '+00:00'")
    expressions = Expressions(random, mysql)
    outcomes = Counter(
        judge(mysql, underpin, expressions.column(), options.rows, random.random() < ASSERTED_SHARE)
        for _ in range(options.columns)
    )
    print(", ".join(f"{count} {outcome}" for outcome, count in outcomes.most_common()))
    sys.exit(any(it.isupper() for it in outcomes) or not outcomes["asserted equal"])


if __name__ == "__main__":
    main()
