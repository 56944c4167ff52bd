"""A standby equals a fresh restore of its point, whatever has happened on the way."""

import json
import os
import random
import re
import shutil

import pytest
import redis
from servers import Cluster, points, until
from test_standby import archiver, await_new_point, follower, shards

SEED = int(os.environ.get("STANDBY_SEED", 1))
BUCKETS = [0, 1, "spread", "hashed", "carts"]


def expect(status, answer):
    assert answer[0] == status, answer


class Churn:
    """Creates, changes and deletes things of every kind."""

    def __init__(self, cluster):
        self.cluster, self.random, self.round = cluster, random.Random(SEED), 0
        cluster.run("bucket", "create", "spread", "--ordered")
        cluster.run("bucket", "create", "carts", "--leaderless")
        expect(200, cluster.s3("PUT", "files"))
        cluster.sql("CREATE DATABASE d")
        self.tree = cluster.tree()

    def step(self):
        number, cluster, choose = self.round, self.cluster, self.random.randrange
        self.round += 1
        if number % 3 == 0:
            if number > 0:
                cluster.run("bucket", "drop", "hashed")
            cluster.run("bucket", "create", "hashed", "--shards=2")
            cluster.redis(1).flushdb()
        for bucket in BUCKETS:
            keys = cluster.redis(bucket).pipeline(transaction=False)
            for _ in range(40):
                keys.set(choose(100), number).delete(choose(100))
            keys.sadd("set", number).srem("set", number - 2).execute()
        keys = cluster.redis()
        keys.hset("large", mapping={choose(9_000): "x" * 200 for _ in range(2_000)})
        keys.hdel("large", *range(number * 50, number * 50 + 50))
        keys.set(f"expires:{number}", "", ex=3_600)
        assert keys.persist(f"expires:{number - 1}") == (number > 0)

        rows = ",".join(f"({n}, '{'y' * 100}')" for n in range(500))
        cluster.sql(
            f"CREATE TABLE d.t{number} (id INT PRIMARY KEY, v TEXT)",
            f"INSERT INTO d.t{number} VALUES {rows}",
            f"DELETE FROM d.t{number} WHERE id % 7 = {choose(7)}",
            f"DROP TABLE IF EXISTS d.`t{number - 2}`",
        )
        if number > 0:
            cluster.sql(f"ALTER TABLE d.t{number - 1} ADD w INT DEFAULT {number}, ADD KEY (w)")

        expect(200, cluster.s3("PUT", f"files/{number}", self.random.randbytes(100_000)))
        expect(200, cluster.s3("PUT", "files/replaced", self.random.randbytes(100_000)))
        if number > 0:
            copy = {"x-amz-copy-source": f"files/{number - 1}"}
            expect(200, cluster.s3("PUT", f"files/copy-{number}", headers=copy))
            expect(204, cluster.s3("DELETE", f"files/{number - 1}"))
        if number > 2:
            expect(204, cluster.s3("DELETE", f"files/copy-{number - 2}"))

        for bucket in [b"spread", b"_chunks", b"_sql"]:
            until("the last change of shards", lambda it=bucket: self.change_shards(it, number))

        if number % 2 == 0 and number > 0:
            expect(200, cluster.http("DELETE", "/v1/topics/again"))
        for topic, is_new in [("again", number % 2 == 0), ("kept", number == 0)]:
            if is_new:
                expect(200, cluster.http("POST", "/v1/topics", {"name": topic, "partitions": 2}))
            records = [{"value": f"{number}-{n}", "partition": n % 2} for n in range(10)]
            expect(200, cluster.http("POST", f"/v1/topics/{topic}/records", {"records": records}))
        self.tree.create(f"/n{number}", b"data")
        if number > 1:
            self.tree.delete(f"/n{number - 2}")
        keys.execute_command("ACL", "SETUSER", f"user{number}", "~*", "+@read")
        assert keys.acl_deluser(f"user{number - 2}") == (number > 1)
        schema = {"schema": json.dumps({"type": "fixed", "name": "f", "size": number + 1})}
        expect(200, cluster.http("POST", f"/subjects/s{number}/versions", schema))

    def change_shards(self, bucket, number):
        """Begins to split or merge the last shard, unless an earlier change is under way."""
        keys = self.cluster.redis()
        last = max(shards(keys, bucket), key=lambda it: it[b"from"])
        split = ["SPLIT", last[b"shard"], last[b"from"] + b"5"]
        try:
            words = ["MERGE", last[b"shard"]] if number % 3 == 2 else split
            return keys.execute_command("UNDERPIN.SHARD", *words)
        except redis.ResponseError as refusal:
            assert re.search("being (split|merged)|no shard with that number", str(refusal))
            return False


def contents(cluster):
    found = {}
    for bucket in BUCKETS:
        keys = cluster.redis(bucket)
        for key in keys.keys():
            read = {b"set": keys.smembers, b"large": keys.hgetall}.get(key, keys.get)
            found[bucket, key] = read(key), bucket == 0 and keys.pexpiretime(key)
    for (table,) in cluster.sql("SHOW TABLES FROM d"):
        assert cluster.sql(f"CHECK TABLE d.{table} EXTENDED")[-1][-1] == "OK"
        found[table] = cluster.sql(f"SELECT * FROM d.{table} ORDER BY id")
    for name in re.findall(r"<Key>(.*?)</Key>", cluster.s3("GET", "files")[2].decode()):
        status, _, found["file", name] = cluster.s3("GET", f"files/{name}")
        assert status == 200
    for topic in ["again", "kept"]:
        logs = json.loads(cluster.http("GET", f"/v1/topics/{topic}")[2])["logs"]
        found[topic] = sorted(cluster.values(topic)), [(it["start"], it["end"]) for it in logs]
    tree = cluster.tree()
    found["tree"] = sorted(tree.get_children("/"))
    tree.stop()
    found["users"] = cluster.redis().acl_users()
    found["subjects"] = cluster.http("GET", "/subjects")[2]
    return found


def assert_like_a_restore(tmp_path, standby, archive):
    before = sorted(path for path in archive.rglob("*") if path.parent.name != "standbys")
    assert "opened a copy" in standby.run("standby", "promote", archive, "--drill")
    assert before == sorted(path for path in archive.rglob("*") if path.parent.name != "standbys")
    with Cluster(tmp_path) as restored:
        restored.run("archive", "restore", archive, "--time=latest")
        expected = contents(restored)
    assert ("file", "replaced") in expected and len(expected) > 100
    assert contents(standby) == expected


@pytest.mark.parametrize("rounds,nodes,kills", [(4, 1, False), (15, 3, True)], ids=["calm", "deep"])
def test_a_standby_equals_a_restore(tmp_path, rounds, nodes, kills):
    archive = tmp_path / "archive"
    with Cluster(tmp_path, nodes) as primary, Cluster(tmp_path, nodes) as standby:
        churn = Churn(primary)
        churn.step()
        running = {
            "archiver": archiver(primary, archive, "--keep=2s"),
            "follower": follower(standby, archive),
        }
        try:
            for _ in range(rounds):
                churn.step()
                victim = churn.random.choice(["archiver", "follower", "standby", "primary"])
                if not kills:
                    await_new_point(archive, running["follower"])
                elif victim == "archiver":
                    running[victim].kill()
                    running[victim] = archiver(primary, archive, "--keep=2s")
                elif victim == "follower":
                    running[victim].kill()
                    running[victim] = follower(standby, archive)
                else:
                    cluster = standby if victim == "standby" else primary
                    node = churn.random.randrange(nodes)
                    cluster.processes[node].kill()
                    cluster.start(node)
                    cluster.await_nodes()
            await_new_point(archive, running["follower"])
        finally:
            churn.tree.stop()
            for process in running.values():
                process.kill()
        assert "copied again" not in running["follower"].log.read_text()
        assert_like_a_restore(tmp_path, standby, archive)


def test_a_standby_that_has_fallen_out_of_the_archive_copies_again(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as primary, Cluster(tmp_path) as standby:
        churn = Churn(primary)
        churn.step()
        primary.run("archive", "run", archive, "--once")
        with follower(standby, archive) as following:
            following.wait_for("is applied")
        shutil.rmtree(archive / "standbys")
        for _ in range(2):
            churn.step()
        churn.tree.stop()
        with archiver(primary, archive, "--keep=1ms", "--new-base"):
            until("pruning", lambda: primary.redis().incr("n") and points(archive)[0]["point"] > 2)
        with follower(standby, archive) as following:
            following.wait_for("everything is copied again")
            following.wait_for(f"point {points(archive)[-1]['point']} of")
            until("the copy", lambda: following.log.read_text().count("is applied") == 2)
        assert_like_a_restore(tmp_path, standby, archive)
