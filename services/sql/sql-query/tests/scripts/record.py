"""Rewrites the answers in the scripts beside this file with those of a real MySQL 8.4.

Usage: record.py PORT. The server is on the loopback address, and root has no password. Its
database `recorded` is dropped and created again.
"""

import re
import sys
from pathlib import Path

import pymysql


def answer(connection: pymysql.Connection, sql: str) -> list[str]:
    cursor = connection.cursor()
    try:
        cursor.execute(sql)
    except pymysql.MySQLError as error:
        return [f"error {error.args[0]}"]
    if cursor.description is None:
        if cursor.lastrowid:
            return [f"affected {cursor.rowcount}, id {cursor.lastrowid}"]
        return [f"affected {cursor.rowcount}"] if cursor.rowcount else []
    rows = ["|".join(show(cell) for cell in row) for row in cursor.fetchall()]
    if "ORDER BY" not in sql:
        rows.sort()
    names = "|".join(column[0] for column in cursor.description)
    return [f"[{names}]", *(f"|{row}|" for row in rows)]


def show(cell: str | bytes | None) -> str:
    if cell is None:
        return "NULL"
    return cell.decode(errors="replace") if isinstance(cell, bytes) else cell


def record(path: Path, port: int) -> None:
    connection = pymysql.connect(host="127.0.0.1", port=port, user="root", autocommit=True)
    connection.decoders = {}
    answer(connection, "DROP DATABASE IF EXISTS recorded")
    answer(connection, "CREATE DATABASE recorded CHARACTER SET utf8mb4")
    connection.select_db("recorded")
    lines = []
    for part in re.findall(r"^(?:> .*(?:\n  .*)*|#.*|)$", path.read_text().strip(), re.MULTILINE):
        lines.append(part)
        if part.startswith("> "):
            lines += answer(connection, part[2:].replace("\n ", ""))
    path.write_text("\n".join(lines) + "\n")
    answer(connection, "DROP DATABASE recorded")


if __name__ == "__main__":
    for script in sorted(Path(__file__).parent.glob("*.txt")):
        record(script, int(sys.argv[1]))
