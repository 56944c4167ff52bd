"""OpenTofu with the AWS provider. UNDERPIN_TOFU is the folder in which both are installed."""

import json
import os
import shutil
import subprocess
from pathlib import Path

from s3 import ENDPOINTS


def test_a_bucket_is_created_planned_without_drift_and_destroyed(s3, tmp_path):
    prefix = Path(os.environ["UNDERPIN_TOFU"])
    shutil.copy("tofu/main.tf", tmp_path)
    # The provider was packaged for Terraform, so it lies under the name of another registry.
    [provider] = (prefix / "plugins").glob("*/hashicorp/aws")
    required = {"aws": {"source": str(provider.relative_to(prefix / "plugins"))}}
    versions = json.dumps({"terraform": {"required_providers": required}})
    (tmp_path / "versions.tf.json").write_text(versions)
    settings = {"AWS_ENDPOINT_URL": ENDPOINTS[0], "AWS_REGION": "us-east-1"}
    settings |= {"HOME": str(tmp_path), "CHECKPOINT_DISABLE": "1", "TF_INPUT": "0"}

    def tofu(*words):
        command = [prefix / "bin/tofu", *words, "-no-color"]
        subprocess.run(command, cwd=tmp_path, env=os.environ | settings, check=True)

    def buckets():
        return [it["Name"] for it in s3.list_buckets()["Buckets"]]

    s3.create_bucket(Bucket="state")
    tofu("init", f"-plugin-dir={prefix}/plugins")
    tofu("apply", "-auto-approve")
    assert buckets() == ["site", "state"]
    state = s3.get_object(Bucket="state", Key="main.tfstate")
    assert state["ServerSideEncryption"] == "AES256" and b"aws_s3_object" in state["Body"].read()
    tofu("plan", "-detailed-exitcode")
    tofu("destroy", "-auto-approve")
    assert buckets() == ["state"]
