"""Sends the same statements to MySQL 8.4 and to Underpin, and compares the answers.

Each round makes three random tables, writes to them, queries them, alters them and does it again.
Every query also runs on copies of Underpin's tables that have no indexes. Every third round
is not in strict mode. Before its tables, a round has statements about each of the SUBJECTS.
"""

import argparse
import dataclasses
import re
import sys
import time
from collections import Counter
from pathlib import Path
from random import Random

import charsets
import features
import prepared
import programs
import schema
import servers
import statements
import variables
import views

FOLDER = Path(__file__).resolve().parent
# A NULL, a duplicate key, a missing parent, a remaining child and a failed CHECK.
CONSTRAINT_ERRORS = {1048, 1062, 1451, 1452, 1761, 3819}
SUBJECTS = {"variables": variables, "views": views, "charsets": charsets, "programs": programs}


class Diverged(Exception):
    """The servers hold different data, so the rest of the round would say nothing."""


class Comparison:
    def __init__(self, mysql_port, underpin_port):
        self.mysql = servers.connect(mysql_port)
        self.underpin = servers.connect(underpin_port)
        self.unindexed = servers.connect(underpin_port)
        self.unindexed_mysql = servers.connect(mysql_port)
        self.explained = Counter()
        self.sent = []
        self.errors = 0
        self.differences = 0
        self.place = "the script"
        self.compares_conditions = False
        # The tables, while only queries are sent.
        self.tables = []

    def reset(self):
        for statement in ["ROLLBACK", "DROP DATABASE IF EXISTS differential"]:
            self.change(statement)
        self.change("CREATE DATABASE differential")
        for connection in (self.mysql, self.underpin):
            connection.select_db("differential")
            connection.ping(reconnect=False)
        self.sent += ["COM_INIT_DB", "COM_PING"]

    def compare(self, statement):
        """Returns Underpin's answer if MySQL's is the same, and None otherwise."""
        text = statement.removeprefix("~")
        expected, seen = servers.run(self.mysql, text), servers.run(self.underpin, text)
        if self.compares_conditions:
            expected.conditions, seen.conditions = map(
                servers.conditions, (self.mysql, self.underpin)
            )
        self.sent.append(text)
        self.errors += expected.error != 0
        if text != statement:
            expected, seen = (dataclasses.replace(a, rows=[], types=[]) for a in (expected, seen))
        return seen if self.agree(text, "MySQL", expected, seen) else None

    def agree(self, statement, other, expected, seen):
        if expected == seen:
            return True
        if reason := other == "MySQL" and self.explain(statement, expected, seen):
            self.explained[reason] += 1
            print(f"\nExplained in {self.place} ({reason}): {statement}")
            return True
        self.differences += 1
        print(f"\nDifference in {self.place}: {statement}")
        servers.print_difference(other, expected, seen, 2000)
        return False

    def explain(self, statement, expected, seen):
        if {expected.error, seen.error} <= CONSTRAINT_ERRORS:
            return "the servers report different violations"
        if (expected.error, seen.error) == (1265, 1138):
            return "MySQL reports a NULL as truncated data when it copies a table"
        if (expected.error, seen.error) == (1054, 1356) and "'on clause'" in expected.message:
            return "MySQL names the column that a view's NATURAL JOIN has lost"
        refuses_zero_date = expected.error == 1292 and "'0000-00-00" in expected.message
        if refuses_zero_date and not seen.error and statement.startswith("ALTER TABLE"):
            self.explained["MySQL refuses stored zero dates when it copies a table"] += 1
            raise Diverged
        if seen.error == 1235 and "which MySQL turns into another value" in seen.message:
            reason = "ALTER TABLE refuses a value that MySQL misreads"
            if expected.error:
                return reason
            self.explained[reason] += 1
            raise Diverged
        # No generated program opens a cursor twice.
        if expected.error == 1325 != seen.error:
            self.explained["MySQL takes a handler's cursor for one of the interrupted block"] += 1
            raise Diverged
        upserts_null = re.search(r"NULL.* ON DUPLICATE KEY UPDATE", statement)
        counts_nulls = 0 < expected.affected - seen.affected <= statement.count("NULL")
        is_otherwise_equal = expected == dataclasses.replace(seen, affected=expected.affected)
        if upserts_null and counts_nulls and is_otherwise_equal:
            return "MySQL counts a row in which an upsert replaces NULL with NULL"
        if (expected.error, seen.error) == (1365, 0) and statement.startswith("WITH RECURSIVE"):
            return "MySQL refuses a division by zero in a recursive query"
        compares_rows = re.search(r" (LEFT|RIGHT) JOIN .*, .*\) [<>] \(", statement)
        extra = [row for row in seen.rows if row not in expected.rows]
        if compares_rows and not expected.error and extra and all(None in row for row in extra):
            return "MySQL drops the NULL-padded rows of an outer join when it compares rows"
        if re.search(r"\(-[(A-Z]", statement) and agree_if(as_integers, statement, expected, seen):
            return "MySQL makes the negation of a negative constant a DECIMAL"
        if "JSON_ARRAY(" in statement and agree_if(without_zeros, statement, expected, seen):
            return "MySQL drops the scale of some decimals inside JSON"
        text = statement.removeprefix("COM_STMT_EXECUTE ")
        if self.tables and expected.rows != seen.rows and not expected.error and not seen.error:
            run = servers.run if text == statement else prepared.run
            copy_without_indexes(self.unindexed_mysql, self.tables)
            if seen.names and run(self.unindexed_mysql, text).rows == seen.rows:
                return "MySQL without indexes agrees with Underpin"
            servers.run(self.unindexed_mysql, "SET optimizer_switch = 'semijoin=off'")
            plain = run(self.unindexed_mysql, text)
            servers.run(self.unindexed_mysql, "SET optimizer_switch = DEFAULT")
            if seen.names and plain.rows == seen.rows:
                return "MySQL without semijoins agrees with Underpin"
        return None

    def change(self, statement):
        """Returns whether the statement succeeded."""
        answer = self.compare(statement)
        if answer is None:
            raise Diverged
        return answer.error == 0

    def script(self):
        self.reset()
        for line in (FOLDER / "script.sql").read_text().splitlines():
            if line and not line.startswith("--"):
                self.compare(line.replace("{folder}", str(FOLDER)))

    def subject(self, name, seed):
        self.place = f"the {name} of round {seed}"
        self.reset()
        self.choose_mode(seed)
        self.compares_conditions = name == "programs"
        try:
            for statement in SUBJECTS[name].statements(Random(seed)):
                self.compare(statement) if statement.startswith("SELECT") else self.change(
                    statement
                )
        except Diverged:
            self.change("SET NAMES utf8mb4")
        self.compares_conditions = False

    def choose_mode(self, seed):
        self.change(f"SET sql_mode = {'DEFAULT' if seed % 3 else repr('ONLY_FULL_GROUP_BY')}")

    def round(self, seed):
        random, self.place = Random(seed), f"round {seed}"
        self.reset()
        self.choose_mode(seed)
        tables = schema.tables(random)
        for table in tables:
            if not self.change(table.create()):
                return
            self.change(statements.load(random, table))
        for phase in range(2):
            for _ in range(60):
                self.change(statements.write(random, tables))
            self.change("COMMIT")
            for number in range(4 * phase):
                table = random.choice(tables)
                statement, columns = statements.alteration(random, table, number)
                # A NULL that has to become a TIMESTAMP gets the statement's time.
                self.change(f"SET timestamp = {int(time.time())}")
                if self.change(statement):
                    table.columns = columns
                self.change("SET timestamp = DEFAULT")
            for table in tables:
                self.change(f"SELECT * FROM {table.name}")
                for statement in statements.descriptions(table):
                    self.compare(statement)
            copy_without_indexes(self.unindexed, tables)
            self.tables = tables
            for _ in range(200):
                self.query(statements.query(random, tables))
            for _ in range(30):
                self.prepared_query(statements.query(random, tables))
            self.tables = []

    def prepared_query(self, statement):
        expected, seen = (prepared.run(each, statement) for each in (self.mysql, self.underpin))
        self.sent.append(f"COM_STMT_EXECUTE {statement}")
        self.errors += expected.error != 0
        self.agree(self.sent[-1], "MySQL", expected, seen)

    def query(self, statement):
        answer = self.compare(statement)
        if answer and not answer.error:
            plain = dataclasses.replace(servers.run(self.unindexed, statement), types=answer.types)
            self.agree(statement, "Underpin without indexes", plain, answer)


def agree_if(normalize, statement, *answers):
    """Whether two answers are equal once normalized. The order of ordered rows still counts."""
    expected, seen = map(normalize, answers)
    if not servers.is_ordered(statement):
        expected.rows.sort()
        seen.rows.sort()
    return expected == seen


def as_integers(answer):
    """The answer with whole decimals taken for integers."""
    types = [kind.replace("decimal(0)", "integer") for kind in answer.types]
    rows = [re.sub(r"b'(-?\d+)'", r"\1", repr(row)) for row in answer.rows]
    return dataclasses.replace(answer, types=types, rows=rows)


def without_zeros(answer):
    """The answer without the trailing zeros of the last number in each JSON array."""
    rows = [re.sub(r"(\.\d*[1-9])0+\]|\.0+\]", r"\1]", repr(row)) for row in answer.rows]
    return dataclasses.replace(answer, rows=rows)


def copy_without_indexes(connection, tables):
    cursor = connection.cursor()
    cursor.execute("DROP DATABASE IF EXISTS unindexed")
    cursor.execute("CREATE DATABASE unindexed")
    cursor.execute("USE unindexed")
    # Without primary keys, no column is known to depend on the grouped ones.
    cursor.execute("SET sql_mode = ''")
    for table in tables:
        cursor.execute(f"CREATE TABLE {table.name} AS SELECT * FROM differential.{table.name}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mysql_port", type=int)
    parser.add_argument("underpin_port", type=int)
    parser.add_argument("--statements", type=int, default=100_000)
    parser.add_argument("--seed", type=int, default=0, help="the first round; 0 runs the script")
    parser.add_argument("--only", choices=SUBJECTS, help="leaves out the rest of each round")
    arguments = parser.parse_args()
    sys.stdout.reconfigure(errors="backslashreplace")
    comparison = Comparison(arguments.mysql_port, arguments.underpin_port)
    seed = arguments.seed
    while len(comparison.sent) < arguments.statements:
        try:
            for name in [arguments.only] if arguments.only else SUBJECTS if seed else []:
                comparison.subject(name, seed)
            if not arguments.only:
                comparison.round(seed) if seed else comparison.script()
        except Diverged:
            pass
        seed += 1
    print()
    unused = features.report(comparison.sent)
    print(f"Explained differences: {dict(comparison.explained)}")
    print(f"Features that no statement used: {', '.join(unused) or 'none'}")
    print(
        f"{len(comparison.sent)} statements up to round {seed - 1}, of which MySQL refused "
        f"{comparison.errors}; {comparison.differences} differences"
    )
    sys.exit(1 if comparison.differences or (unused and not arguments.only) else 0)


if __name__ == "__main__":
    main()
