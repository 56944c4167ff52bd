"""What the tests ask of a cluster, with MySQL's and Kafka's own clients."""

import json

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from servers import until


def create_topic(cluster, name, partitions=1, **config):
    config = {key.replace("_", "."): str(value) for key, value in config.items()}
    body = {"name": name, "partitions": partitions, "config": config}
    status, _, answer = cluster.http("POST", "/v1/topics", body)
    assert status < 300, answer


def consumer(cluster, group="reader", **more):
    settings = {"bootstrap.servers": cluster.addresses("kafka"), "group.id": group, "log_level": 0}
    return Consumer(settings | {"enable.auto.commit": False, "fetch.wait.max.ms": 20} | more)


def read_all(cluster, topic):
    """The messages that a Kafka consumer gets before it reaches the ends of the partitions."""
    reader = consumer(cluster, **{"enable.partition.eof": True})
    count = json.loads(cluster.http("GET", f"/v1/topics/{topic}")[2])["partitions"]
    reader.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(count)])
    messages, ended = [], set()

    def has_all():
        for message in reader.consume(10_000, 0.05):
            if not message.error():
                messages.append(message)
            elif message.error().code() == KafkaError._PARTITION_EOF:
                ended.add(message.partition())
        return len(ended) == count

    until(f"the end of {topic}", has_all, pause=0)
    reader.close()
    return messages


def committed(cluster, group, topic, partitions):
    """The offsets that Kafka's clients see."""
    reader = consumer(cluster, group)
    found = reader.committed([TopicPartition(topic, index) for index in range(partitions)], 60)
    reader.close()
    return [it.offset for it in found]
