"""What an archiver keeps in the cluster: its lease and its status."""

import functools
import json

from servers import Background, Cluster, Proxy, until


def in_own_bucket(cluster, *words):
    pipeline = cluster.redis().pipeline(transaction=False)
    pipeline.execute_command("UNDERPIN.BUCKET", "SYSTEM", "SELECT", "_archive")
    return pipeline.execute_command(*words).execute()[1]


def test_the_status_advances_without_points_and_a_standby_leaves_it_alone(tmp_path):
    with Cluster(tmp_path) as cluster:
        own = functools.partial(in_own_bucket, cluster)

        def status(name):
            keys = own("KEYS", f"{name}/*")
            return keys and json.loads(own("GET", *keys))

        run = ["archive", "run", tmp_path / "archive", *cluster.flags]
        with Background(tmp_path / "log", *run, "--every=100ms") as archiver:
            archiver.wait_for("point 1 ")
            first = until("the status", lambda: status("progress"))
            with Background(tmp_path / "standby", *run, "--every=1h") as standby:
                standby.wait_for("standing by")
                later_ms = status("progress")["current_ms"] + 1000
                until("more attempts", lambda: status("progress")["current_ms"] > later_ms)
                assert status("archiver")["every_ms"] == 100
            assert status("progress")["point_ms"] == first["point_ms"]
            assert "point 2 " not in archiver.log.read_text()


def test_a_lease_that_lapses_in_every_attempt_costs_no_point_and_no_number(tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.redis().set("first", 1)
        own = functools.partial(in_own_bucket, cluster)

        def lapse():
            [lease] = own("KEYS", "lease/*")
            own("DEL", lease)
            until("the renewal", lambda: own("EXISTS", lease))

        run = ["archive", "run", tmp_path / "archive", "--every=100ms"]
        with (
            Proxy(cluster, b"OPEN", lapse) as proxy,
            Background(tmp_path / "log", *run, *proxy.flags) as archiver,
        ):
            archiver.wait_for("point 1 ")
            # Another archiver has noted a higher number, which must stay.
            [last] = own("KEYS", "last/*")
            own("SET", last, 100)
            cluster.redis().set("second", 2)
            archiver.wait_for("point 2 ")
            assert own("GET", last) == b"100"
            assert "another archiver" not in archiver.log.read_text()
