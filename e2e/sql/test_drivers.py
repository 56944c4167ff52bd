"""Python's other drivers. Each has its own implementation of the protocol."""

import datetime
import decimal

import mysql.connector
import MySQLdb.cursors
import pytest
from conftest import PORTS, rows

TABLE = """CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, a BIGINT UNSIGNED, b DECIMAL(6,2),
    c DOUBLE, d VARCHAR(9), e BLOB, f DATE, g DATETIME(6), h TIME, i INT)"""
ROW = (
    2**64 - 1,
    decimal.Decimal("-1.50"),
    0.1,
    "it's 🍐",
    b"\0\xff",
    datetime.date(2020, 2, 29),
    datetime.datetime(2020, 2, 29, 23, 59, 58, 123456),
    datetime.timedelta(hours=100),
    None,
)


def write_and_read(connection, cursor, integrity_error):
    insert = f"INSERT INTO t VALUES (NULL{', %s' * len(ROW)})"
    cursor.execute(insert, ROW)
    assert cursor.lastrowid == 1
    connection.commit()
    cursor.executemany(insert, [ROW, ROW])
    with pytest.raises(integrity_error):
        cursor.execute("UPDATE t SET id = 1")
    connection.rollback()
    cursor.execute("SELECT * FROM t WHERE g = %s LIMIT %s", (ROW[6], 5))
    assert list(cursor.fetchall()) == [(1, *ROW)]


@pytest.fixture
def address(db, database):
    rows(db, TABLE)
    rows(db, "CREATE USER IF NOT EXISTS driver IDENTIFIED BY 'secret'")
    rows(db, f"GRANT ALL ON {database}.* TO driver")
    login = {"user": "driver", "password": "secret", "database": database}
    return {"host": "127.0.0.1", "port": PORTS[0], "charset": "utf8mb4", **login}


@pytest.mark.parametrize("kind", [MySQLdb.cursors.Cursor, MySQLdb.cursors.SSCursor])
def test_mysqlclient(address, kind):
    with MySQLdb.connect(**address) as connection:
        write_and_read(connection, connection.cursor(kind), MySQLdb.IntegrityError)


@pytest.mark.parametrize("prepared", [False, True])
def test_connector(address, prepared):
    with mysql.connector.connect(use_pure=True, **address) as connection:
        cursor = connection.cursor(prepared=prepared)
        write_and_read(connection, cursor, mysql.connector.IntegrityError)
        connection.reset_session(user_variables={"kept": 1})
        connection.ping()
        assert connection.info_query("SELECT @kept, @@autocommit") == (1, 0)
