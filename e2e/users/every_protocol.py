"""One login on each protocol. Each function returns whether the node has accepted the secret."""

import hashlib
import hmac
import json
import os
import socket
import struct
from pathlib import Path

import boto3
import grpc
import pymysql
import thriftpy2
from botocore.config import Config
from botocore.exceptions import ClientError
from clients import HOST, PATIENCE, Node, Resp, Tree, basic
from thriftpy2.rpc import make_client

NODE = Node.of(os.environ["UNDERPIN_NODE"])
PORTS = json.loads(os.environ["UNDERPIN_PORTS"])
THRIFT = thriftpy2.load(
    str(Path(__file__).resolve().parents[2] / "api/underpin.thrift"), module_name="underpin_thrift"
)


def key_id(user):
    return f"KEYOF{user.upper()}"


def sql(user, secret, **options):
    options |= {"autocommit": True, "ssl_disabled": True}
    return pymysql.connect(host=HOST, port=PORTS["mysql"], user=user, password=secret, **options)


def objects(user, secret):
    return boto3.session.Session().client(
        "s3",
        endpoint_url=f"http://{HOST}:{PORTS['s3']}",
        aws_access_key_id=key_id(user),
        aws_secret_access_key=secret,
        region_name="us-east-1",
        config=Config(retries={"total_max_attempts": 1}),
    )


def by_redis(user, secret):
    return Resp(NODE.resp)("AUTH", user, secret) == "OK"


def by_zookeeper(user, secret):
    return Tree(NODE.zookeeper).digest(f"{user}:{secret}") == 0


def by_http_api(user, secret):
    return NODE.ask("POST /v1/redis", basic(user, secret), ["PING"]).status != 401


def by_http(user, secret):
    return NODE.ask("GET /v1/topics", basic(user, secret)).status != 401


def by_mysql(user, secret):
    try:
        sql(user, secret).close()
    except pymysql.OperationalError as error:
        assert error.args[0] == 1045, error
        return False
    return True


def by_s3(user, secret):
    try:
        objects(user, secret).list_buckets()
    except ClientError as error:
        assert error.response["Error"]["Code"] == "SignatureDoesNotMatch", error
        return False
    return True


def by_kafka(user, secret):
    """SASL/PLAIN after a handshake of version 0. Kafka's libraries would retry."""
    with socket.create_connection((HOST, PORTS["kafka"]), PATIENCE) as conn:
        answers = conn.makefile("rb")
        handshake = struct.pack(">hhihh5s", 17, 0, 1, -1, 5, b"PLAIN")
        for frame in (handshake, f"\0{user}\0{secret}".encode()):
            conn.sendall(struct.pack(">i", len(frame)) + frame)
            length = answers.read(4)
            answers.read(int.from_bytes(length, "big"))
        return bool(length)


def by_thrift(user, secret):
    client = make_client(THRIFT.Underpin, HOST, PORTS["thrift"], timeout=PATIENCE * 1000)
    try:
        client.Login(user, secret)
    except thriftpy2.thrift.TException as error:
        assert "login is missing or wrong" in str(error), error
        return False
    finally:
        client.close()
    return True


def grpc_answer(method, metadata):
    """Sends an empty message on a connection of its own, and returns the answer or the error."""
    options = [("grpc.use_local_subchannel_pool", 1)]
    with grpc.insecure_channel(f"{HOST}:{PORTS['grpc']}", options) as channel:
        try:
            return channel.unary_unary(method)(b"", metadata=metadata, timeout=PATIENCE)
        except grpc.RpcError as error:
            return error.details().encode()


def by_grpc(user, secret):
    metadata = [("authorization", basic(user, secret)["Authorization"])]
    return b"missing or wrong" not in grpc_answer("/underpin.v1.Underpin/Get", metadata)


def by_rocketmq(user, secret):
    time = "20260101T000000Z"
    signature = hmac.new(secret.encode(), time.encode(), hashlib.sha1).hexdigest()
    fields = f"MQv2-HMAC-SHA1 Credential={key_id(user)}, Signature={signature}"
    metadata = [("authorization", fields), ("x-mq-date-time", time), ("x-mq-client-id", "test")]
    method = "/apache.rocketmq.v2.MessagingService/QueryRoute"
    return b"missing or wrong" not in grpc_answer(method, metadata)


# Each with the fields by which the audit log names its protocol.
LOGINS = {
    by_redis: {"door": "resp"},
    by_zookeeper: {"door": "zookeeper"},
    by_http_api: {"door": "http"},
    by_http: {"door": "service", "about": ["http"]},
    by_mysql: {"door": "service", "about": ["mysql"]},
    by_s3: {"door": "service", "about": ["s3"]},
    by_kafka: {"door": "service", "about": ["kafka"]},
    by_thrift: {"door": "service", "about": ["thrift"]},
    by_grpc: {"door": "service", "about": ["grpc"]},
    by_rocketmq: {"door": "service", "about": ["rocketmq"]},
}
