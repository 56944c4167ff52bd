"""A producer, and a consumer group that copies its records in transactions.

The input must hold each acknowledged record once and in order. The committed output must hold each
record of the input exactly once, although members fail and some transactions are aborted.
"""

import collections
import functools
import itertools
import random
import time
from typing import Any

import confluent_kafka as ck
from harness import PATIENCE, answered, check, create_topic, eventually, failed, kafka, peace, run

PARTITIONS, MEMBERS = 4, 2
acknowledged: list[int] = []
is_produced = False


def produce() -> None:
    global is_produced

    def report(error: Any, message: Any) -> None:
        if error:
            failed(error.name(), unknown=True)
        else:
            acknowledged.append(int(message.value()))
            answered()

    producer = ck.Producer(kafka({"enable.idempotence": True}))
    for number in itertools.takewhile(lambda _: not peace.is_set(), itertools.count()):
        producer.produce("input", str(number), partition=number % PARTITIONS, on_delivery=report)
        time.sleep(0.02)
        producer.poll(0)
    check("flushes", producer.flush(PATIENCE) == 0, "the producer cannot deliver its records")
    is_produced = True


def is_copied(consumer: Any) -> bool:
    places = [ck.TopicPartition("input", partition) for partition in range(PARTITIONS)]
    return all(
        max(place.offset, 0) == consumer.get_watermark_offsets(place, 10)[1]
        for place in consumer.committed(places, 10)
    )


def copy_until_done(member: int) -> None:
    """Returns when all is copied, or raises. A member that fails starts over."""
    producer = ck.Producer(kafka({"transactional.id": f"copier-{member}"}))
    producer.init_transactions(30)
    settings = {
        "group.id": "copiers",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
    }
    consumer = ck.Consumer(kafka(settings))
    consumer.subscribe(["input"])
    try:
        while True:
            message = consumer.poll(0.2)
            if message is None and is_produced and is_copied(consumer):
                return
            if message is None or message.error():
                continue
            batch = [message]
            group = consumer.consumer_group_metadata()
            while len(batch) < 50 and (more := consumer.poll(0)) and not more.error():
                batch.append(more)
            copy(producer, batch, group)
    finally:
        consumer.close()


def copy(producer: Any, batch: list[Any], group: Any) -> None:
    """`group` is as it was for the first record, so a later rebalance fences the commit."""
    if random.random() < 0.1:
        producer.begin_transaction()
        producer.produce("output", "-1", partition=batch[0].partition())
        producer.flush(30)
        producer.abort_transaction(30)
    producer.begin_transaction()
    ends = {}
    for message in batch:
        producer.produce("output", message.value(), partition=message.partition())
        ends[message.partition()] = message.offset() + 1
    offsets = [ck.TopicPartition("input", partition, end) for partition, end in ends.items()]
    producer.send_offsets_to_transaction(offsets, group, 30)
    producer.commit_transaction(30)
    answered()


def keep_copying(member: int) -> None:
    while True:
        try:
            return copy_until_done(member)
        except ck.KafkaException as error:
            failed(error.args[0].name(), unknown=True)
            time.sleep(0.1)


def read(topic: str) -> list[list[int]]:
    """The committed records of each partition."""
    consumer = ck.Consumer(kafka({"group.id": "reader", "enable.partition.eof": True}))
    consumer.assign([ck.TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
    records: list[list[int]] = [[] for _ in range(PARTITIONS)]
    ended = set()
    while len(ended) < PARTITIONS:
        message = consumer.poll(30)
        assert message is not None, f"{topic} cannot be read"
        if not message.error():
            records[message.partition()].append(int(message.value()))
        elif message.error().code() == ck.KafkaError._PARTITION_EOF:
            ended.add(message.partition())
    return records


def finish() -> None:
    # This ends the transactions that failed members have left open.
    for member in range(MEMBERS):
        ck.Producer(kafka({"transactional.id": f"copier-{member}"})).init_transactions(PATIENCE)
    inputs, outputs = (eventually(functools.partial(read, it)) for it in ("input", "output"))
    lost = set(acknowledged) - set(itertools.chain(*inputs))
    check("records", not lost, f"acknowledged records are lost: {lost}", len(acknowledged))
    for partition, (given, copied) in enumerate(zip(inputs, outputs, strict=True)):
        check("partitions", given == sorted(set(given)), f"input {partition} is out of order")
        counts = collections.Counter(copied)
        counts.subtract(given)
        wrong = {record: count for record, count in counts.items() if count}
        check("copies", given == copied, f"output {partition} differs by {wrong}", len(given))


for name in ("input", "output"):
    create_topic(name, PARTITIONS)
run([produce, *(functools.partial(keep_copying, member) for member in range(MEMBERS))], finish)
