"""Users by redis-py: passwords, rules, what a change does to those who are there.

    python listeners.py HOST PORT [HOST PORT of another node]
"""

import sys
import time

import redis


def fails(kind, work):
    try:
        seen = work()
    except kind:
        return
    raise AssertionError(f"saw {seen!r}, expected {kind.__name__}")


def main(host, port, other_host, other_port):
    admin = redis.Redis(host, port)
    admin.execute_command(
        "ACL", "SETUSER", "alice", "on", ">pw", "~app:*", "&news", "+@all", "-@dangerous"
    )
    alice = redis.Redis(host, port, username="alice", password="pw", protocol=3)
    assert alice.set("app:1", "v") and alice.get("app:1") == b"v"
    assert alice.acl_whoami() in ("alice", b"alice")
    fails(redis.exceptions.NoPermissionError, lambda: alice.get("other"))
    fails(redis.exceptions.NoPermissionError, lambda: alice.flushall())
    fails(redis.exceptions.NoPermissionError, lambda: alice.publish("other", "x"))
    assert list(alice.scan_iter("app:*")) == [b"app:1"]
    fails(redis.exceptions.NoPermissionError, lambda: alice.keys("*"))
    wrong = redis.Redis(host, port, username="alice", password="px")
    fails(redis.exceptions.AuthenticationError, wrong.ping)
    assert "alice" in admin.acl_users()
    assert b"pw" not in b" ".join(line.encode() for line in admin.acl_list()).split()
    assert any(entry["username"] in ("alice", b"alice") for entry in admin.acl_log())

    # What one password came to says nothing about the next on the same connection.
    admin.execute_command("ACL", "SETUSER", "bob", "on", ">first", "+@all")
    with redis.Redis(host, port, single_connection_client=True) as one:
        assert one.execute_command("AUTH", "bob", "first")
        fails(redis.exceptions.AuthenticationError, lambda: one.execute_command("AUTH", "bob", "x"))
        assert one.execute_command("AUTH", "alice", "pw")
    assert admin.acl_deluser("bob") == 1

    # Other nodes hear of it, and of the end.
    deadline = time.time() + 10
    while True:
        elsewhere = redis.Redis(other_host, other_port, username="alice", password="pw")
        try:
            assert elsewhere.get("app:1") == b"v"
            break
        except redis.exceptions.AuthenticationError:
            assert time.time() < deadline, "the other node never heard of alice"
    assert admin.acl_deluser("alice") == 1
    while True:
        try:
            alice.ping()
        except (redis.exceptions.ConnectionError, redis.exceptions.AuthenticationError):
            break
        assert time.time() < deadline + 10, "alice is still there"
    print("users by redis-py")


numbers = sys.argv[1:]
host, port = numbers[0], int(numbers[1])
other = (numbers[2], int(numbers[3])) if len(numbers) > 3 else (host, port)
main(host, port, *other)
