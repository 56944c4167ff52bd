"""Clusters, archivers and clients for the tests of archives."""

import contextlib
import itertools
import json
import os
import socket
import socketserver
import subprocess
import threading
import time
import urllib.error
import urllib.request
import uuid
from pathlib import Path

import pymysql
import redis
from kazoo.client import KazooClient

BINARY = os.environ["UNDERPIN_BIN"]
DEADLINE = 180
LISTENERS = ["resp", "peer", "http", "zookeeper", "kafka", "mysql"]
# Each block has the ports of one node.
FREE_BLOCKS = [int(os.environ["UNDERPIN_FIRST_PORT"]) + 6 * block for block in range(10)]
ENVIRONMENT = {
    name: value for name, value in os.environ.items() if not name.startswith(("UNDERPIN_", "AWS_"))
}


def until(what, condition, pause=0.05):
    deadline = time.monotonic() + DEADLINE
    while not (result := condition()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(pause)
    return result


def underpin(*words, code=0, env=None, input=b""):
    """Runs a command that must end with this exit code, and returns all that it printed."""
    command = [BINARY, *map(str, words)]
    done = subprocess.run(command, capture_output=True, input=input, env=ENVIRONMENT | (env or {}))
    said = (done.stdout + done.stderr).decode()
    assert code in (None, done.returncode), f"{command}: {done.returncode}\n{said[-5_000:]}"
    return said


def points(*location, env=None):
    lines = underpin("archive", "list", *location, "--all", "--json", code=None, env=env)
    return [json.loads(line) for line in lines.splitlines() if line.startswith("{")]


class Background:
    """A command whose output goes to a file. It is killed at the end of a `with` block."""

    def __init__(self, log: Path, *words, env=None, cwd=None):
        self.log = log
        with log.open("a") as file:
            command, env = [BINARY, *map(str, words)], ENVIRONMENT | (env or {})
            self.process = subprocess.Popen(command, stdout=file, stderr=file, env=env, cwd=cwd)

    def wait_for(self, text):
        def has_said():
            has_ended = self.process.poll() is not None
            is_said = text in self.log.read_text()
            assert is_said or not has_ended, self.log.read_text()
            return is_said

        until(text, has_said)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()


class Cluster:
    """`underpin server` processes. They are killed at the end of a `with` block."""

    numbers = itertools.count()

    def __init__(self, parent: Path, nodes=1, settings="", prepare=id):
        self.folder = parent / f"cluster-{next(self.numbers)}"
        self.blocks = [FREE_BLOCKS.pop(0) for _ in range(nodes)]
        self.processes = {}
        peers = ", ".join(f'{n + 1} = "{self.address("peer", n)}"' for n in range(nodes))
        cluster = f'[cluster]\nid = "{uuid.uuid4().hex}"\npeers = {{ {peers} }}\n'
        rest = "[kafka]\ninitial_rebalance_delay_ms = 0\n[files]\nreserve_bytes = 0\n"
        rest += '[storage]\nmemory_bytes = "512 MiB"\n' + settings
        for node in range(nodes):
            home = self.folder / str(node)
            home.mkdir(parents=True)
            prepare(home)
            listen = "".join(f'{name} = "{self.address(name, node)}"\n' for name in LISTENERS)
            own = f'[node]\nid = {node + 1}\ndata = "data"\n[listen]\n{listen}'
            (home / "underpin.toml").write_text(own + cluster + rest)
            (home / "underpin.secret").write_text("e2e, not a secret: 0123456789abcdef\n")
            command = [BINARY, "format", "--config", "underpin.toml"]
            subprocess.run(command, cwd=home, env=ENVIRONMENT, check=True, capture_output=True)
        for node in range(nodes):
            self.start(node)
        self.flags = ["--endpoint", self.addresses("resp")]

    def __enter__(self):
        try:
            self.await_nodes()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for process in self.processes.values():
            process.kill()
        FREE_BLOCKS.extend(self.blocks)

    def await_nodes(self):
        for node in self.processes:
            until(f"node {node + 1}", lambda node=node: self.is_ready(node))

    def is_ready(self, node):
        try:
            return self.redis(node=node).execute_command("UNDERPIN.MOMENT", "OPEN")
        except redis.RedisError:
            return False

    def disk_bytes(self):
        usage = subprocess.run(["du", "-sk", self.folder], capture_output=True, text=True)
        return int(usage.stdout.split()[0]) * 1024

    def start(self, node, *flags):
        home, words = self.folder / str(node), ["server", "--config", "underpin.toml", *flags]
        self.processes[node] = Background(home / "log", *words, cwd=home)

    def restart(self, *flags):
        """Kills all nodes, and starts them again."""
        for process in self.processes.values():
            process.kill()
        for node in self.processes:
            self.start(node, *flags)

    def port(self, listener, node=0):
        return self.blocks[node] + LISTENERS.index(listener)

    def address(self, listener, node=0):
        return f"127.0.0.1:{self.port(listener, node)}"

    def addresses(self, listener):
        return ",".join(self.address(listener, node) for node in range(len(self.blocks)))

    def run(self, *words, **more):
        return underpin(*words, *self.flags, "--timeout=30s", **more)

    def redis(self, bucket=0, node=0):
        return redis.Redis("127.0.0.1", self.port("resp", node), db=bucket, socket_timeout=60)

    def mysql(self, node=0):
        port = self.port("mysql", node)
        return pymysql.connect(host="127.0.0.1", port=port, user="default", autocommit=True)

    def sql(self, *statements):
        """Returns the rows of the last statement."""
        with self.mysql() as connection, connection.cursor() as cursor:
            for statement in statements:
                cursor.execute(statement)
            return list(cursor.fetchall())

    def tree(self):
        client = KazooClient(self.addresses("zookeeper"), timeout=30)
        client.start(DEADLINE)
        return client

    def http(self, method, path, body=None, headers=None, node=0):
        """Returns the status, the headers and the body."""
        headers = headers or {"content-type": "application/json"}
        body = json.dumps(body).encode() if isinstance(body, dict) else body
        url = f"http://{self.address('http', node)}{path}"
        request = urllib.request.Request(url, body, headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                return answer.status, answer.headers, answer.read()
        except urllib.error.HTTPError as answer:
            return answer.code, answer.headers, answer.read()

    def s3(self, method, path, body=None, headers=None, node=0):
        return self.http(method, f"/v1/files/s3/{path}", body, headers, node)

    def values(self, topic):
        return self.run("topic", "consume", topic).splitlines()


class Proxy(socketserver.ThreadingTCPServer):
    """Leads to a cluster's Redis port within a `with` block. It calls `hold` before it passes on
    bytes that contain `word`, or with `after` before it passes on their answer. An OSError there
    ends the connection. `change` may replace any bytes on their way."""

    daemon_threads = True

    def __init__(self, cluster, word, hold, after=False, change=bytes):
        super().__init__(("127.0.0.1", 0), None)
        self.node, self.word, self.hold = ("127.0.0.1", cluster.port("resp")), word, hold
        self.after, self.change = after, change
        self.flags = [f"--endpoint=127.0.0.1:{self.server_address[1]}", f"--timeout={DEADLINE}s"]
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def finish_request(self, client, _):
        is_asked = threading.Event()

        def request(data):
            if self.word in data:
                (is_asked.set if self.after else self.hold)()

        def answer(_):
            if is_asked.is_set():
                is_asked.clear()
                self.hold()

        with socket.create_connection(self.node) as node:
            threading.Thread(target=self.relay, args=[node, client, answer], daemon=True).start()
            self.relay(client, node, request)

    def relay(self, source, target, look):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                look(data)
                target.sendall(self.change(data))
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_WR)
