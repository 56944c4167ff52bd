"""Runs every operator on a table, and on one with ten times its rows.

The larger run may take at most RATIO_MAX times the processor time, and must not make the server
grow by more than GROWTH_MIB_MAX. The server's `query_memory` has to be well below that.
"""

import argparse
import re
import sys
import time
from pathlib import Path

import pymysql

# Linear work gives 10 and quadratic work 100. Sorting, and spilling to disk, give more than 10.
RATIO_MAX = 25
GROWTH_MIB_MAX = 96
MEASURED_SECONDS = 0.2
BATCH_ROWS = 1000
WINDOW = "SELECT MAX(w) FROM (SELECT {} AS w FROM t) AS d"
COUNTED = "SELECT COUNT(*) FROM ({}) AS d"
# `k` has an index and `u` has none. Both are permutations of `id`. `few` has 100 values.
OPERATORS = {
    "scan": "SELECT SUM(LENGTH(note)) FROM t",
    "filter": "SELECT id FROM t WHERE note LIKE '%abcde%'",
    "backward scan": "SELECT id FROM t WHERE note LIKE '%abcde%' ORDER BY id DESC",
    "index scan": "SELECT SUM(k) FROM t FORCE INDEX (k) WHERE k > 5",
    "index lookups": "SELECT SUM(u) FROM t FORCE INDEX (k) WHERE k > 5",
    "index merge": "SELECT SUM(u) FROM t WHERE k < {rows} DIV 20 OR id < {rows} DIV 20",
    "skip scan": "SELECT COUNT(*) FROM t WHERE pair < {rows} DIV 20",
    "few groups": "SELECT u % 100 AS m, COUNT(*), AVG(u) FROM t GROUP BY m",
    "many groups": "SELECT MAX(n) FROM (SELECT note, COUNT(*) AS n FROM t GROUP BY note) AS d",
    "ordered groups": "SELECT MAX(n) FROM (SELECT k, COUNT(*) AS n FROM t GROUP BY k) AS d",
    "rollup": COUNTED.format("SELECT few, u, COUNT(*) FROM t GROUP BY few, u WITH ROLLUP"),
    "distinct": COUNTED.format("SELECT DISTINCT note FROM t"),
    "distinct aggregate": "SELECT COUNT(DISTINCT note) FROM t",
    "top N": "SELECT id FROM t ORDER BY note LIMIT 10",
    "sort": "SELECT id, padding FROM t ORDER BY note LIMIT {rows}, 1",
    "join by key": "SELECT SUM(b.u) FROM t a JOIN t b ON b.id = a.u",
    "join by index": "SELECT SUM(b.u) FROM t a JOIN t b ON b.k = a.u",
    "hash join": "SELECT MAX(b.padding) FROM t a JOIN t b ON b.note = a.note",
    "outer join": "SELECT COUNT(b.id) FROM t a LEFT JOIN t b ON b.u = a.u + 1",
    "join with a derived table": (
        "SELECT SUM(d.n) FROM t JOIN (SELECT u, COUNT(*) AS n FROM t GROUP BY u) AS d ON d.u = t.u"
    ),
    "IN": "SELECT COUNT(*) FROM t WHERE note IN (SELECT note FROM t WHERE few < 50)",
    "NOT IN": "SELECT COUNT(*) FROM t WHERE note NOT IN (SELECT note FROM t WHERE few < 50)",
    "EXISTS": "SELECT COUNT(*) FROM t a WHERE EXISTS (SELECT 1 FROM t b WHERE b.u = a.u + 1)",
    "NOT EXISTS": (
        "SELECT COUNT(*) FROM t a WHERE NOT EXISTS (SELECT 1 FROM t b WHERE b.u = a.u + 1)"
    ),
    "ALL": "SELECT COUNT(*) FROM t WHERE u >= ALL (SELECT u FROM t)",
    "correlated aggregate": (
        "SELECT COUNT(*) FROM t a WHERE u > (SELECT AVG(b.u) FROM t b WHERE b.few = a.few)"
    ),
    "UNION ALL": COUNTED.format("SELECT note FROM t UNION ALL SELECT note FROM t"),
    "UNION": COUNTED.format("SELECT note FROM t UNION SELECT note FROM t"),
    "INTERSECT": COUNTED.format("SELECT note FROM t INTERSECT SELECT note FROM t WHERE few < 50"),
    "EXCEPT": COUNTED.format("SELECT note FROM t EXCEPT SELECT note FROM t WHERE few < 50"),
    "shared CTE": (
        "WITH c AS (SELECT DISTINCT note FROM t) SELECT MIN(note) FROM c "
        "UNION ALL SELECT MAX(note) FROM c"
    ),
    # One round must fit into memory, so the larger table gets more rounds and not larger ones.
    "recursive CTE": (
        "WITH RECURSIVE c AS (SELECT id FROM t WHERE id < 1000 UNION ALL "
        "SELECT id + 1000 FROM c WHERE id < {rows}) SELECT COUNT(*) FROM c"
    ),
    "ranking": WINDOW.format("RANK() OVER (PARTITION BY few ORDER BY u)"),
    "running sum": WINDOW.format("SUM(u) OVER (ORDER BY id)"),
    "sum of the rest": WINDOW.format(
        "SUM(u) OVER (ORDER BY id ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING)"
    ),
    "sliding maximum": WINDOW.format("MAX(u) OVER (ORDER BY id ROWS {tenth} PRECEDING)"),
    "sliding range": WINDOW.format("AVG(k) OVER (ORDER BY u RANGE {tenth} PRECEDING)"),
    "whole partition": WINDOW.format("u / SUM(u) OVER ()"),
}


class Server:
    def __init__(self, port, pid):
        connection = pymysql.connect(host="127.0.0.1", port=port, user="root", autocommit=True)
        self.cursor, self.process = connection.cursor(), Path(f"/proc/{pid}")

    def load(self, rows):
        run = self.cursor.execute
        run(f"CREATE DATABASE operators_{rows}")
        run(f"USE operators_{rows}")
        run("CREATE TABLE numbers (n INT PRIMARY KEY)")
        run("INSERT INTO numbers VALUES " + ",".join(f"({n})" for n in range(BATCH_ROWS)))
        run(
            "CREATE TABLE t (id INT PRIMARY KEY, k INT, u INT, few INT, pair INT, note CHAR(32), "
            "padding VARCHAR(200), KEY (k), KEY (few, pair))"
        )
        for first in range(0, rows, BATCH_ROWS):
            run(
                f"INSERT INTO t SELECT id, id * 7919 % {rows}, id * 104729 % {rows}, id % 100, id, "
                f"MD5(id), REPEAT(MD5(id), 6) FROM (SELECT n + {first} AS id FROM numbers) AS d"
            )
        run("ANALYZE TABLE t")

    def measure(self, query, rows, seconds_max):
        """Returns the processor time of one run, and by how many MiB the server grew."""
        self.cursor.execute(f"USE operators_{rows}")
        self.cursor.execute(f"SET max_execution_time = {seconds_max * 1000:.0f}")
        # This resets the peak of the resident memory.
        (self.process / "clear_refs").write_text("5")
        memory, began, runs = self.peak_mib(), self.seconds(), 0
        while self.seconds() - began < MEASURED_SECONDS:
            self.cursor.execute(query.format(rows=rows, tenth=rows // 10))
            runs += 1
        return (self.seconds() - began) / runs, self.peak_mib() - memory

    def wait_until_idle(self):
        """Compactions after the load would count as the time of a query."""
        for _ in range(120):
            before = self.seconds()
            time.sleep(1)
            if self.seconds() - before < 0.1:
                return

    def seconds(self):
        fields = (self.process / "stat").read_text().rsplit(") ")[-1].split()
        return (int(fields[11]) + int(fields[12])) / 100

    def peak_mib(self):
        return int(re.search(r"VmHWM:\s+(\d+)", (self.process / "status").read_text())[1]) >> 10


def holds(server, name, rows, timeout):
    try:
        small, _ = server.measure(OPERATORS[name], rows, timeout)
        large, growth = server.measure(OPERATORS[name], 10 * rows, timeout)
    except pymysql.Error as error:
        print(f"{name:26} FAILS: {error}", flush=True)
        return False
    is_good = large <= RATIO_MAX * small and growth <= GROWTH_MIB_MAX
    print(
        f"{name:26} {small * 1e3:7.0f} ms {large * 1e3:7.0f} ms {large / small:5.1f} times "
        f"{growth:4} MiB {'' if is_good else 'FAILS'}",
        flush=True,
    )
    return is_good


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("port", type=int)
    parser.add_argument("pid", type=int)
    parser.add_argument("--rows", type=int, default=30_000, help="of the smaller table")
    parser.add_argument("--only", default="", help="a regular expression for the operators' names")
    parser.add_argument("--timeout", type=int, default=600, help="seconds for one query")
    arguments = parser.parse_args()
    if arguments.rows <= 0 or arguments.rows % BATCH_ROWS:
        parser.error(f"--rows must be a multiple of {BATCH_ROWS}")
    server = Server(arguments.port, arguments.pid)
    server.load(arguments.rows)
    server.load(10 * arguments.rows)
    server.wait_until_idle()
    names = [name for name in OPERATORS if re.search(arguments.only, name)]
    failed = [name for name in names if not holds(server, name, arguments.rows, arguments.timeout)]
    sys.exit(f"These operators fail: {', '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
