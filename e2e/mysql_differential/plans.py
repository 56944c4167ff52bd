"""Checks that no plan changes an answer.

Each round makes skewed tables with random indexes. Generated queries, prepared statements and
writes then run on MySQL 8.4, and on Underpin with the flags of optimizer_switch all on, all off and
set at random. Each runs with several sets of values, so that plans are reused. The second half of a
round runs in a transaction that has written to the tables.
"""

import argparse
import dataclasses
import re
import sys
from collections import Counter
from datetime import UTC, datetime
from random import Random

import prepared
import servers
import skewed
from rewritable import Generator
from shards import Shards

FLAGS = ["semijoin", "subquery_to_derived", "derived_condition_pushdown", "index_merge"]
FLAGS += ["use_index_extensions", "skip_scan", "prefer_ordering_index", "hash_join"]
FLAGS += ["engine_condition_pushdown", "simplify_conditions", "loose_index_scan", "min_max_seek"]
FLAGS += ["join_reordering", "histograms"]
FLAGS += ["semijoin_in_writes", "derived_join_pushdown", "decorrelate_aggregates"]
PLAIN_MYSQL = "semijoin=off,materialization=off,derived_merge=off,derived_condition_pushdown=off"
# Without its rewrites, a plan may be a nest of whole scans. Such a plan is given up after this many
# rows. The plan with all flags on has no limit.
ROWS_MAX, TOO_MANY_ROWS = 300_000, 1104
HOLE = re.compile(r"<<([a-z ]+)>>")
CHECKSUM = "SELECT COUNT(*), SUM(CRC32(CONCAT_WS('|', id, k, a, b, g, d, s, e))) FROM "


class Comparison:
    def __init__(self, arguments):
        self.arguments = arguments
        self.mysql, self.unindexed = (servers.connect(arguments.mysql_port) for _ in range(2))
        self.nodes = [servers.connect(port) for port in arguments.underpin_ports]
        self.underpin = self.nodes[0]
        self.shards = Shards(arguments.split_through) if arguments.split_through else None
        self.counts = Counter()

    def round(self, seed):
        self.seed, self.random = seed, Random(seed)
        self.tables = skewed.tables(self.random, self.arguments.rows)
        self.generator = Generator(self.random, self.tables)
        self.load()
        for number in range(self.arguments.statements):
            is_in_transaction = number >= self.arguments.statements // 2
            if number == self.arguments.statements // 2:
                self.begin_and_write()
            elif not is_in_transaction:
                self.underpin = self.nodes[number % len(self.nodes)]
            self.place = f"round {seed}, statement {number}" + " (after writes)" * is_in_transaction
            if number % 10 == 9:
                self.write(is_in_transaction)
            elif number % 10 == 4:
                self.prepared_query()
            else:
                self.query(*self.generator.query())

    def load(self):
        self.place = f"the tables of round {self.seed}"
        self.everywhere("ROLLBACK")
        databases = {self.mysql: "plans", self.unindexed: "plain_plans", self.underpin: "plans"}
        for connection, name in databases.items():
            must(connection, f"DROP DATABASE IF EXISTS {name}")
            must(connection, f"CREATE DATABASE {name}")
            connection.select_db(name)
            for table in self.tables:
                must(connection, table.create(indexed=connection is not self.unindexed))
        for node in self.nodes:
            node.select_db("plans")
        position = must(self.underpin, "SHOW BINARY LOG STATUS").rows[0]
        for table in self.tables[:-1]:
            ids = range(1, table.rows + 1)
            self.everywhere(skewed.insert(self.random, table, ids, self.arguments.rows))
        # Some rounds plan without statistics.
        for table in self.tables if self.seed % 4 else []:
            self.everywhere(f"ANALYZE TABLE {table.name}")
        for _ in range(5):
            self.everywhere(self.filled(self.generator.view()))
        if self.shards:
            self.shards.spread(self.underpin, self.tables, position, self.seed)

    def begin_and_write(self):
        self.everywhere("BEGIN")
        for table in self.tables[:-1]:
            ids = [*range(-3, 0), *range(table.rows + 1, table.rows + 4)]
            self.everywhere(skewed.insert(self.random, table, ids, self.arguments.rows))
            self.everywhere(f"DELETE FROM {table.name} WHERE id % 23 = 1 OR id = {table.rows}")
            changes = "a = 6 - a, b = b + 1, k = k + 1, s = 'ab', e = 'a', t = NULL"
            self.everywhere(f"UPDATE {table.name} SET {changes} WHERE id % 19 = 2")

    def everywhere(self, statement):
        for connection in (self.mysql, self.unindexed, self.underpin):
            must(connection, statement)

    def value(self, kind):
        return skewed.value(self.random, kind, self.arguments.rows)

    def filled(self, template):
        return HOLE.sub(lambda hole: self.value(hole[1]), template)

    def query(self, shape, template):
        """The text that is compared comes after others that differ from it only in their values."""
        earlier = [self.filled(template) for _ in range(2 if HOLE.search(template) else 0)]

        def run(connection, text):
            return [normal(each, servers.run(connection, each)) for each in [*earlier, text]]

        note = "".join(f"\n  after {text}" for text in earlier)
        self.compare(shape, self.filled(template), run, note)

    def prepared_query(self):
        """One statement runs with several sets of parameters, so that plans are reused."""
        template = self.generator.query()[1]
        kinds, text = HOLE.findall(template), HOLE.sub("?", template)
        runs = [[self.value(kind) for kind in kinds] for _ in range(4 if kinds else 1)]
        if kinds:
            runs[2][self.random.randrange(len(kinds))] = "NULL"

        def run(connection, text):
            return [normal(text, each) for each in prepared.run_each(connection, text, runs)]

        self.compare("prepared", text, run, f" -- with {runs}")

    def write(self, is_in_transaction):
        table, template = self.generator.write()
        earlier = self.filled(template)

        def run(connection, text):
            answers = []
            for write in (earlier, text):
                must(connection, "SAVEPOINT before_write" if is_in_transaction else "BEGIN")
                answers += [servers.run(connection, each) for each in (write, CHECKSUM + table)]
                must(connection, "ROLLBACK TO before_write" if is_in_transaction else "ROLLBACK")
            return answers

        self.compare("write", self.filled(template), run, f"\n  after {earlier}")

    def compare(self, shape, text, run, note=""):
        choices = [FLAGS, [], [flag for flag in FLAGS if self.random.random() < 0.5]]
        if self.arguments.only and shape not in self.arguments.only:
            return
        expected = run(self.mysql, text)
        self.counts[shape] += 1
        self.counts["refused by MySQL"] += any(answer.error for answer in expected)
        self.counts["with rows"] += any(answer.rows for answer in expected)
        settings = choices[:1] if self.arguments.quick else choices
        plans = [(flags, self.run_with(flags, run, text)) for flags in settings]
        self.counts["plans given up"] += sum(each is None for _, each in plans)
        seen = [answers for _, answers in plans if answers is not None]
        assert seen, f"even the plan without a limit was given up: {text}"
        self.counts["plans compared"] += len(seen)
        if all(each == expected for each in seen):
            return
        if all(each == seen[0] for each in seen) and self.is_plain_answer(run, text, seen[0]):
            self.counts["explained by MySQL's plan"] += 1
            return
        self.counts["differences"] += 1
        flags, wrong = next(plan for plan in plans if plan[1] not in (None, expected))
        # A fault that depends on timing does not repeat, so these answers are its only record.
        print(f"\nDifference at {datetime.now(UTC):%T.%f} UTC in {self.place}: {text}{note}")
        print_differences(expected, wrong)
        self.report(text, run, flags, note)

    def run_with(self, flags, run, text):
        """Returns None if the plan is given up."""
        value = ",".join(f"{flag}={'on' if flag in flags else 'off'}" for flag in FLAGS)
        limit = 0 if set(flags) == set(FLAGS) else ROWS_MAX
        settings = f"optimizer_switch = '{value}', underpin_max_rows_examined = {limit}"
        must(self.underpin, f"SET {settings}")
        answers = run(self.underpin, text)
        must(self.underpin, "SET underpin_max_rows_examined = 0")
        return None if any(answer.error == TOO_MANY_ROWS for answer in answers) else answers

    def is_plain_answer(self, run, text, seen):
        """Whether MySQL gives this answer without indexes, or also without its rewrites."""
        for switches in ["default", PLAIN_MYSQL]:
            must(self.unindexed, f"SET optimizer_switch = '{switches}'")
            if run(self.unindexed, text) == seen:
                return True
        return False

    def report(self, text, run, flags, note):
        def differs(text, flags=flags):
            expected = run(self.mysql, text)
            if any(answer.error for answer in expected):
                return False
            seen = self.run_with(flags, run, text)
            return seen not in (None, expected) and not self.is_plain_answer(run, text, seen)

        if not differs(text):
            print(f"  with {', '.join(flags)}; it does not repeat, or MySQL refuses it", flush=True)
            return
        text = shrink(text, differs) if "-- with" not in note else text
        print(f"  reduced to: {text}")
        if differs(text, []):
            print("  also with all flags off")
        else:
            needed = [flag for flag in flags if not differs(text, set(flags) - {flag})]
            print(
                f"  with {', '.join(flags)}; it needs {', '.join(needed) or 'none of them alone'}"
            )
        print_differences(run(self.mysql, text), self.run_with(flags, run, text))
        for table in self.tables:
            if re.search(rf"\b{table.name}\b", text):
                print(f"  {table}", flush=True)


def print_differences(expected, seen):
    for theirs, ours in zip(expected, seen, strict=False):
        servers.print_difference("MySQL", theirs, ours, 300)


def must(connection, statement):
    answer = servers.run(connection, statement)
    if answer.error:
        raise RuntimeError(f"{statement[:300]}: error {answer.error}, {answer.message}")
    return answer


def normal(text, answer):
    """A view may merge equal strings too. Widths and scales of types depend on MySQL's plan."""
    rows = answer.rows
    if re.search(r"\bv\d", text):
        rows = [tuple(map(servers.representative, row)) for row in rows]
        rows = rows if servers.is_ordered(text) else sorted(rows, key=repr)
    return dataclasses.replace(answer, rows=rows, names=[])


def shrink(text, differs):
    """Replaces parts in parentheses with TRUE or FALSE, as long as the difference stays."""
    at = 0
    while (at := text.find(" (", at) + 1) > 0:
        ends = (end for end in range(at + 1, len(text) + 1) if is_balanced(text[at:end]))
        end = next(ends)
        shorter = (text[:at] + word + text[end:] for word in ["TRUE", "FALSE"])
        text = next(filter(differs, shorter), text)
    return text.replace(" AND TRUE", "").replace(" OR FALSE", "")


def is_balanced(text):
    return text.count("(") == text.count(")")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mysql_port", type=int)
    parser.add_argument("underpin_ports", type=int, nargs="+")
    parser.add_argument("--seed", type=int, default=1, help="the first round")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--statements", type=int, default=300, help="in each round")
    parser.add_argument("--rows", type=int, default=1000, help="of the largest table")
    parser.add_argument("--quick", action="store_true", help="runs only with all flags on")
    parser.add_argument("--only", nargs="+", help="shapes, such as joins or write")
    parser.add_argument(
        "--split-through", metavar="ADDRESS", help="splits and moves shards by this Redis listener"
    )
    arguments = parser.parse_args()
    comparison = Comparison(arguments)
    for seed in range(arguments.seed, arguments.seed + arguments.rounds):
        comparison.round(seed)
    comparison.everywhere("ROLLBACK")
    if comparison.shards:
        comparison.counts += comparison.shards.finish()
    print(f"\n{dict(comparison.counts)}")
    sys.exit(1 if comparison.counts["differences"] else 0)


if __name__ == "__main__":
    main()
