"""Bodies that are not as promised, and requests that must not be taken for others."""

import base64
import datetime
import hashlib
import socket
import zlib
from urllib.parse import urlsplit

import botocore.auth
import pytest
import requests
from s3 import ENDPOINTS, client, content, send, sign, signed, status_and_code

NEW = content(40_000, 1)
CRC = base64.b64encode(zlib.crc32(NEW).to_bytes(4, "big")).decode()
WRONG = [
    ({"Content-MD5": "A" * 22 + "=="}, 400, "BadDigest"),
    ({"Content-MD5": "short"}, 400, "InvalidDigest"),
    ({"x-amz-checksum-crc32": "AAAAAA=="}, 400, "BadDigest"),
    ({"x-amz-checksum-sha1": "A" * 27 + "="}, 400, "BadDigest"),
    ({"x-amz-checksum-crc64nvme": "A" * 11 + "="}, 400, "BadDigest"),
    ({"x-amz-checksum-crc32": "?"}, 400, "InvalidRequest"),
    ({"x-amz-sdk-checksum-algorithm": "CRC32"}, 400, "InvalidRequest"),
    ({"x-amz-content-sha256": "0" * 64}, 400, "XAmzContentSHA256Mismatch"),
    ({"x-amz-content-sha256": "nonsense"}, 400, "InvalidArgument"),
    ({"Content-Length": "50000"}, 400, "IncompleteBody"),
    ({"Content-Length": str(6 << 30)}, 400, "EntityTooLarge"),
    ({"x-amz-server-side-encryption": "AES256"}, 501, "NotImplemented"),
    ({"x-amz-grant-read": "id=ada"}, 501, "NotImplemented"),
]


@pytest.fixture
def old(s3, bucket):
    """The path of an object that the test must leave as it is."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"old")
    yield f"/{bucket}/k"
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"old"


def test_wrong_bodies_are_refused(old):
    for headers, *expected in WRONG:
        assert list(signed("PUT", old, headers, NEW, then_close=True)) == expected, headers
    chunked = sign("PUT", old, {"Transfer-Encoding": "chunked"})[0]
    assert send("PUT", old, chunked, b"1\r\na\r\n0\r\n\r\n") == (411, "MissingContentLength")


@pytest.mark.parametrize("version", ["s3", "s3v4"])
def test_wrong_bodies_are_refused_through_links(old, bucket, version):
    where = {"Bucket": bucket, "Key": "k", "ContentMD5": "A" * 22 + "=="}
    link = urlsplit(client(signature_version=version).generate_presigned_url("put_object", where))
    path, headers = f"{link.path}?{link.query}", {"Content-MD5": where["ContentMD5"]}
    for length, code in [(len(NEW), "BadDigest"), (len(NEW) + 1, "IncompleteBody")]:
        assert send("PUT", path, {**headers, "Content-Length": length}, NEW, True) == (400, code)


def framed(path, kind, length=40_000, trailer=None, tamper=lambda body: body, more=None):
    """Uploads NEW in aws-chunked framing, as Amazon's page on chunked signatures describes it."""
    headers = {"x-amz-content-sha256": kind, "x-amz-decoded-content-length": str(length)}
    headers |= more or {}
    if "TRAILER" in kind:
        headers["x-amz-trailer"] = "x-amz-checksum-crc32"
    headers, signer, request = sign("PUT", path, {**headers, "Content-Encoding": "aws-chunked"})
    body, previous = b"", headers["Authorization"][-64:]
    for chunk in [NEW[:30_000], NEW[30_000:], b""]:
        body += b"%x" % len(chunk)
        if "UNSIGNED" not in kind:
            scope = [request.context["timestamp"], signer.credential_scope(request), previous]
            hashes = [hashlib.sha256(data).hexdigest() for data in [b"", chunk]]
            text = "\n".join(["AWS4-HMAC-SHA256-PAYLOAD", *scope, *hashes])
            previous = signer.signature(text, request)
            body += f";chunk-signature={previous}".encode()
        body += b"\r\n" + chunk + (b"\r\n" if chunk else b"")
    body += f"x-amz-checksum-crc32:{trailer}\r\n\r\n".encode() if trailer else b"\r\n"
    body = tamper(body)
    return send("PUT", path, {**headers, "Content-Length": len(body)}, body)


def test_framed_bodies(s3, bucket, old):
    plain, unsigned = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
    for key, kind, trailer in [("a", plain, None), ("b", unsigned, CRC)]:
        assert framed(f"/{bucket}/{key}", kind, trailer=trailer) == (200, None)
        answer = s3.get_object(Bucket=bucket, Key=key)
        assert answer["Body"].read() == NEW and "ContentEncoding" not in answer
    changed = framed(old, plain, tamper=lambda body: body.replace(NEW[:9], b"123456789"))
    assert changed == (403, "SignatureDoesNotMatch")
    first_only = framed(old, plain, tamper=lambda body: body[: body.index(b"2710;")])
    assert first_only == (400, "IncompleteBody")
    assert framed(old, plain, length=len(NEW) - 1) == (400, "IncompleteBody")
    assert framed(old, unsigned, trailer="AAAAAA==") == (400, "BadDigest")
    assert framed(old, unsigned) == (400, "MalformedTrailerError")


def test_a_framed_body_is_verified_also_if_a_header_is_corrected(s3, bucket, old):
    plain, unsigned = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
    more = {"Expires": "Wed, 1 Jan 2031 00:00:00 GMT"}
    assert framed(f"/{bucket}/new", unsigned, trailer=CRC, more=more) == (200, None)
    assert s3.get_object(Bucket=bucket, Key="new")["Body"].read() == NEW
    assert framed(old, unsigned, trailer="AAAAAA==", more=more) == (400, "BadDigest")
    changed = framed(old, plain, tamper=lambda body: body.replace(NEW[:9], b"123456789"), more=more)
    assert changed == (403, "SignatureDoesNotMatch")


def test_an_empty_body_is_told_to_continue(bucket):
    address, path = urlsplit(ENDPOINTS[0]), f"/{bucket}/empty"
    headers = sign("PUT", path, {"Content-Length": "0", "Expect": "100-continue"})[0]
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    with socket.create_connection((address.hostname, address.port)) as connection:
        connection.sendall(f"PUT {path} HTTP/1.1\r\nHost: {address.netloc}\r\n{lines}\r\n".encode())
        answer = connection.makefile("rb")
        assert [answer.readline()[:12] for _ in range(3)] == [
            b"HTTP/1.1 100",
            b"\r\n",
            b"HTTP/1.1 200",
        ]


def test_unknown_operations_have_no_effect(old, bucket):
    for method, path in [
        ("PUT", f"{old}?unknown"),
        ("PUT", f"{old}?partNumber=1"),
        ("DELETE", f"{old}?acl"),
        ("DELETE", f"/{bucket}?versioning"),
        ("PUT", f"/{bucket}?website"),
    ]:
        assert signed(method, path) == (501, "NotImplemented"), path
    delete = b"<Delete><Object><Key>k</Key></Object></Delete>"
    wrong = {"Content-MD5": "A" * 22 + "=="}
    assert signed("POST", f"/{bucket}?delete", wrong, delete) == (400, "BadDigest")


@pytest.mark.parametrize("version", ["s3", "s3v4"])
def test_links_and_forms_allow_only_what_was_signed(bucket, old, version):
    def outcome(answer):
        return status_and_code(answer.status_code, answer.content)

    s3, at = client(signature_version=version), {"Bucket": bucket, "Key": "a b"}
    link = s3.generate_presigned_url("put_object", at)
    assert outcome(requests.put(link, data=NEW)) == (200, None)
    assert requests.put(link, headers={"x-amz-copy-source": old}).status_code == 403
    assert requests.get(link).status_code == 403
    link = s3.generate_presigned_url("get_object", {**at, "ResponseContentType": "a/b"})
    assert (requests.get(link).content, requests.get(link).headers["content-type"]) == (NEW, "a/b")
    assert not requests.get(f"{link}&tagging&tagging").ok
    expired = s3.generate_presigned_url("get_object", at, ExpiresIn=-5 if version == "s3" else 1)
    while (answer := requests.get(expired)).ok:
        pass
    assert outcome(answer) == (403, "AccessDenied")

    limit = [["content-length-range", 0, len(NEW)]]
    form = s3.generate_presigned_post(bucket, "up/${filename}", Conditions=limit)

    def post(body, **fields):
        files = {"file": ("name.bin", body)}
        return outcome(requests.post(form["url"], {**form["fields"], **fields}, files=files))

    assert post(NEW) == (204, None)
    assert client().get_object(Bucket=bucket, Key="up/name.bin")["Body"].read() == NEW
    assert post(NEW + b"!") == (400, "EntityTooLarge")
    assert post(NEW, key="k")[0] in (400, 403)


def test_a_form_carries_a_file_that_is_larger_than_its_fields_may_be(s3, bucket):
    form = s3.generate_presigned_post(bucket, "k")
    for size in [0, *range(15_000, 16_400, 29), 66_000, 3_000_000]:
        body = (b"\r\n-" * size)[:size]
        assert requests.post(form["url"], form["fields"], files={"file": body}).status_code == 204
        assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == body


def test_a_form_lasts_as_long_as_its_policy_and_a_request_does_not(bucket, monkeypatch):
    an_hour_ago = botocore.auth.get_current_datetime() - datetime.timedelta(hours=1)
    monkeypatch.setattr(botocore.auth, "get_current_datetime", lambda: an_hour_ago)
    form = client(signature_version="s3v4").generate_presigned_post(bucket, "k")
    assert requests.post(form["url"], form["fields"], files={"file": b"a"}).status_code == 204
    assert signed("GET", f"/{bucket}/k") == (403, "RequestTimeTooSkewed")
