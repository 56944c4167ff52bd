"""Measures what an archive costs, on clusters that it starts in a temporary directory.

UNDERPIN_BIN=target/release/underpin UNDERPIN_FIRST_PORT=21000 python3 e2e/archive/figures.py
"""

import argparse
import random
import re
import shutil
import tempfile
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import confluent_kafka as ck
from servers import DEADLINE, FREE_BLOCKS, Background, Cluster, points
from workload import kafka

VALUE_BYTES, FILE_BYTES, ITEMS_IN_REQUEST = 100, 100_000, 1_000
TABLE = ["CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY, v BLOB)"]


def batches(count):
    starts = range(0, count, ITEMS_IN_REQUEST)
    return (range(start, min(count, start + ITEMS_IN_REQUEST)) for start in starts)


def load_keys(cluster, count):
    keys = cluster.redis()
    for batch in batches(count):
        keys.mset({n: random.randbytes(VALUE_BYTES) for n in batch})


def load_rows(cluster, count):
    with cluster.mysql() as connection:
        for batch in batches(count):
            rows = ",".join(f"({n},X'{random.randbytes(VALUE_BYTES).hex()}')" for n in batch)
            connection.query(f"REPLACE INTO shop.t VALUES {rows}")


def load_records(cluster, count):
    producer = ck.Producer(kafka(cluster, enable_idempotence=True))
    for batch in batches(count):
        for _ in batch:
            producer.produce("events", random.randbytes(VALUE_BYTES))
        assert producer.flush(DEADLINE) == 0


def load_files(cluster, count):
    for n in range(count * VALUE_BYTES // FILE_BYTES):
        assert cluster.s3("PUT", f"files/{n}", random.randbytes(FILE_BYTES))[0] == 200


LOADERS = {"keys": load_keys, "rows": load_rows, "records": load_records, "files": load_files}


def prepare(cluster):
    cluster.sql(*TABLE)
    cluster.run("topic", "create", "events", "--partitions", "1")
    cluster.s3("PUT", "files")


def timed(work, *arguments):
    began = time.monotonic()
    work(*arguments)
    return time.monotonic() - began


def archive_once(cluster, archive):
    """Returns the seconds and the bytes of one point."""
    took = timed(cluster.run, "archive", "run", archive, "--once")
    return took, points(archive)[-1]["written_bytes"]


def increments(folder, options):
    for count in [options.items // 10, options.items]:
        archive = folder / f"increment-{count}"
        with Cluster(folder, options.nodes) as cluster:
            prepare(cluster)
            for load in LOADERS.values():
                load(cluster, count)
            base = archive_once(cluster, archive)
            # SQL removes the bookkeeping of the load for a while, which is no part of the changes.
            time.sleep(options.settle)
            archive_once(cluster, archive)
            for load in LOADERS.values():
                load(cluster, options.changes)
            took, size = archive_once(cluster, archive)
        shutil.rmtree(cluster.folder)
        print(f"{count} items of each kind: base {base[1]} bytes in {base[0]:.2f} s, ", end="")
        print(f"{options.changes} changes of each kind {size} bytes in {took:.2f} s")


def write_for(cluster, seconds):
    """Returns the SETs a second of four clients, and the longest one in seconds."""

    def client(node):
        keys, times, end = cluster.redis(node=node), [], time.monotonic() + seconds
        while time.monotonic() < end:
            times.append(timed(keys.set, random.randrange(100_000), random.randbytes(VALUE_BYTES)))
        return times

    with ThreadPoolExecutor(4) as pool:
        times = sum(pool.map(client, [n % len(cluster.blocks) for n in range(4)]), [])
    return len(times) / seconds, max(times)


def foreground_and_idle(folder, options):
    archive, address = folder / "running", f"127.0.0.1:{FREE_BLOCKS[-1]}"

    def metric(name):
        with urllib.request.urlopen(f"http://{address}/metrics", timeout=60) as answer:
            return float(re.search(f"archive_{name}{{.*}} (.*)", answer.read().decode())[1])

    def size():
        return sum(file.stat().st_size for file in archive.rglob("*") if file.is_file())

    with Cluster(folder, options.nodes) as cluster:
        prepare(cluster)
        for load in LOADERS.values():
            load(cluster, options.changes)
        before = write_for(cluster, options.seconds)
        run = ["archive", "run", archive, f"--every={options.every}", f"--metrics={address}"]
        with Background(folder / "archiver.log", *run, *cluster.flags) as archiver:
            archiver.wait_for("point 1 ")
            during = write_for(cluster, options.seconds)
            pause, cuts = metric("pause_max_seconds"), metric("points_total")
            time.sleep(options.settle)
            settled = size()
            time.sleep(options.seconds)
            print(f"an idle cluster: {size() - settled} bytes in {options.seconds} s")
        after = write_for(cluster, options.seconds)
    shutil.rmtree(cluster.folder)
    print(f"the longest of {cuts:.0f} cuts paused writes for at most {pause * 1000:.0f} ms")
    for name, (rate, longest) in [("before", before), ("with", during), ("after", after)]:
        print(f"SET {name} the archiver: {rate:.0f} a second, the longest {longest * 1000:.0f} ms")
    print(f"the rate changes by {(2 * during[0] / (before[0] + after[0]) - 1) * 100:+.1f} %")


def restores(folder, options):
    for kind, load in LOADERS.items():
        archive = folder / f"restore-{kind}"
        with Cluster(folder, options.nodes) as cluster:
            prepare(cluster)
            loading = timed(load, cluster, options.items)
            archive_once(cluster, archive)
        with Cluster(folder, options.nodes) as restored:
            restoring = timed(restored.run, "archive", "restore", archive, "--time=latest")
        for path in [cluster.folder, restored.folder, archive]:
            shutil.rmtree(path)
        megabytes = options.items * VALUE_BYTES / 1e6
        print(
            f"{megabytes:g} MB of {kind}: loaded in {loading:.2f} s, restored in {restoring:.2f} s"
        )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--items", type=int, default=1_000_000, help="keys, rows and records")
    parser.add_argument("--changes", type=int, default=1_000, help="of each kind in an increment")
    parser.add_argument("--nodes", type=int, default=3, choices=range(1, 6))
    parser.add_argument("--seconds", type=int, default=60, help="of each timed phase")
    parser.add_argument("--settle", type=int, default=60, help="seconds of rest after a load")
    parser.add_argument("--every", default="15s", help="the archiver's interval")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        for measure in [increments, foreground_and_idle, restores]:
            measure(Path(folder), options)


if __name__ == "__main__":
    main()
