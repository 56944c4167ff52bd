"""What takes the disks' space is explained, and the binlog cannot take all of it."""

import contextlib
import os
import time

from days import await_problem, metric, produce
from disks import explained_parts
from servers import Cluster, until
from test_disks import on_small_disks

MIB = 1 << 20
PIECE = 1 << 17


def test_usage_adds_up_with_every_kind_of_data_and_after_deletes(tmp_path):
    count = 60 * MIB // PIECE
    with Cluster(tmp_path, nodes=3, settings="[raft]\nsupport_ms = 3000\n") as cluster:
        cluster.sql("CREATE DATABASE shop")
        cluster.sql(*(f"CREATE TABLE shop.{it} (id SERIAL, v LONGBLOB)" for it in "ab"))
        cluster.run("bucket", "create", "stock", "--shards=3")
        cluster.run("topic", "create", "big", "--partitions=2")
        assert cluster.s3("PUT", "media")[0] == 200
        keys = [cluster.redis(), cluster.redis("stock")]
        with cluster.mysql() as connection, connection.cursor() as cursor:
            for n in range(count):
                keys[n % 2].set(n, os.urandom(PIECE))
                cursor.execute(f"INSERT INTO shop.{'ab'[n % 2]} (v) VALUES (RANDOM_BYTES(1024))")
                cursor.execute(
                    f"UPDATE shop.{'ab'[n % 2]} SET v = REPEAT(v, 128) WHERE id = LAST_INSERT_ID()"
                )
        for _ in range(count // 8):
            produce(cluster, "big", [os.urandom(PIECE) for _ in range(8)])
        for n in range(30):
            binary = {"content-type": "application/octet-stream"}
            assert cluster.s3("PUT", f"media/{n}", os.urandom(2 * MIB), binary)[0] == 200

        def has_all():
            parts = explained_parts(cluster)
            kinds = ["keys", "sql", "binlog", "topics", "files"]
            # The newest rows are only in the log.
            return all(40 * MIB < parts[it] < 70 * MIB for it in kinds) and parts

        parts = until("most rows in table files", has_all, pause=2)
        assert 450 * MIB < parts["replicas"] < 700 * MIB
        print(cluster.run("usage"))

        for n in range(0, count, 3):
            keys[n % 2].delete(n)
        cluster.sql("DROP TABLE shop.a", "DELETE FROM shop.b WHERE id % 2")
        cluster.sql("PURGE BINARY LOGS BEFORE NOW()")
        for n in range(20):
            assert cluster.s3("DELETE", f"media/{n}")[0] == 204
        cluster.run("topic", "delete", "big")

        until("the deletes", lambda: explained_parts(cluster)["replicas"] < 180 * MIB, pause=2)
        print(cluster.run("usage"))


def test_the_binlog_of_a_small_table_does_not_fill_the_disk(tmp_path):
    with contextlib.ExitStack() as stack:
        cluster, _ = on_small_disks(stack, tmp_path, ["256m"])
        cluster.sql("CREATE DATABASE shop", "CREATE TABLE shop.t (id SERIAL, v LONGBLOB)")
        cluster.sql("INSERT INTO shop.t (v) VALUES ('')")
        # Each update logs the row twice, so this writes 320 MiB, at 4 MiB a second at most.
        with cluster.mysql() as connection, connection.cursor() as cursor:
            for _ in range(640):
                cursor.execute("UPDATE shop.t SET v = REPEAT(RANDOM_BYTES(1024), 256)")
                time.sleep(1 / 8)
        print(await_problem(cluster, "the binlog dropped its oldest part", "the disk of n1"))
        assert "so the binlog has dropped its oldest" in (cluster.folder / "0/log").read_text()
        assert metric(cluster, "underpin_sql_binlog_dropped_bytes_total") > 64 * MIB
        assert metric(cluster, "underpin_sql_binlog_bytes") > 16 * MIB
