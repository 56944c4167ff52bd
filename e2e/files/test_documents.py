"""The order of versions, and everything in XML that a parser may drop or alter.

The tests whose names begin with `test_like_minio` also run against MinIO, in `test_minio.py`.
"""

import json
from xml.etree import ElementTree

import pytest
import requests
from botocore.auth import HmacV1QueryAuth, S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from s3 import KEY, refusal, request, signed
from s3 import client as client_for


def keys(s3, bucket):
    return [it["Key"] for it in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


def lifecycle(selection, action="<Expiration><Days>30</Days></Expiration>", beside=""):
    rule = f"<Rule><ID>r</ID><Status>Enabled</Status>{selection}{action}</Rule>"
    return f"<LifecycleConfiguration>{beside}{rule}</LifecycleConfiguration>"


def version_page(s3, bucket, query):
    """The kind, key, ID and time of each entry in the document's order, and the next query."""
    page = ElementTree.fromstring(request(s3, "GET", f"/{bucket}?{query}&versions=").content)
    entries = [
        (kind, *(it.findtext("{*}" + name) for name in ["Key", "VersionId", "LastModified"]))
        for it in page
        if (kind := it.tag.split("}")[1]) in ("Version", "DeleteMarker")
    ]
    if page.findtext("{*}IsTruncated") != "true":
        return entries, None
    key, version = page.findtext("{*}NextKeyMarker"), page.findtext("{*}NextVersionIdMarker")
    return entries, requests.compat.urlencode({"key-marker": key, "version-id-marker": version})


def enable_versioning(s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})


def test_like_minio_versions_and_markers_are_one_list(s3, bucket):
    enable_versioning(s3, bucket)
    expected = []
    for key, history in [("c", "VDV"), ("b", "VVD"), ("a", "VD")]:
        for step in history:
            write = s3.put_object if step == "V" else s3.delete_object
            version = write(Bucket=bucket, Key=key)["VersionId"]
            expected.insert(0, ("Version" if step == "V" else "DeleteMarker", key, version))
    for size in [1000, 3, 2]:
        listed, following = version_page(s3, bucket, f"max-keys={size}")
        while following:
            more, following = version_page(s3, bucket, f"max-keys={size}&{following}")
            listed += more
        assert [entry[:3] for entry in listed] == expected


def test_the_times_of_versions_have_their_order(s3, bucket):
    enable_versioning(s3, bucket)
    for key in ["older", "k", "k", "k"]:
        s3.put_object(Bucket=bucket, Key=key)
    s3.rename_object(Bucket=bucket, Key="k", RenameSource=f"{bucket}/older")
    times = [entry[3] for entry in version_page(s3, bucket, "prefix=k")[0]]
    assert len(times) == 4 and times == sorted(set(times), reverse=True)


def test_no_version_is_listed_twice_after_the_marker_was_deleted(s3, bucket):
    s3.put_object(Bucket=bucket, Key="a")
    enable_versioning(s3, bucket)
    for key in "ab":
        s3.put_object(Bucket=bucket, Key=key)
    first, following = version_page(s3, bucket, "max-keys=2")
    assert first[1][1:3] == ("a", "null")
    s3.delete_object(Bucket=bucket, Key="a", VersionId="null")
    assert [entry[1] for entry in version_page(s3, bucket, following)[0]] == ["b"]


@pytest.mark.parametrize(
    "written, meant",
    [
        ("a<![CDATA[b]]>", "ab"),
        ("<![CDATA[a&amp;<]]>]]<![CDATA[>]]>", "a&amp;<]]>"),
        ("a<!-- c -->b<?p i?>c", "abc"),
        ("a&amp;&#98;&#x1F600;", "a&b😀"),
        ("a&#13;<![CDATA[b]]>", "a\rb"),
        ("a\r\nb", "a\nb"),
        ("a b ", "a b "),
    ],
)
def test_like_minio_a_delete_names_the_whole_key(s3, bucket, written, meant):
    others = sorted({"a", "a\r\nb", "a b"})
    for key in [*others, meant]:
        s3.put_object(Bucket=bucket, Key=key)
    body = f"<Delete>\r\n <Object><Key>{written}</Key></Object></Delete>"
    if "\r" not in written:
        body = body.replace("\r", "")
    answer = request(s3, "POST", f"/{bucket}?delete=", body)
    assert ElementTree.fromstring(answer.content).findtext("{*}Deleted/{*}Key") == meant
    assert keys(s3, bucket) == others


def test_like_minio_settings_are_read_whole(s3, bucket):
    days = "<Expiration><Days> 3<![CDATA[0]]> </Days></Expiration>"
    body = lifecycle("<Filter><Prefix><![CDATA[logs/]]></Prefix></Filter>", days)
    assert request(s3, "PUT", f"/{bucket}?lifecycle=", body).ok
    [rule] = s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]
    assert (rule["Filter"], rule["Expiration"]) == ({"Prefix": "logs/"}, {"Days": 30})

    s3.put_object(Bucket=bucket, Key="k")
    tag = "<Tag><Key>a<![CDATA[b]]></Key><Value><![CDATA[c]]></Value></Tag>"
    body = f"<Tagging><TagSet>{tag}</TagSet></Tagging>"
    assert request(s3, "PUT", f"/{bucket}/k?tagging=", body).ok
    assert s3.get_object_tagging(Bucket=bucket, Key="k")["TagSet"] == [{"Key": "ab", "Value": "c"}]

    upload = s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
    etag = s3.upload_part(Bucket=bucket, Key="k", UploadId=upload, PartNumber=12, Body=b"x")["ETag"]
    part = f"<Part><PartNumber>1<![CDATA[2]]></PartNumber><ETag><![CDATA[{etag}]]></ETag></Part>"
    body = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"
    assert request(s3, "POST", f"/{bucket}/k?uploadId={upload}", body).ok
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"x"


def test_like_minio_a_carriage_return_is_listed_as_one(s3, bucket):
    s3.put_object(Bucket=bucket, Key="a\rb", Body=b'<?xml version="1.0"?>\r\n')
    for query in ["list-type=2", "prefix=a", "versions="]:
        page = ElementTree.fromstring(request(s3, "GET", f"/{bucket}?{query}").content)
        assert page.findtext(".//{*}Key") == "a\rb"
    assert s3.get_object(Bucket=bucket, Key="a\rb")["Body"].read().endswith(b"?>\r\n")


@pytest.mark.parametrize(
    "body",
    [
        lifecycle("<Filter/>", "<Expiration><Days>1e3</Days></Expiration>"),
        lifecycle("<Filter><ObjectSizeGreaterThan>5MB</ObjectSizeGreaterThan></Filter>"),
        lifecycle("<Filter><Prefix>&logs;</Prefix></Filter>"),
        lifecycle("<Filter><prefix>logs/</prefix></Filter>"),
        lifecycle(
            "<Filter/>", "<Expiration><Days>9</Days><Date>2020-01-01T00:00:00Z</Date></Expiration>"
        ),
    ],
)
def test_like_minio_a_rule_that_would_lose_a_part_is_refused(s3, bucket, body):
    assert not request(s3, "PUT", f"/{bucket}?lifecycle=", body).ok
    assert refusal(s3.get_bucket_lifecycle_configuration, Bucket=bucket)[0] == 404


def test_what_would_be_skipped_is_refused(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Tagging="a=b")
    size = "<ObjectSizeLessThan>{}</ObjectSizeLessThan>".format
    kept = "<NoncurrentDays>1</NoncurrentDays><NewerNoncurrentVersions>-2</NewerNoncurrentVersions>"
    rules = [
        lifecycle("<Filter>logs/</Filter>"),
        lifecycle("<Filter><And>logs/</And></Filter>"),
        lifecycle("logs/<Filter/>"),
        lifecycle("", beside="<Prefix>logs/</Prefix>"),
        lifecycle("<Filter><Prefix>a</Prefix><Prefix>b</Prefix></Filter>"),
        lifecycle(f"<Filter>{size(9)}<And>{size(1)}</And></Filter>"),
        lifecycle("", f"<NoncurrentVersionExpiration>{kept}</NoncurrentVersionExpiration>"),
        '<?xml version="1.0" encoding="ISO-8859-1"?>' + lifecycle("<Prefix>é</Prefix>"),
    ]
    one = "<Object><Key>k</Key>{}</Object>".format
    deletes = [
        one("") + "<VersionId>1</VersionId>",
        one("<Key>j</Key>"),
        one("<If>x</If>"),
        one("1"),
    ]
    excluded = "<Status>Enabled</Status><ExcludeFolders>true</ExcludeFolders>"
    for method, target, body in [
        *(("PUT", "?lifecycle=", rule) for rule in rules),
        *(("POST", "?delete=", f"<Delete>{it}</Delete>") for it in deletes),
        ("PUT", "/k?tagging=", "<Tagging><TagSet><tag><Key>c</Key></tag></TagSet></Tagging>"),
        ("PUT", "?versioning=", f"<VersioningConfiguration>{excluded}</VersioningConfiguration>"),
    ]:
        assert request(s3, method, f"/{bucket}{target}", body).status_code == 400, body
    assert s3.get_object_tagging(Bucket=bucket, Key="k")["TagSet"] == [{"Key": "a", "Value": "b"}]


def test_a_rewritten_document_has_the_rights_of_its_signer(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k")
    body = "<Delete><Object><Key><![CDATA[k]]></Key></Object></Delete>"
    stranger = client_for(key=(KEY[0], "wrong"))
    assert request(stranger, "POST", f"/{bucket}?delete=", body).status_code == 403
    unsigned = requests.post(f"{s3.meta.endpoint_url}/{bucket}?delete", body)
    assert "AccessDenied" in unsigned.text and keys(s3, bucket) == ["k"]
    at = {"Bucket": bucket, "Key": "k"}
    signers = {"4": S3SigV4QueryAuth(Credentials(*KEY), "s3", "us-east-1")}
    signers["2"] = HmacV1QueryAuth(Credentials(*KEY))
    for version, signer in signers.items():
        link = AWSRequest("PUT", f"{s3.meta.endpoint_url}/{bucket}/k?tagging")
        signer.add_auth(link)
        tag = f"<Tag><Key>by</Key><Value><![CDATA[{version}]]></Value></Tag>"
        answer = requests.put(link.url, f"<Tagging><TagSet>{tag}</TagSet></Tagging>")
        assert answer.ok, answer.text
        assert s3.get_object_tagging(**at)["TagSet"] == [{"Key": "by", "Value": version}]


def test_like_minio_an_upload_begins_only_if_its_condition_holds(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k")
    for condition in [{"If-None-Match": "*"}, {"If-Match": '"0"'}]:
        assert request(s3, "POST", f"/{bucket}/k?uploads=", headers=condition).status_code == 412
    assert request(s3, "POST", f"/{bucket}/j?uploads=", headers={"If-None-Match": "*"}).ok


def test_a_limit_that_a_write_would_ignore_is_refused(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"whole", Tagging="a=b")
    past, source = "Wed, 01 Jan 2020 00:00:00 GMT", {"x-amz-copy-source": f"{bucket}/k"}
    for method, target, headers in [
        ("PUT", "k", {"If-Unmodified-Since": past}),
        ("PUT", "k", {"Content-Range": "bytes 1-2/5"}),
        ("PUT", "j", {**source, "x-amz-copy-source-range": "bytes=0-1"}),
        ("DELETE", "k", {"If-Unmodified-Since": past}),
        ("DELETE", "k", {"If-None-Match": "*"}),
        ("DELETE", "k?tagging=", {"If-Match": '"0"'}),
    ]:
        assert signed(method, f"/{bucket}/{target}", headers) == (501, "NotImplemented"), headers
    found = s3.get_object(Bucket=bucket, Key="k")
    assert (found["Body"].read(), found["TagCount"], keys(s3, bucket)) == (b"whole", 1, ["k"])


def test_a_principal_is_obeyed_or_refused(s3, bucket):
    def deny(principal):
        statement = {"Effect": "Deny", "Principal": principal, "Action": "s3:PutObject"}
        statement["Resource"] = f"arn:aws:s3:::{bucket}/*"
        s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [statement]}))

    account = "arn:aws:iam::123456789012"
    for name in ["123456789012", f"{account}:root", f"{account}:user/*", "def*"]:
        assert refusal(deny, principal={"AWS": name}) == (400, "MalformedPolicy")
    assert refusal(deny, principal={"AWS": "a", "CanonicalUser": "b"}) == (400, "MalformedPolicy")
    deny({"AWS": f"{account}:user/staff/night/default"})
    assert refusal(s3.put_object, Bucket=bucket, Key="k") == (403, "AccessDenied")


def test_a_denied_action_is_obeyed_or_refused(s3, bucket):
    itself = f"arn:aws:s3:::{bucket}"
    objects = f"{itself}/*"

    def policy(action, resource=objects):
        statement = {"Effect": "Deny", "Principal": "*", "Action": action, "Resource": resource}
        return json.dumps({"Statement": statement})

    for ignored in [
        policy("s3:DeleteObjects"),
        policy("s3:DeleteObject", itself),
        policy("s3:DeleteObject", f"{itself}/"),
        policy("s3:ListBucket"),
        policy("s3:PutBucketPolicy", itself),
        policy("s3:GetObject").replace('"Action"', '"Action": "s3:PutObject", "Action"'),
        policy("s3:GetObject").replace("{", '{"Condition": {}, ', 1),
    ]:
        answer = refusal(s3.put_bucket_policy, Bucket=bucket, Policy=ignored)
        assert answer == (400, "MalformedPolicy"), ignored

    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    key = {"Bucket": bucket, "Key": "k"}
    version = key | {"VersionId": s3.put_object(**key, Tagging="a=1")["VersionId"]}
    copy = {"Bucket": bucket, "Key": "copy", "CopySource": key}
    etag = {"ObjectAttributes": ["ETag"]}
    for action, call, arguments in [
        ("GetObjectAttributes", s3.get_object_attributes, key | etag),
        ("GetObjectVersionAttributes", s3.get_object_attributes, version | etag),
        ("GetObjectVersionAcl", s3.get_object_acl, version),
        ("PutObjectVersionAcl", s3.put_object_acl, version | {"ACL": "private"}),
        ("GetObjectVersionTagging", s3.get_object_tagging, version),
        ("PutObjectVersionTagging", s3.put_object_tagging, version | {"Tagging": {"TagSet": []}}),
        ("DeleteObjectVersionTagging", s3.delete_object_tagging, version),
        ("PutObjectTagging", s3.put_object, key | {"Tagging": "a=2"}),
        ("PutObjectTagging", s3.create_multipart_upload, key | {"Tagging": "a=2"}),
        ("PutObjectTagging", s3.copy_object, copy),
        ("GetObjectTagging", s3.copy_object, copy),
        ("GetBucketVersioning", s3.get_bucket_versioning, {"Bucket": bucket}),
    ]:
        s3.put_bucket_policy(Bucket=bucket, Policy=policy(f"s3:{action}", [itself, objects]))
        assert refusal(call, **arguments) == (403, "AccessDenied"), action
        s3.put_object(Bucket=bucket, Key="untagged")


def test_a_new_bucket_gets_the_tags_of_its_creation(s3, bucket):
    name, tags = f"{bucket}-t", "<Tags><Tag><Key>team</Key><Value>a</Value></Tag></Tags>"
    body = f"<CreateBucketConfiguration>{tags}</CreateBucketConfiguration>"
    assert request(s3, "PUT", f"/{name}", body).status_code == 200
    assert s3.get_bucket_tagging(Bucket=name)["TagSet"] == [{"Key": "team", "Value": "a"}]
    s3.delete_bucket(Bucket=name)


def test_renames_destroy_nothing_that_they_move(s3, bucket):
    def rename(*pairs):
        body = json.dumps({"renames": [{"from": pair[0], "to": pair[1]} for pair in pairs]})
        status = request(s3, "POST", f"/{bucket}?renameObjects=", body).status_code
        read = {it: s3.get_object(Bucket=bucket, Key=it)["Body"].read() for it in keys(s3, bucket)}
        return status, read

    for key in "ab":
        s3.put_object(Bucket=bucket, Key=key, Body=key)
    for pairs in [("ab", "bc"), ("ac", "bc"), ("ab", "ba")]:
        assert rename(*pairs) == (400, {"a": b"a", "b": b"b"})
    assert rename("at", "ba", "tb") == (200, {"a": b"b", "b": b"a"})
    assert rename("bc", "ab") == (200, {"b": b"b", "c": b"a"})
