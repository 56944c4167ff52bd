"""A client for each protocol, with TLS and as the user `shop` of the deployment guide.

    clients.py write    appends each acknowledged number to acknowledged/PROTOCOL, until the file
                        `enough` exists
    clients.py check    reads all those numbers back, and checks that a wrong password is refused

It runs in the directory that has the guide's files. CA_FILE names the certificate authority.
"""

import importlib
import itertools
import os
import ssl
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import boto3
import botocore.config
import confluent_kafka
import grpc
import pymysql
import redis
import requests
from guide import ROOT
from kazoo.client import KazooClient

CA = os.environ["CA_FILE"]
# RocketMQ's client has no setting for the certificate authority.
os.environ["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"] = CA
mq = importlib.import_module("rocketmq")
sys.path.append(str(ROOT / "e2e"))
rpc = importlib.import_module("rpc.clients")

HOSTS = ["db1", "db2", "db3"]
PASSWORD = Path("shop.password").read_text().strip()
KEYS = dict(line.split("=", 1) for line in Path("shop.keys").read_text().split())
KEY_ID, KEY_SECRET = KEYS["AWS_ACCESS_KEY_ID"], KEYS["AWS_SECRET_ACCESS_KEY"]
PATIENCE = 120
WRITES_MAX = 5000


class Redis:
    def __init__(self, host, password=PASSWORD):
        login = {"username": "shop", "password": password}
        self.client = redis.Redis(host, 6380, ssl=True, ssl_ca_certs=CA, **login)

    def write(self, n):
        assert self.client.set(f"shop:redis:{n}", n)

    def has(self, n):
        return self.client.get(f"shop:redis:{n}") == b"%d" % n


class Http:
    def __init__(self, host, password=PASSWORD):
        self.url, self.session = f"https://{host}:7443/v1/redis", requests.Session()
        self.session.auth, self.session.verify = ("shop", password), CA

    def call(self, *command):
        answer = self.session.post(self.url, json=command, timeout=PATIENCE)
        answer.raise_for_status()
        return answer.text

    def write(self, n):
        assert '"OK"' in self.call("SET", f"shop:http:{n}", f"value {n}")

    def has(self, n):
        return f'"value {n}"' in self.call("GET", f"shop:http:{n}")


class Mysql:
    def __init__(self, host, password=PASSWORD):
        tls = ssl.create_default_context(cafile=CA)
        conn = pymysql.connect(host=host, user="shop", password=password, ssl=tls, autocommit=True)
        self.cursor = conn.cursor()

    def write(self, n):
        self.cursor.execute("REPLACE INTO shop.orders VALUES (%s, 'tea')", [n])

    def has(self, n):
        return self.cursor.execute("SELECT 1 FROM shop.orders WHERE id = %s", [n]) == 1


class Kafka:
    def __init__(self, host):
        self.settings = {
            "bootstrap.servers": f"{host}:9092",
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": CA,
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": "shop",
            "sasl.password": PASSWORD,
            "enable.metrics.push": False,
        }
        self.producer = self.consumer = None
        self.seen = set()

    def write(self, n):
        if self.producer is None:
            self.producer = confluent_kafka.Producer(self.settings)
        errors = []
        self.producer.produce("orders", f"Kafka {n}", on_delivery=lambda it, _: errors.append(it))
        self.producer.flush(PATIENCE)
        assert errors == [None], errors

    def has(self, n):
        return self.finds(f"Kafka {n}")

    def finds(self, value):
        if self.consumer is None:
            self.consumer = confluent_kafka.Consumer(self.settings | {"group.id": "shop-check"})
            first = confluent_kafka.OFFSET_BEGINNING
            partitions = [confluent_kafka.TopicPartition("orders", it, first) for it in range(3)]
            self.consumer.assign(partitions)
        while value.encode() not in self.seen and (record := self.consumer.poll(PATIENCE)):
            self.seen.add(record.value())
        return value.encode() in self.seen


class RocketMq(Kafka):
    """Its messages are records of the same topic, so Kafka's consumer reads them back."""

    def __init__(self, host):
        super().__init__(host)
        self.login = mq.ClientConfiguration(f"{host}:8081", mq.Credentials(KEY_ID, KEY_SECRET))

    def write(self, n):
        if self.producer is None:
            self.producer = mq.Producer(self.login, ("orders",), tls_enable=True)
            self.producer.startup()
        message = mq.Message()
        message.topic, message.body = "orders", b"RocketMQ %d" % n
        self.producer.send(message)

    def has(self, n):
        return self.finds(f"RocketMQ {n}")


class S3:
    def __init__(self, host, password=KEY_SECRET):
        self.client = boto3.session.Session().client(
            "s3",
            endpoint_url=f"https://{host}:9000",
            region_name="us-east-1",
            aws_access_key_id=KEY_ID,
            aws_secret_access_key=password,
            verify=CA,
            config=botocore.config.Config(retries={"total_max_attempts": 1}),
        )

    def write(self, n):
        self.client.put_object(Bucket="invoices", Key=str(n), Body=b"%d" % n * 5000)

    def has(self, n):
        found = self.client.get_object(Bucket="invoices", Key=str(n))
        return found["Body"].read() == b"%d" % n * 5000


class Grpc:
    def __init__(self, host, password=PASSWORD):
        tls = grpc.ssl_channel_credentials(Path(CA).read_bytes())
        self.client = rpc.Grpc(f"{host}:8081", ("shop", password), tls)

    def key(self, n):
        return f"shop:{type(self).__name__}:{n}".encode()

    def write(self, n):
        self.client.call("Put", key=self.key(n), value=b"%d" % n)

    def has(self, n):
        return self.client.call("Get", key=self.key(n))["entry"]["value"] == b"%d" % n


class Thrift(Grpc):
    def __init__(self, host, password=PASSWORD):
        tls = ssl.create_default_context(cafile=CA)
        self.client = rpc.Thrift(f"{host}:9190", ("shop", password), ssl_context=tls)


class ZooKeeper:
    def __init__(self, host):
        login = [("digest", f"shop:{PASSWORD}")]
        hosts = ",".join(f"{it}:2281" for it in [host, *HOSTS])
        self.client = KazooClient(
            hosts, use_ssl=True, ca=CA, auth_data=login, randomize_hosts=False
        )
        self.client.start(PATIENCE)

    def write(self, n):
        self.client.ensure_path(f"/shop/{n}")

    def has(self, n):
        return self.client.exists(f"/shop/{n}") is not None


PROTOCOLS = [Redis, Http, Mysql, Kafka, RocketMq, S3, Grpc, Thrift, ZooKeeper]


def write(protocol):
    """After an error, the next number goes to the next node. The failed one may exist."""
    hosts, client = itertools.cycle(HOSTS), None
    with open(f"acknowledged/{protocol.__name__}", "w", buffering=1) as acknowledged:
        for n in range(1, WRITES_MAX):
            if Path("enough").exists():
                return
            try:
                client = client or protocol(next(hosts))
                client.write(n)
                print(n, file=acknowledged)
            except Exception as error:
                print(f"{protocol.__name__} {n}: {error!r}", flush=True)
                client = None
            time.sleep(0.4)


def check(protocol):
    numbers = [int(it) for it in Path(f"acknowledged/{protocol.__name__}").read_text().split()]
    assert numbers, protocol
    for host in HOSTS:
        client = protocol(host)
        lost = next((n for n in numbers if not client.has(n)), None)
        assert lost is None, f"{host} lacks the write {lost} of {protocol.__name__}"
    print(f"{protocol.__name__}: {len(numbers)} writes", flush=True)
    if protocol in REFUSALS:
        try:
            protocol("db1", "wrong").write(0)
        except Exception as error:
            assert REFUSALS[protocol] in str(error), error
        else:
            raise AssertionError(f"{protocol.__name__} accepts a wrong password")


# The other libraries retry a refused login in the background.
REFUSALS = {
    Redis: "invalid username-password",
    Http: "401",
    Mysql: "1045",
    S3: "SignatureDoesNotMatch",
    Grpc: "UNAUTHENTICATED",
    Thrift: "UNAUTHENTICATED",
}

if __name__ == "__main__":
    rpc.service()
    work, pool = {"write": write, "check": check}[sys.argv[1]], ThreadPoolExecutor(len(PROTOCOLS))
    runs = [pool.submit(work, protocol) for protocol in PROTOCOLS]
    errors = [error for run in runs if (error := run.exception())]
    for error in errors:
        traceback.print_exception(error)
    sys.stderr.flush()
    # The libraries' own threads would keep the process alive.
    os._exit(1 if errors else 0)
