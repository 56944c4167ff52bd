"""A point costs its changes, however many shards there are."""

import random
import re
import threading

from servers import Background, Cluster, until


def bases(said):
    """How many shards each point has copied whole."""
    return [int(it) for it in re.findall(r"(\d+) shards copied whole", said)]


def shards(cluster, bucket):
    listed = cluster.redis().execute_command("UNDERPIN.SHARD", "LIST")
    listed = [dict(zip(it[::2], it[1::2], strict=True)) for it in listed]
    return [it for it in listed if it[b"bucket"] == bucket.encode()]


def create(cluster, count):
    cluster.run("bucket", "create", "spread", "--shards", count)
    until(
        "all leaders", lambda: sum(it[b"leader"] > 0 for it in shards(cluster, "spread")) == count
    )
    return cluster.redis("spread")


def restored(folder, archive):
    with Cluster(folder) as cluster:
        cluster.run("archive", "restore", archive, "--time=latest")
        keys = cluster.redis("spread")
        return {key: keys.get(key) for key in keys.scan_iter(count=10_000)}


def write(keys, expected, changes):
    """A value of None deletes its key."""
    pipeline = keys.pipeline(transaction=False)
    for key, value in changes:
        if value is None:
            pipeline.delete(key)
            expected.pop(key, None)
        else:
            pipeline.set(key, value)
            expected[key] = value
    pipeline.execute()


def test_a_bucket_of_more_than_256_shards_is_not_copied_again(tmp_path):
    archive, expected = tmp_path / "archive", {}
    with Cluster(tmp_path) as cluster:
        keys = create(cluster, 260)
        write(keys, expected, [(b"%d" % n, b"old") for n in range(200)])
        assert bases(cluster.run("archive", "run", archive, "--once"))[0] > 260
        changes = [(b"1", b"new"), (b"2", None), (b"brief", b"x"), (b"brief", None)]
        write(keys, expected, changes + [(b"new %d" % n, b"x") for n in range(50)])
        assert bases(cluster.run("archive", "run", archive, "--once")) == [0]
    assert restored(tmp_path, archive) == expected


def test_a_cut_reads_no_shard_of_the_binlog(tmp_path):
    def sent_bytes():
        metrics = cluster.http("GET", "/metrics")[2].decode()
        return int(re.search(r"^underpin_client_sent_bytes_total\S* (\d+)", metrics, re.M)[1])

    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster:
        rows = [f"INSERT INTO d.t VALUES ({n}, RANDOM_BYTES(1000))" for n in range(300)]
        cluster.sql("CREATE DATABASE d", "CREATE TABLE d.t (n INT PRIMARY KEY, b BLOB)", *rows)
        # With a topic, a cut asks how far SQL has delivered its messages.
        cluster.run("topic", "create", "news")
        (shard,) = shards(cluster, "_sql")
        cluster.redis().execute_command("UNDERPIN.SHARD", "SPLIT", shard[b"shard"], "w")
        until(
            "the split", lambda: [it[b"split-from"] for it in shards(cluster, "_sql")] == [None] * 2
        )

        def costs_less_than_the_binlog():
            """The applier may still be writing the rows."""
            before = sent_bytes()
            cluster.run("archive", "run", archive, "--once")
            return sent_bytes() - before < 200_000

        until("a cheap point", costs_less_than_the_binlog)


def test_deep_thousands_of_shards_under_load(tmp_path, count=2_000):
    """Writes go all over the bucket, and one shard gets several times its share of history."""
    archive, expected, stop = tmp_path / "archive", {}, threading.Event()

    def load():
        while not stop.wait(0.05):
            names = [b"%d" % random.randrange(20_000) for _ in range(25)]
            changes = [(it, random.choice([None, random.randbytes(100)])) for it in names]
            write(keys, expected, [*changes, (b"hot", random.randbytes(40_000))])

    with Cluster(tmp_path) as cluster:
        keys, writer = create(cluster, count), threading.Thread(target=load)
        write(keys, expected, [(b"%d" % n, random.randbytes(100)) for n in range(20_000)])
        run = ["archive", "run", archive, "--every=3s", *cluster.flags, "--timeout=60s"]
        with Background(tmp_path / "archiver.log", *run) as archiver:
            archiver.wait_for("point 1 of")
            writer.start()
            try:
                archiver.wait_for("point 12 of")
            finally:
                stop.set()
                writer.join()
            archiver.process.terminate()
            archiver.process.wait()
        said = archiver.log.read_text() + cluster.run("archive", "run", archive, "--once")
    print(said)
    # The archiver creates its own bucket while it makes the first point.
    assert bases(said)[0] > count and not any(bases(said)[2:]), said
    assert restored(tmp_path, archive) == expected
