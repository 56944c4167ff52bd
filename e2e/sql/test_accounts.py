"""Roles, hosts and the options of accounts, on MySQL's ports and over HTTP."""

import os
import ssl
import subprocess
from pathlib import Path

import pytest
from conftest import PORTS, connect, error_of, rows
from logins import transcript
from pymysql.constants import CLIENT

SCRIPTS = Path(__file__).parent / "accounts"
TLS_PORT = int(os.environ["UNDERPIN_MYSQL_TLS"])


def underpin(*words, user=None, password="", given=b""):
    login = {"UNDERPIN_USER": user, "UNDERPIN_PASSWORD": password} if user else {}
    environment = os.environ | login
    command = [os.environ["UNDERPIN_BIN"], *words]
    done = subprocess.run(command, input=given, env=environment, capture_output=True, check=False)
    return (done.stdout + done.stderr).decode()


@pytest.mark.parametrize("name", sorted(path.stem for path in SCRIPTS.glob("*.sql")))
def test_a_script_is_answered_as_by_mysql(name):
    lines = transcript((PORTS[0], TLS_PORT), SCRIPTS / f"{name}.sql")
    assert "".join(f"{line}\n" for line in lines) == (SCRIPTS / f"{name}.out").read_text()


def test_sql_over_http_has_the_same_restrictions_and_roles(db, database):
    def ask():
        return underpin("sql", f"TABLE {database}.t", user="web", password="secret")

    rows(db, "CREATE TABLE t AS SELECT 'visible' a")
    rows(db, "CREATE ROLE reading")
    rows(db, "GRANT SELECT ON t TO reading")
    rows(db, "CREATE USER web@localhost IDENTIFIED BY 'secret' DEFAULT ROLE reading")
    underpin("user", "set", "web", "+info")
    assert "visible" in ask()
    for statement, refusal in [
        ("ALTER USER web@localhost ACCOUNT LOCK", "user is disabled"),
        ("ALTER USER web@localhost REQUIRE SSL ACCOUNT UNLOCK", "requires TLS"),
        ("RENAME USER web@localhost TO web@'10.%'", "another host"),
    ]:
        rows(db, statement)
        assert refusal in ask()


def test_a_restriction_of_an_administrator_is_said_to_hold_only_for_sql(db):
    underpin("user", "set", "boss", "on", "nopass", "+@all", "~*")
    with connect(user="boss") as boss:
        assert rows(boss, "SELECT CURRENT_ROLE()") == [("NONE",)]
    rows(db, "ALTER USER boss REQUIRE SSL")
    assert "only for SQL" in rows(db, "SHOW WARNINGS")[0][2]
    assert error_of(connect, user="boss") == 1045


def test_only_a_user_of_sql_changes_its_password_and_none_removes_it(db):
    underpin("user", "set", "cache", "on", "nopass", "+get")
    rows(db, "CREATE USER own IDENTIFIED BY 'old'")
    underpin("user", "set", "own", "+info")
    with connect(user="cache") as cache, connect(user="own", password="old") as own:
        assert error_of(rows, cache, "SET PASSWORD = 'new'") == 1227
        assert error_of(rows, own, "SET PASSWORD = ''") == 1819
        rows(own, "SET PASSWORD = 'new'")
    assert "own@%" in underpin("sql", "SELECT CURRENT_USER()", user="own", password="new")
    assert "own@%" not in underpin("sql", "SELECT CURRENT_USER()", user="own", password="old")


def test_a_copied_account_is_closed_and_keeps_its_options(db):
    rows(db, "CREATE USER copied IDENTIFIED BY 'secret' WITH MAX_USER_CONNECTIONS 3")
    [(definition,)] = rows(db, "SHOW CREATE USER copied")
    assert " WITH MAX_USER_CONNECTIONS 3 " in definition
    rows(db, definition.replace("CREATE", "ALTER"))
    connect(user="copied", password="secret").close()
    rows(db, "DROP USER copied")
    rows(db, definition)
    assert rows(db, "SHOW CREATE USER copied") == [(definition,)]
    assert [error_of(connect, user="copied", password=it) for it in ["", "secret"]] == [1045] * 2


def test_a_role_that_was_deleted_elsewhere_leaves_no_members(db):
    for statement in ["CREATE ROLE gone", "CREATE USER member DEFAULT ROLE gone"]:
        rows(db, statement)
    underpin("user", "delete", "gone")
    rows(db, "CREATE ROLE gone")
    assert rows(db, "SHOW GRANTS FOR member") == [("GRANT USAGE ON *.* TO `member`@`%`",)]
    assert error_of(rows, db, "GRANT root TO member") == 1235


def test_the_privileges_on_routines_are_listed(db, database):
    rows(db, "CREATE PROCEDURE p() DO 1")
    rows(db, "CREATE USER caller")
    rows(db, "GRANT EXECUTE, ALTER ROUTINE ON PROCEDURE p TO caller")
    listed = "SELECT Db, Routine_name, Routine_type, Proc_priv FROM mysql.procs_priv"
    assert rows(db, listed) == [(database, "p", "PROCEDURE", "Execute,Alter Routine")]


def test_only_writes_that_a_replica_can_repeat_are_logged_as_statements(db):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, a DOUBLE)")
    rows(db, "CREATE TABLE counted (id SERIAL)")
    rows(db, "CREATE TABLE two_keys (a INT UNIQUE, b INT UNIQUE)")
    rows(db, "INSERT INTO t VALUES (1, 1), (2, 2)")
    rows(db, "SET binlog_format = STATEMENT")
    rows(db, "REPLACE INTO t SELECT 3, COUNT(*) FROM t")
    for statement in [
        "UPDATE t SET a = RAND()",
        "UPDATE t SET a = `rand`()",
        "UPDATE t SET a = WEEK('2024-12-30')",
        "UPDATE t SET a = CONVERT_TZ('2024-01-01', 'UTC', 'Asia/Tokyo')",
        "UPDATE t, counted SET t.a = counted.id",
        "REPLACE INTO t SELECT 4, SUM(a) FROM t",
        "REPLACE INTO t SELECT COUNT(*), ANY_VALUE(a) FROM t",
        "UPDATE t SET a = @a",
        "UPDATE t SET a = TAN(a)",
        "REPLACE INTO t SELECT 4, COUNT(*) FROM t FOR UPDATE SKIP LOCKED",
        "REPLACE INTO t SELECT 4, RANK() OVER () FROM t WHERE id = 1",
        "INSERT INTO two_keys VALUES (1, 2) ON DUPLICATE KEY UPDATE a = 3",
        "DELETE FROM t LIMIT 1",
        "REPLACE INTO t SELECT 4, a FROM t",
        "INSERT INTO counted VALUES ()",
    ]:
        assert error_of(rows, db, statement) == 1235, statement
    assert rows(db, "TABLE t") == [(1, 1), (2, 2), (3, 2)]
    assert error_of(rows, db, "SET GLOBAL binlog_format = STATEMENT") == 1235


def test_clauses_that_a_mysql_replica_would_refuse_are_refused(db):
    rows(db, "CREATE TABLE t (a INT, b INT)")
    for clauses in [
        "RENAME COLUMN a TO c, MODIFY a TEXT",
        "ADD c INT, ALTER c SET DEFAULT 4",
        "DROP a, ADD a INT, MODIFY a BIGINT",
    ]:
        assert error_of(rows, db, f"ALTER TABLE t {clauses}") == 1054, clauses
    rows(db, "ALTER TABLE t CHANGE a b INT, CHANGE b c INT, ADD a INT")


def test_definitions_that_would_stop_a_mysql_replica_are_refused(db):
    """The numbers are MySQL's, except for 1235."""
    rows(db, "CREATE TABLE p (id INT PRIMARY KEY, b BINARY(8))")
    rows(db, "CREATE TABLE t (a INT, FOREIGN KEY (a) REFERENCES p (id) ON UPDATE CASCADE)")
    rows(db, "INSERT INTO t VALUES (NULL)")
    for clauses, code in [
        ("CONVERT TO CHARSET latin1, CONVERT TO CHARSET utf8mb4", 1302),
        ("CHARSET latin1 CHARSET utf8mb4", 1302),
        ("ADD v INT AS (a + 1), ADD g INT AS (v) STORED", 1215),
        ("ADD CHECK (a > 0)", 3823),
        ("ADD g POINT NOT NULL DEFAULT (POINT(0, 0))", 1138),
        ("ADD e ENUM('a', 'b') DEFAULT 2", 1067),
        ("ADD v INT AS (a + 1), ADD d INT DEFAULT (v)", 1235),
    ]:
        assert error_of(rows, db, f"ALTER TABLE t {clauses}") == code, clauses
    rows(db, "ALTER TABLE t ADD u CHAR(36) DEFAULT (UUID()) UNIQUE")
    rows(db, "ALTER TABLE p MODIFY b BLOB, CONVERT TO CHARSET latin1")
    assert rows(db, "SHOW COLUMNS FROM p")[1][1] == "tinyblob"
    for default in ["NULL", "('x')", "((x'41'))"]:
        assert error_of(rows, db, f"ALTER TABLE p ALTER b SET DEFAULT {default}") == 1101
    rows(db, "ALTER TABLE p ALTER b SET DEFAULT (CONCAT('x'))")
    rows(db, "SET sql_log_bin = 0")
    rows(db, "ALTER TABLE t ADD g INT AS (a + 1) STORED")
    rows(db, "CREATE USER restorer")
    with connect(user="restorer") as restorer:
        assert error_of(rows, restorer, "SET underpin_restoring = ON") == 1227
        rows(db, "GRANT SYSTEM_VARIABLES_ADMIN ON *.* TO restorer")
    with connect(user="restorer") as restorer:
        rows(restorer, "SET underpin_restoring = ON")


def test_explain_counts_the_chunks_of_pt_table_checksum(db):
    rows(db, "CREATE TABLE t (a INT, b INT, PRIMARY KEY (a, b))")
    rows(db, "INSERT INTO t VALUES (1, 1), (1, 2), (2, 1), (2, 2), (3, 1)")
    chunk = "(a > 1 OR a = 1 AND b >= 2) AND (a < 2 OR a = 2 AND b <= 2)"
    (plan,) = rows(db, f"EXPLAIN SELECT COUNT(*) FROM t FORCE INDEX (PRIMARY) WHERE {chunk}")
    assert plan[9] == 3
    assert rows(db, "EXPLAIN SELECT * FROM t WHERE 1 = 1")[0][9] == 5


def test_binlog_events_are_listed_with_their_positions(db):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY)")
    file, start, *_ = rows(db, "SHOW BINARY LOG STATUS")[0]
    rows(db, "INSERT INTO t VALUES (1)")
    rows(db, "SET binlog_format = STATEMENT")
    rows(db, "DELETE FROM t")
    show = f"SHOW BINLOG EVENTS IN '{file}' FROM {start}"
    events = [event for event in rows(db, show) if event[2] != "Ignorable"]
    kinds = "Gtid Query Table_map Write_rows Xid Gtid Query Query Xid"
    assert [event[2] for event in events] == kinds.split()
    assert events[7][5].endswith("; DELETE FROM t")
    assert (events[0][1], events[-1][4]) == (start, rows(db, "SHOW BINARY LOG STATUS")[0][1])
    assert rows(db, f"{show} LIMIT 2, 2") == events[2:4]
    assert error_of(rows, db, "SHOW BINLOG EVENTS IN 'missing'") == 1220


def test_scripts_in_gbk_are_split_where_mysql_splits_them(db, database):
    """The second bytes of these characters are a backslash and a backtick."""
    rows(db, "CREATE TABLE t (id SERIAL, a TEXT)")
    insert = "INSERT INTO t (a) SELECT '誠' `誤`; INSERT INTO t (a) VALUES ('誠'';');"
    script = f"USE {database}; SET NAMES gbk; {insert}".encode("gbk")
    underpin("sql", given=script)
    with connect(client_flag=CLIENT.MULTI_STATEMENTS) as other, other.cursor() as cursor:
        cursor.execute(script)
    with connect(database=database, charset="gbk") as chinese:
        assert rows(chinese, "SELECT a FROM t ORDER BY id") == [("誠",), ("誠';",)] * 2
        rows(chinese, "CREATE TABLE u (a CHAR(1) PRIMARY KEY) SELECT '誠' a")
        with pytest.raises(Exception, match="Duplicate entry"):
            rows(chinese, "INSERT INTO u VALUES (%s)", ["誠"])


def test_set_password_in_a_procedure_leaves_the_definers_password_alone(db, database):
    """MySQL refuses it too, with error 1044."""
    rows(db, "CREATE USER author IDENTIFIED BY 'kept', visitor")
    rows(db, f"GRANT EXECUTE ON {database}.* TO author, visitor")
    rows(db, "CREATE DEFINER = author PROCEDURE renew() SET PASSWORD = 'new'")
    with connect(user="visitor") as visitor:
        assert error_of(rows, visitor, f"CALL {database}.renew()") == 1235
    connect(user="author", password="kept").close()


def test_a_pattern_of_databases_is_shown_with_its_escapes(db):
    rows(db, "CREATE USER patterned")
    rows(db, r"GRANT SELECT ON `s\_%`.* TO patterned")
    shown = rows(db, "SHOW GRANTS FOR patterned")
    assert shown[1] == (r"GRANT SELECT ON `s\_%`.* TO `patterned`@`%`",)
    rows(db, "DROP USER patterned")


def test_an_account_that_is_named_twice_is_not_created(db):
    assert error_of(rows, db, "CREATE USER twice, twice") == 1396
    assert rows(db, "SELECT User FROM mysql.user WHERE User = 'twice'") == []
    rows(db, "CREATE USER IF NOT EXISTS twice, twice")
    rows(db, "DROP USER twice")


def test_a_plugin_without_a_password_is_refused_where_mysql_would_remove_one(db):
    rows(db, "CREATE USER plugged IDENTIFIED WITH caching_sha2_password")
    change = "ALTER USER plugged IDENTIFIED WITH caching_sha2_password"
    rows(db, change)
    rows(db, f"{change} BY 'secret'")
    assert error_of(rows, db, change) == 1235
    rows(db, "DROP USER plugged")


# What MySQL 8.4 has stored for the password "pencil".
HASHES = {
    "mysql_native_password": "'*7614BE58636C810A9D8970A50B3B2A78450413E4'",
    "caching_sha2_password": "0x2441243030352426761839765A4B7E0A35091D6B617E0F4F09217849722E"
    "464D2F61616C4B7363556A6176745A6531597347413465556365766556304E4B63486846376F5231",
}


@pytest.mark.parametrize("uses_tls", [False, True])
@pytest.mark.parametrize("plugin", HASHES)
def test_an_account_logs_in_with_the_password_of_its_hash(db, plugin, uses_tls):
    def log_in(password):
        tls = {"port": TLS_PORT, "ssl": trusting} if uses_tls else {"ssl_disabled": True}
        connect(user="hashed", password=password, **tls).close()

    trusting = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE
    # These are the statements of pt-show-grants.
    rows(db, "CREATE USER IF NOT EXISTS hashed")
    rows(db, f"ALTER USER hashed IDENTIFIED WITH '{plugin}' AS {HASHES[plugin]} REQUIRE NONE")
    underpin("user", "set", "hashed", "+info")
    assert "1" in underpin("sql", "SELECT 1", user="hashed", password="pencil").split()
    for _ in range(2):
        assert [error_of(log_in, wrong) for wrong in ["pen", ""]] == [1045, 1045]
        log_in("pencil")
    rows(db, "ALTER USER hashed IDENTIFIED BY 'pen' RETAIN CURRENT PASSWORD")
    log_in("pencil")
    log_in("pen")
    rows(db, "ALTER USER hashed DISCARD OLD PASSWORD")
    assert error_of(log_in, "pencil") == 1045
    log_in("pen")
    assert error_of(rows, db, f"ALTER USER hashed IDENTIFIED WITH {plugin} AS 'short'") == 1827
    rows(db, "DROP USER hashed")


@pytest.mark.parametrize(("charset", "password"), [("gbk", "密码"), ("gbk", "誠"), ("latin1", "é")])
def test_a_password_is_the_bytes_that_the_client_has_sent(charset, password):
    with connect(charset=charset) as db:
        rows(db, f"CREATE USER abroad IDENTIFIED BY '{password}'")
        assert error_of(connect, user="abroad", password=password.encode()) == 1045
        with connect(user="abroad", password=password.encode(charset), charset=charset) as own:
            rows(own, f"SET PASSWORD = '{password}2' REPLACE '{password}'")
        connect(user="abroad", password=f"{password}2".encode(charset)).close()
        rows(db, "DROP USER abroad")
