"""Listings, versions, and the configuration of buckets."""

import datetime
import json
import os
import time

import redis
import requests
from s3 import ENDPOINTS, client, content, refusal

HTTP = "http://" + os.environ["UNDERPIN_HTTP"]


def pages(s3, operation, size, **arguments):
    return list(
        s3.get_paginator(operation).paginate(**arguments, PaginationConfig={"PageSize": size})
    )


def versions(s3, bucket, size=1000):
    """The keys, IDs and kinds of all versions, the newest of each key first if size is 1."""
    found = []
    for page in pages(s3, "list_object_versions", size, Bucket=bucket):
        for kind in ["DeleteMarkers", "Versions"]:
            found += [(it["Key"], it["VersionId"], kind) for it in page.get(kind, [])]
    return found


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def test_buckets_are_created_and_deleted(s3, bucket):
    assert refusal(s3.create_bucket, Bucket=bucket) == (409, "BucketAlreadyOwnedByYou")
    assert refusal(s3.create_bucket, Bucket="No_Name") == (400, "InvalidBucketName")
    assert bucket in [it["Name"] for it in s3.list_buckets()["Buckets"]]
    assert s3.get_bucket_location(Bucket=bucket)["LocationConstraint"] is None
    assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)
    assert refusal(s3.get_bucket_policy, Bucket=bucket) == (404, "NoSuchBucketPolicy")
    assert refusal(s3.get_bucket_cors, Bucket=bucket) == (404, "NoSuchCORSConfiguration")
    too_wide = {"TagSet": [{"Key": "underpin:redundancy", "Value": "4+2"}]}
    assert refusal(s3.put_bucket_tagging, Bucket=bucket, Tagging=too_wide) == (400, "InvalidTag")
    s3.put_object(Bucket=bucket, Key="k")
    s3.create_multipart_upload(Bucket=bucket, Key="open")
    assert refusal(s3.delete_bucket, Bucket=bucket) == (409, "BucketNotEmpty")
    assert versions(s3, bucket) == [("k", "null", "Versions")]
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "k", "VersionId": "null"}]})
    s3.delete_bucket(Bucket=bucket)
    assert refusal(s3.put_object, Bucket=bucket, Key="k") == (404, "NoSuchBucket")


def test_listings_group_and_page(s3, bucket):
    for key in ["a", "a+b/c", "a.b/c", "a/", "b/c/d", "c"] + [f"a/{n}" for n in range(20)]:
        s3.put_object(Bucket=bucket, Key=key)

    def names(page):
        prefixes = [it["Prefix"] for it in page.get("CommonPrefixes", [])]
        return sorted(prefixes + [it["Key"] for it in page.get("Contents", [])])

    for operation in ["list_objects", "list_objects_v2"]:
        found = [names(page) for page in pages(s3, operation, 2, Bucket=bucket, Delimiter="/")]
        assert found == [["a", "a+b/"], ["a.b/", "a/"], ["b/", "c"]]
    assert s3.list_objects_v2(Bucket=bucket, Delimiter="/")["KeyCount"] == 6
    assert names(s3.list_objects(Bucket=bucket, Prefix="b/", Marker="a")) == ["b/c/d"]
    s3.delete_object(Bucket=bucket, Key="b/c/d")
    assert names(s3.list_objects_v2(Bucket=bucket, Delimiter="/", StartAfter="a/5")) == ["c"]


def test_versions(s3, bucket):
    def configure(status):
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})

    at = {"Bucket": bucket, "Key": "k"}
    s3.put_object(**at, Body=b"before")
    configure("Enabled")
    first = s3.put_object(**at, Body=content(20_000))["VersionId"]
    marker = s3.delete_object(**at)["VersionId"]
    expected = [("k", marker, "DeleteMarkers"), ("k", first, "Versions"), ("k", "null", "Versions")]
    assert versions(s3, bucket, 1) == versions(s3, bucket) == expected
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0
    assert refusal(s3.get_object, **at) == (404, "NoSuchKey")
    assert refusal(s3.get_object, **at, VersionId=marker) == (405, "MethodNotAllowed")
    assert s3.get_object(**at, VersionId="null")["Body"].read() == b"before"
    assert s3.delete_object(**at, VersionId=marker)["DeleteMarker"]
    assert s3.get_object(**at)["Body"].read() == content(20_000)
    configure("Suspended")
    s3.put_object(**at, Body=b"after")
    assert versions(s3, bucket, 1) == [("k", "null", "Versions"), ("k", first, "Versions")]
    assert s3.get_object(**at, VersionId="null")["Body"].read() == b"after"
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "k", "VersionId": first}]})
    assert refusal(s3.get_object, **at, VersionId=first) == (404, "NoSuchVersion")


def test_lifecycle_rules_expire_what_they_select(s3, bucket):
    for key, tags in [("logs/a", "old=1"), ("logs/b", ""), ("other", "old=1")]:
        s3.put_object(Bucket=bucket, Key=key, Tagging=tags)
    rule = {
        "Status": "Enabled",
        "Filter": {"And": {"Prefix": "logs/", "Tags": [{"Key": "old", "Value": "1"}]}},
        "Expiration": {"Date": datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)},
    }
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    assert s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] == [rule]
    wait_until(lambda: len(versions(s3, bucket)) < 3)
    assert [key for key, *_ in versions(s3, bucket)] == ["logs/b", "other"]


def test_policies_cors_and_virtual_hosts(s3, bucket):
    def statement(effect, prefix, **more):
        resource = f"arn:aws:s3:::{bucket}/{prefix}*"
        return dict(Effect=effect, Principal="*", Action="s3:GetObject", Resource=resource, **more)

    def put_policy(statements):
        s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": statements}))

    keys, base = ["www/a", "www/hidden", "other"], f"{ENDPOINTS[0]}/{bucket}"
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=b"text")
    assert requests.get(f"{base}/www/a").status_code == 403
    put_policy([statement("Allow", "www/"), statement("Deny", "www/hidden")])
    assert [requests.get(f"{base}/{key}").status_code for key in keys] == [200, 403, 403]
    assert requests.put(f"{base}/www/a").status_code == requests.get(base).status_code == 403
    assert refusal(s3.get_object, Bucket=bucket, Key="www/hidden") == (403, "AccessDenied")
    conditional = statement("Allow", "", Condition={"StringEquals": {"aws:SourceVpc": "vpc-1"}})
    assert refusal(put_policy, statements=[conditional]) == (400, "MalformedPolicy")
    host = {"Host": f"{bucket}.localhost:9000"}
    assert requests.get(f"{ENDPOINTS[0]}/www/a", headers=host).text == "text"

    rule = {"AllowedOrigins": ["https://*.example"], "AllowedMethods": ["GET"]}
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
    origin = {"Origin": "https://app.example"}
    allowed = requests.get(f"{base}/www/a", headers=origin).headers["Access-Control-Allow-Origin"]
    assert allowed == origin["Origin"]
    for method, status in [("GET", 200), ("PUT", 403)]:
        asked = {**origin, "Access-Control-Request-Method": method}
        assert requests.options(f"{base}/www/a", headers=asked).status_code == status


def test_rules_confine_a_user_to_a_prefix(s3, bucket):
    host, port = os.environ["UNDERPIN_ENDPOINT"].split(":")
    rules = ["on", ">secret-password", f"%S~files:*:{bucket}/ada/*"]
    redis.Redis(host, int(port)).execute_command("ACL", "SETUSER", "ada", *rules)
    ada = client(key=os.environ["ADA_KEY"].split(":"))
    s3.put_object(Bucket=bucket, Key="private", Body=b"secret")
    ada.put_object(Bucket=bucket, Key="ada/a", Body=b"<script>1</script>", ContentType="text/html")
    assert ada.list_objects_v2(Bucket=bucket, Prefix="ada/")["KeyCount"] == 1
    for call, arguments in [
        (ada.get_object, {"Key": "private"}),
        (ada.put_object, {"Key": "private"}),
        (ada.copy_object, {"Key": "ada/b", "CopySource": f"{bucket}/private"}),
        (ada.rename_object, {"Key": "ada/b", "RenameSource": f"{bucket}/private"}),
        (ada.list_objects_v2, {}),
        (ada.delete_bucket, {}),
    ]:
        assert refusal(call, Bucket=bucket, **arguments) == (403, "AccessDenied")
    both = {"Objects": [{"Key": "private"}, {"Key": "ada/none"}]}
    assert [it["Key"] for it in ada.delete_objects(Bucket=bucket, Delete=both)["Errors"]] == [
        "private"
    ]
    assert (
        refusal(client(key=("underpin", "underpin-secret")).list_buckets)[1] == "InvalidAccessKeyId"
    )

    login = ("ada", "secret-password")
    assert requests.get(f"{HTTP}/v1/files/s3/{bucket}/private", auth=login).status_code == 403
    assert requests.get(f"{HTTP}/v1/files/status", auth=login).status_code == 403
    page = requests.get(f"{HTTP}/v1/files/s3/{bucket}/ada/a", auth=login)
    assert (page.text, page.headers["content-type"]) == (
        "<script>1</script>",
        "application/octet-stream",
    )
    assert page.headers["content-security-policy"].startswith("sandbox")
