"""`underpin mount` with ordinary programs."""

import contextlib
import ctypes
import errno
import fcntl
import os
import select
import socket
import socketserver
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from s3 import MIB, content


@contextlib.contextmanager
def mount_process(bucket, path, *flags, **variables):
    path.mkdir()
    command = [os.environ["UNDERPIN_BIN"], "mount", f"s3://{bucket}/in", path, *flags]
    process = subprocess.Popen(command, env=os.environ | {"TMPDIR": str(path.parent)} | variables)
    while not path.is_mount():
        assert process.poll() is None
        time.sleep(0.05)
    try:
        yield process
    finally:
        process.terminate()
    assert process.wait() == 0 and not path.is_mount()


@contextlib.contextmanager
def mounted(bucket, path, *flags, **variables):
    with mount_process(bucket, path, *flags, **variables):
        yield path


@pytest.fixture
def root(bucket, tmp_path):
    with mounted(bucket, tmp_path / "mount") as path:
        yield path


@pytest.fixture
def other(bucket, tmp_path):
    with mounted(bucket, tmp_path / "other") as path:
        yield path


def append(path, data):
    with open(path, "ab") as file:
        file.write(data)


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
        assert file.read() == content(2 * MIB)[1:]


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


@pytest.mark.parametrize("pause", [0, 1.2])  # The kernel trusts a name for a second.
def test_appends_of_two_mounts_are_all_kept(s3, bucket, root, other, pause):
    s3.put_object(Bucket=bucket, Key="in/log", Body=b"1")
    with open(root / "log", "rb"):
        append(root / "log", b"2")
        append(other / "log", b"3")
        time.sleep(pause)
        append(root / "log", b"4")
    assert stored(s3, bucket) == {"in/log": b"1234"}
    for name, before in [("log", b"1234"), ("new", b"")]:
        with open(root / name, "ab", buffering=0) as file:
            file.write(b"late")
            append(other / name, b"early ")
        assert (root / name).read_bytes() == before + b"early late"


@pytest.mark.parametrize("size", [1, 9 * MIB])
def test_a_write_keeps_the_type_metadata_and_tags(s3, bucket, root, size):
    at = {"Bucket": bucket, "Key": "in/k"}
    kept = {"ContentType": "text/csv", "CacheControl": "no-cache", "Metadata": {"by": "ada"}}
    of_old_bytes = {"Metadata": {"by": "ada", "mtime": "1", "md5chksum": "x", "s3cmd-attrs": "y"}}
    s3.put_object(**at, **kept | of_old_bytes, Body=bytes(size), Tagging="a=b")
    append(root / "k", b"more")
    found = s3.head_object(**at)
    assert {name: found.get(name) for name in kept} == kept and found["ContentLength"] == size + 4
    assert s3.get_object_tagging(**at)["TagSet"] == [{"Key": "a", "Value": "b"}]


@pytest.mark.parametrize(
    "name, mode, theirs",
    [("k", "r+b", b"new"), ("k", "wb", b"new"), ("j", "xb", b"new"), ("k", "ab", None)],
)
def test_a_stale_write_fails_and_is_saved(s3, bucket, root, name, mode, theirs):
    s3.put_object(Bucket=bucket, Key="in/k", Body=b"old")
    with pytest.raises(OSError) as raised, open(root / name, mode, buffering=0) as file:
        file.write(b"mine")
        if theirs:
            s3.put_object(Bucket=bucket, Key=f"in/{name}", Body=theirs)
        else:
            s3.delete_object(Bucket=bucket, Key=f"in/{name}")
    assert raised.value.errno == errno.ESTALE
    assert stored(s3, bucket).get(f"in/{name}") == theirs
    assert [it.read_bytes()[-4:] for it in root.parent.glob("underpin-conflict-*")] == [b"mine"]


def test_a_writer_whose_file_was_replaced_is_told(s3, bucket, root):
    with open(root / "k", "wb", buffering=0) as file:
        file.write(b"first")
        assert (root / "k").read_bytes() == b"first" and stored(s3, bucket) == {}
        os.fsync(file.fileno())
        s3.put_object(Bucket=bucket, Key="in/k", Body=b"theirs")
        assert (root / "k").read_bytes() == b"theirs"
        with pytest.raises(OSError) as raised:
            file.write(b"second")
    assert raised.value.errno == errno.ESTALE and stored(s3, bucket) == {"in/k": b"theirs"}


def test_an_object_is_not_moved_onto_itself_through_a_mount(s3, bucket, root):
    s3.put_object(Bucket=bucket, Key="in/d/k", Body=b"kept")
    sides = [root / "d", f"s3://{bucket}/in/d"]
    for words in [sides, reversed(sides)]:
        assert (
            subprocess.run([os.environ["UNDERPIN_BIN"], "fs", "mv", "-r", *words]).returncode == 2
        )
    assert stored(s3, bucket) == {"in/d/k": b"kept"}


def test_of_concurrent_appends_exactly_the_acknowledged_ones_are_stored(s3, bucket, root, other):
    def write(mount):
        acknowledged = []
        for number in range(15):
            line = f"{mount.name}-{number}".encode()
            with contextlib.suppress(OSError):
                append(mount / "log", line + b"\n")
                acknowledged.append(line)
        return acknowledged

    with ThreadPoolExecutor() as threads:
        first, second = threads.map(write, [root, other])
    assert sorted(stored(s3, bucket)["in/log"].split()) == sorted(first + second)


@contextlib.contextmanager
def losing_one_answer(marker, meanwhile):
    """A proxy that calls `meanwhile` and drops the first answer to a request with `marker`."""
    is_lost = threading.Event()

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(("127.0.0.1", self.server.server_address[1])) as node:
                is_marked = False
                while True:
                    source = select.select([self.request, node], [], [])[0][0]
                    if not (data := source.recv(MIB)):
                        return
                    if source is node and is_marked and not is_lost.is_set():
                        is_lost.set()
                        return meanwhile()
                    is_marked |= source is self.request and marker in data
                    (self.request if source is node else node).sendall(data)

    class Proxy(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True

    # A client asks the node for the number of its HTTP port, so the proxy has the same numbers.
    ports = [int(os.environ[it].split(":")[1]) for it in ["UNDERPIN_ENDPOINT", "UNDERPIN_HTTP"]]
    with contextlib.ExitStack() as stack:
        for port in ports:
            proxy = stack.enter_context(Proxy(("127.0.0.2", port), Relay))
            threading.Thread(target=proxy.serve_forever, args=[0.05], daemon=True).start()
            stack.callback(proxy.shutdown)
        yield f"127.0.0.2:{ports[0]}"
    assert is_lost.is_set()


@pytest.mark.parametrize("theirs", [b"", b" theirs"])
@pytest.mark.parametrize("size, added", [(1, 4), (MIB, 4), (1, 9 * MIB)])
def test_an_append_whose_answer_is_lost_is_stored_once(s3, bucket, tmp_path, size, added, theirs):
    mine, marker = content(added), b"<CompleteMultipartUpload>" if added > MIB else b"PUT /"
    s3.put_object(Bucket=bucket, Key="in/k", Body=bytes(size))

    def meanwhile():
        if theirs:
            s3.put_object(Bucket=bucket, Key="in/k", Body=stored(s3, bucket)["in/k"] + theirs)

    with (
        losing_one_answer(marker, meanwhile) as proxy,
        mounted(bucket, tmp_path / "mount", UNDERPIN_ENDPOINT=proxy) as root,
    ):
        with pytest.raises(OSError) if theirs else contextlib.nullcontext():
            append(root / "k", mine)
        # The mount has handled the file's release once it answers this.
        os.listdir(root)
    assert stored(s3, bucket)["in/k"][size:] == mine + theirs


def test_an_empty_folder_moves_into_the_place_of_its_parent(s3, bucket):
    for key in ["a/", "a/a/", "a/b/"]:
        s3.put_object(Bucket=bucket, Key=key)
    move = ["fs", "mv", "-r", f"s3://{bucket}/a", f"s3://{bucket}"]
    subprocess.run([os.environ["UNDERPIN_BIN"], *move], check=True)
    assert list(stored(s3, bucket)) == ["a/", "b/"]


@pytest.mark.parametrize("size", [1, 9 * MIB])
def test_modes_and_times_are_stored(s3, bucket, root, other, tmp_path, size):
    def seen(path):
        return path.stat().st_mode & 0o7777, path.stat().st_mtime_ns

    at, source = {"Bucket": bucket, "Key": "in/implicit/k"}, tmp_path / "source"
    s3.put_object(**at, Body=bytes(size), ContentType="a/b", Metadata={"by": "ada"}, Tagging="a=b")
    written = seen(root / "implicit/k")[1]
    (root / "implicit/k").chmod(0o600)
    (root / "implicit").chmod(0o700)
    source.mkdir(0o750)
    (source / "run").write_bytes(b"#!/bin/sh\nexit 7\n".ljust(size))
    (source / "run").chmod(0o711)
    os.utime(source / "run", ns=(0, 1_000_000_000_123_456_789))
    subprocess.run(["cp", "-rp", source, root / "copy"], check=True)

    assert seen(other / "implicit/k") == (0o600, written) and seen(other / "implicit")[0] == 0o700
    assert [seen(other / "copy"), seen(other / "copy/run")] == [seen(source), seen(source / "run")]
    assert subprocess.run(other / "copy/run", check=False).returncode == 7
    found = s3.head_object(**at)
    assert (found["ContentType"], found["Metadata"]["by"]) == ("a/b", "ada")
    assert s3.get_object_tagging(**at)["TagSet"] == [{"Key": "a", "Value": "b"}]
    append(other / "copy/run", b"more")
    mode, modified = seen(other / "copy/run")
    assert mode == 0o711 and modified > seen(source / "run")[1]
    assert s3.head_object(Bucket=bucket, Key="in/copy/run")["Metadata"] == {"mode": "0100711"}


def test_a_mode_is_stored_although_the_mount_remembers_the_same(s3, bucket, root, other):
    (root / "k").write_bytes(b"secret")
    (root / "k").chmod(0o600)
    with open(root / "k", "rb") as file:
        (other / "k").chmod(0o666)
        os.fchmod(file.fileno(), 0o600)
    assert s3.head_object(Bucket=bucket, Key="in/k")["Metadata"]["mode"] == "0100600"


def test_only_one_of_two_mounts_creates_a_directory(root, other):
    def creates(path):
        with contextlib.suppress(FileExistsError):
            path.mkdir()
            return True
        return False

    with ThreadPoolExecutor(2) as threads:
        for name in map(str, range(20)):
            assert sum(threads.map(creates, [root / name, other / name])) == 1


def test_only_one_of_two_mounts_creates_a_file_exclusively(s3, bucket, root, other):
    def create(path):
        return open(path, "xb", buffering=0)

    def creates(path, both_have_tried=lambda: None):
        with contextlib.suppress(FileExistsError), create(path):
            both_have_tried()
            return True
        both_have_tried()
        return False

    def renames(old, new):
        at_cwd, no_replace = -100, 1
        return ctypes.CDLL(None).renameat2(at_cwd, bytes(old), at_cwd, bytes(new), no_replace) == 0

    (other / "spare").write_bytes(b"spare")
    with create(root / "lock") as file:
        file.write(b"first")
        assert not creates(other / "lock") and not renames(other / "spare", other / "lock")
        with pytest.raises(FileExistsError):
            (other / "lock").symlink_to("spare")
        assert stored(s3, bucket) == {"in/spare": b"spare"}
    assert not creates(other / "lock") and (other / "lock").read_bytes() == b"first"

    # The name is free as soon as its file is deleted or renamed, even if that is still open.
    for name, remove in [("a", os.unlink), ("b", lambda it: it.rename(root / "moved"))]:
        with create(root / name):
            remove(root / name)
            with create(other / name) as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    assert renames(other / "spare", other / "free")

    with ThreadPoolExecutor(2) as threads:
        for name in map(str, range(10)):
            waits = [threading.Barrier(2, timeout=120).wait] * 2
            assert sum(threads.map(creates, [root / name, other / name], waits)) == 1


def test_one_redirection_leaves_one_version(s3, bucket, root):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    ten = "for n in $(seq 10); do head -c 1000 /dev/urandom; done"
    for script in [f"{ten} > f", f"{ten} >> f", "echo new > f"]:
        subprocess.run(["sh", "-c", script], cwd=root, check=True)
    versions = s3.list_object_versions(Bucket=bucket)["Versions"]
    assert [it["Size"] for it in versions] == [4, 20_000, 10_000]
