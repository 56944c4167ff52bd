"""Something of every service, in two steps, and what a restore of each step must have."""

import random
import time

from kazoo.security import ACL, Id

PHOTO = random.Random(1).randbytes(1_000) * 300
SCHEMA = '{"type":"record","name":"A","fields":[%s]}'
FIELD = '{"name":"n","type":"int","default":0}'
READ_ONLY = [ACL(1, Id("world", "anyone"))]


def fill(cluster):
    cluster.run("bucket", "create", "spread", "--shards", "3")
    cluster.run("bucket", "create", "carts", "--leaderless", "--copies", "1")
    for bucket in [0, 7, "spread"]:
        keys = cluster.redis(bucket)
        keys.mset({f"k:{n}": n for n in range(30)})
        keys.hset("hash", mapping={f"field {n}": n for n in range(1_500)})
        keys.xadd("stream", {"a": 1}, id="1-1")
    cluster.redis("carts").set("cart", "first")
    cluster.redis().execute_command("ACL", "SETUSER", "ann", "on", ">secret", "+get", "~*")
    cluster.sql(
        "CREATE DATABASE shop",
        "CREATE TABLE shop.orders (id INT PRIMARY KEY, item TEXT)",
        "INSERT INTO shop.orders VALUES (1, 'tea'), (2, 'jam')",
    )
    cluster.run("topic", "create", "events", "--partitions", "1")
    cluster.run("topic", "produce", "events", "first")
    for path, body in [("photos", None), ("photos/a/large", PHOTO), ("photos/a/small", b"s")]:
        headers = {"content-type": "image/png", "content-language": "de", "x-amz-meta-by": "ann"}
        assert cluster.s3("PUT", path, body, headers)[0] == 200
    assert cluster.http("POST", "/subjects/a/versions", {"schema": SCHEMA % ""})[0] == 200
    tree = cluster.tree()
    tree.create("/app/config", b"first", makepath=True)
    tree.create("/app/gone")
    tree.stop()


def change(cluster):
    for bucket in [0, "spread"]:
        keys = cluster.redis(bucket)
        keys.delete(*[f"k:{n}" for n in range(10)], "stream")
        keys.mset({f"k:{n}": "new" for n in range(25, 40)})
        keys.expireat("k:20", 4_000_000_000)
        keys.hset("hash", "field 700", "new")
    cluster.redis(7).flushdb()
    cluster.redis("carts").set("cart", "second")
    cluster.sql("DELETE FROM shop.orders WHERE id = 1", "INSERT INTO shop.orders VALUES (3, 'egg')")
    cluster.run("topic", "produce", "events", "second")
    assert cluster.s3("DELETE", "photos/a/large")[0] == 204
    assert cluster.s3("PUT", "photos/b", PHOTO[::-1])[0] == 200
    assert cluster.http("POST", "/subjects/a/versions", {"schema": SCHEMA % FIELD})[0] == 200
    tree = cluster.tree()
    tree.set("/app/config", b"second")
    tree.set_acls("/app/config", READ_ONLY)
    tree.delete("/app/gone")
    tree.stop()


def check(cluster, is_changed):
    strings = {f"k:{n}": str(n) for n in range(10 if is_changed else 0, 30)}
    strings |= {f"k:{n}": "new" for n in range(25, 40) if is_changed}
    for bucket in [0, "spread"]:
        keys = cluster.redis(bucket)
        assert {key.decode(): keys.get(key).decode() for key in keys.keys("k:*")} == strings
        assert keys.hget("hash", "field 700") == (b"new" if is_changed else b"700")
        assert (keys.hlen("hash"), keys.xlen("stream")) == (1_500, 0 if is_changed else 1)
        assert (keys.ttl("k:20") > 3_000_000_000 - time.time()) == is_changed
    assert cluster.redis(7).dbsize() == (0 if is_changed else 32)
    assert cluster.redis("carts").get("cart") == (b"second" if is_changed else b"first")
    assert "ann" in cluster.redis().acl_users()
    rows = [(2, "jam"), (3, "egg")] if is_changed else [(1, "tea"), (2, "jam")]
    assert cluster.sql("SELECT * FROM shop.orders ORDER BY id") == rows
    assert cluster.values("events") == ["first", "second"][: 1 + is_changed]
    there, gone = ("b", "a/large") if is_changed else ("a/large", "b")
    assert cluster.s3("GET", f"photos/{there}")[2] == (PHOTO[::-1] if is_changed else PHOTO)
    assert cluster.s3("GET", f"photos/{gone}")[0] == 404
    assert cluster.http("GET", "/subjects/a/versions")[2] == (b"[1,2]" if is_changed else b"[1]")
    tree = cluster.tree()
    assert tree.get("/app/config")[0] == (b"second" if is_changed else b"first")
    assert (tree.get_acls("/app/config")[0] == READ_ONLY) == is_changed
    assert bool(tree.exists("/app/gone")) != is_changed
    tree.stop()
