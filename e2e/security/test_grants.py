"""What was given to a user, or imposed on a bucket, does not end up with a successor."""

import json

import botocore.exceptions
import pytest
from cluster import until


def may_read(s3):
    try:
        return s3.get_object(Bucket="shared", Key="k")["Body"].read() == b"v"
    except botocore.exceptions.ClientError as error:
        assert error.response["Error"]["Code"] == "AccessDenied"
        return False


def replace(cluster, name):
    cluster.succeed("user", "delete", name)
    until("the deletion", lambda: name not in cluster.succeed("user", "list"))
    cluster.add_user(name)


def test_a_policy_grants_nothing_to_a_later_user_of_the_same_name(make):
    cluster = make().start()
    for name in ["ann", "bob"]:
        cluster.add_user(name)
    cluster.add_user("admin", "~*", "+@all")
    admin, at = cluster.s3("admin"), {"Bucket": "shared"}
    admin.create_bucket(**at)
    admin.put_object(**at, Key="k", Body=b"v")
    grant = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::shared/*"}
    grant["Principal"] = {"AWS": ["ann", "arn:aws:iam::1:user/bob", "cyd"]}
    policy = json.dumps({"Statement": [grant]})
    admin.put_bucket_policy(**at, Policy=policy)
    cluster.add_user("cyd")

    def readers(cluster):
        return [name for name in ["ann", "bob", "cyd"] if may_read(cluster.s3(name))]

    assert readers(cluster) == ["ann", "bob", "cyd"]
    assert admin.get_bucket_policy(**at)["Policy"] == policy
    replace(cluster, "bob")
    replace(cluster, "cyd")
    assert readers(cluster) == ["ann"]

    cluster.succeed("backup", "backup", "--without-tree")
    restored = make("restored")
    (restored.folder / "underpin.key").write_text((cluster.folder / "underpin.key").read_text())
    restored.start().add_user("first")
    restored.succeed("restore", cluster.folder / "backup", "--without-tree")
    until("the users", lambda: "cyd" in restored.succeed("user", "list"))
    assert readers(restored) == ["ann"]

    admin.put_bucket_policy(**at, Policy=admin.get_bucket_policy(**at)["Policy"])
    assert readers(cluster) == ["ann"]
    admin.put_bucket_policy(**at, Policy=policy)
    assert readers(cluster) == ["ann", "bob", "cyd"]


def test_a_quota_outlasts_its_bucket_unless_the_user_could_remove_it(make):
    cluster = make().start()
    cluster.add_user("admin", "~*", "+@all")
    cluster.add_user("tenant", "%S~files:*:own/*")
    admin, tenant, at = cluster.s3("admin"), cluster.s3("tenant"), {"Bucket": "own"}
    tenant.create_bucket(**at)
    cluster.succeed("fs", "quota", "s3://own", "100")
    for _ in range(2):
        tenant.delete_bucket(**at)
        tenant.create_bucket(**at)
        with pytest.raises(botocore.exceptions.ClientError, match="QuotaExceeded"):
            tenant.put_object(**at, Key="k", Body=bytes(101))
    admin.delete_bucket(**at)
    tenant.create_bucket(**at)
    tenant.put_object(**at, Key="k", Body=bytes(101))
