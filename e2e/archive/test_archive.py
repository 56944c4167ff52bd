"""An archive of one node: its points, their cost, pruning, a standby, and damage."""

import shutil
import tarfile
import threading
import urllib.request
from datetime import UTC, datetime
from pathlib import Path

import sample
import servers
from servers import DEADLINE, FREE_BLOCKS, Background, Cluster, Proxy, points, underpin, until


def test_each_point_is_restored_and_costs_what_has_changed(tmp_path):
    (tmp_path / "key").write_text("0123456789abcdef" * 4)
    archive = [tmp_path / "archive", "--key-file", tmp_path / "key"]
    with Cluster(tmp_path) as cluster:
        sample.fill(cluster)
        cluster.run("archive", "run", *archive, "--once")
        first = points(*archive)[0]["time"]
        sample.change(cluster)
        # Only the database that was flushed is copied again.
        assert "1 shards copied whole" in cluster.run("archive", "run", *archive, "--once")
        until(
            "no change", lambda: "up to date" in cluster.run("archive", "run", *archive, "--once")
        )
        for more in [[], ["--without-tree"]]:
            said = cluster.run("archive", "restore", *archive, "--time=latest", *more, code=5)
            assert "already" in said and "--only" in said and "--merge" not in said
    assert "is whole" in underpin("archive", "verify", *archive)
    contents = underpin("archive", "list", *archive, "--time=latest")
    assert 'partition 0 of the topic "events"' in contents and "bucket spread" in contents
    assert "is encrypted" in underpin("archive", "list", archive[0], code=4)
    (tmp_path / "other").write_text("x" * 64)
    assert "does not open" in underpin("archive", "list", *archive[:2], tmp_path / "other", code=4)
    assert "oldest point" in underpin(
        "archive", "list", *archive, "--time=2020-01-01T00:00Z", code=1
    )
    for time, is_changed in [(first, False), ("latest", True)]:
        with Cluster(tmp_path) as restored:
            said = restored.run("archive", "restore", *archive, "--time", time)
            assert is_changed or f"using point 1 of {first}" in said
            sample.check(restored, is_changed)
            assert "not of" in restored.run("archive", "run", *archive, "--once", code=5)


def test_an_archive_of_the_first_format_is_restored_and_its_damage_is_named(tmp_path, monkeypatch):
    # The clock is set back to the day after the archive, or retention would delete its records.
    lag = datetime(2026, 12, 30, tzinfo=UTC) - datetime.now(UTC)
    for name, value in {
        "LD_PRELOAD": str(next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))),
        "FAKETIME": f"{lag.total_seconds():+.0f}",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
    }.items():
        monkeypatch.setitem(servers.ENVIRONMENT, name, value)
    with tarfile.open(Path(__file__).with_name("format-1.tar.gz")) as stored:
        stored.extractall(tmp_path, filter="data")
    archive = [tmp_path / "archive", "--key-file", tmp_path / "key"]
    with Cluster(tmp_path) as restored:
        restored.run("archive", "restore", *archive, "--time=latest")
        sample.check(restored, is_changed=True)
    reports = ""
    for file in sorted(archive[0].glob("*/0*")):
        whole = file.read_bytes()
        middle = len(whole) // 2
        file.write_bytes(whole[:middle] + bytes([whole[middle] ^ 1]) + whole[middle + 1 :])
        reports += (report := underpin("archive", "verify", *archive, code=1))
        assert f"{file.name} is damaged" in report
        file.write_bytes(whole)
    for lost in ['the topic "events"', "of a file", "bucket", "everything"]:
        assert lost in reports


def test_a_stored_mark_of_pruning_tells_its_gaps_from_lost_files(tmp_path):
    # Pruning has deleted the packs of point 1, and the point's own file is back.
    with tarfile.open(Path(__file__).with_name("pruned-1.tar.gz")) as stored:
        stored.extractall(tmp_path, filter="data")
    verify = ["archive", "verify", tmp_path / "archive"]
    said = underpin(*verify)
    assert "is whole: 1 points" in said and "warning" not in said
    [mark] = tmp_path.glob("archive/data/pruned-000000000002-*")
    mark.unlink()
    assert "is missing" in underpin(*verify, code=1)
    (tmp_path / "archive/points/000000000001").unlink()
    assert "points 1 to 1 are gone" in underpin(*verify)


def test_a_standby_takes_over_and_pruning_keeps_what_points_need(tmp_path):
    archive, metrics = tmp_path / "archive", f"127.0.0.1:{FREE_BLOCKS[-1]}"
    with Cluster(tmp_path) as cluster:
        keys = cluster.redis()
        cluster.run("topic", "create", "events", "--partitions", "1")
        run = ["archive", "run", archive, "--every=50ms", "--keep=1s", *cluster.flags]

        def write(numbers):
            for n in numbers:
                last = max(archive.glob("points/*"))
                keys.set(f"k:{n}", n)
                keys.delete(f"k:{n - 3}")
                record = {"records": [{"value": str(n)}]}
                assert cluster.http("POST", "/v1/topics/events/records", record)[0] == 200
                until("a point", lambda last=last: max(archive.glob("points/*")) > last)

        with Background(tmp_path / "first.log", *run) as first:
            first.wait_for("point 1 ")
            with Background(tmp_path / "second.log", *run, "--metrics", metrics) as second:
                second.wait_for("standing by")
                write(range(10))
                first.process.terminate()
                assert first.process.wait() == 0
                second.wait_for("archiving to")
                write(range(10, 20))
                with urllib.request.urlopen(f"http://{metrics}/metrics") as answer:
                    text = answer.read().decode()
                assert f'underpin_archive_bases_total{{location="{archive}"}} 0\n' in text
                second.process.terminate()
                second.process.wait()
        keys.set("last", 1)
        oldest = min(archive.glob("points/*"))
        content = oldest.read_bytes()
        cluster.run("archive", "run", archive, "--once", "--keep=1ms")
        cluster.run("archive", "run", archive, "--once", "--keep=1ms")
    assert points(archive)[0]["point"] > 20 and not list(archive.glob("data/000000000002-*"))
    # Points are deleted from the newest to the oldest, so an interruption leaves this.
    assert not oldest.exists()
    oldest.write_bytes(content)
    assert "is whole" in underpin("archive", "verify", archive)
    with Cluster(tmp_path) as restored:
        restored.run("archive", "restore", archive, "--time=latest")
        assert sorted(restored.redis().keys()) == [b"k:17", b"k:18", b"k:19", b"last"]
        assert restored.values("events") == [str(n) for n in range(20)]


def test_an_archiver_notices_that_files_are_gone(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster:
        keys, run = cluster.redis(), ["archive", "run", archive]
        keys.set("first", 1)
        with Background(tmp_path / "log", *run, "--every=100ms", *cluster.flags) as archiver:
            archiver.wait_for("point 1 ")
            for folder, number in [("data", 2), ("points", 1)]:
                before = archiver.log.read_text().count(f"point {number} ")
                (archive / folder).rename(tmp_path / folder)
                (archive / folder).mkdir(exist_ok=True)
                archiver.wait_for(f"warning: {folder}/")
                said = archiver.log.read_text
                until("a base", lambda n=number, c=before, s=said: s().count(f"point {n} ") > c)
            archiver.process.terminate()
            archiver.process.wait()
        keys.set("second", 2)
        earlier = set(archive.glob("data/*"))
        cluster.run(*run, "--once")
        for pack in set(archive.glob("data/*")) - earlier:
            pack.unlink()
        assert "is missing" in cluster.run(*run, "--once")
        cluster.run("archive", "restore", archive, "--time=latest", "--only=keys:0", "--as=1")
        assert cluster.redis(1).mget("first", "second") == [b"1", b"2"]


def test_an_interrupted_restore_continues(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster, Cluster(tmp_path) as restored:
        sample.fill(cluster)
        cluster.run("archive", "run", archive, "--once")
        # A restore reads the users before it writes anything, and the files after the keys.
        for pack in sorted(archive.glob("data/*")):
            shutil.move(pack, tmp_path)
            if "of a file" in underpin("archive", "verify", archive, code=1):
                break
            shutil.move(tmp_path / pack.name, pack)
        restore = ["archive", "restore", archive, "--time=latest"]
        assert "is missing" in restored.run(*restore, code=1)
        assert restored.redis().exists("hash")
        shutil.move(tmp_path / pack.name, pack)
        sample.change(cluster)
        cluster.run("archive", "run", archive, "--once")
        is_held = threading.Event()

        def hold():
            is_held.set()
            raise OSError

        # The second time, only the users are left.
        with (
            Proxy(restored, b"SETUSER", hold) as proxy,
            Background(tmp_path / "log", *restore, *proxy.flags),
        ):
            assert is_held.wait(DEADLINE)
        assert "continuing with point 1 " in restored.run(*restore)
        sample.check(restored, is_changed=False)
        restored.run(*restore, code=5)
