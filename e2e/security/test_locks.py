"""ACCOUNT LOCK closes every protocol."""

import socket
import struct

import botocore.exceptions
import pymysql
import pytest
import redis
from cluster import HOST, PATIENCE, ask, basic, take_ports
from kazoo.client import KazooClient
from kazoo.exceptions import AuthFailedError

PASSWORD = "secret-of-app"
METADATA, SASL_HANDSHAKE, SASL_AUTHENTICATE = 3, 17, 36


def call_kafka(stream, api, version, body):
    """The answer after its correlation ID. It is empty if the node closes the connection."""
    request = struct.pack(">hhih", api, version, 1, 0) + body
    stream.sendall(struct.pack(">i", len(request)) + request)
    with stream.makefile("rb") as answer:
        return answer.read(int.from_bytes(answer.read(4), "big"))[4:]


def log_in_to_kafka(stream):
    call_kafka(stream, SASL_HANDSHAKE, 1, b"\0\5PLAIN")
    proof = f"\0app\0{PASSWORD}".encode()
    answer = call_kafka(stream, SASL_AUTHENTICATE, 0, struct.pack(">i", len(proof)) + proof)
    return answer.startswith(b"\0\0")


def test_a_lock_closes_every_protocol(make):
    cluster, broker = make(), f"{HOST}:{take_ports()}"
    ports, sql = cluster.start(f"listen.kafka={broker}").ports, cluster.sql()
    cluster.add_user("app", "~*", "&*", "+@all")
    sql.execute("CREATE DATABASE shop")
    sql.execute("CREATE TABLE shop.t AS SELECT 7 a")
    sql.execute("CREATE DEFINER = app VIEW shop.v AS SELECT a FROM shop.t")

    def connect():
        connection = redis.Connection(HOST, ports["resp"], username="app", password=PASSWORD)
        connection.socket_timeout = PATIENCE
        connection.connect()
        return connection

    def use_zookeeper():
        client = KazooClient(f"{HOST}:{ports['zookeeper']}")
        client.start(PATIENCE)
        try:
            client.add_auth("digest", f"app:{PASSWORD}")
        finally:
            client.stop()
            client.close()

    def is_in_kafka():
        with socket.create_connection(broker.split(":"), PATIENCE) as stream:
            return log_in_to_kafka(stream)

    def http_statuses():
        requests = [("POST /v1/redis", ["PING"]), ("GET /v1/requests", None)]
        return {ask(ports["http"], it, basic("app", PASSWORD), body)[0] for it, body in requests}

    subscriber, consumer = connect(), socket.create_connection(broker.split(":"), PATIENCE)
    subscriber.send_command("SUBSCRIBE", "news")
    subscriber.read_response()
    assert log_in_to_kafka(consumer) and call_kafka(consumer, METADATA, 0, bytes(4))
    sql.execute("ALTER USER app ACCOUNT LOCK")

    with pytest.raises(redis.AuthenticationError):
        connect()
    with pytest.raises(redis.ConnectionError):
        subscriber.read_response()
    with consumer:
        assert not call_kafka(consumer, METADATA, 0, bytes(4))
    assert not is_in_kafka()
    with pytest.raises(AuthFailedError):
        use_zookeeper()
    with pytest.raises(botocore.exceptions.ClientError):
        cluster.s3("app").list_buckets()
    assert http_statuses() == {401}
    for password, code in [(PASSWORD, "3118"), ("wrong", "1045")]:
        with pytest.raises(pymysql.MySQLError, match=code):
            cluster.sql("app", password)
    # As in MySQL, a locked account still serves as a definer.
    assert sql.execute("SELECT * FROM shop.v") == 1
    with pytest.raises(pymysql.MySQLError, match="no administrator would be left"):
        sql.execute("ALTER USER `default` ACCOUNT LOCK")

    sql.execute("ALTER USER app ACCOUNT UNLOCK")
    connect().disconnect()
    use_zookeeper()
    cluster.s3("app").list_buckets()
    assert is_in_kafka() and http_statuses() == {200}
