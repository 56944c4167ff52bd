"""Changes a few keys through all nodes until its input ends, and then checks their events.

It prints a line for each acknowledged write.
"""

import contextlib
import select
import sys
from concurrent.futures import ThreadPoolExecutor

import botocore.exceptions
from s3 import ENDPOINTS, client
from test_notifications import consume, subscribe
from users import succeed, wait_until

NAME = "events"
KEYS = ["a", "b", "c"]


def write(endpoint):
    s3, count = client(endpoint, retries={"max_attempts": 0}), 0
    while not select.select([sys.stdin], [], [], 0.01)[0]:
        count += 1
        call = s3.put_object if count % 4 else s3.delete_object
        with contextlib.suppress(botocore.exceptions.BotoCoreError, s3.exceptions.ClientError):
            print(call(Bucket=NAME, Key=KEYS[count % 3])["VersionId"], flush=True)


def main():
    s3 = client()
    succeed("topic", "create", NAME, "--partitions", "2")
    s3.create_bucket(Bucket=NAME)
    s3.put_bucket_versioning(Bucket=NAME, VersioningConfiguration={"Status": "Enabled"})
    subscribe(s3, NAME, NAME)
    with ThreadPoolExecutor(len(ENDPOINTS)) as pool:
        list(pool.map(write, ENDPOINTS))
    # A key's last event follows all its others, also repeated or invented ones.
    last = {s3.put_object(Bucket=NAME, Key=key)["VersionId"] for key in KEYS}
    wait_until(lambda: last <= {it["s3"]["object"]["versionId"] for it in consume(NAME)})
    events = [it["s3"]["object"] for it in consume(NAME)]
    for key in KEYS:
        pages = s3.get_paginator("list_object_versions").paginate(Bucket=NAME, Prefix=key)
        listed = [it for page in pages for it in page["Versions"] + page.get("DeleteMarkers", [])]
        listed.sort(key=lambda it: it["LastModified"])
        sent = [it["versionId"] for it in events if it["key"] == key]
        assert sent == [it["VersionId"] for it in listed], key


main()
