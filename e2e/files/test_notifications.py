"""Bucket notifications, as a consumer of their topic sees them."""

import datetime
import json

import pytest
import requests
from s3 import content, etag, refusal
from users import new_user, succeed, wait_until

ALL = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:ObjectTagging:*", "s3:LifecycleExpiration:*"]


def subscribe(s3, bucket, topic, events=ALL, **more):
    given = [{"Id": "one", "QueueArn": f"arn:aws:sqs:::{topic}", "Events": events, **more}]
    configuration = {"QueueConfigurations": given}
    s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration=configuration)
    return given


def consume(topic):
    lines = succeed("topic", "consume", topic).splitlines()
    return [json.loads(line)["Records"][0] for line in lines]


def names(events, key):
    return [it["eventName"] for it in events if it["s3"]["object"]["key"] == key]


@pytest.fixture
def topic(bucket):
    succeed("topic", "create", bucket)
    return bucket


def test_every_change_sends_one_event_and_no_refusal_does(s3, bucket, topic):
    given = subscribe(s3, bucket, topic)
    assert s3.get_bucket_notification_configuration(Bucket=bucket)["QueueConfigurations"] == given
    at, body = {"Bucket": bucket, "Key": "a b/é"}, content(20_000)
    first = s3.put_object(**at, Body=body)
    assert refusal(s3.put_object, **at, IfNoneMatch="*")[0] == 412
    s3.delete_object(Bucket=bucket, Key="missing")
    form = s3.generate_presigned_post(**at)
    assert requests.post(form["url"], form["fields"], files={"file": "x"}).ok
    s3.copy_object(**at, CopySource=at, MetadataDirective="REPLACE")
    upload = at | {"UploadId": s3.create_multipart_upload(**at)["UploadId"]}
    parts = {"Parts": [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1)["ETag"]}]}
    for _ in range(2):
        s3.complete_multipart_upload(**upload, MultipartUpload=parts)
    s3.put_object_tagging(**at, Tagging={"TagSet": []})
    succeed("fs", "mv", f"s3://{bucket}/a b/é", f"s3://{bucket}/moved")
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    marker = s3.delete_object(Bucket=bucket, Key="moved")["VersionId"]
    s3.delete_object(Bucket=bucket, Key="moved", VersionId=marker)
    past = {"Date": datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)}
    rules = {"Rules": [{"Status": "Enabled", "Filter": {"Prefix": "moved"}, "Expiration": past}]}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration=rules)

    wait_until(lambda: len(consume(topic)) >= 10)
    events = consume(topic)
    created = [f"ObjectCreated:{it}" for it in ["Put", "Post", "Copy", "CompleteMultipartUpload"]]
    assert names(events, "a+b/%C3%A9") == [*created, "ObjectTagging:Put", "ObjectRemoved:Delete"]
    assert names(events, "moved") == [
        "ObjectCreated:Copy",
        "ObjectRemoved:DeleteMarkerCreated",
        "ObjectRemoved:Delete",
        "LifecycleExpiration:DeleteMarkerCreated",
    ]
    assert len(events) == 10
    event, about = events[0], events[0]["s3"]["object"]
    assert (about["size"], about["eTag"]) == (20_000, etag(body).strip('"'))
    assert (event["eventSource"], event["s3"]["bucket"]["name"]) == ("aws:s3", bucket)
    assert event["userIdentity"] == {"principalId": "default"}
    assert event["responseElements"]["x-amz-request-id"] == first["ResponseMetadata"]["RequestId"]


def test_a_filter_selects_keys_and_events(s3, bucket, topic):
    rules = [{"Name": "prefix", "Value": "in/"}, {"Name": "suffix", "Value": ".jpg"}]
    subscribe(s3, bucket, topic, ["s3:ObjectRemoved:*"], Filter={"Key": {"FilterRules": rules}})
    keys = ["in/a.png", "out/a.jpg", "in/a.jpg"]
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key)
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in keys]})
    events = wait_until(lambda: consume(topic))
    assert (len(events), names(events, "in/a.jpg")) == (1, ["ObjectRemoved:Delete"])


def test_a_topic_must_exist_and_be_writable_for_its_subscriber(s3, bucket, topic):
    def attempt(client, name, events=ALL):
        return refusal(lambda: subscribe(client, bucket, name, events))

    assert attempt(s3, "missing") == (400, "InvalidArgument")
    assert attempt(s3, topic, ["s3:ObjectRestore:*"]) == (400, "InvalidArgument")
    assert attempt(new_user("files:*:*")[2], topic) == (403, "AccessDenied")
    subscribe(new_user("files:*:*", f"topics:write:{topic}")[2], bucket, topic)


def test_no_object_changes_while_its_topic_is_full_or_deleted(s3, bucket, topic):
    def is_refused_with(expected):
        before = s3.list_objects_v2(Bucket=bucket)["KeyCount"]
        try:
            s3.put_object(Bucket=bucket, Key=str(before))
        except s3.exceptions.ClientError as error:
            assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == before
            return error.response["Error"]["Code"] == expected
        return False

    subscribe(s3, bucket, topic)
    succeed("topic", "quota", topic, "3000")
    wait_until(lambda: is_refused_with("QuotaExceeded"))
    stored = s3.list_objects_v2(Bucket=bucket)["KeyCount"]
    wait_until(lambda: len(consume(topic)) == stored)
    succeed("topic", "delete", topic)
    wait_until(lambda: is_refused_with("InvalidBucketState"))
    s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration={})
    s3.put_object(Bucket=bucket, Key="again")
