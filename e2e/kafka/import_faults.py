"""`underpin import` over TLS, from a source that refuses it or changes under it.

The source is the cluster of UNDERPIN_KAFKA, with the user `shop` and its password `secret`. The
arguments are its listener with TLS, its authority, and the other cluster's endpoint and brokers.
"""

import os
import signal
import subprocess
import sys
import tempfile

import confluent_kafka as ck
from common import BROKERS, DEADLINE, produce, read_all, send, settings, topic, values
from confluent_kafka.admin import AdminClient, NewTopic

LISTENER, AUTHORITY, ENDPOINT, NEW_BROKERS = sys.argv[1:]
NEW, TOPIC = {"bootstrap_servers": NEW_BROKERS}, "shop-moved"
TRUSTING = ["--source-ca-file", AUTHORITY]
admin = AdminClient(settings())


def underpin(*words):
    command = [os.environ["UNDERPIN_BIN"], *words, "--endpoint", ENDPOINT]
    return subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)


def run(*more, password="secret"):
    with tempfile.NamedTemporaryFile("w") as file:
        print(password, file=file, flush=True)
        source = [f"kafkas://shop@{LISTENER}", "--source-password-file", file.name]
        return underpin("import", *source, "--topics", TOPIC, *more)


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


def move(topics):
    return underpin("import", f"kafka://{BROKERS}", "--topics", topics)


def takes_records(name):
    return send(ck.Producer(settings(**NEW)), name, [b"own"], key=b"own")[0][0] is None


# The source deletes a tombstone before it is copied. Later imports fail, and lock nothing.
keys, busy, idle = topic(cleanup_policy="compact,delete"), topic(), topic()
producer = ck.Producer(settings())
send(producer, keys, [b"v"], key=b"k")
assert move(f"{keys}|{busy}|{idle}").returncode == 0
send(producer, keys, [None, None], key=b"k")
[deletion] = admin.delete_records([ck.TopicPartition(keys, 0, 2)]).values()
deletion.result()
for _ in range(2):
    refused = move(f"{keys}|{busy}")
    assert refused.returncode == 5 and "deleted keys" in refused.stderr, refused
assert takes_records(busy)
assert move(f"{busy}|{idle}").returncode == 5
assert takes_records(idle)

# A group commits here before its offset arrives. A higher offset has skipped records.
early = topic()
produce(early, [b"a", b"b", b"c"])
assert move(early).returncode == 0
for cluster, offset in [({}, 1), (NEW, 3)]:
    consumer = ck.Consumer(settings(group_id="early", **cluster))
    consumer.commit(offsets=[ck.TopicPartition(early, 0, offset)], asynchronous=False)
    consumer.close()
refused = move(early)
assert refused.returncode == 5 and "before its offsets arrived" in refused.stderr, refused

# The copy is replaced while the source is idle.
lost, new_admin = topic(), AdminClient(settings(**NEW))
produce(lost, [b"a"])
command = [os.environ["UNDERPIN_BIN"], "import", f"kafka://{BROKERS}", "--endpoint", ENDPOINT]
command += ["--topics", lost, "--follow"]
with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as follower:
    try:
        assert any("clients can switch" in line for line in follower.stdout or [])
        new_admin.delete_topics([lost])[lost].result()
        new_admin.create_topics([NewTopic(lost, 1)])[lost].result()
        follower.send_signal(signal.SIGINT)
        assert follower.wait(DEADLINE) == 5
    finally:
        follower.kill()
