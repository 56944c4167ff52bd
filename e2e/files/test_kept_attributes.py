"""Writes that take tags and ACLs over from a stored object: appends, copies and renames."""

import requests
from s3 import client, refusal, signed
from test_policies import DENIED, anonymous, put_policy, statement
from users import new_user

KEEP = {"x-underpin-keep-attributes": "true"}


def test_an_append_obeys_the_attributes_that_it_names(s3, bucket):
    at = {"Bucket": bucket, "Key": "k"}
    s3.put_object(**at, Body=b"a", ACL="public-read", Tagging="t=old", ContentType="text/html")
    s3.put_object(**at, Body=b"b", WriteOffsetBytes=1, ContentType="application/octet-stream")
    assert (anonymous(f"{bucket}/k"), s3.head_object(**at)["ContentType"]) == (200, "text/html")
    own = {"ACL": "private", "Tagging": "t=new", "ContentType": "a/b"}
    assert s3.put_object(**at, Body=b"c", WriteOffsetBytes=2, **own)["Size"] == 3
    assert (anonymous(f"{bucket}/k"), s3.head_object(**at)["ContentType"]) == (403, "a/b")
    assert s3.get_object_tagging(**at)["TagSet"] == [{"Key": "t", "Value": "new"}]


def test_the_holder_of_a_link_cannot_keep_attributes(bucket):
    for version in ["s3", "s3v4"]:
        signer = client(signature_version=version)
        link = signer.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "k"})
        assert requests.put(link, b"x", headers=KEEP).status_code == 403
        assert requests.put(link, b"x").status_code == 200


def test_conditions_judge_the_tags_and_the_acl_that_are_stored(s3, bucket):
    for key in ["closed/old", "tagged"]:
        s3.put_object(Bucket=bucket, Key=key, Tagging="open=yes")
    s3.put_object(Bucket=bucket, Key="public", ACL="public-read")
    conditions = [{"s3:RequestObjectTag/open": "yes"}, {"s3:x-amz-acl": "public-read"}]
    deny = statement("Deny", "s3:PutObject", f"{bucket}/closed/*")
    put_policy(s3, bucket, *(deny | {"Condition": {"StringEquals": it}} for it in conditions))
    at = {"Bucket": bucket, "Key": "closed/new"}
    assert refusal(s3.copy_object, **at, CopySource=f"{bucket}/tagged", Tagging="a=b") == DENIED
    for source in ["tagged", "public"]:
        assert refusal(s3.rename_object, **at, RenameSource=f"{bucket}/{source}") == DENIED
    assert signed("PUT", f"/{bucket}/closed/old", KEEP) == DENIED
    _, _, user = new_user(*(f"files:{it}:{bucket}/*" for it in ["read", "write", "delete"]))
    at["Key"] = "other"
    assert refusal(user.rename_object, **at, RenameSource=f"{bucket}/public") == DENIED
    user.rename_object(**at, RenameSource=f"{bucket}/tagged")


def test_a_repeated_rename_changes_nothing(s3, bucket):
    rename = {"Bucket": bucket, "Key": "to", "RenameSource": f"{bucket}/from", "ClientToken": "1"}
    for body in [b"first", b"second"]:
        s3.put_object(Bucket=bucket, Key="from", Body=body)
        s3.rename_object(**rename)
        s3.rename_object(**rename)
        assert s3.get_object(Bucket=bucket, Key="to")["Body"].read() == b"first"
    s3.rename_object(**rename | {"ClientToken": "2"})
    assert s3.get_object(Bucket=bucket, Key="to")["Body"].read() == b"second"
