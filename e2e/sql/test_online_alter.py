"""ALTER TABLE beside a writer. The deep tier runs these tests on MySQL 8.4 too."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import connect, error_of, rows, until

WAITING = """SELECT COUNT(*) FROM information_schema.processlist
    WHERE db = DATABASE() AND state = 'Waiting for table metadata lock'"""
WRITES = [
    "INSERT INTO t (id, a, s) VALUES (4, 40, 'd')",
    "UPDATE t SET id = 9, s = 'z' WHERE id = 1",
    "DELETE FROM t WHERE id = 2",
]


def alter_beside(db, database, change, writes):
    """Commits writes between the beginning and the end of an ALTER TABLE."""
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, a INT, s VARCHAR(9), old INT, KEY k (s, old))")
    rows(db, "INSERT INTO t VALUES (1, 10, 'a', 0), (2, 20, 'b', 0), (3, 30, 'c', 0)")
    with (
        ThreadPoolExecutor() as threads,
        connect(-1, database=database) as client,
        connect(database=database, autocommit=False) as gate,
        connect(database=database, autocommit=False) as writer,
    ):
        # The writer queues behind the statement, and so begins as soon as that lets writers go on.
        rows(gate, "SELECT * FROM t")
        statement = threads.submit(rows, client, f"ALTER TABLE t {change}, LOCK=NONE")
        until(lambda: statement.done() or rows(db, WAITING) == [(1,)])
        assert not statement.done(), statement.exception()
        first = threads.submit(rows, writer, writes[0])
        until(lambda: rows(db, WAITING) == [(2,)])
        gate.commit()
        first.result()
        until(lambda: statement.done() or rows(db, WAITING) == [(1,)])
        assert not statement.done(), statement.exception()
        for write in writes[1:]:
            rows(writer, write)
        writer.commit()
        statement.result()


@pytest.mark.parametrize(
    "change",
    [
        "MODIFY a INT NOT NULL",
        "ADD c INT DEFAULT 5, ADD KEY (c, a)",
        "MODIFY s VARCHAR(9) FIRST, ADD UNIQUE (a)",
        "DROP PRIMARY KEY, ADD PRIMARY KEY (s, id)",
        "DROP INDEX k, ADD UNIQUE k (a)",
        "DROP old",
        "FORCE",
    ],
)
def test_writes_during_the_statement_are_kept(db, database, change):
    alter_beside(db, database, f"{change}, ALGORITHM=INPLACE", WRITES)
    found = rows(db, "SELECT id, a, s FROM t ORDER BY id")
    assert found == [(3, 30, "c"), (4, 40, "d"), (9, 10, "z")]
    assert rows(db, "CHECK TABLE t")[0][3] == "OK"


@pytest.mark.parametrize(
    ("change", "value", "error"),
    [
        ("MODIFY a INT NOT NULL", None, 1138),
        ("ADD c INT, ADD UNIQUE (a)", 10, 1062),
        ("DROP PRIMARY KEY, ADD PRIMARY KEY (a)", 10, 1062),
    ],
)
def test_a_write_that_the_new_definition_forbids_fails_the_statement(
    db, database, change, value, error
):
    writes = [*WRITES, f"UPDATE t SET a = {value or 'NULL'} WHERE id = 3"]
    assert error_of(alter_beside, db, database, change, writes) == error
    assert rows(db, "SELECT id, a FROM t ORDER BY id") == [(3, value), (4, 40), (9, 10)]


@pytest.mark.parametrize(
    "change", ["ADD n INT AUTO_INCREMENT UNIQUE", "ADD FOREIGN KEY (a) REFERENCES t (id)"]
)
def test_what_makes_writers_wait_refuses_lock_none(db, change):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, a INT)")
    rows(db, "INSERT INTO t VALUES (1, 1)")
    assert error_of(rows, db, f"ALTER TABLE t {change}, LOCK=NONE") == 1846


def test_a_foreign_key_to_the_table_itself_follows_swapped_names(db):
    rows(
        db,
        """CREATE TABLE s (a INT PRIMARY KEY, b INT NOT NULL UNIQUE, p INT, n INT,
        FOREIGN KEY (p) REFERENCES s (a) ON DELETE CASCADE)""",
    )
    rows(db, "INSERT INTO s VALUES (1, 2, NULL, 0), (2, 1, NULL, 0), (3, 3, 1, 0)")
    rows(db, "ALTER TABLE s RENAME COLUMN a TO b, RENAME COLUMN b TO a, MODIFY n INT NOT NULL")
    rows(db, "DELETE FROM s WHERE b = 2")
    assert rows(db, "SELECT b FROM s ORDER BY b") == [(1,), (3,)]
