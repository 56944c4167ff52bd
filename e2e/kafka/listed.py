"""Prints the brokers in one answer to Metadata, in the order of their ids."""

from common import DEADLINE, settings
from confluent_kafka.admin import AdminClient

brokers = AdminClient(settings(log_level=0)).list_topics(timeout=DEADLINE).brokers
print(",".join(f"{broker.host}:{broker.port}" for _, broker in sorted(brokers.items())))
