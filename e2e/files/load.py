"""Uploads and downloads through all nodes, for the tests that kill them.

load.py write REDUNDANCY   until stdin closes; prints each acknowledged key
load.py verify KEY...      reads them all
load.py delete             deletes the bucket with its objects and an open upload
load.py stream MIB         uploads that much with one request, and reads it back
"""

import itertools
import random
import sys
import threading

import botocore.exceptions
import requests
from s3 import ENDPOINTS, MIB, client, content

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


def delete():
    s3, at = client(), {"Bucket": BUCKET, "Key": "open"}
    upload = s3.create_multipart_upload(**at)["UploadId"]
    s3.upload_part(**at, UploadId=upload, PartNumber=1, Body=content(MIB))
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


globals()[sys.argv[1]](*sys.argv[2:])
