"""Writes the tables of gbk and gb18030. See README.md for the format.

Usage: generate_chinese.py PORT_OF_A_LOCAL_MYSQL
"""

import subprocess
import sys
from pathlib import Path

# A code of gbk that has no character is held as this code point plus the code.
UNASSIGNED = 0x100000
PLANE = """WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 255),
    plane (x) AS (SELECT {first} + a.i * 256 + b.i FROM n a, n b)"""


def describe(port: str, first: int, character: str, condition: str) -> list[list[int]]:
    """For each number: its character's code, weight, code point, upper case and lower case."""
    points = [f"ORD(CONVERT({it} USING utf32))" for it in ("c", "UPPER(c)", "LOWER(c)")]
    query = (
        f"{PLANE.format(first=first)} SELECT x, ORD(c), CONV(HEX(WEIGHT_STRING(c)), 16, 10),"
        f" {', '.join(points)} FROM (SELECT x, {character} c FROM plane WHERE {condition}) t"
    )
    command = ["mysql", "--no-defaults", "-h127.0.0.1", f"-P{port}", "-uroot", "-N"]
    output = subprocess.run(command, input=query, text=True, capture_output=True, check=True)
    return [list(map(int, line.split("\t"))) for line in output.stdout.splitlines()]


def gbk(port: str) -> dict[int, list[int]]:
    """Asks for each code, because some have no character."""
    valid = "x < 128 OR x >> 8 BETWEEN 129 AND 254 AND x & 255 BETWEEN 64 AND 254"
    found = {}
    for _, code, weight, point, *cases in describe(
        port, 0, "CHAR(x USING gbk)", f"{valid} AND x & 255 <> 127"
    ):
        if point == ord("?") != code:
            found[UNASSIGNED + code] = [code, weight, UNASSIGNED + code, UNASSIGNED + code]
        else:
            found[point] = [code, weight, *cases]
    return found


def gb18030(port: str) -> dict[int, list[int]]:
    """Asks for each code point. Codes of four bytes are numbered from 0x10000."""
    character, found = "CONVERT(CHAR(x USING utf32) USING gb18030)", {}
    for first in range(0, 0x110000, 0x10000):
        rows = describe(port, first, character, "x NOT BETWEEN 55296 AND 57343")
        for point, code, weight, _, *cases in rows:
            a, b, c, d = code.to_bytes(4)
            number = 0x10000 + (((a - 0x81) * 10 + b - 0x30) * 126 + c - 0x81) * 10 + d - 0x30
            found[point] = [number if a else code, weight, *cases]
    return found


def varint(number: int) -> bytes:
    """Seven bits in each byte, the lowest first."""
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def write(name: str, table: dict[int, int]) -> None:
    """Stores the runs in which both the code point and its value rise by one."""
    out, end, previous = bytearray(), 0, 0
    for first in sorted(table):
        if first < end:
            continue
        count, step = 1, table[first] - previous
        while table.get(first + count) == table[first] + count:
            count += 1
        out += varint(first - end) + varint(count) + varint(2 * abs(step) + (step < 0))
        end, previous = first + count, table[first]
    (Path(__file__).parent / f"{name}.bin").write_bytes(out)


def main() -> None:
    """Writes all tables."""
    for name, found in [("gbk", gbk(sys.argv[1])), ("gb18030", gb18030(sys.argv[1]))]:
        for at, table in enumerate(["codes", "weights", "upper", "lower"]):
            column = {point: row[at] for point, row in found.items()}
            write(f"{name}-{table}", {x: it for x, it in column.items() if at < 2 or it != x})


if __name__ == "__main__":
    main()
