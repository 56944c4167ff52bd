"""Messages equal rows, and a pipeline counts exactly, while nodes and consumers die and pause.

Each key has a counter in a row. A transaction raises it and sends the new value as a message, so a
topic is right exactly if it has 1, 2, 3 and so on for each key, up to the row's value.
"""

import contextlib
import os
import random
import re
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import pymysql
from clients import committed, create_topic, read_all
from servers import Cluster, until

ROUNDS = int(os.environ.get("UNDERPIN_ROUNDS", "1"))
KEYS, PARTITIONS = 6, 3
SEND = "INSERT INTO underpin_topics.orders (_key, _value, _headers) VALUES (%s, %s, %s)"


def prepare(cluster):
    create_topic(cluster, "orders", PARTITIONS)
    create_topic(cluster, "copies", 2)
    zeros = ", ".join(f"({key}, 0)" for key in range(KEYS))
    offsets = ", ".join(f"('stage', 'orders', {index}, 0)" for index in range(PARTITIONS))
    cluster.sql(
        "CREATE DATABASE shop",
        "CREATE TABLE shop.counters (k INT PRIMARY KEY, n INT)",
        "CREATE TABLE shop.totals LIKE shop.counters",
        f"INSERT INTO shop.counters VALUES {zeros}",
        f"INSERT INTO shop.totals VALUES {zeros}",
        f"INSERT INTO underpin_groups.offsets VALUES {offsets}",
    )


class Writers:
    """Clients of random nodes. They note the highest value of each key that was acknowledged."""

    def __init__(self, cluster):
        self.cluster, self.is_over = cluster, False
        self.commits, self.acknowledged = 0, dict.fromkeys(range(KEYS), 0)
        self.threads = [threading.Thread(target=self.run) for _ in range(2)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_over = True
        for thread in self.threads:
            thread.join()

    def advance(self, count):
        wanted = self.commits + count
        until("more commits", lambda: self.commits >= wanted)

    def run(self):
        while not self.is_over:
            node = random.randrange(len(self.cluster.blocks))
            with contextlib.suppress(pymysql.Error), self.cluster.mysql(node) as connection:
                while not self.is_over:
                    self.commit_one(connection.cursor(), random.randrange(KEYS))
                    time.sleep(0.03)
            time.sleep(0.05)

    def commit_one(self, cursor, key):
        cursor.execute("BEGIN")
        cursor.execute("SELECT n FROM shop.counters WHERE k = %s FOR UPDATE", [key])
        (count,) = cursor.fetchone()
        cursor.execute("SAVEPOINT s")
        cursor.execute(SEND, [key, 0, None])
        cursor.execute("ROLLBACK TO s")
        # Now and then it is a large transaction.
        padding = '{"pad": "%s"}' % ("x" * 300_000) if random.random() < 0.02 else None
        for _ in range(2 if padding else 1):
            count += 1
            cursor.execute(SEND, [key, count, padding])
        cursor.execute("UPDATE shop.counters SET n = %s WHERE k = %s", [count, key])
        if random.random() < 0.1:
            cursor.execute("ROLLBACK")
            return
        cursor.execute("COMMIT")
        self.acknowledged[key] = max(self.acknowledged[key], count)
        self.commits += 1


class Stages:
    """The consumers of the pipeline, as processes."""

    def __init__(self, cluster, count):
        ports = [str(cluster.port("mysql", node)) for node in range(len(cluster.blocks))]
        program = Path(__file__).with_name("stage.py")
        self.command = [sys.executable, program, cluster.addresses("kafka"), *ports]
        self.processes = [subprocess.Popen(self.command) for _ in range(count)]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.wait()

    def replace_one(self):
        self.processes.append(subprocess.Popen(self.command))
        self.processes[0].kill()
        self.processes.pop(0).wait()


def counts(cluster, table):
    def read():
        with contextlib.suppress(pymysql.OperationalError):
            return dict(cluster.sql(f"SELECT k, n FROM shop.{table}"))

    return until(table, read)


def check(cluster):
    """Waits for the pipeline, and compares both topics and the group with the rows."""
    counters = counts(cluster, "counters")

    def has_caught_up():
        totals = counts(cluster, "totals")
        return all(totals[key] >= counters[key] for key in counters)

    until("the pipeline", has_caught_up, pause=0.3)
    assert counts(cluster, "totals") == counters
    for topic in ["orders", "copies"]:
        # This waits for the messages that are on their way.
        assert cluster.sql(f"SELECT COUNT(*) FROM underpin_topics.{topic}") == [
            (sum(counters.values()),)
        ]
        values = {key: [] for key in counters}
        for message in read_all(cluster, topic):
            values[int(message.key())].append(int(message.value()))
        assert values == {key: list(range(1, count + 1)) for key, count in counters.items()}
    rows = cluster.sql("SELECT next_offset FROM underpin_groups.offsets ORDER BY partition_id")
    wanted = [offset for (offset,) in rows]
    until("the group's copy", lambda: committed(cluster, "stage", "orders", PARTITIONS) == wanted)
    return counters


def manager(cluster):
    """The node on which the number of commits rises."""

    def commits(node):
        text = cluster.http("GET", "/metrics", node=node)[2].decode()
        return re.findall(r"^underpin_sql_commits_total\S* (\d+)", text, re.M)

    def find():
        with contextlib.suppress(OSError):
            return [
                node for node in nodes if commits(node) != before.setdefault(node, commits(node))
            ]

    nodes, before = range(len(cluster.blocks)), {}
    return until("the manager", find, pause=0.2)[0]


@contextlib.contextmanager
def paused(process):
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def test_a_pipeline_counts_exactly_through_kills_pauses_and_restores(tmp_path):
    backup, archive = tmp_path / "backup", tmp_path / "archive"
    with Cluster(tmp_path, 3) as cluster:
        prepare(cluster)
        with Stages(cluster, 2) as stages:
            with Writers(cluster) as writers:
                until("the pipeline", lambda: any(counts(cluster, "totals").values()))
                before_copies = dict(writers.acknowledged)
                cluster.run("backup", backup)
                for turn in range(ROUNDS):
                    # Its session ends meanwhile, so it resumes with records that are not its own.
                    with paused(stages.processes[0]):
                        resumes_at, node = time.monotonic() + 7, manager(cluster)
                        cluster.processes[node].kill()
                        writers.advance(20)
                        cluster.start(node)
                        time.sleep(max(0, resumes_at - time.monotonic()))
                    writers.advance(20)
                    stages.replace_one()
                    if turn % 2:
                        with paused(cluster.processes[manager(cluster)].process):
                            time.sleep(random.uniform(0, 12))
                        writers.advance(20)
                    if ROUNDS > 1:
                        cluster.run("archive", "run", archive, "--once")
            counters = check(cluster)
        assert all(counters[key] >= count for key, count in writers.acknowledged.items())
        print(f"{sum(counters.values())} messages through {ROUNDS} rounds of faults")
    restores = [["restore", backup], ["archive", "restore", archive, "--time=latest"]]
    # The short run leaves the archive out, which cuts its points as a backup does.
    for command in restores[:ROUNDS]:
        with Cluster(tmp_path) as restored:
            restored.run(*command)
            with Writers(restored) as writers:
                writers.advance(10)
            # The group has the members of the original until their sessions end.
            with Stages(restored, 1):
                counters = check(restored)
            assert all(counters[key] >= count for key, count in before_copies.items())
