"""Runs a script of statements against a server, and prints every answer.

    transcript.py PORT SCRIPT

The `.out` files beside the scripts were printed by MySQL 8.4. A statement ends with a semicolon at
the end of a line. One that begins with `b>` runs on a second connection.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pymysql


def answer(connection: Any, statement: str) -> Iterator[str]:
    with connection.cursor() as cursor:
        try:
            cursor.execute(statement)
        except pymysql.MySQLError as error:
            yield f"error {error.args[0]}"
            return
        if cursor.description is None:
            is_write = re.match("insert|update|delete|replace", statement, re.IGNORECASE)
            yield f"{cursor.rowcount} affected, id {cursor.lastrowid}" if is_write else "ok"
            return
        yield " | ".join(column[0] for column in cursor.description)
        for row in cursor.fetchall():
            yield " | ".join(
                cell.decode() if isinstance(cell, bytes) else str(cell) for cell in row
            )


def transcript(port: int, script: Path) -> Iterator[str]:
    first, second = (
        pymysql.connect(host="127.0.0.1", port=port, user="root", autocommit=True) for _ in "ab"
    )
    database = f"script_{script.stem}"
    first.query(f"DROP DATABASE IF EXISTS {database}")
    first.query(f"CREATE DATABASE {database} CHARACTER SET utf8mb4")
    first.select_db(database)
    second.select_db(database)
    text = re.sub(r"(?m)^#.*\n", "", script.read_text())
    for statement in filter(None, map(str.strip, text.split(";\n"))):
        yield f"> {statement}"
        connection = second if statement.startswith("b>") else first
        yield from answer(connection, statement.removeprefix("b> "))


if __name__ == "__main__":
    for line in transcript(int(sys.argv[1]), Path(sys.argv[2])):
        print(line)
