"""Stored programs beside a MySQL 8.4 with GTIDs, whose port is in MYSQL_PORT and whose programs are
in the folder MYSQL_BIN."""

import os
import re
import subprocess
from pathlib import Path

import pytest
from conftest import PORTS, connect, rows, until

MYSQL, UNDERPIN = int(os.environ["MYSQL_PORT"]), PORTS[0]
RENTALS = (Path(__file__).parent / "programs/rentals.sql").read_bytes()
TABLES = ["film", "film_text", "rental", "report"]
WORK = [
    "INSERT INTO film (title) VALUES ('Delta'), ('Epsilon')",
    "UPDATE film SET title = UPPER(title)",
    "REPLACE INTO film (id, title) VALUES (1, 'Again')",
    "CALL rent_all(2, @n)",
    "DELETE FROM film WHERE id = 3",
    "ALTER PROCEDURE rent_all COMMENT 'changed'",
    "ALTER EVENT nightly COMMENT 'changed'",
    "RENAME TABLE rental TO loan, loan TO rental",
    "DROP TRIGGER film_removed",
]


def tool(name, port, *arguments, stdin=None):
    command = [Path(os.environ["MYSQL_BIN"]) / name, "--no-defaults", "-h127.0.0.1", "-uroot"]
    command += [f"-P{port}", "--default-character-set=utf8mb4", *arguments]
    done = subprocess.run(command, input=stdin, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def dump(port):
    options = ["--routines", "--events", "--skip-comments", "--set-gtid-purged=OFF"]
    return tool("mysqldump", port, *options, "--no-tablespaces", "--databases", "rentals")


def load(port, script):
    tool("mysql", port, "--comments", stdin=b"DROP DATABASE IF EXISTS rentals;\n" + script)


def state(port):
    """The rows, and the definitions of the programs."""
    with connect(port=port, database="rentals") as db:
        found = [rows(db, f"SELECT * FROM {table} ORDER BY id") for table in TABLES]
        for table, columns in [
            ("ROUTINE", "ROUTINE_DEFINITION, ROUTINE_COMMENT, SECURITY_TYPE"),
            ("TRIGGER", "ACTION_STATEMENT, ACTION_ORDER, EVENT_OBJECT_TABLE"),
            ("EVENT", "EVENT_DEFINITION, STARTS, INTERVAL_VALUE"),
        ]:
            columns = f"{table}_NAME, {columns}, SQL_MODE, DEFINER, COLLATION_CONNECTION"
            source = f"information_schema.{table}S WHERE {table}_SCHEMA = 'rentals'"
            found.append(sorted(rows(db, f"SELECT {columns} FROM {source}")))
        return found


def work(port):
    with connect(port=port, database="rentals") as db:
        for statement in WORK:
            rows(db, statement)
        rows(
            db,
            "CREATE EVENT soon ON SCHEDULE AT NOW() DO INSERT INTO report VALUES (9, RAND() * 99)",
        )
        until(lambda: not rows(db, "SHOW EVENTS LIKE 'soon'"))
        assert len(rows(db, "SELECT * FROM report")) == 1


def await_equal(source, replica):
    with connect(port=source) as first, connect(port=replica) as second:
        (gtids,) = rows(first, "SELECT @@GLOBAL.gtid_executed")[0]
        waited = rows(second, "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s, 60)", gtids)
        assert waited == [(0,)], rows(second, "SHOW REPLICA STATUS")
        assert [event[10] for event in rows(second, "SHOW EVENTS FROM rentals")] == [
            "REPLICA_SIDE_DISABLED"
        ]
    assert state(replica) == state(source)


@pytest.fixture(autouse=True)
def independent_servers():
    with connect(port=MYSQL) as mysql:
        # Underpin's definer is root@%, which must exist on MySQL too.
        for statement in ["CREATE USER IF NOT EXISTS root", "GRANT ALL ON rentals.* TO root"]:
            rows(mysql, statement)
    yield
    for port in (MYSQL, UNDERPIN):
        with connect(port=port) as db:
            for statement in ["STOP REPLICA", "RESET REPLICA ALL", "SET GLOBAL read_only = OFF"]:
                rows(db, statement)
            rows(db, "SET sql_log_bin = 0")
            rows(db, "DROP DATABASE IF EXISTS rentals")


def test_a_mysql_replica_stays_equal():
    with connect(port=MYSQL) as replica:
        rows(
            replica,
            f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {UNDERPIN},"
            " SOURCE_USER = 'root', SOURCE_AUTO_POSITION = 1",
        )
        rows(replica, "START REPLICA")
    load(UNDERPIN, RENTALS)
    work(UNDERPIN)
    with connect(database="rentals") as db:
        rows(db, "SET @days = 3, @start = '2037-01-01'")
        rows(db, "ALTER EVENT nightly ON SCHEDULE EVERY @days DAY STARTS @start")
    await_equal(UNDERPIN, MYSQL)


def test_a_dump_goes_to_underpin_and_back_unchanged():
    load(MYSQL, RENTALS)
    original = dump(MYSQL)
    load(UNDERPIN, original)
    assert state(UNDERPIN) == state(MYSQL)
    calls = "SELECT *, balance(1) FROM available; CALL `old one`(1); CALL rent_all(0, @n)"
    answers = [tool("mysql", port, "rentals", "-e", calls) for port in (MYSQL, UNDERPIN)]
    assert answers[0] == answers[1]
    load(MYSQL, dump(UNDERPIN))
    # MySQL shows a collation that a dump has spelled out, also if it is the default.
    plain = re.compile(rb" (CHARACTER SET utf8mb4 )?COLLATE utf8mb4_0900_ai_ci")
    # A view comes back with a list of its columns.
    original = original.replace(b"`available` AS select", b"`available` (`title`) AS select")
    assert plain.sub(b"", dump(MYSQL)).splitlines() == plain.sub(b"", original).splitlines()


def test_an_import_copies_the_programs_and_follows_them_without_running_them():
    load(MYSQL, RENTALS)
    with connect() as db:
        rows(
            db,
            f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {MYSQL},"
            " SOURCE_USER = 'root'",
        )
        rows(db, "CHANGE REPLICATION FILTER REPLICATE_DO_DB = (rentals)")
        with connect(port=MYSQL) as source:
            rows(source, "CREATE USER author ACCOUNT LOCK")
            rows(source, "CREATE DEFINER = author PROCEDURE rentals.extra() DO 1")
            assert {row[0] for row in rows(db, "CHECK REPLICATION SOURCE")} >= {"DEFINER", "EVENT"}
            rows(source, "DROP PROCEDURE rentals.extra")
        assert not any(error for _, _, error in rows(db, "COPY FROM REPLICATION SOURCE"))
        assert state(UNDERPIN) == state(MYSQL)
        rows(db, "START REPLICA")
    work(MYSQL)
    await_equal(MYSQL, UNDERPIN)


def test_a_replica_stops_at_a_schedule_that_it_cannot_compute():
    with connect(port=MYSQL) as source, connect() as replica:
        rows(source, "CREATE DATABASE rentals")
        rows(source, "CREATE EVENT rentals.e ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DO 1")
        rows(source, "CREATE PROCEDURE rentals.p(x INT) ALTER EVENT e ON SCHEDULE EVERY x DAY")
        rows(
            replica,
            f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {MYSQL},"
            " SOURCE_USER = 'root'",
        )
        rows(replica, "CHANGE REPLICATION FILTER REPLICATE_DO_DB = (rentals)")
        rows(replica, "COPY FROM REPLICATION SOURCE")
        rows(replica, "START REPLICA")
        rows(source, "CALL rentals.p(3)")
        until(lambda: "in 'ALTER EVENT e" in str(rows(replica, "SHOW REPLICA STATUS")))
