"""Random tables, and values for their columns."""

from dataclasses import dataclass

COLLATIONS = [
    "utf8mb4_0900_ai_ci",
    "utf8mb4_0900_ai_ci",
    "utf8mb4_general_ci",
    "utf8mb4_unicode_ci",
    "utf8mb4_unicode_520_ci",
    "utf8mb4_bin",
    "utf8mb3_general_ci",
    "latin1_swedish_ci",
]

# For each family of types: its types, values that they accept, and values that some refuse.
FAMILIES = {
    "int": (
        ["INT", "INT", "BIGINT", "TINYINT", "BOOL", "SMALLINT", "MEDIUMINT"],
        ["0", "1", "2", "3", "5", "7", "-1", "-4", "10", "42", "100", "'6'", "2.5"],
        ["300", "-40000", "'x'", "'3x'"],
    ),
    "unsigned": (
        ["INT UNSIGNED", "BIGINT UNSIGNED", "TINYINT UNSIGNED"],
        ["0", "1", "2", "3", "9", "200"],
        ["-1", "70000"],
    ),
    "decimal": (
        ["DECIMAL(10,2)", "DECIMAL(6,3)", "DECIMAL(30,10)", "DECIMAL(5,0)"],
        ["0", "1", "1.5", "-2.25", "0.005", "99.99", "3", "'7.125'", "10"],
        ["123456.789", "'x'"],
    ),
    "double": (["DOUBLE", "FLOAT"], ["0", "1", "1.5", "-0.25", "1e3", "3", "2.5e0"], ["'x'"]),
    "text": (
        ["VARCHAR(12)", "VARCHAR(40)", "VARCHAR(255)", "CHAR(8)", "TEXT", "MEDIUMTEXT", "LONGTEXT"],
        [
            "''",
            "'a'",
            "'A'",
            "'a '",
            "'ab'",
            "'abc'",
            "'b'",
            "'B'",
            "'é'",
            "'e'",
            "'Zoë'",
            "'10'",
            "'9'",
            "'a,b'",
            "'x_y%'",
            "'it''s'",
            "' c'",
        ],
        ["'much too long for some'", "'🍐'", "'日本'"],
    ),
    "binary": (
        ["VARBINARY(8)", "BINARY(3)", "BLOB", "LONGBLOB"],
        ["''", "'a'", "'A'", "'ab'", "x'00'", "x'6100'", "x'ff'"],
        ["'much too long'"],
    ),
    "date": (
        ["DATE", "DATETIME", "DATETIME(3)", "DATETIME(6)", "TIMESTAMP", "TIMESTAMP(6)"],
        [
            "'2020-02-29'",
            "'2020-02-29 12:30:45'",
            "'2021-01-03'",
            "'1999-12-31 23:59:59'",
            "'2024-12-30 01:02:03.456789'",
            "'2021-01-03 00:00:01'",
        ],
        ["'2021-02-30'", "'0000-00-00'", "'1960-01-01'"],
    ),
    "time": (
        ["TIME", "TIME(3)"],
        ["'00:00:00'", "'10:20:30'", "'-01:00:00.5'", "'100:00:00'"],
        ["'900:00:00'"],
    ),
    "enum": (["ENUM('b','a','c')", "SET('b','a','c')"], ["'a'", "'b'", "'c'", "'A'"], ["'z'"]),
    "year": (["YEAR"], ["1999", "2020", "2021"], ["1800"]),
    "bit": (["BIT(4)", "BIT(12)"], ["0", "1", "5", "b'1010'"], ["5000"]),
    "json": (
        ["JSON"],
        [
            """'{"a": 1, "b": [1, 2]}'""",
            """'{"a": "x", "c": {"a": null}}'""",
            "'[1, 2.5, true]'",
            """'{"b": [], "a": 2}'""",
            "'3'",
        ],
        ["'{'"],
    ),
}


@dataclass
class Column:
    name: str
    family: str
    type: str
    options: str = ""
    generated: bool = False

    def definition(self):
        return f"{self.name} {self.type} {self.options}"

    def key_part(self, random):
        needs_prefix = "TEXT" in self.type or "BLOB" in self.type
        prefix = needs_prefix or "CHAR" in self.type and random.random() < 0.2
        return self.name + "(2)" * prefix + " DESC" * (random.random() < 0.2)

    def value(self, random, risk=0.0):
        _, good, bad = FAMILIES[self.family]
        if random.random() < risk:
            return random.choice([*bad, "NULL"])
        if "NOT NULL" not in self.options and random.random() < 0.15:
            return "NULL"
        return random.choice(good)


@dataclass
class Table:
    name: str
    columns: list
    constraints: list
    options: str

    def create(self):
        parts = [column.definition() for column in self.columns] + self.constraints
        return f"CREATE TABLE {self.name} ({', '.join(parts)}) {self.options}"

    def writable(self):
        return [column for column in self.columns[1:] if not column.generated]


def column(random, name, family=None):
    family = family or random.choice(list(FAMILIES))
    types, good, _ = FAMILIES[family]
    kind = random.choice(types)
    options = random.choice(["NULL", "NULL", "NULL", "NOT NULL"])
    # MySQL's catalog shows a binary default only up to its first zero byte.
    if random.random() < 0.4 and not kind.endswith(("TEXT", "BLOB", "JSON", "BINARY(3)")):
        options += f" DEFAULT {random.choice(good[:2])}"
    if random.random() < 0.1:
        options += " COMMENT 'a note'"
    return Column(name, family, kind, options)


def key_parts(random, columns):
    indexable = [column for column in columns if column.family != "json"]
    chosen = random.sample(indexable, random.choice([1, 1, 2, 3]))
    return ", ".join(column.key_part(random) for column in chosen)


def tables(random):
    """Three tables with the columns id, k and s and some others. k may refer to the last table."""
    collation = random.choice(COLLATIONS)
    result = []
    for number in range(3):
        columns = [
            Column("id", "int", "INT", "NOT NULL"),
            Column("k", "int", "INT"),
            column(random, "s", "text"),
            *(column(random, f"c{n}") for n in range(random.randint(3, 6))),
        ]
        constraints = [f"PRIMARY KEY (id{random.choice(['', '', ' DESC'])})"]
        constraints += [f"KEY i{n} ({key_parts(random, columns)})" for n in range(3)]
        if random.random() < 0.4:
            constraints.append(f"UNIQUE KEY u (k, {columns[2].key_part(random)})")
        if number > 0 and random.random() < 0.4:
            action = random.choice(["CASCADE", "SET NULL", "RESTRICT"])
            target = f"t{number - 1} (id) ON DELETE {action} ON UPDATE {action}"
            constraints.append(f"CONSTRAINT f{number} FOREIGN KEY (k) REFERENCES {target}")
        elif random.random() < 0.4:
            constraints.append(f"CONSTRAINT ck{number} CHECK (k <> 7)")
        elif random.random() < 0.5:
            how = random.choice(["STORED", "VIRTUAL"])
            columns.append(Column("g", "int", "BIGINT", f"AS (k * 2 + 1) {how}", generated=True))
            constraints.append("KEY ig (g)")
        options = f"ENGINE=InnoDB COLLATE={collation}"
        result.append(Table(f"t{number}", columns, constraints, options))
    return result
