"""A topic's codec, the settings that a broker reports or refuses, and a request's own timeout.

The batches are read and written with kafka-python's code, in requests that go to a chosen broker.
"""

import json
import os
import signal
import socket
import struct
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka as ck
from common import BROKERS, DEADLINE, error_of, main, read_all, send, settings, topic, until, values
from confluent_kafka.admin import AdminClient, ConfigResource
from kafka.record.default_records import DefaultRecordBatch, DefaultRecordBatchBuilder

CODECS = ["uncompressed", "gzip", "snappy", "lz4", "zstd"]
REQUEST_TIMED_OUT = 7


def ask(broker: str, api: int, version: int, before: bytes, name: str, partition: bytes) -> bytes:
    """Sends a request about partition 0 of one topic, and returns the answer behind its name."""
    text = struct.pack(">h", len(name)) + name.encode()
    body = struct.pack(">hhih", api, version, 1, -1) + before
    body += struct.pack(">i", 1) + text + struct.pack(">ii", 1, 0) + partition
    host, port = broker.split(":")
    with socket.create_connection((host, int(port)), DEADLINE) as connection:
        connection.sendall(struct.pack(">i", len(body)) + body)
        stream = connection.makefile("rb")
        return stream.read(struct.unpack(">i", stream.read(4))[0]).split(text, 1)[1][8:]


def first_batch(name: str) -> DefaultRecordBatch:
    limits, partition = struct.pack(">iiiib", -1, 0, 0, 1, 0), struct.pack(">qi", 0, 1)
    answer = ask(BROKERS.split(",")[0], 1, 4, limits, name, partition)
    # An error, two offsets, the aborted transactions and the length of the records come first.
    return DefaultRecordBatch(answer[26:])


def produce_within(broker: str, name: str, timeout_ms: int) -> int:
    builder = DefaultRecordBatchBuilder(2, 0, False, -1, -1, -1, 1 << 20)
    builder.append(0, int(time.time() * 1000), None, str(timeout_ms).encode(), [])
    batch = bytes(builder.build())
    head, partition = struct.pack(">hhi", -1, -1, timeout_ms), struct.pack(">i", len(batch)) + batch
    return int.from_bytes(ask(broker, 0, 3, head, name, partition)[:2])


def underpin(*words: str, given: str = "") -> str:
    command = [os.environ["UNDERPIN_BIN"], *words, "--timeout=60s"]
    return subprocess.run(
        command, input=given, stdout=subprocess.PIPE, text=True, check=True
    ).stdout


def test_quick_batches_get_the_codec_of_their_topic() -> None:
    sent = [b"%d " % number * 200 for number in range(20)]
    for number, codec in enumerate(CODECS):
        name = topic(compression_type=codec)
        for own in ("gzip", "none"):
            options = settings(compression_type=own, enable_idempotence=True)
            assert not any(error for error, _ in send(ck.Producer(options), name, sent))
        batch = first_batch(name)
        assert batch.validate_crc() and batch.compression_type == number
        assert next(iter(batch)).value == sent[0]
        assert values(read_all(name, check_crcs=True)) == sent * 2
    name = topic()
    send(ck.Producer(settings(compression_type="lz4")), name, sent)
    assert first_batch(name).compression_type == CODECS.index("lz4")


def test_quick_messages_of_sql_get_it_too() -> None:
    name = topic(compression_type="gzip")
    underpin("sql", f"INSERT INTO underpin_topics.`{name}` (_value) VALUES ('tea')")
    until("its delivery", lambda: values(read_all(name)) == [b"tea"])
    assert first_batch(name).compression_type == CODECS.index("gzip")


def test_quick_the_size_limit_holds_for_the_stored_batch() -> None:
    name = topic(compression_type="uncompressed", max_message_bytes="1000")
    [(error, _)] = send(ck.Producer(settings(compression_type="gzip")), name, [b"x" * 5000])
    assert error.code() == ck.KafkaError.MSG_SIZE_TOO_LARGE


def test_quick_tiered_storage_is_refused() -> None:
    assert error_of(lambda: topic(remote_storage_enable="true")) == ck.KafkaError.INVALID_CONFIG
    topic(remote_storage_enable="false")


def test_quick_a_broker_names_its_listeners() -> None:
    admin = AdminClient(settings())
    for number, address in enumerate(BROKERS.split(","), 1):
        [config] = admin.describe_configs([ConfigResource("broker", str(number))]).values()
        assert config.result()["advertised.listeners"].value == f"PLAINTEXT://{address}"


def test_slow_a_request_waits_as_long_as_its_timeout() -> None:
    name = topic(replication_factor="1")
    [owner] = json.loads(underpin("topic", "show", name, "--json"))["logs"][0]["nodes"]
    process = int(os.environ["UNDERPIN_PIDS"].split(",")[owner - 1])
    other = BROKERS.split(",")[owner % 3]
    assert produce_within(other, name, 60_000) == 0
    os.kill(process, signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        try:
            patient = pool.submit(produce_within, other, name, 100_000)
            assert produce_within(other, name, 15_000) == REQUEST_TIMED_OUT
            assert not patient.done(), patient.result()
        finally:
            os.kill(process, signal.SIGCONT)
        assert patient.result() == 0
    assert values(read_all(name)).count(b"100000") == 1


main(globals())
