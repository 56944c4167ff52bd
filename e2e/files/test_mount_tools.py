"""`underpin mount` under tar, make and rsync, and under several programs at once."""

import contextlib
import errno
import os
import select
import socket
import socketserver
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests
from s3 import MIB, content
from test_mount import append, losing_one_answer, mounted, other, root, stored  # noqa: F401

# ruff: noqa: F811

MAKEFILE = """
objects := $(patsubst %.c,%.o,$(wildcard src/*.c))
program: $(objects) ; $(CC) -o $@ $^ && ln -sf program latest
$(objects): config.h
CFLAGS = -I. -Iheaders
config.h: configure ; ./configure > $@
"""


def shell(script, folder):
    command = ["bash", "-euo", "pipefail", "-c", script]
    return subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE, text=True).stdout


def transferred():
    """The bytes of objects that the node has received and sent."""
    lines = requests.get(f"http://{os.environ['UNDERPIN_HTTP']}/metrics").text.splitlines()
    return sum(float(it.split()[-1]) for it in lines if it.startswith("underpin_files_bytes_total"))


def test_a_source_tree_is_unpacked_built_and_synchronized(root, other, tmp_path):
    tree, count = tmp_path / "tree", int(os.environ.get("SOURCES", "6"))
    shell("mkdir -p tree/{src,include,tools,empty}", tmp_path)
    (tree / "Makefile").write_text(MAKEFILE)
    (tree / "tools/configure.sh").write_text("#!/bin/sh\necho '#define FACTOR 2'\n")
    (tree / "include/all.h").write_text("".join(f"int f{n}(void);\n" for n in range(count)))
    for n in range(count):
        code = f'#include "config.h"\nint f{n}(void) {{ return FACTOR * {n}; }}\n'
        (tree / f"src/f{n}.c").write_text(code)
    calls = " + ".join(f"f{n}()" for n in range(count))
    main = f'#include <stdio.h>\n#include "all.h"\nint main(void) {{ printf("%d", {calls}); }}\n'
    (tree / "src/main.c").write_text(main)
    prepare = """
        chmod 755 tools/configure.sh; chmod 444 include/all.h; chmod 700 empty
        ln -s tools/configure.sh configure; ln -s include headers
        ln -s ../Makefile src/up; ln -s /nowhere dangling
        find . -exec touch -h -d '2020-02-03 04:05:06' {} +
        tar czf ../tree.tgz -C .. tree
    """
    shell(prepare, tree)
    describe = r"find . -printf '%p %y %m %U %T@ %l\n' | sort; find . -type l | sort"

    shell(f"tar xpzf {tree}.tgz", root)
    assert shell(describe, other / "tree") == shell(describe, tree)
    assert shell("make -s -j4; ./latest", root / "tree") == str(count * (count - 1))
    assert shell("make -q; ./latest", other / "tree") == str(count * (count - 1))

    shell("make -s -j4", tree)
    assert shell(f"rsync -ai {tree}/ copy", root) != ""
    before = transferred()
    assert shell(f"rsync -ai {tree}/ copy", root) == ""
    assert transferred() == before
    assert shell(f"rsync -aic {tree}/ copy", other) == ""


def test_links_and_modes_have_the_form_of_s3fs_and_rclone(s3, bucket, root):
    s3.put_object(Bucket=bucket, Key="in/s3fs", Body=b"rclone", Metadata={"mode": "41471"})
    s3.put_object(Bucket=bucket, Key="in/rclone", Metadata={"mode": "100750", "uid": "7"})
    s3.put_object(Bucket=bucket, Key="in/former", Metadata={"underpin-mode": "600"})
    found = (root / "s3fs").stat()
    assert (found.st_mode, found.st_uid) == (0o100750, 7)
    assert (root / "former").stat().st_mode == 0o100600
    (root / "new").symlink_to("é/x")
    link = s3.get_object(Bucket=bucket, Key="in/new")
    assert (link["Body"].read(), link["Metadata"]) == ("é/x".encode(), {"mode": "0120777"})


@pytest.mark.parametrize("size", [100_000, 2 * MIB])
@pytest.mark.parametrize("change", ["rm k", "echo new > j; mv j k"])
def test_an_open_file_outlives_its_name(s3, bucket, root, other, size, change):
    for mount in [root, other]:
        s3.put_object(Bucket=bucket, Key=f"in/{mount.name}/k", Body=content(size))
        with open(root / mount.name / "k", "rb", buffering=0) as file:
            shell(change, mount / mount.name)
            assert os.fstat(file.fileno()).st_size == size and file.read() == content(size)


@pytest.mark.parametrize("loop", ["do cat $line >> log; done", "do cat $line; done > log"])
def test_a_loop_that_appends_transfers_each_byte_about_once(s3, bucket, root, tmp_path, loop):
    (tmp_path / "line").write_bytes(content(20_000))
    before = transferred()
    shell(f"line={tmp_path}/line; for _ in $(seq 30); {loop}; chmod 600 log; touch log", root)
    assert transferred() - before <= 32 * 20_000
    assert stored(s3, bucket) == {"in/log": content(20_000) * 30}


def test_a_file_that_was_appended_to_is_read_and_changed_as_a_whole(s3, bucket, root):
    s3.put_object(Bucket=bucket, Key="in/k", Body=content(MIB + 5))
    with open(root / "k", "r+b", buffering=0) as file:
        os.pwrite(file.fileno(), b"end", MIB + 7)
        os.fsync(file.fileno())
        assert (root / "k").read_bytes() == content(MIB + 5) + b"\0\0end"
        os.pwrite(file.fileno(), b"start", 0)
    assert stored(s3, bucket) == {"in/k": b"start" + content(MIB + 5)[5:] + b"\0\0end"}


def test_an_append_is_not_added_to_a_link_that_took_the_name(s3, bucket, root, other):
    s3.put_object(Bucket=bucket, Key="in/k", Body=b"one")
    with pytest.raises(OSError) as error, open(root / "k", "ab", buffering=0) as file:
        file.write(b"two")
        (other / "link").symlink_to("target")
        (other / "link").rename(other / "k")
    assert error.value.errno == errno.ESTALE and stored(s3, bucket) == {"in/k": b"target"}


def test_an_object_that_ends_like_a_lost_append_is_not_undone(s3, bucket, tmp_path):
    s3.put_object(Bucket=bucket, Key="in/k", Body=content(50_000))
    theirs = b"Z" * 50_000 + b"my line"

    def replace():
        s3.put_object(Bucket=bucket, Key="in/k", Body=theirs)

    with (
        losing_one_answer(b"x-amz-write-offset", replace) as proxy,
        mounted(bucket, tmp_path / "mount", UNDERPIN_ENDPOINT=proxy) as mount,
        open(mount / "k", "a+b", buffering=0) as first,
    ):
        first.write(b"my line")
        os.fsync(first.fileno())
        with open(mount / "k", "r+b", buffering=0) as second:
            second.write(b"!")
    assert stored(s3, bucket) == {"in/k": b"!" + theirs[1:]}


def test_an_open_file_survives_a_mode_that_converts_its_redundancy(s3, bucket, root):
    s3.put_object(Bucket=bucket, Key="in/k", Body=content(200_000))
    append(root / "k", b"one")
    tags = [{"Key": "underpin:redundancy", "Value": "1"}]
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": tags})
    with open(root / "k", "a+b", buffering=0) as file:
        os.fchmod(file.fileno(), 0o600)
        file.write(b"two")
    assert stored(s3, bucket) == {"in/k": content(200_000) + b"onetwo"}


def test_a_deleted_file_takes_writes(s3, bucket, root):
    s3.put_object(Bucket=bucket, Key="in/k", Body=content(10_000))
    with open(os.open(root / "k", os.O_WRONLY), "wb", buffering=0) as file:
        (root / "k").unlink()
        assert file.write(b"x") == 1 and os.pwrite(file.fileno(), b"four", 9_998) == 4
        assert os.fstat(file.fileno()).st_size == 10_002
        file.truncate(5)
        assert os.fstat(file.fileno()).st_size == 5
    assert stored(s3, bucket) == {}


@contextlib.contextmanager
def holding_back(marker):
    """A proxy that holds requests with `marker` back. It yields its address and two events."""
    is_held, may_pass = threading.Event(), threading.Event()

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(("127.0.0.1", self.server.server_address[1])) as node:
                while True:
                    source = select.select([self.request, node], [], [])[0][0]
                    if not (data := source.recv(MIB)):
                        return
                    if marker in data:
                        is_held.set()
                        may_pass.wait()
                    (self.request if source is node else node).sendall(data)

    class Proxy(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True

    ports = [int(os.environ[it].split(":")[1]) for it in ["UNDERPIN_ENDPOINT", "UNDERPIN_HTTP"]]
    with contextlib.ExitStack() as stack:
        for port in ports:
            proxy = stack.enter_context(Proxy(("127.0.0.2", port), Relay))
            threading.Thread(target=proxy.serve_forever, args=[0.05], daemon=True).start()
            stack.callback(proxy.shutdown)
        yield f"127.0.0.2:{ports[0]}", is_held, may_pass


def test_other_programs_go_on_during_an_upload(s3, bucket, tmp_path):
    with (
        holding_back(b"these bytes are slow") as (proxy, is_held, may_pass),
        mounted(bucket, tmp_path / "mount", UNDERPIN_ENDPOINT=proxy) as mount,
    ):
        slow = subprocess.Popen(["sh", "-c", "printf 'these bytes are slow' > slow"], cwd=mount)
        try:
            assert is_held.wait(60)
            script = "echo a > a; mv a b; flock b cat b; mkdir d; rm b; ls; stat -c %s slow"
            assert shell(script, mount).split() == ["a", "d", "slow", "20"]
            assert slow.poll() is None
        finally:
            may_pass.set()
        assert slow.wait() == 0
    assert stored(s3, bucket) == {"in/d/": b"", "in/slow": b"these bytes are slow"}


def test_writers_lose_nothing_while_their_directory_is_renamed(s3, bucket, root):
    (root / "0").mkdir()
    folder = os.open(root / "0", os.O_RDONLY)

    def write(name):
        for number in range(10):
            append(f"/proc/self/fd/{folder}/{name}", content(3_000, number))

    with ThreadPoolExecutor() as threads:
        writers = [threads.submit(write, name) for name in "abcd"]
        for number in range(8):
            (root / str(number)).rename(root / str(number + 1))
        assert [writer.result() for writer in writers] == [None] * 4
    os.close(folder)
    whole = b"".join(content(3_000, number) for number in range(10))
    assert stored(s3, bucket) == {"in/8/": b""} | {f"in/8/{name}": whole for name in "abcd"}
