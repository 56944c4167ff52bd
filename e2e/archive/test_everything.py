"""A restore and a promotion keep all that a user has created, and give out no number twice."""

import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import everything
from servers import Cluster
from shop import producer_id
from test_standby import follower

SEALING = '[secrets]\nkey_file = "underpin.key"\n'


def differences(found, expected):
    names = found.keys() | expected.keys()
    pairs = {name: (found.get(name), expected.get(name)) for name in names}
    return "\n".join(f"{it}:\n  got {a}\n  not {b}" for it, (a, b) in pairs.items() if a != b)


def test_all_that_a_user_can_create_survives(tmp_path):
    backup, archive, key = tmp_path / "backup", tmp_path / "archive", secrets.token_hex(32)

    def new_cluster():
        return Cluster(tmp_path, 1, SEALING, lambda home: (home / "underpin.key").write_text(key))

    with new_cluster() as primary:
        everything.create(primary)
        expected = everything.describe(primary)
        primary.run("backup", backup, everything.TREE_LOGIN)
        primary.run("archive", "run", archive, "--once", "--every=100ms", everything.TREE_LOGIN)

    def check(*command):
        with new_cluster() as cluster, ExitStack() as stack:
            if command[0] == "standby":
                stack.enter_context(follower(cluster, archive)).wait_for("is applied")
            cluster.run(*command, "--margin=0")
            different = differences(everything.describe(cluster), expected)
            assert not different, f"after {command}:\n{different}"

    with ThreadPoolExecutor() as threads:
        for checked in [
            threads.submit(check, "restore", backup),
            threads.submit(check, "archive", "restore", archive, "--time=latest"),
            threads.submit(check, "standby", "promote", archive, "--primary-is-lost"),
        ]:
            checked.result()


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
