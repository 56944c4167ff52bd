"""confluent-kafka administers users, and changes a group's protocol. The Java checks go further."""

import json
import os
import subprocess

import confluent_kafka as ck
from common import (
    DEADLINE,
    consumer,
    error_of,
    main,
    name,
    read_all,
    send,
    settings,
    take,
    topic,
    until,
    values,
)
from confluent_kafka import KafkaError
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AdminClient,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

ADMIN = AdminClient(settings())


def one(futures):
    [future] = futures.values()
    return future.result()


def underpin(*words):
    return subprocess.check_output([os.environ["UNDERPIN_BIN"], *words], text=True)


def test_acls_and_credentials_are_the_rules_and_passwords_of_users():
    orders, info = topic(), ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 8192)
    underpin("user", "set", "ann", "on", ">old", "%S~topics:manage:shop-*")
    write = AclBinding("topic", orders, "literal", "User:ann", "*", "write", "allow")
    one(ADMIN.create_acls([write]))
    assert f"%S~topics:write:{orders}" in underpin("user", "show", "ann")
    one(ADMIN.alter_user_scram_credentials([UserScramCredentialUpsertion("ann", info, b"new")]))

    def sending(mechanism, password):
        errors, login = [], {"sasl_username": "ann", "sasl_password": password, "log_level": 0}
        login |= {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": mechanism}
        producer = ck.Producer(settings(error_cb=errors.append, **login))
        producer.produce(orders, b"x", on_delivery=lambda error, _: errors.append(error))
        until("an answer", lambda: producer.poll(0.02) is not None and errors)
        producer.purge()
        return errors[0] and errors[0].code()

    assert [sending(mechanism, "new") for mechanism in ("SCRAM-SHA-512", "PLAIN")] == [None, None]
    for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"):
        assert sending(mechanism, "old") == KafkaError._AUTHENTICATION

    def of_ann(operation):
        return AclBindingFilter("any", None, "any", "User:ann", None, operation, "any")

    assert len(ADMIN.describe_acls(of_ann("any")).result()) == 6
    [partial] = one(ADMIN.delete_acls([of_ann("delete")]))
    assert "%S~topics:manage:shop-*" in underpin("user", "show", "ann"), partial
    assert write in one(ADMIN.delete_acls([of_ann("any")]))
    assert "%S~" not in underpin("user", "show", "ann")


def test_an_idempotent_producer_outlives_its_topic():
    orders = topic()
    producer = ck.Producer(settings(enable_idempotence=True, allow_auto_create_topics=False))
    send(producer, orders, [b"old"])
    one(ADMIN.delete_topics([orders]))
    one(ADMIN.create_topics([NewTopic(orders, 1)]))
    for value in (b"a", b"b"):
        assert send(producer, orders, [value])[0][0] is None
    assert values(read_all(orders)) == [b"a", b"b"]


def test_a_transactional_producer_outlives_its_topic():
    orders = topic()
    producer = ck.Producer(settings(transactional_id=name("txn"), allow_auto_create_topics=False))
    producer.init_transactions(DEADLINE)
    for value in (b"old", b"a", b"b"):
        producer.begin_transaction()
        assert send(producer, orders, [value])[0][0] is None
        producer.commit_transaction(DEADLINE)
        if value == b"old":
            one(ADMIN.delete_topics([orders]))
            one(ADMIN.create_topics([NewTopic(orders, 1)]))
    assert values(read_all(orders)) == [b"a", b"b"]


def test_more_replicas_than_brokers_are_refused():
    refused = ADMIN.create_topics([NewTopic("three", 1, 3)])
    assert error_of(lambda: one(refused)) == KafkaError.INVALID_REPLICATION_FACTOR


def test_a_group_changes_its_protocol_in_a_rolling_restart():
    orders, group, members = topic(4), name("group"), []
    classic = {"heartbeat_interval_ms": 100}

    def is_even():
        assert not [message for member in members if (message := member.poll(0.01))]
        owned = [[one.partition for one in member.assignment()] for member in members]
        is_whole = sorted(sum(owned, [])) == [0, 1, 2, 3]
        return is_whole and {len(own) for own in owned} == {4 // len(members)}

    for options in [classic] * 2 + [{"group_protocol": "consumer"}] * 2 + [classic] * 2:
        if len(members) == 2:
            members.pop(0).close()
        members.append(consumer(group, fetch_wait_max_ms=50, **options))
        members[-1].subscribe([orders])
        until("an even assignment", is_even)
    for member in members:
        member.close()


def test_group_show_says_which_client_has_each_partition():
    orders = topic(2)
    for protocol in ["classic", "consumer"]:
        group = name(protocol)
        readers = {it: consumer(group, group_protocol=protocol, client_id=it) for it in "ab"}
        for reader in readers.values():
            reader.subscribe([orders])

        def have_one_each(readers=readers):
            for reader in readers.values():
                reader.poll(0.05)
            return all(len(reader.assignment()) == 1 for reader in readers.values())

        until("an assignment", have_one_each)
        owners = sorted((it.assignment()[0].partition, id) for id, it in readers.items())
        rows = [line.split() for line in underpin("group", "show", group).splitlines()[3:]]
        assert [(int(row[1]), row[5]) for row in rows] == owners
        assert {row[6] for row in rows} == {"127.0.0.1"}
        for reader in readers.values():
            reader.close()


def test_a_consumer_that_is_stuck_at_its_first_record_is_behind():
    orders, producer = topic(2), ck.Producer(settings())
    send(producer, orders, [b"a", b"b"], partition=0)
    send(producer, orders, [b"c", b"d", b"e"], partition=1)

    def lags(group):
        shown = json.loads(underpin("group", "show", group, "--json"))
        return shown["lag"], [(it["offset"], it["lag"]) for it in shown["offsets"]]

    for protocol in ["classic", "consumer"]:
        group = name(protocol)
        reader = consumer(group, group_protocol=protocol, enable_auto_commit=False)
        reader.subscribe([orders])
        take(reader, 1)
        assert lags(group) == (5, [(None, 2), (None, 3)])
        reader.close()
        assert lags(group) == (5, [(None, 2), (None, 3)])
        underpin("group", "reset", group, orders, "--partition", "0", "--to", "latest")
        assert lags(group) == (3, [(2, 0), (None, 3)])


main(globals())
