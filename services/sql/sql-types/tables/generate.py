"""Writes the weight tables of the collations. See README.md for the sources and the format.

Usage: generate.py FOLDER_WITH_ALLKEYS_FILES PORT_OF_A_LOCAL_MYSQL
"""

import re
import struct
import subprocess
import sys
from pathlib import Path

Table = dict[int, list[int]]

# MySQL keeps at most this many collation elements for one character.
ELEMENTS_MAX = 8


def from_unicode(path: Path, level: int) -> Table:
    """Reads one level of a DUCET file. MySQL ignores its contractions."""
    table = {}
    for line in path.read_text().splitlines():
        if entry := re.match(r"([0-9A-F]+) +;([^#]*)", line):
            elements = re.findall(r"\[[.*]([0-9A-F.]+)", entry[2])[:ELEMENTS_MAX]
            weights = [int(element.split(".")[level], 16) for element in elements]
            table[int(entry[1], 16)] = [weight for weight in weights if weight]
    return table


def from_server(port: str, collation: str, points: list[int], width: int) -> Table:
    """Asks a running server for the weights of each code point."""
    charset = collation.split("_", maxsplit=1)[0]
    query = (
        f"SELECT x, HEX(WEIGHT_STRING(CONVERT(CHAR(x USING utf32) USING {charset})"
        f" COLLATE {collation})) FROM JSON_TABLE('{points}', '$[*]' COLUMNS (x INT PATH '$')) t"
    )
    command = ["mysql", "--no-defaults", "-h127.0.0.1", f"-P{port}", "-uroot", "-N"]
    output = subprocess.run(command, input=query, text=True, capture_output=True, check=True)
    rows = (line.split("\t") for line in output.stdout.splitlines())
    return {int(x): [int(w, 16) for w in re.findall("." * width, text)] for x, text in rows}


def write(name: str, table: Table) -> None:
    """Stores runs of code points whose first weight stays the same or rises by one."""
    out = bytearray()
    points = sorted(table)
    at = 0
    while at < len(points):
        first = points[at]
        weights = table[first]
        runs = []
        for step in (0, 1):
            count = 1
            while table.get(first + count) == [w + step * count for w in weights[:1]] + weights[1:]:
                count += 1
            runs.append((count, step))
        count, step = max(runs)
        out += struct.pack(f">IHBB{len(weights)}H", first, count, step, len(weights), *weights)
        at += count
    (Path(__file__).parent / f"{name}.bin").write_bytes(out)


def main() -> None:
    """Writes all tables."""
    folder, port = Path(sys.argv[1]), sys.argv[2]
    for level in range(3):
        write(f"uca-9.0.0-level-{level + 1}", from_unicode(folder / "allkeys-9.0.0.txt", level))
    write("uca-5.2.0", from_unicode(folder / "allkeys-5.2.0.txt", 0))
    plane = [*range(0xD800), *range(0xE000, 0x10000)]
    old = from_server(port, "utf8mb4_unicode_ci", plane, 4)
    # Implicit weights, whose second half is the code point, are computed and not stored.
    implicit = {x for x, w in old.items() if w[1:] == [x | 0x8000] and not 0xFA0E <= x <= 0xFA29}
    write("uca-4.0.0", {x: w for x, w in old.items() if x not in implicit})
    write("general", from_server(port, "utf8mb4_general_ci", plane, 4))
    latin1 = [ord(bytes([byte]).decode("cp1252", "ignore") or chr(byte)) for byte in range(256)]
    write("latin1-swedish", from_server(port, "latin1_swedish_ci", latin1, 2))
    write("latin1-general", from_server(port, "latin1_general_ci", latin1, 2))


if __name__ == "__main__":
    main()
