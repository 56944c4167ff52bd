"""An archiver whose lease lapses."""

from servers import Background, Cluster, Proxy, until


def test_a_lease_that_lapses_in_every_attempt_costs_no_point_and_no_number(tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.redis().set("first", 1)

        def own(*words):
            pipeline = cluster.redis().pipeline(transaction=False)
            pipeline.execute_command("UNDERPIN.BUCKET", "SYSTEM", "SELECT", "_archive")
            return pipeline.execute_command(*words).execute()[1]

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
