"""An archive breaks, or its archiver's clock is wrong."""

import contextlib
import glob
import random

from days import Services, await_no_problem, await_problem, fill, metric, mount
from servers import Background, Cluster, points, underpin, until


def test_a_broken_archive_shows_in_the_status(tmp_path):
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster(tmp_path, 3))
        services, disk = Services(cluster), mount(stack, tmp_path / "disk", "64m")
        archive = disk / "archive"
        run = ["archive", "run", archive, *cluster.flags, "--every=1s", "--verify-every=1s"]
        cluster.redis(1).set("old", "only in the first point")
        with services.load():
            with Background(tmp_path / "log", *run) as archiver:
                archiver.wait_for("point 1 ")
                age = "underpin_archive_age_seconds"
                until("the age", lambda: metric(cluster, age) is not None)
                await_no_problem(cluster)
            await_problem(cluster, f"no archiver writes the archive {archive}", "last up to date")
            assert metric(cluster, "underpin_archive_troubled") == 1

            with Background(tmp_path / "log", *run) as archiver:
                await_no_problem(cluster)
                fill(disk)
                await_problem(cluster, f"the archiver of {archive} fails", "No space left")
                (disk / "foreign").unlink()
                await_no_problem(cluster)
                assert metric(cluster, "underpin_archive_troubled") == 0

                for pack in archive.glob("data/000000000001-*"):
                    pack.write_bytes(bytes(byte ^ 1 for byte in pack.read_bytes()))
                await_problem(cluster, "is damaged", "underpin archive verify")
                count = len(points(archive))
                until("later points", lambda: len(points(archive)) > count + 1, pause=0.5)
        with Cluster(tmp_path) as restored:
            restored.run("archive", "restore", archive, "--time=latest")
            assert restored.redis(1).get("old") == b"only in the first point"
        assert str(archive) in cluster.run("archive", "forget", "elsewhere", code=1)
        cluster.run("archive", "forget", archive)
        await_no_problem(cluster)


def test_one_wrong_clock_prunes_nothing(tmp_path):
    [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    wrong = {"LD_PRELOAD": library, "FAKETIME": "+30d", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    with Cluster(tmp_path) as cluster:
        run = ["archive", "run", tmp_path / "archive", "--once", "--keep=14d", "--new-base"]
        cluster.run(*run)
        assert "differs from the cluster's by" in cluster.run(*run, env=wrong)
        cluster.run(*run)
        times = [point["time"] for point in points(tmp_path / "archive")]
        assert len(times) == 3 and times[1][:7] in (times[0][:7], times[2][:7])
        cluster.restart(f"--test-clock-offset-ms={30 * 86_400_000}")
        cluster.await_nodes()
        cluster.run(*run)
        cluster.run(*run)
        assert len(points(tmp_path / "archive")) == 5


def test_a_point_writes_only_what_has_changed_in_a_large_collection(tmp_path):
    archive, draw = tmp_path / "archive", random.Random(1)

    def text():
        return draw.randbytes(50).hex()

    def change(keys):
        keys.xadd("stream", {"v": text()}, maxlen=50_000, approximate=False)
        keys.xreadgroup("group", "me", {"stream": ">"}, count=1)
        keys.hset("hash", f"f{draw.randrange(20_000)}", text())
        keys.lpop("list")
        keys.rpush("list", text())
        keys.zadd("sorted", {text(): draw.random()})
        keys.sadd("set", text())

    def content(keys):
        stream = keys.xrange("stream"), keys.xpending("stream", "group"), keys.exists("gone")
        rest = keys.lrange("list", 0, -1), keys.zrange("sorted", 0, -1, withscores=True)
        return stream, rest, keys.hgetall("hash"), keys.smembers("set"), keys.pexpiretime("set")

    with Cluster(tmp_path) as cluster:
        keys = cluster.redis()
        for part in range(50):
            pipeline = keys.pipeline(transaction=False)
            for _ in range(1_000):
                pipeline.xadd("stream", {"v": text()})
            pipeline.hset("hash", mapping={f"f{part * 400 + it}": text() for it in range(400)})
            pipeline.zadd("sorted", {text(): draw.random() for _ in range(200)})
            for command, key in [("RPUSH", "list"), ("SADD", "set"), ("SADD", "gone")]:
                pipeline.execute_command(command, key, *[text() for _ in range(200)])
            pipeline.execute()
        keys.xgroup_create("stream", "group", 0)
        keys.expire("set", 86_400)
        run = ["archive", "run", archive, *cluster.flags, "--every=100ms"]
        with Background(tmp_path / "log", *run) as archiver:
            archiver.wait_for("point 1 ")
            expected = {}

            def with_pieces():
                return [point for point in points(archive) if point["written_bytes"] > 10_000]

            # Enough for layers to be merged.
            for number in range(1, 12):
                pipeline = keys.pipeline()
                change(pipeline)
                pipeline.delete("gone" if number == 3 else "none")
                pipeline.execute()
                [point] = until("the point", lambda number=number: with_pieces()[number:])
                if number in (2, 11):
                    expected[point["time"]] = content(keys)
        first, *later = points(archive)
        sizes = sorted(point["written_bytes"] for point in later)
        print(f"the first point has {first['written_bytes']} bytes, and the others {sizes}")
        assert sizes[-1] < first["written_bytes"] / 10
        underpin("archive", "verify", archive)
        for time, saved in expected.items():
            with Cluster(tmp_path) as restored:
                restored.run("archive", "restore", archive, "--time", time)
                assert content(restored.redis()) == saved
