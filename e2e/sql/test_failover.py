"""Transactions whose nodes are killed. Each test needs a new cluster of three nodes."""

import os
import re
import signal
from urllib.request import urlopen

import pymysql
from conftest import connect, error_of, rows, until

PIDS = [int(pid) for pid in os.environ["UNDERPIN_PIDS"].split(",")]


def manager():
    for node, address in enumerate(os.environ["UNDERPIN_HTTP"].split(",")):
        with urlopen(f"http://{address}/metrics") as response:
            if re.search(r"(?m)^underpin_sql_commits_total\S* [1-9]", response.read().decode()):
                return node
    raise AssertionError("no node has committed anything")


def test_two_sessions_never_draw_the_same_number(db, database):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, v INT)")
    rows(db, "INSERT INTO t VALUES (1, 0)")
    victim = manager()
    first, second = (connect((victim + step) % 3, database=database) for step in (1, 2))

    def lock(connection):
        rows(connection, "BEGIN")
        rows(connection, "INSERT IGNORE INTO t VALUES (1, 0)")
        return rows(connection, "SELECT v FROM t WHERE id = 1 FOR UPDATE")

    assert lock(first) == [(0,)]
    os.kill(PIDS[victim], signal.SIGKILL)
    assert until(lambda: rows(second, "SELECT v FROM t")) == [(0,)]
    assert error_of(rows, second, "SELECT v FROM t WHERE id = 1 FOR UPDATE NOWAIT") == 3572
    rows(first, "UPDATE t SET v = 1 WHERE id = 1")
    rows(first, "COMMIT")
    assert lock(second) == [(1,)]


def test_a_commit_without_a_quorum_is_reported_as_a_rollback(db, database):
    rows(db, "CREATE TABLE t AS SELECT 0 AS v")
    survivor = (manager() + 1) % 3
    client, probe = (connect(survivor, database=database) for _ in range(2))
    rows(client, "BEGIN")
    rows(client, "UPDATE t SET v = 1")
    for node in {0, 1, 2} - {survivor}:
        os.kill(PIDS[node], signal.SIGKILL)
    assert error_of(rows, probe, "SELECT v FROM t") == 1297
    assert [error_of(pymysql.Connection.commit, client) for _ in range(2)] == [1213, 1213]
