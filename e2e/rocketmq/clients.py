"""RocketMQ's Python client, with Kafka's beside it. The cluster makes 3 attempts and 3 checks."""

import contextlib
import importlib
import json
import os
import sys
import time
from pathlib import Path

import confluent_kafka as kafka
import pymysql
import requests
import rocketmq as mq
from common import (
    HTTP,
    bodies,
    consumer,
    create,
    message,
    producer,
    refused,
    run,
    settings,
    started,
    take,
    underpin,
    until,
)
from rocketmq.grpc_protocol import FilterType

COMMIT, ROLLBACK, UNKNOWN = mq.TransactionResolution.COMMIT, mq.TransactionResolution.ROLLBACK, 0


def listed(*words):
    return json.loads(underpin("message", *words, "--json"))


def push_consumer(topic, group, accepts):
    class Listener(mq.MessageListener):
        def consume(self, message):
            return mq.ConsumeResult.SUCCESS if accepts(message) else mq.ConsumeResult.FAILURE

    return started(mq.PushConsumer(settings(2), group, Listener(), {topic: mq.FilterExpression()}))


def normal():
    create("normal", "normal", 3)
    sender = producer("normal")
    for number in range(6):
        tag = "odd" if number % 2 else "even"
        sender.send(message("normal", str(number), {"n": str(number)}, tag=tag, keys=f"k{number}"))
    odd = take(consumer("normal", "tags", mq.FilterExpression("odd || other")), 3)
    assert sorted((one.tag, *one.keys, one.properties["n"]) for one in odd) == [
        ("odd", f"k{number}", str(number)) for number in [1, 3, 5]
    ]
    assert not any(one.corrupted for one in odd)
    condition = mq.FilterExpression("n >= 2 AND TAGS = 'even'", FilterType.SQL)
    assert sorted(bodies(take(consumer("normal", "sql", condition), 2))) == ["2", "4"]
    wrong = consumer("normal", "wrong", mq.FilterExpression("n >", FilterType.SQL))
    refused(40010, wrong.receive, 1, 30)
    many = {f"p{number}": "v" for number in range(129)}
    assert "128" in refused(43101, sender.send, message("normal", "x", many))


def one_filter():
    create("filtered", "normal")
    url = f"{HTTP[0]}/v1/messages/filtered/groups/workers/receive"
    client = consumer("filtered", "workers", mq.FilterExpression("paid || new"))
    assert not client.receive(1, 30)
    assert requests.post(url, json={"tags": "new||paid"}, timeout=60).json() == []
    producer("filtered").send(message("filtered", "wanted", tag="paid"))
    assert bodies(take(client, 1)) == ["wanted"]
    answer = requests.post(url, json={"tags": "sent"}, timeout=60)
    assert answer.status_code == 400 and "another filter" in answer.text, answer.text


def retries():
    create("retries", "normal")
    producer("retries").send(message("retries", "poison"))
    client, earlier = consumer("retries", "workers"), None
    for attempt in [1, 2, 3]:
        [one] = take(client, 1, acknowledge=False)
        assert one.delivery_attempt == attempt
        if earlier:
            refused(40013, client.ack, earlier)
        client.change_invisible_duration(one, 1)
        earlier = one
    until("the dead letter", lambda: client.receive(1, 30) or listed("dead", "retries", "workers"))
    assert bodies(take(consumer("%DLQ%workers", "inspectors"), 1)) == ["poison"]
    assert underpin("message", "replay", "retries", "workers", "--all") == "replayed 1\n"
    assert take(client, 1)[0].delivery_attempt == 1


def push():
    create("push", "normal")
    seen = []
    push_consumer("push", "pushed", lambda one: seen.append(one.delivery_attempt) or seen[1:])
    producer("push").send(message("push", "fails once"))
    until("the retry", lambda: seen == [1, 2])


def fifo():
    create("fifo", "fifo", 2)
    sender, seen = producer("fifo"), []
    for number in range(12):
        sender.send(message("fifo", str(number), message_group=f"g{number % 3}"))
    push_consumer("fifo", "pushed", lambda one: one.body != b"0" and not seen.append(one))
    until("all but the rejected one", lambda: len(seen) == 11)
    assert [letter["body"] for letter in listed("dead", "fifo", "pushed")] == ["0"]
    for found, first in [(take(consumer("fifo", "simple"), 12), 0), (seen, 1)]:
        for group in range(3):
            numbers = [int(one.body) for one in found if one.message_group == f"g{group}"]
            assert numbers == [number for number in range(first, 12) if number % 3 == group]


def delay():
    create("delay", "delay")
    sender, client = producer("delay"), consumer("delay", "workers")
    recalled = sender.send(message("delay", "no", delivery_timestamp=int(time.time()) + 3600))
    assert sender.recall_message("delay", recalled.recall_handle) == recalled.message_id
    due = int(time.time()) + 3
    sent = sender.send(message("delay", "x" * 2**22, delivery_timestamp=due))
    assert bodies(take(client, 1)) == ["x" * 2**22]
    assert time.time() >= due - 0.05
    refused(42800, sender.recall_message, "delay", sent.recall_handle)
    assert listed("held", "delay") == []
    far = message("delay", "x", delivery_timestamp=due + 90_000)
    assert "86400000" in refused(40012, sender.send, far)


def transactions():
    create("orders", "transaction")
    verdicts = {"commit": COMMIT, "checked commit": COMMIT, "parked": UNKNOWN}

    def check(one):
        return verdicts.get(one.body.decode(), ROLLBACK)

    sender, open_ones = producer("orders", check, node=2), {}
    for body in ["commit", "rollback", "checked commit", "checked rollback", "parked"]:
        open_ones[body] = sender.begin_transaction()
        sender.send(message("orders", body, keys="k"), open_ones[body])
    open_ones["commit"].commit()
    open_ones["rollback"].rollback()

    def is_settled():
        return [(one["state"], one["checks"]) for one in listed("held", "orders")] == [
            ("parked", 3)
        ]

    until("the checks", is_settled)
    refused(42800, open_ones["checked rollback"].commit)
    open_ones["checked commit"].commit()
    client = consumer("orders", "workers")
    assert sorted(bodies(take(client, 2))) == ["checked commit", "commit"]

    verdicts["parked"] = COMMIT
    sys.path.append(str(Path(__file__).parent.parent / "browser"))
    with importlib.import_module("browser").Browser() as browser:
        browser.go(f"{HTTP[0]}/#/messages?topic=orders")
        browser.sees("Check again")
        browser.button("Check again").click()
        assert bodies(take(client, 1)) == ["parked"]
        assert browser.complaints() == []
    read = read_with_kafka("orders", 3)
    assert [one.key() for one in read] == [b"k"] * 3
    assert read[2].value() == b"parked"


def read_with_kafka(topic, count):
    config = {"bootstrap.servers": os.environ["UNDERPIN_KAFKA"], "group.id": topic}
    client, found = kafka.Consumer(config), []
    client.assign([kafka.TopicPartition(topic, 0, 0)])
    until("records", lambda: found.extend(client.consume(10, 0.2)) or len(found) >= count)
    client.close()
    return found


def from_sql():
    create("committed", "normal")
    port = int(os.environ["UNDERPIN_MYSQL"])
    cursor = pymysql.connect(host="127.0.0.1", port=port, user="default").cursor()
    insert = "INSERT INTO underpin_topics.committed (_key, _value, _headers) VALUES ('key', %s, %s)"
    for body, end in [("a", "COMMIT"), ("aborted", "ROLLBACK"), ("b", "COMMIT")]:
        cursor.execute(insert, [body, '{"rocketmq.tag": "t", "city": "Oslo"}'])
        cursor.execute(end)
    client = consumer("committed", "workers", mq.FilterExpression("t"))
    found = take(client, 2)
    assert bodies(found) == ["a", "b"] and not client.receive(16, 30)
    assert (set(found[0].keys), found[0].properties["city"]) == ({"key"}, "Oslo")


def from_kafka():
    create("mixed", "delay")
    config = {"bootstrap.servers": os.environ["UNDERPIN_KAFKA"], "enable.idempotence": True}
    sender = kafka.Producer(config)
    for body, delay_ms in [("never", "3600000"), ("soon", "500")]:
        headers = {"underpin-delay-ms": delay_ms, "rocketmq.tag": "t", "city": "Oslo"}
        headers["trace"] = b"\xff\x00"
        sender.produce("mixed", body, "key", headers=headers)
        assert sender.flush(120) == 0
    [one] = take(consumer("mixed", "workers", mq.FilterExpression("t")), 1)
    assert (one.body, set(one.keys), one.properties["city"]) == (b"soon", {"key"}, "Oslo")
    assert one.properties["trace"] == "base64:/wA="
    assert [one["body"] for one in listed("held", "mixed")] == ["never"]


def access_keys():
    create("own", "normal")
    create("other", "normal")
    underpin("user", "set", "shop", "on", "%S~topics:write:own", "%S~topics:read:other")
    key = [line.partition("=")[2] for line in underpin("user", "key", "create", "shop").split()]
    sender = producer("own", key=key)

    def is_refused(code, topic):
        with contextlib.suppress(AssertionError):
            return refused(code, sender.send, message(topic, "x"))

    # Until the node knows the key, the open cluster lets anybody send.
    until("the key", lambda: is_refused(40300, "other"))
    sender.send(message("own", "signed"))
    underpin("user", "set", "shop", f"noaccesskey:{key[0]}", f"accesskey:{key[0]}:{key[1][::-1]}")
    until("the new secret", lambda: is_refused(40100, "own"))


def check_back_url():
    sys.path.append(str(Path(__file__).parent.parent / "coordinator"))
    service = importlib.import_module("support").Participant()
    sdk = importlib.import_module("underpin.transactions")
    create("web", "transaction")
    service.answers["/check"] = lambda call: (409 if call["gid"] == "lost" else 200, {})

    def dies(call):
        raise OSError(call.gid)

    for gid, local in [("lost", dies), ("crashed", dies), ("plain", lambda call: None)]:
        try:
            sdk.Coordinator(HTTP).half_message(
                gid, "web", gid.encode(), f"{service.url}/check", local
            )
        except OSError as error:
            assert str(error) == gid
    until("the decisions", lambda: listed("held", "web") == [])
    assert sorted(bodies(take(consumer("web", "workers"), 2))) == ["crashed", "plain"]
    # The cluster allows the address 127.0.0.1 and no name.
    body = {"body": "x", "check_url": service.url.replace("127.0.0.1", "localhost")}
    answer = requests.post(f"{HTTP[0]}/v1/messages/web", json=body, timeout=60)
    assert answer.status_code == 403 and "allowed_hosts" in answer.text, answer.text


def quota():
    for kind, fields in [("normal", {}), ("delay", {"delivery_timestamp": int(time.time()) + 900})]:
        topic = f"quota-{kind}"
        underpin("topic", "create", topic, "--type", kind, "--config", "quota.bytes=100")
        assert "quota" in refused(40300, producer(topic).send, message(topic, "x" * 99, **fields))


run(
    [
        normal,
        one_filter,
        retries,
        push,
        fifo,
        delay,
        transactions,
        from_kafka,
        from_sql,
        access_keys,
        check_back_url,
        quota,
    ]
)
