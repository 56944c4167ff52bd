"""Large data: collections in slices, the cost of an increment, and compaction."""

import random
import threading

import confluent_kafka as ck
from servers import DEADLINE, Background, Cluster, Proxy, points, until
from workload import kafka

MIB = 1 << 20


def test_collections_beyond_what_a_node_gives_out_at_once(tmp_path):
    archive, backup = tmp_path / "archive", tmp_path / "backup"
    with Cluster(tmp_path) as cluster:
        cluster.run("bucket", "create", "spread", "--shards", "1")
        cluster.run("archive", "run", archive, "--once")
        keys, spread = cluster.redis(), cluster.redis("spread")
        for n in range(1, 141):
            spread.rpush("list", b"%08d" % n * (MIB // 16))
            keys.xadd("stream", {"n": b"%08d" % n * (MIB // 16)}, id=f"{n}-1")
        spread.expireat("list", 4_000_000_000)
        keys.xgroup_create("stream", "group", 0)
        keys.xreadgroup("group", "ann", {"stream": ">"}, count=3)
        keys.xdel("stream", "2-1")
        cluster.run("archive", "run", archive, "--once")
        cluster.run("backup", backup)
    for restore in [["restore", backup], ["archive", "restore", archive, "--time=latest"]]:
        with Cluster(tmp_path) as restored:
            restored.run(*restore)
            keys, spread = restored.redis(), restored.redis("spread")
            assert [int(spread.lindex("list", n)[:8]) for n in range(140)] == list(range(1, 141))
            assert spread.llen("list") == 140 and spread.ttl("list") > 0
            assert (keys.xlen("stream"), keys.xpending("stream", "group")["pending"]) == (139, 3)
    # A restore that is interrupted within the list does not take it for a client's.
    only, whole = ["--only=keys:spread"], backup.read_bytes()
    with Cluster(tmp_path) as restored:
        restored.run("restore", "-", *only, input=whole[: whole.rindex(b"%08d" % 20 * 4)], code=1)
        assert 0 < restored.redis("spread").llen("list") < 140
        restored.run("restore", backup, *only)
        assert restored.redis("spread").llen("list") == 140


def test_a_large_value_or_row_does_not_make_the_archive_copy_its_shard_again(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster:
        keys = cluster.redis()
        keys.mset({n: "small" for n in range(100)})
        cluster.sql("CREATE DATABASE d", "CREATE TABLE d.t (n INT PRIMARY KEY, b LONGBLOB)")
        cluster.run("archive", "run", archive, "--once")
        for letter in "ab":
            keys.set("large", letter * 16 * MIB)
            cluster.sql(f"REPLACE INTO d.t VALUES (1, REPEAT('{letter}', {16 * MIB}))")
        said = cluster.run("archive", "run", archive, "--once")
        assert " 0 shards copied whole" in said, said
    with Cluster(tmp_path) as restored:
        restored.run("archive", "restore", archive, "--time=latest")
        assert restored.redis().get("large") == b"b" * 16 * MIB
        assert restored.sql(f"SELECT b = REPEAT('b', {16 * MIB}) FROM d.t") == [(1,)]


def test_an_increment_costs_the_same_with_ten_times_the_data(tmp_path):
    costs = []
    for count in [5_000, 50_000]:
        archive = tmp_path / f"archive-{count}"
        with Cluster(tmp_path) as cluster:
            keys = cluster.redis()
            for first in range(0, count, 1_000):
                keys.mset({n: random.randbytes(100) for n in range(first, first + 1_000)})
            cluster.run("archive", "run", archive, "--once")
            keys.mset({n: random.randbytes(100) for n in range(200)})
            cluster.run("archive", "run", archive, "--once")
        costs.append([point["written_bytes"] for point in points(archive)])
    print(f"bytes of the base and of the increment: {costs}")
    assert costs[1][0] > 9 * costs[0][0] and costs[1][1] < 1.05 * costs[0][1]


def test_compaction_that_overtakes_a_cut_fails_a_backup_and_moves_a_point(tmp_path):
    archive, held, is_compacted = tmp_path / "archive", [], threading.Event()
    config = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}

    def hold():
        held.append(True)
        is_compacted.wait(DEADLINE)

    # Both commands end their snapshot just before they read the records.
    with Cluster(tmp_path) as cluster, Proxy(cluster, b"\r\nEND\r\n", hold) as proxy:
        assert cluster.http("POST", "/v1/topics", {"name": "state", "config": config})[0] == 200
        producer = ck.Producer(kafka(cluster, transactional_id="writer"))
        producer.init_transactions(DEADLINE)

        def write(value):
            cluster.redis().set("value", value)
            producer.begin_transaction()
            producer.produce("state", value, "key")
            producer.commit_transaction(DEADLINE)

        write("old")
        run = ["archive", "run", archive, "--once", *proxy.flags]
        with (
            Background(tmp_path / "1.log", "backup", tmp_path / "backup", *proxy.flags) as backup,
            Background(tmp_path / "2.log", *run) as archiver,
        ):
            until("both cuts", lambda: len(held) >= 2)
            write("new")
            until("compaction", lambda: len(cluster.values("state")) == 1, pause=2)
            is_compacted.set()
            assert (backup.process.wait(), archiver.process.wait()) == (5, 0)
            backup.wait_for("compaction has overtaken")
        values = cluster.values("state")
    with Cluster(tmp_path) as restored:
        restored.run("archive", "restore", archive, "--time=latest")
        assert (restored.redis().get("value"), restored.values("state")) == (b"new", values)
