"""A node's three listeners, spoken to without a library that would retry or reword an answer."""

from __future__ import annotations

import base64
import hashlib
import http.client
import json
import socket
import struct
import subprocess
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

HOST = "127.0.0.1"
PATIENCE = 60
Words = Sequence[str | int]


@dataclass(frozen=True)
class Error:
    """An error of Redis' protocol."""

    text: str


def is_error(answer: Any, beginning: str) -> bool:
    return isinstance(answer, Error) and answer.text.startswith(beginning)


def until(what: str, look: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + PATIENCE
    while not (seen := look()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.02)
    return seen


class Resp:
    """A Redis client. Each byte of an answer is one letter of a text."""

    def __init__(self, port: int, user: str | None = None) -> None:
        self.socket = socket.create_connection((HOST, port), PATIENCE)
        self.file = self.socket.makefile("rb")
        if user:
            assert self("AUTH", user, password(user)) == "OK"

    def __call__(self, *words: str | int) -> Any:
        return self.all([words])[0]

    def all(self, commands: Sequence[Words]) -> list[Any]:
        said = "".join(
            f"*{len(words)}\r\n" + "".join(f"${len(str(word))}\r\n{word}\r\n" for word in words)
            for words in commands
        )
        self.socket.sendall(said.encode("latin-1"))
        return [self.read() for _ in commands]

    def must(self, *lines: str) -> None:
        for line, answer in zip(lines, self.all([line.split() for line in lines])):
            assert not isinstance(answer, Error), f"{line}: {answer}"

    def make_user(self, name: str, rules: str) -> None:
        self.must(f"ACL SETUSER {name} reset on #{sealed(password(name))} {rules}")
        assert name in self("ACL", "USERS")

    def make_bucket(self, name: str, options: str = "") -> int:
        number = self("UNDERPIN.BUCKET", "CREATE", name, *options.split())
        until(f"the bucket {name}", lambda: self.all([["SELECT", name], ["DEL", "x"]]) == ["OK", 0])
        self.must("SELECT 0")
        return number

    def read(self) -> Any:
        line = self.file.readline().decode("latin-1")
        assert line, "the connection is gone"
        kind, rest = line[0], line[1:-2]
        if kind == "$":
            return None if rest == "-1" else self.file.read(int(rest) + 2)[:-2].decode("latin-1")
        if kind == "*":
            return None if rest == "-1" else [self.read() for _ in range(int(rest))]
        return Error(rest) if kind == "-" else int(rest) if kind == ":" else rest


def jute(*fields: bool | int | str | bytes) -> bytes:
    """Fields in ZooKeeper's encoding; bytes stand as they are."""

    def one(field: bool | int | str | bytes) -> bytes:
        if isinstance(field, str):
            return one(len(field)) + field.encode()
        if isinstance(field, bytes):
            return field
        return struct.pack("?" if isinstance(field, bool) else ">i", field)

    return b"".join(map(one, fields))


NO_AUTH, AUTH_FAILED = -102, -115
FOR_ANYONE = jute(1, 31, "world", "anyone")


class Tree:
    """A client of ZooKeeper's."""

    def __init__(self, port: int, user: str | None = None) -> None:
        self.events: list[str] = []
        until("a session", lambda: self.join(port))
        if user:
            assert self.digest(f"{user}:{password(user)}") == 0

    def open(self, port: int) -> socket.socket:
        return socket.create_connection((HOST, port), PATIENCE)

    def join(self, port: int) -> bytes:
        self.socket = self.open(port)
        self.file = self.socket.makefile("rb")
        self.send(jute(0, bytes(8), 40_000, bytes(8), 16, bytes(16), False))
        return self.frame()

    def send(self, body: bytes) -> None:
        self.socket.sendall(jute(len(body), body))

    def frame(self) -> bytes:
        return self.file.read(int.from_bytes(self.file.read(4), "big"))

    def __call__(self, operation: int, *fields: bool | int | str | bytes) -> int:
        """The error code of the answer. Paths of events that come before it are kept."""
        self.send(jute(1, operation, *fields))
        while (frame := self.frame()).startswith(jute(-1)):
            self.events.append(frame[28:].decode())
        return struct.unpack_from(">i", frame, 12)[0]

    def digest(self, proof: str) -> int:
        return self(100, 0, "digest", proof)

    def create(self, path: str) -> int:
        return self(1, path, "data", FOR_ANYONE, 0)

    def get(self, path: str) -> int:
        return self(4, path, False)


def password(user: str) -> str:
    return f"secret-of-{user}"


def sealed(said: str) -> str:
    """As ACL LIST shows a password, but with one round: an unoptimised server hashes slowly."""
    digest, salt = hashlib.sha256(said.encode()).hexdigest().encode(), bytes(16)
    parts = [salt, hashlib.pbkdf2_hmac("sha256", digest, salt, 1)]
    return "pbkdf2:1:" + ":".join(base64.b64encode(part).decode() for part in parts)


def basic(user: str, said: str | None = None) -> dict[str, str]:
    pair = f"{user}:{said or password(user)}"
    return {"Authorization": "Basic " + base64.b64encode(pair.encode()).decode()}


@dataclass(frozen=True)
class Page:
    """An answer of HTTP."""

    status: int
    text: str
    token: str | None

    def json(self) -> Any:
        assert self.status == 200, self
        return json.loads(self.text)


@dataclass(frozen=True)
class Node:
    """A server that the test has started: its ports, its folder, its process."""

    resp: int
    http: int
    zookeeper: int
    home: str
    process: int
    binary: str

    @staticmethod
    def of(told: str) -> Node:
        return Node(**json.loads(told))

    def ask(self, request: str, headers: dict[str, str], body: Any = None) -> Page:
        conn = http.client.HTTPConnection(HOST, self.http, timeout=PATIENCE)
        method, path = request.split()
        content = None if body is None else json.dumps(body)
        conn.request(method, path, content, {"Content-Type": "application/json", **headers})
        with conn.getresponse() as answer:
            return Page(answer.status, answer.read().decode(), answer.getheader("Underpin-Token"))

    def run(self, *words: str) -> str:
        """Runs a program in its folder; what that printed."""
        done = subprocess.run(words, cwd=self.home, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{words}: {done.stderr}"
        return done.stdout.strip()

    def audit(self) -> str:
        return Path(self.home, "audit.log").read_text()

    def noted(self, **fields: Any) -> dict[str, Any]:
        """Waits for a line of the audit log with these fields."""

        def look() -> dict[str, Any] | None:
            lines = map(json.loads, self.audit().split("\n")[:-1])
            return next((line for line in lines if fields.items() <= line.items()), None)

        return until(f"{fields} in the audit log", look)
