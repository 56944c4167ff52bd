"""What the tests of Kafka's clients share. UNDERPIN_KAFKA lists the brokers."""

import os
import sys
import time
import uuid

import confluent_kafka as ck
from confluent_kafka.admin import AdminClient, NewTopic

BROKERS = os.environ["UNDERPIN_KAFKA"]
DEADLINE = 120


def settings(**more):
    """A client's settings. Underscores stand for dots, except in the names that have them."""
    names = {
        key: key if key in ("log_level", "error_cb") else key.replace("_", ".") for key in more
    }
    return {"bootstrap.servers": BROKERS} | {names[key]: value for key, value in more.items()}


def name(prefix):
    return f"{prefix}-{uuid.uuid4().hex[:8]}"


def topic(partitions=1, **config):
    """Creates a topic and returns its name."""
    config = {key.replace("_", "."): value for key, value in config.items()}
    new, admin = NewTopic(name("topic"), partitions, config=config), AdminClient(settings())
    admin.create_topics([new])[new.topic].result()
    return new.topic


def until(what, condition, pause=0.02):
    deadline = time.monotonic() + DEADLINE
    while not (result := condition()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(pause)
    return result


def send(producer, topic, values, **more):
    """Produces values, and returns the delivery reports as (error, message)."""
    reports = []
    for value in values:
        producer.produce(topic, value, on_delivery=lambda *report: reports.append(report), **more)
    assert producer.flush(DEADLINE) == 0
    return reports


def produce(topic, values, **more):
    errors = [error for error, _ in send(ck.Producer(settings()), topic, values, **more) if error]
    assert not errors, errors


def consumer(group=None, **more):
    return ck.Consumer(settings(group_id=group or name("g"), auto_offset_reset="earliest", **more))


def take(consumer, count):
    messages = []

    def is_enough():
        messages.extend(consumer.consume(count - len(messages), 0.1))
        assert not [message.error() for message in messages if message.error()]
        return len(messages) == count

    until(f"{count} messages", is_enough, pause=0)
    return messages


def read_all(topic, partitions=1, **more):
    """All messages of a topic, up to the end of each partition."""
    reader, messages, ended = (
        consumer(enable_partition_eof=True, fetch_wait_max_ms=50, **more),
        [],
        set(),
    )
    reader.assign([ck.TopicPartition(topic, n, ck.OFFSET_BEGINNING) for n in range(partitions)])

    def has_ended():
        for message in reader.consume(1000, 0.05):
            if not message.error():
                messages.append(message)
            elif message.error().code() == ck.KafkaError._PARTITION_EOF:
                ended.add(message.partition())
            else:
                raise ck.KafkaException(message.error())
        return len(ended) == partitions

    until("the end of the topic", has_ended, pause=0)
    reader.close()
    return messages


def values(messages):
    return [message.value() for message in messages]


def error_of(call):
    """The code with which a call of confluent-kafka fails."""
    try:
        call()
    except ck.KafkaException as error:
        return error.args[0].code()
    raise AssertionError("the call succeeded")


def main(tests):
    """Runs the functions named test_…, or those whose names contain the first argument."""
    for title, test in list(tests.items()):
        if title.startswith("test_") and "".join(sys.argv[1:2]) in title:
            began = time.monotonic()
            test()
            print(f"{title}: {time.monotonic() - began:.1f} s", flush=True)
