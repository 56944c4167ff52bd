"""Takes the picture for the guide and the README, of a new `underpin dev` under load.

Use a release build: UNDERPIN_BIN=target/release/underpin screenshots.py http://127.0.0.1:7480
"""

import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import redis
import shop
from browser import Browser
from page import visit
from views import resize

PICTURE = Path(__file__).parents[2] / "docs/guide/console.png"
stop = threading.Event()


def query():
    sql = shop.mysql()
    while not stop.wait(0.02):
        for _ in range(10):
            sql.execute("SELECT total FROM orders WHERE id = %s", [random.randrange(200)])
        sql.execute("UPDATE orders SET total = total + 1 WHERE id = %s", [random.randrange(200)])


def produce():
    kafka = shop.producer()
    while not stop.wait(0.02):
        for _ in range(random.randint(50, 150)):
            kafka.produce("clicks", b"/tea")
        kafka.poll(0)
    kafka.flush(30)


def upload():
    client = shop.s3()
    while not stop.wait(0.02):
        client.put_object(Bucket="media", Key=f"{random.randrange(200)}", Body=os.urandom(20_000))


def count():
    pipeline = redis.Redis("127.0.0.1", int(shop.PORTS["tcp"])).pipeline(transaction=False)
    while not stop.wait(0.02):
        for _ in range(random.randint(50, 150)):
            pipeline.incr(f"visits:{random.randrange(10_000)}")
        pipeline.execute()


shop.fill()
with ThreadPoolExecutor(4) as pool, Browser() as browser:
    loads = [pool.submit(load) for load in (query, produce, upload, count)]
    try:
        resize(browser, 1366, 768)
        browser.emulate("setScrollbarsHidden", hidden=True)
        visit(browser, "")
        time.sleep(60)  # The charts need some history.
        browser.until("the disks", lambda: "iB" in browser.find("td[data-head='disk used']").text)
        browser.sees("up", ".cards")
        browser.screenshot(PICTURE)
    finally:
        stop.set()
for load in loads:
    load.result()
