"""A restore and a promotion keep all that a user has created, and give out no number twice."""

import os
import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import everything
import servers
from servers import Cluster, until
from shop import producer_id
from test_standby import follower

SEALING = '[secrets]\nkey_file = "underpin.key"\n'
KEY = secrets.token_hex(32)


def new_cluster(parent):
    return Cluster(parent, 1, SEALING, lambda home: (home / "underpin.key").write_text(KEY))


def save_everything(parent):
    """Makes a backup and an archive in this folder, and describes what they must have."""
    with new_cluster(parent) as primary:
        everything.create(primary)
        expected = everything.describe(primary)
        primary.run("backup", parent / "backup", everything.TREE_LOGIN)
        once = ["--once", "--every=100ms", everything.TREE_LOGIN]
        primary.run("archive", "run", parent / "archive", *once)
    return expected


def check(cluster, command, expected):
    cluster.run(*command, "--margin=0")
    found = everything.describe(cluster)
    pairs = {name: (found.get(name), expected.get(name)) for name in found.keys() | expected.keys()}
    different = [f"{it}:\n  got {a}\n  not {b}" for it, (a, b) in pairs.items() if a != b]
    assert not different, "\n".join([f"after {command}:", *different])


def restores(parent):
    archive = parent / "archive"
    return [["restore", parent / "backup"], ["archive", "restore", archive, "--time=latest"]]


def promotion(parent):
    return ["standby", "promote", parent / "archive", "--primary-is-lost"]


def test_all_that_a_user_can_create_survives(tmp_path):
    expected = save_everything(tmp_path)

    def run(command):
        with new_cluster(tmp_path) as cluster, ExitStack() as stack:
            if command[0] == "standby":
                stack.enter_context(follower(cluster, tmp_path / "archive")).wait_for("is applied")
            check(cluster, command, expected)

    with ThreadPoolExecutor() as threads:
        list(threads.map(run, [promotion(tmp_path), *restores(tmp_path)]))


def test_what_the_previous_release_has_saved_and_followed_comes_back(tmp_path, monkeypatch):
    monkeypatch.setattr(servers, "BINARY", os.environ["UNDERPIN_OLD_BIN"])
    expected = save_everything(tmp_path)
    with new_cluster(tmp_path) as standby:
        with follower(standby, tmp_path / "archive") as following:
            following.wait_for("is applied")
        monkeypatch.undo()
        standby.restart()
        until("the standby", lambda: standby.run("status", code=None).count("standby") > 0)
        check(standby, promotion(tmp_path), expected)
    for command in restores(tmp_path):
        with new_cluster(tmp_path) as cluster:
            check(cluster, command, expected)


def take_numbers(cluster):
    """The next number of each counter."""
    call, tree = cluster.redis().execute_command, cluster.tree()
    zxid = tree.set("/znode", b"").mzxid
    tree.stop()
    return {
        "zxid": zxid,
        "range": call("ID.NEXT", "orders"),
        "row": cluster.sql("INSERT INTO d.t VALUES ()", "SELECT LAST_INSERT_ID()")[0][0],
        "producer": producer_id(cluster),
        "fence": int(call("LOCK.ACQUIRE", secrets.token_hex(), "me", 1_000)[0]),
    }


def epoch(cluster):
    call = cluster.redis().execute_command
    return call("ID.EXPLAIN", "default", call("ID.NEXT"))[3]


def test_a_restore_gives_out_no_number_twice(tmp_path):
    backup, archive = tmp_path / "backup", tmp_path / "archive"
    with Cluster(tmp_path) as old:
        old.sql("CREATE DATABASE d", "CREATE TABLE d.t (id INT AUTO_INCREMENT PRIMARY KEY)")
        old.redis().execute_command("ID.CREATE orders RANGES STRICT")
        assert old.http("POST", "/v1/tree", {"create": "/znode"})[0] == 200
        old.run("topic", "create", "log")
        assert epoch(old) == 0
        take_numbers(old)
        old.run("backup", backup)
        old.run("archive", "run", archive, "--once")
        seen = [take_numbers(old) for _ in range(3)][-1]
        assert (seen["range"], seen["row"]) == (4, 4)

        for command, margin in [
            (["restore", backup], 1_000_000),
            (["archive", "restore", archive, "--time=latest", "--margin=3"], 3),
        ]:
            with Cluster(tmp_path) as new:
                new.run(*command)
                numbers = take_numbers(new)
                assert [name for name in seen if numbers[name] <= seen[name]] == []
                assert (numbers["range"], numbers["row"], epoch(new)) == (2 + margin, 2 + margin, 1)

        # The counters of a cluster that is in use have not gone back.
        old.run("restore", backup, "--merge", "--without-sql", "--without-records")
        numbers = take_numbers(old)
        assert (numbers["range"], numbers["row"]) == (5, 5)
        old.run("restore", backup, "--only=sql:d.t", "--overwrite", "--margin=10")
        assert take_numbers(old)["row"] == 12
        # The table that is replaced has now gone beyond that margin.
        old.run("restore", backup, "--only=sql:d.t", "--overwrite", "--margin=10")
        assert take_numbers(old)["row"] == 13
