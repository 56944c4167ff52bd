"""Fills a cluster before its backup (`fill`), and checks another after the restore (`check`)."""

import sys

import confluent_kafka as ck
from common import consumer, produce, read_all, send, settings, take, values
from confluent_kafka.admin import (
    AclBinding,
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
)
from confluent_kafka.admin import UserScramCredentialUpsertion as Upsertion

# Together they are larger than one page of a backup.
LARGE = [bytes([n]) * 900_000 for n in range(4)]
LIMIT = "share.delivery.count.limit"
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
    write = AclBinding("topic", "orders", "literal", "User:ann", "*", "write", "allow")
    password = Upsertion("ann", ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 8192), b"pw")
    limit = ConfigEntry(LIMIT, "3", incremental_operation=AlterConfigOpType.SET)
    for change in [
        lambda: admin.create_acls([write]),
        lambda: admin.alter_user_scram_credentials([password]),
        lambda: admin.incremental_alter_configs(
            [ConfigResource("group", "workers", incremental_configs=[limit])]
        ),
    ]:
        [done] = change().values()
        done.result()


def check():
    login = {"sasl_mechanism": "SCRAM-SHA-512", "sasl_username": "ann", "sasl_password": "pw"}
    ann = ck.Producer(settings(security_protocol="SASL_PLAINTEXT", **login))
    assert send(ann, "orders", [b"new"], partition=0)[0][0] is None
    found = read_all("orders", 2, check_crcs=True, isolation_level="read_uncommitted")
    assert [message.offset() for message in found] == [1, 2, 3, 4, 5, 8, 10]
    assert values(found) == [b"read", *LARGE, b"yes", b"new"]
    reader = consumer("billing")
    reader.subscribe(["orders"])
    assert take(reader, 1)[0].offset() == 2
    [config] = admin.describe_configs([ConfigResource("topic", "orders")]).values()
    assert config.result()["retention.ms"].value == "-1"
    [config] = admin.describe_configs([ConfigResource("group", "workers")]).values()
    assert config.result()[LIMIT].value == "3"


{"fill": fill, "check": check}[sys.argv[1]]()
