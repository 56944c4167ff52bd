"""An archive in MinIO under faults of nodes, shards, archivers and the location.

ARCHIVE_ROUNDS, ARCHIVE_POINTS and ARCHIVE_OUTAGE_S make it shorter or longer.
"""

import os
import random
import subprocess
import time
import urllib.request

import boto3
import pytest
import redis
from servers import ENVIRONMENT, FREE_BLOCKS, Background, Cluster, points, underpin, until
from workload import Workload, seconds

ROUNDS = int(os.environ.get("ARCHIVE_ROUNDS", 3))
POINTS = int(os.environ.get("ARCHIVE_POINTS", 10))
OUTAGE_S = int(os.environ.get("ARCHIVE_OUTAGE_S", 120))
USER, PASSWORD = "archiver", "not a secret"


class Minio:
    def __init__(self, folder):
        self.folder, self.block = folder, FREE_BLOCKS.pop()
        self.url = f"http://127.0.0.1:{self.block}"
        self.env = {"AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": PASSWORD}
        self.env |= {"AWS_ENDPOINT_URL": self.url, "AWS_REGION": "us-east-1"}

    def start(self):
        env = {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "HOME": str(self.folder)}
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

    def is_accepted():
        keys = cluster.redis()
        for fields in keys.execute_command("UNDERPIN.SHARD", "LIST"):
            shard = dict(zip(fields[::2], fields[1::2], strict=True))
            try:
                if shard[b"bucket"] == b"spread":
                    return keys.execute_command("UNDERPIN.SHARD", verb, shard[b"shard"], *words)
            except redis.RedisError:
                continue
        return False

    until(verb, is_accepted, pause=0.3)


def test_every_point_is_a_cut_whatever_fails(tmp_path, minio):
    archive, logs = "s3://archives/a b/ü", iter(range(1_000))
    with Cluster(tmp_path, nodes=4) as cluster, Workload(cluster, pause=0.1) as workload:

        def start_archiver():
            run = ["archive", "run", archive, "--every=1s", *cluster.flags]
            return Background(tmp_path / f"archiver-{next(logs)}.log", *run, env=minio.env)

        def await_point():
            workload.advance(3)
            now = time.time()
            newer = lambda point: seconds(point["began"]) > now  # noqa: E731
            until("a point", lambda: any(map(newer, points(archive, env=minio.env))), pause=1)

        workload.advance(3)
        archivers = [start_archiver()]
        try:
            await_point()
            for number in range(ROUNDS):
                archivers.append(start_archiver())
                change_shard(cluster, "SPLIT", str(5 + number % 5))
                await_point()
                node = random.randrange(4)
                cluster.processes[node].kill()
                await_point()
                cluster.start(node)
                archivers.pop(0).kill()
                await_point()
                change_shard(cluster, "MOVE", *random.sample(range(1, 5), 3))
                if number % 2:
                    change_shard(cluster, "MERGE")
                await_point()
            minio.kill()
            back_at = time.monotonic() + OUTAGE_S
            while time.monotonic() < back_at:
                workload.advance(3)
            archivers[0].wait_for("falls behind")
            minio.start()
            await_point()
        finally:
            for archiver in archivers:
                archiver.kill()
    print(underpin("archive", "verify", archive, env=minio.env))
    *others, last = points(archive, env=minio.env)
    for point in [last, *random.sample(others, min(POINTS - 1, len(others)))]:
        with Cluster(tmp_path) as restored:
            said = restored.run(
                "archive", "restore", archive, "--time", point["time"], env=minio.env
            )
            assert f"using point {point['point']} " in said
            workload.check(restored, seconds(point["began"]), seconds(point["time"]))
