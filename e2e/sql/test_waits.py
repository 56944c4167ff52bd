"""What a statement does after it has waited for another session.

The answers are MySQL 8.4's. It gives error 1213 instead in the two cases in which a row is retired
while the statement waits for it in the index on `live`.
"""

import os
import re
from concurrent.futures import ThreadPoolExecutor
from urllib.request import urlopen

import pytest
from conftest import connect, error_of, rows, until

RETIRE = ["UPDATE t SET live = 0 WHERE id = 1", "INSERT INTO t VALUES (5, 7, 1)"]
LOCK = ["SELECT id FROM t WHERE id = 1 FOR UPDATE"]
LIVE = "SELECT id FROM t WHERE who = 7 AND live = 1 FOR UPDATE"
INSERT = ["INSERT INTO t VALUES (5, 2, 1)"]


def waits_so_far():
    with urlopen(f"http://{os.environ['UNDERPIN_HTTP']}/metrics") as response:
        return re.findall(r"(?m)^underpin_sql_lock_waits_total.*", response.read().decode())


def interleave(db, database, before, statement, after):
    """Runs a statement in a second session, which is blocked or has ended when `after` runs."""

    def run():
        with connect(database=database) as other, other.cursor() as cursor:
            cursor.execute("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
            cursor.execute(statement)
            return list(cursor.fetchall()) if cursor.description else cursor.rowcount

    for each in before:
        rows(db, each)
    with ThreadPoolExecutor() as threads:
        waits = waits_so_far()
        answer = threads.submit(run)
        until(lambda: answer.done() or waits_so_far() != waits)
        for each in after:
            rows(db, each)
        return answer.result()


@pytest.mark.parametrize("index", ["", ", KEY (who)", ", KEY (who, live)"])
@pytest.mark.parametrize(
    ("before", "statement", "after", "expected"),
    [
        (RETIRE, LIVE, [], [(5,)]),
        (LOCK, LIVE, RETIRE, [(5,)]),
        (LOCK, "UPDATE t SET live = 2 WHERE who = 7 AND live = 1", RETIRE, 1),
        (LOCK, LIVE, RETIRE[1:], [(1,), (5,)]),
        (["UPDATE t SET live = 1 WHERE id = 2"], LIVE, [], [(1,), (2,)]),
        (INSERT, "DELETE FROM t WHERE who = 2", [], 1),
        (INSERT, "SELECT id FROM t WHERE who < 7 ORDER BY id DESC LIMIT 1 FOR SHARE", [], [(5,)]),
        (INSERT, "UPDATE o JOIN t ON o.who = t.who SET o.n = t.id", [], 1),
        (INSERT, "DELETE FROM o WHERE who IN (SELECT who FROM t)", [], 1),
    ],
)
def test_read_committed_finds_what_was_committed_during_its_wait(
    db, database, index, before, statement, after, expected
):
    rows(db, f"CREATE TABLE t (id INT PRIMARY KEY, who INT, live INT {index})")
    rows(db, "INSERT INTO t VALUES (1, 7, 1), (2, 7, 0), (3, 8, 1), (4, 9, 1)")
    rows(db, "CREATE TABLE o AS SELECT 2 AS who, 0 AS n")
    rows(db, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
    assert interleave(db, database, ["BEGIN", *before], statement, [*after, "COMMIT"]) == expected


@pytest.mark.parametrize(("order", "who"), [("ASC", 1), ("DESC", 10)])
def test_read_committed_returns_no_row_out_of_order(db, database, order, who):
    """MySQL reports a deadlock too, to either session."""
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, who INT, KEY (who))")
    rows(db, "INSERT INTO t VALUES (2, 7), (1, 8), (3, 9)")
    query = f"SELECT who FROM t FORCE INDEX (who) WHERE who > 0 ORDER BY who {order} FOR UPDATE"
    after = [f"UPDATE t SET who = {who} WHERE id = 1", "COMMIT"]
    assert error_of(interleave, db, database, ["BEGIN", *LOCK], query, after) == 1213


def test_a_write_lock_ends_with_its_connection(db, database):
    """Underpin's queries do not wait for DDL, unless the table seems to be locked."""
    rows(db, "CREATE TABLE t AS SELECT 1 AS a")
    with connect(database=database) as gone:
        rows(gone, "LOCK TABLES t WRITE")
    rows(db, "BEGIN")
    rows(db, "SELECT a FROM t")
    with connect(database=database) as other, ThreadPoolExecutor() as threads:
        waits = waits_so_far()
        threads.submit(rows, other, "TRUNCATE t")
        try:
            until(lambda: waits_so_far() != waits)
            with connect(database=database, init_command="SET lock_wait_timeout = 1") as reader:
                assert rows(reader, "SELECT a FROM t") == [(1,)]
        finally:
            rows(db, "COMMIT")


@pytest.mark.parametrize("name", ["t", "v"])
def test_a_query_does_not_see_the_work_under_a_write_lock_half_done(db, database, name):
    rows(db, "CREATE TABLE t AS SELECT 1 AS a")
    rows(db, "CREATE VIEW v AS SELECT a FROM t")
    before = [f"LOCK TABLES {name} WRITE", f"DELETE FROM {name}"]
    after = [f"INSERT INTO {name} VALUES (2)", "UNLOCK TABLES"]
    assert interleave(db, database, before, "SELECT a FROM t", after) == [(2,)]


def test_a_definition_behind_the_global_read_lock_times_out_and_can_be_killed(db, database):
    create = "CREATE TABLE t (a INT)"
    with connect(database=database) as other, ThreadPoolExecutor() as threads:
        rows(db, "FLUSH TABLES WITH READ LOCK")
        try:
            rows(other, "SET lock_wait_timeout = 1")
            assert error_of(rows, other, create) == 1205
            rows(other, "SET lock_wait_timeout = DEFAULT")
            waits = waits_so_far()
            answer = threads.submit(error_of, rows, other, create)
            until(lambda: waits_so_far() != waits)
            rows(db, f"KILL QUERY {other.thread_id()}")
            assert answer.result() == 1317
        finally:
            rows(db, "UNLOCK TABLES")
    assert rows(db, "SHOW TABLES") == []


def begin(database, level="READ COMMITTED"):
    """A transaction that fails instead of waiting for long."""
    session = connect(database=database)
    rows(session, f"SET SESSION TRANSACTION ISOLATION LEVEL {level}")
    rows(session, "SET innodb_lock_wait_timeout = 1")
    rows(session, "BEGIN")
    return session


@pytest.mark.parametrize(
    ("level", "key"),
    [
        ("READ COMMITTED", "PRIMARY KEY"),
        ("READ COMMITTED", "UNIQUE"),
        ("REPEATABLE READ", "PRIMARY KEY"),
    ],
)
def test_two_transactions_ignore_the_same_duplicates(db, database, level, key):
    rows(db, f"CREATE TABLE tags (name VARCHAR(9) {key}, n INT, KEY (n))")
    rows(db, "INSERT INTO tags VALUES ('a', 0), ('b', 0)")
    with begin(database, level) as first, begin(database, level) as second:
        for session, name in [(first, "a"), (second, "b"), (first, "b"), (second, "a")]:
            rows(session, f"INSERT IGNORE INTO tags VALUES ('{name}', 1)")
            assert [warning[1] for warning in rows(session, "SHOW WARNINGS")] == [1062]
        assert error_of(rows, second, "DELETE FROM tags WHERE name = 'a'") == 1205
        rows(first, "INSERT IGNORE INTO tags VALUES ('a', 2), ('c', 2), ('c', 3)")
        rows(first, "COMMIT")
    assert rows(db, "SELECT * FROM tags ORDER BY name") == [("a", 0), ("b", 0), ("c", 2)]


@pytest.mark.parametrize("key", ["PRIMARY KEY", "UNIQUE"])
@pytest.mark.parametrize(
    "search", ["DELETE FROM t {}", "UPDATE t SET n = 1 {}", "SELECT * FROM t {} FOR UPDATE"]
)
def test_read_committed_locks_a_missing_key_only_behind_its_insert(db, database, key, search):
    rows(db, f"CREATE TABLE t (id INT {key}, n INT)")
    rows(db, "INSERT INTO t VALUES (1, 0)")
    with begin(database) as first, begin(database) as second:
        rows(first, search.format("WHERE id IN (1, 2, 3)"))
        rows(second, "INSERT INTO t VALUES (3, 0)")
        assert error_of(rows, second, search.format("WHERE id = 1")) == 1205
        assert error_of(rows, first, search.format("WHERE id IN (2, 3)")) == 1205
        rows(second, "INSERT INTO t VALUES (2, 0)")
