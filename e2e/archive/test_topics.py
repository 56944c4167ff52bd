"""Topics keep their replicas, their groups, and what a restore has brought."""

import http.client
import signal
import socket
import struct
import time

import confluent_kafka as ck
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, NewTopic
from servers import DEADLINE, Cluster, until
from workload import kafka


def test_fewer_replicas_need_a_yes_and_spare_a_topic_with_a_requested_factor(tmp_path):
    with Cluster(tmp_path, nodes=3) as cluster:
        admin = AdminClient(kafka(cluster))
        for created in admin.create_topics([NewTopic("asked", 1, 3), NewTopic("any", 1)]).values():
            created.result(DEADLINE)
        # This request returns all settings that it does not name to their defaults.
        resource = ConfigResource("topic", "asked", {"retention.ms": "1000000"})
        admin.alter_configs([resource])[resource].result(DEADLINE)
        cluster.run("bucket", "create", "orders", "--shards=1", "--replicas=5")
        before = cluster.run("replicas")
        for words in ["1", "4 --bucket orders", "default --bucket orders", "1 --bucket _topics"]:
            assert f"replicas {words} --yes" in cluster.run("replicas", *words.split(), code=2)
        assert cluster.run("replicas") == before
        cluster.run("replicas", "1", "--yes")

        def replicas(name):
            return len(admin.list_topics(name, DEADLINE).topics[name].partitions[0].replicas)

        until("the lower number", lambda: replicas("any") == 1)
        assert replicas("asked") == 3
        factor = admin.describe_configs([resource])[resource].result(DEADLINE)["replication.factor"]
        assert (factor.value, factor.source) == ("3", ConfigSource.DEFAULT_CONFIG.value)
        cluster.run("replicas", "default")


def test_an_import_that_may_not_see_all_groups_does_not_let_clients_switch(tmp_path):
    with Cluster(tmp_path) as source, Cluster(tmp_path) as target:
        source.run("topic", "create", "orders", "--partitions=1")
        source.run("topic", "produce", "orders", "first")
        consumer = ck.Consumer(kafka(source, group_id="billing"))
        consumer.commit(offsets=[ck.TopicPartition("orders", 0, 1)], asynchronous=False)
        consumer.close()
        allow = source.redis().execute_command
        allow("ACL SETUSER mover on >secret %S~topics:read:orders %S~kafka:group-describe:shop-*")
        command = ["import", f"kafka://mover:secret@{source.address('kafka')}"]
        switch = "clients can switch"
        said = target.run(*command)
        assert "may not see all groups and topics" in said and switch not in said
        assert switch in target.run(*command, "--accept-uncertain")
        allow("ACL SETUSER mover %S~kafka:group-describe:*")
        said = target.run(*command, "--topics=orders")
        assert "groups 1" in said and switch in said


def test_a_deletion_that_waited_at_a_frozen_node_spares_the_topic_of_a_later_restore(tmp_path):
    backup, names = tmp_path / "backup", ["by-http", "by-kafka"]
    with Cluster(tmp_path, nodes=3) as cluster:
        for name in names:
            cluster.run("topic", "create", name, "--partitions=1")
            cluster.run("topic", "produce", name, "kept")
        cluster.run("backup", backup, "--without-tree")
        web = http.client.HTTPConnection(cluster.address("http", 2), timeout=DEADLINE)
        broker = socket.create_connection(("127.0.0.1", cluster.port("kafka", 2)), DEADLINE)
        frozen, cluster.flags = (
            cluster.processes[2].process,
            ["--endpoint", cluster.address("resp")],
        )
        frozen.send_signal(signal.SIGSTOP)
        web.request("DELETE", "/v1/topics/by-http")
        # DeleteTopics, version 1.
        request = struct.pack(">hhihih8si", 20, 1, 1, 0, 1, 8, b"by-kafka", 1_000)
        broker.sendall(struct.pack(">i", len(request)) + request)
        # The clients would give up now.
        time.sleep(3)
        cluster.run("topic", "delete", "by-kafka")
        cluster.run("restore", backup, "--merge", "--without-tree")
        frozen.send_signal(signal.SIGCONT)
        with broker:
            answers = web.getresponse().read(), broker.recv(1_000)
        assert [cluster.values(name) for name in names] == [["kept"], ["kept"]], answers
        until(
            "a new deletion", lambda: cluster.http("DELETE", "/v1/topics/by-http", node=2)[0] == 200
        )
