"""A transaction whose writes, events and locks outgrow its memory. MySQL 8.4 passes this too."""

import hashlib

from conftest import PORTS, connect, error_of, rows

ROWS = 10_000
TOTALS = "SELECT COUNT(*), SUM(id), SUM(n), SUM(LENGTH(pad)) FROM t"


def digest(number):
    return hashlib.md5(str(number).encode()).hexdigest()


def test_a_large_transaction_blocks_only_its_own_rows_and_keeps_its_savepoints(db, database):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, u CHAR(32) UNIQUE, n INT, pad TEXT)")
    rows(db, "CREATE TABLE s (n INT PRIMARY KEY)")
    rows(db, "INSERT INTO s VALUES " + ",".join(f"({2 * n})" for n in range(ROWS)))
    rows(db, "BEGIN")
    rows(db, "INSERT INTO t SELECT n, MD5(n), 1, REPEAT('x', 1200) FROM s")
    with connect(len(PORTS) - 1, database=database) as other:
        rows(other, "SET innodb_lock_wait_timeout = 1")
        rows(other, "INSERT INTO t VALUES (101, MD5(101), 0, '')")
        assert error_of(rows, other, "INSERT INTO t VALUES (100, 'new', 0, '')") == 1205
        assert error_of(rows, other, "INSERT INTO t VALUES (103, MD5(100), 0, '')") == 1205
        assert rows(other, "SELECT id FROM t") == [(101,)]

        rows(db, "SAVEPOINT loaded")
        rows(db, "UPDATE t SET n = 5 WHERE id < 10000")
        rows(db, "ROLLBACK TO loaded")
        assert error_of(rows, db, "INSERT INTO t VALUES (-1, MD5(0), 0, '')") == 1062
        assert db.cursor().execute("DELETE FROM t WHERE id < 100") == 50
        assert rows(db, "SELECT id FROM t WHERE id < 105 ORDER BY id DESC LIMIT 2") == [
            (104,),
            (102,),
        ]
        assert rows(db, "SELECT id FROM t WHERE u = %s", [digest(200)]) == [(200,)]
        rows(db, "COMMIT")
        kept = range(100, 2 * ROWS, 2)
        assert rows(other, TOTALS) == [
            (len(kept) + 1, sum(kept) + 101, len(kept), 1200 * len(kept))
        ]
        assert rows(other, "CHECK TABLE t")[0][3] == "OK"
