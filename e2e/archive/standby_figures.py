"""Prints what a failover loses and takes, and what following costs, with three nodes on each side.

`docs/design/archive.md` says how to run it.
"""

import argparse
import os
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from servers import Background, Cluster, points, until
from shop import Shop
from test_standby import await_new_point, follower

VALUE_BYTES = 1_000


def load(cluster, first, megabytes):
    """Half of the data is keys, a quarter rows, and a quarter files."""
    set_keys(cluster, range(first * 500, (first + megabytes) * 500))
    insert_rows(cluster, range(first * 250, (first + megabytes) * 250))
    for number in range(first // 4, (first + megabytes) // 4):
        assert cluster.s3("PUT", f"stock/{number}", os.urandom(1_000_000))[0] == 200


def set_keys(cluster, numbers):
    keys = cluster.redis("stock").pipeline(transaction=False)
    for number in numbers:
        if len(keys.set(number, os.urandom(VALUE_BYTES))) >= 1_000:
            keys.execute()
    keys.execute()


def insert_rows(cluster, numbers):
    with cluster.mysql() as connection, connection.cursor() as cursor:
        for start in range(0, len(numbers), 500):
            some = numbers[start : start + 500]
            rows = ",".join(f"({n}, x'{os.urandom(VALUE_BYTES).hex()}')" for n in some)
            cursor.execute(f"INSERT INTO shop.stock VALUES {rows}")


def flood_keys(cluster, numbers):
    """As fast as the cluster takes small keys."""
    load = ["-t", "set", "-d", "100", "-c", "32", "-P", "16", "-r", str(1 << 30), "-q"]
    words = ["redis-benchmark", "-p", str(cluster.port("resp")), "-n", str(len(numbers)), *load]
    subprocess.run(words, check=True, capture_output=True)


def flood_rows(cluster, numbers):
    with ThreadPoolExecutor() as pool:
        size = len(numbers) // 4
        parts = [numbers[start : start + size] for start in range(0, len(numbers), size)]
        list(pool.map(lambda part: insert_rows(cluster, part), parts))


def cpu_seconds(processes):
    fields = [Path(f"/proc/{it.process.pid}/stat").read_text().split() for it in processes]
    return sum(int(it[13]) + int(it[14]) for it in fields) / os.sysconf("SC_CLK_TCK")


def timed(work):
    began = time.monotonic()
    work()
    return time.monotonic() - began


def catch_up(standby, archive):
    """Returns the seconds and the processor seconds until the standby has the newest point."""
    nodes, number = list(standby.processes.values()), points(archive)[-1]["point"]
    before = cpu_seconds(nodes)
    with follower(standby, archive) as following:
        until("the follower", lambda: following.log.read_text().count("following") > 0)
        seconds = timed(lambda: await_line(following, f"point {number} of", "is applied"))
        used = cpu_seconds([*nodes, following]) - before
    following.log.unlink()
    return seconds, used


def await_line(process, start, end):
    while not any(
        it.startswith(start) and it.endswith(end) for it in process.log.read_text().splitlines()
    ):
        assert process.process.poll() is None, process.log.read_text()
        time.sleep(0.05)


def measure(folder, megabytes):
    archive = folder / "archive"
    with Cluster(folder, 3) as primary, Cluster(folder, 3) as standby:
        shop, once = Shop(primary, clerks=3), ["archive", "run", archive, "--once"]
        primary.run("bucket", "create", "stock", "--shards=8")
        primary.s3("PUT", "stock")
        primary.sql("CREATE TABLE shop.stock (id BIGINT PRIMARY KEY, body BLOB)")
        for first, size in [(0, megabytes // 10), (megabytes // 10, megabytes)]:
            load(primary, first, size - first)
            primary.run(*once)
            print(f"{size} MB: copied in {catch_up(standby, archive)[0]:.0f} s", flush=True)
            set_keys(primary, range(10_000))
            primary.run(*once)
            used = catch_up(standby, archive)[1]
            print(f"{size} MB: 10,000 changed keys cost {used:.2f} s of processor time", flush=True)
        for name, write, count in [("keys", flood_keys, 500_000), ("rows", flood_rows, 100_000)]:
            beyond = range(megabytes * 500, megabytes * 500 + count)
            seconds = timed(partial(write, primary, beyond))
            # The rows reach their shards later, and a standby gets them a second time then.
            time.sleep(6)
            primary.run(*once)
            ratio = seconds / catch_up(standby, archive)[0]
            print(f"{len(beyond) / seconds:.0f} {name} a second; followed at {ratio:.2f} of that")

        words = ["archive", "run", archive, "--every=4s", *primary.flags]
        with (
            Background(folder / "archiver.log", *words) as archiving,
            follower(standby, archive) as following,
        ):
            with shop:
                for _ in range(3):
                    await_new_point(archive, following)
                shop.note_zxid(primary)
                time.sleep(3)
                killed = time.time()
                for process in [*primary.processes.values(), archiving]:
                    process.kill()
                shop.is_over = True
                print(standby.run("standby", "promote", archive, "--primary-is-lost"))
                standby.redis().set("works", 1)
                standby.sql("INSERT INTO shop.colors VALUES ()")
                print(f"clients work again after {time.time() - killed:.1f} s")
            lost = shop.check(standby)
        span = killed - min(lost.values(), default=killed)
        print(f"{len(lost)} of {len(shop.orders)} orders are lost, those of {span:.1f} s")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=2_000)
    with tempfile.TemporaryDirectory() as temporary:
        measure(Path(temporary), parser.parse_args().megabytes)
