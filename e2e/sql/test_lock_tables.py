"""The tables that show who blocks whom. MySQL 8.4 passes these tests too."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import connect, error_of, rows, until

TRANSACTIONS = "information_schema.INNODB_TRX"
LOCKS = "performance_schema.data_locks"
WAITS = "performance_schema.data_lock_waits"
METADATA = "performance_schema.metadata_locks"
THREADS = "performance_schema.threads"
SUMMARY = "sys.innodb_lock_waits"


@pytest.fixture
def holder(db, database):
    """A connection to the last node that has changed a row in an open transaction."""
    rows(db, "CREATE TABLE t (id INT, s VARCHAR(9), n INT, PRIMARY KEY (id, s))")
    rows(db, "INSERT INTO t VALUES (1, 'a', 0), (2, 'b', 0)")
    with connect(-1, database=database, autocommit=False) as connection:
        rows(connection, "UPDATE t SET n = 1 WHERE id = 1 AND s = 'a'")
        yield connection


def test_a_wait_for_a_row_names_the_session_to_kill(db, database, holder):
    update = "UPDATE t SET n = n + 10 WHERE id = 1 AND s = 'a'"
    with ThreadPoolExecutor() as threads, connect(database=database) as waiter:
        rows(waiter, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
        done = threads.submit(rows, waiter, update)
        query = f"""SELECT r.trx_mysql_thread_id, r.trx_state, r.trx_query, r.trx_isolation_level,
                b.trx_mysql_thread_id, b.trx_state, b.trx_query, b.trx_isolation_level,
                b.trx_rows_modified, b.trx_started <= r.trx_wait_started + INTERVAL 1 SECOND
            FROM {WAITS} w JOIN {TRANSACTIONS} b ON b.trx_id = w.blocking_engine_transaction_id
            JOIN {TRANSACTIONS} r ON r.trx_requested_lock_id = w.requesting_engine_lock_id"""
        waiting = (waiter.thread_id(), "LOCK WAIT", update, "READ COMMITTED")
        blocking = (holder.thread_id(), "RUNNING", None, "REPEATABLE READ", 1, 1)
        # MySQL refreshes INNODB_TRX only if it was not read in the last 0.1 seconds.
        found = until(lambda: rows(db, "SELECT SLEEP(0.1)") and rows(db, query))
        assert found == [waiting + blocking]

        query = f"""SELECT processlist_id, index_name, lock_type, lock_mode, lock_status, lock_data,
                engine_lock_id IN (SELECT blocking_engine_lock_id FROM {WAITS})
            FROM {LOCKS} JOIN {THREADS} USING (thread_id)
            WHERE object_schema = DATABASE() AND object_name = 't'"""
        table, row = (None, "TABLE", "IX", "GRANTED", None), ("PRIMARY", "RECORD", "X,REC_NOT_GAP")
        assert set(rows(db, query)) == {
            (holder.thread_id(), *table, 0),
            (holder.thread_id(), *row, "GRANTED", "1, 'a'", 1),
            (waiter.thread_id(), *table, 0),
            (waiter.thread_id(), *row, "WAITING", "1, 'a'", 0),
        }

        query = f"SELECT locked_table, waiting_pid, sql_kill_blocking_connection FROM {SUMMARY}"
        kill = f"KILL {holder.thread_id()}"
        assert rows(db, query) == [(f"`{database}`.`t`", waiter.thread_id(), kill)]
        rows(db, kill)
        done.result()
    assert rows(db, "SELECT n FROM t ORDER BY id") == [(10,), (0,)]
    assert rows(db, f"SELECT * FROM {WAITS}") == []


def test_an_insert_waits_for_a_range_and_for_a_prepared_branch(db, database):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY)")
    rows(db, "INSERT INTO t VALUES (1), (9)")
    with connect(-1, database=database) as other:
        for step in ["XA START 'x'", "DELETE FROM t WHERE id > 1", "XA END 'x'", "XA PREPARE 'x'"]:
            rows(other, step)
    with ThreadPoolExecutor() as threads, connect(database=database) as waiter:
        done = threads.submit(rows, waiter, "INSERT INTO t VALUES (5)")
        query = f"SELECT waiting_pid, blocking_pid, blocking_lock_mode FROM {SUMMARY}"
        found = until(lambda: rows(db, "SELECT SLEEP(0.1)") and rows(db, query))
        rows(db, "XA ROLLBACK 'x'")
        done.result()
        assert found == [(waiter.thread_id(), 0, "X")]


def test_metadata_locks_show_what_a_definition_waits_for(db, database, holder):
    rows(holder, "SELECT GET_LOCK('job', 0)")
    query = f"""SELECT processlist_id, object_type, object_name, lock_type, lock_status
        FROM {METADATA} JOIN {THREADS} ON thread_id = owner_thread_id
        WHERE object_name IN ('t', 'job')"""
    with ThreadPoolExecutor() as threads, connect(database=database) as waiter:
        done = threads.submit(rows, waiter, "DROP TABLE t")
        until(lambda: len(rows(db, query)) == 3)
        found = set(rows(db, query))
        holder.commit()
        done.result()
        assert found == {
            (holder.thread_id(), "TABLE", "t", "SHARED_WRITE", "GRANTED"),
            (holder.thread_id(), "USER LEVEL LOCK", "job", "EXCLUSIVE", "GRANTED"),
            (waiter.thread_id(), "TABLE", "t", "EXCLUSIVE", "PENDING"),
        }


def test_the_tables_have_mysqls_columns_and_privileges(db):
    tables = {TRANSACTIONS: 25, LOCKS: 15, WAITS: 11, METADATA: 11, THREADS: 24, SUMMARY: 30}
    assert {table: len(rows(db, f"DESCRIBE {table}")) for table in tables} == tables
    with db.cursor() as cursor:
        cursor.execute(f"SELECT Trx_Id, lock_mode FROM {TRANSACTIONS}, {LOCKS}")
        assert [column[0] for column in cursor.description] == ["Trx_Id", "lock_mode"]
    rows(db, "DROP USER IF EXISTS watcher")
    rows(db, "CREATE USER watcher IDENTIFIED BY 'secret'")
    with until(lambda: connect(user="watcher", password="secret")) as watcher:
        errors = [error_of(rows, watcher, f"SELECT * FROM {table}") for table in tables]
        assert errors == [1227, 1142, 1142, 1142, 1142, 1142]
    rows(db, "GRANT PROCESS ON *.* TO watcher")
    rows(db, "GRANT SELECT ON performance_schema.* TO watcher")
    options = {"user": "watcher", "password": "secret", "database": "performance_schema"}
    with until(lambda: connect(**options)) as watcher:
        assert ("data_locks",) in rows(watcher, "SHOW TABLES")
        assert until(lambda: rows(watcher, f"SELECT COUNT(*) FROM {TRANSACTIONS}, data_locks"))
        assert error_of(rows, watcher, "DELETE FROM data_locks") == 1142
