"""`underpin import kafka://…` from the cluster of UNDERPIN_KAFKA, while that is in use.

The arguments are the other cluster's endpoint, its brokers and its HTTP address. The source has the
user `mover` with the password `p@ss`.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
import urllib.request
from pathlib import Path

import confluent_kafka as ck
from common import BROKERS, DEADLINE, consumer, read_all, send, settings, take, topic, until
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions

ENDPOINT, NEW_BROKERS, NEW_HTTP = sys.argv[1:]
OLD_HTTP, NEW = os.environ["UNDERPIN_HTTP"], {"bootstrap_servers": NEW_BROKERS}
IMPORT = [os.environ["UNDERPIN_BIN"], "import", f"kafka://mover:p%40ss@{BROKERS}"]
IMPORT += ["--endpoint", ENDPOINT, "--source-registry", OLD_HTTP, "--topics", "topic-.*"]


def http(method, url, body=None):
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(
        url, body and json.dumps(body).encode(), headers, method=method
    )
    with urllib.request.urlopen(request, timeout=DEADLINE) as answer:
        return json.load(answer)


def register(subject, kind, fields, **more):
    schema = json.dumps({"type": "record", "name": kind, "fields": fields})
    http("POST", f"{OLD_HTTP}/subjects/{subject}/versions", {"schema": schema} | more)


def copied(name):
    listed = [one["name"] for one in http("GET", f"{NEW_HTTP}/v1/topics")["topics"]]
    logs = http("GET", f"{NEW_HTTP}/v1/topics/{name}")["logs"] if name in listed else []
    return sum(log["end"] for log in logs)


def contents(messages):
    return sorted(
        (m.partition(), m.offset(), m.key(), m.value(), m.headers(), m.timestamp())
        for m in messages
    )


def load(stop):
    """Every third transaction is aborted."""
    producer = ck.Producer(settings(transactional_id="load", compression_type="lz4"))
    producer.init_transactions(DEADLINE)
    number = 0
    while not stop.wait(0.05):
        number += 1
        producer.begin_transaction()
        for part in range(6):
            value = b"%d-%d" % (number, part) if number % 3 else b"aborted"
            producer.produce(orders, value, partition=part % 2, headers=[("a", b"1"), ("a", None)])
        producer.produce(prices, b"%d" % number if number % 4 else None, b"%d" % (number % 7))
        producer.flush(DEADLINE)
        (producer.commit_transaction if number % 3 else producer.abort_transaction)(DEADLINE)


def follow(log):
    with log.open("w") as out:
        return subprocess.Popen([*IMPORT, "--follow"], stdout=out, stderr=out)


def wait(what, condition):
    def holds():
        assert importer.poll() is None, log.read_text()
        return condition()

    until(what, holds, pause=0.1)


orders = topic(2, retention_ms="-1")
prices = topic(cleanup_policy="compact", segment_ms="100", min_cleanable_dirty_ratio="0")
stamped = topic(message_timestamp_type="LogAppendTime")
plain, admin = ck.Producer(settings(linger_ms=200)), AdminClient(settings())
send(plain, stamped, [b"a", b"b", b"c", os.urandom(100_000)])
send(plain, "other", [b"left out"])
# The partition then begins inside a batch.
[deletion] = admin.delete_records([ck.TopicPartition(stamped, 0, 1)]).values()
deletion.result()
register("item", "Item", [])
register("gone", "Gone", [])
http("DELETE", f"{OLD_HTTP}/subjects/gone")
http("PUT", f"{OLD_HTTP}/config/item", {"compatibility": "FULL"})

stop, scratch = threading.Event(), tempfile.TemporaryDirectory()
loader, log = threading.Thread(target=load, args=[stop], daemon=True), Path(scratch.name, "log")
loader.start()
billing = consumer("billing", enable_auto_commit=False)
billing.subscribe([orders])
billed = take(billing, 30)
billing.commit(asynchronous=False)

importer = follow(log)
try:
    wait("the first records", lambda: copied(orders) > 0)
    importer.kill()
    importer.wait()
    [(error, _)] = send(ck.Producer(settings(**NEW)), orders, [b"too early"])
    assert error.code() == ck.KafkaError.POLICY_VIOLATION, error
    before, importer = copied(orders), follow(log)
    admin.create_partitions([NewPartitions(orders, 3)])[orders].result()
    send(ck.Producer(settings()), orders, [b"in a new partition"], partition=2)
    reference = {"name": "Item", "subject": "item", "version": 1}
    register("order", "Order", [{"name": "item", "type": "Item"}], references=[reference])
    billed += take(billing, 30)
    billing.commit(asynchronous=False)
    wait("more records", lambda: copied(orders) > before + 100 and "billing" in log.read_text())
    if os.environ.get("UNDERPIN_COMPACTION"):
        wait("compaction at the source", lambda: read_all(prices)[0].offset() > 0)
    assert "clients can switch" not in log.read_text()
    billing.close()
    stop.set()
    loader.join()
    wait("the report", lambda: "clients can switch" in log.read_text())
    importer.send_signal(signal.SIGINT)
    assert importer.wait(DEADLINE) == 0, log.read_text()
finally:
    importer.kill()

everything = contents(read_all(orders, 3))
assert contents(read_all(orders, 3, isolation_level="read_uncommitted", **NEW)) == everything
assert contents(read_all(stamped, **NEW)) == contents(read_all(stamped))
old, new = ({m.key(): (m.offset(), m.value()) for m in read_all(prices, **at)} for at in ({}, NEW))
assert old == new

billing = consumer("billing", **NEW)
billing.subscribe([orders])
billed += take(billing, len(everything) - len(billed))
billing.close()
assert contents(billed) == everything

new_admin = AdminClient(settings(**NEW))
assert set(new_admin.list_topics().topics) == {orders, prices, stamped}
[config] = new_admin.describe_configs([ConfigResource("topic", prices)]).values()
assert config.result()["cleanup.policy"].value == "compact"
for path in [
    "/schemas?deleted=true",
    "/subjects",
    "/config/item",
    "/mode/order?defaultToGlobal=true",
]:
    assert http("GET", NEW_HTTP + path) == http("GET", OLD_HTTP + path), path

# A second import resumes, and does not take the group back.
send(plain, stamped, [b"late"])
switched = http("GET", f"{NEW_HTTP}/v1/consumer-groups/billing")
again = subprocess.run(IMPORT, capture_output=True, text=True, timeout=DEADLINE)
assert "new records 1," in again.stdout and "clients can switch" in again.stdout, again
assert http("GET", f"{NEW_HTTP}/v1/consumer-groups/billing") == switched

# After a record of its own, the topic is no copy any more.
[(error, _)] = send(ck.Producer(settings(**NEW)), stamped, [b"switched"])
assert error is None
send(plain, stamped, [b"too late"])
again = subprocess.run([*IMPORT[:-1], stamped], capture_output=True, text=True, timeout=DEADLINE)
assert again.returncode == 5 and stamped in again.stderr, again
