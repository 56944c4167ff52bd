"""Writes what the collations for single languages change. See README.md for the format.

Usage: generate_tailored.py PORT_OF_A_LOCAL_MYSQL
"""

import itertools
import string
import sys
from collections.abc import Iterable
from pathlib import Path

import pymysql

OLD = """croatian czech danish esperanto estonian german2 hungarian icelandic latvian lithuanian
    persian polish roman romanian sinhala slovak slovenian spanish spanish2 swedish turkish
    vietnamese"""
NEW = "cs de_pb eo es es_trad et hr hu is la lt lv nb pl ro ru sk sl sv tr vi"
# Each table, with the collation that it describes and the one that it changes.
TABLES = {
    **{it: (f"utf8mb4_{it}_ci", "utf8mb4_unicode_ci") for it in OLD.split()},
    **{it: (f"utf8mb4_{it}_0900_as_cs", "utf8mb4_0900_as_cs") for it in NEW.split()},
    **{
        it: (it, "latin1_swedish_ci")
        for it in (f"latin1_{it}_ci" for it in ("danish", "german1", "german2", "spanish"))
    },
    "tolower": ("utf8mb3_tolower_ci", "utf8mb3_general_ci"),
    "latin1_general_cs": ("latin1_general_cs", "latin1_swedish_ci"),
    "mysql500": ("utf8mb3_general_mysql500_ci", "utf8mb3_general_ci"),
    "da": ("utf8mb4_da_0900_ai_ci", "utf8mb4_0900_ai_ci"),
    "ja": ("utf8mb4_ja_0900_as_cs_ks", "utf8mb4_0900_as_cs"),
}
POINTS = [chr(x) for x in range(0x30000) if not 0xD800 <= x < 0xE000]
LATIN1 = [bytes([x]).decode("cp1252", "ignore") or chr(x) for x in range(256)]
LETTERS = string.ascii_letters + "žŽ"
MARKS = [chr(x) for x in range(0x300, 0x370)]
KANA = [chr(x) for x in [*range(0x3041, 0x3100), *range(0x31F0, 0x3200), *range(0xFF66, 0xFFA0)]]
# The texts that may sort as one letter.
PAIRS = [
    *itertools.product(LETTERS, [*LETTERS, *MARKS]),
    *itertools.product(KANA, "ーゝゞヽヾｰ"),
    *itertools.product("иИ", MARKS),
]
FIRST = "cCdDgGlLnNsStTzZ"
LONGER: list[tuple[str, ...]] = [*itertools.product(FIRST, FIRST, "sSyYzZ")]
LONGER += itertools.product("dD", "dD", "zZ", "sS")

Levels = list[bytes]


class Server:
    """Answers what texts weigh."""

    def __init__(self, port: int) -> None:
        self.cursor = pymysql.connect(host="127.0.0.1", port=port, user="root").cursor()

    def weigh(self, collation: str, texts: Iterable[str]) -> dict[str, Levels]:
        """The weights of each text, by level."""
        texts, charset = list(texts), collation.split("_", maxsplit=1)[0]
        self.cursor.execute(
            f"SELECT WEIGHT_STRING(CONVERT(CONVERT(UNHEX(x) USING utf8mb4) USING {charset})"
            f" COLLATE {collation}) FROM JSON_TABLE(%s, '$[*]' COLUMNS (x CHAR(20) PATH '$')) t",
            [str([it.encode().hex() for it in texts]).replace("'", '"')],
        )
        found = {}
        for text, (weights,) in zip(texts, self.cursor, strict=True):
            levels = [b""] * 4
            if charset == "latin1":
                levels[0] = b"".join(bytes([0, it]) for it in weights)
            elif "_0900_" not in collation:
                levels[0] = weights
            else:
                level = 0
                for weight in (weights[at : at + 2] for at in range(0, len(weights), 2)):
                    level += weight == b"\0\0"
                    levels[level] += weight * (weight != b"\0\0")
            found[text] = levels
        return found


def predict(table: dict[str, Levels], text: str) -> Levels:
    """The weights of a text, if the longest entry counts at each place."""
    if not text:
        return [b""] * 4
    length = next(it for it in range(len(text), 0, -1) if text[:it] in table)
    return [a + b for a, b in zip(table[text[:length]], predict(table, text[length:]), strict=True)]


def main() -> None:
    """Writes all tables."""
    server, bases = Server(int(sys.argv[1])), {}
    for name, (collation, base) in TABLES.items():
        points = {"latin1": LATIN1, "utf8mb3": POINTS[:0xF800]}.get(base.split("_")[0], POINTS)
        if base not in bases:
            bases[base] = server.weigh(base, points)
        table = server.weigh(collation, points)
        for texts in (PAIRS, LONGER) if points is POINTS else ():
            for text, levels in server.weigh(collation, map("".join, texts)).items():
                if levels != predict(table, text):
                    table[text] = levels
        out = bytearray()
        for text, levels in sorted(table.items()):
            if levels != bases[base].get(text):
                for field in (text.encode(), *levels):
                    out += bytes([len(field)]) + field
        (Path(__file__).parent / "tailored" / f"{name}.bin").write_bytes(out)


if __name__ == "__main__":
    main()
