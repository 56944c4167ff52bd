"""The checksums of multipart uploads, and GetObjectAttributes.

The tests whose names begin with `test_like_minio` also run against MinIO, in `test_minio.py`.
"""

import base64
import hashlib
import zlib

from s3 import MIB, content, refusal

BODIES = [content(5 * MIB), b"tail"]
ALL = ["Checksum", "ETag", "ObjectParts", "ObjectSize", "StorageClass"]


def text(digest):
    return base64.b64encode(digest).decode()


def upload(s3, bucket, algorithm, **more):
    at = {"Bucket": bucket, "Key": "k"}
    at["UploadId"] = s3.create_multipart_upload(**at, ChecksumAlgorithm=algorithm, **more)[
        "UploadId"
    ]
    parts = []
    for number, body in enumerate(BODIES, 1):
        part = s3.upload_part(**at, PartNumber=number, Body=body, ChecksumAlgorithm=algorithm)
        parts.append({it: part[it] for it in ("ETag", f"Checksum{algorithm}")})
        parts[-1]["PartNumber"] = number
    return at | {"MultipartUpload": {"Parts": parts}}


def test_like_minio_attributes_list_the_parts_with_their_checksums(s3, bucket):
    digests = [hashlib.sha256(body).digest() for body in BODIES]
    composite = text(hashlib.sha256(b"".join(digests)).digest())
    done = s3.complete_multipart_upload(**upload(s3, bucket, "SHA256"))
    assert done["ChecksumSHA256"] == f"{composite}-2"
    at = {"Bucket": bucket, "Key": "k"}
    found = s3.get_object_attributes(**at, ObjectAttributes=ALL)
    assert (found["ETag"], found["ObjectSize"]) == (done["ETag"].strip('"'), 5 * MIB + 4)
    assert found["Checksum"]["ChecksumSHA256"] == composite
    assert [(it["PartNumber"], it["Size"]) for it in found["ObjectParts"]["Parts"]] == [
        (1, 5 * MIB),
        (2, 4),
    ]
    page = s3.get_object_attributes(**at, ObjectAttributes=["ObjectParts"], MaxParts=1)
    assert "ETag" not in page and page["ObjectParts"]["IsTruncated"]
    assert page["ObjectParts"]["NextPartNumberMarker"] == 1
    assert refusal(s3.get_object_attributes, **at, ObjectAttributes=["Size"])[0] == 400
    part = s3.head_object(**at, PartNumber=2, ChecksumMode="ENABLED")
    assert part["ChecksumSHA256"] == text(digests[1])


def test_a_checksum_of_the_whole_object_keeps_its_type(s3, bucket):
    def crc(body):
        return text(zlib.crc32(body).to_bytes(4, "big"))

    completion = upload(s3, bucket, "CRC32", ChecksumType="FULL_OBJECT")
    at = {"Bucket": bucket, "Key": "k"}
    assert s3.list_parts(**at, UploadId=completion["UploadId"])["ChecksumType"] == "FULL_OBJECT"
    other = completion | {"ChecksumType": "COMPOSITE"}
    assert refusal(s3.complete_multipart_upload, **other) == (400, "BadDigest")
    s3.complete_multipart_upload(**completion, ChecksumCRC32=crc(b"".join(BODIES)))
    parts = s3.get_object_attributes(**at, ObjectAttributes=ALL)["ObjectParts"]["Parts"]
    assert [it["ChecksumCRC32"] for it in parts] == [crc(body) for body in BODIES]
    assert s3.get_object(**at, PartNumber=2, ChecksumMode="ENABLED")["Body"].read() == b"tail"
    listed = s3.list_objects_v2(Bucket=bucket)["Contents"][0]
    assert (listed["ChecksumAlgorithm"], listed["ChecksumType"]) == (["CRC32"], "FULL_OBJECT")
