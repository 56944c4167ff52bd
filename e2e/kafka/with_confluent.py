"""confluent-kafka (librdkafka) produces, consumes and administers."""

import time

import confluent_kafka as ck
from common import (
    consumer,
    error_of,
    main,
    name,
    produce,
    read_all,
    send,
    settings,
    take,
    topic,
    until,
    values,
)
from confluent_kafka import KafkaError, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    OffsetSpec,
)

ADMIN = AdminClient(settings())
# Members learn of a rebalance from their heartbeats, every three seconds by default.
QUICK = {"heartbeat_interval_ms": 100, "fetch_wait_max_ms": 50}


def one(futures):
    [future] = futures.values()
    return future.result()


def test_defaults_create_a_topic_and_a_group_continues_where_it_stopped():
    orders, group = name("orders"), name("group")
    produce(orders, [b"%d" % n for n in range(100)], key=b"k")
    for expected in (range(60), range(60, 100)):
        reader = consumer(group)
        reader.subscribe([orders])
        assert values(take(reader, len(expected))) == [b"%d" % n for n in expected]
        reader.close()


def test_every_codec_keeps_order_headers_and_timestamps():
    orders, now = topic(), int(time.time() * 1000)
    headers = [("a", b"1"), ("a", b"2"), ("none", None)]
    sent = []
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        batch = [f"{codec} {n} {'x' * 200}".encode() for n in range(500)]
        options = {"enable_idempotence": codec > "m", "batch_num_messages": 50}
        producer = ck.Producer(settings(compression_type=codec, **options))
        reports = send(producer, orders, batch, headers=headers, timestamp=now)
        assert [message.offset() for _, message in reports] == list(
            range(len(sent), len(sent) + 500)
        )
        sent += batch
        now += 1000
    found = read_all(orders, check_crcs=True)
    assert values(found) == sent
    assert found[-1].headers() == headers
    assert found[-1].timestamp() == (ck.TIMESTAMP_CREATE_TIME, now - 1000)
    specs = {
        OffsetSpec.for_timestamp(now - 2500): 1500,
        OffsetSpec.for_timestamp(now): -1,
        OffsetSpec.max_timestamp(): 2000,
        OffsetSpec.latest(): 2500,
        OffsetSpec.earliest(): 0,
    }
    for spec, offset in specs.items():
        assert one(ADMIN.list_offsets({TopicPartition(orders, 0): spec})).offset == offset


def test_a_topic_can_use_the_clusters_time_and_limit_its_batches():
    orders = topic(message_timestamp_type="LogAppendTime", max_message_bytes="1000")
    producer = ck.Producer(settings())
    [(_, report)] = send(producer, orders, [b"small"], timestamp=5)
    [message] = read_all(orders, check_crcs=True)
    assert message.timestamp() == report.timestamp()
    assert message.timestamp()[0] == ck.TIMESTAMP_LOG_APPEND_TIME and message.timestamp()[1] > 1e12
    [(error, _)] = send(producer, orders, [b"x" * 2000])
    assert error.code() == KafkaError.MSG_SIZE_TOO_LARGE


def members_share_partitions(keeps_partitions, **options):
    orders, group, revoked = topic(4), name("group"), []
    first, second = consumer(group, **options), consumer(group, **options)

    def own(*counts):
        assert [first.poll(0.02), second.poll(0.02)] == [None, None]
        return (len(first.assignment()), len(second.assignment())) == counts

    first.subscribe([orders], on_revoke=lambda _, partitions: revoked.extend(partitions))
    until("the first member's partitions", lambda: own(4, 0))
    second.subscribe([f"^{orders[:-1]}."])
    until("half of the partitions", lambda: own(2, 2))
    assert len(revoked) == (2 if keeps_partitions else 4)
    described = one(ADMIN.describe_consumer_groups([group]))
    assert sorted(len(m.assignment.topic_partitions) for m in described.members) == [2, 2]
    assert (
        error_of(lambda: one(ADMIN.delete_consumer_groups([group]))) == KafkaError.NON_EMPTY_GROUP
    )
    for partition in range(4):
        produce(orders, [b"%d" % partition], partition=partition)
    assert sorted(values(take(first, 2) + take(second, 2))) == [b"0", b"1", b"2", b"3"]
    second.close()
    until("all partitions", lambda: first.poll(0.02) is None and len(first.assignment()) == 4)
    first.close()
    offsets = one(ADMIN.list_consumer_group_offsets([ck.ConsumerGroupTopicPartitions(group)]))
    assert [partition.offset for partition in offsets.topic_partitions] == [1] * 4
    listed = {found.group_id: found for found in ADMIN.list_consumer_groups().result().valid}
    assert listed[group].state == ck.ConsumerGroupState.EMPTY
    one(ADMIN.delete_consumer_groups([group]))


def test_eager_rebalancing():
    members_share_partitions(False, **QUICK)


def test_cooperative_rebalancing():
    members_share_partitions(True, partition_assignment_strategy="cooperative-sticky", **QUICK)


def test_the_consumer_protocol():
    members_share_partitions(True, group_protocol="consumer")


def test_a_static_member_returns_without_a_rebalance():
    for options in (QUICK, {"group_protocol": "consumer"}):
        orders, group, revoked = topic(2), name("group"), []
        stays, restarts = (consumer(group, group_instance_id=n, **options) for n in "ab")
        stays.subscribe([orders], on_revoke=lambda _, gone, all=revoked: all.extend(gone))
        for _ in range(2):
            restarts.subscribe([orders])
            both = (stays, restarts)
            until(
                "one each",
                lambda both=both: all(
                    [not c.poll(0.02) and len(c.assignment()) == 1 for c in both]
                ),
            )
            last, revoked[:] = list(revoked), []
            restarts.close()
            restarts = consumer(group, group_instance_id="b", **options)
        assert last == []
        stays.close()


def test_administration():
    orders = topic(2, retention_ms="3600000", segment_ms="600000")
    for new, code in [
        (NewTopic(orders, 1), KafkaError.TOPIC_ALREADY_EXISTS),
        (NewTopic("a/b", 1), KafkaError.TOPIC_EXCEPTION),
        (NewTopic("five", 1, 5), KafkaError.INVALID_REPLICATION_FACTOR),
        (NewTopic("all", 1, 3, config={"min.insync.replicas": "3"}), KafkaError.INVALID_CONFIG),
        (NewTopic("many", 50_000), KafkaError.INVALID_PARTITIONS),
        (NewTopic("odd", 1, config={"retention.ms": "soon"}), KafkaError.INVALID_CONFIG),
    ]:
        assert error_of(lambda new=new: one(ADMIN.create_topics([new]))) == code
    one(ADMIN.create_partitions([NewPartitions(orders, 3)]))
    described = one(ADMIN.describe_topics(ck.TopicCollection([orders])))
    assert len(described.partitions) == 3
    assert len(ADMIN.describe_cluster().result().nodes) == len(ADMIN.list_topics().brokers)

    change = ConfigEntry(
        "cleanup.policy", "compact", incremental_operation=AlterConfigOpType.APPEND
    )
    one(
        ADMIN.incremental_alter_configs(
            [ConfigResource("topic", orders, incremental_configs=[change])]
        )
    )
    config = one(ADMIN.describe_configs([ConfigResource("topic", orders)]))
    assert config["cleanup.policy"].value == "delete,compact"
    assert (config["retention.ms"].value, config["retention.bytes"].is_default) == ("3600000", True)

    produce(orders, [b"a", b"b", b"c"], partition=2, key=b"k")
    assert one(ADMIN.delete_records([TopicPartition(orders, 2, 2)])).low_watermark == 2
    assert values(read_all(orders, 3)) == [b"c"]
    request = ck.ConsumerGroupTopicPartitions(name("group"), [TopicPartition(orders, 2, 3)])
    one(ADMIN.alter_consumer_group_offsets([request]))
    assert consumer(request.group_id).committed([TopicPartition(orders, 2)])[0].offset == 3

    one(ADMIN.delete_topics([orders]))
    assert orders not in ADMIN.list_topics().topics
    one(ADMIN.create_topics([NewTopic(orders, 3)]))
    assert consumer(request.group_id).committed([TopicPartition(orders, 2)])[0].offset < 0


def transactional(id, **more):
    producer = ck.Producer(settings(transactional_id=id, **more))
    producer.init_transactions()
    return producer


def test_only_committed_transactions_are_read():
    orders, id = topic(), name("txn")
    producer, reader = transactional(id), consumer()
    for value, end in [(b"a", "commit"), (b"b", "abort"), (b"c", "commit"), (b"open", None)]:
        producer.begin_transaction()
        send(producer, orders, [value])
        position = [TopicPartition(orders, 0, value[0])]
        producer.send_offsets_to_transaction(position, reader.consumer_group_metadata())
        if end:
            getattr(producer, f"{end}_transaction")()
    assert values(read_all(orders)) == [b"a", b"c"]
    assert values(read_all(orders, isolation_level="read_uncommitted")) == [
        b"a",
        b"b",
        b"c",
        b"open",
    ]

    successor = transactional(id)
    assert error_of(producer.commit_transaction) == KafkaError._FENCED
    successor.begin_transaction()
    send(successor, orders, [b"d"])
    successor.commit_transaction()
    assert values(read_all(orders)) == [b"a", b"c", b"d"]
    assert reader.committed([TopicPartition(orders, 0)])[0].offset == ord("c")


def test_an_abandoned_transaction_times_out():
    orders = topic()
    producer = transactional(name("txn"), transaction_timeout_ms=5000)
    producer.begin_transaction()
    send(producer, orders, [b"abandoned"])
    produce(orders, [b"behind it"])
    reader = consumer()
    reader.assign([TopicPartition(orders, 0, 0)])
    assert values(take(reader, 1)) == [b"behind it"]


def test_a_share_group_gives_each_record_to_one_consumer_and_a_released_one_again():
    orders, group = topic(3), name("group")
    for partition in range(3):
        produce(orders, [b"%d-%d" % (partition, n) for n in range(20)], partition=partition)
    options = settings(group_id=group, share_acknowledgement_mode="explicit", max_poll_records=7)
    consumers, seen = [ck.ShareConsumer(options), ck.ShareConsumer(options)], []
    verdicts = {(b"0-3", 1): ck.AcknowledgeType.RELEASE, (b"1-4", 1): ck.AcknowledgeType.REJECT}

    def work():
        for worker in consumers:
            for message in worker.poll(0.05):
                assert not message.error(), message.error()
                seen.append((message.value(), message.delivery_count()))
                worker.acknowledge(message, verdicts.get(seen[-1], ck.AcknowledgeType.ACCEPT))
            assert not any(worker.commit_sync().values())
        return len(seen) >= 61

    for worker in consumers:
        worker.subscribe([orders])
    until("all records", work)
    first = [(b"%d-%d" % (partition, n), 1) for partition in range(3) for n in range(20)]
    assert sorted(seen) == sorted([*first, (b"0-3", 2)])
    for worker in consumers:
        worker.close()
    assert values(read_all(f"%DLQ%{group}")) == [b"1-4"]


def test_a_share_group_begins_where_its_setting_says_and_keeps_that_place():
    orders, key, hour = topic(), "share.auto.offset.reset", 3_600_000
    now = int(time.time() * 1000)
    produce(orders, [b"old"], timestamp=now - 3 * hour)
    produce(orders, [b"recent"], timestamp=now - hour)

    def configure(group, value):
        change = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("group", group, incremental_configs=[change])
        one(ADMIN.incremental_alter_configs([resource]))
        assert one(ADMIN.describe_configs([ConfigResource("group", group)]))[key].value == value

    def first(group):
        worker = ck.ShareConsumer(settings(group_id=group))
        worker.subscribe([orders])
        found = until("a record", lambda: list(worker.poll(0.2)) or produce(orders, [b"new"]))
        worker.commit_sync()
        worker.close()
        return found[0].value()

    starts = {"earliest": b"old", "by_duration:PT2H": b"recent", "latest": b"new"}
    for start, expected in starts.items():
        configure(group := name("group"), start)
        assert first(group) == expected
    configure(group, "earliest")
    assert first(group) == b"new"
    assert error_of(lambda: configure(group, "newest")) == KafkaError.INVALID_CONFIG


def test_a_delay_topic_holds_a_record_until_it_is_due():
    reminders = topic(message_type="delay")
    producer = ck.Producer(settings(enable_idempotence=True))
    for value, delay in [(b"next year", 300 * 86_400_000), (b"soon", 500), (b"invalid", "x")]:
        [(error, _)] = send(producer, reminders, [value], headers={"underpin-delay-ms": str(delay)})
        assert bool(error) == (value == b"invalid")
    assert values(until("the record", lambda: read_all(reminders))) == [b"soon"]


main(globals())
