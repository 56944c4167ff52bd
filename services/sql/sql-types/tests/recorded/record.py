"""Asks MySQL 8.4 the questions in the files beside this one, and writes its answers into them.

Usage: record.py PORT_OF_A_LOCAL_MYSQL [NAME...]

To add a case, append a line with only the question.
"""

import re
import json
import sys
import zlib
from pathlib import Path
from typing import Any

import pymysql

ESCAPES = {9: r"\t", 10: r"\n", 13: r"\r", 34: r"\"", 39: r"\'", 92: "\\\\"}
MODES = {"strict": "DEFAULT", "lenient": "''", "no_zeros": "'NO_ZERO_DATE,NO_ZERO_IN_DATE'"}


def show(value: bytes | None, warnings: int) -> str:
    """Writes a value as Rust's `escape_ascii` does."""
    parts = (ESCAPES.get(b) or (chr(b) if 32 <= b < 127 else f"\\x{b:02x}") for b in value or b"")
    return ("NULL" if value is None else f"[{''.join(parts)}]") + " warning" * (warnings > 0)


def expressions(cursor: Any, question: str) -> str:
    """Evaluates an expression."""
    cursor.execute(f"SELECT {question} AS x")
    field = cursor._result.fields[0]
    code = field.type_code
    if 249 <= code <= 254:
        code = "binary" if field.charsetnr == 63 else "text"
    return f"{code} {show(cursor.fetchone()[0], cursor.warning_count)}"


def create(cursor: Any, column: str) -> None:
    """Makes an empty table with one column of the given type."""
    cursor.execute("DROP TEMPORARY TABLE IF EXISTS t")
    cursor.execute(f"CREATE TEMPORARY TABLE t (n SERIAL, c {column})")


def columns(cursor: Any, question: str) -> str:
    """Stores a value into a column."""
    mode, column, literal = question.split(" | ", 2)
    create(cursor, column)
    cursor.execute("SET sql_mode = " + ("DEFAULT" if mode == "strict" else "''"))
    try:
        cursor.execute(f"INSERT INTO t (c) VALUES ({literal})")
        warnings = cursor.warning_count
    finally:
        cursor.execute("SET sql_mode = DEFAULT")
    cursor.execute("SHOW COLUMNS FROM t LIKE 'c'")
    normal = cursor.fetchone()[1].decode()
    cursor.execute("SELECT c FROM t")
    return f"{normal} {show(cursor.fetchone()[0], warnings)}"


def conversions(cursor: Any, question: str) -> str:
    """Changes the type of a column with one value to each type in `targets.txt`."""
    mode, column, literal = question.split(" | ", 2)
    answers = []
    for target in Path(__file__).with_name("targets.txt").read_text().splitlines():
        cursor.execute("SET sql_mode = 'ALLOW_INVALID_DATES'")
        create(cursor, column)
        cursor.execute(f"INSERT INTO t (c) VALUES ({literal})")
        cursor.execute(f"SET sql_mode = {MODES[mode]}")
        try:
            cursor.execute(f"ALTER TABLE t MODIFY c {target}")
            cursor.execute("SELECT c FROM t")
            answers.append(show(cursor.fetchone()[0], 0))
        except pymysql.Error as error:
            answers.append(str(error.args[0]))
    cursor.execute("SET sql_mode = DEFAULT")
    return " | ".join(answers)


def orders(cursor: Any, question: str) -> str:
    """Ranks the values of a column."""
    column, literals = question.split(" | ", 1)
    create(cursor, column)
    rows = ", ".join(f"({literal})" for literal in re.findall(r"'[^']*'|[^ ,]+", literals))
    cursor.execute(f"INSERT INTO t (c) VALUES {rows}")
    cursor.execute("SELECT RANK() OVER (ORDER BY c) FROM t ORDER BY n")
    return " ".join(rank.decode() for (rank,) in cursor)


def weights(cursor: Any, question: str) -> str:
    """Sums up the weights of a block of code points."""
    collation, block = question.split()
    first = int(block) << 12
    points = [x for x in range(first, first + 4096) if not 0xD800 <= x < 0xE000]
    cursor.execute(
        f"SELECT WEIGHT_STRING(CONVERT(CHAR(x USING utf32) USING utf8mb4) COLLATE {collation})"
        f" FROM JSON_TABLE('{points}', '$[*]' COLUMNS (x INT PATH '$')) t"
    )
    return str(zlib.crc32(b"".join(weight + b"," for (weight,) in cursor)))


def cases(cursor: Any, question: str) -> str:
    """Sums up the upper and the lower case of the code points below a limit."""
    collation, limit = question.split()
    points = [x for x in range(int(limit)) if not 0xD800 <= x < 0xE000]
    # MySQL cuts off a result that has more bytes than its argument, so spaces make room.
    cursor.execute(
        "SELECT LEFT(UPPER(s), 1), LEFT(LOWER(s), 1) FROM (SELECT CONCAT(CONVERT(CHAR(x USING"
        f" utf32) USING {collation.split('_')[0]}), '  ') COLLATE {collation} AS s"
        f" FROM JSON_TABLE('{points}', '$[*]' COLUMNS (x INT PATH '$')) t) padded"
    )
    return str(zlib.crc32(b"".join(upper + lower for upper, lower in cursor)))


def samples() -> list[str]:
    """Single characters, and then pseudo-random words. The test in Rust makes the same ones."""
    points = [*range(0x20, 0x530), *range(0x1E00, 0x1F00), *range(0x3000, 0x3100)]
    texts, state = [chr(x) for x in [*points, *range(0x531, 0xD800, 97)]], 1
    letters = "aAaAcCčćhHlLdDzZžsSyYgGnNjJtiIıİeoOåÅäöüñßæøąłёиЙя \u030aかカｶーゝヾ漢"
    for length in range(3000):
        texts.append("")
        for _ in range(1 + length % 4 + length % 100 // 99 * 150):
            state = state * 48271 % 0x7FFFFFFF
            texts[-1] += letters[state % (len(letters) if length % 2 else 26)]
    return texts


def languages(cursor: Any, question: str) -> str:
    """Sums up the weights of the samples that a character set holds, and then their ranks."""
    cursor.execute(
        "SELECT WEIGHT_STRING(s), RANK() OVER (ORDER BY s) FROM (SELECT n, x, CONVERT(x USING"
        f" {question.split('_', maxsplit=1)[0]}) COLLATE {question} AS s FROM JSON_TABLE(%s, '$[*]'"
        " COLUMNS (n FOR ORDINALITY, x VARCHAR(200) CHARSET utf8mb4 PATH '$')) t) converted"
        " WHERE HEX(CONVERT(s USING utf8mb4)) = HEX(x) ORDER BY n",
        [json.dumps(samples())],
    )
    columns = zip(*cursor, strict=True)
    return " ".join(str(zlib.crc32(b"".join(it + b"," for it in column))) for column in columns)


def main() -> None:
    """Rewrites the named files, or all."""
    port = int(sys.argv[1])
    connection = pymysql.connect(
        host="127.0.0.1", port=port, user="root", conv={}, use_unicode=False, autocommit=True
    )
    cursor = connection.cursor()
    cursor.execute("CREATE DATABASE IF NOT EXISTS recording")
    cursor.execute("USE recording")
    cursor.execute("SET time_zone = '+00:00', timestamp = 1700000000")
    cursor.execute("SET max_sort_length = 8192, sort_buffer_size = 8388608")
    for ask in (expressions, columns, conversions, orders, weights, cases, languages):
        if sys.argv[2:] and ask.__name__ not in sys.argv[2:]:
            continue
        path = Path(__file__).with_name(f"{ask.__name__}.txt")
        lines = []
        for line in path.read_text().rstrip("\n").split("\n"):
            question = line.split("\t")[0]
            try:
                answer = ask(cursor, question.removeprefix("!"))
            except pymysql.Error as error:
                answer = f"error {error.args[0]}"
            lines.append(f"{question}\t{answer}\n")
        path.write_text("".join(lines))


if __name__ == "__main__":
    main()
