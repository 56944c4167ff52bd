"""Statements that would stop a MySQL replica are refused only once there is one."""

import struct

import pymysql
import pytest
from conftest import connect, rows

SCHEMA = """CREATE TABLE p (id INT PRIMARY KEY, code CHAR(3) UNIQUE, v INT)
CREATE TABLE names (name VARCHAR(9) PRIMARY KEY)
CREATE TABLE wide (code CHAR(8), FOREIGN KEY (code) REFERENCES p (code) ON DELETE CASCADE)
CREATE TABLE varying_ (code VARCHAR(3), FOREIGN KEY (code) REFERENCES p (code) ON UPDATE CASCADE)
CREATE TABLE halfway (name VARCHAR(9), FOREIGN KEY (name) REFERENCES names (name) ON DELETE CASCADE)
CREATE TABLE t (e ENUM('männlich', 'x'), s SET('', 'a')) CHARSET latin1
INSERT INTO p VALUES (1, 'abc', 0), (3, 'ghi', 0)
INSERT INTO names VALUES ('two')
INSERT INTO wide VALUES ('abc')
INSERT INTO varying_ VALUES ('ghi')
INSERT INTO halfway VALUES ('two'), ('TWO')
INSERT INTO t VALUES ('männlich', 'a')
SET foreign_key_checks = 0
ALTER TABLE halfway MODIFY name VARCHAR(9) COLLATE utf8mb4_unicode_ci
SET foreign_key_checks = 1, auto_increment_increment = 5"""
# Each statement, with a condition that holds after it.
CASES = {
    "DELETE FROM p WHERE id = 1": "NOT EXISTS (TABLE wide)",
    "DELETE FROM names": "NOT EXISTS (TABLE halfway)",
    "UPDATE p SET code = 'g' WHERE id = 3": "(SELECT HEX(code) FROM varying_) = '67'",
    "ALTER TABLE p MODIFY v BIGINT, RENAME TO q": "EXISTS (TABLE q)",
    "ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4": "(SELECT e FROM t) = 'männlich'",
    "ALTER TABLE t MODIFY s SET('', 'a', 'b')": "(SELECT s FROM t) = 'a'",
    "ALTER TABLE t ADD n INT AUTO_INCREMENT UNIQUE": "(SELECT n FROM t) > 0",
    "ALTER TABLE t ADD u CHAR(36) NOT NULL DEFAULT (UUID()) UNIQUE": "(SELECT IS_UUID(u) FROM t)",
    "ALTER TABLE t ADD w CHAR(36) DEFAULT (UUID()) CHECK (w > '')": "(SELECT IS_UUID(w) FROM t)",
    "ALTER TABLE t ADD d DATETIME, ADD g DATETIME AS (CONVERT_TZ(d, 'SYSTEM', '+01:00'))": "1",
}


def with_schema(database):
    db = connect(node=-1)
    for statement in [f"CREATE DATABASE {database}", f"USE {database}", *SCHEMA.split("\n")]:
        rows(db, statement)
    return db


def run_all(db):
    for statement, condition in CASES.items():
        rows(db, statement)
        assert rows(db, f"SELECT {condition}") == [(1,)], statement


def read_binlog(program):
    with connect(program_name=program) as reader:
        rows(reader, "SET @source_binlog_checksum = 'CRC32'")
        reader._execute_command(0x12, struct.pack("<IHI", 4, 1, 7))
        reader._read_packet()


def test_only_a_mysql_server_that_has_followed_causes_refusals():
    read_binlog("mysqlbinlog")
    run_all(with_schema("alone"))
    read_binlog("mysqld")
    db = with_schema("followed")
    for statement in CASES:
        with pytest.raises(pymysql.NotSupportedError, match="A MySQL server follows"):
            rows(db, statement)
    rows(db, "SET sql_log_bin = 0")
    run_all(db)
