"""A node is frozen or stopped, or the clocks are wrong."""

import signal
import threading
import time

import redis
import sqlalchemy
from days import SPARE_PORT, Services, await_no_problem, await_problem, metric, succeeds
from servers import Background, Cluster, points, until

HOUR_MS = 3_600_000


def balancer(tmp_path, cluster, listener):
    """The guide's balancer, in front of one listener."""
    server = '{{ address = "{}", check-port = {} }}'.format
    servers = [server(cluster.address(listener, it), cluster.port("http", it)) for it in range(3)]
    (tmp_path / "balance.toml").write_text(f"""
        [service.nodes]
        servers = [{", ".join(servers)}]
        check = {{ http = "/readyz", every = "1s", disconnect = true }}
        [[tcp]]
        listen = "127.0.0.1:{SPARE_PORT}"
        service = "nodes"
    """)
    return Background(tmp_path / "balancer", "balance", "--config", tmp_path / "balance.toml")


def test_every_client_leaves_a_frozen_node(tmp_path):
    with Cluster(tmp_path, 3) as cluster, balancer(tmp_path, cluster, "resp"):
        services, archive = Services(cluster), tmp_path / "archive"
        run = ["archive", "run", archive, *cluster.flags, "--every=1s"]
        with services.load(node=1), Background(tmp_path / "archiver", *run) as archiver:
            archiver.wait_for("point 1 ")
            # They have no timeout, and between them a connection to every node.
            clients = [redis.Redis(port=SPARE_PORT, socket_timeout=None) for _ in range(6)]
            assert all(client.ping() for client in clients)
            cluster.processes[0].process.send_signal(signal.SIGSTOP)
            began = time.monotonic()

            def write(client):
                until("a write", lambda: succeeds(client.set, "after", 1))

            threads = [threading.Thread(target=write, args=[it], daemon=True) for it in clients]
            for thread in threads:
                thread.start()
            until("all clients", lambda: not any(thread.is_alive() for thread in threads))
            print(f"the balancer's clients go on after {time.monotonic() - began:.1f} s")
            count = len(points(archive))
            until("more points", lambda: len(points(archive)) > count + 1, pause=0.5)
            print(f"the archiver goes on after {time.monotonic() - began:.1f} s")
            await_problem(cluster, "n1 is down", "start it again")
            cluster.run("kv", "set", "frozen", "yes")
            assert "events" in cluster.run("topic", "list")
            cluster.run("backup", tmp_path / "backup")
            cluster.processes[0].process.send_signal(signal.SIGCONT)
            await_no_problem(cluster)


def test_a_pool_that_pings_does_not_notice_a_planned_stop(tmp_path):
    settings = "[limits]\ndrain_s = 3600\n"
    with Cluster(tmp_path, 3, settings) as cluster, balancer(tmp_path, cluster, "mysql"):
        services = Services(cluster)
        url = f"mysql+pymysql://default@127.0.0.1:{SPARE_PORT}/shop"
        engine = sqlalchemy.create_engine(url, pool_pre_ping=True, pool_size=6)

        def use_all():
            for connection in [engine.connect() for _ in range(6)]:
                with connection:
                    connection.exec_driver_sql("DO 1")

        with services.load(node=1), cluster.mysql(0) as busy:
            use_all()
            # Its transaction keeps the node from ending.
            busy.begin()
            busy.query("INSERT INTO shop.t (v) VALUES ('-2')")
            cluster.processes[0].process.terminate()
            until("the closed port", lambda: not succeeds(cluster.mysql, 0))
            use_all()
            busy.commit()
            cluster.processes[0].process.wait()
            await_problem(cluster, "n1 is down")
            cluster.start(0)
            await_no_problem(cluster)


def test_a_start_with_clocks_that_were_ahead(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        services = Services(cluster)
        with services.load():
            cluster.restart(f"--test-clock-offset-ms={2 * HOUR_MS}")
            services.await_writes()
            fence = cluster.redis().execute_command("LOCK.ACQUIRE", "first", "me", 1_000)
            cluster.restart()
            services.await_writes()
            await_problem(cluster, "time is 1 h 59 min ahead", "returns within 10 d", "use TTLs")
            assert 7_000 < metric(cluster, "underpin_time_ahead_seconds") <= 7_200
            keys, in_an_hour = cluster.redis(), int(time.time()) + 3_600
            assert keys.set("a", 1, exat=in_an_hour) and keys.set("b", 1)
            assert keys.expireat("b", in_an_hour)
            assert 3_000 < keys.ttl("a") <= 3_600 and 3_000 < keys.ttl("b") <= 3_600
            assert keys.expireat("b", in_an_hour - 7_200) and not keys.exists("b")
            keys.hset("h", mapping={"a": 1, "b": 1, "c": 1, "past": 1})
            for command in [
                f"HEXPIREAT h {in_an_hour} FIELDS 1 a",
                f"HPEXPIREAT h {in_an_hour}000 NX FIELDS 1 b",
                f"HGETEX h EXAT {in_an_hour} FIELDS 1 c",
                f"HSETEX h FNX PXAT {in_an_hour}000 FIELDS 1 d 1",
                f"HEXPIREAT h {in_an_hour - 7_200} FIELDS 1 past",
            ]:
                keys.execute_command(*command.split())
            assert all(3_000 < ttl <= 3_600 for ttl in keys.httl("h", *"abcd"))
            assert not keys.hexists("h", "past")
            assert keys.execute_command("LOCK.ACQUIRE", "second", "me", 1_000) > fence
