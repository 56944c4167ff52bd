"""Batches of up to 16 MiB. With `fill` it writes them, and with `check` it reads them."""

import random
import sys

import confluent_kafka as ck
from common import read_all, send, settings
from confluent_kafka.admin import AdminClient, NewTopic

MIB = 1 << 20
VALUES = [random.Random(size).randbytes(size) for size in [9, 10 * MIB, *[16 * MIB] * 5, 5 * MIB]]

if sys.argv[1] == "fill":
    admin = AdminClient(settings())
    new = NewTopic("large", 1, config={"max.message.bytes": str(100 * MIB)})
    admin.create_topics([new])["large"].result()
    producer = ck.Producer(settings(message_max_bytes=100 * MIB, enable_idempotence=True))
    for value in VALUES:
        assert [error for error, _ in send(producer, "large", [value])] == [None]
    [(error, _)] = send(producer, "large", [bytes(17 * MIB)])
    assert error.code() == ck.KafkaError.MSG_SIZE_TOO_LARGE, error
messages = read_all("large")
assert [message.value() for message in messages] == VALUES
assert {message.leader_epoch() for message in messages} == {0}
