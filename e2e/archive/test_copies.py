"""A restored copy has its original's settings and limits, and leaves other systems alone."""

import http.server
import json
import threading
from collections import Counter

import pymysql
import pytest
from servers import Cluster, underpin, until

LOOPBACK = '[coordinator]\nallowed_hosts = ["127.0.0.1"]\nretry_interval_max_ms = 1000\n'
LOOPBACK += "[rocketmq]\ncheck_interval_ms = 500\n"
SEND = "INSERT INTO underpin_topics.news (_value) VALUES ('x')"


def error_of(cluster, *statements):
    with pytest.raises(pymysql.MySQLError) as raised:
        cluster.sql(*statements)
    return raised.value.args


def replica_status(cluster):
    with cluster.mysql() as connection, connection.cursor(pymysql.cursors.DictCursor) as cursor:
        cursor.execute("SHOW REPLICA STATUS")
        return cursor.fetchone()


def test_one_database_comes_back_with_the_authors_of_its_programs(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster:
        cluster.run("topic", "create", "news")
        cluster.redis().execute_command("ACL SETUSER boss on >secret %S~sql:*:*")
        cluster.sql("CREATE DATABASE d", "CREATE TABLE d.t (n INT)")
        sender = f"RETURNS INT DETERMINISTIC BEGIN {SEND}; RETURN 1; END"
        cluster.sql(
            f"CREATE FUNCTION d.i() {sender.replace('BEGIN', 'SQL SECURITY INVOKER BEGIN')}"
        )

        def define(*definitions):
            port = cluster.port("mysql")
            boss = pymysql.connect(host="127.0.0.1", port=port, user="boss", password="secret")
            with boss, boss.cursor() as cursor:
                for definition in definitions:
                    cursor.execute(f"CREATE DEFINER = `default` {definition}")

        define(
            f"PROCEDURE d.a() {SEND}",
            f"FUNCTION d.f() {sender}",
            f"TRIGGER d.g AFTER INSERT ON d.t FOR EACH ROW {SEND}",
            "VIEW d.v AS SELECT d.i() AS n",
            f"EVENT d.e ON SCHEDULE EVERY 1 DAY DISABLE DO {SEND}",
        )
        cluster.sql(
            f"CREATE PROCEDURE d.z() {SEND}",
            "CREATE VIEW d.w AS SELECT d.i() AS n",
        )
        cluster.run("archive", "run", archive, "--once")
        uses = ["CALL d.a()", "SELECT d.f()", "INSERT INTO d.t VALUES (1)", "SELECT * FROM d.v"]

        def check(uses):
            assert [error_of(cluster, use)[0] for use in uses] == [1142] * len(uses)
            cluster.sql("CALL d.z()", "SELECT * FROM d.w")
            [event] = cluster.sql("SET underpin_restoring = ON", "SHOW CREATE EVENT d.e")
            assert [author.split()[0] for author in json.loads(event[-1])] == ["boss"]

        restore = ["archive", "restore", archive, "--only=sql:d"]
        cluster.run(*restore, "--time=latest", "--overwrite")
        check(uses)
        cluster.run("archive", "run", archive, "--once")
        define(f"PROCEDURE d.late() {SEND}")
        cluster.sql("DROP DATABASE d")
        cluster.run("archive", "run", archive, "--once")
        # The binlog does not name the author of a program that came after the last point.
        listed = underpin("archive", "list", archive, "--transactions", "drop database")
        assert "who has defined late" in cluster.run(*restore, "--before", listed.split()[0])
        check([*uses, "CALL d.late()"])
        cluster.redis().execute_command("ACL SETUSER boss %S~topics:write:news")
        until(
            "the author's new right", lambda: "error" not in cluster.run("sql", uses[0], code=None)
        )


def test_a_restored_replica_leaves_its_source_alone_until_it_is_resumed(tmp_path):
    backup, rows = tmp_path / "backup", "SELECT n FROM d.t ORDER BY n"
    with Cluster(tmp_path) as source, Cluster(tmp_path) as copy, Cluster(tmp_path) as trial:
        source.sql("CREATE DATABASE d", "CREATE TABLE d.t (n INT)", "INSERT INTO d.t VALUES (1)")
        with Cluster(tmp_path) as original:
            original.sql(
                "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_USER = 'default', "
                f"SOURCE_PORT = {source.port('mysql')}, SOURCE_AUTO_POSITION = 1",
                "START REPLICA",
            )
            [(executed,)] = source.sql("SELECT @@gtid_executed")
            original.sql(f"DO WAIT_FOR_EXECUTED_GTID_SET('{executed}')")
            original.sql("SET GLOBAL replica_forward_writes = ON")
            original.run("backup", backup)
        source.sql("INSERT INTO d.t VALUES (2)")
        for cluster in [copy, trial]:
            said = cluster.run("restore", backup)
            assert f"run: underpin resume {' '.join(cluster.flags)}\n" in said
            until("the status", lambda it=cluster: "paused replication" in it.run("status"))
            status = replica_status(cluster)
            assert status["Replica_IO_Running"] == "No"
            assert "underpin resume" in status["Last_IO_Error"]
            assert error_of(cluster, "INSERT INTO d.t VALUES (3)")[0] == 1290
            assert "a restored copy" in error_of(cluster, "PROMOTE REPLICA")[1]
        trial.restart()
        trial.await_nodes()

        assert "resumed replication" in copy.run("resume")
        until("the new row", lambda: copy.sql(rows) == [(1,), (2,)])
        until("the status", lambda: "paused" not in copy.run("status"))
        assert "nothing is paused" in copy.run("resume")

        trial.sql("PROMOTE REPLICA WITHOUT FENCING", "INSERT INTO d.t VALUES (4)")
        assert trial.sql(rows) == [(1,), (4,)] and not trial.sql("SHOW FORMER SOURCE")
        until("the status", lambda: "paused" not in trial.run("status"))
        assert source.sql(rows) == [(1,), (2,)]


class Participant(http.server.ThreadingHTTPServer):
    """Counts the calls of each path, and always needs more time."""

    def __init__(self):
        calls = self.calls = Counter()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                self.rfile.read(int(self.headers.get("content-length", 0)))
                calls[self.path.partition("?")[0]] += 1
                self.send_response(425)
                self.end_headers()

            do_GET = do_POST

        super().__init__(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def begin(self, cluster, name):
        """Begins a saga and a half message, and waits until each has called twice."""
        url = f"http://127.0.0.1:{self.server_address[1]}/{name}"
        saga = {"gid": name, "trans_type": "saga", "payloads": ["{}"], "retry_interval": 1}
        saga["steps"] = [{"action": f"{url}/saga", "compensate": f"{url}/saga"}]
        assert cluster.http("POST", "/api/dtmsvr/submit", saga)[0] == 200
        half = {"body": name, "check_url": f"{url}/half", "check_after_ms": 1}
        assert cluster.http("POST", "/v1/messages/orders", half)[0] == 200
        until("the calls", lambda: min(self.count(name)) >= 2)

    def count(self, name):
        return [self.calls[f"/{name}/{kind}"] for kind in ["saga", "half"]]


def test_restored_transactions_call_nobody_until_they_are_resumed(tmp_path):
    archive = tmp_path / "archive"
    with Participant() as participant, Cluster(tmp_path, settings=LOOPBACK) as copy:
        with Cluster(tmp_path, settings=LOOPBACK) as original:
            original.run("topic", "create", "orders", "--type", "transaction")
            participant.begin(original, "old")
            original.run("archive", "run", archive, "--once")
        said = copy.run("archive", "restore", archive, "--time=latest")
        before = participant.count("old")
        assert copy.values("orders") == []
        participant.begin(copy, "new")
        assert participant.count("old") == before
        for what in ["global transactions", "half messages"]:
            assert what in said and "underpin resume" in said
            until("the status", lambda what=what: what in copy.run("status"))
        copy.run("resume")
        until("the calls", lambda: all(map(int.__gt__, participant.count("old"), before)))


def settings(cluster):
    keys = cluster.redis()
    buckets = keys.execute_command("UNDERPIN.BUCKET LIST")
    replicas = dict(line.split() for line in cluster.run("replicas").splitlines())
    replicas = {name: replicas[name] for name in ["(cluster)", "_sql", "_topics", "_schemas"]}
    return buckets, keys.execute_command("UNDERPIN.BUCKET LIMITS"), replicas


def test_numbers_of_replicas_and_limits_of_caches_are_restored(tmp_path):
    archive, backup = tmp_path / "archive", tmp_path / "backup"
    with Cluster(tmp_path) as cluster:
        keys = cluster.redis()
        cluster.run("bucket", "create", "pages", "--shards=2", "--split-at=9MiB")
        cluster.sql("CREATE DATABASE d")
        cluster.run("topic", "create", "events")
        assert cluster.http("PUT", "/config", {"compatibility": "FULL"})[0] == 200
        for words in [
            "NODE COPIES 5",
            "BUCKET SYSTEM COPIES _sql 3",
            "BUCKET SYSTEM COPIES _topics 7",
        ]:
            keys.execute_command(f"UNDERPIN.{words}")
        for name, limit in [
            (1, "1mb allkeys-lru"),
            (2, "2mb noeviction"),
            ("pages", "3mb volatile-ttl"),
        ]:
            keys.execute_command(f"UNDERPIN.BUCKET LIMIT {name} {limit}")
            cluster.redis(name).set("key", name)
        expected = settings(cluster)
        cluster.run("archive", "run", archive, "--once")
        cluster.run("backup", backup)
        cluster.run("archive", "restore", archive, "--time=latest", "--only=keys:pages", "--as=old")
        limits = {row[1]: row[3:] for row in settings(cluster)[1]}
        assert limits[b"old"] == limits[b"pages"]
    for restore in [["restore", backup], ["archive", "restore", archive, "--time=latest"]]:
        with Cluster(tmp_path) as restored:
            restored.run(*restore)
            assert settings(restored) == expected
            # A bucket without a number of its own still follows the cluster's.
            restored.redis().execute_command("UNDERPIN.NODE COPIES 3")
            assert settings(restored)[2]["_schemas"] == "3"
    with Cluster(tmp_path) as used:
        used.redis(1).set("job", "must not be evicted")
        used.run("replicas", "5")
        said = used.run("restore", backup, "--merge")
        assert "underpin.bucket limit 1 1048576 allkeys-lru" in said
        assert "underpin replicas 3 --bucket _sql" in said
        _, limits, replicas = settings(used)
        assert (limits, replicas["_sql"]) == (expected[1][1:], "5")
