"""A standby: its refusals, a failover, a switchover, and fencing."""

import json
import socket
import time

import pymysql
import pytest
import redis
from servers import Background, Cluster, Proxy, points, until
from shop import Shop, producer_id
from workload import Workload, seconds


def archiver(cluster, archive, *flags):
    words = ["archive", "run", archive, "--every=200ms", *flags, *cluster.flags]
    return Background(cluster.folder / "archiver.log", *words)


def follower(cluster, archive):
    until("a point", lambda: points(archive))
    return Background(cluster.folder / "follower.log", "standby", "follow", archive, *cluster.flags)


def await_new_point(archive, following):
    """Returns once the standby has a point that began after this call."""
    number = max((point["point"] for point in points(archive)), default=0) + 2

    def is_applied():
        assert following.process.poll() is None, following.log.read_text()
        lines = following.log.read_text().splitlines()
        return any(int(it.split()[1]) >= number for it in lines if it.endswith(" is applied"))

    until(f"point {number}", is_applied)


def assert_closed(cluster):
    for node in range(len(cluster.blocks)):
        for command in [("GET", "k"), ("SET", "k", "v"), ("EVAL", "return 1", 0), ("ID.NEXT",)]:
            with pytest.raises(redis.ResponseError, match="is a standby"):
                cluster.redis(node=node).execute_command(*command)
        with pytest.raises(pymysql.OperationalError, match="is a standby"):
            cluster.mysql(node)
        for method, path in [
            ("PUT", "/v1/files/s3/new"),
            ("GET", "/v1/topics"),
            ("GET", "/subjects"),
            ("GET", "/v1/usage"),
        ]:
            status, _, body = cluster.http(method, path, node=node)
            assert (status, b"is a standby" in body) == (503, True), (path, body)
        for listener in ["kafka", "zookeeper"]:
            with socket.create_connection(("127.0.0.1", cluster.port(listener, node))) as client:
                client.sendall(b"\0\0\0\x2c" + bytes(44))
                assert client.recv(1) == b""


def shards(keys, bucket):
    rows = keys.execute_command("UNDERPIN.SHARD", "LIST")
    rows = [dict(zip(it[::2], it[1::2], strict=True)) for it in rows]
    return [it for it in rows if it[b"bucket"] == bucket]


def problems(cluster):
    return " ".join(
        it["what"] for it in json.loads(cluster.http("GET", "/v1/status")[2])["problems"]
    )


def test_a_failover_keeps_one_cut_repeats_no_number_and_fences_the_old_primary(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as primary, Cluster(tmp_path) as standby:
        with (
            Workload(primary) as workload,
            Shop(primary) as shop,
            archiver(primary, archive) as archiving,
            follower(standby, archive) as following,
        ):
            assert "writes the archive" in primary.run("standby", "follow", archive, code=5)
            for _ in range(3):
                workload.advance(2)
                shop.advance(2)
                await_new_point(archive, following)
            assert_closed(standby)
            assert "is a standby" in standby.run("backup", tmp_path / "partial", code=3)
            until("the lag", lambda: "behind" in problems(standby))
            assert b"underpin_standby_lag_seconds{" in standby.http("GET", "/metrics")[2]
            assert "--primary-is-lost" in standby.run("standby", "promote", archive, code=2)
            archiving.kill()
            # The standby never hears of these.
            shop.advance(5)
            shop.note_zxid(primary)
            producers = producer_id(primary)
            [(identity,)] = primary.sql("SELECT @@server_uuid")
            point = points(archive)[-1]
            said = standby.run("standby", "promote", archive, "--primary-is-lost")
            oldest = min([point["began"], *point["older"].values()])
            assert f"since {oldest} may be lost" in said
            assert following.process.wait(60) == 0
        workload.check(standby, seconds(point["began"]), seconds(point["time"]), point)
        lost = shop.check(standby)
        assert len(lost) >= 5 and min(lost.values()) >= seconds(point["began"])
        assert producer_id(standby) > producers
        assert standby.sql("SELECT @@server_uuid") != [(identity,)]
        assert standby.sql("INSERT INTO shop.colors VALUES ()", "SELECT id FROM shop.colors") == [
            (64,)
        ]

        assert "was sealed" in primary.run("archive", "run", archive, code=5)
        assert_closed(primary)
        primary.restart()
        primary.await_nodes()
        assert_closed(primary)
        until("the metric", lambda: b'{state="fenced",' in primary.http("GET", "/metrics")[2])
        primary.run("backup", tmp_path / "lost-writes")
        primary.run("standby", "unfence")
        # The same seal does not stop it again.
        assert "was sealed" in primary.run("archive", "run", archive, code=5)
        until("SQL", lambda: try_order(shop, primary))


def try_order(shop, cluster):
    try:
        shop.order(cluster, clerk=len(shop.seen["fence"]) + 10)
    except pymysql.OperationalError:
        return False
    return True


def test_a_switchover_and_one_back_lose_nothing(tmp_path):
    with Cluster(tmp_path) as first, Cluster(tmp_path) as second, Cluster(tmp_path) as third:
        with Shop(first) as shop:
            for primary, standby in [(first, second), (second, third)]:
                archive = primary.folder / "archive"
                shop.cluster = primary
                shop.note_zxid(primary)
                with (
                    archiver(primary, archive) as archiving,
                    follower(standby, archive) as following,
                ):
                    shop.advance(5)
                    await_new_point(archive, following)
                    assert "is sealed" in primary.run("standby", "switchover", archive)
                    assert_closed(primary)
                    assert "no write is lost" in standby.run("standby", "promote", archive)
                    assert (archiving.process.wait(60), following.process.wait(60)) == (0, 0)
        assert shop.check(third) == {}


def test_a_standby_is_a_new_cluster_and_is_not_promoted_while_points_arrive(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as primary, Cluster(tmp_path) as standby:
        primary.run("archive", "run", archive, "--once", "--every=1h")
        standby.redis().set("own", 1)
        assert "a new cluster" in standby.run("standby", "follow", archive, code=5)
        assert "expected a standby" in standby.run("standby", "promote", archive, "--drill", code=5)
        standby.redis().delete("own")
        with follower(standby, archive) as following:
            following.wait_for("is applied")
            words = ["standby", "promote", archive, "--primary-is-lost", *standby.flags]
            with Background(tmp_path / "promote.log", *words) as promoting:
                promoting.wait_for("waiting")
                # With a standby, even an idle primary makes points.
                assert "written" in primary.run("archive", "run", archive, "--once")
                assert promoting.process.wait(60) == 5
            assert "points still arrive" in promoting.log.read_text()
            following.wait_for("point 2 of")
        assert primary.redis().set("still", "open")
        # Only an administrator's commands get past the refusal.
        standby.redis().execute_command("ACL SETUSER app on ~* +@all -@admin >secret")
        app = redis.Redis(port=standby.port("resp"), username="app", password="secret")
        app.client_setname("underpin-maintenance")
        with pytest.raises(redis.ResponseError, match="is a standby"):
            app.set("k", "v")
        login = {"authorization": "Basic YXBwOnNlY3JldA==", "content-type": "application/json"}
        assert (
            standby.http("PUT", "/v1/standby", {"from": "standby", "to": "open"}, login)[0] == 403
        )


def test_a_switchover_that_is_given_up_no_longer_promises_that_nothing_is_lost(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as primary, Cluster(tmp_path) as standby:
        for cluster, password in [(primary, "theirs"), (standby, "own")]:
            cluster.redis().execute_command(f"ACL SETUSER ops on ~* +@all >{password}")
        with archiver(primary, archive), follower(standby, archive) as following:
            following.wait_for("is applied")
            for _ in range(2):
                assert "is sealed" in primary.run("standby", "switchover", archive)
            assert following.process.wait(60) == 0
        assert "add its location" in primary.run("standby", "unfence", code=2)
        assert "is withdrawn" in primary.run("standby", "unfence", archive)
        primary.redis().set("later", 1)
        assert "--primary-is-lost" in standby.run("standby", "promote", archive, code=2)
        said = primary.run("archive", "run", archive, "--once", "--every=200ms")
        assert "copied again" not in said
        assert "may be lost" in standby.run("standby", "promote", archive, "--primary-is-lost")
        ops = redis.Redis(port=standby.port("resp"), username="ops", password="theirs")
        assert ops.get("later") == b"1"


def test_the_last_point_of_a_switchover_reads_a_slow_bucket_again(tmp_path):
    archive = tmp_path / "archive"
    with (
        Cluster(tmp_path) as primary,
        Cluster(tmp_path) as standby,
        Proxy(primary, b"UNDERPIN.COPY", lambda: time.sleep(2.1)) as slow,
    ):
        primary.run("bucket", "create", "carts", "--leaderless")
        words = ["archive", "run", archive, "--every=200ms", *slow.flags]
        with Background(tmp_path / "log", *words), follower(standby, archive) as following:
            following.wait_for("is applied")
            assert "is read only every" in (tmp_path / "log").read_text()
            primary.redis("carts").set("last", 1)
            primary.run("standby", "switchover", archive)
        assert "no write is lost" in standby.run("standby", "promote", archive)
        assert standby.redis("carts").get("last") == b"1"
