"""The offset that was written last wins. UNDERPIN_PIDS lists the brokers' processes."""

import os
import signal
import socket
import struct
from pathlib import Path

import confluent_kafka as ck
from common import BROKERS, DEADLINE, consumer, main, name, produce, settings, take, topic, until
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient


def committed(reader, orders):
    return reader.committed([TopicPartition(orders, 0)], DEADLINE)[0]


def commit(reader, orders, offset, **more):
    """Whether the commit succeeded."""
    try:
        reader.commit(offsets=[TopicPartition(orders, 0, offset, **more)], asynchronous=False)
    except ck.KafkaException:
        return False
    return True


def test_a_transactions_offset_counts_from_when_it_was_sent():
    """Kafka's coordinator compares the places of the two records in `__consumer_offsets`."""
    orders, reader = topic(), consumer()
    producers = {key: ck.Producer(settings(transactional_id=name("txn"))) for key in "ab"}
    for producer in producers.values():
        producer.init_transactions()
    for steps, expected in [
        ("a=10 plain=20 a.commit", 20),
        ("plain=21 a=11 a.commit", 11),
        ("a=12 plain=22 a=13 a.commit", 13),
        ("a=14 b=24 b.commit a.commit", 24),
        ("a=15 b=25 a.commit b.commit", 25),
        ("a=16 b=26 b.abort a.commit", 16),
        ("a=17 plain=37 b=27 b.abort a.commit", 37),
    ]:
        begun = set()
        for step in steps.split():
            who, _, what = step.replace(".", "=").partition("=")
            if who == "plain":
                assert commit(reader, orders, int(what))
            elif what.isdigit():
                if who not in begun:
                    producers[who].begin_transaction()
                    begun.add(who)
                position = [TopicPartition(orders, 0, int(what))]
                group = reader.consumer_group_metadata()
                producers[who].send_offsets_to_transaction(position, group, DEADLINE)
            else:
                getattr(producers[who], f"{what}_transaction")()
        assert committed(reader, orders).offset == expected, steps


def test_an_offset_keeps_its_leader_epoch_and_a_consumer_continues_there():
    orders, reader = topic(), consumer()
    produce(orders, [b"a", b"b"])
    assert commit(reader, orders, 1, leader_epoch=7)
    assert committed(reader, orders).leader_epoch == 7
    reader.assign([TopicPartition(orders, 0)])
    assert take(reader, 1)[0].value() == b"b"


def text(value):
    return struct.pack(">h", len(value)) + value.encode()


def send_commit(link, group, orders, offset):
    """Sends OffsetCommit 2. A client library would repeat it after the pause."""
    request = struct.pack(">hhi", 8, 2, 1) + text("test") + text(group)
    request += struct.pack(">i", -1) + text("") + struct.pack(">qi", -1, 1) + text(orders)
    request += struct.pack(">iiq", 1, 0, offset) + text("")
    link.sendall(struct.pack(">i", len(request)) + request)


def error_in_answer(link):
    (size,) = struct.unpack(">i", link.recv(4, socket.MSG_WAITALL))
    return int.from_bytes(link.recv(size, socket.MSG_WAITALL)[-2:], "big")


def is_stopped(pid):
    """On a busy machine, threads run on for a while after SIGSTOP has been sent."""
    stats = Path(f"/proc/{pid}/task").glob("*/stat")
    try:
        return all(stat.read_text().rpartition(") ")[2].startswith("T") for stat in stats)
    except (FileNotFoundError, ProcessLookupError):  # A thread has just ended.
        return False


def test_a_commit_that_waited_in_a_paused_coordinator_changes_nothing():
    orders, group, admin = topic(), name("group"), AdminClient(settings())
    brokers, steady = BROKERS.split(","), consumer(group)
    until("all brokers", lambda: len(admin.list_topics().brokers) == len(brokers))
    assert commit(steady, orders, 5)
    node = admin.describe_consumer_groups([group])[group].result().coordinator
    address = f"{node.host}:{node.port}"
    pid = int(os.environ["UNDERPIN_PIDS"].split(",")[brokers.index(address)])
    others = ",".join(broker for broker in brokers if broker != address)
    link = socket.create_connection((node.host, node.port))
    send_commit(link, group, orders, 6)
    assert error_in_answer(link) == 0

    def commits_elsewhere(offset):
        for broker in others.split(","):
            host, port = broker.split(":")
            with socket.create_connection((host, int(port))) as other:
                send_commit(other, group, orders, offset)
                if error_in_answer(other) == 0:
                    return True
        return False

    os.kill(pid, signal.SIGSTOP)
    try:
        until("the coordinator to stop", lambda: is_stopped(pid))
        send_commit(link, group, orders, 10)
        until("the first commit", lambda: commits_elsewhere(10), pause=0.1)
        until("the second commit", lambda: commits_elsewhere(500), pause=0.1)
    finally:
        os.kill(pid, signal.SIGCONT)
    error = error_in_answer(link)
    assert committed(consumer(group), orders).offset == 500
    assert error != 0
    until("a commit of a client that stayed connected", lambda: commit(steady, orders, 600))
    assert committed(steady, orders).offset == 600


main(globals())
