"""The settings of a cluster: their views, and that they outlast kills, restores and upgrades."""

import json
import socket

import pymysql
import pytest
import redis
from confluent_kafka import KafkaException
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)
from servers import DEADLINE, Cluster, underpin, until
from test_standby import archiver, await_new_point, follower, problems

RETENTION = "sql.binlog_retention_hours"
EVENTS = "notify-keyspace-events"


def values(cluster, name):
    """Each value of a setting with its origin, and the nodes that have it."""
    said = cluster.run("config", "get", name, "--json")
    [setting] = json.loads(said)["settings"]
    return {(it["value"], it["origin"]): it["nodes"] for it in setting["values"]}


def binlog_seconds(cluster, node=0):
    with cluster.mysql(node) as connection, connection.cursor() as cursor:
        cursor.execute("SELECT @@binlog_expire_logs_seconds")
        return cursor.fetchone()[0]


def assert_publishes_expiry(cluster, node=0):
    keys = cluster.redis(node=node)
    assert keys.config_get(EVENTS) == {EVENTS: "xE"}
    with keys.pubsub() as subscriber:
        subscriber.subscribe("__keyevent@0__:expired")
        assert subscriber.get_message(timeout=DEADLINE)["type"] == "subscribe"
        keys.set("brief", 1, px=1)
        assert subscriber.get_message(timeout=DEADLINE)["data"] == b"brief"


def admin(cluster):
    return AdminClient({"bootstrap.servers": cluster.addresses("kafka"), "log_level": 0})


def alter_broker(client, name, value):
    operation = AlterConfigOpType.DELETE if value is None else AlterConfigOpType.SET
    entry = ConfigEntry(name, value, incremental_operation=operation)
    resource = ConfigResource("broker", "1", incremental_configs=[entry])
    client.incremental_alter_configs([resource])[resource].result(DEADLINE)


def described(client, kind, name, key):
    resource = ConfigResource(kind, name)
    return client.describe_configs([resource])[resource].result(DEADLINE)[key].value


def is_listening(cluster, listener, node):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", cluster.port(listener, node))) == 0


def test_a_setting_holds_on_all_nodes_after_kills_and_without_a_quorum(tmp_path):
    with Cluster(tmp_path, nodes=3) as cluster:
        cluster.processes[2].kill()
        with (cluster.folder / "2" / "underpin.toml").open("a") as file:
            file.write("[sql]\nbinlog_retention_hours = 1\n")
        cluster.start(2)
        difference = f"differ in {RETENTION}: 168 on n1, n2; 1 on n3"
        until("the difference", lambda: difference in problems(cluster))
        assert values(cluster, RETENTION) == {(168, "default"): [1, 2], (1, "file"): [3]}

        cluster.run("config", "set", RETENTION, 24)
        assert [binlog_seconds(cluster, node) for node in range(3)] == [24 * 3600] * 3
        assert "differ" not in problems(cluster)

        # The node's first answer has the value that it has missed.
        cluster.processes[2].kill()
        cluster.redis().config_set(EVENTS, "Ex")
        cluster.run("config", "set", RETENTION, 48)
        cluster.start(2)
        until("the node's port", lambda: is_listening(cluster, "mysql", 2))
        assert binlog_seconds(cluster, 2) == 48 * 3600

        for process in cluster.processes.values():
            process.kill()
        cluster.start(0)
        until("the node's port", lambda: is_listening(cluster, "resp", 0))
        flags = ["--endpoint", cluster.address("resp"), f"--timeout={DEADLINE}s"]
        alone = underpin("config", "get", RETENTION, *flags)
        assert " 48 " in alone and "out of reach" in alone

        cluster.start(1)
        cluster.start(2, f"--set={RETENTION}=2")
        cluster.await_nodes()
        assert_publishes_expiry(cluster, node=1)
        expected = {(48, "cluster"): [1, 2], (2, "flag"): [3]}
        until("all answers", lambda: values(cluster, RETENTION) == expected)
        cluster.run("config", "reset", RETENTION)
        assert binlog_seconds(cluster, 1) == 168 * 3600


def test_the_protocols_are_views_of_one_store(tmp_path):
    settings = '[auth]\nzookeeper_super = "super:sesame"\n[audit]\nfile = "audit.log"\n'
    settings += '[sql]\nfence_command = ["fence", "--password=sesame"]\n'
    with Cluster(tmp_path, settings=settings) as cluster:
        cluster.sql("SET GLOBAL binlog_expire_logs_seconds = 7000")
        assert values(cluster, RETENTION) == {(2, "cluster"): [1]}
        cluster.sql("SET GLOBAL binlog_expire_logs_seconds = 0")
        assert values(cluster, RETENTION) == {(87600, "cluster"): [1]}, "0 is for ever in MySQL"
        cluster.run("config", "set", RETENTION, "0")
        assert binlog_seconds(cluster) == 1, "MySQL's 0 would mean that nothing expires"
        cluster.sql("SET GLOBAL binlog_expire_logs_seconds = DEFAULT")
        assert values(cluster, RETENTION) == {(168, "default"): [1]}
        cluster.redis().config_set("timeout", 600)
        assert values(cluster, "limits.timeout_s") == {(600, "cluster"): [1]}
        cluster.run("config", "set", "limits.value_bytes_max", "64KiB")
        with pytest.raises(redis.ResponseError, match="65536"):
            cluster.redis().set("large", bytes(100_000))

        kafka = admin(cluster)
        own = NewTopic("own", config={"retention.ms": "3600000"})
        for created in kafka.create_topics([NewTopic("old"), own]).values():
            created.result(DEADLINE)
        alter_broker(kafka, "log.retention.ms", "-1")
        alter_broker(kafka, "num.partitions", "2")
        kafka.create_topics([NewTopic("new")])["new"].result(DEADLINE)
        assert len(kafka.list_topics("new", DEADLINE).topics["new"].partitions) == 2
        retentions = [described(kafka, "topic", it, "retention.ms") for it in ["old", "new", "own"]]
        assert retentions == ["-1", "-1", "3600000"]
        assert described(kafka, "broker", "1", "log.retention.hours") == "-1"
        cluster.run("config", "reset", "topics.retention_ms")
        until("the default", lambda: described(kafka, "topic", "old", "retention.ms") != "-1")

        assert "not between 0 and 87600" in cluster.run("config", "set", RETENTION, 90000, code=2)
        with pytest.raises(pymysql.MySQLError, match="between 0 and 315360000"):
            cluster.sql("SET GLOBAL binlog_expire_logs_seconds = 999999999")
        with pytest.raises(KafkaException, match="not between 1 and 4096"):
            alter_broker(kafka, "num.partitions", "0")
        assert "`node.data` belongs to" in cluster.run("config", "set", "node.data", "x", code=2)
        with pytest.raises(pymysql.MySQLError, match="`limits.connections_max` belongs to"):
            cluster.sql("SET GLOBAL max_connections = 5")
        with pytest.raises(redis.ResponseError, match="`limits.connections_max` belongs to"):
            cluster.redis().config_set("maxclients", 5)

        file = tmp_path / "settings.toml"
        file.write_text('[settings.sql]\nquery_memory = "64 MiB"\n')
        assert "+ query_memory = 67108864" in cluster.run("apply", file)
        assert "nothing to do" in cluster.run("apply", file)
        assert "[settings.sql]\nquery_memory = 67108864" in cluster.run("apply", "--print")

        everything = cluster.run("config", "get", "--all")
        assert "auth.zookeeper_super" in everything and "sesame" not in everything
        rules = ["on", ">pw", "~*", "+@all", "-@admin"]
        cluster.redis().execute_command("ACL", "SETUSER", "ann", *rules)
        as_ann = {"env": {"UNDERPIN_PASSWORD": "pw"}, "code": 4}
        cluster.run("config", "set", RETENTION, 1, "--user=ann", **as_ann)
        audit = cluster.folder / "0" / "audit.log"

        def has_line(*words):
            return any(all(it in line for it in words) for line in audit.read_text().splitlines())

        until("the refusal's line", lambda: has_line('"ann"', "change-setting", "false"))
        for name in [RETENTION, "kafka.partitions", "sql.query_memory"]:
            assert has_line("change-setting", name)
        assert has_line("config|set", "timeout")


def test_settings_outlast_a_restore_and_a_promotion_and_weaken_nothing(tmp_path):
    archive, backup = tmp_path / "archive", tmp_path / "backup"
    with Cluster(tmp_path) as primary, Cluster(tmp_path) as restored, Cluster(tmp_path) as standby:
        primary.redis().config_set(EVENTS, "Ex")
        for name, value in [
            (RETENTION, 24),
            ("auth.metrics", "open"),
            ("auth.session_s", 60),
            ("files.disk_encryption", "aes256"),
        ]:
            primary.run("config", "set", name, value)
        primary.run("backup", backup)
        restored.run("restore", backup)
        with archiver(primary, archive), follower(standby, archive) as following:
            await_new_point(archive, following)
            assert "is a standby" in standby.run("config", "set", RETENTION, 1, code=5)
        standby.run("standby", "promote", archive, "--primary-is-lost")
        for cluster in [restored, standby]:
            assert binlog_seconds(cluster) == 24 * 3600
            assert_publishes_expiry(cluster)
            assert values(cluster, "auth.metrics") == {("login", "default"): [1]}
            assert "less strict" in cluster.run("config", "get", "auth.metrics")
            assert values(cluster, "auth.session_s") == {(60, "cluster"): [1]}
            assert values(cluster, "files.disk_encryption") == {("none", "default"): [1]}


def test_nothing_is_stored_before_an_upgrade_is_finalized(tmp_path):
    with Cluster(tmp_path, settings='[upgrade]\nfinalize = "manual"\n') as cluster:
        assert "upgrade finalize" in cluster.run("config", "set", RETENTION, 1, code=5)
        cluster.redis().config_set(EVENTS, "Ex")
        assert_publishes_expiry(cluster)
        name = "redis.notify_keyspace_events"
        assert values(cluster, name) == {("", "default"): [1]}
        cluster.run("upgrade", "finalize")
        until("the stored value", lambda: values(cluster, name) == {("xE", "cluster"): [1]})
        cluster.restart()
        cluster.await_nodes()
        assert_publishes_expiry(cluster)
