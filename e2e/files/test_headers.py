"""Unusual headers and links, and settings that a bucket does not have.

The tests whose names begin with `test_like_minio` also run against MinIO, in `test_minio.py`.
"""

import hashlib
import time
from xml.etree import ElementTree

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import pytest
import requests
from s3 import ENDPOINTS, KEY, client, content, refusal, request, send, sign

DISPOSITION = 'attachment; filename="résumé.pdf"'


def link(method, path, sha256, key=KEY, expires=60):
    """A presigned link whose signature covers the hash of the body, and its headers."""

    class Signer(botocore.auth.S3SigV4QueryAuth):
        def payload(self, request):
            return sha256

    headers = {"x-amz-content-sha256": sha256}
    unsigned = botocore.awsrequest.AWSRequest(method, ENDPOINTS[0] + path, headers)
    Signer(botocore.credentials.Credentials(*key), "s3", "us-east-1", expires).add_auth(unsigned)
    return {"method": method, "url": unsigned.url, "headers": headers}


def test_like_minio_a_link_may_sign_the_hash_of_its_body(s3, bucket):
    path, sha256 = f"/{bucket}/k", hashlib.sha256(b"signed").hexdigest()
    brief, upload = link("PUT", path, sha256, expires=1), link("PUT", path, sha256)
    expired_at = time.time() + 2
    assert requests.request(**upload, data=b"others").status_code == 400
    stranger = link("PUT", path, sha256, key=(KEY[0], "wrong"))
    assert requests.request(**stranger, data=b"signed").status_code == 403
    other = {"headers": {"x-amz-content-sha256": hashlib.sha256(b"others").hexdigest()}}
    assert requests.request(**upload | other, data=b"others").status_code == 403
    assert requests.request(**upload, data=b"signed").ok
    assert requests.request(**link("GET", path, sha256)).content == b"signed"
    assert requests.request(**link("HEAD", path, sha256)).ok
    time.sleep(max(expired_at - time.time(), 0))
    assert requests.request(**brief, data=b"signed").status_code == 403


def test_like_minio_unusual_headers_are_stored(s3, bucket):
    at = {"Bucket": bucket, "Key": "k"}
    s3.put_object(**at, Body=content(20_000), ContentDisposition=DISPOSITION)
    found = request(s3, "GET", f"/{bucket}/k")
    assert found.headers["Content-Disposition"].encode("latin-1").decode() == DISPOSITION
    assert found.content == content(20_000)
    assert request(s3, "PUT", f"/{bucket}/k", "", {"Expires": "Wed, 1 Jan 2031 00:00:00 GMT"}).ok
    assert s3.head_object(**at)["ExpiresString"] == "Wed, 01 Jan 2031 00:00:00 GMT"

    headers = sign("PUT", f"/{bucket}/k", {"Content-Length": "0", "x-amz-meta-a": "1,2"})[0]
    repeated = {**headers, "x-amz-meta-a": "1", "X-Amz-Meta-A": "2"}
    assert send("PUT", f"/{bucket}/k", repeated) == (200, None)
    assert s3.head_object(**at)["Metadata"] == {"a": "1,2"}
    stranger = client(key=(KEY[0], "wrong"))
    assert refusal(stranger.put_object, **at, ContentDisposition=DISPOSITION)[0] == 403


@pytest.mark.parametrize(
    "name, value, status",
    [
        ("Range", "x", 200),
        ("Range", "bytes=0-1,3-4", 200),
        ("If-Modified-Since", "x", 200),
        ("If-Unmodified-Since", "x", 200),
        ("If-Unmodified-Since", "Wed, 1 Jan 2020 00:00:00 GMT", 412),
    ],
)
def test_like_minio_a_read_ignores_what_is_malformed(s3, bucket, name, value, status):
    s3.put_object(Bucket=bucket, Key="k", Body=b"hello")
    answer = request(s3, "GET", f"/{bucket}/k", headers={name: value})
    assert (answer.status_code, answer.content == b"hello") == (status, status == 200)


def test_like_minio_settings_that_were_never_made(s3, bucket):
    for read, code in [
        (s3.get_bucket_encryption, "ServerSideEncryptionConfigurationNotFoundError"),
        (s3.get_bucket_website, "NoSuchWebsiteConfiguration"),
        (s3.get_bucket_replication, "ReplicationConfigurationNotFoundError"),
        (s3.get_object_lock_configuration, "ObjectLockConfigurationNotFoundError"),
    ]:
        assert refusal(read, Bucket=bucket) == (404, code)
    for read in [
        s3.get_bucket_accelerate_configuration,
        s3.get_bucket_logging,
        s3.get_bucket_notification_configuration,
    ]:
        assert list(read(Bucket=bucket)) == ["ResponseMetadata"]
    assert s3.get_bucket_request_payment(Bucket=bucket)["Payer"] == "BucketOwner"
    missing = request(s3, "GET", f"/{bucket}/none")
    request_id = ElementTree.fromstring(missing.content).findtext("RequestId")
    assert request_id == missing.headers["x-amz-request-id"]


def test_a_request_that_expects_another_owner_is_denied(s3, bucket):
    owner, other = s3.get_bucket_acl(Bucket=bucket)["Owner"]["ID"], "someone-else"
    s3.put_object(Bucket=bucket, Key="k", Body=b"first", ExpectedBucketOwner="111122223333")
    s3.put_object(Bucket=bucket, Key="k", Body=b"kept", ExpectedBucketOwner=owner)
    copy = {"Key": "copy", "CopySource": f"{bucket}/k", "ExpectedSourceBucketOwner": other}
    for call, fields in [
        (s3.put_object, {"Key": "k", "Body": b"other", "ExpectedBucketOwner": other}),
        (s3.delete_object, {"Key": "k", "ExpectedBucketOwner": other}),
        (s3.copy_object, copy),
    ]:
        with pytest.raises(s3.exceptions.ClientError, match="AccessDenied"):
            call(Bucket=bucket, **fields)
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"kept"
