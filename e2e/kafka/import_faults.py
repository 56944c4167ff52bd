"""`underpin import` over TLS, from a source that refuses it or changes under it.

The source is the cluster of UNDERPIN_KAFKA, with the user `shop` and its password `secret`. The
arguments are its listener with TLS, its authority, and the other cluster's endpoint and brokers.
"""

import os
import subprocess
import sys

import confluent_kafka as ck
from common import DEADLINE, produce, read_all, send, settings, values
from confluent_kafka.admin import AdminClient, NewTopic

LISTENER, AUTHORITY, ENDPOINT, NEW_BROKERS = sys.argv[1:]
NEW, TOPIC = {"bootstrap_servers": NEW_BROKERS}, "shop-moved"
TRUSTING = ["--source-ca-file", AUTHORITY]
admin = AdminClient(settings())


def underpin(*words):
    command = [os.environ["UNDERPIN_BIN"], *words, "--endpoint", ENDPOINT]
    return subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)


def run(*more, password="secret"):
    return underpin("import", f"kafkas://shop:{password}@{LISTENER}", "--topics", TOPIC, *more)


def copy():
    return [(message.offset(), message.value()) for message in read_all(TOPIC, **NEW)]


def create(*records):
    admin.create_topics([NewTopic(TOPIC, 1)])[TOPIC].result()
    produce(TOPIC, records)


create(b"a")
for failed, reason in [(run(), "no TLS"), (run(*TRUSTING, password="wrong"), "cannot log in")]:
    assert failed.returncode != 0 and reason in failed.stderr, failed
    assert "secret" not in failed.stderr and ":wrong" not in failed.stderr, failed
assert run(*TRUSTING, "--source-mechanism", "PLAIN").returncode == 0
assert copy() == [(0, b"a")]

# The source deletes a record before it is copied.
produce(TOPIC, [b"missed", b"c"])
[deletion] = admin.delete_records([ck.TopicPartition(TOPIC, 0, 2)]).values()
deletion.result()
resumed = run(*TRUSTING, "--source-mechanism", "SCRAM-SHA-256")
assert resumed.returncode == 0 and "offsets 1 to 1" in resumed.stderr, resumed
assert copy() == [(0, b"a"), (2, b"c")]

# It looks as if the source had lost a record that was copied, and then reused its offset.
assert send(ck.Producer(settings(**NEW)), TOPIC, [b"lost"])[0][0] is None
assert underpin("topic", "set", TOPIC, "--config", "import.ended.at=4").returncode == 0
produce(TOPIC, [b"other", b"later"])
diverged = run(*TRUSTING)
assert diverged.returncode == 5 and "offset 3 of partition 0" in diverged.stderr, diverged

admin.delete_topics([TOPIC])[TOPIC].result()
create(*[b"new"] * 9)
replaced = run(*TRUSTING)
assert replaced.returncode == 5 and TOPIC in replaced.stderr, replaced
assert values(read_all(TOPIC, **NEW)) == [b"a", b"c", b"lost"]
