"""`flock` and `fcntl` locks, within one mount and between two."""

import contextlib
import errno
import fcntl
import os
import signal
import sqlite3
import struct
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from test_mount import mount_process, mounted, stored


@pytest.fixture
def mounts(bucket, tmp_path):
    with mounted(bucket, tmp_path / "a") as a, mounted(bucket, tmp_path / "b") as b:
        yield a, b


def together(paths, script, interpreter=sys.executable):
    programs = [subprocess.Popen([interpreter, "-c", script], cwd=path) for path in paths]
    assert [program.wait() for program in programs] == [0] * len(paths)


def gets(file, mode):
    with contextlib.suppress(BlockingIOError):
        fcntl.flock(file, mode | fcntl.LOCK_NB)
        return True
    return False


def test_a_lock_file_guards_another_file(s3, bucket, mounts):
    s3.put_object(Bucket=bucket, Key="in/count", Body=b"0\n")
    script = """set -e; for i in 1 2 3 4; do
        flock lock sh -ec 'v=$(cat count); echo $((v + 1)) > new; mv new count'
        (flock 9; v=$(cat count); echo $((v + 1)) > count) 9> lock
    done"""
    together(mounts * 2, script, "sh")
    assert stored(s3, bucket) == {"in/count": b"32\n", "in/lock": b""}


def test_files_that_stay_open_are_stored_and_read_again(s3, bucket, mounts):
    for name in ["count", "log"]:
        s3.put_object(Bucket=bucket, Key=f"in/{name}", Body=b"")
    script = """if True:
        import fcntl, glob, os, time
        count, log = os.open("count", os.O_RDWR), os.open("log", os.O_RDWR | os.O_APPEND)
        # No lock guards `open`, which can fail while another mount keeps replacing the file.
        os.mkdir(f"../opened-{os.getpid()}")
        deadline = time.monotonic() + 300
        while len(glob.glob("../opened-*")) < 4:
            assert time.monotonic() < deadline, "another program has not opened its files"
            time.sleep(0.01)
        for _ in range(5):
            fcntl.lockf(count, fcntl.LOCK_EX)
            number = int(os.pread(count, 9, 0) or 0)
            assert os.pread(log, 99, 0) == bytes(range(number))
            os.pwrite(count, b"%d" % (number + 1), 0)
            os.write(log, bytes([number]))
            fcntl.lockf(count, fcntl.LOCK_UN)
    """
    together(mounts * 2, script)
    assert stored(s3, bucket) == {"in/count": b"20", "in/log": bytes(range(20))}


def test_a_lock_shows_what_was_deleted_and_resized_at_once(mounts):
    a, b = mounts
    (a / "folder").mkdir()
    for name in ["lock", "gone", "grown"]:
        (a / name).touch()
    with open(a / "lock") as lock:
        assert all((a / name).exists() for name in ["folder", "gone", "grown"])
        together([b], "rmdir folder && rm gone && echo 1 > grown", "sh")
        fcntl.flock(lock, fcntl.LOCK_SH)
        assert not (a / "folder").exists() and not (a / "gone").exists()
        assert (a / "grown").stat().st_size == 2


def test_sqlite_on_two_mounts(mounts):
    with contextlib.closing(sqlite3.connect(mounts[0] / "db")) as db:
        db.executescript("CREATE TABLE t (n); INSERT INTO t VALUES (0)")
        script = """if True:
            import sqlite3
            db = sqlite3.connect("db", timeout=300, isolation_level=None)
            for _ in range(4):
                db.execute("UPDATE t SET n = n + 1")
        """
        together([*mounts, mounts[0]], script)
        assert db.execute("SELECT n FROM t").fetchall() == [(12,)]


def test_ranges_and_deadlocks_within_a_mount(mounts):
    def lock(file, command, kind, start, length):
        answer = fcntl.fcntl(file, command, struct.pack("hhqqi4x", kind, 0, start, length, 0))
        return struct.unpack("hhqqi4x", answer)

    def wait_and_give_up(file, start):
        try:
            lock(file, fcntl.F_OFD_SETLKW, fcntl.F_WRLCK, start, 1)
        except OSError as error:
            lock(file, fcntl.F_OFD_SETLK, fcntl.F_UNLCK, 0, 0)
            return error.errno
        return 0

    with open(mounts[0] / "f", "w+") as one, open(mounts[0] / "f", "r+") as two:
        lock(one, fcntl.F_OFD_SETLK, fcntl.F_WRLCK, 0, 30)
        lock(one, fcntl.F_OFD_SETLK, fcntl.F_UNLCK, 10, 10)
        lock(two, fcntl.F_OFD_SETLK, fcntl.F_WRLCK, 10, 10)
        assert lock(two, fcntl.F_OFD_GETLK, fcntl.F_RDLCK, 15, 0)[:4] == (fcntl.F_WRLCK, 0, 20, 10)
        with pytest.raises(BlockingIOError):
            lock(two, fcntl.F_OFD_SETLK, fcntl.F_RDLCK, 9, 1)
        with ThreadPoolExecutor() as threads:
            assert sorted(threads.map(wait_and_give_up, [one, two], [10, 0])) == [0, errno.EDEADLK]


def test_readers_share_a_lock_that_follows_its_file(bucket, mounts, tmp_path):
    a, b = mounts
    (a / "old").touch()
    with mounted(bucket, tmp_path / "c", "--read-only") as c, open(a / "old") as one:
        assert gets(one, fcntl.LOCK_SH)
        (a / "old").rename(a / "new")
        with open(b / "new") as two, open(c / "new") as three:
            assert not gets(two, fcntl.LOCK_EX) and gets(three, fcntl.LOCK_SH)
            fcntl.flock(one, fcntl.LOCK_UN)
            assert not gets(two, fcntl.LOCK_EX) and gets(three, fcntl.LOCK_EX)


@pytest.mark.parametrize("place", [0, 1])
def test_a_waiting_program_takes_signals_and_blocks_nobody(mounts, place):
    with open(mounts[0] / "lock", "w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        command = ["flock", mounts[place] / "lock", "true"]
        waiter = subprocess.Popen(command)
        assert subprocess.run(["flock", "-w", "0.3", *command[1:]], check=False).returncode == 1
        (mounts[place] / "other").write_text("served")
        waiter.kill()
        assert waiter.wait() == -signal.SIGKILL


def test_a_mount_that_stalls_loses_its_locks_and_its_writes(s3, bucket, mounts, tmp_path):
    with mount_process(bucket, tmp_path / "c", "--lock-lease", "3") as process:
        path = tmp_path / "c"
        held = os.open(path / "data", os.O_CREAT | os.O_RDWR)
        fcntl.flock(held, fcntl.LOCK_EX)
        os.write(held, b"late")
        with open(mounts[0] / "data") as other:
            process.send_signal(signal.SIGSTOP)
            fcntl.flock(other, fcntl.LOCK_EX)
            process.send_signal(signal.SIGCONT)
        for change in [lambda: os.fsync(held), (path / "new").touch, lambda: os.close(held)]:
            with pytest.raises(OSError) as raised:
                change()
            assert raised.value.errno == errno.EIO
        os.listdir(path)  # It follows the end of the lock.
        (path / "after").touch()
    assert stored(s3, bucket) == {"in/after": b"", "in/data": b""}
    assert [it.read_bytes() for it in tmp_path.glob("underpin-conflict-*")] == [b"late"]


def test_a_lock_does_not_splice_two_objects_in_a_file_that_is_being_read(s3, bucket, mounts):
    s3.put_object(Bucket=bucket, Key="in/list", Body=b"old1old2")
    with open(mounts[0] / "list", "rb", buffering=0) as reader:
        assert reader.read(4) == b"old1"
        s3.put_object(Bucket=bucket, Key="in/list", Body=b"new1new2")
        with open(mounts[0] / "unrelated", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
        with contextlib.suppress(OSError):
            assert reader.read(4) == b"old2"


def test_deleting_a_lock_file_stores_what_its_holder_has_written(s3, bucket, mounts):
    s3.put_object(Bucket=bucket, Key="in/data", Body=b"0")
    with open(mounts[0] / "data", "r+b", buffering=0) as data, open(mounts[0] / "l", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        data.write(b"1")
        os.unlink(mounts[0] / "l")
        assert stored(s3, bucket) == {"in/data": b"1"}
