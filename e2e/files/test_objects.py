"""Objects and multipart uploads. The expectations are those of Amazon's API reference."""

import base64
import datetime
import hashlib
import io
import json
import os
import zlib
from concurrent.futures import ThreadPoolExecutor

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import botocore.exceptions
import pytest
import requests
from s3 import ENDPOINTS, KEY, MIB, client, content, etag, refusal, signed


def read(s3, bucket, key, **more):
    return s3.get_object(Bucket=bucket, Key=key, **more)["Body"].read()


def crc32(body):
    return base64.b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()


@pytest.mark.parametrize("size", [0, 1, 16384, 16385, MIB, 2 * MIB + 1])
def test_an_object_is_read_back_through_every_node(s3, bucket, size):
    body = content(size)
    assert s3.put_object(Bucket=bucket, Key="k", Body=body)["ETag"] == etag(body)
    for endpoint in ENDPOINTS:
        answer = client(endpoint).get_object(Bucket=bucket, Key="k")
        assert answer["Body"].read() == body
        assert (answer["ETag"], answer["ChecksumCRC32"]) == (etag(body), crc32(body))


def test_tls_uploads_have_trailers_and_keep_their_encoding(bucket):
    s3, body = client(os.environ["UNDERPIN_S3_TLS"]), content(MIB + 7)
    for data in [b"", body]:
        s3.put_object(Bucket=bucket, Key="k", Body=data, ContentEncoding="gzip")
        answer = s3.get_object(Bucket=bucket, Key="k")
        assert (answer["Body"].read(), answer["ContentEncoding"]) == (data, "gzip")
        assert answer["ChecksumCRC32"] == crc32(data)


def test_keys_are_not_paths(s3, bucket):
    keys = ["a", "a/", "a/b", "a//b", "/a", "../x", "a b+c%20&<é>?#", "a.b/c", "\t\r\n", "x" * 1024]
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
    assert [read(s3, bucket, key).decode() for key in keys] == keys
    for listing in [s3.list_objects, s3.list_objects_v2]:
        listed = [entry["Key"] for entry in listing(Bucket=bucket)["Contents"]]
        assert listed == sorted(keys, key=str.encode)
    s3.copy_object(Bucket=bucket, Key="copy", CopySource={"Bucket": bucket, "Key": keys[6]})
    assert read(s3, bucket, "copy").decode() == keys[6]
    assert refusal(s3.put_object, Bucket=bucket, Key="x" * 1025) == (400, "KeyTooLongError")


def test_ranges_and_conditions_of_reads(s3, bucket):
    body, at = content(MIB + 100), {"Bucket": bucket, "Key": "k"}
    s3.put_object(**at, Body=body)
    ranges = {
        "0-0": body[:1],
        f"{MIB - 1}-": body[MIB - 1 :],
        "-3": body[-3:],
        "5-9999999": body[5:],
    }
    for asked, expected in ranges.items():
        answer = s3.get_object(**at, Range=f"bytes={asked}")
        assert answer["ResponseMetadata"]["HTTPStatusCode"] == 206
        assert answer["Body"].read() == expected and "ChecksumCRC32" not in answer
    assert refusal(s3.get_object, **at, Range=f"bytes={len(body)}-") == (416, "InvalidRange")
    modified, second = s3.head_object(**at)["LastModified"], datetime.timedelta(seconds=1)
    assert read(s3, bucket, "k", IfMatch=etag(body).strip('"'), IfUnmodifiedSince=modified) == body
    assert refusal(s3.get_object, **at, IfMatch='"other"') == (412, "PreconditionFailed")
    assert refusal(s3.get_object, **at, IfUnmodifiedSince=modified - second)[0] == 412
    assert refusal(s3.get_object, **at, IfNoneMatch=etag(body))[0] == 304
    assert refusal(s3.head_object, **at, IfModifiedSince=modified)[0] == 304
    assert refusal(s3.head_object, Bucket=bucket, Key="absent") == (404, "404")


def test_one_of_twenty_conditional_writes_wins(s3, bucket):
    clients = [client(endpoint) for endpoint in ENDPOINTS]

    def race(seed, **condition):
        def put(number):
            try:
                body = content(20_000, seed + number)
                writer = clients[number % len(clients)]
                writer.put_object(Bucket=bucket, Key="k", Body=body, **condition)
                return body
            except botocore.exceptions.ClientError as error:
                assert error.response["Error"]["Code"] == "PreconditionFailed"

        with ThreadPoolExecutor(20) as pool:
            winners = [body for body in pool.map(put, range(20)) if body]
        assert winners == [read(s3, bucket, "k")]
        return winners[0]

    race(100, IfMatch=etag(race(0, IfNoneMatch="*")))
    assert refusal(s3.put_object, Bucket=bucket, Key="new", IfMatch='"a"') == (404, "NoSuchKey")
    assert refusal(s3.delete_object, Bucket=bucket, Key="k", IfMatch='"a"')[0] == 412


def test_copies_metadata_and_tags(s3, bucket):
    body, source = content(50_000), {"Bucket": bucket, "Key": "a"}
    s3.put_object(**source, Body=body, Metadata={"m": "1"}, ContentType="a/b", Tagging="t=1%202")
    assert refusal(s3.copy_object, **source, CopySource=source) == (400, "InvalidRequest")
    copy = {"Bucket": bucket, "Key": "b"}
    assert refusal(s3.copy_object, **copy, CopySource=source, CopySourceIfMatch='"x"')[0] == 412
    assert s3.copy_object(**copy, CopySource=source)["CopyObjectResult"]["ETag"] == etag(body)
    s3.copy_object(**source, CopySource=source, MetadataDirective="REPLACE", Metadata={"n": "2"})
    assert s3.head_object(**source)["Metadata"] == {"n": "2"}
    s3.delete_object(**source)
    s3.delete_object(**source)
    answer = s3.get_object(**copy)
    assert (answer["Metadata"], answer["ContentType"], answer["TagCount"]) == ({"m": "1"}, "a/b", 1)
    assert answer["Body"].read() == body
    assert s3.get_object_tagging(**copy)["TagSet"] == [{"Key": "t", "Value": "1 2"}]
    s3.delete_object_tagging(**copy)
    assert s3.get_object_tagging(**copy)["TagSet"] == []
    grants = s3.get_object_acl(**copy)
    s3.put_object_acl(**copy, AccessControlPolicy={key: grants[key] for key in ["Grants", "Owner"]})


def test_a_link_carries_metadata_in_its_query_and_a_header_keeps_its_accents(s3, bucket):
    def link(method, query=""):
        unsigned = botocore.awsrequest.AWSRequest(method, f"{ENDPOINTS[0]}/{bucket}/k{query}")
        key = botocore.credentials.Credentials(*KEY)
        botocore.auth.S3SigV4QueryAuth(key, "s3", "us-east-1").add_auth(unsigned)
        return unsigned.url

    # JavaScript's SDK moves such headers into the query of a link.
    upload = link("PUT", "?x-amz-meta-author=ann")
    disposition = 'attachment; filename="résumé.pdf"'.encode()
    assert requests.put(upload, b"x", headers={"x-amz-meta-author": "bob"}).status_code == 403
    assert requests.put(upload, b"x", headers={"Content-Disposition": disposition}).ok
    found = requests.get(link("GET")).headers
    assert found["x-amz-meta-author"] == "ann"
    assert found["Content-Disposition"].encode("latin-1") == disposition


def test_multipart_uploads(s3, bucket):
    at = {"Bucket": bucket, "Key": "k"}
    bodies = {2: content(5 * MIB), 5: b"unused", 7: b"the end"}
    s3.put_object(Bucket=bucket, Key="source", Body=b"<the end>")
    upload = dict(at, UploadId=s3.create_multipart_upload(**at, Metadata={"a": "b"})["UploadId"])
    for number, body in [(7, b"replaced"), (5, bodies[5]), (2, bodies[2])]:
        s3.upload_part(**upload, PartNumber=number, Body=body)
    source = f"{bucket}/source"
    s3.upload_part_copy(**upload, PartNumber=7, CopySource=source, CopySourceRange="bytes=1-7")
    page = s3.list_parts(**upload, PartNumberMarker=2, MaxParts=1)
    assert ([part["PartNumber"] for part in page["Parts"]], page["IsTruncated"]) == ([5], True)
    assert [it["Key"] for it in s3.list_multipart_uploads(Bucket=bucket)["Uploads"]] == ["k"]

    def complete(numbers, **more):
        parts = [{"PartNumber": it, "ETag": etag(bodies.get(it, b""))} for it in numbers]
        return s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}, **more)

    assert refusal(complete, numbers=[7, 2]) == (400, "InvalidPartOrder")
    assert refusal(complete, numbers=[2, 3]) == (400, "InvalidPart")
    assert refusal(complete, numbers=[5, 7]) == (400, "EntityTooSmall")
    s3.put_object(**at)
    assert refusal(complete, numbers=[2, 7], IfNoneMatch="*") == (412, "PreconditionFailed")
    digests = b"".join(hashlib.md5(bodies[number]).digest() for number in [2, 7])
    assert complete([2, 7])["ETag"] == complete([2, 7])["ETag"] == etag(digests)[:-1] + '-2"'
    assert read(s3, bucket, "k") == bodies[2] + bodies[7]
    assert read(s3, bucket, "k", PartNumber=2) == bodies[7]
    assert s3.head_object(**at)["Metadata"] == {"a": "b"}
    facts = s3.get_object_attributes(**at, ObjectAttributes=["ObjectSize", "ObjectParts"])
    assert (facts["ObjectSize"], facts["ObjectParts"]["TotalPartsCount"]) == (5 * MIB + 7, 2)
    assert refusal(s3.upload_part, **upload, PartNumber=1) == (404, "NoSuchUpload")
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


def test_multipart_checksums(s3, bucket):
    body, at = content(8 * MIB + 1), {"Bucket": bucket, "Key": "k"}
    s3.upload_fileobj(io.BytesIO(body), bucket, "k")
    parts = b"".join(base64.b64decode(crc32(part)) for part in [body[:-1], body[-1:]])
    assert s3.head_object(**at, ChecksumMode="ENABLED")["ChecksumCRC32"] == crc32(parts) + "-2"
    s3.upload_fileobj(io.BytesIO(body), bucket, "k", {"ChecksumCRC32": crc32(body)})
    assert s3.head_object(**at, ChecksumMode="ENABLED")["ChecksumCRC32"] == crc32(body)


def test_renames_are_all_or_nothing(s3, bucket):
    def rename(pairs, **more):
        renames = [{"from": old, "to": new} for old, new in pairs]
        body = json.dumps({"renames": renames, **more}).encode()
        return signed("POST", f"/{bucket}?renameObjects", body=body)

    for key in "abc":
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode() * 20_000)
    assert rename(["ax", "zy"]) == (404, "NoSuchKey")
    assert rename(["ax", "bc"], overwrite=False) == (412, "PreconditionFailed")
    assert rename(["ax", "bc"]) == (200, None)
    s3.rename_object(Bucket=bucket, Key="y", RenameSource=f"{bucket}/x")
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket)["Contents"]]
    assert {key: read(s3, bucket, key)[-1:] for key in keys} == {"c": b"b", "y": b"a"}
