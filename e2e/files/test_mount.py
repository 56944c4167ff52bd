"""`underpin mount` with ordinary programs."""

import errno
import os
import subprocess
import time

import pytest
from s3 import MIB, content


@pytest.fixture
def root(bucket, tmp_path):
    path = tmp_path / "mount"
    path.mkdir()
    process = subprocess.Popen([os.environ["UNDERPIN_BIN"], "mount", f"s3://{bucket}/in", path])
    while not path.is_mount():
        assert process.poll() is None
        time.sleep(0.05)
    yield path
    process.terminate()
    assert process.wait() == 0 and not path.is_mount()


def stored(s3, bucket):
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


def test_files_are_read_at_any_offset(s3, bucket, root):
    body = content(2 * MIB + 5)
    s3.put_object(Bucket=bucket, Key="in/a b/é", Body=body)
    assert os.listdir(root) == ["a b"] and (root / "a b/é").read_bytes() == body
    with open(root / "a b/é", "rb") as file:
        for offset in [2 * MIB, 0, MIB - 1, 3 * MIB]:
            assert os.pread(file.fileno(), 100, offset) == body[offset : offset + 100]
    s3.put_object(Bucket=bucket, Key="in/a b/é", Body=b"replaced")
    assert (root / "a b/é").read_bytes() == b"replaced"


def test_a_replaced_object_is_never_mixed_with_the_old_one(s3, bucket, root):
    s3.put_object(Bucket=bucket, Key="in/k", Body=content(2 * MIB))
    with open(root / "k", "rb", buffering=0) as file:
        file.read(1)
        s3.put_object(Bucket=bucket, Key="in/k", Body=content(2 * MIB, 1))
        with pytest.raises(OSError) as raised:
            file.read()
    assert raised.value.errno in (errno.ESTALE, errno.EIO)


def test_writes_appear_when_a_file_is_closed(s3, bucket, root):
    with open(root / "new", "wb", buffering=0) as file:
        file.write(b"one two")
        assert stored(s3, bucket) == {} and os.listdir(root) == ["new"]
    with open(root / "new", "r+b") as file:
        file.seek(4)
        file.write(b"2")
    with open(root / "new", "ab") as file:
        file.write(b" three")
    assert stored(s3, bucket) == {"in/new": b"one 2wo three"}
    os.truncate(root / "new", 3)
    with open(root / "gone", "wb") as file:
        os.unlink(root / "gone")
        file.write(b"never stored")
    with open(root / "temporary", "wb") as file:
        os.rename(root / "temporary", root / "final")
        file.write(b"late")
    assert stored(s3, bucket) == {"in/final": b"late", "in/new": b"one"}


def test_shell_tools(s3, bucket, root):
    s3.put_object(Bucket=bucket, Key="in/implicit/deep/file", Body=b"1\n")
    script = """
        mkdir -p a/empty && seq 3 > a/n && echo 4 >> a/n && seq 2 > a/n
        cp -rp a b && tar cf t.tar b && rm -r b && tar xf t.tar && diff -r a b
        sed -i s/1/one/ b/n && mv b c && mv implicit/deep/file c/
        if rmdir c; then exit 1; fi
        rmdir implicit/deep implicit && rm -r a t.tar
    """
    subprocess.run(["sh", "-ec", script.replace(" && ", "; ")], cwd=root, check=True)
    expected = {"in/c/": b"", "in/c/empty/": b"", "in/c/file": b"1\n", "in/c/n": b"one\n2\n"}
    assert stored(s3, bucket) == expected
