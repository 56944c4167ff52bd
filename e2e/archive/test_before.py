"""Tables come back as they were just before a transaction, while their application goes on."""

import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pymysql
from servers import Cluster, underpin, until


def test_a_table_is_restored_to_just_before_a_transaction(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster:
        cluster.sql(
            "CREATE DATABASE shop",
            "CREATE TABLE shop.orders (id INT PRIMARY KEY, item TEXT)",
            "CREATE TABLE shop.lines (o INT, FOREIGN KEY (o) REFERENCES shop.orders (id) "
            "ON DELETE CASCADE)",
            "CREATE TABLE shop.visits (id INT AUTO_INCREMENT PRIMARY KEY)",
            "INSERT INTO shop.orders VALUES (1, 'tea'), (2, 'jam')",
            "INSERT INTO shop.lines VALUES (1), (2), (2)",
        )
        # The point has this transaction as prepared, and the binlog has it at its commit.
        insert = "INSERT INTO shop.orders VALUES (3, 'egg')"
        cluster.sql("XA START 'x'", insert, "XA END 'x'", "XA PREPARE 'x'")
        cluster.run("archive", "run", archive, "--once")
        cluster.sql(
            "XA COMMIT 'x'",
            "DELETE FROM shop.orders WHERE id = 1",
            "ALTER TABLE shop.orders ADD COLUMN price DECIMAL(5,2) DEFAULT 1.5",
            "INSERT INTO shop.orders VALUES (4, REPEAT('x', 60000), 4)",
            "UPDATE shop.orders SET price = 2 WHERE id = 2",
        )
        rows = cluster.sql("SELECT * FROM shop.orders ORDER BY id")
        cluster.sql(
            "DELETE FROM shop.orders",
            "INSERT INTO shop.orders VALUES (5, 'fig', 5)",
            "DROP TABLE shop.lines, shop.orders",
        )
        cluster.run("archive", "run", archive, "--once")

        def find(text):
            lines = underpin("archive", "list", archive, "--transactions", text).splitlines()
            [line, summary] = lines
            assert summary.startswith("1 transactions")
            return line.split()[0]

        restore = ["archive", "restore", archive, "--before"]
        deleted = find("shop.lines: 2 deleted; shop.orders: 3 deleted")
        cluster.run(*restore, deleted, "--only=sql:shop", "--as=old")
        assert cluster.sql("SELECT * FROM old.orders ORDER BY id") == rows
        assert cluster.sql("SELECT * FROM old.lines") == [(2,), (2,)]

        is_over, visits = threading.Event(), []

        def application():
            while not is_over.wait(0.1):
                visits.append(cluster.sql("INSERT INTO shop.visits VALUES ()"))

        (thread := threading.Thread(target=application)).start()
        try:
            said = cluster.run(*restore, find("drop table shop.lines"), "--only=sql:shop.orders")
        finally:
            is_over.set()
            thread.join()
        assert "stopping before transaction" in said and "using point 1 " in said
        assert cluster.sql("SELECT id, item FROM shop.orders") == [(5, "fig")]
        assert cluster.sql("SELECT COUNT(*) FROM shop.visits") == [(len(visits),)]

        assert "next point" in cluster.run(*restore, 999, "--only=sql:shop", code=1)
        assert "no point before" in cluster.run(*restore, 2, "--only=sql:shop", code=1)
        assert "needs --only sql" in cluster.run(*restore, deleted, "--only=topic:a", code=2)


def test_before_refuses_if_the_binlog_lacks_changes_of_the_table(tmp_path):
    archive, unlogged = tmp_path / "archive", "SET sql_log_bin = 0"
    with Cluster(tmp_path) as cluster:
        tables = ["rows", "emptied", "loaded", "early", "late"]
        cluster.sql(
            "CREATE DATABASE d",
            *[f"CREATE TABLE d.`{name}` (id INT PRIMARY KEY) SELECT 1 AS id" for name in tables],
        )
        cluster.sql(unlogged, "INSERT INTO d.early VALUES (2)")
        cluster.run("archive", "run", archive, "--once")
        cluster.sql(
            unlogged,
            "UPDATE d.rows SET id = 2",
            "TRUNCATE d.emptied",
            "INSERT INTO d.loaded VALUES (2)",
        )
        cluster.sql("RENAME TABLE d.loaded TO d.renamed", "DELETE FROM d.early")
        cluster.sql(unlogged, "INSERT INTO d.late VALUES (2)")
        cluster.run("archive", "run", archive, "--once")
        number = underpin("archive", "list", archive, "--transactions", "2 deleted").split()[0]
        restore = ["archive", "restore", archive, "--before", number]
        for only, changed in [
            ("d.emptied", "d.emptied"),
            ("d.renamed", "d.loaded"),
            ("d", "d.rows"),
            ("d.rows", "d.rows"),
        ]:
            said = cluster.run(*restore, f"--only=sql:{only}", "--overwrite", code=1)
            assert "sql_log_bin = 0" in said and changed in said and "d.late" not in said, said
        for time, expected in zip(re.findall(r"--time (\S+Z)", said), [1, 2], strict=True):
            only = ["--only=sql:d.rows", f"--as=d.as_of_{expected}"]
            cluster.run("archive", "restore", archive, "--time", time, *only)
            assert cluster.sql(f"SELECT id FROM d.as_of_{expected}") == [(expected,)]

        # Changes that the first point has, those of other tables and later ones do not count.
        cluster.sql(unlogged, "INSERT INTO d.early VALUES (3), (4), (5)")
        cluster.run("archive", "run", archive, "--once")
        cluster.sql(unlogged, "DELETE FROM d.rows")
        cluster.sql("DELETE FROM d.early WHERE id = 5", "UPDATE d.early SET id = id + 10")
        cluster.sql(unlogged, "DELETE FROM d.early")
        cluster.run("archive", "run", archive, "--once")
        number = underpin("archive", "list", archive, "--transactions", "2 updated").split()[0]
        cluster.run(*restore[:-1], number, "--only=sql:d.early", "--overwrite")
        assert cluster.sql("SELECT id FROM d.early") == [(3,), (4,)]

        # Nor does a dump that was loaded into another database, and has been used since.
        cluster.run("archive", "run", archive, "--once")
        cluster.sql(unlogged, "CREATE DATABASE e", "CREATE TABLE e.t (id INT KEY) SELECT 1 AS id")
        cluster.sql("UPDATE e.t SET id = 2", "RENAME TABLE e.t TO e.u")
        cluster.sql("INSERT INTO d.early VALUES (6)", "DELETE FROM d.early")
        # A table of the same database is applied, and may not fit its events.
        cluster.sql(unlogged, "INSERT INTO d.late VALUES (7)")
        cluster.sql("DELETE FROM d.late WHERE id = 7", "TRUNCATE d.early")
        cluster.run("archive", "run", archive, "--once")
        only = ["--only=sql:d.early", "--overwrite"]
        number = underpin("archive", "list", archive, "--transactions", "3 deleted").split()[0]
        said = cluster.run(*restore[:-1], str(int(number) + 2), *only, code=1)
        assert "cannot be applied" in said and len(re.findall(r"--time \S+Z", said)) == 2, said
        cluster.run(*restore[:-1], number, *only)
        assert cluster.sql("SELECT id FROM d.early") == [(3,), (4,), (6,)]


def test_the_marks_of_unlogged_changes_are_merged_and_then_expire(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster:

        def count_marks():
            keys = cluster.redis().pipeline(transaction=False)
            keys.execute_command("UNDERPIN.BUCKET", "SYSTEM", "SELECT", "_sql")
            keys.execute_command("UNDERPIN.RANGE", b"[d\0gap/", b"(d\0gap0")
            return len(keys.execute()[1][1])

        cluster.sql("CREATE DATABASE d", "CREATE TABLE d.t (n INT, b LONGTEXT)")
        for number in range(5):
            if number == 4:
                cluster.run("archive", "run", archive, "--once")
            # The last one is a large transaction.
            row = f"({number}, REPEAT('x', {1_000_000 if number == 4 else 1}))"
            cluster.sql("SET sql_log_bin = 0", f"INSERT INTO d.t VALUES {', '.join([row] * 4)}")
        until("the marks", lambda: count_marks() > 1)
        until("one mark", lambda: count_marks() == 1, pause=1)
        cluster.sql("DROP TABLE d.t", "DROP DATABASE d")
        cluster.run("archive", "run", archive, "--once")
        number = underpin("archive", "list", archive, "--transactions", "drop table").split()[0]
        said = cluster.run(
            "archive", "restore", archive, "--before", number, "--only=sql:d", code=1
        )
        assert "sql_log_bin = 0" in said
        cluster.sql("PURGE BINARY LOGS BEFORE NOW()")
        until("no mark", lambda: count_marks() == 0, pause=1)


def test_a_restore_replays_a_large_transaction_between_small_ones(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster:
        cluster.sql("CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY, b LONGTEXT)")
        cluster.run("archive", "run", archive, "--once")
        rows = ", ".join(f"({n}, REPEAT(MD5({n}), 8500))" for n in range(1, 6))
        cluster.sql(
            "INSERT INTO shop.t VALUES (0, 'first')",
            f"INSERT INTO shop.t VALUES {rows}",
            "UPDATE shop.t SET b = 'last' WHERE id = 0",
        )
        sums = cluster.sql("SELECT id, MD5(b) FROM shop.t ORDER BY id")
        cluster.sql("DROP DATABASE shop")
        cluster.run("archive", "run", archive, "--once")
        assert "shop.t: 5 inserted" in underpin("archive", "list", archive, "--transactions", "t")
        number = underpin("archive", "list", archive, "--transactions", "drop database").split()[0]
        cluster.run("archive", "restore", archive, "--before", number, "--only=sql:shop")
        assert cluster.sql("SELECT id, MD5(b) FROM shop.t ORDER BY id") == sums


def test_events_come_back_enabled_and_do_not_change_the_saved_rows(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster:
        cluster.sql(
            "CREATE DATABASE shop",
            "CREATE TABLE shop.ticks (n INT)",
            "CREATE EVENT shop.tick ON SCHEDULE EVERY 1 SECOND "
            "DO INSERT INTO shop.ticks VALUES (1)",
        )
        cluster.run("archive", "run", archive, "--once")
        cluster.sql(
            "DROP EVENT shop.tick",
            "CREATE EVENT shop.later ON SCHEDULE AT NOW() + INTERVAL 1 YEAR DO DO 0",
            "RENAME TABLE shop.ticks TO shop.kept",
        )
        rows = cluster.sql("SELECT COUNT(*) FROM shop.kept")
        cluster.sql("DROP DATABASE shop")
        cluster.run("archive", "run", archive, "--once")
        number = underpin("archive", "list", archive, "--transactions", "drop database").split()[0]
        cluster.run("archive", "restore", archive, "--before", number, "--only=sql:shop")
        assert cluster.sql("SELECT COUNT(*) FROM shop.kept") == rows
        assert cluster.sql("SELECT STATUS FROM information_schema.EVENTS") == [("ENABLED",)]


def test_no_write_finds_a_restored_table_without_its_trigger_or_its_constraints(tmp_path):
    backup, is_over = tmp_path / "backup", threading.Event()
    with Cluster(tmp_path) as cluster:
        cluster.sql(
            "CREATE DATABASE shop",
            "CREATE TABLE shop.p (id INT PRIMARY KEY)",
            "CREATE TABLE shop.t (n INT, c INT CHECK (c > 0), p INT, "
            "CONSTRAINT of_p FOREIGN KEY (p) REFERENCES shop.p (id))",
            "CREATE TRIGGER shop.mark BEFORE INSERT ON shop.t FOR EACH ROW SET NEW.n = 7",
            "INSERT INTO shop.t (n) VALUES (0)",
        )
        cluster.run("backup", backup)
        shown = ["SHOW CREATE TABLE shop.t", "SELECT TRIGGER_NAME FROM information_schema.TRIGGERS"]
        definitions = [cluster.sql(query) for query in shown]
        # The table takes the name of its trigger along, so the restored one must not appear.
        cluster.sql("RENAME TABLE shop.t TO shop.aside")
        assert "mark" in cluster.run("restore", backup, "--only=sql:shop.t", code=5)
        assert ("t",) not in cluster.sql("SHOW TABLES FROM shop")
        cluster.sql("DROP TABLE shop.aside")

        def application():
            with cluster.mysql() as connection:
                while not is_over.wait(0.005):
                    for row in ["0, 1, NULL", "0, -1, NULL", "0, 1, 9"]:
                        try:
                            connection.query(f"INSERT INTO shop.t VALUES ({row})")
                        except pymysql.Error as error:
                            errors.add(error.args[0])

        errors = set()
        (thread := threading.Thread(target=application)).start()
        try:
            for only, *flags in [["shop.t"], ["shop.t", "--overwrite"], ["shop", "--overwrite"]]:
                cluster.run("restore", backup, f"--only=sql:{only}", *flags)
                assert cluster.sql("SELECT DISTINCT n, c < 0 OR p > 0 FROM shop.t") == [(7, None)]
                assert [cluster.sql(query) for query in shown] == definitions
        finally:
            is_over.set()
            thread.join()
        assert errors <= {1146, 1452, 3819}
        assert cluster.sql("SHOW TABLES FROM shop") == [("p",), ("t",)]


def test_before_passes_an_index_build_and_alters_at_which_a_replica_would_stop(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster, cluster.mysql() as holder:
        cluster.sql(
            "CREATE DATABASE a",
            "CREATE TABLE a.t (id INT PRIMARY KEY, n INT, ts TIMESTAMP, d DATETIME AS (ts) STORED)",
            "SET time_zone = '+05:00'",
            "INSERT INTO a.t (id, n, ts) VALUES (1, 7, '2020-01-01')",
            "CREATE TABLE a.big (id INT PRIMARY KEY, n INT)",
            "INSERT INTO a.big WITH RECURSIVE r AS (SELECT 1 i UNION ALL SELECT i + 1 FROM r "
            "WHERE i < 999) SELECT i, i FROM r",
        )
        cluster.run("archive", "run", archive, "--once")
        build = threading.Thread(target=cluster.sql, args=["ALTER TABLE a.big ADD INDEX (n)"])

        def is_waiting():
            return "metadata lock" in str(cluster.sql("SHOW PROCESSLIST"))

        # The second lock is granted between the first step of the build and its last.
        holder.query("LOCK TABLES a.big WRITE")
        build.start()
        until("the build", is_waiting)
        with cluster.mysql() as writer:
            writer.begin()
            write = threading.Thread(target=writer.query, args=["DELETE FROM a.big WHERE id = 999"])
            write.start()
            until("the writer", lambda: str(cluster.sql("SHOW PROCESSLIST")).count("metadata") == 2)
            holder.query("UNLOCK TABLES")
            write.join()
            cluster.run("archive", "run", archive, "--once")
            writer.commit()
        build.join()
        cluster.sql(
            "SET time_zone = '+01:00'",
            "ALTER TABLE a.t ADD third DECIMAL(9,4) AS (n / 3) STORED",
            "ALTER TABLE a.t ADD f TIMESTAMP DEFAULT '2020-06-01'",
        )
        shown = ["SHOW CREATE TABLE a.big", "SELECT * FROM a.t"]
        expected = [cluster.sql(query) for query in shown]
        cluster.sql("DROP TABLE a.t, a.big", "CREATE VIEW a.t AS SELECT 1")
        cluster.run("archive", "run", archive, "--once")
        number = underpin("archive", "list", archive, "--transactions", "drop table").split()[0]
        restore = ["archive", "restore", archive, "--before", number, "--only=sql:a"]
        assert "using point 1 " in cluster.run(*restore, "--overwrite")
        assert [cluster.sql(query) for query in shown] == expected
        # A view does not take the place of a table.
        restore = ["archive", "restore", archive, "--time=latest", "--only=sql:a.t", "--overwrite"]
        assert "a table has its name" in cluster.run(*restore, code=5)
        assert [cluster.sql(query) for query in shown] == expected


def test_the_statements_of_a_swap_go_on_after_a_lost_deadlock(tmp_path):
    waits = (
        "SELECT object_name, lock_status FROM performance_schema.metadata_locks "
        "WHERE object_name IN ('p', 't') AND lock_type = 'EXCLUSIVE' ORDER BY 1"
    )
    pending = "SELECT 1 FROM performance_schema.metadata_locks WHERE lock_status = 'PENDING'"
    with Cluster(tmp_path) as cluster:
        cluster.sql("CREATE DATABASE s", "CREATE TABLE s.p (a INT)", "CREATE TABLE s.t (a INT)")

        def await_locks(*expected):
            until(f"the locks {expected}", lambda: cluster.sql(waits) == list(expected))

        for statement in [
            "LOCK TABLES s.p WRITE, s.t WRITE",
            "RENAME TABLE s.p TO s.x, s.x TO s.p, s.t TO s.y, s.y TO s.t",
        ]:
            with (
                ThreadPoolExecutor() as threads,
                cluster.mysql() as writer,
                cluster.mysql() as third,
            ):
                for connection, table in [(writer, "t"), (third, "p")]:
                    connection.begin()
                    connection.query(f"INSERT INTO s.{table} VALUES (1)")
                swap = threads.submit(cluster.sql, statement)
                await_locks(("p", "PENDING"))
                write = threads.submit(writer.query, "INSERT INTO s.p VALUES (2)")
                until("the writer to queue", lambda: len(cluster.sql(pending)) == 2)
                # The swap gets p and asks for t, which closes the cycle. It then begins with t.
                third.commit()
                write.result()
                await_locks(("t", "PENDING"))
                writer.commit()
                swap.result()
        assert cluster.sql("SELECT COUNT(*) FROM s.p") == [(4,)]
