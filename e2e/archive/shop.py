"""A shop whose orders use every counter that a promotion must raise."""

import threading
import time

import confluent_kafka as ck
from servers import DEADLINE, until
from workload import PARTITIONS, kafka, read_topic


def invoice(number):
    return b"%012d" % number * 2_000


def producer_id(cluster):
    """The id that a new idempotent producer gets."""
    writer = ck.Producer(kafka(cluster, enable_idempotence=True))
    writer.produce("log", b"")
    assert writer.flush(DEADLINE) == 0
    keys = cluster.redis().pipeline(transaction=False)
    keys.execute_command("UNDERPIN.BUCKET", "SYSTEM", "SELECT", "_kafka")
    return int(keys.get("producer_ids").execute()[1])


class Shop:
    """Takes orders within a `with` block. An order's invoice comes first, and its row and its
    message are one commit."""

    def __init__(self, cluster, clerks=2):
        self.cluster, self.is_over = cluster, False
        # What clients have seen, and when each order was acknowledged.
        self.seen = {name: [] for name in ["fence", "number", "snowflake", "row", "zxid"]}
        self.orders = {}
        cluster.s3("PUT", "invoices")
        for topic in ["orders", "log"]:
            cluster.run("topic", "create", topic, "--partitions", PARTITIONS)
        cluster.redis().execute_command("ID.CREATE", "orders", "RANGES", "STRICT")
        cluster.sql(
            "CREATE DATABASE shop",
            "CREATE TABLE shop.orders (id INT AUTO_INCREMENT PRIMARY KEY, number BIGINT UNIQUE)",
            "CREATE TABLE shop.colors (id TINYINT AUTO_INCREMENT PRIMARY KEY)",
        )
        self.threads = [threading.Thread(target=self.work, args=[n]) for n in range(clerks)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_over = True
        for thread in self.threads:
            thread.join()

    def advance(self, count):
        goal = len(self.orders) + count
        until("orders", lambda: len(self.orders) >= goal)

    def work(self, clerk):
        while not self.is_over:
            try:
                self.order(self.cluster, clerk)
            except Exception as error:  # Every client has errors of its own.
                print(f"clerk {clerk}: {error!r:.150}")
                time.sleep(0.3)

    def order(self, cluster, clerk=0):
        node = clerk % len(cluster.blocks)
        call = cluster.redis(node=node).execute_command
        self.seen["fence"].append(int(call("LOCK.ACQUIRE", f"till-{clerk}", "me", 60_000)[0]))
        self.seen["snowflake"].append(int(call("ID.NEXT")))
        self.seen["number"].append(number := int(call("ID.NEXT", "orders")))
        assert cluster.s3("PUT", f"invoices/{number}", invoice(number), node=node)[0] == 200
        with cluster.mysql(node) as connection, connection.cursor() as cursor:
            cursor.execute("BEGIN")
            cursor.execute(f"INSERT INTO shop.orders (number) VALUES ({number})")
            self.seen["row"].append(cursor.lastrowid)
            cursor.execute(f"INSERT INTO underpin_topics.orders (_value) VALUES ('{number}')")
            cursor.execute("COMMIT")
        self.orders[number] = time.time()
        call("LOCK.RELEASE", f"till-{clerk}", "me")

    def note_zxid(self, cluster):
        tree = cluster.tree()
        for _ in range(20):
            self.seen["zxid"].append(tree.set("/", b"").mzxid)
        tree.stop()

    def check(self, cluster):
        """Checks a promoted standby, and returns the orders that it lacks with their times."""
        before = {name: max(values) for name, values in self.seen.items()}
        for values in self.seen.values():
            values.clear()
        self.order(cluster)
        self.note_zxid(cluster)
        assert [name for name in before if self.seen[name][0] <= before[name]] == []
        numbers = sorted(row[0] for row in cluster.sql("SELECT number FROM shop.orders"))

        def messages():
            values = sorted(map(int, sum(read_topic(cluster, "orders"), [])))
            return values if len(values) >= len(numbers) else None

        assert until("the messages", messages, pause=0.2) == numbers
        for number in numbers:
            assert cluster.s3("GET", f"invoices/{number}")[2] == invoice(number)
        return {number: self.orders[number] for number in self.orders.keys() - set(numbers)}
