"""Uploads by a browser's form.

The tests whose names begin with `test_like_minio` also run against MinIO, in `test_minio.py`.
"""

import base64
import zlib
from urllib.parse import parse_qs, urlsplit
from xml.etree import ElementTree

import pytest
import requests
from s3 import KEY, MIB, client, content, etag, refusal, send, status_and_code


@pytest.fixture(scope="module")
def s3():
    return client(signature_version="s3v4")


def post(s3, bucket, body, fields=None, conditions=(), key="k", more=None, **options):
    fields = fields or {}
    conditions = [*conditions, *({name: value} for name, value in fields.items())]
    form = s3.generate_presigned_post(bucket, key, dict(fields), conditions, **options)
    return requests.post(
        form["url"],
        form["fields"] | (more or {}),
        files={"file": ("résumé.pdf", body)},
        allow_redirects=False,
    )


def outcome(answer):
    return status_and_code(answer.status_code, answer.content)


@pytest.mark.parametrize("size", [0, 16_384, 16_385, 65_536, 65_537, MIB + 1])
def test_like_minio_a_form_stores_its_file_within_its_limits(s3, bucket, size):
    body = content(size)
    fields = {"Content-Type": "a/b", "x-amz-meta-m": "1"}
    answer = post(s3, bucket, body, fields, [["content-length-range", size, size]])
    assert (answer.status_code, answer.headers["ETag"]) == (204, etag(body))
    longer = post(s3, bucket, body + b"xx", conditions=[["content-length-range", 0, size + 1]])
    assert outcome(longer) == (400, "EntityTooLarge")
    shorter = post(s3, bucket, body, conditions=[["content-length-range", size + 1, 9 * MIB]])
    assert outcome(shorter) == (400, "EntityTooSmall")
    found = s3.get_object(Bucket=bucket, Key="k")
    assert (found["Body"].read(), found["ContentType"], found["Metadata"]) == (
        body,
        "a/b",
        {"m": "1"},
    )


def test_like_minio_a_form_obeys_its_policy(s3, bucket):
    stranger = client(key=(KEY[0], "wrong"), signature_version="s3v4")
    assert outcome(post(stranger, bucket, b"x")) == (403, "SignatureDoesNotMatch")
    for refused in [
        post(s3, bucket, b"x", more={"key": "other"}),
        post(s3, bucket, b"x", more={"x-amz-meta-extra": "1"}),
        post(s3, bucket, b"x", conditions=[["starts-with", "$Content-Type", "image/"]]),
        post(s3, bucket, b"x", ExpiresIn=-60),
    ]:
        assert outcome(refused) == (403, "AccessDenied")
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


def test_like_minio_a_form_chooses_its_key_tags_and_answer(s3, bucket):
    tagging = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    fields = {"success_action_status": "201", "tagging": tagging}
    answer = post(s3, bucket, b"x", fields, key="in/${filename}")
    assert answer.status_code == 201
    assert ElementTree.fromstring(answer.content).findtext("Key") == "in/résumé.pdf"
    tags = s3.get_object_tagging(Bucket=bucket, Key="in/résumé.pdf")["TagSet"]
    assert tags == [{"Key": "a", "Value": "b"}]
    answer = post(s3, bucket, b"x", {"success_action_redirect": "http://localhost/done?a=1"})
    assert answer.status_code == 303
    query = parse_qs(urlsplit(answer.headers["Location"]).query)
    assert query == {"a": ["1"], "bucket": [bucket], "key": ["k"], "etag": [etag(b"x")]}


def test_a_form_with_a_wrong_checksum_or_without_its_end_stores_nothing(s3, bucket):
    body = content(70_000)
    crc = {"x-amz-checksum-crc32": base64.b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()}
    assert outcome(post(s3, bucket, body[1:], crc)) == (400, "BadDigest")
    form = s3.generate_presigned_post(bucket, "k")
    whole = requests.Request("POST", form["url"], data=form["fields"], files={"file": body})
    whole = whole.prepare()
    headers = {"Content-Type": whole.headers["Content-Type"], "Content-Length": 60_000}
    assert send("POST", f"/{bucket}", headers, whole.body[:60_000]) == (400, "MalformedPOSTRequest")
    assert refusal(s3.get_object, Bucket=bucket, Key="k") == (404, "NoSuchKey")
    assert post(s3, bucket, body, crc).status_code == 204


def test_a_form_can_publish_its_file(s3, bucket):
    answer = post(s3, bucket, b"public", {"acl": "public-read"})
    assert requests.get(answer.headers["Location"]).content == b"public"
