"""Clients that write to every service, and what any cut through their work must hold.

Each counter writes 1, 2, 3 and so on to one service, and notes when each write began and when it
was acknowledged. A bank moves money in SQL, under a changefeed. A pipeline copies one topic to
another in Kafka's transactions. A chain writes each number to several services in turn, so a cut
has it in a later one only if it is in all earlier ones.
"""

import gc
import json
import random
import threading
import time
from datetime import datetime

import confluent_kafka as ck
from servers import DEADLINE, until

ACCOUNTS, PARTITIONS = 5, 2
COUNTERS = ["keys", "spread", "carts", "sql", "topic", "files", "tree", "chain"]
KAFKA = {"log_level": 0, "socket.timeout.ms": 10_000, "reconnect.backoff.max.ms": 500}


def seconds(text):
    return datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


def kafka(cluster, **more):
    more = {name.replace("_", "."): value for name, value in more.items()}
    return {"bootstrap.servers": cluster.addresses("kafka")} | KAFKA | more


def read_topic(cluster, topic):
    """The committed values of each partition."""
    reader = ck.Consumer(kafka(cluster, group_id="reader", enable_partition_eof=True))
    reader.assign([ck.TopicPartition(topic, n, ck.OFFSET_BEGINNING) for n in range(PARTITIONS)])
    values, ended, deadline = [[] for _ in range(PARTITIONS)], set(), time.monotonic() + DEADLINE
    while len(ended) < PARTITIONS:
        assert time.monotonic() < deadline, f"{topic} does not end"
        if (message := reader.poll(0.1)) is None:
            continue
        if message.error() is None:
            values[message.partition()].append(message.value())
        elif message.error().code() == ck.KafkaError._PARTITION_EOF:
            ended.add(message.partition())
    reader.close()
    return values


class Pipeline:
    """Copies each input to both partitions of the output."""

    def __init__(self, cluster):
        self.writer = ck.Producer(kafka(cluster, transactional_id="pipeline", linger_ms=0))
        self.writer.init_transactions(DEADLINE)
        self.reader = ck.Consumer(kafka(cluster, group_id="pipeline", enable_auto_commit=False))
        [place] = self.reader.committed([ck.TopicPartition("input", 0)], 30)
        self.reader.assign([ck.TopicPartition("input", 0, max(place.offset, 0))])

    def close(self):
        self.reader.close()
        del self.writer

    def step(self):
        """Returns the last input that it has copied."""
        messages = [message for message in self.reader.consume(200, 0.05) if not message.error()]
        if not messages:
            return None
        if random.random() < 0.1:
            self.writer.begin_transaction()
            self.writer.produce("output", b"aborted", partition=0)
            self.writer.flush(30)
            self.writer.abort_transaction(30)
        self.writer.begin_transaction()
        for partition in range(PARTITIONS):
            for message in messages:
                self.writer.produce("output", message.value(), partition=partition)
            self.writer.flush(30)
        place = [ck.TopicPartition("input", 0, messages[-1].offset() + 1)]
        self.writer.send_offsets_to_transaction(place, self.reader.consumer_group_metadata(), 30)
        self.writer.commit_transaction(30)
        return messages[-1].value()


class Workload:
    """It runs within a `with` block. A client that fails connects again, to any node."""

    def __init__(self, cluster, pause=0.02):
        self.cluster, self.pause, self.is_over = cluster, pause, False
        # By counter, when each number was first sent and when it was acknowledged.
        self.times = {name: [] for name in COUNTERS}
        cluster.run("bucket", "create", "carts", "--leaderless")
        cluster.run("bucket", "create", "spread", "--ordered")
        cluster.s3("PUT", "files")
        for topic in ["input", "output", "ledger", "chain"]:
            cluster.run("topic", "create", topic, "--partitions", PARTITIONS)
        cluster.sql(
            "CREATE DATABASE bank",
            "CREATE TABLE bank.accounts (id INT PRIMARY KEY, amount INT)",
            "CREATE TABLE bank.ledger (id INT PRIMARY KEY)",
            "INSERT INTO bank.accounts VALUES " + ",".join(f"({n}, 100)" for n in range(ACCOUNTS)),
            "CREATE CHANGEFEED ledger FOR bank.ledger FROM START",
        )
        self.producer = ck.Producer(kafka(cluster, enable_idempotence=True, linger_ms=0))
        self.tree = cluster.tree()
        self.tree.create("/counter", b"0")
        self.tree.create("/chain", b"0")
        self.threads = [threading.Thread(target=self.count, args=[name]) for name in self.times]
        self.threads.append(threading.Thread(target=self.copy))

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_over = True
        for thread in self.threads:
            thread.join()
        self.tree.stop()
        # A Kafka client that lives on creates its topics in the next cluster with these ports.
        del self.producer
        gc.collect()

    def advance(self, count):
        """Waits until every counter has made so many more writes."""
        before = {name: len(times) for name, times in self.times.items()}
        until("writes", lambda: all(len(self.times[it]) >= before[it] + count for it in before))

    def count(self, name):
        times, began = self.times[name], None
        while not self.is_over:
            began = began or time.time()
            try:
                self.write(name, len(times) + 1, random.randrange(len(self.cluster.blocks)))
                times.append((began, time.time()))
                began = None
            except Exception as error:  # Every client has errors of its own.
                print(f"{name}: {error!r:.150}")
                time.sleep(0.3)
            time.sleep(self.pause)
        times.append((began or time.time(), float("inf")))

    def write(self, name, number, node):
        """Repeating it does no harm."""
        if name in ("keys", "spread"):
            # The last twenty numbers stay, spread over the shards.
            keys = self.cluster.redis("spread" if name == "spread" else 0, node).pipeline()
            keys.set(f"{number % 10}:{number}", number).delete(f"{number % 10}:{number - 20}")
            keys.execute()
        elif name == "carts":
            self.cluster.redis("carts", node).set(number, "")
        elif name == "sql":
            with self.cluster.mysql(node) as connection, connection.cursor() as cursor:
                cursor.execute("BEGIN")
                if cursor.execute(f"INSERT IGNORE INTO bank.ledger VALUES ({number})"):
                    move = "UPDATE bank.accounts SET amount = amount + %s WHERE id = %s"
                    cursor.execute(move, (-number, number % ACCOUNTS))
                    cursor.execute(move, (number, (number + 1) % ACCOUNTS))
                cursor.execute("COMMIT")
        elif name == "topic":
            self.producer.produce("input", str(number), partition=0)
            assert self.producer.flush(DEADLINE) == 0
        elif name == "files":
            body = b"%08d" % number * 20_000
            assert self.cluster.s3("PUT", "files/counter", body, node=node)[0] == 200
        elif name == "chain":
            self.cluster.redis(1, node).zadd("chain", {"number": number}, gt=True)
            for partition in range(PARTITIONS):
                records = {"records": [{"value": str(number), "partition": partition}]}
                answer = self.cluster.http("POST", "/v1/topics/chain/records", records, node=node)
                assert answer[0] == 200
            self.tree.set("/chain", b"%d" % number)
        else:
            self.tree.set("/counter", b"%d" % number)

    def copy(self):
        while not self.is_over:
            try:
                pipeline = Pipeline(self.cluster)
                while not self.is_over:
                    pipeline.step()
            except ck.KafkaException as error:
                print(f"pipeline: {error!r:.150}")

    def check(self, restored, began, ended, point=None):
        """Checks a cluster that was restored from a cut between these times."""
        # A leaderless bucket is read key by key, so only the earlier numbers must all be there.
        carts = {int(key) for key in restored.redis("carts").keys()}
        found, starts = {"carts": max(carts, default=0)}, dict.fromkeys(COUNTERS, began)
        if read := (point or {}).get("older", {}).get("the leaderless bucket carts"):
            starts["carts"] = seconds(read)
        for name, bucket in [("keys", 0), ("spread", "spread")]:
            numbers = sorted(int(key[2:]) for key in restored.redis(bucket).keys())
            found[name] = max(numbers, default=0)
            assert numbers == list(range(1, found[name] + 1))[-20:], name
        ledger = [row[0] for row in restored.sql("SELECT id FROM bank.ledger ORDER BY id")]
        found["sql"] = len(ledger)
        assert restored.sql("SELECT SUM(amount) FROM bank.accounts") == [(100 * ACCOUNTS,)]
        inputs = read_topic(restored, "input")[0]
        found["topic"] = len(inputs)
        assert inputs == [b"%d" % n for n in range(1, len(inputs) + 1)]
        body = restored.s3("GET", "files/counter")[2]
        found["files"] = int(body[:8])
        assert body == body[:8] * 20_000
        tree = restored.tree()
        found["tree"] = int(tree.get("/counter")[0])
        found["chain"] = int(tree.get("/chain")[0])
        tree.stop()
        chain = [restored.redis(1).zscore("chain", "number")]
        chain += [max(map(int, values)) for values in read_topic(restored, "chain")]
        # A busy machine may miss the tree's pause, and the cut then says so.
        chain += [] if "the tree" in (point or {}).get("newer", []) else [found["chain"]]
        chain += [chain[0] - 1]
        assert chain == sorted(chain, reverse=True)
        for name, times in self.times.items():
            # Times in an archive are rounded down to milliseconds.
            least = sum(acknowledged < starts[name] for _, acknowledged in times)
            most = sum(sent < ended + 0.001 for sent, _ in times)
            assert least <= found[name] <= most, (name, least, found[name], most)
            assert name != "carts" or carts >= set(range(1, least + 1))

        # No transaction is there in part, and the pipeline resumes without a gap or a duplicate.
        first, second = read_topic(restored, "output")
        assert first == second == inputs[: len(first)]
        restored.http(
            "POST", "/v1/topics/input/records", {"records": [{"value": "end", "partition": 0}]}
        )
        pipeline = Pipeline(restored)
        until("the pipeline", lambda: pipeline.step() == b"end", pause=0)
        pipeline.close()
        assert read_topic(restored, "output") == [[*inputs, b"end"]] * PARTITIONS

        # The changefeed goes on, and has each row of the table once.
        restored.sql("INSERT INTO bank.ledger VALUES (0)")

        def published():
            [feed] = restored.sql("SHOW CHANGEFEEDS")
            assert not feed[4], feed
            values = sum(read_topic(restored, "ledger"), []) if int(feed[3]) == 0 else []
            ids = sorted(json.loads(value)["after"]["id"] for value in values)
            return ids if 0 in ids else None

        assert until("the changefeed", published, pause=0.2) == [0, *ledger]
        # No record has moved to a later offset, where its consumers would get it again.
        logs = json.loads(restored.http("GET", "/v1/topics/ledger")[2])["logs"]
        assert sum(log["end"] for log in logs) == len(ledger) + 1
