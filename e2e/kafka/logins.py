"""SASL, TLS and permissions. The user `shop` may use the topics and groups named shop-*.

The first argument is the address of the listener with TLS, and the second the authority's file.
"""

import subprocess
import sys

import confluent_kafka as ck
import kafka
from common import BROKERS, DEADLINE, consumer, error_of, send, settings, take, until
from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient, NewTopic

TLS_BROKER, AUTHORITY = sys.argv[1:]
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]


def login(mechanism="PLAIN", password="secret"):
    return {
        "security_protocol": "SASL_PLAINTEXT",
        "sasl_mechanism": mechanism,
        "sasl_username": "shop",
        "sasl_password": password,
    }


for mechanism in MECHANISMS:
    assert (
        send(ck.Producer(settings(**login(mechanism))), "shop-orders", [b"librdkafka"])[0][0]
        is None
    )
    options = {
        "sasl_plain_username": "shop",
        "sasl_plain_password": "secret",
        "sasl_mechanism": mechanism,
    }
    producer = kafka.KafkaProducer(
        bootstrap_servers=BROKERS, security_protocol="SASL_PLAINTEXT", **options
    )
    producer.send("shop-orders", b"kafka-python").get(DEADLINE)
    producer.close()
    flags = [f"-X{key}={value}" for key, value in settings(**login(mechanism)).items()]
    subprocess.run(
        ["kcat", "-P", "-t", "shop-orders", *flags], input=b"kcat\n", check=True, timeout=DEADLINE
    )

    errors = []
    wrong = ck.Producer(settings(error_cb=errors.append, log_level=0, **login(mechanism, "wrong")))
    until("the refusal", lambda wrong=wrong, errors=errors: wrong.poll(0.02) is not None and errors)
    assert errors[0].code() == KafkaError._AUTHENTICATION and "login" in errors[0].str(), errors

secure = {
    "bootstrap_servers": TLS_BROKER,
    "ssl_ca_location": AUTHORITY,
    "security_protocol": "SASL_SSL",
}
reader = consumer("shop-billing", **login("SCRAM-SHA-512") | secure)
reader.subscribe(["shop-orders"])
assert len(take(reader, 9)) == 9
assert [f"{b.host}:{b.port}" for b in reader.list_topics().brokers.values()] == [TLS_BROKER]
reader.close()

producer, admin = ck.Producer(settings(**login())), AdminClient(settings(**login()))
assert send(producer, "bank-orders", [b"x"])[0][0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
refused = admin.create_topics([NewTopic("shop-new", 1)])["shop-new"]
assert error_of(refused.result) == KafkaError.TOPIC_AUTHORIZATION_FAILED
assert "%S~topics:manage:shop-new" in str(refused.exception())
stranger = consumer("bank-billing", **login())
stranger.subscribe(["shop-orders"])
assert (
    until("the refusal", lambda: [m for m in stranger.consume(1, 0.1)])[0].error().code()
    == KafkaError.GROUP_AUTHORIZATION_FAILED
)
transactional = ck.Producer(settings(transactional_id="shop-1", log_level=0, **login()))
assert error_of(transactional.init_transactions) == KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
