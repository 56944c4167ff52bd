"""All disks are full. Every service reads and frees space, and refuses the rest at once."""

import contextlib
import os
import time

import pymysql
import pytest
from days import (
    Services,
    await_no_problem,
    await_problem,
    fill,
    metric,
    mount,
    produce,
    read_in_a_new_group,
    status,
    succeeds,
)
from servers import Background, Cluster, until

SETTINGS = """memtable_bytes = "4 MiB"
flush_log_bytes = "4 MiB"
[log]
segment_bytes = "10 MiB"
retention_bytes = "1 MiB"
"""
CHUNK = 200_000


def insert(cluster):
    cluster.sql("INSERT INTO shop.big (v) SELECT v FROM shop.big ORDER BY id LIMIT 4")


def append(cluster):
    produce(cluster, "big", [os.urandom(CHUNK) for _ in range(5)])


def refusal_of(work, *arguments):
    try:
        work(*arguments)
    except pymysql.MySQLError as error:
        return str(error)
    return None


def is_full(cluster):
    return not succeeds(cluster.sql, "INSERT INTO shop.small VALUES ()")


def lists_services(cluster, heading):
    table = status(cluster).partition(heading)[2].partition("\n\n")[0]
    return all(f"\n{name} " in table for name in ["sql", "topics", "files"])


def on_small_disks(stack, folder):
    """Returns a cluster and its disks. The first one is full long before the others."""
    disks = []

    def prepare(home):
        disks.append(mount(stack, home / "disk", "128m" if disks else "96m"))
        (home / "disk/data").mkdir()
        (home / "data").symlink_to("disk/data")

    return stack.enter_context(Cluster(folder, 3, SETTINGS, prepare)), disks


def test_a_full_node_refuses_a_deleted_user(tmp_path):
    with contextlib.ExitStack() as stack:
        cluster, disks = on_small_disks(stack, tmp_path)
        other = cluster.redis(node=1)

        def logs_in():
            return succeeds(cluster.redis().execute_command, "AUTH", "ann", "secret")

        other.execute_command("ACL", "SETUSER", "ann", "on", ">secret", "+@all")
        until("the user", logs_in)
        cluster.processes[0].kill()
        # It will need a snapshot, and have no room to store one.
        for _ in range(100):
            until("a write", lambda: succeeds(other.set, "key", os.urandom(CHUNK)))
        for reserve in [disks[0] / "data/tables/reserve", *disks[0].glob("data/wal/spare-*")]:
            reserve.unlink()
        fill(disks[0])
        cluster.start(0)
        until("the user", logs_in)
        await_problem(cluster, "the disk of n1")
        other.execute_command("ACL", "DELUSER", "ann")
        until("the refusal", lambda: not logs_in())


@pytest.mark.parametrize("cause", ["table", "topic", "file"])
def test_full_disks(tmp_path, cause):
    with contextlib.ExitStack() as stack:
        (cluster, disks), archive = on_small_disks(stack, tmp_path), tmp_path / "archive"
        services = Services(cluster)
        tables = ["big (id SERIAL, v LONGBLOB)", "small (id SERIAL)", "old (id SERIAL)"]
        cluster.sql(*[f"CREATE TABLE shop.{table}" for table in tables])
        cluster.sql("INSERT INTO shop.old VALUES (1), (2)", "CREATE INDEX i ON shop.old (id)")
        cluster.sql("CREATE VIEW shop.v AS SELECT 1", "CREATE DATABASE vacant")
        cluster.sql(f"INSERT INTO shop.big (v) VALUES (X'{os.urandom(CHUNK).hex()}')")
        cluster.sql(*["INSERT INTO shop.big (v) SELECT v FROM shop.big"] * 2)
        cluster.run("topic", "create", "big")
        cluster.run("topic", "create", "old")
        assert cluster.s3("PUT", "media/old", b"x" * 100_000)[0] == 200
        with services.load():
            until("the first probes", lambda: lists_services(cluster, "HEALTH"), pause=0.5)
            refused_since = None

            def stays_full():
                nonlocal refused_since
                if cause == "file":
                    for disk in disks:
                        fill(disk)
                succeeds(append if cause == "topic" else insert, cluster)
                refused_since = (refused_since or time.monotonic()) if is_full(cluster) else None
                return refused_since and time.monotonic() > refused_since + 5

            until("full disks", stays_full, pause=0)
            await_problem(cluster, "the disk of n", "make the disk larger")
            until("the failing services", lambda: lists_services(cluster, "FAILS ON"), pause=0.5)

            cluster.restart()
            until("SQL", lambda: succeeds(cluster.sql, "SELECT * FROM shop.old"))
            # A start frees the log, so the disks may have room again.
            refused_since = None
            until("full disks", stays_full, pause=0)
            assert read_in_a_new_group(cluster, "events") == b"0"
            assert cluster.s3("GET", "media/old")[2] == b"x" * 100_000
            assert "1114" in until("a refusal", lambda: refusal_of(insert, cluster))
            assert cluster.s3("DELETE", "media/old")[0] == 204
            assert cluster.sql("DELETE FROM shop.old WHERE id = 1", "TABLE shop.old") == [(2,)]
            # Collected garbage can make room at any time, and then the rows are simply gone.
            refusal = refusal_of(cluster.sql, "DELETE FROM shop.big")
            assert "smaller batches" in refusal if refusal else not cluster.sql("TABLE shop.big")
            run = ["archive", "run", archive, *cluster.flags]
            with Background(tmp_path / "log", *run) as archiver:
                archiver.wait_for("archiving to")
                until("its state", lambda: metric(cluster, "underpin_archive_troubled") is not None)
            cluster.run("archive", "forget", archive)
            cluster.sql("DROP INDEX i ON shop.old", "DROP VIEW shop.v", "DROP DATABASE vacant")
            cluster.sql("TRUNCATE shop.old", "DROP TABLE shop.old")
            cluster.run("topic", "delete", "old")

            began = time.monotonic()
            if cause == "table":
                cluster.sql("DROP TABLE shop.big", "PURGE BINARY LOGS BEFORE NOW()")
            elif cause == "topic":
                cluster.run("topic", "delete", "big")
            for disk in disks if cause == "file" else []:
                (disk / "foreign").unlink()
            services.await_writes()
            print(f"{cause}: all services write {time.monotonic() - began:.1f} s later")
            await_no_problem(cluster)
            assert metric(cluster, "underpin_disk_full") == 0
