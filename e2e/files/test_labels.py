"""What clients set and expect to read back, on a node whose disks are declared encrypted."""

import requests
from s3 import refusal
from users import wait_until

REDUCED = "REDUCED_REDUNDANCY"


def test_aes256_is_accepted_and_reported(s3, bucket):
    at, asked = {"Bucket": bucket, "Key": "k"}, {"ServerSideEncryption": "AES256"}
    answers = [s3.put_object(**at, Body=b"v", **asked), s3.head_object(**at), s3.get_object(**at)]
    answers.append(s3.copy_object(Bucket=bucket, Key="copy", CopySource=at, **asked))
    answers.append(s3.create_multipart_upload(**at, **asked))
    assert {it["ServerSideEncryption"] for it in answers} == {"AES256"}
    field = {"x-amz-server-side-encryption": "AES256"}
    form = s3.generate_presigned_post(bucket, "form", field, [field])
    assert requests.post(form["url"], form["fields"], files={"file": b"v"}).status_code == 204
    [rule] = s3.get_bucket_encryption(Bucket=bucket)["ServerSideEncryptionConfiguration"]["Rules"]
    assert rule["ApplyServerSideEncryptionByDefault"] == {"SSEAlgorithm": "AES256"}
    own_key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    for other in [{"ServerSideEncryption": "aws:kms"}, own_key]:
        assert refusal(s3.put_object, **at, **other) == (501, "NotImplemented")


def test_a_storage_class_is_kept_and_not_copied(s3, bucket):
    at = {"Bucket": bucket, "Key": "a"}
    s3.put_object(**at, Body=b"v", StorageClass=REDUCED)
    s3.copy_object(Bucket=bucket, Key="b", CopySource=at)
    assert s3.head_object(**at)["StorageClass"] == REDUCED
    listed = s3.list_objects_v2(Bucket=bucket)["Contents"]
    assert [it["StorageClass"] for it in listed] == [REDUCED, "STANDARD"]
    assert refusal(s3.put_object, **at, StorageClass="GLACIER") == (400, "InvalidStorageClass")


def test_a_rule_keeps_three_versions_without_naming_days(s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for size in range(7):
        s3.put_object(Bucket=bucket, Key="k", Body=bytes(size))
    rule = {"ID": "three", "Status": "Enabled", "Filter": {"Prefix": ""}}
    rule["NoncurrentVersionExpiration"] = {"NewerNoncurrentVersions": 3}
    for size in ["varies_by_storage_class", "all_storage_classes_128K"]:
        s3.put_bucket_lifecycle_configuration(
            Bucket=bucket,
            LifecycleConfiguration={"Rules": [rule]},
            TransitionDefaultMinimumObjectSize=size,
        )
        shown = s3.get_bucket_lifecycle_configuration(Bucket=bucket)
        assert (shown["Rules"], shown["TransitionDefaultMinimumObjectSize"]) == ([rule], size)

    def sizes():
        return [it["Size"] for it in s3.list_object_versions(Bucket=bucket)["Versions"]]

    wait_until(lambda: len(sizes()) < 7)
    assert sizes() == [6, 5, 4, 3]
