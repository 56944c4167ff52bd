"""A shard whose layers have been merged."""

from servers import Cluster, points, until
from test_standby import archiver

# More than make one layer of the next level.
LAYERS = 10


def test_a_large_collection_in_merged_layers_is_restored(tmp_path):
    archive, fields = tmp_path / "archive", {b"%d" % n: b"x" * 200 for n in range(2_000)}
    with Cluster(tmp_path) as cluster, Cluster(tmp_path) as restored:
        keys = cluster.redis()
        keys.set("small", 0)
        with archiver(cluster, archive):
            until("a base", lambda: points(archive))
            keys.hset("large", mapping=fields)
            until("the layers", lambda: keys.incr("small") and len(points(archive)) > LAYERS + 2)
        restored.run("archive", "restore", archive, "--time=latest")
        assert restored.redis().hgetall("large") == fields
