"""What Kafka lacks: checks against the schema registry, the command line and the Topics tab."""

import json
import os
import subprocess
import sys
import urllib.request

import confluent_kafka as ck
from common import DEADLINE, consumer, main, read_all, send, settings, take, topic, until, values

sys.path.append(os.path.join(os.path.dirname(__file__), "..", "browser"))
from browser import Browser

HTTP = os.environ["UNDERPIN_HTTP"]
SCHEMA = {"type": "record", "name": "Order", "fields": [{"name": "item", "type": "string"}]}


def underpin(*words, input=b"", code=0):
    command = [os.environ["UNDERPIN_BIN"], *words]
    done = subprocess.run(command, input=input, capture_output=True, timeout=DEADLINE)
    assert done.returncode == code, done
    return done.stdout if code == 0 else done.stderr


def order(subject, item, schema=SCHEMA):
    """An Avro record in Confluent's framing, whose schema is registered under the subject."""
    body, headers = (
        json.dumps({"schema": json.dumps(schema)}).encode(),
        {"Content-Type": "application/json"},
    )
    with urllib.request.urlopen(
        urllib.request.Request(f"{HTTP}/subjects/{subject}/versions", body, headers)
    ) as answer:
        return b"\0" + json.load(answer)["id"].to_bytes(4, "big") + bytes([2 * len(item)]) + item


def test_a_topic_takes_only_records_of_its_own_schemas():
    orders = topic(confluent_value_schema_validation="true")
    good, foreign = (
        order(f"{orders}-value", b"tea"),
        order("other", b"tea", SCHEMA | {"name": "Other"}),
    )
    producer = ck.Producer(settings())
    for value in (b"plain", good[:-1], foreign):
        assert send(producer, orders, [value])[0][0].code() == ck.KafkaError.INVALID_RECORD
    assert [error for error, _ in send(producer, orders, [good, None])] == [None, None]
    assert underpin("topic", "consume", orders, "--count", "1") == b'{"item":"tea"}\n'


def test_a_binary_value_is_produced_as_one_record():
    orders, value = topic(), b"\n\x01x\r\n\xff\n"
    assert underpin("topic", "produce", orders, "--binary", input=value) == b"produced 1 record\n"
    assert values(read_all(orders)) == [value]


def test_a_repeated_message_of_the_outbox_relay_is_produced_once():
    orders = topic()
    for number in (1, 1, 2, 1, 3):
        headers = {"Underpin-Message-Id": f"m{number}", "Underpin-Key": "a%20b"}
        request = urllib.request.Request(
            f"{HTTP}/v1/topics/{orders}/outbox", b"%d" % number, headers
        )
        urllib.request.urlopen(request).close()
    until("the last message", lambda: b"3" in values(read_all(orders)))
    assert [(m.key(), m.value()) for m in read_all(orders)] == [
        (b"a b", v) for v in (b"1", b"2", b"3")
    ]


def test_the_command_line_shares_records_and_groups_with_kafka():
    orders = topic(3)
    lines = b"a:1\r\nb:\xff\na:\na:no line end"
    assert (
        underpin("topic", "produce", orders, "--key-separator", ":", input=lines)
        == b"produced 4 records\n"
    )
    send(ck.Producer(settings(partitioner="murmur2")), orders, [b"kafka"], key=b"a")
    of_a = [message for message in read_all(orders, 3) if message.key() == b"a"]
    assert values(of_a) == [b"1", b"", b"no line end", b"kafka"]
    assert len({message.partition() for message in of_a}) == 1
    assert sorted(underpin("topic", "consume", orders).splitlines()) == [
        b"",
        b"1",
        b"kafka",
        b"no line end",
        b"\xff",
    ]

    reader = consumer("a/group")
    reader.subscribe([orders])
    take(reader, 5)
    assert b"has members" in underpin("group", "reset", "a/group", orders, "--to", "0", code=5)
    reader.close()
    assert json.loads(underpin("group", "show", "a/group", "--json"))["lag"] == 0
    assert b"lag 5" in underpin("group", "reset", "a/group", orders, "--to", "earliest")


def test_the_tab_shows_decoded_records_and_lag():
    orders = topic()
    send(ck.Producer(settings()), orders, [order("shown", b"<b>tea</b>"), b"<img src=x>"])
    underpin("group", "reset", "<i>late</i>", orders, "--to", "earliest")
    with Browser() as browser:
        browser.go(f"{HTTP}/#/topics")
        browser.sees(orders)
        browser.find("main a[href*=late]").click()
        browser.sees("Empty, members 0, lag 2")
        browser.find("main td a").click()
        browser.sees('{"item":"<b>tea</b>"}')
        browser.sees("<img src=x>")
        if picture := os.environ.get("UNDERPIN_SCREENSHOT"):
            browser.screenshot(picture)
        browser.button("Delete").click()
        browser.button("Yes", "//dialog").click()
        browser.sees("Consumer groups")
        assert orders.encode() not in underpin("topic", "list")
        assert browser.complaints() == []


main(globals())
