"""A listener that is open to anyone as the user `apps`, who may use the topics named apps-*.

Logins are required otherwise, and the user `shop` may use those named shop-*.
"""

import confluent_kafka as ck
from common import error_of, send, settings
from confluent_kafka.admin import AdminClient, ScramCredentialInfo, ScramMechanism
from confluent_kafka.admin import UserScramCredentialUpsertion as Upsertion

DENIED = ck.KafkaError.TOPIC_AUTHORIZATION_FAILED
SHOP = {
    "security_protocol": "SASL_PLAINTEXT",
    "sasl_mechanism": "SCRAM-SHA-256",
    "sasl_username": "shop",
    "sasl_password": "secret",
}

for login, own, other in [({}, "apps-a", "shop-a"), (SHOP, "shop-a", "apps-a")]:
    producer = ck.Producer(settings(**login))
    assert send(producer, own, [b"x"])[0][0] is None
    assert send(producer, other, [b"x"])[0][0].code() == DENIED

admin = AdminClient(settings())
takeover = Upsertion("shop", ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096), b"mine")
refused = admin.alter_user_scram_credentials([takeover])["shop"]
assert error_of(refused.result) == ck.KafkaError.CLUSTER_AUTHORIZATION_FAILED
