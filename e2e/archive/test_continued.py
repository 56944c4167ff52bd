"""Restores from a backup that are interrupted, here by a stream that ends early, and repeated."""

import base64
import json
import random
import threading

import pytest
from servers import DEADLINE, Background, Cluster, Proxy

COUNT, KEY_BYTES, RECORD_BYTES = 8, 400_000, 700_000


def value(number, size):
    return base64.b64encode(random.Random(number).randbytes(size * 3 // 4))


@pytest.fixture(scope="module")
def saved(tmp_path_factory):
    """A cluster, its backup, and what gives the backup's bytes up to those of a value."""
    folder = tmp_path_factory.mktemp("continued")
    with Cluster(folder) as cluster:
        cluster.run("bucket", "create", "sorted", "--ordered")
        cluster.run("topic", "create", "events", "--partitions", "1")
        for n in range(COUNT):
            cluster.redis("sorted").set(n, value(n, KEY_BYTES))
            record = {"records": [{"value": value(COUNT + n, RECORD_BYTES).decode()}]}
            assert cluster.http("POST", "/v1/topics/events/records", record)[0] == 200
        cluster.run("backup", folder / "backup")
        whole = (folder / "backup").read_bytes()
        yield cluster, folder / "backup", lambda number: whole[: whole.index(value(number, 48))]


def records():
    return [value(COUNT + n, RECORD_BYTES).decode() for n in range(COUNT)]


def test_a_whole_restore(saved, tmp_path):
    _, backup, until = saved
    with Cluster(tmp_path) as restored:
        assert "cut short" in restored.run("restore", "-", input=until(2 * COUNT - 1), code=1)
        keys = restored.redis("sorted")
        keys.set(0, "stored already")
        restored.run("restore", backup, "--without-records", code=5)
        assert "continuing" in restored.run("restore", backup)
        assert keys.get(0) == b"stored already"
        assert keys.mget(range(1, COUNT)) == [value(n, KEY_BYTES) for n in range(1, COUNT)]
        assert restored.values("events") == records()
        assert "with keys" in restored.run("restore", backup, code=5)


def test_a_second_whole_restore_is_refused(saved, tmp_path):
    backup, is_held, may_go_on = saved[1], threading.Event(), threading.Event()

    def hold():
        is_held.set()
        may_go_on.wait(DEADLINE)

    with (
        Cluster(tmp_path) as restored,
        Proxy(restored, b"sorted", hold) as proxy,
        Background(tmp_path / "log", "restore", backup, "--without-records", *proxy.flags) as first,
    ):
        assert is_held.wait(DEADLINE)
        assert "another restore" in restored.run("restore", backup, "--without-records", code=5)
        may_go_on.set()
        assert first.process.wait() == 0
        assert restored.redis("sorted").dbsize() == COUNT


def test_keys(saved):
    cluster, backup, until = saved
    only = ["--only=keys:sorted", "--as=copy"]
    cluster.run("restore", "-", *only, input=until(COUNT - 1), code=1)
    keys = cluster.redis("copy")
    assert 0 < keys.dbsize() < COUNT
    keys.set(0, "stored already")
    assert f"restored {COUNT} keys" in cluster.run("restore", backup, *only)
    assert keys.get(0) == b"stored already"
    assert keys.mget(range(1, COUNT)) == [value(n, KEY_BYTES) for n in range(1, COUNT)]
    # The finished restore has left no position.
    cluster.run("restore", backup, *only, code=5)
    # It starts over if what it had stored is gone.
    only = ["--only=keys:sorted", "--as=1"]
    cluster.run("restore", "-", *only, input=until(COUNT - 1), code=1)
    cluster.redis(1).flushdb()
    cluster.run("restore", backup, *only)
    assert cluster.redis(1).dbsize() == COUNT


def test_a_large_collection_is_completed_and_keeps_what_clients_have_written(saved, tmp_path):
    cluster, backup = saved[0], tmp_path / "backup"
    elements = [value(n, 100_000) for n in range(16)]
    source = cluster.redis(2)
    source.rpush("list", *elements)
    source.hset("hash", mapping=dict(enumerate(elements)))
    for n, element in enumerate(elements):
        source.xadd("stream", {"a": element}, id=f"{n + 1}-1")
    cluster.run("backup", backup, "--without-records")

    def interrupted(key, bucket):
        """Kills a restore before it has sent all elements, and returns its command."""
        restore = ["restore", backup, f"--only=keys:2/{key}", f"--as={bucket}/{key}"]
        is_held, keys = threading.Event(), cluster.redis(bucket)

        def hold():
            if keys.exists(key):
                is_held.set()
                raise OSError

        word = {"list": b"RPUSH", "hash": b"HSETEX", "stream": b"XADD"}[key]
        with (
            Proxy(cluster, word, hold) as proxy,
            Background(tmp_path / "log", *restore, *proxy.flags),
        ):
            assert is_held.wait(DEADLINE)
        return restore

    keys = cluster.redis(3)
    restore = interrupted("list", 3)
    keys.rpush("list", "mine")
    own = keys.lrange("list", 0, -1)
    assert "kept" in cluster.run(*restore, code=5) and keys.lrange("list", 0, -1) == own
    restore = interrupted("hash", 3)
    keys.hset("hash", "mine", 1)
    cluster.run(*restore, code=5)
    assert keys.hgetall("hash") == source.hgetall("hash") | {b"mine": b"1"}
    cluster.run(*interrupted("stream", 3))
    assert keys.xrange("stream") == source.xrange("stream")
    restore = interrupted("list", "sorted")
    # The second time, it is equal to the saved one.
    for _ in range(2):
        cluster.run(*restore)
    assert cluster.redis("sorted").lrange("list", 0, -1) == elements
    cluster.redis("sorted").delete("list")


def test_a_topic_stays_until_its_replacement_is_complete(saved):
    cluster, backup, until = saved
    cluster.run("topic", "create", "copy", "--partitions", "1")
    cluster.run("topic", "produce", "copy", "mine")
    only = ["--only=topic:events", "--as=copy", "--overwrite"]
    cluster.run("restore", "-", *only, input=until(2 * COUNT - 1), code=1)
    assert cluster.values("copy") == ["mine"]
    # An archive has the records under the name that the topic has at each point.
    archive = backup.with_name("archive")
    cluster.run("archive", "run", archive, "--once")
    assert "continuing with the records" in cluster.run("restore", backup, *only)
    assert cluster.values("copy") == records()
    topics = json.loads(cluster.http("GET", "/v1/topics")[2])["topics"]
    assert [topic["name"] for topic in topics] == ["copy", "events"]
    cluster.run("archive", "run", archive, "--once")
    with Cluster(backup.parent) as restored:
        restored.run("archive", "restore", archive, "--time=latest")
        assert restored.values("copy") == records()
