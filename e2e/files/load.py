"""Uploads and downloads through all nodes, for the tests that kill them.

load.py write REDUNDANCY   until stdin closes; prints each acknowledged key
load.py verify KEY...      reads them all
load.py arrive             uploads as soon as the first node takes connections, without a retry
load.py delete             deletes the bucket with its objects and an open upload
load.py stream MIB         uploads that much with one request, and reads it back
load.py multipart MIB      the same in parts, as boto3 does by default
load.py litter             uploads 400 MiB, of which 40 MiB stay
load.py verify_litter      reads those
load.py fill               uploads until the disks are full, and reads it all
"""

import contextlib
import itertools
import random
import sys
import threading
import types

import botocore.exceptions
import requests
from s3 import ENDPOINTS, MIB, client, content, refusal, signed

BUCKET = "load"
FAILURES = (botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError)


def body_of(key):
    return content([100, 20_000, 90_001, MIB + 3][int(key) % 4], int(key))


def write(redundancy):
    first = client()
    first.create_bucket(Bucket=BUCKET)
    tags = {"TagSet": [{"Key": "underpin:redundancy", "Value": redundancy}]}
    first.put_bucket_tagging(Bucket=BUCKET, Tagging=tags)
    clients = [client(endpoint, retries={"total_max_attempts": 1}) for endpoint in ENDPOINTS]
    stop, acknowledged = threading.Event(), []
    threading.Thread(target=lambda: (sys.stdin.read(), stop.set()), daemon=True).start()
    for key in map(str, itertools.count()):
        try:
            random.choice(clients).put_object(Bucket=BUCKET, Key=key, Body=body_of(key))
            acknowledged.append(key)
            print(key, flush=True)
            key = random.choice(acknowledged)
            body = random.choice(clients).get_object(Bucket=BUCKET, Key=key)["Body"].read()
            assert body == body_of(key), key
        except FAILURES as error:
            assert "NoSuch" not in str(error) and "Checksum" not in type(error).__name__, error
        if stop.wait(0.2):
            return


def verify(*keys):
    clients = [client(endpoint, retries={"max_attempts": 10}) for endpoint in ENDPOINTS]
    for s3, key in zip(itertools.cycle(clients), keys, strict=False):
        assert s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == body_of(key), key


def arrive():
    s3 = client(retries={"total_max_attempts": 1})
    print("waiting", flush=True)
    while True:
        with contextlib.suppress(botocore.exceptions.EndpointConnectionError):
            s3.put_object(Bucket=BUCKET, Key="2", Body=body_of("2"))
            return


def delete():
    s3, at = client(), {"Bucket": BUCKET, "Key": "open"}
    upload = s3.create_multipart_upload(**at)["UploadId"]
    try:
        s3.upload_part(**at, UploadId=upload, PartNumber=1, Body=content(MIB))
    except s3.exceptions.ClientError as error:
        assert "StorageFull" in str(error)
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET):
        keys = [{"Key": entry["Key"]} for entry in page["Contents"]]
        s3.delete_objects(Bucket=BUCKET, Delete={"Objects": keys})
    s3.delete_bucket(Bucket=BUCKET)


def stream(mebibytes):
    class Body:
        def __len__(self):
            return int(mebibytes) * MIB

        def __iter__(self):
            return itertools.repeat(piece, int(mebibytes))

    s3, at, piece = client(), {"Bucket": BUCKET, "Key": "large"}, content(MIB)
    s3.create_bucket(Bucket=BUCKET)
    requests.put(s3.generate_presigned_url("put_object", at), Body()).raise_for_status()
    body = s3.get_object(**at)["Body"]
    assert all(body.read(MIB) == piece for _ in Body())


def multipart(mebibytes):
    s3, at, piece = client(), {"Bucket": BUCKET, "Key": "large"}, content(MIB)
    s3.create_bucket(Bucket=BUCKET)
    sizes = iter([8] * (int(mebibytes) // 8))
    source = types.SimpleNamespace(read=lambda _: piece * next(sizes, 0))
    s3.upload_fileobj(source, **at)
    body = s3.get_object(**at)["Body"]
    assert all(body.read(MIB) == piece for _ in range(int(mebibytes)))
    assert body.read() == b""


def litter():
    s3, at = client(), {"Bucket": BUCKET, "Key": "parts"}
    s3.create_bucket(Bucket=BUCKET)
    for is_aborted in [False, True]:
        upload = s3.create_multipart_upload(**at)["UploadId"]
        # On a slow machine the collector may find the upload abandoned before its part is in.
        with contextlib.suppress(s3.exceptions.NoSuchUpload):
            s3.upload_part(**at, UploadId=upload, PartNumber=1, Body=content(80 * MIB))
            if is_aborted:
                s3.abort_multipart_upload(**at, UploadId=upload)
    cut = {"Content-Length": str(81 * MIB)}
    assert signed("PUT", f"/{BUCKET}/cut", cut, content(80 * MIB), then_close=True)[0] == 400
    for number in range(160):
        s3.put_object(Bucket=BUCKET, Key=str(number % 120), Body=content(MIB, number))
    for number in range(40, 120):
        s3.delete_object(Bucket=BUCKET, Key=str(number))


def verify_litter():
    s3 = client()
    for key in range(40):
        assert s3.get_object(Bucket=BUCKET, Key=str(key))["Body"].read() == content(MIB, key + 120)


def fill():
    s3, stored, keys = client(), {}, map(str, itertools.count())
    s3.create_bucket(Bucket=BUCKET)
    for size in [4 * MIB, 100_000, 10_000]:
        for key in itertools.islice(keys, 10_000):
            try:
                s3.put_object(Bucket=BUCKET, Key=key, Body=content(size, key))
            except s3.exceptions.ClientError as error:
                assert "StorageFull" in str(error), error
                break
            stored[key] = size
        else:
            raise AssertionError(f"objects of {size} bytes are never refused")
    replace = {"Bucket": BUCKET, "Key": "0", "Body": content(40 * MIB)}
    assert refusal(s3.put_object, **replace) == (507, "StorageFull")
    for key, size in stored.items():
        assert s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == content(size, key)
    print(f"{len(stored)} objects with {sum(stored.values()) // MIB} MiB fit")


globals()[sys.argv[1]](*sys.argv[2:])
