"""What has happened on one node can be seen on any."""

import json
import threading

import pymysql
import pytest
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
