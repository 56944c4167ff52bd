"""Orders as rows in PostgreSQL and as half messages. The test that runs this kills the nodes.

`orders.py COUNT` keeps producers running, which kill themselves between their steps, until COUNT
orders are committed. It prints "progress" when a producer has died and got something done, and at
the end it compares the topic with the table.
"""

import itertools
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import psycopg
import rocketmq as mq
from common import GRPC, consumer, create, message, producer, run, underpin, until

URL = os.environ["UNDERPIN_POSTGRES_URL"]
INSERT = "INSERT INTO orders VALUES (%s, %s) ON CONFLICT DO NOTHING"


def connect():
    return psycopg.connect(URL, autocommit=True)


def checker():
    database = connect()

    def check(half):
        # The row that this leaves keeps a slow producer from committing afterwards.
        order = half.body.decode()
        database.execute(INSERT, [order, False])
        [(placed,)] = database.execute("SELECT placed FROM orders WHERE id = %s", [order])
        return mq.TransactionResolution.COMMIT if placed else mq.TransactionResolution.ROLLBACK

    return check


def produce(orders):
    sender = producer("orders", checker(), random.randrange(len(GRPC)))

    def place(database, dies):
        order, half = uuid.uuid4().hex, sender.begin_transaction()
        sender.send(message("orders", order), half)
        if dies and random.random() < 0.5:
            return
        placed = random.random() < 0.9 and database.execute(INSERT, [order, True]).rowcount == 1
        if not dies:
            (half.commit if placed else half.rollback)()

    def work(limit):
        try:
            database = connect()
            for number in itertools.takewhile(lambda number: number <= limit, itertools.count()):
                place(database, dies=number == limit)
        finally:
            os.kill(os.getpid(), signal.SIGKILL)

    for _ in range(4):
        threading.Thread(target=work, args=[random.randint(orders // 2, orders)]).start()
    threading.Event().wait()


def supervise(count):
    database = connect()
    database.execute("CREATE TABLE orders (id text PRIMARY KEY, placed boolean)")
    create("orders", "transaction", 3)
    print("ready", flush=True)

    def rows(placed):
        return [
            row[0] for row in database.execute("SELECT id FROM orders WHERE placed = %s", [placed])
        ]

    def keep_producing(_):
        deaths, command = 0, [sys.executable, __file__, "produce", str(min(count // 8, 100))]
        while (before := len(rows(True))) < count:
            child = subprocess.Popen(command, stderr=subprocess.DEVNULL)
            # A client whose node dies while it starts can wait for ever.
            watchdog = threading.Timer(90, child.kill)
            watchdog.start()
            child.wait()
            watchdog.cancel()
            deaths += 1
            if len(rows(True)) > before:
                os.write(1, b"progress\n")
        return deaths

    deaths = sum(ThreadPoolExecutor().map(keep_producing, range(2)))
    print("produced", flush=True)
    sys.stdin.read()

    producer("orders", checker())
    until("the checks", lambda: json.loads(underpin("message", "held", "orders", "--json")) == [])
    placed, client, received = rows(True), consumer("orders", "audit"), []
    quiet_until = float("inf")
    while time.monotonic() < quiet_until:
        # Nothing is acknowledged or due again, so a repeat would be a second record.
        batch = until("orders", lambda: client.receive(256, 36000) or len(received) >= len(placed))
        if batch is True:
            quiet_until = min(quiet_until, time.monotonic() + 1)
        else:
            received.extend(one.body.decode() for one in batch)
    assert sorted(received) == sorted(placed), (len(received), set(received) ^ set(placed))
    print(f"{len(placed)} orders, {deaths} producers killed, {len(rows(False))} undone by a check")


if sys.argv[1] == "produce":
    run([lambda: produce(int(sys.argv[2]))])
run([lambda: supervise(int(sys.argv[1]))])
