"""A small shop's data in every service, and real clients to check what the page has done."""

import contextlib
import json
import os
import random
import re
import subprocess
import threading
import time
import urllib.error
import urllib.request

import boto3
import confluent_kafka
import pymysql
from botocore.config import Config
from page import BASE, HOSTILE, redis

PORTS = dict(re.findall(r"(\w+)_port:(\d+)", redis("INFO", "server")))
KEY = ("UPSHOPSHOPSHOPSHOPSH", "s" * 40)
ODD_KEY = "a b/" + HOSTILE[0] + " +é%20(1).txt"
ORDERS = 600
# The orders are a second apart. The last is two minutes old, and this stays true for one run.
FIRST_ORDER_MS = (int(time.time()) - ORDERS - 120) * 1000


def api(path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(BASE + path, data, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=60) as answer:
        return json.load(answer)


def status_of(url):
    try:
        with urllib.request.urlopen(url, timeout=60) as answer:
            return answer.status
    except urllib.error.HTTPError as error:
        return error.code


def command(*words):
    endpoint = {"UNDERPIN_ENDPOINT": f"127.0.0.1:{PORTS['tcp']}"}
    return {"args": [os.environ["UNDERPIN_BIN"], *map(str, words)], "env": os.environ | endpoint}


def underpin(*words):
    return subprocess.run(**command(*words), check=True, capture_output=True, text=True).stdout


def s3(key=KEY):
    return boto3.client(
        "s3",
        endpoint_url=f"http://127.0.0.1:{PORTS['s3']}",
        aws_access_key_id=key[0],
        aws_secret_access_key=key[1],
        region_name="us-east-1",
        config=Config(s3={"addressing_style": "path"}),
    )


def mysql(database="shop"):
    port = int(PORTS["mysql"])
    return pymysql.connect(
        host="127.0.0.1", port=port, user="default", database=database, autocommit=True
    ).cursor()


def producer():
    return confluent_kafka.Producer({"bootstrap.servers": f"127.0.0.1:{PORTS['kafka']}"})


def fill():
    redis("ACL", "SETUSER", "default", "accesskey:{}:{}".format(*KEY))
    redis("HSET", "cart:7", "tea", 2)
    redis("LOCK.ACQUIRE", "invoices", "worker-1", 3_600_000)
    redis("UNDERPIN.BUCKET", "CREATE", "order-cache", "SHARDS", 2)
    redis("ACL", "SETUSER", "reporter", "maxconnections:20")
    redis("HSET", "balance:edge", json.dumps({"Mark": ["web", "cart-1"]}), "{}")
    api("/v1/tree", {"create": "/checkout"})
    fill_tables()
    fill_topics()
    fill_messages()
    fill_files()
    api("/subjects/orders-value/versions", {"schema": '"string"'})
    api("/api/dtmsvr/prepare", {"gid": "order-1", "trans_type": "tcc", "timeout_to_fail": 3600})
    underpin("job", "run", "wordcount", "--input=s3://media/text/", "--output=s3://media/words/")


def fill_tables():
    sql = mysql(None)
    sql.execute("CREATE DATABASE shop")
    sql.execute("CREATE DATABASE payroll")
    sql.execute("CREATE TABLE payroll.order_bonuses (id INT PRIMARY KEY)")
    sql.execute("CREATE CHANGEFEED 'bonuses' FOR payroll.order_bonuses")
    sql.execute("CREATE TABLE shop.orders (id INT PRIMARY KEY, item TEXT, total INT)")
    sql.executemany(
        "INSERT INTO shop.orders VALUES (%s, %s, %s)", [(at, "tea", at) for at in range(200)]
    )


def fill_topics():
    for name, partitions in [("orders", 3), ("clicks", 2), ("order-audit", 1)]:
        api("/v1/topics", {"name": name, "partitions": partitions})
    records = [
        {
            "key": f"order-{at}",
            "value": json.dumps({"item": HOSTILE[0] if at == 77 else "tea", "total": at}),
            "partition": at % 3,
            "timestamp_ms": FIRST_ORDER_MS + 1000 * at,
        }
        for at in range(ORDERS)
    ]
    # A batch counts at the time of its last record, so each has only a few.
    for first in range(0, ORDERS, 30):
        api("/v1/topics/orders/records", {"records": records[first : first + 30]})
    for topic in ["orders", "order-audit"]:
        api("/v1/consumer-groups/billing/offsets", {"topic": topic, "to": "earliest"})
    api("/v1/topics/order-audit/records", {"records": [{"value": "secret"}] * 7})


def fill_messages():
    """A half message, and a dead letter."""
    underpin("topic", "create", "payments", "--type=transaction")
    underpin("message", "send", "payments", HOSTILE[0])
    underpin("topic", "create", "refunds")
    underpin("message", "send", "refunds", HOSTILE[0])
    underpin("message", "receive", "refunds", "mailer", "--reject")


def fill_files():
    client = s3()
    for bucket in ["media", "order-scans"]:
        client.create_bucket(Bucket=bucket)
    client.put_object(Bucket="media", Key="text/a", Body=b"to be or not to be")
    client.put_object(Bucket="media", Key=ODD_KEY, Body=b"shared")
    client.put_bucket_versioning(
        Bucket="order-scans", VersioningConfiguration={"Status": "Enabled"}
    )
    for body in [b"first", b"second"]:
        client.put_object(Bucket="order-scans", Key=ODD_KEY, Body=body)
    client.delete_object(Bucket="order-scans", Key=ODD_KEY)
    client.create_multipart_upload(Bucket="order-scans", Key=ODD_KEY)


@contextlib.contextmanager
def customers():
    """Keeps SQL, Kafka, S3 and Redis clients a little busy."""
    stop = threading.Event()

    def work():
        sql, kafka, client = mysql(), producer(), s3()
        while not stop.wait(0.2):
            for _ in range(random.randint(1, 4)):
                sql.execute("SELECT total FROM orders WHERE id = %s", random.randrange(200))
                kafka.produce("clicks", b"/tea")
                redis("INCR", "visits")
            kafka.poll(0)
            client.put_object(Bucket="media", Key="latest", Body=os.urandom(20_000))
        kafka.flush(30)

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
