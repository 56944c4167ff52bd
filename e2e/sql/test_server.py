"""The protocol, sessions and users, with PyMySQL and the command-line clients."""

import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import pymysql
import pytest
from conftest import PORTS, connect, error_of, rows, until
from pymysql.constants import CLIENT, COMMAND, FIELD_TYPE
from transcript import transcript

SCRIPTS = Path(__file__).parent / "scripts"


@pytest.mark.parametrize("name", sorted(path.stem for path in SCRIPTS.glob("*.sql")))
def test_a_script_is_answered_as_by_mysql(name):
    printed = "".join(f"{line}\n" for line in transcript(PORTS[0], SCRIPTS / f"{name}.sql"))
    assert printed == (SCRIPTS / f"{name}.out").read_text()


@pytest.mark.parametrize(
    ("query", "code"),
    [
        ("SELECT YEAR(d) FROM t", FIELD_TYPE.YEAR),
        ("SELECT YEAR(d), COUNT(*) FROM t GROUP BY 1", FIELD_TYPE.LONG),
        ("SELECT DISTINCT YEAR(d) FROM t", FIELD_TYPE.LONG),
    ],
)
def test_a_computed_year_has_the_type_that_mysql_announces(db, query, code):
    rows(db, "CREATE TABLE t AS SELECT DATE '2020-01-02' d")
    with db.cursor() as cursor:
        cursor.execute(query)
        assert (cursor.description[0][1], cursor.fetchone()[0]) == (code, 2020)


@pytest.mark.parametrize(
    ("setting", "column", "seen"),
    [
        ("time_zone = '+05:00'", "DATE(ts)", "2020-01-02"),
        ("time_zone = '+05:00'", "CAST(CONCAT(ts_text, '+00:00') AS DATE)", "2020-01-02"),
        ("sql_mode = 'TIME_TRUNCATE_FRACTIONAL'", "CAST(late AS DATETIME)", "2020-01-01"),
    ],
)
def test_an_index_on_a_virtual_column_serves_sessions_of_any_settings(db, setting, column, seen):
    """The dates are those that MySQL gives without the index. With it, MySQL corrupts the index."""
    rows(
        db,
        "CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMP DEFAULT '2020-01-01 23:00:00',"
        " ts_text CHAR(19) DEFAULT '2020-01-01 23:00:00',"
        f" late DATETIME(1) DEFAULT '2020-01-01 23:59:59.7', v DATE AS ({column}), KEY (v))",
    )
    rows(db, "INSERT INTO t (id) VALUES (1), (2)")
    rows(db, f"SET {setting}")
    rows(db, "INSERT INTO t (id) VALUES (3), (4)")
    rows(db, "DELETE FROM t WHERE id = 1")
    assert rows(db, f"SELECT COUNT(*) FROM t FORCE INDEX (v) WHERE v = '{seen}'") == [(3,)]
    assert rows(db, "CHECK TABLE t")[0][3] == "OK"
    rows(db, "SET time_zone = DEFAULT, sql_mode = DEFAULT")
    rows(db, "DELETE FROM t WHERE id = 3")
    assert rows(db, "SELECT id FROM t FORCE INDEX (v) ORDER BY v, id") == [(2,), (4,)]
    assert rows(db, "CHECK TABLE t")[0][3] == "OK"


def test_a_unique_index_refuses_a_virtual_value_that_depends_on_the_session(db):
    rows(db, "CREATE TABLE t (n INT, ts TIMESTAMP, UNIQUE ((DATE(ts))))")
    rows(db, "INSERT INTO t VALUES (1, '2020-01-01 23:00:00')")
    rows(db, "SET time_zone = '+05:00'")
    rows(db, "INSERT INTO t VALUES (2, '2020-02-01 12:00:00')")
    assert error_of(rows, db, "INSERT INTO t VALUES (3, '2020-02-01 01:00:00')") == 1235
    rows(db, "UPDATE t SET n = n + 1")
    rows(db, "DELETE FROM t")
    assert rows(db, "CHECK TABLE t")[0][3] == "OK"


def test_the_shown_definition_of_a_view_means_the_same_after_its_table_changed(db):
    rows(db, "CREATE TABLE t (id INT, n INT)")
    rows(db, "INSERT INTO t VALUES (1, 10)")
    rows(db, "CREATE VIEW v AS SELECT * FROM t")
    rows(db, "ALTER TABLE t MODIFY n INT FIRST")
    definition = rows(db, "SHOW CREATE VIEW v")[0][1]
    rows(db, "DROP VIEW v")
    rows(db, definition)
    assert rows(db, "SELECT id, n FROM v") == [(1, 10)]


def test_the_shown_definition_of_a_view_has_no_names_that_mysql_refuses(db):
    text = "x" * 64
    rows(db, "CREATE TABLE t (1a INT)")
    rows(db, f"CREATE VIEW v AS SELECT CONCAT(1a, '{text}') FROM t, (SELECT 1) u")
    definition = rows(db, "SHOW CREATE VIEW v")[0][1]
    assert f"SELECT CONCAT(`t`.`1a`, '{text}') FROM" in definition


def test_parameters_and_scripts_of_a_latin1_client_keep_their_bytes(database):
    db = connect(database=database, client_flag=CLIENT.MULTI_STATEMENTS)
    rows(db, "CREATE TABLE t (a BLOB, b BLOB, c TEXT)")
    with db.cursor() as cursor:
        cursor.execute(b"SET NAMES latin1; INSERT INTO t VALUES ('\xe9', _binary'\xe9', '\xe9')")
    # PyMySQL has no prepared statements. The parameters are a string, a BLOB and a string.
    db._execute_command(COMMAND.COM_STMT_PREPARE, "INSERT INTO t VALUES (?, ?, ?)")
    handle = db._read_packet().read(5)[1:]
    while not db._read_packet().is_eof_packet():
        pass
    parameters = b"\0\1" + b"\xfd\0\xfc\0\xfd\0" + b"\1\xe9" * 3
    db._execute_command(COMMAND.COM_STMT_EXECUTE, handle + b"\0\1\0\0\0" + parameters)
    db._read_ok_packet()
    assert rows(db, "SELECT HEX(a), HEX(b), HEX(c) FROM t") == [("E9", "E9", "C3A9")] * 2


def test_a_definition_is_seen_on_every_node_at_once(db, database):
    other = connect(-1, database=database)
    rows(db, "CREATE TABLE t (c0 INT)")
    for count in range(1, 6):
        rows(other, f"INSERT INTO t (c{count - 1}) VALUES (1)")
        rows(db, f"ALTER TABLE t ADD c{count} INT")
        assert len(rows(other, "SELECT * FROM t")[0]) == count + 1
    rows(db, "DROP TABLE t")
    assert error_of(rows, other, "SELECT * FROM t") == 1146


def test_several_statements_stop_at_the_first_error(db, database):
    cursor = connect(database=database, client_flag=CLIENT.MULTI_STATEMENTS).cursor()
    cursor.execute("SELECT ';'; CREATE TABLE t (a INT); SELECT b FROM t; DROP TABLE t;")
    assert cursor.fetchall() == ((";",),)
    assert cursor.nextset()
    assert error_of(cursor.nextset) == 1054
    assert rows(db, "SHOW TABLES") == [("t",)]
    assert error_of(rows, db, "SELECT 1; DROP TABLE t") == 1064


def test_statements_and_rows_may_span_packets():
    connection = connect(max_allowed_packet=1 << 26)
    assert rows(connection, "SELECT 1 /*" + " " * (17 << 20) + "*/") == [(1,)]
    assert rows(connection, "SELECT REPEAT(REPEAT('ab', 1024), 9000)") == [("ab" * 9216000,)]


def test_text_is_converted_for_a_latin1_client(db, database):
    rows(db, "CREATE TABLE t (a VARCHAR(9), b BLOB)")
    rows(db, "INSERT INTO t VALUES (%s, %s)", ("né", bytes(range(256))))
    latin1 = connect(database=database, charset="latin1")
    assert rows(latin1, "SELECT a, b FROM t WHERE a = 'né'") == [("né", bytes(range(256)))]


def test_a_user_has_only_what_was_granted(db, database):
    rows(db, "CREATE TABLE open (a INT)")
    rows(db, "CREATE TABLE secret (a INT)")
    rows(db, "CREATE USER app IDENTIFIED BY 'pass word'")
    rows(db, "GRANT SELECT, INSERT ON open TO app")
    login = {"user": "app", "password": "pass word", "database": database}
    assert error_of(connect, **{**login, "password": "wrong"}) == 1045
    assert error_of(connect, user="app") == 1045
    assert error_of(connect, user="nobody") == 1045
    app = until(lambda: connect(-1, **login))
    rows(app, "INSERT INTO open VALUES (1)")
    assert rows(app, "SHOW TABLES") == [("open",)]
    assert rows(app, "SHOW DATABASES") == [("information_schema",), (database,)]
    assert rows(app, "SELECT DISTINCT table_name FROM information_schema.columns") == [("open",)]
    assert rows(app, "SHOW GRANTS")[1] == (
        f"GRANT SELECT, INSERT ON `{database}`.`open` TO `app`@`%`",
    )
    for statement, code in [
        ("SELECT * FROM secret", 1142),
        ("SELECT * FROM missing", 1142),
        ("SHOW CREATE TABLE secret", 1142),
        ("DELETE FROM open", 1142),
        ("DROP TABLE open", 1142),
        ("CREATE DATABASE other", 1044),
        ("GRANT ALL ON *.* TO app", 1045),
        ("SET GLOBAL read_only = 1", 1227),
        (f"KILL {db.thread_id()}", 1095),
    ]:
        assert (statement, error_of(rows, app, statement)) == (statement, code)
    app = connect(**login)
    native = ["mariadb", "--no-defaults", "--default-auth=mysql_native_password", "-h127.0.0.1"]
    native += [f"-P{PORTS[0]}", "-uapp", "-Ne", "SELECT CURRENT_USER()"]
    assert run(*native, "-ppass word") == b"app@%\n"
    assert subprocess.run([*native, "-pwrong"], capture_output=True).returncode == 1
    rows(db, f"GRANT ALL ON {database}.* TO app")
    rows(db, "SET GLOBAL read_only = 1")
    assert error_of(rows, app, "DELETE FROM secret") == 1290
    rows(db, "SET GLOBAL read_only = 0")
    rows(db, f"REVOKE DROP ON {database}.* FROM app")
    rows(app, "DELETE FROM secret")
    assert error_of(rows, app, "DROP TABLE secret") == 1142
    rows(db, "DROP USER app")
    assert error_of(rows, app, "SELECT * FROM open") == 1142


def test_the_port_with_tls_requires_it():
    port = int(os.environ["UNDERPIN_MYSQL_TLS"])
    connection = connect(port=port, ssl_ca=os.environ["UNDERPIN_CA"], ssl_verify_cert=True)
    assert rows(connection, "SELECT 1") == [(1,)]
    assert error_of(connect, port=port, ssl_disabled=True) == 3159


def test_a_statement_is_killed_from_another_node_or_runs_out_of_time(db, database):
    rows(db, "CREATE TABLE t (a INT PRIMARY KEY)")
    rows(db, "BEGIN")
    rows(db, "INSERT INTO t VALUES (1)")
    victim = connect(-1, database=database)
    with ThreadPoolExecutor() as pool:
        blocked = pool.submit(error_of, rows, victim, "INSERT INTO t VALUES (2), (1)")
        running = "SELECT id FROM information_schema.processlist WHERE info LIKE 'INSERT%'"
        assert until(lambda: rows(db, running)) == [(victim.thread_id(),)]
        rows(db, f"KILL QUERY {victim.thread_id()}")
        assert blocked.result() == 1317
    rows(victim, "SET max_execution_time = 50")
    assert error_of(rows, victim, "SELECT * FROM t WHERE a = 1 FOR UPDATE") == 3024
    rows(victim, "SET max_execution_time = 0")
    rows(victim, f"KILL {db.thread_id()}")
    rows(victim, "INSERT INTO t VALUES (1)")
    assert rows(victim, "SELECT * FROM t") == [(1,)]


def test_a_closed_connection_frees_its_locks(db):
    holder = connect(-1)
    assert rows(holder, "SELECT GET_LOCK('closed', 0)") == [(1,)]
    holder.close()
    assert rows(db, "SELECT GET_LOCK('closed', 100)") == [(1,)]


def test_load_data_reads_a_file_of_the_client(db, database, tmp_path):
    path = tmp_path / "rows.csv"
    lines = (f'{n},"a,""{n}""",\\N\r\n' for n in [*range(1500), 7])
    path.write_bytes(("id,text,note\r\n" + "".join(lines)).encode())
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, text TEXT, note TEXT, twice INT)")
    load = (
        f"LOAD DATA LOCAL INFILE '{path}' INTO TABLE t FIELDS TERMINATED BY ',' ENCLOSED BY '\"' "
        "LINES TERMINATED BY '\\r\\n' IGNORE 1 LINES (@n, text, note) SET id = @n, twice = 2 * @n"
    )
    assert error_of(rows, db, load) == 3948
    assert connect(database=database, local_infile=True).query(load) == 1500
    assert rows(db, "SELECT * FROM t WHERE id = 1499") == [(1499, 'a,"1499"', None, 2998)]


def test_load_data_takes_the_character_set_that_set_gave_the_database(db, database, tmp_path):
    (tmp_path / "rows").write_bytes("é\n".encode("latin1"))
    loader = connect(database=database, local_infile=True)
    rows(loader, "CREATE TABLE t (text TEXT)")
    rows(loader, "SET character_set_database = latin1")
    rows(loader, f"LOAD DATA LOCAL INFILE '{tmp_path / 'rows'}' INTO TABLE t")
    assert rows(db, "SELECT * FROM t") == [("é",)]


def test_each_node_makes_short_uuids_of_its_own():
    ids = [rows(connect(node), "SELECT UUID_SHORT()")[0][0] for node in [0, -1, 0, -1]]
    assert len(set(ids)) == 4 and ids[0] < ids[2] and ids[1] < ids[3]


def test_snowflake_ids_are_unique_across_nodes(db, database):
    rows(db, "CREATE TABLE t (id BIGINT AUTO_INCREMENT SNOWFLAKE PRIMARY KEY)")
    [(_, definition)] = rows(db, "SHOW CREATE TABLE t")
    assert "AUTO_INCREMENT /*U! SNOWFLAKE */" in definition
    rows(db, "DROP TABLE t")
    rows(db, definition)
    for connection in [db, connect(-1, database=database)] * 2:
        rows(connection, "INSERT INTO t VALUES (NULL), (NULL)")
    assert rows(db, "SELECT COUNT(*), MIN(id) > 1 << 40 FROM t") == [(8, 1)]


def run(*command, given=None):
    done = subprocess.run(command, input=given, capture_output=True)
    assert done.returncode == 0, done.stderr.decode()
    return done.stdout


def test_a_dump_loads_and_dumps_the_same(db, database):
    """The clients are MariaDB's, unless UNDERPIN_MYSQL_BIN names a folder with MySQL's."""
    folder = os.environ.get("UNDERPIN_MYSQL_BIN")
    programs = (f"{folder}/mysql", f"{folder}/mysqldump") if folder else ("mariadb", "mariadb-dump")
    options = ["--no-defaults", "-h127.0.0.1", f"-P{PORTS[0]}", "-uroot"]
    client, dump = ([name, *options, "--default-character-set=utf8mb4"] for name in programs)
    if folder:
        dump.append("--set-gtid-purged=OFF")
    script = """
        CREATE TABLE p (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(20) UNIQUE, data BLOB,
            at TIMESTAMP(3), price DECIMAL(8,2) CHECK (price > 0), tags JSON, bits BIT(9));
        CREATE TABLE c (p INT, kind ENUM('a','b'), FOREIGN KEY (p) REFERENCES p (id));
        CREATE VIEW v AS SELECT name, kind FROM p JOIN c ON c.p = p.id;
        INSERT INTO p VALUES (3, 'it''s 🍐', x'00ff5c27', '2020-01-02 03:04:05.678', 1.5,
            '{"a": [1]}', 257);
        INSERT INTO c VALUES (3, 'b'), (NULL, NULL);
    """
    run(*client, database, given=script.encode())
    before = rows(db, "SELECT * FROM p")
    dumped = run(*dump, "--skip-dump-date", "--routines", "--events", "--databases", database)
    rows(db, f"DROP DATABASE {database}")
    run(*client, given=dumped)
    again = ["--skip-dump-date", "--routines", "--events", "--single-transaction", "--databases"]
    assert run(*dump, *again, database) == dumped
    assert rows(db, f"SELECT * FROM {database}.p") == before
    assert run(*client, "-Ne", "SELECT * FROM v", database).decode() == "it's 🍐\tb\n"


def test_the_shell_keeps_its_session_between_statements(database):
    shell = [os.environ["UNDERPIN_BIN"], "sql", "--timeout", "60s", "--database", database]
    script = "CREATE TABLE t (a TEXT);\nBEGIN;\nINSERT INTO t\nVALUES (';\n');\nROLLBACK;\n"
    printed = run(*shell, given=f"{script}SELECT COUNT(*) AS n, NULL FROM t".encode())
    assert printed.decode().splitlines()[-2:] == ["n  NULL", "0  NULL"]
    failed = subprocess.run([*shell, "SELECT b FROM t"], capture_output=True, text=True)
    assert failed.returncode == 1
    assert "1054 (42S22): Unknown column 'b'" in failed.stderr


def test_a_foreign_keys_error_names_only_tables_that_the_user_sees(db, database):
    for statement in [
        "CREATE TABLE top (id INT PRIMARY KEY)",
        "CREATE TABLE middle (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES top (id))",
        "CREATE TABLE bottom (up INT, FOREIGN KEY (up) REFERENCES middle (id))",
        "INSERT INTO middle VALUES (1, NULL)",
        "INSERT INTO bottom VALUES (1)",
        "DROP USER IF EXISTS tenant",
        "CREATE USER tenant",
        "GRANT ALL ON middle TO tenant",
    ]:
        rows(db, statement)
    tenant = until(lambda: connect(user="tenant", database=database))
    for statement, code, what in [
        ("DELETE FROM middle", 1451, "delete or update a parent"),
        ("INSERT INTO middle VALUES (2, 9)", 1452, "add or update a child"),
    ]:
        summary = f"Cannot {what} row: a foreign key constraint fails"
        with pytest.raises(pymysql.IntegrityError) as failure:
            rows(tenant, statement)
        assert failure.value.args == (code, summary)
        with pytest.raises(pymysql.IntegrityError, match="REFERENCES"):
            rows(db, statement)


def test_a_cascade_does_not_show_the_duplicate_in_a_hidden_table(db, database):
    for statement in [
        "CREATE TABLE top (id INT PRIMARY KEY, g INT, KEY (g))",
        "CREATE TABLE hidden (word TEXT, g INT, UNIQUE (word(9), g),"
        " FOREIGN KEY (g) REFERENCES top (g) ON UPDATE CASCADE)",
        "INSERT INTO top VALUES (1, 1), (2, 2)",
        "INSERT INTO hidden VALUES ('secret', 1), ('secret', 2)",
        "DROP USER IF EXISTS renter",
        "CREATE USER renter",
        "GRANT ALL ON top TO renter",
    ]:
        rows(db, statement)
    renter = until(lambda: connect(user="renter", database=database))
    for statement in ["UPDATE top SET g = 2", "UPDATE IGNORE top SET g = 2"]:
        assert error_of(rows, renter, statement) == 1761
        assert "secret" not in str(rows(renter, "SHOW WARNINGS"))
    assert rows(db, "SELECT g FROM top ORDER BY id") == [(1,), (2,)]


def test_an_enum_from_a_subquery_is_its_label(db):
    """The answers are those of MySQL 8.4."""
    rows(db, "CREATE TABLE e (id INT PRIMARY KEY, st ENUM('10', '20', '5'), s SET('7', '3'))")
    rows(db, "INSERT INTO e VALUES (1, '20', '3'), (2, '5', '7,3'), (3, '10', '7')")
    first, own = "(SELECT st FROM e WHERE id = 1)", "(SELECT st FROM e WHERE id = x.id)"
    for query, answer in [
        (f"SELECT {first} + 0, {first} = 20, {first} = 2", [(20, 1, 0)]),
        ("SELECT (SELECT s FROM e WHERE id = 1) + 0, (SELECT st) + 0 FROM e LIMIT 1", [(3, 2)]),
        (f"SELECT id FROM e x ORDER BY {own}", [(3,), (1,), (2,)]),
        (f"SELECT id FROM e WHERE st > {first}", [(2,)]),
        ("SELECT (SELECT st FROM DUAL) + 0 FROM e WHERE id = 1", [(2,)]),
        (f"SELECT SUM({own}) FROM e x", [(35,)]),
        ("SELECT id FROM e WHERE 20 IN (SELECT st FROM e)", []),
    ]:
        assert rows(db, query) == answer, query


def test_a_view_uses_its_tables_with_the_privileges_of_its_definer(db, database):
    for statement in [
        "CREATE TABLE t (id INT PRIMARY KEY, secret INT)",
        "INSERT INTO t VALUES (1, 7)",
        "DROP USER IF EXISTS owner, guest",
        "CREATE USER owner, guest",
        "GRANT SELECT, UPDATE ON t TO owner",
        "CREATE DEFINER = owner VIEW lent AS SELECT id FROM t",
        "CREATE SQL SECURITY INVOKER VIEW own AS SELECT id FROM t",
        "CREATE DEFINER = owner VIEW who AS SELECT CURRENT_USER() AS name",
        "GRANT ALL ON who TO guest",
        "GRANT ALL ON lent TO guest",
        "GRANT ALL ON own TO guest",
    ]:
        rows(db, statement)
    guest = until(lambda: connect(user="guest", database=database))
    assert rows(guest, "SELECT name, CURRENT_USER() FROM who") == [("owner@%", "guest@%")]
    rows(guest, "PREPARE kept FROM 'SELECT * FROM lent'")
    rows(guest, "UPDATE lent SET id = 2")
    assert rows(guest, "EXECUTE kept") == [(2,)]
    for statement, error in [
        ("SELECT * FROM t", 1142),
        ("SELECT * FROM own", 1356),
        ("DELETE FROM lent", 1142),
        ("CREATE OR REPLACE DEFINER = root VIEW own AS SELECT 1", 1227),
        ("CREATE OR REPLACE VIEW lent AS SELECT secret FROM t", 1142),
    ]:
        assert error_of(rows, guest, statement) == error, statement
    rows(db, "REVOKE SELECT ON t FROM owner")
    assert error_of(rows, guest, "EXECUTE kept") in (1142, 1356)


@pytest.mark.parametrize(
    ("number", "name", "query", "expected"),
    [
        (233, "utf8mb4", "SELECT 'i' = 'I', UPPER('i')", (0, "İ")),
        (4, "cp850", "SELECT HEX(CONVERT('é' USING utf8mb4)), UPPER('é')", ("C3A9", "É")),
        (51, "cp1251", "SELECT HEX(CONVERT('я' USING utf8mb4)), UPPER('я')", ("D18F", "Я")),
        (95, "cp932", "SELECT HEX(CONVERT('表' USING utf8mb4)), REVERSE('表a')", ("E8A1A8", "a表")),
    ],
)
def test_the_handshake_chooses_the_collation(number, name, query, expected):
    class Silent(pymysql.Connection):
        """Names its collation only in the handshake, as mysql and the driver for Go do."""

        def set_character_set(self, charset, collation=None):
            pass

    charset = pymysql.charset.Charset(number, name, "")
    with mock.patch("pymysql.connections.charset_by_name", return_value=charset):
        client = Silent(host="127.0.0.1", port=PORTS[0], user="root")
    assert rows(client, query) == [expected]


def test_a_prefix_finds_the_letters_of_several_characters_in_an_index(db):
    """MySQL's full-text search misses Michal, in which `ch` is one letter."""
    rows(db, "CREATE TABLE t (s VARCHAR(9) COLLATE utf8mb4_cs_0900_ai_ci, KEY (s), FULLTEXT (s))")
    rows(db, "INSERT INTO t VALUES ('Michal'), ('Mick'), ('Mićh'), ('Mihal')")
    for condition in ["s LIKE 'Mic%'", "MATCH (s) AGAINST ('Mic*' IN BOOLEAN MODE)"]:
        assert rows(db, f"SELECT COUNT(*) FROM t WHERE {condition}") == [(3,)], condition
    assert rows(db, "SELECT COUNT(*) FROM t FORCE INDEX (s) WHERE s LIKE 'Mich%'") == [(2,)]


def test_the_extremes_of_a_boolean_column_are_numbers(db):
    rows(db, "CREATE TABLE t (b TINYINT(1))")
    with db.cursor() as cursor:
        cursor.execute("SELECT MAX(b), MIN(b) FROM t")
        assert [column[3] for column in cursor.description] == [4, 4]


def test_a_hint_that_would_change_a_result_is_not_ignored(db):
    assert error_of(rows, db, "SELECT /*+ SET_VAR(time_zone = '+01:00') */ NOW()") == 1235
    slow = "SELECT /*+ SET_VAR(max_execution_time = 10) */ 1 FROM (SELECT SLEEP(100) s) t WHERE s"
    assert error_of(rows, db, slow) == 3024


def test_conversions_that_depend_on_mysqls_plan_are_refused():
    client = connect()
    rows(client, "CREATE DATABASE dubious")
    rows(client, "CREATE TABLE dubious.t (e ENUM('10', '5'), d DATE)")
    assert error_of(rows, client, "SELECT 7 > ALL (SELECT e FROM dubious.t)") == 1235
    assert error_of(rows, client, "ALTER TABLE dubious.t ADD n BIGINT AS (d)") == 1235
    rows(client, "ALTER TABLE dubious.t ADD n BIGINT AS (d + 0)")


def test_a_new_scale_warns_exactly_if_it_rounds():
    client = connect()
    rows(client, "CREATE DATABASE scales")
    rows(client, "CREATE TABLE scales.t (d DOUBLE, f FLOAT)")
    rows(client, "INSERT INTO scales.t VALUES (-0.07, 8388607.5), (1.36, 1)")
    for change in ["d DOUBLE(8, 2)", "d DOUBLE(9, 4)", "d DOUBLE(9, 2)", "f FLOAT(12, 0)"]:
        rows(client, f"ALTER TABLE scales.t MODIFY {change}")
        codes = [warning[1] for warning in rows(client, "SHOW WARNINGS")]
        assert (1265 in codes) == change.startswith("f"), change
