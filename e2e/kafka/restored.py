"""Fills a cluster before its backup (`fill`), and checks another after the restore (`check`)."""

import sys

import confluent_kafka as ck
from common import consumer, produce, read_all, send, settings, take, values
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

# Together they are larger than one page of a backup.
LARGE = [bytes([n]) * 900_000 for n in range(4)]
admin = AdminClient(settings())


def fill():
    new = NewTopic("orders", 2, config={"retention.ms": "-1"})
    admin.create_topics([new])["orders"].result()
    produce("orders", [b"deleted", b"read", *LARGE], partition=0)
    [deleted] = admin.delete_records([ck.TopicPartition("orders", 0, 1)]).values()
    deleted.result()
    producer = ck.Producer(settings(transactional_id="txn", compression_type="zstd"))
    producer.init_transactions()
    for value, end in [(b"no", producer.abort_transaction), (b"yes", producer.commit_transaction)]:
        producer.begin_transaction()
        send(producer, "orders", [value], partition=0)
        end()
    consumer("billing").commit(offsets=[ck.TopicPartition("orders", 0, 2)], asynchronous=False)


def check():
    produce("orders", [b"new"], partition=0)
    found = read_all("orders", 2, check_crcs=True, isolation_level="read_uncommitted")
    assert [message.offset() for message in found] == [1, 2, 3, 4, 5, 8, 10]
    assert values(found) == [b"read", *LARGE, b"yes", b"new"]
    reader = consumer("billing")
    reader.subscribe(["orders"])
    assert take(reader, 1)[0].offset() == 2
    [config] = admin.describe_configs([ConfigResource("topic", "orders")]).values()
    assert config.result()["retention.ms"].value == "-1"


{"fill": fill, "check": check}[sys.argv[1]]()
