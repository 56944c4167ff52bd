"""Writes through one protocol with default settings: `pauses.py PROTOCOL`.

There is one client for each node, which begins there. A library that knows only one address gets
the next node after an error, as it would from a pool or a balancer. The objects of PyMySQL and
boto3 are reused, because making one takes longer than a handover.
"""

import contextlib
import functools
import itertools
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from harness import HOSTS, KEY, PASSWORD, USER, answered, eventually, failed, peace, run
from harness import create_topic as create_kafka_topic
from harness import kafka as kafka_settings
from harness import mysql as mysql_connection
from harness import s3 as s3_client

Write = Callable[[], Any]
PAUSE = 0.05
of_thread = threading.local()


def addresses(first: int, port: int) -> list[str]:
    return [f"{host}:{port}" for host in HOSTS[first:] + HOSTS[:first]]


def redis(node: int) -> Write:
    from redis import Redis

    client = Redis(HOSTS[node], username=USER, password=PASSWORD)
    return lambda: client.set(f"pauses:{node}", "value")


def zookeeper(node: int) -> Write:
    from kazoo.client import KazooClient

    login = [("digest", f"{USER}:{PASSWORD}")]
    client = KazooClient(",".join(addresses(node, 2181)), randomize_hosts=False, auth_data=login)
    client.start()
    client.ensure_path(f"/pauses{node}")
    return lambda: client.set(f"/pauses{node}", b"value")


def mysql(node: int) -> Write:
    if not hasattr(of_thread, "db"):
        of_thread.db = mysql_connection(node, defer_connect=True)
    if of_thread.db.open:
        of_thread.db.close()
    of_thread.db.host = HOSTS[node]
    of_thread.db.connect()
    cursor = of_thread.db.cursor()
    return lambda: cursor.execute("INSERT INTO pauses.t VALUES (UUID())")


def prepare_mysql() -> None:
    with mysql_connection(0) as db, db.cursor() as cursor:
        cursor.execute("CREATE DATABASE IF NOT EXISTS pauses")
        cursor.execute("CREATE TABLE IF NOT EXISTS pauses.t (id CHAR(36) PRIMARY KEY)")


@functools.cache
def s3(node: int) -> Write:
    client = s3_client(node)
    return lambda: client.put_object(Bucket="pauses", Key=str(node), Body=bytes(200_000))


def prepare_s3() -> None:
    client = s3_client(0)
    with contextlib.suppress(client.exceptions.BucketAlreadyOwnedByYou):
        client.create_bucket(Bucket="pauses")


def kafka(node: int) -> Write:
    from confluent_kafka import KafkaException, Producer

    producer = Producer(kafka_settings())

    def write() -> None:
        errors: list[Any] = []
        producer.produce(
            "pauses", "value", partition=node, on_delivery=lambda e, _: errors.append(e)
        )
        producer.flush()
        if errors[0]:
            raise KafkaException(errors[0])

    return write


def grpc(node: int) -> Write:
    from grpc import insecure_channel

    # The default authority is the whole list, which is no valid host name.
    authority = [("grpc.default_authority", HOSTS[node])]
    channel = insecure_channel("ipv4:" + ",".join(addresses(node, 8081)), authority)
    put = channel.unary_unary("/underpin.v1.Underpin/Put")
    # A PutRequest with the key "k" in field 2 and the value "v" in field 3.
    request = b"\x12\x01k\x1a\x01v"
    return lambda: put(request, metadata=[("authorization", f"Bearer {USER}:{PASSWORD}")])


def rocketmq(node: int) -> Write:
    import rocketmq as mq

    settings = mq.ClientConfiguration(f"{HOSTS[node]}:8081", mq.Credentials(*KEY))
    producer = mq.Producer(settings, ("messages",))
    producer.startup()

    def write() -> None:
        message = mq.Message()
        message.topic, message.body = "messages", b"value"
        producer.send(message)

    return write


# For each protocol: how a client is made, whether it knows all nodes, and what must exist first.
PROTOCOLS: dict[str, tuple[Callable[[int], Write], bool, Callable[[], None]]] = {
    "Redis": (redis, False, lambda: None),
    "ZooKeeper": (zookeeper, True, lambda: None),
    "MySQL": (mysql, False, prepare_mysql),
    "S3": (s3, False, prepare_s3),
    "Kafka": (kafka, True, lambda: create_kafka_topic("pauses", len(HOSTS))),
    "gRPC": (grpc, True, lambda: None),
    "RocketMQ": (rocketmq, False, lambda: create_kafka_topic("messages", len(HOSTS))),
}
connect, knows_all_nodes, prepare = PROTOCOLS[sys.argv[1]]


def work(first: int) -> None:
    write: Write | None = eventually(lambda: connect(first))
    eventually(write)
    others = (node % len(HOSTS) for node in itertools.count(first + 1))
    is_done = False
    while not is_done:
        is_last = peace.is_set()
        try:
            write = write or connect(next(others))
            write()
            answered()
            is_done = is_last
        except Exception as error:
            failed(type(error).__name__, unknown=True)
            write = write if knows_all_nodes else None
        time.sleep(PAUSE)


eventually(prepare)
run([functools.partial(work, node) for node in range(len(HOSTS))])
