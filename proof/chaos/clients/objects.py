"""Objects that are overwritten through one node and read through all, and keys that are claimed.

A read must return a whole version that is no older than the last one acknowledged before it began.
Of the conditional uploads to one key at most one may succeed, and the listing must show it.
"""

import contextlib
import functools
import itertools
import random
import time
from collections.abc import Callable
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError
from harness import HOSTS, answered, check, eventually, failed, peace, run, s3

BUCKET = "chaos"
# Bodies that lie in their rows, in one chunk, and in several.
SIZES = [100, 100, 200_000, 200_000, 1_200_000]
NODES = range(len(HOSTS))

acknowledged = dict.fromkeys(NODES, 0)
# Versions whose upload has begun and was not acknowledged. They may take effect at any later time.
in_doubt: dict[int, set[int]] = {node: set() for node in NODES}
versions = itertools.count(1)
winners: dict[str, list[int]] = {}


def body(version: int) -> bytes:
    return f"{version:10}".encode() + random.Random(version).randbytes(SIZES[version % len(SIZES)])


def overwrite(client: Any, node: int) -> None:
    version = next(versions)
    in_doubt[node].add(version)
    client.put_object(Bucket=BUCKET, Key=f"register/{node}", Body=body(version))
    acknowledged[node] = version
    in_doubt[node].remove(version)


def read(client: Any, owner: int) -> None:
    oldest = acknowledged[owner]
    try:
        found = client.get_object(Bucket=BUCKET, Key=f"register/{owner}")["Body"].read()
    except client.exceptions.NoSuchKey:
        return check("reads", False, f"register/{owner} is missing")
    version = int(found[:10])
    check("bodies", found == body(version), f"version {version} of register/{owner} is damaged")
    is_current = version >= oldest or version in in_doubt[owner]
    check("reads", is_current, f"register/{owner} has version {version} after {oldest}")


def claim(client: Any, node: int) -> None:
    key = f"claims/{int(time.monotonic() * 5)}"
    try:
        client.put_object(Bucket=BUCKET, Key=key, Body=str(node), IfNoneMatch="*")
        winners.setdefault(key, []).append(node)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] not in (409, 412):
            raise


def work(node: int, step: Callable[[Any, int], None]) -> None:
    """Stays with one node. Without retries, each call is one request."""
    client = s3(node, retries={"total_max_attempts": 1}, connect_timeout=5, read_timeout=20)
    is_done = False
    while not is_done:
        is_last = peace.is_set()
        try:
            step(client, node)
            answered()
            is_done = is_last
        except (BotoCoreError, ClientError) as error:
            failed(type(error).__name__, unknown=True)
        time.sleep(0.05)


def finish() -> None:
    client = s3(0)
    for owner in NODES:
        eventually(functools.partial(read, client, owner))
    pages = client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix="claims/")
    listed = {entry["Key"] for page in pages for entry in page.get("Contents", [])}
    for key, nodes in winners.items():
        check("listed keys", key in listed, f"{key} was acknowledged and is not listed")
        stored = int(client.get_object(Bucket=BUCKET, Key=key)["Body"].read())
        check("claims", nodes == [stored], f"{key} was granted to {nodes} and holds {stored}")


def prepare() -> None:
    client = s3(0)
    with contextlib.suppress(client.exceptions.BucketAlreadyOwnedByYou):
        client.create_bucket(Bucket=BUCKET)
    for node in NODES:
        overwrite(client, node)


eventually(prepare)
steps = (overwrite, claim, lambda client, _: read(client, random.choice(NODES)))
run([functools.partial(work, node, step) for node in NODES for step in steps], finish)
