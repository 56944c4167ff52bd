"""Damaged points, and key files that an editor has changed."""

import re
import tarfile
from pathlib import Path

from servers import Cluster, points, underpin

KEY = "0123456789abcdef" * 4


def test_no_older_point_stands_in_for_a_damaged_one(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as cluster:
        for number in [1, 2, 3]:
            cluster.redis().set("point", number)
            cluster.run("archive", "run", archive, "--once")
        first, second, third = (point["time"] for point in points(archive))
        only = ["--only=keys:0", "--as=1", "--overwrite"]

        def advice(pattern, time, *flags):
            """The time that a restore names while these files are cut short."""
            files = {file: file.read_bytes() for file in archive.glob(pattern)}
            for file, content in files.items():
                file.write_bytes(content[:9])
            said = cluster.run("archive", "restore", archive, "--time", time, *flags, code=1)
            [named] = re.findall(r"--time (\S+)", said)
            cluster.run("archive", "restore", archive, "--time", named, *only)
            for file, content in files.items():
                file.write_bytes(content)
            return named, int(cluster.redis(1).get("point"))

        assert advice("points/*3", "latest", *only) == (second, 2)
        assert advice("points/*3", "latest") == (second, 2)
        assert advice("points/*3", third, *only) == (second, 2)
        assert advice("points/*2", second, *only) == (first, 1)
        assert advice("points/*2", "latest", *only) == (first, 1)
        assert advice("data/*03-*", "latest", *only) == (second, 2)


def test_a_key_is_the_same_however_its_file_was_saved(tmp_path):
    archive, backup, key = tmp_path / "archive", tmp_path / "backup", tmp_path / "key"
    key.write_text(f"\ufeff{KEY}\r\n")
    with Cluster(tmp_path) as cluster:
        cluster.run("backup", backup, "--key-file", key)
        cluster.run("archive", "run", archive, "--once", "--key-file", key)
    texts = [KEY, f"\n{KEY}\n", f"\r\n  {KEY} \r\n\r\n", f"# for backups\n{KEY}\n"]
    for content in [*(text.encode() for text in texts), f"{KEY}\r\n".encode("utf-16")]:
        key.write_bytes(content)
        underpin("restore", backup, "--check", "--key-file", key)
        underpin("archive", "verify", archive, "--key-file", key)
    # A key may be wrapped, so a further line is a part of it.
    key.write_text(f"{KEY}\n{KEY}\n")
    assert "another key" in underpin("restore", backup, "--check", "--key-file", key, code=1)
    underpin("archive", "verify", archive, "--key-file", key, code=4)


def test_what_release_0_3_encrypted_with_a_byte_order_mark_opens(tmp_path):
    with tarfile.open(Path(__file__).with_name("marked-key.tar.gz")) as stored:
        stored.extractall(tmp_path, filter="data")
    key = ["--key-file", tmp_path / "key"]
    assert key[1].read_bytes() == f"\ufeff\n{KEY}\r\n".encode()
    for restore in [
        ["restore", tmp_path / "backup"],
        ["archive", "restore", tmp_path / "archive", "--time=latest"],
    ]:
        with Cluster(tmp_path) as restored:
            restored.run(*restore, *key)
            assert restored.redis().get("kept") == b"tea"
