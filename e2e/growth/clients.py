"""Clients with redis-py that keep a steady pace while a cluster grows and shrinks, and know what must hold.

    python clients.py FILE BUCKET HOST:PORT…

Each line of FILE is a request: when it was due (seconds since 1970), and how long after that it was done (ms).
Once standard input ends, they stop, look whether all is there, and say so; what is wrong is the exit code 1.

BUCKET is the number of a bucket with shards of its own, so most transfers are between two shards.
"""

import json
import random
import sys
import threading
import time

import redis

ACCOUNTS, EACH, CLIENTS, PACE = 60, 1000, 8, 20.0


class Client:
    """One connection at a time; after an error it goes to the next node."""

    def __init__(self, number, bucket, nodes):
        self.number, self.bucket, self.nodes, self.at = number, bucket, nodes, number
        self.random = random.Random(number)
        self.connection = None
        self.counted = self.counted_maybe = 0
        self.pushed, self.pushed_maybe = [], set()
        self.wrong, self.seen = [], []

    def connect(self):
        host, port = self.nodes[self.at % len(self.nodes)].rsplit(":", 1)
        self.connection = redis.Redis(host, int(port), self.bucket, socket_timeout=5, retry=None)
        self.connection.ping()

    def ask(self, request):
        """Until it is answered. Whether it was done is None if nobody can say."""
        while True:
            try:
                if self.connection is None:
                    self.connect()
            except redis.RedisError:
                self.connection, self.at = None, self.at + 1
                time.sleep(0.01)
                continue
            try:
                return request(self.connection)
            except (redis.ConnectionError, redis.TimeoutError):
                self.connection, self.at = None, self.at + 1
                return None
            except redis.WatchError:
                pass
            except redis.ResponseError as error:
                if str(error).startswith("UNKNOWN"):
                    return None
                if not str(error).startswith(("TRYAGAIN", "CLUSTERDOWN")):
                    raise
                time.sleep(0.005)

    def transfer(self, connection):
        a, b = self.random.sample(range(ACCOUNTS), 2)
        with connection.pipeline() as transaction:
            transaction.decrby(f"account:{a}", 1).incrby(f"account:{b}", 1).execute()

    def look(self, connection):
        with connection.pipeline() as transaction:
            for account in range(ACCOUNTS):
                transaction.get(f"account:{account}")
            there = transaction.execute()
        total = sum(int(money or 0) for money in there)
        if total != ACCOUNTS * EACH:
            missing = [account for account, money in enumerate(there) if money is None]
            self.wrong.append(f"{time.time():.3f}: all accounts have {total}, without {missing}")

    def count(self):
        if self.ask(lambda connection: connection.incr(f"count:{self.number}")) is None:
            self.counted_maybe += 1
        else:
            self.counted += 1

    def push(self):
        number = len(self.pushed) + len(self.pushed_maybe)
        if self.ask(lambda connection: connection.rpush(f"list:{self.number}", number)) is None:
            self.pushed_maybe.add(number)
        else:
            self.pushed.append(number)

    def work(self, over):
        due = time.time() + self.number / CLIENTS / PACE
        while not over.is_set():
            time.sleep(max(0, due - time.time()))
            kind = self.random.random()
            if kind < 0.4:
                self.ask(self.transfer)
            elif kind < 0.5:
                self.ask(self.look)
            elif kind < 0.75:
                self.count()
            else:
                self.push()
            self.seen.append((due, (time.time() - due) * 1000))
            due += 1 / PACE

    def judge(self):
        """What is there in the end, beside what this client was told."""
        count = int(self.ask(lambda connection: [connection.get(f"count:{self.number}")])[0] or 0)
        if not self.counted <= count <= self.counted + self.counted_maybe:
            self.wrong.append(f"{self.counted} and perhaps {self.counted_maybe} counted, {count} there")
        there = self.ask(lambda connection: connection.lrange(f"list:{self.number}", 0, -1))
        there = list(map(int, there))
        if there != sorted(set(there)):
            self.wrong.append("a list is out of order, or has something twice")
        if not set(self.pushed) <= set(there) <= set(self.pushed) | self.pushed_maybe:
            self.wrong.append(f"lost from a list: {sorted(set(self.pushed) - set(there))[:9]}")


def main():
    file, bucket, nodes = sys.argv[1], int(sys.argv[2]), sys.argv[3:]
    clients = [Client(number, bucket, nodes) for number in range(CLIENTS)]
    for account in range(ACCOUNTS):
        while clients[0].ask(lambda connection: connection.set(f"account:{account}", EACH)) is None:
            pass
    over = threading.Event()
    threading.excepthook = lambda raised: clients[0].wrong.append(repr(raised.exc_value))
    threads = [threading.Thread(target=client.work, args=(over,)) for client in clients]
    for thread in threads:
        thread.start()
    print("ready", flush=True)
    sys.stdin.read()
    over.set()
    for thread in threads:
        thread.join()
    clients[0].ask(clients[0].look)
    for client in clients:
        client.judge()
    with open(file, "w") as out:
        for due, took in sorted(seen for client in clients for seen in client.seen):
            print(f"{due:.3f} {took:.2f}", file=out)
    wrong = [text for client in clients for text in client.wrong]
    counted = sum(client.counted for client in clients)
    maybe = sum(client.counted_maybe + len(client.pushed_maybe) for client in clients)
    print(json.dumps({"requests": sum(len(it.seen) for it in clients), "counted": counted, "unknown": maybe,
                      "wrong": wrong}))
    sys.exit(bool(wrong))


if __name__ == "__main__":
    main()
