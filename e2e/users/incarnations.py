"""What a deleted user has open never gets the rights of a new user of that name.

    python incarnations.py NODE BINARY

The user is deleted and created in one transaction, with the same password.
"""

import base64
import hashlib
import hmac
import http.client
import socket
import struct
from typing import Any

import pymysql
from clients import HOST, PATIENCE, Resp, Tree, basic, password, until
from protocols import (
    NODE,
    PORTS,
    RPC,
    admin,
    create,
    definition,
    grpc,
    is_closed,
    mysql,
    rpc_error,
    sql_error,
    thrift,
)

BINLOG_DUMP = 0x12


class Kafka:
    """A connection that does not reconnect, and whose SCRAM login can pause."""

    def __init__(self) -> None:
        self.socket = socket.create_connection((HOST, PORTS["kafka"]), PATIENCE)
        self.file = self.socket.makefile("rb")
        self.ask(17, 1, b"\0\x0dSCRAM-SHA-256")
        self.challenge = self.token("n,,n=app,r=nonce")[8:].decode()

    def ask(self, api: int, version: int, body: bytes) -> bytes:
        frame = struct.pack(">hhih", api, version, 1, 0) + body
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)
        return self.file.read(int.from_bytes(self.file.read(4), "big"))[4:]

    def token(self, text: str) -> bytes:
        return self.ask(36, 0, struct.pack(">i", len(text)) + text.encode())

    def finish(self) -> bool:
        fields = dict(field.split("=", 1) for field in self.challenge.split(","))
        salt, rounds = base64.b64decode(fields["s"]), int(fields["i"])
        salted = hashlib.pbkdf2_hmac("sha256", password("app").encode(), salt, rounds)
        key, final = hmac.digest(salted, b"Client Key", "sha256"), f"c=biws,r={fields['r']}"
        message = f"n=app,r=nonce,{self.challenge},{final}".encode()
        signature = hmac.digest(hashlib.sha256(key).digest(), message, "sha256")
        mixed = bytes(a ^ b for a, b in zip(key, signature, strict=True))
        proof = base64.b64encode(mixed).decode()
        return self.token(f"{final},p={proof}").startswith(bytes(2))


def binlog() -> Any:
    conn = mysql("app")
    conn.query("SET @source_binlog_checksum = 'NONE'")
    conn._execute_command(BINLOG_DUMP, struct.pack("<IHI", 4, 0, 77))
    conn._read_packet()
    return conn


def end_of(stream: Any) -> int:
    try:
        while True:
            stream._read_packet()
    except pymysql.MySQLError as error:
        return int(error.args[0])


def sql_session(name: str | None) -> Any:
    body = {"sql": "SELECT 1", "keep": True, "session": name}
    return NODE.ask("POST /v1/sql", basic("app"), body)


root = mysql("root")
root.query("CREATE DATABASE shop")
root.query("CREATE TABLE shop.t (id INT PRIMARY KEY)")
create("app", "~* +@all")

resp, tree = Resp(NODE.resp, "app"), Tree(NODE.zookeeper, "app")
sql, stream = mysql("app"), binlog()
kafka, logging_in, rpc = Kafka(), Kafka(), thrift("app")
assert kafka.finish() and kafka.ask(3, 0, bytes(4))
watch = grpc("app").stream("Watch", key=b"k")
next(watch)
events = http.client.HTTPConnection(HOST, NODE.http, timeout=PATIENCE)
events.request("GET", "/v1/watch?key=k", None, {**basic("app"), "Accept": "text/event-stream"})
page = events.getresponse()
assert page.readline().startswith(b"id:")
session = sql_session(None).json()["session"]

admin.must("ACL SETUSER app &news", "ACL USERS")
assert resp("PING") == "PONG" and sql_error(sql, "SELECT * FROM shop.t") is None
assert rpc_error(rpc) is None, "a change of the user keeps its logins"

admin.must("MULTI", "ACL DELUSER app", definition("app", "~* +@all"), "EXEC")
admin.must("SET k secret")
assert is_closed(resp) and is_closed(tree)
assert sql_error(sql, "SELECT * FROM shop.t") == 1142
assert end_of(stream) == 1227
assert not kafka.ask(3, 0, bytes(4)) and not logging_in.finish()
assert rpc_error(rpc) == "UNAUTHENTICATED"
try:
    raise AssertionError([seen for seen in watch if seen["events"]])
except RPC.Failed:
    pass
assert b"secret" not in page.read()
assert sql_session(session).status == 400

assert Resp(NODE.resp, "app")("GET", "k") == "secret" and Kafka().finish()
assert rpc_error(grpc("app")) is None and rpc_error(thrift("app")) is None
successor = mysql("app")
for step in ["XA START 'x'", "INSERT INTO shop.t VALUES (1)", "XA END 'x'", "XA PREPARE 'x'"]:
    successor.query(step)
assert sql.query("SHOW PROCESSLIST") == 1 and sql.query("XA RECOVER") == 0
assert sql_error(sql, f"KILL {successor.thread_id()}") == 1095
sql.query("ROLLBACK")
assert sql_error(sql, "XA ROLLBACK 'x'") == 1397
successor.query("XA COMMIT 'x'")

stream = binlog()
admin.must("ACL SETUSER app -@all %S~sql:select:*")
assert end_of(stream) == 1227

admin.must("ACL SETUSER app maxconnections:1")
# The limit holds once the node has read the users again.
limit = 'underpin_quota_limit{user="app",quota="connections",'
until("the new limit", lambda: limit in NODE.ask("GET /metrics", {}).text)
assert not Kafka().finish(), "a Kafka connection counts from its login"
