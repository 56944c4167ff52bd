"""A bucket's quota, on every route that writes. TENANT_KEY may do everything in buckets test-*."""

import errno
import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests
from s3 import ENDPOINTS, MIB, client, content, refusal
from test_mount import mounted

FULL = (403, "QuotaExceeded")


def underpin(*words, **options):
    command = [os.environ["UNDERPIN_BIN"], *words]
    return subprocess.run(command, capture_output=True, text=True, check=False, **options)


def used(bucket, *size):
    done = underpin("fs", "quota", f"s3://{bucket}", *size, "--json")
    assert done.returncode == 0, done
    return (json.loads(done.stdout) or {}).get("used_bytes")


@pytest.mark.parametrize("size", [1000, 100_000])
def test_a_full_bucket_takes_only_what_does_not_grow_it(s3, bucket, size):
    at, body = {"Bucket": bucket, "Key": "k"}, content(size)
    new, source = {"Bucket": bucket, "Key": "new"}, f"{bucket}/k"
    s3.put_object(**at, Body=body)
    assert (used(bucket), used(bucket, str(size + 10))) == (None, size)
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    assert len(s3.get_bucket_tagging(Bucket=bucket)["TagSet"]) == 1

    assert refusal(s3.put_object, **new, Body=body) == FULL
    assert refusal(s3.copy_object, **new, CopySource=source) == FULL
    assert refusal(s3.copy_object, **new, CopySource=source, ChecksumAlgorithm="SHA1") == FULL
    part = new | {"UploadId": s3.create_multipart_upload(**new)["UploadId"], "PartNumber": 1}
    assert refusal(s3.upload_part, **part, Body=body) == FULL
    assert refusal(s3.upload_part_copy, **part, CopySource=source) == FULL
    form = s3.generate_presigned_post(bucket, "new")
    answer = requests.post(form["url"], data=form["fields"], files={"file": body})
    assert answer.status_code == 403 and "QuotaExceeded" in answer.text
    assert "quota" in underpin("fs", "cp", "-", f"s3://{bucket}/new", input="x" * size).stderr

    s3.put_object(**at, Body=body + b"ten bytes!")
    assert underpin("fs", "mv", f"s3://{bucket}/k", f"s3://{bucket}/new").returncode == 0
    assert s3.get_object(**new)["Body"].read()[:size] == body
    assert used(bucket, "1") == size + 10
    s3.put_object(**new, Body=body)
    s3.delete_object(**new)
    assert (used(bucket), used(bucket, "none")) == (0, None)
    s3.put_object(**new, Body=body)


def test_versions_and_parts_count_until_they_are_removed(s3, bucket):
    at = {"Bucket": bucket, "Key": "k"}
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    old = s3.put_object(**at, Body=bytes(100))["VersionId"]
    s3.delete_object(**at)
    kept, dropped = (at | {"UploadId": s3.create_multipart_upload(**at)["UploadId"]} for _ in "ab")
    s3.upload_part(**dropped, PartNumber=1, Body=bytes(20))
    assert used(bucket, "150") == 120
    s3.upload_part(**kept, PartNumber=2, Body=bytes(10))
    for _ in range(2):
        etag = s3.upload_part(**kept, PartNumber=1, Body=bytes(20))["ETag"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
    s3.complete_multipart_upload(**kept, MultipartUpload=parts)
    assert used(bucket) == 140 and refusal(s3.put_object, **at, Body=bytes(20)) == FULL
    s3.abort_multipart_upload(**dropped)
    s3.delete_object(**at, VersionId=old)
    assert used(bucket) == 20


def test_writers_on_all_nodes_together_stay_within_the_quota(s3, bucket):
    clients = [client(endpoint) for endpoint in ENDPOINTS]
    used(bucket, "500000")

    def put(number):
        try:
            clients[number % len(clients)].put_object(Bucket=bucket, Key=f"{number}", Body=body)
        except clients[0].exceptions.ClientError as error:
            assert "QuotaExceeded" in str(error)

    body = bytes(50_000)
    with ThreadPoolExecutor(12) as threads:
        list(threads.map(put, range(36)))
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 10 and used(bucket) == 500_000


def test_only_an_administrator_changes_a_quota(bucket):
    used(bucket, "1MiB")
    login = {"env": os.environ | {"UNDERPIN_USER": "tenant", "UNDERPIN_PASSWORD": "secret"}}
    words = ["fs", "quota", f"s3://{bucket}"]
    assert "of 1.0 MiB" in underpin(*words, **login).stdout
    assert "files:quota:*" in underpin(*words, "none", **login).stderr
    tenant = client(key=os.environ["TENANT_KEY"].split(":"))
    tenant.delete_bucket_tagging(Bucket=bucket)
    assert refusal(tenant.put_object, Bucket=bucket, Key="k", Body=bytes(2 * MIB)) == FULL


def test_a_job_fails_and_leaves_nothing(s3, bucket):
    s3.put_object(Bucket=bucket, Key="in", Body=b"line\n" * 10_000)
    used(bucket, "70000")
    job = ["--input", f"s3://{bucket}/in", "--output", f"s3://{bucket}/out/"]
    done = underpin("job", "run", "sort", *job)
    assert done.returncode != 0 and "quota" in done.stderr, done
    assert used(bucket) == 50_000


@pytest.mark.skipif(not os.access("/dev/fuse", os.R_OK), reason="this machine has no FUSE")
def test_a_mount_reports_edquot(bucket, tmp_path):
    used(bucket, "100")
    with mounted(bucket, tmp_path / "mount") as root:
        (root / "fits").write_bytes(bytes(100))
        with pytest.raises(OSError) as raised:
            (root / "more").write_bytes(b"x")
        assert raised.value.errno == errno.EDQUOT
        (root / "fits").chmod(0o600)
        (root / "fits").unlink()
        (root / "more").write_bytes(b"x")
