"""kafka-python and kcat produce, consume and administer."""

import json
import subprocess

import kafka
from common import BROKERS, DEADLINE, main, name, read_all, topic, until, values
from kafka.admin import NewTopic

SERVERS = {"bootstrap_servers": BROKERS.split(",")}


def poll(reader, count):
    records = []

    def is_enough():
        # kafka-python 3.0 loses its assignment if a poll times out while it joins a second time.
        for batch in reader.poll(DEADLINE * 1000, max_records=count - len(records)).values():
            records.extend(batch)
        return len(records) == count

    until(f"{count} records", is_enough, pause=0)
    return records


def listed_groups():
    admin = kafka.KafkaAdminClient(**SERVERS)
    groups = str(admin.list_groups())
    admin.close()
    return groups


def test_kafka_python_with_its_defaults():
    admin, orders, group = kafka.KafkaAdminClient(**SERVERS), name("orders"), name("group")
    admin.create_topics([NewTopic(orders, 2, 1, topic_configs={"retention.ms": "3600000"})])
    assert orders in admin.list_topics()
    sent = []
    for codec in (None, "gzip", "snappy", "lz4", "zstd"):
        producer = kafka.KafkaProducer(compression_type=codec, **SERVERS)
        batch = [f"{codec} {n} {'x' * 100}".encode() for n in range(20)]
        futures = [producer.send(orders, value, b"k", [("h", b"1")]) for value in batch]
        assert [future.get(DEADLINE).offset for future in futures] == list(
            range(len(sent), len(sent) + 20)
        )
        producer.close()
        sent += batch
    for expected in (sent[:70], sent[70:]):
        reader = kafka.KafkaConsumer(
            orders, group_id=group, auto_offset_reset="earliest", **SERVERS
        )
        records = poll(reader, len(expected))
        assert [record.value for record in records] == expected
        assert records[0].headers == [("h", b"1")]
        reader.close()
    # Each broker lists only its own groups, and `admin` may not know a broker that started late.
    assert group in listed_groups()
    admin.delete_topics([orders])
    assert orders not in admin.list_topics()


def test_kafka_python_in_transactions():
    orders = topic()
    producer = kafka.KafkaProducer(transactional_id=name("txn"), **SERVERS)
    producer.init_transactions()
    for value, end in [(b"a", producer.abort_transaction), (b"b", producer.commit_transaction)]:
        producer.begin_transaction()
        producer.send(orders, value).get(DEADLINE)
        end()
    options = {"isolation_level": "read_committed", "auto_offset_reset": "earliest"}
    [record] = poll(kafka.KafkaConsumer(orders, **options, **SERVERS), 1)
    assert (record.value, record.offset) == (b"b", 2)


def test_kafka_python_speaks_old_versions():
    for version in [(0, 11), (1, 1), (2, 3)]:
        orders, options = topic(), {"api_version": version, **SERVERS}
        kafka.KafkaProducer(**options).send(orders, b"old").get(DEADLINE)
        reader = kafka.KafkaConsumer(
            orders, group_id=name("g"), auto_offset_reset="earliest", **options
        )
        assert poll(reader, 1)[0].value == b"old"
        reader.commit()
        assert reader.committed(kafka.TopicPartition(orders, 0)) == 1
        reader.close()


def kcat(*words, input=""):
    command = ["kcat", "-b", BROKERS, *words]
    done = subprocess.run(command, input=input, text=True, capture_output=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_kcat():
    orders, group = topic(), name("group")
    kcat("-P", "-t", orders, "-K:", "-z", "lz4", input=f"a:1\nb:{'2' * 500}\n")
    assert values(read_all(orders)) == [b"1", b"2" * 500]
    assert kcat("-C", "-t", orders, "-e", "-f", "%o %k %S\n") == "0 a 1\n1 b 500\n"
    member = ["-G", group, "-X", "auto.offset.reset=earliest", "-e", "-f", "%k\n", orders]
    assert kcat(*member) == "a\nb\n"
    kcat("-P", "-t", orders, "-K:", input="c:3\n")
    assert kcat(*member) == "c\n"
    listed = json.loads(kcat("-L", "-J", "-t", orders))
    assert len(listed["brokers"]) == len(BROKERS.split(","))


main(globals())
