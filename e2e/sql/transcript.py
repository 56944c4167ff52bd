"""Runs a script of statements against a server, and prints every answer.

    transcript.py PORT SCRIPT

The `.out` files beside the scripts were printed by MySQL 8.4. A statement ends with a semicolon at
the end of a line, unless the next line is indented or begins with END. One that begins with `b>`
runs on a second connection. `{E9FF}` is sent as these bytes, and `{scripts}` as the folder of the
scripts. If a script has the line `# With conditions.`, errors and warnings are printed in full.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pymysql


def sent(statement: str) -> bytes:
    text = statement.replace("{scripts}", str(Path(__file__).parent / "scripts")).encode()
    return re.sub(rb"\{((?:[0-9A-F]{2})+)\}", lambda match: bytes.fromhex(match[1].decode()), text)


def shown(cell: object) -> str:
    received = cell if isinstance(cell, bytes) else str(cell).encode("latin-1")
    return received.decode(errors="backslashreplace").replace("\0", "\\0")


def results(cursor: Any, statement: str) -> Iterator[str]:
    cursor.execute(sent(statement))
    while cursor.description is not None:
        for row in [[column[0] for column in cursor.description], *cursor.fetchall()]:
            yield " | ".join(map(shown, row))
        if not cursor.nextset():
            return
    is_write = re.match("insert|update|delete|replace|call", statement, re.IGNORECASE)
    yield f"{cursor.rowcount} affected, id {cursor.lastrowid}" if is_write else "ok"


def answer(connection: Any, statement: str, with_conditions: bool = False) -> Iterator[str]:
    with connection.cursor() as cursor:
        try:
            yield from results(cursor, statement)
            code, has_conditions = None, cursor.warning_count > 0
        except pymysql.MySQLError as error:
            code, has_conditions = error.args[0], error.args[0] != 1064
            yield f"error {code}"
        if with_conditions and has_conditions:
            for line in list(results(cursor, "SHOW WARNINGS"))[1:]:
                yield line
                # MySQL may add errors that only follow from the one that it has sent.
                if line.startswith(f"Error | {code} "):
                    break


def transcript(port: int, script: Path) -> Iterator[str]:
    options = {"autocommit": True, "local_infile": True}
    first, second = (
        pymysql.connect(host="127.0.0.1", port=port, user="root", **options) for _ in "ab"
    )
    # One character for each byte, so that text in any character set arrives unchanged.
    first.encoding = second.encoding = "latin-1"
    database = f"script_{script.stem}"
    first.query(f"DROP DATABASE IF EXISTS {database}")
    first.query(f"CREATE DATABASE {database} CHARACTER SET utf8mb4")
    first.select_db(database)
    second.select_db(database)
    with_conditions = "# With conditions.\n" in script.read_text()
    text = re.sub(r"(?m)^#.*\n", "", script.read_text())
    for statement in filter(None, map(str.strip, re.split(r";\n(?! |END)", text))):
        yield f"> {statement}"
        connection = second if statement.startswith("b>") else first
        yield from answer(connection, statement.removeprefix("b> "), with_conditions)


if __name__ == "__main__":
    for line in transcript(int(sys.argv[1]), Path(sys.argv[2])):
        print(line)
