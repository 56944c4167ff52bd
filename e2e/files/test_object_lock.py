"""Object Lock, and every route by which a version can be removed.

The tests whose names begin with `test_like_minio` also run against MinIO, in `test_minio.py`.
"""

import datetime
import os

import pytest
from s3 import content, refusal, request
from test_mount import mounted
from users import new_user, succeed, underpin, wait_until

DENIED = (403, "AccessDenied")
# MinIO answers with the second.
PROTECTED = [DENIED, (400, "InvalidRequest")]
BYPASS = {"BypassGovernanceRetention": True}


def after(**time):
    return datetime.datetime.now(datetime.UTC).replace(microsecond=0) + datetime.timedelta(**time)


def retention(mode, **time):
    return {"Mode": mode, "RetainUntilDate": after(**time)}


def put(s3, bucket, key, mode=None, body=b"locked", **more):
    if mode:
        more |= {"ObjectLockMode": mode, "ObjectLockRetainUntilDate": after(days=2)}
    at = {"Bucket": bucket, "Key": key}
    return at | {"VersionId": s3.put_object(**at, Body=body, **more)["VersionId"]}


def configure(s3, bucket, **default):
    rule = {"Rule": {"DefaultRetention": default}} if default else {}
    configuration = {"ObjectLockEnabled": "Enabled", **rule}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=configuration)
    return configuration


def versions(s3, bucket):
    listed = s3.list_object_versions(Bucket=bucket).get("Versions", [])
    return {(it["Key"], it["VersionId"]) for it in listed}


@pytest.fixture
def locked(s3, bucket):
    s3.create_bucket(Bucket=f"{bucket}-l", ObjectLockEnabledForBucket=True)
    return f"{bucket}-l"


@pytest.mark.parametrize("size", [16_384, 16_385])
def test_like_minio_a_retention_grows_and_only_governance_is_bypassed(s3, locked, size):
    for mode, other in [("GOVERNANCE", "COMPLIANCE"), ("COMPLIANCE", "GOVERNANCE")]:
        at, longer = put(s3, locked, mode, mode, content(size)), retention(mode, days=3)
        s3.put_object_retention(**at, Retention=longer)
        assert s3.get_object_retention(**at)["Retention"] == longer
        found = s3.head_object(**at)
        assert [found["ObjectLockMode"], found["ObjectLockRetainUntilDate"]] == [*longer.values()]
        for weaker in [retention(mode, days=1), retention(other, days=9), {}]:
            assert refusal(s3.put_object_retention, **at, Retention=weaker) in PROTECTED
        assert refusal(s3.delete_object, **at) in PROTECTED
        assert s3.delete_object(Bucket=locked, Key=mode)["DeleteMarker"]
        shorter = at | BYPASS | {"Retention": retention(mode, days=1)}
        if mode == "GOVERNANCE":
            s3.put_object_retention(**shorter)
            s3.delete_object(**at, **BYPASS)
        else:
            assert refusal(s3.put_object_retention, **shorter) in PROTECTED
            assert refusal(s3.delete_object, **at, **BYPASS) in PROTECTED
    assert versions(s3, locked) == {("COMPLIANCE", at["VersionId"])}


def test_like_minio_a_legal_hold_lasts_until_it_is_removed(s3, locked):
    held, free = put(s3, locked, "held", ObjectLockLegalHoldStatus="ON"), put(s3, locked, "free")
    assert s3.get_object_legal_hold(**held)["LegalHold"] == {"Status": "ON"}
    assert refusal(s3.get_object_retention, **held)[1] == "NoSuchObjectLockConfiguration"
    both = [{"Key": it["Key"], "VersionId": it["VersionId"]} for it in (held, free)]
    answer = s3.delete_objects(Bucket=locked, Delete={"Objects": both}, **BYPASS)
    assert [answer[it][0]["Key"] for it in ("Errors", "Deleted")] == ["held", "free"]
    s3.put_object_legal_hold(**held, LegalHold={"Status": "OFF"})
    s3.delete_object(**held)
    assert versions(s3, locked) == set()


def test_like_minio_a_default_retention_covers_every_new_version(s3, locked):
    source = put(s3, locked, "source", "COMPLIANCE")
    s3.copy_object(Bucket=locked, Key="unlocked", CopySource=source)
    assert "ObjectLockMode" not in s3.head_object(Bucket=locked, Key="unlocked")
    given = configure(s3, locked, Mode="GOVERNANCE", Days=5)
    assert s3.get_object_lock_configuration(Bucket=locked)["ObjectLockConfiguration"] == given
    put(s3, locked, "put")
    s3.copy_object(Bucket=locked, Key="copy", CopySource=source)
    at = {"Bucket": locked, "Key": "parts"}
    at["UploadId"] = s3.create_multipart_upload(**at)["UploadId"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": s3.upload_part(**at, PartNumber=1)["ETag"]}]}
    s3.complete_multipart_upload(**at, MultipartUpload=parts)
    for key in ["put", "copy", "parts"]:
        found = s3.get_object_retention(Bucket=locked, Key=key)["Retention"]
        assert found["Mode"] == "GOVERNANCE", key
        assert after(days=4) < found["RetainUntilDate"] < after(days=6)


def test_like_minio_wrong_settings_are_refused(s3, bucket, locked):
    suspended = {"Bucket": locked, "VersioningConfiguration": {"Status": "Suspended"}}
    assert refusal(s3.put_bucket_versioning, **suspended)[1] == "InvalidBucketState"
    assert refusal(lambda: configure(s3, bucket))[1] == "InvalidBucketState"
    assert refusal(lambda: put(s3, bucket, "k", "GOVERNANCE")) == (400, "InvalidRequest")
    for default in [{"Days": 0}, {"Days": 1, "Years": 1}, {"Days": 1, "Mode": "governance"}]:
        assert (
            refusal(configure, s3=s3, bucket=locked, **{"Mode": "GOVERNANCE"} | default)[0] == 400
        )
    at = put(s3, locked, "k")
    assert (
        refusal(s3.put_object_retention, **at, Retention=retention("COMPLIANCE", days=-1))[0] == 400
    )
    assert refusal(s3.put_object_legal_hold, **at, LegalHold={"Status": "on?"})[0] == 400
    assert refusal(lambda: put(s3, locked, "k", ObjectLockMode="COMPLIANCE"))[0] == 400


def test_locks_need_their_own_permissions(s3, locked):
    _, _, user = new_user(*(f"files:{it}:{locked}/*" for it in ("read", "write", "delete")))
    at = put(s3, locked, "k", "GOVERNANCE")
    assert refusal(user.delete_object, **at, **BYPASS) == DENIED
    assert refusal(user.put_object_legal_hold, **at, LegalHold={"Status": "OFF"}) == DENIED
    assert refusal(lambda: put(user, locked, "k", "COMPLIANCE")) == DENIED


def test_a_version_can_be_deleted_when_its_retention_has_ended(s3, locked):
    at = put(s3, locked, "k")
    seconds = iter(range(2, 120))

    def retain():
        """On a slow machine, a near date has passed when the request arrives."""
        ends = retention("COMPLIANCE", seconds=next(seconds))
        try:
            return s3.put_object_retention(**at, Retention=ends) and ends["RetainUntilDate"]
        except s3.exceptions.ClientError:
            return None

    end = wait_until(retain)
    wait_until(lambda: request(s3, "DELETE", f"/{locked}/k?versionId={at['VersionId']}").ok)
    assert after(seconds=1) >= end and versions(s3, locked) == set()


def test_no_route_removes_a_locked_version(s3, bucket, tmp_path):
    url, body = f"s3://{bucket}", content(20_000)
    backup = ["--without-tree", "--without-users"]

    # This backup has another null version of the key, and a bucket without versioning.
    s3.put_object(Bucket=bucket, Key="in/null", Body=b"from the backup")
    succeed("backup", tmp_path / "before", *backup)
    s3.put_object(Bucket=bucket, Key="in/null", Body=body)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    configure(s3, bucket)
    kept = [put(s3, bucket, f"in/{name}", body=body) for name in ["held", "governed"]]
    kept.append({"Bucket": bucket, "Key": "in/null", "VersionId": "null"})
    # This one has the same versions without their locks.
    succeed("backup", tmp_path / "unlocked", *backup)
    s3.put_object_legal_hold(**kept[0], LegalHold={"Status": "ON"})
    s3.put_object_retention(**kept[1], Retention=retention("GOVERNANCE", days=1))
    s3.put_object_retention(**kept[2], Retention=retention("COMPLIANCE", days=1))
    kept.append(put(s3, bucket, "out/part-00000", "COMPLIANCE", body))

    def check():
        """All are whole and still locked. It makes them the current versions again."""
        for at in kept:
            assert refusal(s3.delete_object, **at) == DENIED
            assert s3.get_object(**at)["Body"].read() == body
        listed = s3.list_object_versions(Bucket=bucket)
        for it in listed["Versions"] + listed.get("DeleteMarkers", []):
            at = {"Bucket": bucket, "Key": it["Key"], "VersionId": it["VersionId"]}
            assert at in kept or s3.delete_object(**at)
        assert len(versions(s3, bucket)) == len(kept)

    for at in kept:
        key = {"Bucket": bucket, "Key": at["Key"]}
        s3.put_object(**key, Body=b"new")
        s3.copy_object(**key, CopySource=at)
        s3.rename_object(Bucket=bucket, Key="renamed", RenameSource=f"{bucket}/{at['Key']}")
        s3.rename_object(**key, RenameSource=f"{bucket}/renamed")
        s3.delete_object(**key)
    suspended = {"Bucket": bucket, "VersioningConfiguration": {"Status": "Suspended"}}
    assert refusal(s3.put_bucket_versioning, **suspended) == (409, "InvalidBucketState")
    forced = request(s3, "DELETE", f"/{bucket}", headers={"x-minio-force-delete": "true"})
    assert forced.status_code == 409
    check()

    past = {"Date": datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)}
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": past}
    rule["NoncurrentVersionExpiration"] = {"NoncurrentDays": 1}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    wait_until(lambda: s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0)
    s3.delete_bucket_lifecycle(Bucket=bucket)
    check()

    succeed("fs", "cp", "-", f"{url}/in/null", input="new")
    succeed("fs", "mv", f"{url}/in/held", f"{url}/in/governed")
    succeed("fs", "rm", "--recursive", f"{url}/in")
    assert underpin("fs", "rb", url).returncode != 0
    check()

    if os.access("/dev/fuse", os.R_OK):
        with mounted(bucket, tmp_path / "mount") as root:
            (root / "null").write_text("new")
            (root / "null").chmod(0o600)
            os.truncate(root / "held", 1)
            (root / "held").rename(root / "governed")
            (root / "governed").unlink()
        check()

    job = ["job", "run", "wordcount", "--input", f"{url}/words", "--output", f"{url}/out/"]
    s3.put_object(Bucket=bucket, Key="words", Body=b"a b a")
    assert underpin(*job).returncode != 0
    s3.delete_object(Bucket=bucket, Key="out/part-00000")
    succeed(*job)
    assert s3.get_object(Bucket=bucket, Key="out/part-00000")["Body"].read() == b"a\t2\nb\t1\n"
    check()

    restore = ["--merge", "--without-jobs", *backup]
    succeed("restore", tmp_path / "unlocked", *restore)
    check()
    refused = underpin("restore", tmp_path / "before", *restore)
    assert refused.returncode == 5 and f"{url}/in/null" in refused.stderr, refused
    assert s3.get_bucket_versioning(Bucket=bucket)["Status"] == "Enabled"
    assert s3.get_object_lock_configuration(Bucket=bucket)
    check()
