"""The image and the Compose file under podman. Run it as root, under `unshare --net --mount`.

The clients run in that network namespace, and each container has its own.
"""

import json
import os
import re
import secrets
import shutil
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import boto3
import botocore.exceptions
import pymysql
import pytest
import redis
from confluent_kafka import Consumer, Producer
from kazoo.client import KazooClient

IMAGE = "localhost/underpin"
SETTINGS = """
[containers]
default_ulimits = []
[network]
network_backend = "netavark"
network_config_dir = "{0}/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
tmp_dir = "{0}/tmp"
"""
STORAGE = '[storage]\ndriver = "vfs"\ngraphroot = "{0}/store"\nrunroot = "{0}/run"\n'


def run(*words, **options):
    done = subprocess.run(words, capture_output=True, text=True, timeout=600, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module", autouse=True)
def podman(package):
    """A podman whose files, networks and names are this test's own."""
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run it under unshare --net"
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as variables:
        for name, text in [("CONTAINERS_CONF", SETTINGS), ("CONTAINERS_STORAGE_CONF", STORAGE)]:
            Path(folder, name).write_text(text.format(folder))
            variables.setenv(name, f"{folder}/{name}")
        run("podman", "load", "--input", package(".tar"))
        yield
        run("podman", "rm", "--all", "--force", "--volumes", "--time=0")


def is_healthy(name):
    return (
        subprocess.run(["podman", "healthcheck", "run", name], capture_output=True).returncode == 0
    )


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, run("sh", "-c", "podman logs --latest --tail=20 2>&1")
        time.sleep(0.5)


def address(name):
    [network] = json.loads(run("podman", "inspect", name))[0]["NetworkSettings"][
        "Networks"
    ].values()
    return network["IPAddress"]


def s3(host, key, secret):
    login = {"aws_access_key_id": key, "aws_secret_access_key": secret}
    return boto3.client("s3", endpoint_url=f"http://{host}:9000", region_name="us-east-1", **login)


def use_each_protocol(host, password, key):
    """Returns the hosts that Kafka advertises."""
    assert redis.Redis(host, password=password).incr("visits") == 1
    with pytest.raises(redis.AuthenticationError):
        redis.Redis(host).get("visits")

    with pymysql.connect(host=host, user="default", password=password) as database:
        sql = database.cursor()
        sql.execute("CREATE DATABASE shop")
        sql.execute("CREATE TABLE shop.t AS SELECT 7 AS id")
        sql.execute("SELECT id FROM shop.t")
        assert sql.fetchall() == ((7,),)
    with pytest.raises(pymysql.OperationalError, match="1045"):
        pymysql.connect(host=host, user="root")

    login = {"sasl.mechanism": "PLAIN", "sasl.username": "default", "sasl.password": password}
    kafka = {"bootstrap.servers": f"{host}:9092", "security.protocol": "SASL_PLAINTEXT", **login}
    producer = Producer(kafka)
    producer.produce("events", b"hello")
    assert producer.flush(60) == 0
    consumer = Consumer({**kafka, "group.id": "g", "auto.offset.reset": "earliest"})
    consumer.subscribe(["events"])
    assert consumer.poll(60).value() == b"hello"
    consumer.close()

    files = s3(host, *key)
    files.create_bucket(Bucket="files")
    files.put_object(Bucket="files", Key="k", Body=b"v")
    assert files.get_object(Bucket="files", Key="k")["Body"].read() == b"v"
    with pytest.raises(botocore.exceptions.ClientError):
        s3(host, "underpin", "underpin-secret").list_buckets()

    tree = KazooClient(f"{host}:2181", auth_data=[("digest", f"default:{password}")])
    tree.start(timeout=60)
    assert tree.create("/config") == "/config"
    tree.stop()
    return sorted(broker.host for broker in producer.list_topics(timeout=60).brokers.values())


def test_the_default_command_serves_clients_with_the_password_that_it_prints():
    run("podman", "run", "--pull=never", "--detach", "--name=plain", IMAGE)
    wait_until(lambda: is_healthy("plain") and "Password" in run("podman", "logs", "plain"))
    password, host = (
        re.search(r"Password (\w+)", run("podman", "logs", "plain"))[1],
        address("plain"),
    )
    assert use_each_protocol(host, password, ("underpin", password)) == [host] * 3
    run("podman", "stop", "plain")
    assert run("podman", "wait", "plain") == "0\n"


def test_it_is_healthy_only_after_init_which_runs_once(tmp_path):
    password = "p@ss:w/rd %"
    script = 'underpin kv put first "$DATABASE_URL"\nuntil [ -e /init/go ]; do sleep 0.1; done\n'
    (tmp_path / "wait.sh").write_text(script)
    tmp_path.chmod(0o755)
    options = ["--name=set-up", f"--env=UNDERPIN_PASSWORD={password}", f"--volume={tmp_path}:/init"]
    dev = ["dev", "--listen=0.0.0.0", "--data=/data/dev", "--init=/init"]
    run("podman", "run", "--pull=never", "--detach", *options, IMAGE, *dev)
    get = ["podman", "exec", "set-up", "underpin", "kv", "get", "first"]
    wait_until(lambda: subprocess.run(get, capture_output=True).returncode == 0)
    assert not is_healthy("set-up")
    (tmp_path / "go").touch()
    wait_until(lambda: is_healthy("set-up"))
    pymysql.connect(host=address("set-up"), user="root", password=password, database="dev").close()
    (tmp_path / "go").unlink()
    run("podman", "stop", "set-up")
    run("podman", "start", "set-up")
    wait_until(lambda: is_healthy("set-up"))
    assert run(*get).strip() == "mysql://root:p%40ss%3Aw%2Frd%20%25@127.0.0.1:3306/dev"
    run("podman", "stop", "set-up")


def test_the_compose_file_forms_a_cluster_that_outlives_a_node(package, tmp_path):
    shutil.copy(package("compose.yaml"), tmp_path)
    cluster, secret, password = secrets.token_hex(16), secrets.token_hex(32), secrets.token_hex(16)
    variables = f"CLUSTER_ID={cluster}\nCLUSTER_SECRET={secret}\nUNDERPIN_PASSWORD={password}\n"
    (tmp_path / ".env").write_text(f"{variables}SECRETS_KEY={secrets.token_hex(32)}\n")
    own = {name: it for name, it in os.environ.items() if not name.startswith("UNDERPIN_")}
    run("podman-compose", "-p", "p", "up", "--detach", cwd=tmp_path, env=own)
    hosts = [f"underpin-{node}" for node in (1, 2, 3)]
    names = [f"p_{host}_1" for host in hosts]
    wait_until(lambda: all(map(is_healthy, names)))
    lines = [f"{address(name)} {host}\n" for name, host in zip(names, hosts, strict=True)]
    (tmp_path / "hosts").write_text("127.0.0.1 localhost\n" + "".join(lines))
    run("mount", "--bind", tmp_path / "hosts", "/etc/hosts")
    key = run("podman", "exec", names[0], "underpin", "user", "key", "create", "default")
    run("podman", "exec", names[0], "underpin", "topic", "create", "events", "--timeout=60s")
    assert use_each_protocol(hosts[0], password, re.findall("=(.*)", key)) == hosts
    run("podman", "stop", names[0])
    assert run("podman", "wait", names[0]) == "0\n"
    run("podman", "exec", names[1], "underpin", "kv", "put", "k", "v", "--timeout=60s")
    run("podman", "start", names[0])
    wait_until(lambda: is_healthy(names[0]))
    assert redis.Redis(address(names[0]), password=password).get("k") == b"v"
