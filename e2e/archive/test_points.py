"""Points of a cluster that is in an unusual state."""

import re
import shutil
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor

from kazoo.security import ACL, Id, make_digest_acl
from servers import Background, Cluster, Proxy, points, underpin, until
from workload import seconds


def sized(data):
    return struct.pack(">i", len(data)) + data


GET = struct.pack(">ii", 1, 4) + sized(b"/private") + b"\0"
SET = struct.pack(">ii", 2, 5) + sized(b"/private") + sized(b"changed") + struct.pack(">i", -1)
SCHEME = struct.pack(">iii", -4, 100, 0) + sized(b"underpin-administrator") + sized(b"")
NO_AUTH, AUTH_FAILED = -102, -115


def test_private_znodes_need_only_an_administrators_password(tmp_path):
    archive, backup = tmp_path / "archive", tmp_path / "backup"
    acls = [make_digest_acl("ann", "secret", all=True)]
    with Cluster(tmp_path) as cluster:
        cluster.redis().execute_command("ACL SETUSER default resetpass >long-enough")
        env = {"UNDERPIN_PASSWORD": "long-enough"}
        tree = cluster.tree()
        tree.add_auth("digest", "default:long-enough")
        tree.add_auth("digest", "ann:secret")
        run = ["archive", "run", archive, "--every=200ms", *cluster.flags]
        with Background(tmp_path / "log", *run, env=env) as archiver:
            archiver.wait_for("point 1 ")
            tree.create("/private", b"first", acl=acls)
            tree.create("/private/child", b"second", acl=acls)
            now = time.time()
            until("a point", lambda: covers(tree, archive, now), pause=0.2)
        tree.stop()
        assert "warning" not in cluster.run("backup", backup, env=env)
        # ZooKeeper's own port does not have the scheme that the commands use.
        auth = ["--zookeeper", cluster.address("zookeeper"), "--auth=underpin-administrator:"]
        cluster.run("backup", tmp_path / "other", *auth, env=env, code=2)
    with Cluster(tmp_path) as restored:
        restored.run("archive", "restore", archive, "--time=latest", "--without-users")
        restored.run("restore", backup, "--only=tree:/private", "--as=/copy")
        tree = restored.tree()
        tree.add_auth("digest", "ann:secret")
        for path in ["/private/child", "/copy/child"]:
            assert (tree.get(path)[0], tree.get_acls(path)[0]) == (b"second", acls)
        tree.stop()


def test_the_scheme_of_backups_only_reads(tmp_path):
    with Cluster(tmp_path) as cluster:
        tree = cluster.tree()
        tree.create("/private", b"first", acl=[make_digest_acl("ann", "secret", all=True)])
        tree.stop()
        assert codes_over_http(cluster, b"", [GET, SCHEME]) == [NO_AUTH, AUTH_FAILED]
        cluster.redis().execute_command("ACL SETUSER default resetpass >long-enough")
        login = b"Authorization: Basic ZGVmYXVsdDpsb25nLWVub3VnaA==\r\n"
        assert codes_over_http(cluster, login, [GET, SCHEME, GET, SET]) == [NO_AUTH, 0, 0, NO_AUTH]


def codes_over_http(cluster, login, requests):
    """The error codes of ZooKeeper requests in one session of the HTTP port."""
    address = ("127.0.0.1", cluster.port("http"))
    with socket.create_connection(address, 60) as connection, connection.makefile("rb") as answers:
        connection.sendall(
            b"POST /v1/tree/session HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: upgrade\r\n"
            b"Upgrade: zookeeper\r\nContent-Type: application/json\r\n"
            b"Content-Length: 2\r\n" + login + b"\r\n{}"
        )
        assert b" 101 " in answers.readline()
        while answers.readline().strip():
            pass

        def call(request):
            connection.sendall(sized(request))
            return answers.read(struct.unpack(">i", answers.read(4))[0])

        call(struct.pack(">iqiq", 0, 0, 30_000, 0) + sized(bytes(16)) + b"\0")
        return [struct.unpack(">i", call(request)[12:16])[0] for request in requests]


def covers(tree, archive, moment):
    """Makes a change, and returns whether the last point began after a time."""
    tree.create("/change", sequence=True)
    return seconds(points(archive)[-1]["began"]) > moment


def test_a_cluster_whose_data_directory_has_gone_back_gets_a_new_base(tmp_path):
    archive, earlier = tmp_path / "archive", tmp_path / "earlier"
    with Cluster(tmp_path) as cluster:
        data = cluster.folder / "0" / "data"

        def restart(change):
            cluster.processes[0].kill()
            change()
            cluster.start(0)
            cluster.await_nodes()

        cluster.run("topic", "create", "events", "--partitions", "1")
        cluster.redis().set("kept", 1)
        cluster.run("archive", "run", archive, "--once")
        restart(lambda: shutil.copytree(data, earlier))
        cluster.redis().set("lost", 1)
        cluster.run("topic", "produce", "events", "lost")
        cluster.run("archive", "run", archive, "--once")
        restart(lambda: (shutil.rmtree(data), earlier.rename(data)))
        # These take the versions and the offset that the archive has for the lost writes.
        for n in range(20):
            cluster.redis().set("new", n)
        cluster.run("topic", "produce", "events", "new")
        assert "older than the last point" in cluster.run("archive", "run", archive, "--once")
    with Cluster(tmp_path) as restored:
        restored.run("archive", "restore", archive, "--time=latest")
        assert sorted(restored.redis().keys()) == [b"kept", b"new"]
        assert restored.values("events") == ["new"]


def test_an_alter_table_that_was_under_way_is_taken_back(tmp_path):
    archive, alter = tmp_path / "archive", "ALTER TABLE shop.t MODIFY price INT"
    with Cluster(tmp_path) as cluster, ThreadPoolExecutor() as pool:
        cluster.sql(
            "CREATE DATABASE shop",
            "CREATE TABLE shop.t (id INT PRIMARY KEY, price DECIMAL(4,2))",
            "INSERT INTO shop.t VALUES (1, 1.25), (2, 2.25)",
        )
        rows = cluster.sql("SELECT * FROM shop.t")

        def await_statement(text):
            until(text, lambda: any(row[7] == text for row in cluster.sql("SHOW PROCESSLIST")))

        # The second writer gets its turn once the copy has begun, and keeps that from ending.
        with cluster.mysql() as first, cluster.mysql() as second:
            first.query("BEGIN")
            first.query("UPDATE shop.t SET price = 0 WHERE id = 1")
            altered = pool.submit(cluster.sql, alter)
            waits = "SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE '%metadata lock'"
            until("the ALTER", lambda: cluster.sql(waits))
            second.query("BEGIN")
            updated = pool.submit(
                second.query, update := "UPDATE shop.t SET price = 0 WHERE id = 2"
            )
            await_statement(update)
            first.rollback()
            updated.result()
            cluster.run("archive", "run", archive, "--once")
            assert not altered.done()
            second.rollback()
        altered.result()
    with Cluster(tmp_path) as restored:
        restored.run("archive", "restore", archive, "--time=latest")
        # This waits until the copy is gone, or else complete.
        restored.sql("ALTER TABLE shop.t COMMENT 'later'")
        assert restored.sql("SELECT * FROM shop.t") == rows


def test_a_point_says_that_a_slow_leaderless_bucket_is_older(tmp_path):
    archive, run = tmp_path / "archive", ["archive", "run", "--every=200ms"]
    with (
        Cluster(tmp_path) as cluster,
        Proxy(cluster, b"UNDERPIN.COPY", lambda: time.sleep(2.1)) as proxy,
    ):
        cluster.run("bucket", "create", "carts", "--leaderless", "--copies", "1")
        with Background(tmp_path / "log", *run, archive, *proxy.flags) as archiver:
            archiver.wait_for("reading the leaderless bucket carts takes")
            archiver.wait_for("point 1 ")
            cluster.redis().set("later", 1)
            archiver.wait_for("point 2 ")
    first, second = points(archive)[:2]
    read = second["older"]["the leaderless bucket carts"]
    assert not first["older"] and first["began"] <= read < first["time"]
    said = underpin("archive", "list", archive, "--time", second["time"])
    assert f"may lack the changes of the leaderless bucket carts since {read}" in said


def test_an_acl_that_changes_just_before_the_snapshot_is_saved(tmp_path):
    archive, backup, changes = tmp_path / "archive", tmp_path / "backup", []
    with Cluster(tmp_path) as cluster:
        tree = cluster.tree()
        tree.create("/early")

        def acls(perms):
            return [ACL(perms, Id("world", "anyone"))]

        def hold():
            while changes:
                tree.set_acls("/early", acls(changes.pop()))

        def check(source, perms):
            cluster.run(*source, "--only=tree:/early", f"--as=/copy{perms}")
            assert tree.get_acls(f"/copy{perms}")[0] == acls(perms)

        with Proxy(cluster, b"OPEN", hold) as proxy:
            changes.append(17)
            underpin("archive", "run", archive, "--once", *proxy.flags)
            check(["archive", "restore", archive, "--time=latest"], 17)
            # A running archiver finds an ACL that is the only change.
            run = ["archive", "run", tmp_path / "second", "--every=100ms", *cluster.flags]
            with Background(tmp_path / "log", *run) as archiver:
                archiver.wait_for("point 1 ")
                tree.set_acls("/early", acls(21))
                restore = ["archive", "restore", run[2], "--time=latest", "--only=tree:/early"]
                until("a point", lambda: "restored 1" in cluster.run(*restore, code=None))
            # So many other znodes are read later that this one is not compared during the pause.
            many = tree.transaction()
            for n in range(1_010):
                many.create(f"/later{n}")
            many.commit()
            changes.append(19)
            assert "ACL" not in underpin("backup", backup, *proxy.flags)
            check(["restore", backup], 19)
        tree.stop()


def test_a_point_says_that_it_is_not_one_cut_or_lacks_something(tmp_path):
    archive = tmp_path / "archive"

    def change(data):
        """The snapshot pauses neither the logs nor the tree."""
        opening = rb"(?s)\*\d(\r\n\$15\r\nUNDERPIN.MOMENT\r\n\$4\r\nOPEN\r\n).*"
        return re.sub(opening, rb"*2\1", data)

    with Cluster(tmp_path) as cluster, Proxy(cluster, b"OPEN", bool, change=change) as proxy:
        cluster.run("topic", "create", "events", "--partitions", "1")
        cluster.run("topic", "produce", "events", "first")
        underpin("archive", "run", archive, "--once", "--without-users", *proxy.flags)
    assert points(archive)[0]["newer"] == ["the tree", "topics"]
    said = underpin("archive", "list", archive, "--time=latest")
    assert "changes of the tree that came after" in said and "--without-users" in said


def test_points_are_made_while_the_first_endpoint_is_cut_off(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path, nodes=3) as cluster:
        # With another secret, the first node's peers refuse it.
        for node in (1, 2):
            cluster.processes[node].kill()
            (cluster.folder / str(node) / "underpin.secret").write_text("another secret " * 3)
        for node in (1, 2):
            cluster.start(node)
        for node in (1, 2):
            until(f"node {node + 1}", lambda node=node: cluster.is_ready(node))
        until("the node to be cut off", lambda: is_cut_off(cluster), pause=0.2)
        run = ["archive", "run", archive, "--every=200ms", "--timeout=30s", *cluster.flags]
        with Background(tmp_path / "log", *run) as archiver:
            archiver.wait_for("point 1 ")


def is_cut_off(cluster):
    try:
        return re.search(rb"^underpin_cut_off\S* 1$", cluster.http("GET", "/metrics")[2], re.M)
    except OSError:
        return False
