"""A topic's quota. The user `tenant` may do everything with the topics named topic-*."""

import json
import os
import subprocess

import confluent_kafka as ck
import requests
from common import error_of, main, produce, read_all, send, settings, topic, until
from confluent_kafka import KafkaError
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)

ADMIN, LARGE = AdminClient(settings()), bytes(200_000)


def underpin(*words):
    command = [os.environ["UNDERPIN_BIN"], "topic", *words]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def one(futures):
    return next(iter(futures.values())).result()


def configure(admin, name, key, value):
    change = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource("topic", name, incremental_configs=[change])
    one(admin.incremental_alter_configs([resource]))


def test_a_full_topic_refuses_records_until_there_is_room():
    orders, producer = topic(quota_bytes="500000"), ck.Producer(settings(enable_idempotence=True))

    def error():
        [(error, _)] = send(producer, orders, [LARGE])
        return error and error.code()

    assert [error(), error(), error()] == [None, None, KafkaError.POLICY_VIOLATION]
    quota = json.loads(underpin("quota", orders, "--json").stdout)
    assert quota["bytes"] == 500_000 and 400_000 < quota["used_bytes"] < 401_000
    url = f"{os.environ['UNDERPIN_HTTP']}/v1/topics/{orders}"
    for answer in [
        requests.post(f"{url}/records", json={"records": [{"value": "x" * 200_000}]}),
        requests.post(f"{url}/outbox", LARGE, headers={"underpin-message-id": "1"}),
    ]:
        assert answer.status_code == 403 and "quota" in answer.text, answer.text
    assert len(read_all(orders)) == 2

    one(ADMIN.delete_records([ck.TopicPartition(orders, 0, 1)]))
    until("room", lambda: not error(), pause=0.3)
    assert error() == KafkaError.POLICY_VIOLATION
    assert underpin("quota", orders, "none").stdout == f"{orders} has no quota\n"
    until("the change", lambda: not error(), pause=0.3)
    assert len(read_all(orders)) == 3


def test_delayed_records_count_while_they_wait():
    later, wait = topic(message_type="delay", quota_bytes="300000"), {"underpin-delay-ms": "900000"}
    produce(later, [LARGE], headers=wait)
    compressing = ck.Producer(settings(compression_type="gzip"))
    [(error, _)] = send(compressing, later, [LARGE], headers=wait)
    assert error.code() == KafkaError.POLICY_VIOLATION


def test_only_an_administrator_changes_a_quota():
    login = {"sasl_mechanism": "PLAIN", "sasl_username": "tenant", "sasl_password": "secret"}
    orders, tenant = topic(), AdminClient(settings(security_protocol="SASL_PLAINTEXT", **login))
    configure(ADMIN, orders, "quota.bytes", "1000")
    configure(tenant, orders, "retention.ms", "60000")
    for change in [
        lambda: configure(tenant, orders, "quota.bytes", "-1"),
        lambda: one(tenant.alter_configs([ConfigResource("topic", orders, {"segment.ms": "9"})])),
        lambda: one(tenant.create_topics([NewTopic("topic-new", 1, config={"quota.bytes": "1"})])),
    ]:
        assert error_of(change) == KafkaError.TOPIC_AUTHORIZATION_FAILED
    url, body = f"{os.environ['UNDERPIN_HTTP']}/v1/topics/{orders}", {"quota.bytes": None}
    answer = requests.patch(url, json={"config": body}, auth=("tenant", "secret"))
    assert answer.status_code == 403 and "topics:quota:*" in answer.text, answer.text
    described = one(tenant.describe_configs([ConfigResource("topic", orders)]))
    assert described["quota.bytes"].value == "1000"


main(globals())
