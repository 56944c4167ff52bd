"""A reset brings back what the fixtures of wider scopes have made, as stock clients see it."""

import os
import subprocess

import boto3
import pymysql
import pytest
import redis
from confluent_kafka import Consumer, Producer, TopicPartition
from kazoo.client import KazooClient


def underpin(*words):
    done = subprocess.run([os.environ["UNDERPIN_BIN"], *words], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_tables_rows_and_programs(underpin_cluster, sql):
    sql(
        "CREATE TABLE `a ``b` (id INT AUTO_INCREMENT PRIMARY KEY, f FLOAT, b BLOB, j JSON,"
        " twice DOUBLE AS (f * 2), at TIMESTAMP(6) DEFAULT NOW(6), e ENUM('x', 'y'), n BIT(3))",
        "CREATE TABLE child (id INT AUTO_INCREMENT PRIMARY KEY, parent INT,"
        " FOREIGN KEY (parent) REFERENCES `a ``b` (id))",
        "CREATE TABLE log (line TEXT)",
        "INSERT INTO `a ``b` (f, b, j, e, n) VALUES (1.2345678, x'ff00', '{\"é\": 1}', 'y', 5)",
        "CREATE TRIGGER noted AFTER INSERT ON `a ``b` FOR EACH ROW"
        " BEGIN INSERT INTO log VALUES ('a;b'); END",
        "CREATE VIEW z AS SELECT id FROM child",
        "CREATE VIEW y AS SELECT id FROM z",
        "CREATE PROCEDURE p() SELECT 1",
        "CREATE EVENT e ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO SELECT 1",
    )
    underpin_cluster.checkpoint()
    before = sql("SELECT *, f + 0e0 FROM `a ``b`")
    for _ in range(2):
        sql("INSERT INTO `a ``b` (f) VALUES (2)", "INSERT INTO child (parent) VALUES (2)")
        assert sql("SELECT * FROM child, log") == ((1, 2, "a;b"),)
        with pytest.raises(pymysql.IntegrityError):
            sql("INSERT INTO child (parent) VALUES (9)")
        sql("UPDATE `a ``b` SET f = 0", "ALTER TABLE log ADD more INT", "DROP VIEW y, z")
        sql("CREATE DATABASE other", "CREATE TABLE other.t (id INT)", "CREATE TABLE t (id INT)")
        sql("DROP PROCEDURE p", "DROP EVENT e", "CREATE FUNCTION f() RETURNS INT NO SQL RETURN 1")
        sql("CREATE USER ann IDENTIFIED BY 'secret'")
        underpin_cluster.reset()
        assert sql("SELECT *, f + 0e0 FROM `a ``b`") == before
        assert sql("SELECT * FROM log") == sql("SELECT * FROM y") == ()
    sql("DROP DATABASE dev")
    underpin_cluster.reset()
    assert sql("USE dev", "SELECT *, f + 0e0 FROM `a ``b`") == before


@pytest.mark.parametrize("statement", ["INSERT INTO locked VALUES (1)", "SELECT * FROM locked"])
def test_an_open_transaction_is_ended(underpin_cluster, sql, connect, statement):
    sql("CREATE TABLE IF NOT EXISTS locked (id INT PRIMARY KEY)")
    underpin_cluster.checkpoint()
    forgotten = connect(underpin_cluster.nodes[2].environment)
    forgotten.cursor().execute(statement)
    sql("INSERT INTO locked VALUES (2)")
    with pytest.warns(UserWarning, match="left open"):
        underpin_cluster.reset()
    assert sql("INSERT INTO locked VALUES (1)", "SELECT * FROM locked") == ((1,),)


def test_keys_and_buckets(underpin_cluster):
    underpin("bucket", "create", "kept", "--shards", "2")
    underpin("bucket", "create", "carts", "--leaderless")
    underpin("kv", "put", "--bucket", "kept", "k", "seed")
    first, third = (redis.Redis.from_url(os.environ["REDIS_URL"], db=db) for db in (0, 3))
    first.mset({f"k{n}": n for n in range(1500)})
    third.hset(b"\xff", "a", b"\x00\xfe")
    third.expire(b"\xff", 1000)
    underpin_cluster.checkpoint()
    first.mset({"k7": "changed", "new": 1})
    third.flushdb()
    underpin("kv", "put", "--bucket", "kept", "k", "changed")
    underpin("bucket", "create", "new")
    underpin_cluster.reset()
    assert (first.dbsize(), first.get("k7"), first.ttl("k7")) == (1500, b"7", -1)
    assert third.hgetall(b"\xff") == {b"a": b"\x00\xfe"} and third.ttl(b"\xff") > 0
    assert underpin("kv", "get", "--bucket", "kept", "k").strip() == "seed"
    assert "new" not in underpin("bucket", "list").split()
    for bucket in ("kept", "carts"):
        underpin("bucket", "drop", bucket)
    first.flushall()
    underpin_cluster.checkpoint()


def test_znodes(underpin_cluster):
    tree = KazooClient(os.environ["UNDERPIN_ZOOKEEPER"])
    tree.start(timeout=60)
    tree.create("/app/config", b"\xff", makepath=True)
    tree.create("/app/gone", b"seed")
    underpin_cluster.checkpoint()
    tree.set("/app/config", b"changed")
    tree.delete("/app/gone")
    tree.create("/new/below", makepath=True)
    tree.create("/app/member", ephemeral=True)
    underpin_cluster.reset()
    tree.sync("/")
    assert tree.exists("/new") is None
    assert [tree.get(f"/app/{it}")[0] for it in ("config", "gone", "member")] == [
        b"\xff",
        b"seed",
        b"",
    ]
    tree.stop()


def test_objects(underpin_cluster):
    s3, odd = boto3.client("s3"), "a b+c%/../é&<"
    for bucket in ("plain", "versioned"):
        s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket="versioned", VersioningConfiguration={"Status": "Enabled"})
    for bucket in ("plain", "versioned"):
        s3.put_object(Bucket=bucket, Key=odd, Body=b"seed", ContentType="a/b", Metadata={"m": "1"})
    underpin_cluster.checkpoint()
    for _ in range(2):
        s3.create_bucket(Bucket="new")
        for bucket in ("plain", "versioned", "new"):
            s3.put_object(Bucket=bucket, Key=odd, Body=b"changed")
            s3.put_object(Bucket=bucket, Key="more", Body=b"")
            s3.create_multipart_upload(Bucket=bucket, Key=odd)
        s3.delete_object(Bucket="versioned", Key=odd)
        underpin_cluster.reset()
        assert [it["Name"] for it in s3.list_buckets()["Buckets"]] == ["plain", "versioned"]
        for bucket in ("plain", "versioned"):
            assert [it["Key"] for it in s3.list_object_versions(Bucket=bucket)["Versions"]] == [odd]
            assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)
            found = s3.get_object(Bucket=bucket, Key=odd)
            assert found["Body"].read() == b"seed"
            assert (found["ContentType"], found["Metadata"]) == ("a/b", {"m": "1"})


def test_topics_and_groups(underpin_cluster, sql):
    brokers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    underpin("topic", "create", "seeded", "--config", "cleanup.policy=compact")
    underpin("topic", "create", "emp.ty", "--partitions", "3")
    underpin("topic", "create", "deleted")
    sql("INSERT INTO underpin_topics.seeded (_key, _value) VALUES ('k', x'ff')")
    sql("INSERT INTO underpin_groups.offsets VALUES ('kept', 'seeded', 0, 0)")
    underpin_cluster.checkpoint()
    producer = Producer({**brokers, "enable.idempotence": True})
    for _ in range(2):
        producer.produce("seeded", b"changed", b"k")
        assert producer.flush(60) == 0
        assert (
            sql("SELECT _value FROM underpin_topics.seeded ORDER BY _offset DESC")[0][0]
            == b"changed"
        )
        consumer = Consumer({**brokers, "group.id": "readers"})
        consumer.commit(offsets=[TopicPartition("emp.ty", 0, 0)], asynchronous=False)
        consumer.close()
        underpin("topic", "create", "new")
        underpin("topic", "delete", "deleted")
        sql("UPDATE underpin_groups.offsets SET next_offset = 1")
        sql("INSERT INTO underpin_topics.`emp.ty` (_key) VALUES ('a'), ('b'), ('c')")
        underpin_cluster.reset()
        assert sql("SHOW TABLES FROM underpin_topics") == (("deleted",), ("emp.ty",), ("seeded",))
        assert sql("SELECT _key, _value FROM underpin_topics.seeded") == ((b"k", b"\xff"),)
        assert sql("SELECT * FROM underpin_topics.`emp.ty`") == ()
        assert sql("SELECT * FROM underpin_groups.offsets") == (("kept", "seeded", 0, 0),)
        assert "readers" not in underpin("group", "list")
