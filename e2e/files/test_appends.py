"""PutObject with a write offset, as Amazon specifies it for directory buckets."""

from s3 import MIB, content, refusal, signed


def test_appends_of_all_sizes_extend_an_object_and_keep_its_versions(s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    at, body, versions = {"Bucket": bucket, "Key": "k"}, b"first", {}
    s3.put_object(**at, Body=body, WriteOffsetBytes=0, ContentType="a/b", Tagging="a=b")
    for size in [1, 16_378, 1, 7, 3, MIB + 1, 20_000, 5, 3 * MIB, 9]:
        more = content(size, size)
        stored = s3.put_object(**at, Body=more, WriteOffsetBytes=len(body))
        body += more
        versions[stored["VersionId"]] = body
    for version, expected in versions.items():
        found = s3.get_object(**at, VersionId=version)
        assert found["Body"].read() == expected and found["ContentType"] == "a/b"
    assert s3.get_object_tagging(**at)["TagSet"] == [{"Key": "a", "Value": "b"}]


def test_a_wrong_offset_changes_nothing(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"four")
    for key, offset in [("k", 0), ("k", 3), ("k", 5), ("k", -1), ("absent", 1)]:
        wrong = {"Bucket": bucket, "Key": key, "Body": b"x", "WriteOffsetBytes": offset}
        assert refusal(s3.put_object, **wrong) == (400, "InvalidWriteOffset")
    s3.put_object(Bucket=bucket, Key="j", Body=b"more")
    copy = {"x-amz-copy-source": f"/{bucket}/j", "x-amz-write-offset-bytes": "4"}
    assert signed("PUT", f"/{bucket}/k", copy, b"")[0] == 501
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"four"
