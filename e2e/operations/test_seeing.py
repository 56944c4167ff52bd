"""What has happened on one node can be seen on any."""

import json
import socket
import threading

import pymysql
import pytest
import redis
from servers import Cluster, until


def test_slow_statements_deadlocks_and_clients_of_all_nodes(tmp_path):
    with Cluster(tmp_path, 3, '[redis]\nclient_list = "cluster"\n') as cluster:
        cluster.sql("CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, v INT)")
        cluster.sql("INSERT INTO d.t VALUES (1, 0), (2, 0)")
        first, second = cluster.mysql(1), cluster.mysql(2)
        for row, session in enumerate([first, second], 1):
            session.query("SET long_query_time = 0")
            session.begin()
            session.query(f"UPDATE d.t SET v = 1 WHERE id = {row}")
        waits, loses = "UPDATE d.t SET v = 7 WHERE id = 2", "UPDATE d.t SET v = 8 WHERE id = 1"
        waiter = threading.Thread(target=first.query, args=[waits])
        waiter.start()
        until("the wait", lambda: cluster.sql("TABLE performance_schema.data_lock_waits"))
        with pytest.raises(pymysql.MySQLError, match="1213"):
            second.query(loses)
        waiter.join()

        [(engine, _, status)] = cluster.sql("SHOW ENGINE INNODB STATUS")
        assert engine == "InnoDB" and "LATEST DETECTED DEADLOCK" in status
        assert status.index(waits) < status.index(loses) < status.index("ROLL BACK TRANSACTION (2)")
        lists = json.loads(cluster.http("GET", "/v1/sql/slow")[2])
        assert {(2, waits), (3, loses)} <= {(it["node"], it["text"]) for it in lists["statements"]}
        assert [it["victim"]["text"] for it in lists["deadlocks"]] == [loses]

        workers = [cluster.redis(node=node) for node in range(3)]
        for node, worker in enumerate(workers):
            worker.client_setname(f"worker-{node}")
        for worker in workers:
            names = [it["name"] for it in worker.client_list(_type="normal") if it["name"]]
            assert sorted(names) == ["worker-0", "worker-1", "worker-2"]

        check_programs_and_unused_indexes(cluster)
        check_slow_requests_last_over_a_restart(cluster)


def check_programs_and_unused_indexes(cluster):
    cluster.sql("CREATE TABLE d.u (a INT, b INT, c INT, KEY ka (a), KEY kb (b), UNIQUE kc (c))")
    port = cluster.port("mysql", 2)
    with pymysql.connect(host="127.0.0.1", port=port, user="default", program_name="cart") as cart:
        listed = f"SELECT program_name FROM sys.session WHERE conn_id = {cart.thread_id()}"
        assert cluster.sql(listed) == [("cart",)]
        unused = "SELECT * FROM sys.schema_unused_indexes ORDER BY 3"
        assert cluster.sql(unused) == [("d", "u", "ka"), ("d", "u", "kb")]
        cart.query("SET long_query_time = 0")
        cart.query("SELECT * FROM d.u WHERE a = 7")
        cart.query("EXPLAIN SELECT * FROM d.u WHERE b = 7")
        cart.query("SET @password = 'hunter2'")
        assert cluster.sql(unused) == [("d", "u", "kb")]


def check_slow_requests_last_over_a_restart(cluster):
    worker = redis.Redis("127.0.0.1", cluster.port("resp", 1), client_name="mailer")
    worker.config_set("slowlog-log-slower-than", 0)
    worker.execute_command("ACL", "SETUSER", "ann", "on", ">hunter2", "+@all", "~ann:*")
    worker.set(b"\xffkey", "tardy")
    worker.config_set("slowlog-log-slower-than", -1)
    entry = next(it for it in worker.slowlog_get() if it["command"] == b"SET \xffkey tardy")

    def saved(node, service):
        path = cluster.folder / f"{node}/data/services/{service}/slow.json"
        return path.read_text() if path.exists() else ""

    until("the statements' file", lambda: "@password" in saved(2, "sql"))
    until("the commands' file", lambda: f'"id":{entry["id"]},' in saved(1, "slowlog"))
    cluster.restart()
    cluster.await_nodes()
    assert entry in cluster.redis(node=1).slowlog_get(128)

    def listed():
        answer = json.loads(cluster.run("slow", "--json", "--limit=256"))
        return not answer["unreachable"] and answer["requests"]

    requests = until("all nodes", listed)
    assert {
        ("sql", 3, "cart", "SELECT * FROM d.u WHERE a = 7"),
        ("redis", 2, "mailer", "SET '\ufffdkey' tardy"),
    } <= {(it["kind"], it["node"], it["program"], it["text"]) for it in requests}
    assert "hunter2" not in json.dumps(requests)
    assert "WHERE a = 7" in cluster.run("slow", "sql")
    # Ann may run SLOWLOG, but may not read all keys, and lacks PROCESS.
    for kind in ["sql", "redis"]:
        said = cluster.run("slow", kind, "--user=ann", env={"UNDERPIN_PASSWORD": "hunter2"}, code=4)
        assert "tardy" not in said and "d.u" not in said


def test_info_counts_the_connections_that_were_turned_away(tmp_path):
    with Cluster(tmp_path, 1, "[limits]\nconnections_max = 8\n") as cluster:
        client, held = cluster.redis(), []
        assert client.info("stats")["rejected_connections"] == 0

        def is_turned_away():
            held.append(socket.create_connection(("127.0.0.1", cluster.port("resp"))))
            held[-1].sendall(b"PING\r\n")
            return b"max number of clients" in held[-1].recv(100)

        until("a refusal", is_turned_away, pause=0)
        assert client.info("stats")["rejected_connections"] == 1
        client.config_resetstat()
        assert client.info("stats")["rejected_connections"] == 0
