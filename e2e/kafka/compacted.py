"""Compacted topics, and the settings that guard records."""

import base64
import json
import os
import struct
import subprocess
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka as ck
import kafka
from common import (
    BROKERS,
    DEADLINE,
    consumer,
    error_of,
    main,
    produce,
    read_all,
    send,
    settings,
    topic,
    until,
    values,
)
from confluent_kafka import KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient
from kafka.record.util import calc_crc32c

CATCH_UP = os.path.join(os.path.dirname(__file__), "..", "node", "kafka_catch_up.js")


def batches(orders, page=None):
    """Exports the first partition as a backup does, or imports a page."""
    url = f"{os.environ['UNDERPIN_HTTP']}/v1/topics/{orders}/partitions/0/batches"
    with urllib.request.urlopen(url, page and json.dumps(page).encode()) as answer:
        return json.load(answer)


def left_by_compaction(offset_count, end):
    """A topic with one record at offset 0, in a batch that takes this many offsets."""
    source, orders = topic(), topic()
    produce(source, [b"kept"], key=b"k")
    batch = bytearray(base64.b64decode(batches(source)["batches"][0][1]))
    struct.pack_into(">i", batch, 23, offset_count - 1)
    struct.pack_into(">I", batch, 17, calc_crc32c(bytes(batch[21:])))
    stored = [[0, base64.b64encode(batch).decode()]]
    batches(orders, batches(orders) | {"batches": stored, "next": end})
    return orders


def every_client_reaches_the_end(orders, expected, end):
    """Frameworks restore their state until the consumer's position is the end offset."""
    for level in ("read_committed", "read_uncommitted"):
        reader, found = consumer(isolation_level=level, check_crcs=True, fetch_wait_max_ms=50), []
        reader.assign([TopicPartition(orders, 0, 0)])

        def has_caught_up(reader=reader, found=found):
            found.extend(reader.consume(10, 0.05))
            return reader.position([TopicPartition(orders, 0)])[0].offset == end

        until(f"librdkafka's position in {orders}", has_caught_up, pause=0)
        assert values(found) == expected
        reader.close()

    reader, found = kafka.KafkaConsumer(bootstrap_servers=BROKERS, fetch_max_wait_ms=50), []
    first = kafka.TopicPartition(orders, 0)
    reader.assign([first])
    reader.seek(first, 0)

    def has_ended():
        found.extend(reader.poll(50).get(first, []))
        return reader.position(first) == end

    until(f"kafka-python's position in {orders}", has_ended, pause=0)
    assert [record.value for record in found] == expected
    reader.close()

    command = ["node", CATCH_UP, BROKERS, orders, str(end)]
    done = subprocess.run(command, capture_output=True, timeout=DEADLINE, check=True)
    assert json.loads(done.stdout) == [value and value.decode() for value in expected]


def test_quick_a_consumer_reaches_the_end_behind_empty_offsets():
    def check(offset_count, end):
        every_client_reaches_the_end(left_by_compaction(offset_count, end), [b"kept"], end)

    with ThreadPoolExecutor() as pool:
        for run in [pool.submit(check, 1, 5), pool.submit(check, 3, 3)]:
            run.result()


def test_quick_records_of_a_compacted_topic_cannot_be_deleted():
    orders, admin = topic(cleanup_policy="compact"), AdminClient(settings())
    produce(orders, [b"a"], key=b"k")
    [deletion] = admin.delete_records([TopicPartition(orders, 0, ck.OFFSET_END)]).values()
    assert error_of(deletion.result) == KafkaError.POLICY_VIOLATION
    assert values(read_all(orders)) == [b"a"]


def test_quick_timestamps_outside_the_limits_are_refused():
    hour, now, producer = 3_600_000, int(time.time() * 1000), ck.Producer(settings())
    for config, allowed in [
        ({"message_timestamp_after_max_ms": hour}, [-2, 0]),
        ({"message_timestamp_before_max_ms": hour}, [0, 2]),
        ({"message_timestamp_difference_max_ms": hour}, [0]),
        (
            {"message_timestamp_after_max_ms": 0, "message_timestamp_type": "LogAppendTime"},
            [-2, 0, 2],
        ),
    ]:
        orders = topic(**config)
        for hours in (-2, 0, 2):
            [(error, _)] = send(producer, orders, [b"a"], timestamp=now + hours * hour)
            expected = None if hours in allowed else KafkaError.INVALID_TIMESTAMP
            assert (error and error.code()) == expected, (config, hours)


def test_slow_compaction_keeps_the_last_tombstone_or_marker_and_spares_the_active_segment():
    config = {"delete_retention_ms": 0, "min_cleanable_dirty_ratio": 0, "segment_ms": 100}
    plain, marked = (topic(cleanup_policy="compact", **config) for _ in range(2))
    default = topic(cleanup_policy="compact")
    produce(default, [b"1", b"2", b"3"], key=b"k")
    producer = ck.Producer(settings(transactional_id=marked))
    producer.init_transactions()
    producer.begin_transaction()
    for writer, orders in [(ck.Producer(settings()), plain), (producer, marked)]:
        for key, value in [(b"a", b"kept"), (b"b", b"old"), (b"b", None), (b"c", None)]:
            writer.produce(orders, value, key)
        assert writer.flush(DEADLINE) == 0
    producer.commit_transaction()
    for orders, expected, end in [(plain, [b"kept", None], 4), (marked, [b"kept"], 5)]:
        until("compaction", lambda o=orders, e=expected: len(read_all(o)) <= len(e), pause=1)
        every_client_reaches_the_end(orders, expected, end)
    assert values(read_all(default)) == [b"1", b"2", b"3"]
    producer.begin_transaction()
    assert send(producer, marked, [b"new"], key=b"a")[0][1].offset() == 5
    producer.commit_transaction()


main(globals())
