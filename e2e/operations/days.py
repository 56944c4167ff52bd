"""A load on every service, and what an operator sees meanwhile."""

import contextlib
import itertools
import json
import os
import subprocess
import threading
import uuid

import pymysql
import redis
from confluent_kafka import Consumer, Producer
from servers import underpin, until

# The last ports of those that the tests have. The nodes take the others.
SPARE_PORT = int(os.environ["UNDERPIN_FIRST_PORT"]) + 60
REFUSALS = (pymysql.MySQLError, redis.RedisError, OSError)


class Services:
    """One table, topic, S3 bucket and database. Each write raises one of REFUSALS or is stored."""

    def __init__(self, cluster):
        self.cluster = cluster
        cluster.sql("CREATE DATABASE shop", "CREATE TABLE shop.t (id SERIAL, v LONGBLOB)")
        cluster.run("topic", "create", "events")
        assert cluster.s3("PUT", "media")[0] == 200
        self.writes = [self.sql, self.topics, self.files, self.keys]

    def sql(self, number, node):
        with self.cluster.mysql(node) as connection, connection.cursor() as cursor:
            cursor.execute("INSERT INTO shop.t (v) VALUES (%s)", [str(number)])

    def topics(self, number, node):
        produce(self.cluster, "events", [str(number)], node)

    def files(self, number, node):
        status, _, body = self.cluster.s3("PUT", f"media/{number}", b"x" * 20_000, node=node)
        if status != 200:
            raise OSError(body)

    def keys(self, number, node):
        self.cluster.redis(node=node).set(f"key:{number}", number)

    def await_writes(self):
        for write in self.writes:
            until(f"a write of {write.__name__}", lambda write=write: succeeds(write, -1, 0))

    @contextlib.contextmanager
    def load(self, node=0):
        """Writes to all of them, and checks afterwards that all acknowledged writes are there."""
        stored, stop = {write: [] for write in self.writes}, threading.Event()

        def keep_writing(write):
            for number in itertools.count():
                if succeeds(write, number, node):
                    stored[write].append(number)
                if stop.wait(0.2):
                    return

        threads = [threading.Thread(target=keep_writing, args=[it]) for it in self.writes]
        for thread in threads:
            thread.start()
        try:
            until("the load", lambda: all(stored.values()))
            yield
            self.await_writes()
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        rows, records, objects, keys = stored.values()
        assert set(rows) <= {int(v) for (v,) in self.cluster.sql("SELECT v FROM shop.t")}
        assert set(records) <= set(map(int, self.cluster.values("events")))
        assert all(self.cluster.s3("HEAD", f"media/{it}")[0] == 200 for it in objects)
        assert all(self.cluster.redis().mget([f"key:{it}" for it in keys]))


def succeeds(work, *arguments):
    try:
        work(*arguments)
    except REFUSALS:
        return False
    return True


def produce(cluster, topic, values, node=0):
    errors, servers = [], cluster.address("kafka", node)
    settings = {"bootstrap.servers": servers, "message.timeout.ms": 5_000, "log_level": 0}
    producer = Producer(settings)
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    if any(errors):
        raise OSError(str(next(filter(None, errors))))


def read_in_a_new_group(cluster, topic):
    """Returns the first record, whose offset it has committed."""
    settings = {"group.id": uuid.uuid4().hex, "auto.offset.reset": "earliest"}
    consumer = Consumer(settings | {"bootstrap.servers": cluster.addresses("kafka")})
    consumer.subscribe([topic])
    record = until("a record", lambda: consumer.poll(0.5))
    assert not record.error(), record.error()
    consumer.commit(record, asynchronous=False)
    consumer.close()
    return record.value()


def status(cluster):
    return underpin("status", *cluster.flags, code=None)


def await_problem(cluster, *texts):
    def shown():
        said = status(cluster)
        return all(text in said for text in texts) and said

    return until(f"{texts} in the status", shown, pause=0.5)


def await_no_problem(cluster, but=None):
    """`but` begins the only problem that may be left."""

    def is_green():
        said = status(cluster)
        if but and but in said:
            found = json.loads(underpin("status", "-o", "json", *cluster.flags, code=None))
            return "\nsql " in said and all(it["what"].startswith(but) for it in found["problems"])
        return said.startswith("All is well") and "\nsql " in said

    until("a status without problems", is_green, pause=0.5)


def metric(cluster, name):
    lines = cluster.http("GET", "/metrics")[2].decode().splitlines()
    return max((float(it.split()[-1]) for it in lines if it.startswith(name + "{")), default=None)


def mount(stack, path, size):
    """Mounts a small file system, which goes with the stack."""
    path.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "underpin-e2e", path], check=True)
    stack.callback(subprocess.run, ["umount", "--lazy", path])
    return path


def fill(folder):
    """Takes the rest of a small file system."""
    with contextlib.suppress(OSError), (folder / "foreign").open("ab", buffering=0) as file:
        while True:
            file.write(bytes(4096))
