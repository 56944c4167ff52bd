"""The node under test, and a quiet client of each of its services."""

import functools
import os
import socket
import struct
import subprocess
import time
import urllib.request
from pathlib import Path

import boto3
import botocore.config
import clients
import pymysql
import redis
from kazoo.client import KazooClient

PATIENCE = 120
PID = int(os.environ["NODE_PID"])
HOME = Path(os.environ["NODE_HOME"])
MIB = 1 << 20


def endpoint(listener):
    return os.environ[f"NODE_{listener.upper()}"]


def address(listener):
    host, port = endpoint(listener).split(":")
    return host, int(port)


def connect(listener):
    return socket.create_connection(address(listener), PATIENCE)


def until(what, look):
    deadline = time.monotonic() + PATIENCE
    while not (found := look()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.05)
    return found


def underpin(*words, check=True):
    command = [os.environ["NODE_BINARY"], *words, "--endpoint", endpoint("redis")]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0 or not check, done
    return done


def get(path):
    with urllib.request.urlopen(f"http://{endpoint('http')}{path}", timeout=PATIENCE) as answer:
        return answer.read().decode()


def metric(name, label=""):
    lines = [line for line in get("/metrics").splitlines() if line.startswith(name + "{")]
    return sum(float(line.split()[-1]) for line in lines if label in line)


def peak_memory():
    lines = Path(f"/proc/{PID}/status").read_text().splitlines()
    return next(int(line.split()[1]) << 10 for line in lines if line.startswith("VmHWM"))


def sql(user="default", password=""):
    host, port = address("mysql")
    login = {"host": host, "port": port, "user": user, "password": password}
    options = {"autocommit": True, "read_timeout": PATIENCE, "max_allowed_packet": 1 << 30}
    return pymysql.connect(**login, **options).cursor()


def s3(attempts=1):
    key, secret = access_key()
    retries = {"total_max_attempts": attempts}
    return boto3.session.Session().client(
        "s3",
        endpoint_url=f"http://{endpoint('s3')}",
        aws_access_key_id=key,
        aws_secret_access_key=secret,
        region_name="us-east-1",
        config=botocore.config.Config(retries=retries, read_timeout=PATIENCE),
    )


@functools.cache
def access_key():
    printed = underpin("user", "key", "create", "default").stdout
    key, secret = (line.split("=", 1)[1] for line in printed.splitlines() if "=" in line)
    link = f"GET /?AWSAccessKeyId={key}&Expires=9999999999&Signature=x HTTP/1.0\r\n\r\n"
    until("the key", lambda: b"SignatureDoesNotMatch" in exchange("s3", link.encode()))
    return key, secret


def exchange(listener, request):
    """Everything that the node says until it closes the connection."""
    with connect(listener) as stream:
        stream.sendall(request)
        return stream.makefile("rb").read()


def kafka_frame(api, version, body):
    request = struct.pack(">hhih", api, version, 1, 0) + body
    return struct.pack(">i", len(request)) + request


def kafka_call(stream, frame):
    stream.sendall(frame)
    answer = stream.makefile("rb")
    length = answer.read(4)
    if len(length) < 4:
        raise ConnectionError("the broker has closed the connection")
    return answer.read(struct.unpack(">i", length)[0])


@functools.cache
def prepare():
    for statement in [
        "CREATE DATABASE IF NOT EXISTS d",
        "CREATE TABLE IF NOT EXISTS d.t (id INT PRIMARY KEY, n INT)",
        "REPLACE INTO d.t VALUES (1, 0)",
    ]:
        sql().execute(statement)
    s3().create_bucket(Bucket="quiet")
    s3().put_object(Bucket="quiet", Key="k", Body=b"v")
    underpin("topic", "create", "t", "--partitions", "1", check=False)


def quiet_clients():
    """For each service, a function that sends one small request and fails without its answer."""
    prepare()
    cursor, files, broker = sql(), s3(), connect("kafka")
    keys = redis.Redis(*address("redis"), socket_timeout=PATIENCE)
    tree = KazooClient(endpoint("zookeeper"), timeout=40)
    tree.start(PATIENCE)
    grpc, thrift = clients.Grpc(endpoint("grpc")), clients.Thrift(endpoint("thrift"))
    metadata = kafka_frame(3, 1, struct.pack(">ih", 1, 1) + b"t")
    return {
        "redis": lambda: keys.get("k"),
        "zookeeper": lambda: tree.exists("/"),
        "http": lambda: get("/livez"),
        "mysql": lambda: cursor.execute("SELECT n FROM d.t WHERE id = 1"),
        "kafka": lambda: kafka_call(broker, metadata),
        "s3": lambda: files.get_object(Bucket="quiet", Key="k")["Body"].read(),
        "grpc": lambda: grpc.call("Get", key=b"k"),
        "thrift": lambda: thrift.call("Get", key=b"k"),
    }


def ask_all(quiet):
    for ask in quiet.values():
        ask()
