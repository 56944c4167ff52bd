import os
import socket
import subprocess
import time
import uuid

import pytest
import requests
import s3 as helpers


@pytest.fixture(scope="session")
def s3():
    return helpers.client()


@pytest.fixture
def bucket(s3):
    name = f"test-{uuid.uuid4().hex[:12]}"
    s3.create_bucket(Bucket=name)
    return name


@pytest.fixture(scope="session")
def minio(tmp_path_factory):
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    folder = tmp_path_factory.mktemp("minio")
    settings = dict(MINIO_UPDATE="off", MINIO_BROWSER="off", HOME=str(folder))
    settings |= dict(MINIO_ROOT_USER=helpers.KEY[0], MINIO_ROOT_PASSWORD=helpers.KEY[1])
    command = [
        os.environ["UNDERPIN_MINIO"],
        "server",
        "--quiet",
        "--address",
        address,
        folder / "d",
    ]
    with subprocess.Popen(command, env=os.environ | settings) as process:
        while process.poll() is None:
            try:
                requests.get(f"http://{address}/minio/health/cluster").raise_for_status()
                break
            except requests.RequestException:
                time.sleep(0.2)
        yield helpers.client(f"http://{address}")
        process.terminate()
