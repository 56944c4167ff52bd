"""Writes the tables of the character sets with codes of their own. See README.md for the format.

Usage: generate_coded.py PORT_OF_A_LOCAL_MYSQL
"""

import subprocess
import sys
from pathlib import Path

CHARSETS = """big5 cp850 cp852 cp866 cp932 cp1250 cp1251 cp1256 cp1257 euckr gb2312 gbk greek hebrew
    koi8r koi8u latin2 latin5"""
# A code that has no character of its own is held as this code point plus the code.
UNASSIGNED = 0x100000
PLANE = """WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 255),
    plane (x) AS (SELECT {first} + a.i * 256 + b.i FROM n a, n b)"""


def describe(port: str, first: int, charset: str, character: str, only: str) -> list[list[int]]:
    """For each number: its code, weight, code point, the code of that, and its two cases."""
    points = [f"ORD(CONVERT({it} USING utf32))" for it in ("c", "UPPER(c)", "LOWER(c)")]
    points.insert(1, f"ORD(CONVERT(CONVERT(c USING utf32) USING {charset}))")
    query = (
        f"{PLANE.format(first=first)} SELECT x, ORD(c), CONV(HEX(WEIGHT_STRING(c)), 16, 10),"
        f" {', '.join(points)} FROM (SELECT x, {character} c FROM plane WHERE {only}) t"
    )
    command = ["mysql", "--no-defaults", "-h127.0.0.1", f"-P{port}", "-uroot", "-N"]
    output = subprocess.run(command, input=query, text=True, capture_output=True, check=True)
    return [list(map(int, line.split("\t"))) for line in output.stdout.splitlines()]


def by_code(port: str, charset: str) -> dict[int, list[int]]:
    """Asks for each code, because some have no character, or share it with another."""
    character, found = f"CHAR(x USING {charset})", {}
    valid = f"(x < 256 OR x > 33023) AND CHAR_LENGTH({character}) = 1"
    for _, code, shown, point, back, *cases in describe(port, 0, charset, character, valid):
        # MySQL compares big5 by its codes. WEIGHT_STRING gives only the number of strokes.
        weight = code if charset == "big5" and code > 255 else shown
        if back != code:
            found[UNASSIGNED + code] = [code, weight, UNASSIGNED + code, UNASSIGNED + code]
        else:
            found[point] = [code, weight, *cases]
    assert found[0x20][1] == 0x20 and all(found[x][0] == x for x in range(128)), charset
    return found


def gb18030(port: str) -> dict[int, list[int]]:
    """Asks for each code point. Codes of four bytes are numbered from 0x10000."""
    character, found = "CONVERT(CHAR(x USING utf32) USING gb18030)", {}
    for first in range(0, 0x110000, 0x10000):
        rows = describe(port, first, "gb18030", character, "x NOT BETWEEN 55296 AND 57343")
        for point, code, weight, _, _, *cases in rows:
            a, b, c, d = code.to_bytes(4)
            number = 0x10000 + (((a - 0x81) * 10 + b - 0x30) * 126 + c - 0x81) * 10 + d - 0x30
            found[point] = [number if a else code, weight, *cases]
    return found


def varint(number: int) -> bytes:
    """Seven bits in each byte, the lowest first."""
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def runs(table: dict[int, int]) -> bytes:
    """The runs in which both the code point and its value rise by one."""
    out, end, previous = bytearray(), 0, 0
    for first in sorted(table):
        if first < end:
            continue
        count, step = 1, table[first] - previous
        while table.get(first + count) == table[first] + count:
            count += 1
        out += varint(first - end) + varint(count) + varint(2 * abs(step) + (step < 0))
        end, previous = first + count, table[first]
    return bytes(out)


def main() -> None:
    """Writes all tables."""
    for name in [*CHARSETS.split(), "gb18030"]:
        found = gb18030(sys.argv[1]) if name == "gb18030" else by_code(sys.argv[1], name)
        tables = [
            {x: code for x, (code, _, _, _) in found.items()},
            {x: weight for x, (code, weight, _, _) in found.items() if weight != code},
            {x: upper for x, (_, _, upper, _) in found.items() if upper != x},
            {x: lower for x, (_, _, _, lower) in found.items() if lower != x},
        ]
        parts = [varint(len(it)) + it for it in map(runs, tables)]
        (Path(__file__).parent / "coded" / f"{name}.bin").write_bytes(b"".join(parts))


if __name__ == "__main__":
    main()
