"""Tables with skewed values and random indexes, for the comparison of query plans."""

from dataclasses import dataclass

# Each column with the kind of its values.
COLUMNS = {
    "id": "key",
    "k": "key",
    "a": "small",
    "b": "integer",
    "u": "integer",
    "g": "integer",
    "d": "decimal",
    "f": "double",
    "s": "text",
    "c": "other text",
    "e": "enum",
    "t": "time",
    "day": "date",
}
STORED = [name for name in COLUMNS if name != "g"]
WORDS = ["a", "A", "á", "a ", "ab", "AB", "abc", "abd", "abcd", "b", "B", "m", "z", "", "1", "01"]
WORDS += ["1x", "2", "10", "a_c", "a%", "zz"]
LABELS = ["z", "a", "m", "1"]
OTHER_TEXTS = [
    "VARCHAR(8) COLLATE utf8mb4_bin",
    "VARCHAR(8) COLLATE utf8mb4_0900_bin",
    "CHAR(8) COLLATE utf8mb4_bin",
    "VARCHAR(8) CHARACTER SET latin1",
]
PRIMARY_KEYS = ["id", "id", "id", "id", "id DESC", "a, id", "a DESC, id"]
INDEXES = ["a", "b", "a, b", "a, b, d", "a, b DESC", "a DESC, t", "b, a", "b DESC", "u", "u, s"]
INDEXES += ["g", "d", "f", "s", "s(2)", "s, b", "s(1), a", "a, s(2)", "a, s", "c", "c(2)", "c, a"]
INDEXES += ["e", "e, b", "a, e, t", "t", "t DESC", "day, a", "a, k"]


@dataclass
class Table:
    name: str
    rows: int
    other_text: str
    primary_key: str
    indexes: list
    partitions: str

    def create(self, indexed=True):
        keys = [f"PRIMARY KEY ({self.primary_key})", "KEY (k)"]
        keys += [f"KEY ({index})" for index in self.indexes]
        keys += ["KEY (id)"] * self.primary_key.startswith("a")
        return (
            f"CREATE TABLE {self.name} (id INT NOT NULL, k INT, a INT NOT NULL, b INT, "
            "u BIGINT UNSIGNED, g INT AS (a + b), d DECIMAL(6,2), f DOUBLE, s VARCHAR(8), "
            f"c {self.other_text}, e ENUM({', '.join(map(repr, LABELS))}), t DATETIME, day DATE"
            + (f", {', '.join(keys)}) {self.partitions}" if indexed else ")")
        )

    def indexed_columns(self):
        """The names in each index, also with the primary key at its end."""
        indexes = [self.primary_key, "k", *self.indexes]
        indexes += [f"{index}, id" for index in self.indexes]
        return [[part.split()[0].split("(")[0] for part in each.split(",")] for each in indexes]


def tables(random, rows):
    """Five tables, from one with `rows` rows down to an empty one."""
    return [
        Table(
            f"t{number}",
            count,
            random.choice(OTHER_TEXTS),
            random.choice(PRIMARY_KEYS),
            random.sample(INDEXES, 7 if number == 0 else 4),
            "PARTITION BY HASH (id) PARTITIONS 3" if random.random() < 0.1 else "",
        )
        for number, count in enumerate([rows, rows // 5, 30, 5, 0])
    ]


def value(random, kind, rows):
    """A literal that a column may hold. One value is frequent, and many are rare."""
    skewed = int(random.paretovariate(0.8))
    number = skewed % 40 if random.random() < 0.5 else random.randrange(40)
    day = f"2024-{1 + number // 20:02}-{1 + number % 20:02}"
    match kind:
        case "key":
            return str(random.randint(1, random.choice([8, 35, rows // 5, rows, rows])))
        case "small":
            return str(skewed % 7)
        case "integer":
            return str(number)
        case "decimal":
            return f"{number / 2 - 3:.2f}"
        case "double":
            return str(number / 4 - 1)
        case "text" | "other text":
            return repr(WORDS[number % len(WORDS)])
        case "enum":
            return repr(LABELS[skewed % len(LABELS)])
        case "time":
            return f"'{day} {random.choice([0, 0, 9, 23]):02}:00:00'"
        case "date":
            return f"'{day}'"


def insert(random, table, ids, rows):
    def cell(name):
        # The small tables often have no NULL in a column, which NOT IN needs to find anything.
        share = 0.1 if table.rows > 30 else 0.03
        is_null = name != "a" and random.random() < share
        return "NULL" if is_null else value(random, COLUMNS[name], rows)

    values = (f"({', '.join([str(each), *map(cell, STORED[1:])])})" for each in ids)
    return f"INSERT INTO {table.name} ({', '.join(STORED)}) VALUES {', '.join(values)}"
