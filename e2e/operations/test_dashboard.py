"""Prometheus scrapes three nodes under a small load of each service, and runs every panel."""

import contextlib
import itertools
import json
import math
import os
import subprocess
import sys
import threading
import time
import urllib.parse
import urllib.request
from pathlib import Path

import confluent_kafka
import grpc
import kazoo.exceptions
import pymysql
import redis
import rocketmq as mq
from servers import DEADLINE, FREE_BLOCKS, Cluster, until

DASHBOARD = Path(__file__).parents[2] / "packaging/grafana/underpin.json"
# These are about faults, or about features that the load does not use. They must have data, too.
MAY_BE_ZERO = {
    "Nodes down",
    "Shards without a leader",
    "Services down",
    "Connections turned away",
    "Expiry lag",
    "Replica lag of keys",
    "Replica lag of the tree",
    "SQL replica lag",
    "Changefeed lag",
    "Repair backlog",
    "Global transactions stuck",
    "Elections and snapshots",
}


class Monitored(Cluster):
    """A cluster whose nodes have a gRPC listener too."""

    def __init__(self, parent):
        self.more_ports = FREE_BLOCKS.pop()
        super().__init__(parent, 3)

    def grpc(self, node):
        return f"127.0.0.1:{self.more_ports + node}"

    def start(self, node):
        super().start(node, f"--set=listen.grpc={self.grpc(node)}")


@contextlib.contextmanager
def prometheus(cluster):
    """Yields a function that returns the values of a query."""
    address, targets = f"127.0.0.1:{cluster.more_ports + 3}", cluster.addresses("http").split(",")
    job = {"job_name": "underpin", "static_configs": [{"targets": targets}]}
    config = {"global": {"scrape_interval": "3s"}, "scrape_configs": [job]}
    (cluster.folder / "prometheus.yml").write_text(json.dumps(config))
    flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=series"]
    command = ["prometheus", *flags, f"--web.listen-address={address}"]
    with (cluster.folder / "prometheus.log").open("w") as log:
        process = subprocess.Popen(command, cwd=cluster.folder, stderr=log)

    def values(query):
        url = f"http://{address}/api/v1/query?{urllib.parse.urlencode({'query': query})}"
        with urllib.request.urlopen(url, timeout=60) as answer:
            found = [float(it["value"][1]) for it in json.load(answer)["data"]["result"]]
        return [value for value in found if not math.isnan(value)]

    def is_ready():
        with contextlib.suppress(OSError):
            return values("up")

    try:
        until("Prometheus", is_ready, pause=0.5)
        yield values
    finally:
        process.kill()
        process.wait()


# Each of these prepares a service, and then makes some requests at every step. Some are wrong.


def keys(cluster):
    client = cluster.redis()
    while True:
        client.set("name", "ann")
        with contextlib.suppress(redis.ResponseError):
            client.incr("name")
        yield


def tree(cluster):
    client = cluster.tree()
    client.create("/leader")
    while True:
        client.set("/leader", b"ann")
        with contextlib.suppress(kazoo.exceptions.NoNodeError):
            client.get("/missing")
        yield


def tables(cluster):
    cluster.sql("CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY)")
    client = cluster.mysql(1)
    client.query("SET long_query_time = 0.01")
    for number in itertools.count():
        client.query(f"INSERT INTO shop.t VALUES ({number})")
        client.query("SELECT SLEEP(0.02), SUM(id) FROM shop.t")
        with contextlib.suppress(pymysql.IntegrityError):
            client.query("INSERT INTO shop.t VALUES (0)")
        yield


def topics(cluster):
    cluster.run("topic", "create", "orders", "--config=max.message.bytes=1000")
    brokers = {"bootstrap.servers": cluster.addresses("kafka")}
    producer = confluent_kafka.Producer(brokers)
    reading = {"group.id": "billing", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    consumer = confluent_kafka.Consumer(brokers | reading)
    consumer.subscribe(["orders"])
    while True:
        for value in [b"tea", os.urandom(2000)]:
            producer.produce("orders", value)
            producer.flush(60)
        consumer.poll(0)
        yield


def files(cluster):
    binary = {"content-type": "application/octet-stream"}
    cluster.s3("PUT", "media", b"", binary)
    while True:
        cluster.s3("PUT", "media/scan", os.urandom(40_000), binary)
        cluster.s3("GET", "media/scan")
        cluster.s3("GET", "media/missing")
        yield


def messages(cluster):
    cluster.run("topic", "create", "refunds", "--type=normal")
    settings = mq.ClientConfiguration(cluster.grpc(0), mq.Credentials("", ""), request_timeout=60)
    producer = mq.Producer(settings, ("refunds",))
    producer.startup()
    message = mq.Message()
    message.topic, message.body = "refunds", b"tea"
    producer.send(message)
    cluster.run("message", "receive", "refunds", "mailer")
    # It names no client, so it is refused.
    channel = grpc.insecure_channel(cluster.grpc(0))
    heartbeat = channel.unary_unary("/apache.rocketmq.v2.MessagingService/Heartbeat")
    try:
        while True:
            producer.send(message)
            heartbeat(b"")
            yield
    finally:
        producer.shutdown()


def calls(cluster):
    get = grpc.insecure_channel(cluster.grpc(2)).unary_unary("/underpin.v1.Underpin/Get")
    while True:
        # It reads the key `none` in the bucket `none`, which does not exist.
        with contextlib.suppress(grpc.RpcError):
            get(b"\x0a\x04none\x12\x04none")
        yield


def others(cluster):
    cluster.s3("PUT", "texts", b"", {"content-type": "text/plain"})
    cluster.s3("PUT", "texts/in/a", b"to be", {"content-type": "text/plain"})
    for number in itertools.count():
        cluster.http("POST", "/subjects/orders-value/versions", {"schema": '"string"'})
        cluster.http("GET", "/subjects/missing/versions")
        for step in ["prepare", "submit"]:
            cluster.http("POST", f"/api/dtmsvr/{step}", {"gid": f"g{number}", "trans_type": "tcc"})
        if number % 20 == 0:
            paths = ["--input=s3://texts/in/", f"--output=s3://texts/{number}/"]
            cluster.run("job", "run", "wordcount", *paths)
        yield


@contextlib.contextmanager
def load(cluster):
    stop, failures = threading.Event(), []

    def work(steps):
        try:
            with contextlib.closing(steps(cluster)) as running:
                while not stop.wait(0.5):
                    next(running)
        except Exception as error:
            failures.append(f"{steps.__name__}: {error!r}")

    kinds = [keys, tree, tables, topics, files, messages, calls, others]
    threads = [threading.Thread(target=work, args=[steps]) for steps in kinds]
    for thread in threads:
        thread.start()
    try:
        yield failures
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def test_each_panel_shows_its_load(tmp_path):
    panels = [it for it in json.loads(DASHBOARD.read_text())["panels"] if it["type"] != "row"]
    assert MAY_BE_ZERO <= {panel["title"] for panel in panels}
    with Monitored(tmp_path) as cluster, prometheus(cluster) as values, load(cluster) as failures:

        def shows_load(panel):
            # Grafana writes a choice of several nodes like this.
            queries = [it["expr"].replace("$node", "(1|2|3)") for it in panel["targets"]]
            found = [values(query.replace("$__rate_interval", "1m")) for query in queries]
            if not all(found) or not (panel["title"] in MAY_BE_ZERO or any(map(any, found))):
                return False
            print(f"{panel['title']}: {[float(f'{max(it):.3g}') for it in found]}", file=sys.stderr)
            return True

        deadline = time.monotonic() + DEADLINE
        while panels := [panel for panel in panels if not shows_load(panel)]:
            assert not failures
            assert time.monotonic() < deadline, [panel["title"] for panel in panels]
            time.sleep(3)
