"""min.insync.replicas=2 in a cluster whose number of nodes is the argument."""

import sys

import confluent_kafka as ck
from common import send, settings, topic

orders = topic(min_insync_replicas="2")
for acks in ["all", "1"]:
    [(error, _)] = send(ck.Producer(settings(acks=acks, retries=0)), orders, [b"tea"])
    is_refused = (sys.argv[1], acks) == ("2", "all")
    assert (error and error.code()) == (ck.KafkaError.NOT_ENOUGH_REPLICAS if is_refused else None)
