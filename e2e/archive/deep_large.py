"""Large data: collections in slices, and the cost of an increment."""

import random

from servers import Cluster, points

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
