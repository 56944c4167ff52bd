"""Clusters that `underpin init` has configured, and real clients for them."""

import base64
import http.client
import json
import os
import socket
import subprocess
import time

import boto3
import botocore.config
import pymysql

BINARY = os.environ["UNDERPIN_BIN"]
HOST = "127.0.0.1"
PATIENCE = 120
FIRST_PORT, PORTS = int(os.environ["FIRST_PORT"]), int(os.environ["PORTS"])
free_ports = list(range(FIRST_PORT, FIRST_PORT + PORTS))


def take_ports(count=1):
    """The first of some consecutive ports."""
    return [free_ports.pop(0) for _ in range(count)][0]


def until(what, look):
    deadline = time.monotonic() + PATIENCE
    while not (found := look()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.1)
    return found


def connect(port, source=HOST):
    return socket.create_connection((HOST, port), PATIENCE, (source, 0))


def ask(port, request, headers=None, body=None, source=HOST):
    """The status and the text of the answer to an HTTP request."""
    connection = http.client.HTTPConnection(HOST, port, PATIENCE, (source, 0))
    content = None if body is None else json.dumps(body)
    headers = {"Content-Type": "application/json", **(headers or {})}
    connection.request(*request.split(), content, headers)
    with connection.getresponse() as answer:
        return answer.status, answer.read().decode()


def basic(user, password):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def is_open(port):
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


class Cluster:
    """Its nodes are counted from 0, and none runs at first."""

    def __init__(self, folder, nodes=1, binary=BINARY):
        self.folder, self.nodes, self.binary = folder, nodes, binary
        self.processes, self.password = {}, None
        plain, services = ["resp", "zookeeper", "peer", "http"], ["s3", "mysql"]
        self.ports = {name: take_ports(nodes) for name in plain + services}
        flags = [f"--{name}-port={self.ports[name]}" for name in plain]
        flags += [f"--port={name}={self.ports[name]}" for name in services]
        folder.mkdir()
        self.succeed("init", f"--nodes={nodes}", "--services=s3,mysql", *flags)
        for node in range(nodes):
            self.succeed("format", "--config", self.config(node))

    def config(self, node):
        name = "underpin.toml" if self.nodes == 1 else f"underpin-{node + 1}.toml"
        return self.folder / name

    def run(self, *words, node=0, **options):
        environment = os.environ | {"UNDERPIN_ENDPOINT": f"{HOST}:{self.ports['resp'] + node}"}
        if self.password:
            environment["UNDERPIN_PASSWORD"] = self.password
        command = [self.binary, *map(str, words)]
        options |= {"cwd": self.folder, "env": environment, "capture_output": True, "text": True}
        return subprocess.run(command, check=False, **options)

    def succeed(self, *words, **options):
        done = self.run(*words, **options)
        assert done.returncode == 0, done
        return done.stdout

    def spawn(self, name, *words):
        with open(self.folder / f"{name}.log", "ab") as log:
            command = [self.binary, *map(str, words)]
            self.processes[name] = subprocess.Popen(command, cwd=self.folder, stderr=log)

    def launch(self, node, *settings):
        small = ["storage.memory_bytes=512 MiB", "files.reserve_bytes=0"]
        flags = [f"--set={it}" for it in [*small, *settings]]
        self.spawn(node, "server", "--config", self.config(node), *flags)

    def start(self, *settings, nodes=None):
        nodes = range(self.nodes) if nodes is None else nodes
        for node in nodes:
            self.launch(node, *settings)
        for node in nodes:
            until("the node", lambda node=node: self.is_ready(node))
        return self

    def is_ready(self, node):
        assert self.processes[node].poll() is None, (self.folder / f"{node}.log").read_text()
        port = self.ports["http"] + node
        return is_open(port) and ask(port, "GET /readyz", source="127.0.0.9")[0] == 200

    def stop(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def restart(self, node, *settings):
        self.stop(node)
        self.start(*settings, nodes=[node])

    def close(self):
        for name in list(self.processes):
            self.stop(name)

    def add_user(self, name, *rules):
        """Its password and the secret of its access key are `secret-of-NAME`."""
        secret = f"secret-of-{name}"
        self.succeed("user", "set", name, "on", f">{secret}", f"accesskey:{name}:{secret}", *rules)
        for node in filter(self.processes.__contains__, range(self.nodes)):
            until("the user", lambda node=node: name in self.succeed("user", "list", node=node))

    def s3(self, user, node=0):
        return boto3.session.Session().client(
            "s3",
            endpoint_url=f"http://{HOST}:{self.ports['s3'] + node}",
            region_name="us-east-1",
            aws_access_key_id=user,
            aws_secret_access_key=f"secret-of-{user}",
            config=botocore.config.Config(retries={"total_max_attempts": 1}, read_timeout=PATIENCE),
        )

    def sql(self, user="default", password="", port=None, source=HOST):
        login = {"user": user, "password": password, "autocommit": True, "bind_address": source}
        port = port or self.ports["mysql"]
        return pymysql.connect(host=HOST, port=port, read_timeout=PATIENCE, **login).cursor()

    def secrets(self, node=0):
        return json.loads(self.succeed("secrets", "--json", node=node))
