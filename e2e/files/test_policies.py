"""Conditions in policies, ACLs, the public access block and temporary credentials.

The tests whose names begin with `test_like_minio` also run against MinIO, in `test_minio.py`.
"""

import base64
import contextlib
import http.client
import json
import socket

import boto3
import pytest
import requests
from botocore.config import Config
from s3 import ENDPOINTS, KEY, refusal
from users import new_user, succeed

DENIED = (403, "AccessDenied")


def statement(effect, action, resource, **more):
    return {"Effect": effect, "Action": action, "Resource": f"arn:aws:s3:::{resource}", **more}


def document(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def put_policy(s3, bucket, *statements):
    everyone = [it if "NotPrincipal" in it else {"Principal": "*"} | it for it in statements]
    s3.put_bucket_policy(Bucket=bucket, Policy=document(*everyone))


def anonymous(path, method="GET", **options):
    return requests.request(method, f"{ENDPOINTS[0]}/{path}", **options).status_code


def connect(service, key=KEY, token=None, **config):
    return boto3.session.Session(*key, token).client(
        service, endpoint_url=ENDPOINTS[0], config=Config(**config)
    )


def assume(key=KEY, token=None, **more):
    role = {"RoleArn": "arn:aws:iam::123456789012:role/any", "RoleSessionName": "test"}
    given = connect("sts", key, token).assume_role(**role, **more)["Credentials"]
    return (given["AccessKeyId"], given["SecretAccessKey"]), given["SessionToken"]


@pytest.mark.parametrize(
    "operator, key, value, holds",
    [
        ("IpAddress", "aws:SourceIp", ["10.0.0.0/8", "127.0.0.0/8"], True),
        ("IpAddress", "aws:SourceIp", "10.0.0.1/32", False),
        ("NotIpAddress", "aws:SourceIp", "127.0.0.1/32", False),
        ("Bool", "aws:SecureTransport", "false", True),
        ("Bool", "aws:SecureTransport", "true", False),
        ("StringLike", "aws:Referer", "https://*.example/*", True),
        ("StringEquals", "aws:Referer", "https://*.example/*", False),
        ("StringNotLike", "aws:Referer", ["x", "https:*"], False),
        ("StringEqualsIgnoreCase", "aws:UserAgent", "BROWSER", True),
        ("StringNotEquals", "aws:UserAgent", "other", True),
        ("DateGreaterThan", "aws:CurrentTime", "2020-01-01T00:00:00Z", True),
        ("DateLessThan", "aws:CurrentTime", "2020-01-01T00:00:00Z", False),
        ("StringEquals", "s3:ExistingObjectTag/class", "open", True),
        ("StringEquals", "s3:ExistingObjectTag/class", "secret", False),
        ("Null", "aws:Referer", "true", False),
    ],
)
def test_like_minio_a_condition_decides(s3, bucket, operator, key, value, holds):
    s3.put_object(Bucket=bucket, Key="k", Tagging="class=open")
    plain = statement("Allow", "s3:GetObject", f"{bucket}/*")
    conditional = plain | {"Condition": {operator: {key: value}}}
    headers = {"Referer": "https://www.example/page", "User-Agent": "browser"}
    put_policy(s3, bucket, conditional)
    assert anonymous(f"{bucket}/k", headers=headers) == (200 if holds else 403)
    if "Tag" not in key:
        put_policy(s3, bucket, plain, conditional | {"Effect": "Deny"})
        assert anonymous(f"{bucket}/k", headers=headers) == (403 if holds else 200)


def test_like_minio_a_listing_is_confined_to_a_prefix(s3, bucket):
    limits = {"StringLike": {"s3:prefix": "www/*"}, "NumericLessThanEquals": {"s3:max-keys": "9"}}
    put_policy(s3, bucket, statement("Allow", "s3:ListBucket", bucket, Condition=limits))
    queries = ["prefix=www/a&max-keys=9", "prefix=www/&max-keys=10", "prefix=w&max-keys=1", ""]
    assert [anonymous(f"{bucket}?{it}") for it in queries] == [200, 403, 403, 403]


def test_like_minio_what_is_not_understood_is_not_stored(s3, bucket):
    for action, condition in [
        ("s3:GetObject", {"StringEquals": {"aws:NoSuchKey": "a"}}),
        ("s3:GetObject", {"StringResembles": {"aws:Referer": "a"}}),
        ("s3:GetObject", {"IpAddress": {"aws:SourceIp": "nowhere"}}),
        ("s3:GetObject", {"IpAddress": {"aws:Referer": "10.0.0.0/8"}}),
        ("s3:GetObject", {"StringEquals": {"s3:prefix": "a"}}),
    ]:
        denial = statement("Deny", action, f"{bucket}/*", Condition=condition)
        policy = document({"Principal": "*"} | denial)
        assert refusal(s3.put_bucket_policy, Bucket=bucket, Policy=policy)[0] == 400, condition
    assert refusal(s3.get_bucket_policy, Bucket=bucket) == (404, "NoSuchBucketPolicy")


def test_like_minio_a_session_policy_narrows_its_users_rights(s3, bucket):
    key, token = assume(Policy=document(statement("Allow", "s3:*Object", f"{bucket}/own/*")))
    session = connect("s3", key, token, signature_version="s3v4")
    s3.put_object(Bucket=bucket, Key="other")
    session.put_object(Bucket=bucket, Key="own/k", Body=b"own")
    link = session.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "own/k"})
    assert requests.get(link).content == b"own"
    for name, status in [("own/form", 204), ("form", 403)]:
        form = session.generate_presigned_post(bucket, name)
        assert requests.post(form["url"], form["fields"], files={"file": "x"}).status_code == status
    for call, arguments in [
        (session.get_object, {"Key": "other"}),
        (session.copy_object, {"Key": "own/copy", "CopySource": f"{bucket}/other"}),
        (session.list_objects_v2, {}),
        (session.delete_bucket_policy, {}),
    ]:
        assert refusal(call, Bucket=bucket, **arguments) == DENIED
    assert refusal(connect("s3", key).get_object, Bucket=bucket, Key="own/k")[0] == 403
    assert refusal(assume, key=key, token=token)[0] == 403
    assert refusal(assume, key=(KEY[0], "wrong"))[0] == 403
    assert refusal(assume, Policy='{"Statement": 1}')[0] == 400


def test_a_session_has_no_more_than_its_user_and_ends_with_its_key(s3, bucket):
    at = {"Bucket": bucket, "Key": "own/k"}
    for ending in ["key delete {id}", "delete {name}", "set {name} off"]:
        name, parent, _ = new_user(f"files:*:{bucket}/own/*")
        key, token = assume(parent, Policy=document(statement("Allow", "s3:*", "*")))
        session = connect("s3", key, token)
        session.put_object(**at)
        assert refusal(session.put_object, Bucket=bucket, Key="other") == DENIED
        widened = json.loads(base64.b64decode(token)) | {"parent": KEY[0]}
        changed = connect("s3", key, base64.b64encode(json.dumps(widened).encode()).decode())
        assert refusal(changed.get_object, **at) == (403, "SignatureDoesNotMatch")
        succeed("user", *ending.format(id=parent[0], name=name).split())
        assert refusal(session.get_object, **at)[0] == 403
    managed = [{"arn": "arn:aws:iam::aws:policy/ReadOnlyAccess"}]
    assert refusal(assume, PolicyArns=managed) == (400, "ValidationError")


def test_variables_and_negations(s3, bucket):
    (name, _, user), objects = new_user(), f"{bucket}/*"
    home = statement("Allow", "s3:*", bucket + "/${aws:username}/*")
    others = statement("Deny", "s3:DeleteObject", objects, NotPrincipal={"AWS": "default"})
    put_policy(s3, bucket, home, others)
    at = {"Bucket": bucket, "Key": f"{name}/k"}
    user.put_object(**at)
    assert refusal(user.put_object, Bucket=bucket, Key="default/k") == DENIED
    assert refusal(user.delete_object, **at) == DENIED and anonymous(f"{bucket}//k", "PUT") == 403
    s3.delete_object(**at)
    read_only = {"Effect": "Deny", "NotAction": "s3:Get*", "NotResource": home["Resource"]}
    put_policy(s3, bucket, read_only)
    s3.put_object(Bucket=bucket, Key="default/k")
    assert refusal(s3.put_object, **at) == DENIED


def test_conditions_on_uploads_hold_for_every_kind_of_upload(s3, bucket):
    s3.put_object(Bucket=bucket, Key="source")
    untagged = {"StringNotEquals": {"s3:RequestObjectTag/team": "a"}}
    overwrites = {"Null": {"s3:if-none-match": "true"}}
    denial = statement("Deny", "s3:PutObject", f"{bucket}/*")
    put_policy(s3, bucket, denial | {"Condition": untagged}, denial | {"Condition": overwrites})
    at, tags, new = {"Bucket": bucket, "Key": "k"}, {"Tagging": "team=a"}, {"IfNoneMatch": "*"}
    assert refusal(s3.put_object, **at, **new) == refusal(s3.put_object, **at, **tags) == DENIED
    assert refusal(s3.copy_object, **at, **new, CopySource=f"{bucket}/source") == DENIED
    assert refusal(s3.create_multipart_upload, **at) == DENIED
    at["UploadId"] = s3.create_multipart_upload(**at, **tags)["UploadId"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": s3.upload_part(**at, PartNumber=1)["ETag"]}]}
    assert refusal(s3.complete_multipart_upload, **at, MultipartUpload=parts) == DENIED
    s3.complete_multipart_upload(**at, **new, MultipartUpload=parts)

    prefix = {"StringEquals": {"s3:prefix": "www/"}}
    put_policy(s3, bucket, statement("Allow", "s3:*", f"{bucket}*", Condition=prefix))
    assert (anonymous(f"{bucket}?prefix=www/"), anonymous(f"{bucket}/k?prefix=www/")) == (200, 403)


def test_canned_acls(s3, bucket):
    at, (_, _, user) = {"Bucket": bucket, "Key": "k"}, new_user(f"files:write:{bucket}/*")
    s3.put_object(**at, ACL="public-read")
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=at)
    assert [anonymous(f"{bucket}/{it}") for it in ["k", "copy", "none", ""]] == [200, 403, 403, 403]
    public = s3.get_object_acl(**at)
    assert [it["Permission"] for it in public["Grants"]] == ["FULL_CONTROL", "READ"]
    s3.put_object_acl(**at, ACL="authenticated-read")
    assert anonymous(f"{bucket}/k") == 403 and user.get_object(**at)
    assert refusal(user.put_object_acl, **at, ACL="public-read") == DENIED
    assert refusal(user.put_object, **at, ACL="public-read") == DENIED
    s3.put_object_acl(**at, AccessControlPolicy={it: public[it] for it in ("Grants", "Owner")})
    assert anonymous(f"{bucket}/k") == 200
    s3.put_object(**at)
    assert anonymous(f"{bucket}/k") == 403
    for acl, statuses in [("public-read", [200, 403, 403]), ("public-read-write", [200, 403, 200])]:
        s3.put_bucket_acl(Bucket=bucket, ACL=acl)
        assert [
            anonymous(bucket),
            *(anonymous(f"{bucket}/k", it) for it in ("GET", "PUT")),
        ] == statuses

    s3.create_bucket(Bucket=f"{bucket}-e", ObjectOwnership="BucketOwnerEnforced")
    refused = refusal(s3.put_object, Bucket=f"{bucket}-e", Key="k", ACL="public-read")
    assert refused == (400, "AccessControlListNotSupported")


def test_the_public_access_block(s3, bucket):
    def block(name):
        s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={name: True})
        found = s3.get_public_access_block(Bucket=bucket)["PublicAccessBlockConfiguration"]
        assert [it for it in found if found[it]] == [name]
        return anonymous(f"{bucket}/acl"), anonymous(f"{bucket}/policy")

    s3.put_object(Bucket=bucket, Key="acl", ACL="public-read")
    s3.put_object(Bucket=bucket, Key="policy")
    public = statement("Allow", "s3:GetObject", f"{bucket}/policy")
    put_policy(s3, bucket, public)
    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]["IsPublic"]
    assert (block("IgnorePublicAcls"), block("RestrictPublicBuckets")) == ((403, 200), (200, 403))
    assert block("BlockPublicAcls") == (200, 200)
    for call in [s3.put_object, s3.put_object_acl, s3.create_multipart_upload]:
        assert refusal(call, Bucket=bucket, Key="acl", ACL="public-read") == DENIED
    assert refusal(s3.put_bucket_acl, Bucket=bucket, ACL="authenticated-read") == DENIED
    assert block("BlockPublicPolicy") == (200, 200)
    assert refusal(lambda: put_policy(s3, bucket, public)) == DENIED
    put_policy(s3, bucket, public | {"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}})
    assert not s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]["IsPublic"]
    s3.delete_public_access_block(Bucket=bucket)
    assert refusal(s3.get_public_access_block, Bucket=bucket)[0] == 404


def test_an_append_cannot_open_an_object_by_changing_its_tags_or_acl(s3, bucket):
    def tagged(value):
        return {"Condition": {"StringEquals": {"s3:ExistingObjectTag/class": value}}}

    s3.put_object(Bucket=bucket, Key="k", Body=b"secret", Tagging="class=secret")
    objects = f"{bucket}/*"
    put_policy(
        s3,
        bucket,
        statement("Allow", "s3:PutObject", objects),
        statement("Allow", "s3:GetObject", objects, **tagged("open")),
        statement("Deny", "s3:PutObjectAcl", objects, **tagged("secret")),
    )
    append = {"x-amz-write-offset-bytes": "6"}
    retagging = append | {"x-amz-tagging": "class=open"}
    assert anonymous(f"{bucket}/k", "PUT", data=b"!", headers=retagging) == 403
    publishing = {"Body": b"!", "WriteOffsetBytes": 6, "ACL": "public-read"}
    assert refusal(s3.put_object, Bucket=bucket, Key="k", **publishing) == DENIED
    assert anonymous(f"{bucket}/k", "PUT", data=b"!", headers=append) == 200
    assert anonymous(f"{bucket}/k") == 403

    # The node asks for the body once it has checked the request.
    s3.put_object(Bucket=bucket, Key="k", Body=b"secret", Tagging="class=open")
    with contextlib.closing(http.client.HTTPConnection(ENDPOINTS[0].split("//")[1])) as slow:
        slow.putrequest("PUT", f"/{bucket}/k")
        for header in (retagging | {"Content-Length": "1", "Expect": "100-continue"}).items():
            slow.putheader(*header)
        slow.endheaders()
        assert slow.sock.recv(12, socket.MSG_PEEK | socket.MSG_WAITALL) == b"HTTP/1.1 100"
        secret = {"TagSet": [{"Key": "class", "Value": "secret"}]}
        s3.put_object_tagging(Bucket=bucket, Key="k", Tagging=secret)
        slow.send(b"!")
        assert slow.getresponse().status in (403, 412)
    assert anonymous(f"{bucket}/k") == 403


def test_a_deny_that_no_request_of_a_multipart_upload_could_meet_is_refused(s3, bucket):
    condition = {
        "Null": {"s3:if-none-match": "true"},
        "StringEquals": {"s3:RequestObjectTag/class": "final"},
    }
    deny = statement("Deny", "s3:PutObject", f"{bucket}/*", Condition=condition, Principal="*")
    answer = refusal(s3.put_bucket_policy, Bucket=bucket, Policy=document(deny))
    assert answer == (400, "MalformedPolicy")


def test_the_null_version_of_a_plain_bucket_does_not_pass_a_deny(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k")
    put_policy(s3, bucket, statement("Deny", ["s3:GetObject", "s3:DeleteObject"], f"{bucket}/*"))
    for call in [s3.get_object, s3.delete_object]:
        assert refusal(call, Bucket=bucket, Key="k", VersionId="null") == DENIED
    s3.delete_bucket_policy(Bucket=bucket)


@pytest.mark.parametrize("action", ["s3:GetObject", "s3:GetObjectAttributes"])
def test_the_attributes_of_the_null_version_do_not_pass_a_deny(s3, bucket, action):
    s3.put_object(Bucket=bucket, Key="k", Body=b"four")
    asked = {"Bucket": bucket, "Key": "k", "VersionId": "null", "ObjectAttributes": ["ObjectSize"]}
    assert s3.get_object_attributes(**asked)["ObjectSize"] == 4
    put_policy(s3, bucket, statement("Deny", action, f"{bucket}/*"))
    assert refusal(s3.get_object_attributes, **asked) == DENIED


def test_a_rename_shows_nothing_of_a_key_that_its_user_may_not_move(s3, bucket):
    def rename(source):
        return {"Bucket": bucket, "Key": "to", "RenameSource": f"{bucket}/{source}"}

    # With this condition, the node looks at the source before it renames it.
    secret = {"StringEquals": {"s3:ExistingObjectTag/class": "secret"}}
    put_policy(s3, bucket, statement("Deny", "s3:GetObject", f"{bucket}/*", Condition=secret))
    s3.put_object(Bucket=bucket, Key="secret", Tagging="class=secret")
    assert refusal(s3.rename_object, **rename("secret")) == DENIED

    for key in ["present", "moved"]:
        s3.put_object(Bucket=bucket, Key=key)
    for _ in range(2):
        s3.rename_object(**rename("moved"), ClientToken="1")
    _, _, reader = new_user(f"files:read:{bucket}/*")
    for source in ["present", "missing", "moved"]:
        assert refusal(reader.rename_object, **rename(source), ClientToken="1") == DENIED
