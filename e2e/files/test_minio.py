"""Sends the same random requests to Underpin and to MinIO, and compares the answers.

The requests here and in the other comparisons with MinIO avoid the cases in which MinIO:

- adds no delete marker for a key that has no object;
- lists a folder whose objects all have delete markers;
- answers 206 for the last bytes of an empty object, and 404 for a missing key's copy onto itself;
- gives the copy of a multipart object the MD5 of its bytes as its ETag;
- answers 400 where Object Lock refuses a request;
- takes a file of any size in a form whose `content-length-range` ends at 0.
"""

import os
import random
import subprocess
import sys

import botocore.exceptions
import pytest
import requests
from s3 import KEY, MIB, client, content, etag
from test_headers import DISPOSITION

KEYS = ["a", "b c", "d/e", "d/f+g", "d/h/é", "d.x/y", "i/j/k", "z%20"]
BODIES = [b"", b"x", content(16_385), content(70_000)]
PARTS = [b"tail", content(5 * MIB)]
COMPARED = """Body CommonPrefixes ContentLength ContentRange ContentType Contents CopyObjectResult
    Deleted DeleteMarker DeleteMarkers ETag Errors IsLatest IsTruncated Key KeyCount Metadata
    PartNumber Parts Prefix Size TagSet Value Versions""".split()


class Side:
    """One server, with the IDs that it gave out."""

    def __init__(self, s3, bucket):
        self.s3, self.bucket, self.versions = s3, bucket, []

    def call(self, operation, **arguments):
        try:
            answer = getattr(self.s3, operation)(Bucket=self.bucket, **arguments)
        except botocore.exceptions.ClientError as error:
            return error.response["ResponseMetadata"]["HTTPStatusCode"], error.response["Error"][
                "Code"
            ]
        if operation in ("put_object", "delete_object") and "VersionId" not in arguments:
            if answer.get("VersionId", "null") != "null":
                self.versions.append((arguments["Key"], answer["VersionId"]))
        return answer["ResponseMetadata"]["HTTPStatusCode"], comparable(answer)

    def walk(self, operation, size, **arguments):
        pages = self.s3.get_paginator(operation).paginate(
            Bucket=self.bucket, PaginationConfig={"PageSize": size}, **arguments
        )
        return comparable(pages.build_full_result() | {"Prefix": None})

    def multipart(self, key, bodies, listed):
        upload = self.s3.create_multipart_upload(Bucket=self.bucket, Key=key)["UploadId"]
        at = {"Key": key, "UploadId": upload}
        answers = [
            self.call("upload_part", **at, PartNumber=n, Body=it) for n, it in bodies.items()
        ]
        parts = [{"PartNumber": n, "ETag": etag(bodies.get(n, b""))} for n in listed]
        answers.append(self.call("list_parts", **at))
        answers.append(
            self.call("complete_multipart_upload", **at, MultipartUpload={"Parts": parts})
        )
        return answers


def comparable(value, name=None):
    if isinstance(value, dict) and name != "Metadata":
        return {key: comparable(it, key) for key, it in value.items() if key in COMPARED and it}
    if isinstance(value, list):
        return [comparable(item) for item in value]
    return etag(value.read()) if name == "Body" else value


def request(draw, side):
    key, other, body = draw.choice(KEYS), draw.choice(KEYS), draw.choice(BODIES)
    listing = {
        "Prefix": draw.choice(["", "d", "d/", "i/j", "q"]),
        "Delimiter": draw.choice(["", "/"]),
    }
    ranges = ["0-0", "1-", "-5", "16000-17000", "69999-", "9999999-"]
    condition = draw.choice([{}, {}, {"IfMatch": etag(body)}, {"IfNoneMatch": etag(body)}])
    put = {"Key": key, "Body": body, "ContentType": "a/b", "Metadata": {"m": str(len(body))}}
    tags = {"TagSet": [{"Key": "t", "Value": str(draw.randrange(9))}]}
    version_key, version = draw.choice(side.versions or [(key, "null")])
    found, source = (side.call("head_object", Key=it)[1] for it in (key, other))
    kind = draw.randrange(16)
    if kind in (9, 10) and side.versions:
        listing["Delimiter"] = ""
    match kind:
        case 5 if found != "404" and "ContentLength" not in found:
            return "a range of an empty object"
        case 7 if found == "404" and side.versions:
            return "a delete marker for a key without an object"
        case 8 if (key == other and found == "404") or (source != "404" and "-" in source["ETag"]):
            return "a copy of a missing key onto itself, or of a multipart object"
        case 0 | 1 | 2:
            return kind, key, side.call("put_object", **put)
        case 3:
            return kind, key, side.call("put_object", **put, IfNoneMatch="*")
        case 4:
            return kind, key, condition, side.call("get_object", Key=key, **condition)
        case 5:
            asked = "bytes=" + draw.choice(ranges)
            return kind, key, asked, side.call("get_object", Key=key, Range=asked)
        case 6:
            return kind, key, condition, side.call("head_object", Key=key, **condition)
        case 7:
            return kind, key, side.call("delete_object", Key=key)
        case 8:
            source = {"Bucket": side.bucket, "Key": other}
            return kind, key, other, side.call("copy_object", Key=key, CopySource=source)
        case 9:
            operation = draw.choice(["list_objects", "list_objects_v2"])
            return kind, listing, side.walk(operation, draw.randint(1, 4), **listing)
        case 10:
            return kind, listing, key, side.call("list_objects_v2", StartAfter=key, **listing)
        case 11:
            changed = side.call("put_object_tagging", Key=key, Tagging=tags)
            return kind, key, other, changed, side.call("get_object_tagging", Key=other)
        case 12:
            bodies = {1: PARTS[draw.random() < 0.3], 3: PARTS[0]}
            listed = draw.choice([[1, 3], [1, 3], [3], [3, 1], [2]])
            return kind, key, listed, side.multipart(key, bodies, listed)
        case 13:
            return kind, listing, side.walk("list_object_versions", 1000, **listing)
        case 14:
            return kind, version_key, side.call("get_object", Key=version_key, VersionId=version)
        case _:
            return kind, version_key, side.call("delete_object", Key=version_key, VersionId=version)


@pytest.mark.parametrize("seed", range(6))
def test_random_requests(s3, minio, bucket, seed):
    minio.create_bucket(Bucket=bucket)
    sides = [Side(s3, bucket), Side(minio, bucket)]
    for step in range(250):
        if seed % 2 and step == 50:
            for side in sides:
                side.call("put_bucket_versioning", VersioningConfiguration={"Status": "Enabled"})
        ours, theirs = (request(random.Random(f"{seed}/{step}"), side) for side in sides)
        assert ours == theirs, f"step {step}\nours   {ours}\ntheirs {theirs}"


def test_minio_gives_the_answers_that_the_other_tests_expect(minio):
    command = [sys.executable, "-B", "-m", "pytest", "-q", "--tb=short", "-p", "no:cacheprovider"]
    subjects = ["checksums", "documents", "forms", "headers", "object_lock", "policies"]
    command += [*(f"test_{it}.py" for it in subjects), "-k", "like_minio"]
    subprocess.run(command, env=os.environ | {"UNDERPIN_S3": minio.meta.endpoint_url}, check=True)


def test_mc_undoes_deletes_and_uploads(s3, minio, bucket, tmp_path):
    minio.create_bucket(Bucket=bucket)
    for side in [minio, s3]:
        host = side.meta.endpoint_url.replace("//", f"//{KEY[0]}:{KEY[1]}@")
        settings = {"MC_HOST_side": host, "MC_UPDATE": "off", "MC_CONFIG_DIR": str(tmp_path)}

        def undo(*words, side=side, settings=settings):
            command = [os.environ["UNDERPIN_MC"], "undo", "-r", "--force", *words, f"side/{bucket}"]
            subprocess.run(command, env=os.environ | settings, check=True)
            keys = [it["Key"] for it in side.list_objects_v2(Bucket=bucket).get("Contents", [])]
            return {it: side.get_object(Bucket=bucket, Key=it)["Body"].read() for it in keys}

        side.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        for key in "abc":
            # mc sorts versions by their times, which MinIO lists to the millisecond.
            for number in range(15):
                side.put_object(Bucket=bucket, Key=key, Body=b"%d" % number)
        for key in "ab":
            side.delete_object(Bucket=bucket, Key=key)
        assert undo("--action", "DELETE") == dict.fromkeys("abc", b"14")
        assert undo("--last", "3") == dict.fromkeys("abc", b"11")


# The limits of a row, a form's fields, a fragment, an upload's buffer, and what forms once had.
@pytest.mark.parametrize("limit", [16 << 10, 64 << 10, MIB, 12 * MIB, 64 * MIB])
def test_forms_and_links_on_both_sides_of_a_threshold(s3, minio, bucket, limit):
    def transfer(side, body):
        signer, at = client(side.meta.endpoint_url, signature_version="s3v4"), {"Bucket": bucket}
        form = signer.generate_presigned_post(bucket, "form")
        link = signer.generate_presigned_url("put_object", at | {"Key": "link"})
        answers = [
            requests.post(form["url"], form["fields"], files={"file": body}),
            requests.put(link, body, headers={"Content-Disposition": DISPOSITION.encode()}),
        ]
        for key, asked in [("form", {}), ("link", {"Range": f"bytes={limit - 2}-"})]:
            link = signer.generate_presigned_url("get_object", at | {"Key": key})
            answers.append(requests.get(link, headers=asked))
        assert answers[2].content == body
        shown = ["ETag", "Content-Range", "Content-Disposition"]
        return [(it.status_code, etag(it.content), *map(it.headers.get, shown)) for it in answers]

    minio.create_bucket(Bucket=bucket)
    for size in [limit - 1, limit, limit + 1] if limit <= MIB else [limit + 1, limit - 1]:
        body = content(size)
        assert transfer(s3, body) == transfer(minio, body), size
