"""Makes up one script while it runs on the source, whose tables decide what can come next."""

from collections.abc import Callable
from random import Random
from typing import NamedTuple

import columns
import pymysql

ANY_SETTINGS = [
    "time_zone = '+08:00'",
    "time_zone = '-03:30'",
    "time_zone = SYSTEM",
    "sql_mode = ''",
    "sql_mode = ''",
    "sql_mode = 'ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO'",
    "sql_mode = 'NO_BACKSLASH_ESCAPES,PIPES_AS_CONCAT'",
    "sql_mode = DEFAULT",
    "NAMES latin1",
    "NAMES utf8mb4 COLLATE utf8mb4_bin",
    "auto_increment_increment = 5, auto_increment_offset = 2",
    "foreign_key_checks = 0",
    "timestamp = 1711846799.5",
    "div_precision_increment = 9",
]
IMAGES = ["binlog_row_image = MINIMAL", "binlog_row_image = NOBLOB", "lc_time_names = 'de_DE'"]
SETTINGS = {
    "underpin": [*ANY_SETTINGS, "sql_mode = 'TIME_TRUNCATE_FRACTIONAL'"],
    "mariadb": [*ANY_SETTINGS, *IMAGES, "sql_mode = 'TIME_ROUND_FRACTIONAL'"],
    "mysql": [
        *ANY_SETTINGS,
        *IMAGES,
        "sql_mode = 'TIME_TRUNCATE_FRACTIONAL'",
        "binlog_transaction_compression = ON",
        "binlog_row_value_options = PARTIAL_JSON",
        "binlog_row_value_options = PARTIAL_JSON, binlog_row_image = MINIMAL",
    ],
}
KEYS = [
    "id INT AUTO_INCREMENT PRIMARY KEY",
    "id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY",
    "id INT PRIMARY KEY",
    "id INT NOT NULL UNIQUE",
    "id INT",
]
REQUIREMENTS = ["", "", "", ", LOCK=NONE", ", ALGORITHM=INSTANT", ", ALGORITHM=COPY"]


class Column(NamedTuple):
    name: str
    family: str
    is_generated: bool


class Script:
    def __init__(self, connection: pymysql.Connection, flavor: str, seed: int) -> None:
        self.cursor, self.flavor, self.random = connection.cursor(), flavor, Random(seed)
        self.database = f"s{seed}"
        # Those that succeeded.
        self.statements: list[str] = []
        self.tables: dict[str, list[Column]] = {}
        self.names = 0

    def run(self) -> None:
        random = self.random
        if self.flavor == "mariadb":
            self.send(f"SET binlog_format = {random.choice(['ROW', 'MIXED'])}")
        self.send(f"CREATE DATABASE {self.database}{random.choice(columns.TEXT_SETS)}")
        self.send(f"USE {self.database}")
        for _ in range(random.randrange(3)):
            self.set()
        while not self.tables:
            self.create()
        steps: list[Callable[[], None]] = [self.write] * 6 + [self.alter] * 3
        steps += [self.set, self.transaction, self.other_definition]
        for _ in range(9):
            random.choice(steps)()
        self.write()

    def send(self, statement: str) -> bool:
        try:
            self.cursor.execute(statement.encode())
        except pymysql.Error as error:
            if not self.cursor.connection.open:
                raise RuntimeError(f"the connection was lost in {statement}") from error
            return False
        self.statements.append(statement)
        return True

    def define(self, table: str, statement: str) -> bool:
        if not self.send(statement):
            return False
        self.cursor.execute(f"SHOW COLUMNS FROM {table}")
        rows = [[(cell or b"").decode("latin1") for cell in row] for row in self.cursor]
        self.tables[table] = [
            Column(row[0], columns.family_of(row[1]), " GENERATED" in row[5]) for row in rows
        ]
        return True

    def new_name(self, prefix: str) -> str:
        self.names += 1
        return f"{prefix}{self.names}"

    def new_column(self) -> str:
        family = self.random.choice([*columns.TYPES, "text", "date", "json", "real"])
        return f"{self.new_name('c')} {columns.definition(self.random, family)}"

    def table(self) -> str:
        return self.random.choice(list(self.tables))

    def column(self, table: str) -> Column:
        """An ordinary column other than the id, if there is one."""
        plain = [it for it in self.tables[table] if not it.is_generated and it.name != "id"]
        return self.random.choice(plain or self.tables[table])

    def set(self) -> None:
        self.send(f"SET {self.random.choice(SETTINGS[self.flavor])}")

    def create(self, *more: str) -> None:
        random, table = self.random, self.new_name("t")
        parts = [random.choice(KEYS), *(self.new_column() for _ in range(random.randint(2, 5)))]
        engine = " ENGINE=MyISAM" if random.random() < 0.04 else ""
        if self.define(table, f"CREATE TABLE {table} ({', '.join([*parts, *more])}){engine}"):
            for _ in range(3):
                self.insert(table)

    def insert(self, table: str) -> None:
        random = self.random
        chosen = [it for it in self.tables[table] if not it.is_generated and random.random() < 0.85]

        def value(column: Column) -> str:
            is_key = column.name in ("id", "parent")
            return str(random.randrange(12)) if is_key else columns.value(random, column.family)

        rows = [", ".join(map(value, chosen)) for _ in range(random.randint(1, 3))]
        verb = random.choice(["INSERT", "INSERT IGNORE", "INSERT IGNORE", "REPLACE"])
        text = f"{verb} INTO {table} ({', '.join(it.name for it in chosen)})"
        text += f" VALUES ({'), ('.join(rows)})"
        if verb == "INSERT" and random.random() < 0.4:
            text += f" ON DUPLICATE KEY UPDATE {self.assignment(table)}"
        self.send(text)

    def assignment(self, table: str) -> str:
        random, (name, family, _) = self.random, self.column(table)
        changes = columns.JSON_CHANGES if family == "json" else columns.EXPRESSIONS.get(family)
        if changes and random.random() < 0.6:
            return f"{name} = {random.choice(changes).format(name)}"
        return f"{name} = {columns.value(random, family)}"

    def write(self) -> None:
        random, table = self.random, self.table()
        name, family, _ = self.column(table)
        some = random.choice(["id % 2 = 0", "id > 6", f"{name} = {columns.VALUES[family][1]}"])
        match random.randrange(8):
            case 0 | 1 | 2:
                self.insert(table)
            case 3 | 4:
                self.send(f"UPDATE {table} SET {self.assignment(table)}")
            case 5:
                self.send(f"UPDATE {table} SET {self.assignment(table)}, id = id + 20 WHERE {some}")
            case 6:
                self.send(f"DELETE FROM {table} WHERE {some}")
            case _:
                self.send(
                    f"INSERT INTO {table} (id, {name}) SELECT id + 40, {name} FROM {table} "
                    f"WHERE {some}"
                )

    def transaction(self) -> None:
        if self.random.random() < 0.4:
            name = f"'{self.database}{self.new_name('x')}'"
            self.send(f"XA START {name}")
            self.write()
            self.send(f"XA END {name}")
            end = self.random.choice(
                ["COMMIT {}", "COMMIT {}", "ROLLBACK {}", "COMMIT {} ONE PHASE"]
            )
            if "ONE" not in end:
                self.send(f"XA PREPARE {name}")
            self.send(f"XA {end.format(name)}")
            return
        for statement in ["BEGIN", "SAVEPOINT s", "ROLLBACK TO s"]:
            self.send(statement)
            self.write()
        self.send(self.random.choice(["COMMIT", "COMMIT", "ROLLBACK"]))

    def clause(self, table: str) -> str:
        random, (name, family, _) = self.random, self.column(table)
        place = random.choice(["", "", " FIRST", " AFTER id"])
        match random.randrange(14):
            case 0 | 1 | 2:
                return f"ADD {self.new_column()}{place}"
            case 3 | 4:
                return f"MODIFY {name} {columns.definition(random, family)}{place}"
            case 5:
                other = random.choice([*columns.TYPES, "text", "text", "text"])
                return f"CHANGE {name} {self.new_name('c')} {columns.type_of(random, other)}"
            case 6:
                return f"DROP {name}"
            case 7:
                prefix = "(3)" if family in ("text", "bytes") else ""
                return f"ADD {random.choice(['KEY', 'UNIQUE'])} ({name}{prefix})"
            case 9 if family in columns.CONVERSIONS:
                column = random.choice(columns.CONVERSIONS[family]).format(name)
                return f"ADD {self.new_name('g')} {column} {random.choice(['STORED', 'VIRTUAL'])}"
            case 8 | 9 if family in columns.EXPRESSIONS:
                expression = random.choice(columns.EXPRESSIONS[family]).format(name)
                kind = random.choice(["STORED", "VIRTUAL"])
                ty = columns.type_of(random, family)
                return f"ADD {self.new_name('g')} {ty} AS ({expression}) {kind}"
            case 10:
                return f"CONVERT TO CHARACTER SET {random.choice(['utf8mb4', 'latin1', 'utf8mb3'])}"
            case 11:
                return f"ALTER {name} SET DEFAULT {columns.VALUES[family][1]}"
            case 12:
                return random.choice(["ADD PRIMARY KEY (id)", "DROP PRIMARY KEY", "FORCE"])
            case _ if random.random() < 0.15:
                return f"ADD {self.new_name('n')} INT AUTO_INCREMENT UNIQUE"
            case _:
                return f"RENAME COLUMN {name} TO {self.new_name('c')}"

    def alter(self) -> None:
        table = self.table()
        clauses = ", ".join(self.clause(table) for _ in range(self.random.choice([1, 1, 2])))
        self.define(table, f"ALTER TABLE {table} {clauses}{self.random.choice(REQUIREMENTS)}")

    def other_definition(self) -> None:
        random, table, new = self.random, self.table(), self.new_name("t")
        match random.randrange(8):
            case 0 | 1:
                action = random.choice(["CASCADE", "SET NULL"])
                self.create(
                    "parent INT",
                    f"FOREIGN KEY (parent) REFERENCES {table} (id) "
                    f"ON DELETE {action} ON UPDATE {action}",
                )
            case 2:
                self.define(new, f"CREATE TABLE {new} SELECT * FROM {table}")
            case 3:
                if self.define(new, f"CREATE TABLE {new} LIKE {table}"):
                    self.insert(new)
            case 4:
                if self.define(new, f"RENAME TABLE {table} TO {new}"):
                    del self.tables[table]
            case 5:
                self.send(f"TRUNCATE {table}")
            case 6:
                self.send(
                    f"CREATE TRIGGER {self.new_name('r')} BEFORE INSERT ON {table} "
                    "FOR EACH ROW SET NEW.id = NEW.id + 100"
                )
            case _:
                change = f"UPDATE {table} SET {self.assignment(table)}"
                if self.send(f"CREATE PROCEDURE {new}() BEGIN {change}; END"):
                    self.send(f"CALL {new}()")
