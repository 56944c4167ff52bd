"""The largest and costliest requests of each listener. Each function sends one, and may fail."""

import contextlib
import functools
import json
import os
import struct
import urllib.request

import botocore.exceptions
import clients
import grpc
import node
import pymysql
import redis
from kafka.record.default_records import DefaultRecordBatchBuilder
from node import MIB

REFUSALS = (
    OSError,
    pymysql.Error,
    redis.RedisError,
    grpc.RpcError,
    clients.Failed,
    botocore.exceptions.BotoCoreError,
    botocore.exceptions.ClientError,
)
SET_OPTION, MULTI_STATEMENTS_ON = 0x1B, b"\0\0"
ENDLESS = "SELECT REPEAT('a', 3000000) LIKE CONCAT('%', REPEAT('a_', 500000), 'b%')"


@contextlib.contextmanager
def session():
    """A cursor whose connection ends also when a refusal, which refers to it, is kept."""
    cursor = node.sql()
    try:
        yield cursor
    finally:
        cursor.connection._force_close()


def statement(text):
    def send():
        with session() as cursor:
            cursor.execute(text() if callable(text) else text)

    return send


def sql_variables():
    with session() as cursor:
        for number in range(100):
            cursor.execute(f"SET @v{number} = REPEAT('a', 30000000)")


def sql_prepared():
    with session() as cursor:
        for number in range(2000):
            cursor.execute(f"PREPARE s{number} FROM 'SELECT 1 IN ({'1+1,' * 5000}1)'")


def sql_script():
    with session() as cursor:
        cursor.connection._execute_command(SET_OPTION, MULTI_STATEMENTS_ON)
        cursor.connection._read_packet()
        cursor.execute("x" + ";" * 12 * MIB + "x")


def sql_transaction():
    table = f"d.large_{os.urandom(4).hex()}"
    with session() as cursor:
        cursor.execute(f"CREATE TABLE {table} (id INT PRIMARY KEY, b LONGBLOB)")
        cursor.execute("BEGIN")
        for number in range(1000):
            cursor.execute(f"INSERT INTO {table} VALUES ({number}, REPEAT('a', 1000000))")


@functools.cache
def produce_request(value_bytes, compression):
    builder = DefaultRecordBatchBuilder(2, compression, False, -1, -1, -1, 1 << 30)
    builder.append(0, None, None, bytes(value_bytes), [])
    batch = bytes(builder.build())
    partitions = (struct.pack(">ii", 0, len(batch)) + batch) * 16
    body = struct.pack(">hhiih", -1, -1, 30000, 1, 1) + b"t" + struct.pack(">i", 16) + partitions
    return node.kafka_frame(0, 3, body)


def kafka(frame):
    def send():
        with node.connect("kafka") as stream:
            node.kafka_call(stream, frame())

    return send


def many_topics():
    names = b"".join(struct.pack(">h", 6) + b"%06d" % number for number in range(200_000))
    return node.kafka_frame(3, 4, struct.pack(">i", 200_000) + names + b"\0")


def many_partitions():
    partitions = struct.pack(">iq", 0, -1) * 199_000
    body = struct.pack(">iih", -1, 1, 1) + b"t" + struct.pack(">i", 199_000) + partitions
    return node.kafka_frame(2, 1, body)


def s3_object():
    files = node.s3()
    files.put_object(Bucket="quiet", Key="large", Body=bytes(32 * MIB))
    files.get_object(Bucket="quiet", Key="large")["Body"].read()


def s3_document():
    body = b"<Delete>" + b"<Object><Key>a</Key></Object>" * 140_000 + b"</Delete>"
    head = b"POST /quiet?delete HTTP/1.1\r\nConnection: close\r\nContent-Length: %d\r\n\r\n"
    node.exchange("s3", head % len(body) + body)


def post(path, body):
    def send():
        url, kind = f"http://{node.endpoint('http')}{path}", {"Content-Type": "application/json"}
        urllib.request.urlopen(urllib.request.Request(url, body(), kind), timeout=node.PATIENCE)

    return send


def schema_of(kind, text):
    return lambda: json.dumps({"schemaType": kind, "schema": text()}).encode()


def many_patterns():
    patterns = [{"pattern": f"(a{{50}}){{60}}{os.urandom(4).hex()}"} for _ in range(990)]
    return json.dumps({"anyOf": patterns})


def long_names():
    messages = "".join(f"message M{number}{{}}" for number in range(55_000))
    return f"package {'p' * 3_600}; {messages}"


def escaped_values():
    keys().set("escaped", b"\1" * 4 * MIB)
    return json.dumps([["GET", "escaped"]] * 7).encode()


def inflating_records():
    with node.connect("kafka") as stream:
        answer = node.kafka_call(stream, produce_request(31 * MIB, 4))
    offset = max(struct.unpack_from(">q", answer, 21)[0], 0)
    node.get(f"/v1/topics/t/partitions/0/records?offset={offset}")


def wide_schema():
    fields = [{"name": f"f{number}", "type": "int", "default": 0} for number in range(15_000)]
    schema = {"type": "record", "name": "R", "fields": fields, "doc": os.urandom(4).hex()}
    return json.dumps({"schema": json.dumps(schema)}).encode()


def grpc_call(method, message):
    def send():
        with grpc.insecure_channel(node.endpoint("grpc")) as channel:
            options = {"metadata": [("x-mq-client-id", "heavy")], "timeout": node.PATIENCE}
            channel.unary_unary(method)(message, **options)

    return send


def put(client):
    listener = client.__name__.lower()
    return lambda: client(node.endpoint(listener)).call("Put", key=b"v", value=bytes(4 * MIB))


def keys():
    return redis.Redis(*node.address("redis"), socket_timeout=node.PATIENCE)


ROCKETMQ = "/apache.rocketmq.v2.MessagingService/"
LOADS = {
    "SQL: a function that computes": statement(
        ENDLESS.replace("SELECT", "SELECT /*+ MAX_EXECUTION_TIME(2000) */")
    ),
    "SQL: REGEXP_REPLACE": statement(
        "WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 50) SELECT "
        "SUM(LENGTH(REGEXP_REPLACE(REPEAT(CONCAT('word ', n), 3000), '[a-z]+', 'x'))) FROM r"
    ),
    "SQL: LIKE": statement(
        "SELECT /*+ MAX_EXECUTION_TIME(2000) */ "
        "REPEAT('a', 1000000) LIKE CONCAT('%', REPEAT('a', 100000), 'b')"
    ),
    "SQL: a huge pattern": statement("SELECT 'a' REGEXP REPEAT('\\\\w', 30000000)"),
    "SQL: CONCAT": statement(f"SELECT CONCAT({', '.join(['REPEAT(7, 60000000)'] * 60)})"),
    # Built ahead, because joining it in threads would hold the GIL and stall the other clients.
    "SQL: a long IN list": statement(
        f"SELECT * FROM d.t WHERE id IN ({','.join(map(str, range(1_000_000)))})"
    ),
    "SQL: the largest packet": statement(lambda: f"SELECT LENGTH('{'a' * 63 * MIB}')"),
    "SQL: a packet too large": statement(lambda: f"SELECT LENGTH('{'a' * 65 * MIB}')"),
    "SQL: a script of semicolons": sql_script,
    "SQL: user variables": sql_variables,
    "SQL: prepared statements": sql_prepared,
    "SQL: a large transaction": sql_transaction,
    "Kafka: large batches": kafka(lambda: produce_request(1_000_000, 0)),
    "Kafka: batches that inflate": kafka(lambda: produce_request(31 * MIB, 4)),
    "Kafka: many topics": kafka(many_topics),
    "Kafka: many partitions": kafka(many_partitions),
    "S3: a large object": s3_object,
    "S3: a large document": s3_document,
    "HTTP: many JSON values": post("/v1/redis", lambda: b"[" + b"[]," * 2_000_000 + b"[]]"),
    "HTTP: a wide schema": post("/subjects/wide/versions", wide_schema),
    "HTTP: many patterns": post("/subjects/patterns/versions", schema_of("JSON", many_patterns)),
    "HTTP: long names": post("/subjects/names/versions", schema_of("PROTOBUF", long_names)),
    "HTTP: a large answer": post("/v1/redis", escaped_values),
    "HTTP: records that inflate": inflating_records,
    "gRPC: a large value": put(clients.Grpc),
    "gRPC: empty items": grpc_call("/underpin.v1.Underpin/Transact", b"\x12\0" * 4 * MIB),
    "Thrift: a large value": put(clients.Thrift),
    "RocketMQ: empty messages": grpc_call(ROCKETMQ + "SendMessage", b"\n\0" * 2 * MIB),
    "RocketMQ: empty receipts": grpc_call(ROCKETMQ + "AckMessage", b"\x1a\0" * 2 * MIB),
    "Redis: a large value": lambda: keys().set("large", bytes(4 * MIB)),
    "Redis: a long script": lambda: keys().eval("while true do end", 0),
    "ZooKeeper: a frame too large": lambda: node.exchange("zookeeper", b"\x7f" + bytes(MIB)),
}


def attempt(load):
    """Returns how the node has refused the load, if it has."""
    try:
        load()
    except REFUSALS as refusal:
        return refusal
    return None
