"""A real client for each protocol of a node of `underpin dev`, logged in as one user."""

import importlib
import json
import sys
from pathlib import Path
from typing import Any

import boto3
import botocore.config
import pymysql
import redis
from clients import HOST, PATIENCE, Node, Resp, password, until

sys.path.append(str(Path(__file__).resolve().parents[1]))
RPC = importlib.import_module("rpc.clients")
CARD = json.loads(sys.argv[1])
PORTS = {name: int(at.split(":")[1]) for name, at in CARD.items() if name != "node"}
NODE = Node(PORTS["resp"], PORTS["http"], PORTS["zookeeper"], ".", 0, sys.argv[2])
admin = Resp(NODE.resp)


def underpin(*words: str) -> str:
    return NODE.run(NODE.binary, *words, "--endpoint", CARD["resp"])


def definition(user: str, rules: str) -> str:
    key = f"accesskey:key-{user}:{password(user)}"
    return f"ACL SETUSER {user} on >{password(user)} {key} {rules}"


def create(user: str, rules: str) -> None:
    words = definition(user, rules).split()
    until("all nodes to know each other's versions", lambda: admin(*words) == "OK")
    assert user in admin("ACL", "USERS")


def redis_client(user: str) -> Any:
    return redis.Redis(HOST, NODE.resp, username=user, password=password(user), retry=None)


def mysql(user: str) -> Any:
    secret = "" if user == "root" else password(user)
    return pymysql.connect(
        host=HOST, port=PORTS["mysql"], user=user, password=secret, read_timeout=PATIENCE
    )


def sql_error(conn: Any, statement: str) -> int | None:
    try:
        conn.query(statement)
    except pymysql.MySQLError as error:
        return int(error.args[0])
    return None


def s3(user: str) -> Any:
    return boto3.client(
        "s3",
        endpoint_url=f"http://{CARD['s3']}",
        region_name="us-east-1",
        aws_access_key_id=f"key-{user}",
        aws_secret_access_key=password(user),
        config=botocore.config.Config(retries={"total_max_attempts": 1}),
    )


def kafka_settings(user: str) -> dict[str, Any]:
    return {
        "bootstrap.servers": CARD["kafka"],
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "SCRAM-SHA-256",
        "sasl.username": user,
        "sasl.password": password(user),
    }


def grpc(user: str) -> Any:
    return RPC.Grpc(CARD["grpc"], (user, password(user)))


def thrift(user: str) -> Any:
    return RPC.Thrift(CARD["thrift"], (user, password(user)))


def rpc_error(client: Any) -> str | None:
    try:
        client.call("Get", key=b"k")
    except RPC.Failed as error:
        return str(error.code)
    return None


def is_closed(conn: Any) -> bool:
    try:
        return bool(conn.file.read(1) == b"")
    except ConnectionResetError:
        return True
