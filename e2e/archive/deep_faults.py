"""An archive in MinIO under faults of nodes, shards, archivers and the location.

ARCHIVE_ROUNDS, ARCHIVE_POINTS and ARCHIVE_OUTAGE_S make it shorter or longer.
"""

import json
import os
import random
import re
import shutil
import subprocess
import time
import urllib.request

import boto3
import pytest
import redis
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from servers import ENVIRONMENT, FREE_BLOCKS, Background, Cluster, points, underpin, until
from workload import Workload, seconds

ROUNDS = int(os.environ.get("ARCHIVE_ROUNDS", 3))
POINTS = int(os.environ.get("ARCHIVE_POINTS", 10))
OUTAGE_S = int(os.environ.get("ARCHIVE_OUTAGE_S", 120))
USER, PASSWORD = "archiver", "not a secret"
ARCHIVE = "s3://archives/a b/ü"


def tell(text):
    print(time.strftime("%H:%M:%S", time.gmtime()), text, flush=True)


class Minio:
    def __init__(self, folder):
        self.folder, self.block = folder, FREE_BLOCKS.pop()
        self.url = f"http://127.0.0.1:{self.block}"
        self.env = {"AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": PASSWORD}
        self.env |= {"AWS_ENDPOINT_URL": self.url, "AWS_REGION": "us-east-1"}
        self.env |= {"AWS_EC2_METADATA_DISABLED": "true"}

    def start(self):
        env = {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "HOME": str(self.folder)}
        env |= {"MINIO_CALLHOME_ENABLE": "off"}
        env |= {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD}
        command = [os.environ["UNDERPIN_MINIO"], "server", "--quiet", self.folder / "minio"]
        command += ["--address", f"127.0.0.1:{self.block}"]
        self.process = subprocess.Popen(command, env=ENVIRONMENT | env)
        until("MinIO", self.is_ready, pause=0.2)

    def is_ready(self):
        try:
            return urllib.request.urlopen(f"{self.url}/minio/health/cluster", timeout=10)
        except OSError:
            return False

    def set_quota(self, size):
        """Limits the bucket to so many bytes, or with 0 ends that."""
        url = f"{self.url}/minio/admin/v3/set-bucket-quota?bucket=archives"
        body = json.dumps({"quota": size, "size": size, "quotatype": "hard"}).encode()
        request = AWSRequest("PUT", url, data=body)
        S3SigV4Auth(Credentials(USER, PASSWORD), "s3", "us-east-1").add_auth(request)
        signed = urllib.request.Request(url, body, dict(request.headers), method="PUT")
        urllib.request.urlopen(signed, timeout=60).close()

    def kill(self):
        self.process.kill()
        self.process.wait()


@pytest.fixture
def minio(tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    server = Minio(tmp_path)
    try:
        server.start()
        login = {"aws_access_key_id": USER, "aws_secret_access_key": PASSWORD}
        s3 = boto3.client("s3", endpoint_url=server.url, region_name="us-east-1", **login)
        s3.create_bucket(Bucket="archives")
        yield server
    finally:
        server.kill()
        FREE_BLOCKS.append(server.block)


def change_shard(cluster, verb, *words):
    """Applies a verb to the first shard of the bucket `spread` that accepts it."""
    refusals = set()

    def is_accepted():
        keys = cluster.redis()
        for fields in keys.execute_command("UNDERPIN.SHARD", "LIST"):
            shard = dict(zip(fields[::2], fields[1::2], strict=True))
            if shard[b"bucket"] != b"spread":
                continue
            try:
                keys.execute_command("UNDERPIN.SHARD", verb, shard[b"shard"], *words)
                return True
            except redis.RedisError as error:
                if str(error) not in refusals:
                    refusals.add(str(error))
                    tell(f"{verb} of shard {shard[b'shard']} is refused: {error}")
        return False

    tell(f"{verb} {words}")
    until(verb, is_accepted, pause=1)


class Archivers:
    """The oldest one is active, and any other stands by."""

    def __init__(self, folder, cluster, workload, minio):
        self.folder, self.cluster, self.workload, self.env = folder, cluster, workload, minio.env
        self.running, self.logs = [], []

    def start(self):
        self.logs.append(self.folder / f"archiver-{len(self.logs)}.log")
        run = ["archive", "run", ARCHIVE, "--unencrypted", "--every=3s", *self.cluster.flags]
        self.running.append(Background(self.logs[-1], *run, env=self.env))

    def published(self):
        return sum(len(re.findall("^point ", log.read_text(), re.M)) for log in self.logs)

    def failures(self, text):
        return sum(log.read_text().count(text) for log in self.logs)

    def await_point(self):
        """Waits for new writes, and for a point that began after them."""
        self.workload.advance(3)
        for archiver in self.running:
            assert archiver.process.poll() is None, archiver.log.read_text()
        count = self.published() + 2
        until("a point", lambda: self.published() >= count, pause=0.5)
        tell(f"{self.published()} points")

    def outlast(self, text):
        """The archiver reports a failure with this text, and writers go on meanwhile."""
        until(text, lambda: self.failures(text), pause=0.5)
        count, before = self.published(), self.cluster.disk_bytes()
        end = time.monotonic() + OUTAGE_S
        while time.monotonic() < end:
            self.workload.advance(3)
        assert self.published() == count
        tell(f"the nodes' disks have grown by {self.cluster.disk_bytes() - before} bytes")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for archiver in self.running:
            archiver.kill()


def inject_faults(cluster, archivers, number):
    archivers.start()
    change_shard(cluster, "SPLIT", str(5 + number % 5))
    archivers.await_point()
    node = random.randrange(4)
    tell(f"killing node {node + 1}")
    cluster.processes[node].kill()
    archivers.await_point()
    cluster.start(node)
    cluster.await_nodes()
    tell("killing an archiver")
    archivers.running.pop(0).kill()
    archivers.await_point()
    change_shard(cluster, "MOVE", *random.sample(range(1, 5), 3))
    if number % 2:
        change_shard(cluster, "MERGE")
    archivers.await_point()


def test_every_point_is_a_cut_whatever_fails(tmp_path, minio):
    with (
        Cluster(tmp_path, nodes=4) as cluster,
        Workload(cluster, pause=0.5) as workload,
        Archivers(tmp_path, cluster, workload, minio) as archivers,
    ):
        workload.advance(3)
        archivers.start()
        archivers.await_point()
        for number in range(ROUNDS):
            inject_faults(cluster, archivers, number)
        tell("the location is unreachable")
        minio.kill()
        archivers.outlast("Connection refused")
        minio.start()
        archivers.await_point()
        tell("the location is full")
        minio.set_quota(1)
        archivers.outlast("QuotaExceeded")
        minio.set_quota(0)
        archivers.await_point()
    tell(underpin("archive", "verify", ARCHIVE, env=minio.env))
    *others, last = points(ARCHIVE, env=minio.env)
    for point in [last, *random.sample(others, POINTS - 1)]:
        tell(f"restoring {point}")
        with Cluster(tmp_path, nodes=3 if point is last else 1) as restored:
            restore = ["archive", "restore", ARCHIVE, "--time", point["time"]]
            assert f"using point {point['point']} " in restored.run(*restore, env=minio.env)
            workload.check(restored, seconds(point["began"]), seconds(point["time"]), point)
        shutil.rmtree(restored.folder)


def test_a_bucket_with_object_lock_takes_an_archive_and_its_seal(minio, tmp_path):
    login = {"aws_access_key_id": USER, "aws_secret_access_key": PASSWORD}
    s3 = boto3.client("s3", endpoint_url=minio.url, region_name="us-east-1", **login)
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    lock = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    s3.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration=lock)
    archive = "s3://locked/a b/ü"
    with Cluster(tmp_path) as primary, Cluster(tmp_path) as standby:
        for value in range(3):
            primary.redis().set("key", value)
            once = ["--unencrypted", "--once", "--every=100ms", "--keep=1ms", "--new-base"]
            primary.run("archive", "run", archive, *once, env=minio.env)
        assert [point["point"] for point in points(archive, env=minio.env)] == [3]
        words = ["standby", "follow", archive, *standby.flags]
        with Background(tmp_path / "follower.log", *words, env=minio.env) as following:
            following.wait_for("is applied")
            standby.run("standby", "promote", archive, "--primary-is-lost", env=minio.env)
        assert standby.redis().get("key") == b"2"
        assert "was sealed" in primary.run("archive", "run", archive, env=minio.env, code=5)
