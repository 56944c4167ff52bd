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


def fill_up(cluster, grow):
    """Calls `grow` until writes have been refused for five seconds."""
    refused_since = None

    def stays_full():
        nonlocal refused_since
        grow()
        refused_since = (refused_since or time.monotonic()) if is_full(cluster) else None
        return refused_since and time.monotonic() > refused_since + 5

    until("full disks", stays_full, pause=0)


def create_tables(cluster):
    tables = ["big (id SERIAL, v LONGBLOB)", "small (id SERIAL)", "old (id SERIAL)"]
    cluster.sql(*[f"CREATE TABLE shop.{table}" for table in tables])
    cluster.sql(f"INSERT INTO shop.big (v) VALUES (X'{os.urandom(CHUNK).hex()}')")
    cluster.sql(*["INSERT INTO shop.big (v) SELECT v FROM shop.big"] * 2)


def lists_services(cluster, heading):
    table = status(cluster).partition(heading)[2].partition("\n\n")[0]
    return all(f"\n{name} " in table for name in ["sql", "topics", "files"])


def on_small_disks(stack, folder, sizes=("96m", "128m", "128m"), settings=SETTINGS):
    """Returns a cluster and its disks. By default, the first one is full long before the others."""
    disks = []

    def prepare(home):
        disks.append(mount(stack, home / "disk", sizes[len(disks)]))
        (home / "disk/data").mkdir()
        (home / "data").symlink_to("disk/data")

    return stack.enter_context(Cluster(folder, len(sizes), settings, prepare)), disks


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


def test_dropping_one_of_two_tables_frees_files_that_are_larger_than_the_reserve(tmp_path):
    with contextlib.ExitStack() as stack:
        cluster, _ = on_small_disks(stack, tmp_path, ["500m"], settings="")
        cluster.sql("CREATE DATABASE shop")
        create_tables(cluster)
        cluster.sql("CREATE TABLE shop.kept LIKE shop.big")
        copy = "INSERT INTO shop.kept (v) SELECT v FROM shop.big ORDER BY id LIMIT 4"
        fill_up(cluster, lambda: succeeds(insert, cluster) and succeeds(cluster.sql, copy))
        kept = cluster.sql("CHECKSUM TABLE shop.kept")
        cluster.sql("DROP TABLE shop.big", "PURGE BINARY LOGS BEFORE NOW()")
        until("a write", lambda: not is_full(cluster), pause=0.5)
        assert cluster.sql("CHECKSUM TABLE shop.kept") == kept


def test_the_events_of_deletes_cannot_use_up_the_reserve(tmp_path):
    with contextlib.ExitStack() as stack:
        cluster, [disk] = on_small_disks(stack, tmp_path, ["256m"])
        cluster.sql("CREATE DATABASE shop")
        create_tables(cluster)
        for _ in range(10):
            insert(cluster)
        # Whatever a merge frees, the other program takes.
        fill_up(cluster, lambda: (fill(disk), succeeds(insert, cluster)))
        delete = "DELETE FROM shop.big LIMIT 1"
        refusals = (fill(disk) or refusal_of(cluster.sql, delete) for _ in range(40))
        assert "sql_log_bin = 0" in next(filter(None, refusals))
        cluster.sql("SET sql_log_bin = 0", delete)
        (disk / "foreign").unlink()
        until("a delete", lambda: succeeds(cluster.sql, delete))


@pytest.mark.parametrize("cause", ["table", "topic", "file"])
def test_full_disks(tmp_path, cause):
    with contextlib.ExitStack() as stack:
        (cluster, disks), archive = on_small_disks(stack, tmp_path), tmp_path / "archive"
        services = Services(cluster)
        create_tables(cluster)
        cluster.sql("INSERT INTO shop.old VALUES (1), (2)", "CREATE INDEX i ON shop.old (id)")
        cluster.sql("CREATE VIEW shop.v AS SELECT 1", "CREATE DATABASE vacant")
        cluster.run("topic", "create", "big")
        cluster.run("topic", "create", "old")
        assert cluster.s3("PUT", "media/old", b"x" * 100_000)[0] == 200
        with services.load():
            until("the first probes", lambda: lists_services(cluster, "HEALTH"), pause=0.5)

            def grow():
                if cause == "file":
                    for disk in disks:
                        fill(disk)
                succeeds(append if cause == "topic" else insert, cluster)

            fill_up(cluster, grow)
            await_problem(cluster, "the disk of n", "make the disk larger")
            until("the failing services", lambda: lists_services(cluster, "FAILS ON"), pause=0.5)

            cluster.restart()
            until("SQL", lambda: succeeds(cluster.sql, "SELECT * FROM shop.old"))
            # A start frees the log, so the disks may have room again.
            fill_up(cluster, grow)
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
            # The status tells for an hour that the binlog has made room.
            await_no_problem(cluster, but="the binlog dropped its oldest part")
            # A snapshot can fill the smallest disk again, until the dropped rows are collected.
            until("room on n1", lambda: metric(cluster, "underpin_disk_full") == 0)
