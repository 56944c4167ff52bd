"""awscli and rclone with their default settings."""

import filecmp
import os
import subprocess
import sys

from s3 import ENDPOINTS, KEY, MIB, content

NAMES = ["plain", "with space", "plus+and%20", "ünï-文", "a&b<c>'\"", "q?x=1#y", "dot.", "-dash"]
NAMES += ["back\\slash", "😀 e\u0301", "[*]{$}~`;|", "trailing ", "x" * 200]
COUNT = int(os.environ.get("UNDERPIN_FILES", "40"))


def make_tree(root):
    for number in range(COUNT):
        path = root / NAMES[number % 11] / f"{number // 100}.d" / f"{number} {NAMES[number % 13]}"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content([0, 1, 4096, 20_000][number % 4], number))
    (root / "large").write_bytes(content(9 * MIB))
    return sorted(str(path.relative_to(root)) for path in root.rglob("*") if path.is_file())


def run(*command, **environment):
    done = subprocess.run(command, env=os.environ | environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_awscli(bucket, tmp_path):
    def aws(*words):
        return run(sys.executable, "-m", "awscli", "--endpoint-url", ENDPOINTS[0], "s3", *words)

    source, copy = tmp_path / "source", tmp_path / "copy"
    names = make_tree(source)
    aws("sync", source, f"s3://{bucket}/a")
    aws("mv", "--recursive", f"s3://{bucket}/a", f"s3://{bucket}/b")
    aws("sync", f"s3://{bucket}/b", copy)
    assert filecmp.cmpfiles(source, copy, names, shallow=False)[0] == names
    aws("rb", "--force", f"s3://{bucket}")


def test_rclone(bucket, tmp_path):
    def rclone(*words):
        return run("rclone", "--config", config, *words, AWS_CA_BUNDLE="")

    source, config = tmp_path / "source", tmp_path / "rclone.conf"
    config.write_text(
        f"[up]\ntype = s3\nprovider = Other\nendpoint = {ENDPOINTS[-1]}\n"
        f"access_key_id = {KEY[0]}\nsecret_access_key = {KEY[1]}\n"
    )
    make_tree(source)
    rclone("sync", source, f"up:{bucket}/a")
    rclone("check", source, f"up:{bucket}/a")
    rclone("move", f"up:{bucket}/a", f"up:{bucket}/b")
    rclone("check", "--download", source, f"up:{bucket}/b")
    assert rclone("lsf", f"up:{bucket}") == "b/\n"
    rclone("purge", f"up:{bucket}")
