"""Stored programs on three nodes. Their language is checked by the scripts."""

import os
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest
from conftest import connect, error_of, rows, until
from pymysql.constants import CLIENT, COMMAND

MORE_RESULTS, OUT_PARAMETERS = 0x8, 0x1000


def run(connection, *statements):
    for statement in statements:
        rows(connection, statement)


def account(db, database, name, *grants):
    run(db, f"DROP USER IF EXISTS {name}", f"CREATE USER {name} IDENTIFIED BY 'secret'")
    run(db, *(f"GRANT {grant} TO {name}" for grant in grants))
    return until(lambda: connect(user=name, password="secret", database=database))


def test_a_trigger_holds_on_all_nodes_when_its_statement_returns(db, database):
    run(db, "CREATE TABLE t (a INT)")
    others = [connect(node, database=database) for node in (1, 2)]
    for other in others:
        run(other, "PREPARE s FROM 'INSERT INTO t VALUES (1)'", "EXECUTE s")
    for number in (2, 3):
        run(db, f"CREATE TRIGGER r BEFORE INSERT ON t FOR EACH ROW SET NEW.a = {number}")
        for other in others:
            run(other, "EXECUTE s")
        run(db, "DROP TRIGGER r")
    run(others[0], "EXECUTE s")
    assert rows(db, "SELECT a, COUNT(*) FROM t GROUP BY a ORDER BY a") == [(1, 3), (2, 2), (3, 2)]


def test_a_script_may_have_bodies_among_its_statements(database):
    long = "SET x = x + 1; " * 300
    with connect(database=database, client_flag=CLIENT.MULTI_STATEMENTS).cursor() as cursor:
        cursor.execute(
            f"CREATE PROCEDURE p(x INT) l: BEGIN {long} IF x THEN SELECT x, 'END;'; END IF; END l;"
            "CREATE FUNCTION f() RETURNS INT NO SQL RETURN CASE WHEN 1 THEN 2 END;"
            " CALL p(f()); DO 1"
        )
        results = [cursor.fetchall()]
        while cursor.nextset():
            results.append(cursor.fetchall())
    assert [list(result) for result in results] == [[], [], [(302, "END;")], [], []]


def test_the_binary_protocol_sends_out_parameters_as_the_last_result(database):
    db = connect(database=database, client_flag=1 << 18)
    run(db, "CREATE PROCEDURE p(a INT, INOUT b INT) BEGIN SELECT a; SET b = a * b; END")
    db._execute_command(COMMAND.COM_STMT_PREPARE, "CALL p(?, ?)")
    _, handle, columns, parameters = db._read_packet().read_struct("<BIHH")
    assert (columns, parameters) == (0, 2)
    for _ in range(3):
        db._read_packet()
    values = b"\0\1" + b"\3\0\3\0" + struct.pack("<ii", 6, 7)
    db._execute_command(COMMAND.COM_STMT_EXECUTE, struct.pack("<IBI", handle, 0, 1) + values)
    for value, flags in [(6, MORE_RESULTS), (42, MORE_RESULTS | OUT_PARAMETERS)]:
        *_, row, end = (db._read_packet().get_all_data() for _ in range(5))
        assert row == b"\0\0" + struct.pack("<i", value)
        assert struct.unpack("<H", end[3:5])[0] & (MORE_RESULTS | OUT_PARAMETERS) == flags
    assert db._read_packet().is_ok_packet()


@pytest.mark.parametrize("statement", ["CALL spin()", "INSERT INTO t VALUES (1)"])
def test_kill_ends_a_loop_and_gives_the_session_back(db, database, statement):
    run(
        db,
        "CREATE TABLE t (a INT)",
        "CREATE TABLE log (a INT)",
        "CREATE PROCEDURE spin() BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;"
        " DO GET_LOCK('spinning', 0); SET sql_mode = ''; LOOP DO SLEEP(0.01); END LOOP; END",
        "CREATE TRIGGER r AFTER INSERT ON t FOR EACH ROW"
        " BEGIN INSERT INTO log VALUES (1); CALL spin(); END",
    )
    victim = account(db, database, "victim", f"INSERT ON {database}.t", f"EXECUTE ON {database}.*")
    state = "SELECT CURRENT_USER(), DATABASE(), @@sql_mode"
    before = rows(victim, state)
    with victim, ThreadPoolExecutor() as pool:
        running = pool.submit(error_of, rows, victim, statement)
        until(lambda: rows(db, "SELECT IS_USED_LOCK('spinning')") == [(victim.thread_id(),)])
        run(db, f"KILL QUERY {victim.thread_id()}")
        assert running.result() == 1317
        assert rows(victim, state) == before
        assert error_of(rows, victim, "SELECT * FROM log") == 1142
        run(victim, "DO RELEASE_ALL_LOCKS()")
    assert rows(db, "SELECT * FROM t UNION ALL SELECT * FROM log") == []


def test_nesting_is_bounded(db):
    run(db, "SET max_sp_recursion_depth = 255")
    run(db, "CREATE PROCEDURE p(n INT) IF n > 0 THEN CALL p(n - 1); END IF", "CALL p(255)")
    assert error_of(rows, db, "CALL p(256)") == 1456
    run(db, "CREATE PROCEDURE a() CALL b()", "CREATE PROCEDURE b() CALL a()")
    assert error_of(rows, db, "CALL a()") == 1436
    assert error_of(rows, db, "CREATE PROCEDURE deep() " + "BEGIN " * 10_000) == 1436


def test_a_routine_has_its_definers_or_its_invokers_privileges(db, database):
    run(
        db, "CREATE TABLE secret (a INT)", "INSERT INTO secret VALUES (7)", "CREATE TABLE t (a INT)"
    )
    owner = account(db, database, "author", f"SELECT, CREATE ROUTINE ON {database}.*")
    guest = account(db, database, "guest", f"INSERT ON {database}.t")
    query = "SELECT a, CURRENT_USER(), SUBSTRING_INDEX(USER(), '@', 1) FROM secret"
    run(owner, f"CREATE PROCEDURE own() {query}", "CALL own()")
    run(owner, f"CREATE PROCEDURE theirs() SQL SECURITY INVOKER {query}")
    run(owner, "CREATE FUNCTION f() RETURNS INT READS SQL DATA RETURN (SELECT a FROM secret)")
    for statement, code in [
        ("CALL own()", 1370),
        ("CALL nothing()", 1370),
        ("SELECT f()", 1370),
        ("DROP PROCEDURE own", 1370),
        ("SHOW CREATE PROCEDURE own", 1305),
        ("CREATE PROCEDURE p() DO 1", 1044),
        ("CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DO 1", 1044),
        ("CREATE TRIGGER r BEFORE INSERT ON t FOR EACH ROW DO 1", 1142),
    ]:
        assert error_of(rows, guest, statement) == code, statement
    assert error_of(rows, owner, "CREATE DEFINER = root PROCEDURE p() DO 1") == 1227
    run(db, f"GRANT EXECUTE ON {database}.* TO guest")
    assert until(lambda: rows(guest, "CALL own()")) == [(7, "author@%", "guest")]
    assert rows(guest, "SELECT f(), CURRENT_USER()") == [(7, "guest@%")]
    assert error_of(rows, guest, "CALL theirs()") == 1142
    assert rows(guest, "SHOW CREATE PROCEDURE own")[0][2] is None
    run(db, "CREATE DEFINER = author TRIGGER r BEFORE INSERT ON t FOR EACH ROW DO f()")
    assert error_of(rows, guest, "INSERT INTO t VALUES (1)") == 1142
    run(db, f"GRANT TRIGGER ON {database}.t TO author")
    until(lambda: run(guest, "INSERT INTO t VALUES (1)") is None)
    run(db, "DROP USER author")
    until(lambda: error_of(rows, guest, "CALL own()") == 1449)


def test_an_event_runs_once_and_ends_as_it_was_told(db, database):
    run(db, "CREATE TABLE t (who TEXT)")
    with connect(1, database=database) as other:
        run(other, "CREATE EVENT once ON SCHEDULE AT NOW() DO INSERT INTO t VALUES (DATABASE())")
    run(
        db,
        "CREATE EVENT off ON SCHEDULE EVERY 1 SECOND DISABLE DO INSERT INTO t VALUES ('off')",
        "CREATE EVENT kept ON SCHEDULE AT NOW() ON COMPLETION PRESERVE"
        " DO BEGIN SELECT 1; INSERT INTO t VALUES ('kept'); END",
    )
    listed = (
        "SELECT EVENT_NAME, STATUS, LAST_EXECUTED IS NULL FROM information_schema.EVENTS"
        " WHERE EVENT_SCHEMA = DATABASE() ORDER BY 1"
    )
    until(lambda: rows(db, listed) == [("kept", "DISABLED", 0), ("off", "DISABLED", 1)])
    assert rows(db, "SELECT who FROM t ORDER BY who") == [("kept",), (database,)]


def test_an_overdue_event_survives_its_change(db):
    run(db, "CREATE TABLE t (a INT)", "SET GLOBAL event_scheduler = OFF")
    run(db, "CREATE EVENT late ON SCHEDULE AT NOW() DO INSERT INTO t VALUES (1)")
    run(db, "SET timestamp = UNIX_TIMESTAMP() + 5", "ALTER EVENT late COMMENT 'changed'")
    run(db, "SET timestamp = DEFAULT", "SET GLOBAL event_scheduler = ON")
    until(lambda: rows(db, "TABLE t"))


def test_a_changed_account_holds_on_all_nodes_when_its_statement_returns(db, database):
    def log_in(node, password):
        connect(node, user="changed", password=password).close()

    account(db, database, "changed", f"SELECT ON {database}.*").close()
    for node in (1, 2):
        log_in(node, "secret")
        run(db, "ALTER USER changed ACCOUNT LOCK")
        assert error_of(log_in, node, "secret") == 3118
        run(db, "ALTER USER changed ACCOUNT UNLOCK")
    run(db, "ALTER USER changed IDENTIFIED BY 'new'")
    log_in(1, "new")


def test_a_definer_lends_a_program_no_more_than_in_mysql(db, database):
    run(db, "CREATE TABLE t (a INT)", "CREATE PROCEDURE sets(OUT v INT) SET v = 9")
    run(db, "CREATE FUNCTION f() RETURNS INT NO SQL BEGIN INSERT INTO t VALUES (1); RETURN 1; END")
    with account(db, database, "lent", f"SELECT, TRIGGER, EXECUTE ON {database}.*") as lent:
        run(db, "SET GLOBAL read_only = ON")
        try:
            assert error_of(rows, lent, "SELECT f()") == 1290
        finally:
            run(db, "SET GLOBAL read_only = OFF")
        run(lent, "CREATE TRIGGER r BEFORE INSERT ON t FOR EACH ROW CALL sets(NEW.a)")
    assert error_of(rows, db, "INSERT INTO t VALUES (1)") in (1142, 1143)
    run(db, "GRANT ALL ON PROCEDURE sets TO lent", "REVOKE EXECUTE ON PROCEDURE sets FROM lent")
    grants = [grant for (grant,) in rows(db, "SHOW GRANTS FOR lent") if "PROCEDURE" in grant]
    assert [grant.split(" ON ")[0] for grant in grants] == ["GRANT ALTER ROUTINE"]


def test_the_shell_defines_and_calls_a_procedure(db, database):
    script = "DELIMITER //\nCREATE PROCEDURE p() BEGIN SELECT 1 a; SELECT 2 b; END//\nCALL p()//\n"
    command = [os.environ["UNDERPIN_BIN"], "sql", "-D", database]
    done = subprocess.run(command, input=script, text=True, capture_output=True, check=True)
    assert done.stdout == "OK, 0 rows affected\na\n1\nb\n2\nOK, 0 rows affected\n"
    with pytest.raises(pymysql.MySQLError, match="already exists"):
        run(db, "CREATE PROCEDURE P() DO 1")


def test_no_handler_runs_for_a_misplaced_get_stacked(db):
    body = "DECLARE EXIT HANDLER FOR 3004 DO 1; GET STACKED DIAGNOSTICS @n = NUMBER;"
    run(db, f"CREATE PROCEDURE p() BEGIN {body} END")
    assert error_of(rows, db, "CALL p()") == 3004


def test_a_privilege_can_be_granted_on_one_routine(db, database):
    run(db, "CREATE PROCEDURE p() DO 1", "CREATE PROCEDURE q() DO 1", "CREATE TABLE p (a INT)")
    run(db, "CREATE FUNCTION p() RETURNS INT NO SQL RETURN 1")
    user = account(db, database, "one_routine", "EXECUTE ON PROCEDURE P")
    run(user, "CALL p()")
    refused = ["CALL q()", "SELECT p()", "DROP PROCEDURE p", "TABLE p"]
    assert [error_of(rows, user, it) for it in refused] == [1370, 1370, 1370, 1142]
    line = f"GRANT EXECUTE ON PROCEDURE `{database}`.`p` TO `one_routine`@`%`"
    assert (line,) in rows(user, "SHOW GRANTS")
    assert error_of(rows, db, "GRANT SELECT ON PROCEDURE p TO one_routine") == 1144
    assert error_of(rows, db, "GRANT EXECUTE ON FUNCTION q TO one_routine") == 1305
    run(db, "REVOKE EXECUTE ON PROCEDURE p FROM one_routine")
    assert error_of(rows, user, "CALL p()") == 1370


def test_a_write_that_runs_a_program_is_not_logged_as_a_statement(db):
    run(db, "CREATE TABLE t (a INT)", "CREATE TRIGGER r BEFORE INSERT ON t FOR EACH ROW DO 1")
    run(db, "SET binlog_format = STATEMENT")
    assert error_of(rows, db, "INSERT INTO t VALUES (1)") == 1235
    assert rows(db, "TABLE t") == []


def test_explain_has_the_key_lengths_that_pt_online_schema_change_checks(db):
    columns = (
        "a INT, b VARCHAR(5), c TEXT, d ENUM('x') NOT NULL, PRIMARY KEY (a, b), KEY k (d, c(3))"
    )
    run(db, f"CREATE TABLE t ({columns})", "INSERT INTO t VALUES (1, 'b', 'c', 'x')")
    for index, condition, length in [
        ("PRIMARY", "a >= 1", "4"),
        ("PRIMARY", "a > 1 OR (a = 1 AND b >= 'a')", "26"),
        ("k", "d = 'x' AND c = 'c'", "16"),
    ]:
        (plan,) = rows(db, f"EXPLAIN SELECT * FROM t FORCE INDEX ({index}) WHERE {condition}")
        assert plan[6:8] == (index, length)


def test_a_definer_who_calls_its_own_routine_keeps_its_active_roles(db, database):
    run(db, "CREATE TABLE t (a INT)", "INSERT INTO t VALUES (42)")
    run(db, "CREATE ROLE IF NOT EXISTS t_reader", f"GRANT SELECT ON {database}.t TO t_reader")
    owner = account(db, database, "role_owner", f"CREATE ROUTINE ON {database}.*", "t_reader")
    run(owner, "SET ROLE t_reader")
    run(owner, "CREATE PROCEDURE p() SELECT a INTO @a FROM t")
    run(owner, "CALL p()")
    assert rows(owner, "SELECT @a") == [(42,)]
    # For any other caller, only the definer's default roles count.
    with pytest.raises(pymysql.MySQLError) as denied:
        rows(db, "CALL p()")
    assert denied.value.args[0] == 1142


def test_the_binlog_has_a_schedule_without_its_variables(db):
    file, start, *_ = rows(db, "SHOW BINARY LOG STATUS")[0]
    rows(db, "SET @days = 3, @start = '2037-01-01'")
    rows(db, "CREATE EVENT e ON SCHEDULE EVERY @days DAY STARTS @start DISABLE DO DO @days")
    rows(db, "ALTER EVENT e ON SCHEDULE AT @start + INTERVAL @days DAY")
    events = rows(db, f"SHOW BINLOG EVENTS IN '{file}' FROM {start}")
    assert [it[5].split(" EVENT e ")[1] for it in events if " EVENT e " in it[5]] == [
        "ON SCHEDULE EVERY 3 DAY STARTS '2037-01-01 00:00:00' DISABLE DO DO @days",
        "ON SCHEDULE AT '2037-01-04 00:00:00'",
    ]


def test_a_delete_whose_result_depends_on_when_a_parent_goes_is_refused(db):
    run(db, "CREATE TABLE p (id INT PRIMARY KEY)", "INSERT INTO p VALUES (1)")
    run(db, "CREATE TABLE c (p INT, FOREIGN KEY (p) REFERENCES p (id))", "INSERT INTO c VALUES (1)")
    run(db, "CREATE FUNCTION f() RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) FROM p)")
    assert error_of(rows, db, "DELETE c, p FROM p JOIN c ON p = id WHERE f()") == 1235
    assert error_of(rows, db, "DELETE IGNORE c, p FROM p JOIN c ON p = id") == 1235
    run(db, "DELETE c, p FROM c STRAIGHT_JOIN p ON p = id WHERE f()")
    assert rows(db, "TABLE p") == []


def test_a_program_that_mysql_refuses_can_be_created_outside_of_the_binlog(db):
    create = "CREATE PROCEDURE p(x CHAR(1) COLLATE utf8mb4_bin) SELECT x = 'A'"
    assert error_of(rows, db, create) == 1235
    run(db, "SET sql_log_bin = 0", create, "SET sql_log_bin = 1")
    assert rows(db, "CALL p('a')") == [(0,)]


def test_a_definer_needs_grants_on_a_routine_that_another_user_has_created(db, database):
    with account(db, database, "named", f"SELECT ON {database}.*") as named:
        run(db, "CREATE DEFINER = named PROCEDURE p() SELECT 1")
        run(db, "CREATE DEFINER = named PROCEDURE i() SQL SECURITY INVOKER SELECT 1")
        run(db, "CREATE DEFINER = named FUNCTION f() RETURNS INT NO SQL RETURN 1", "CALL i()")
        for statement in ["CALL p()", "SELECT f()"]:
            assert error_of(rows, db, statement) == 1370, statement
        for statement in ["CALL p()", "SELECT f()", "CALL i()", "DROP PROCEDURE p"]:
            assert error_of(rows, named, statement) == 1370, statement
        run(db, "GRANT EXECUTE ON PROCEDURE p TO named")
        assert rows(db, "CALL p()") == [(1,)]


def test_a_new_account_has_no_right_on_the_routines_of_a_dropped_one(db, database):
    grant = f"SELECT, CREATE ROUTINE ON {database}.*"
    with account(db, database, "author", grant) as first:
        run(first, "CREATE PROCEDURE p() SQL SECURITY INVOKER SELECT 1", "CALL p()")
    with account(db, database, "author", grant) as second:
        for statement in ["CALL p()", "DROP PROCEDURE p"]:
            assert error_of(rows, second, statement) == 1370, statement


def test_a_table_refuses_a_field_that_it_would_compute_otherwise_than_mysql(db):
    columns = "g CHAR(9) COLLATE utf8mb4_general_ci, b CHAR(9) COLLATE utf8mb4_bin, d DATE"
    for part in [
        "f INT AS (FIELD(g, b))",
        "f INT DEFAULT (FIELD(g, d))",
        "KEY ((FIELD(g, b)))",
        "CHECK (FIELD(g, b))",
    ]:
        assert error_of(rows, db, f"CREATE TABLE t ({columns}, {part})") == 1235, part
    run(db, f"CREATE TABLE t ({columns}, f INT AS (FIELD(g COLLATE utf8mb4_general_ci, b)))")
    run(db, "INSERT INTO t (g, b) VALUES ('a', 'A')")
    assert rows(db, "SELECT f FROM t") == [(1,)]
    run(db, "CREATE TABLE u (a CHAR(9), b CHAR(9), f INT AS (FIELD(a, 'x', b)))")
    assert error_of(rows, db, "ALTER TABLE u MODIFY b CHAR(9) COLLATE utf8mb4_bin") == 1235


def test_the_last_run_of_an_event_that_is_dropped_commits(db):
    run(db, "CREATE TABLE t (a INT)")
    body = "BEGIN START TRANSACTION; INSERT INTO t VALUES (1); END"
    run(db, f"CREATE EVENT e ON SCHEDULE AT NOW() DO {body}")
    assert until(lambda: rows(db, "SELECT a FROM t")) == [(1,)]


def test_a_writer_outwaits_a_read_lock_beyond_the_timeout_of_rows(db, database):
    run(db, "CREATE TABLE t (a INT PRIMARY KEY)", "CREATE TABLE u (a INT PRIMARY KEY)")
    with (
        ThreadPoolExecutor() as threads,
        connect(-1, database=database) as writer,
        connect(database=database) as reader,
        connect(database=database) as other,
    ):
        run(reader, "LOCK TABLES t READ")
        run(writer, "SET innodb_lock_wait_timeout = 1")
        write = threads.submit(rows, writer, "INSERT INTO t VALUES (1)")
        until(lambda: rows(db, "SELECT 1 FROM performance_schema.data_lock_waits"))
        # A wait for a row of another table still ends, and has then lasted longer.
        run(db, "BEGIN", "INSERT INTO u VALUES (1)")
        run(other, "SET innodb_lock_wait_timeout = 2")
        assert error_of(rows, other, "INSERT INTO u VALUES (1)") == 1205
        run(db, "ROLLBACK")
        run(reader, "UNLOCK TABLES")
        write.result()
    assert rows(db, "TABLE t") == [(1,)]
