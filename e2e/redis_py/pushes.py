"""Invalidations, keyspace notifications and CLIENT UNBLOCK. Redis passes the same checks.

    python pushes.py PORT PORT

The client under test is at the first port, and the writer at the second.
"""

import sys
import time
from collections.abc import Callable
from typing import Any

import redis

HOST, PATIENCE = "127.0.0.1", 60
port, other_port = map(int, sys.argv[1:])
near: Any = redis.Redis(HOST, port, decode_responses=True)
writer: Any = redis.Redis(HOST, other_port, decode_responses=True)


def until(what: str, look: Callable[[], Any]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not look():
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.02)


class Client:
    """One RESP3 connection, whose replies and invalidations are read in their order."""

    def __init__(self, *tracking: str) -> None:
        self.conn: Any = redis.Connection(
            host=HOST, port=port, protocol=3, decode_responses=True, socket_timeout=PATIENCE
        )
        self.id = self.call("CLIENT", "ID")
        self.conn._parser.set_invalidation_push_handler(lambda message: message)
        if tracking:
            reply = self.call("CLIENT", "TRACKING", *tracking)
            # With BCAST, an earlier write may reach this node just before it replies.
            while reply[0] == "invalidate":
                reply = self.read()
            assert reply == "OK", reply

    def read(self) -> Any:
        return self.conn.read_response(push_request=True)

    def call(self, *words: Any) -> Any:
        self.conn.send_command(*words)
        return self.read()

    def block(self, *words: str) -> None:
        self.conn.send_command(*words)
        command = words[0].lower()
        until(command, lambda: near.client_list(client_id=[str(self.id)])[0]["cmd"] == command)


def a_blocking_read_is_tracked() -> None:
    client = Client("ON")
    writer.xadd("stream", {"a": "1"}, id="1-1")
    reply = client.call("XREAD", "BLOCK", 0, "STREAMS", "stream", "0")
    while reply == ["invalidate", ["stream"]]:
        reply = client.read()
    assert "stream" in reply, reply
    writer.xadd("stream", {"a": "2"}, id="2-1")
    assert client.read() == ["invalidate", ["stream"]]


def invalidations_pass_a_blocked_read(*tracking: str) -> None:
    writer.xadd("old", {"a": "1"}, id="1-1")
    client = Client(*tracking)
    client.conn.send_command("GET", "key")
    client.conn.send_command("XLEN", "old")
    while client.read() != 1:
        pass
    client.block("XREAD", "BLOCK", "0", "STREAMS", "old", "5-0")
    writer.delete("old")
    writer.set("key", "new")
    missing = {"old", "key"}
    while missing:
        kind, keys = client.read()
        assert kind == "invalidate"
        missing -= set(keys)
    assert near.client_unblock(client.id)


def undeclared_keys_are_invalidated() -> None:
    # Redis 7.0 tracks only the keys that a script declares.
    for command in [] if near.info()["redis_version"].startswith("7.0") else ["EVAL", "EVAL_RO"]:
        client = Client("ON")
        assert client.call(command, "return redis.call('GET', ARGV[1])", 0, command) is None
        writer.set(command, "new")
        assert client.read() == ["invalidate", [command]]
    client = Client("ON")
    assert client.call("EVAL", "return redis.call('GET', KEYS[1])", 1, "declared") is None
    assert client.call("PING") == "PONG", "an unchanged key that was declared stays cached"


def large_requests_send_every_event() -> None:
    near.config_set("notify-keyspace-events", "EA")
    subscriber, keys = near.pubsub(), [f"many:{number}" for number in range(5_000)]
    subscriber.subscribe("__keyevent@0__:set", "__keyevent@0__:del")
    assert subscriber.get_message(timeout=PATIENCE) and subscriber.get_message(timeout=PATIENCE)
    writer.mset(dict.fromkeys(keys, "1"))
    writer.delete(*keys)
    assert [subscriber.get_message(timeout=PATIENCE)["data"] for _ in keys * 2] == keys * 2


def a_key_that_is_rewritten_after_its_expiry_has_expired_once() -> None:
    near.config_set("notify-keyspace-events", "KA")
    subscriber = near.pubsub()
    subscriber.subscribe("__keyspace@0__:lease")
    assert subscriber.get_message(timeout=PATIENCE)
    for words, event in [
        ("SET lease 2", "set"),
        ("SET lease 2 NX", "set"),
        ("MSET lease 2 lease 3", "set"),
        ("INCR lease", "incrby"),
        ("RPUSH lease 2", "rpush"),
    ]:
        writer.set("lease", 1, px=20)
        while writer.exists("lease"):
            pass
        writer.execute_command(*words.split())
        writer.delete("lease")
        heard: list[str] = []
        while heard[-1:] != ["del"]:
            heard.append(subscriber.get_message(timeout=PATIENCE)["data"])
        assert heard[:4] == ["set", "expire", "expired", event], (words, heard)
        assert heard.count("expired") == 1, (words, heard)


def a_key_that_had_several_expiry_times_expires_once() -> None:
    subscriber = near.pubsub()
    subscriber.subscribe("__keyspace@0__:renewed")
    assert subscriber.get_message(timeout=PATIENCE)
    for milliseconds in [100, 101, 102]:
        writer.set("renewed", 1, px=milliseconds)
    heard: list[str] = []
    while heard.count("set") < 3 or heard[-1] != "expired":
        heard.append(subscriber.get_message(timeout=PATIENCE)["data"])
    writer.rpush("renewed", 1)
    assert subscriber.get_message(timeout=PATIENCE)["data"] == "rpush"


def a_script_that_writes_after_its_limit_keeps_nothing() -> None:
    if "underpin_version" not in near.info("server"):
        return
    writer.set("wide", "a" * 1_000_000)
    script = "redis.call('SET', 'kept', 1) for _ = 1, 70 do redis.pcall('GET', 'wide') end"
    try:
        raise AssertionError(writer.eval(script + " redis.pcall('DEL', 'other')", 0))
    except redis.ResponseError:
        assert not writer.exists("kept")
    writer.eval(script, 0)
    assert writer.exists("kept")


def blocked_clients_are_unblocked() -> None:
    client = Client()
    assert not near.client_unblock(client.id)
    for words in ["BLPOP jobs 0", "BZPOPMIN jobs 0", "XREAD BLOCK 0 STREAMS jobs $"]:
        client.block(*words.split())
        assert near.client_unblock(client.id)
        assert client.read() is None, words
        assert client.call("PING") == "PONG"
        client.block(*words.split())
        assert near.client_unblock(client.id, error=True)
        try:
            raise AssertionError(client.read())
        except redis.ResponseError as error:
            assert str(error).startswith("UNBLOCKED"), error
        assert client.call("PING") == "PONG"
    assert writer.rpush("jobs", "one") == 1 and writer.lpop("jobs") == "one"


a_blocking_read_is_tracked()
invalidations_pass_a_blocked_read("ON")
invalidations_pass_a_blocked_read("ON", "BCAST")
undeclared_keys_are_invalidated()
large_requests_send_every_event()
a_key_that_is_rewritten_after_its_expiry_has_expired_once()
a_key_that_had_several_expiry_times_expires_once()
a_script_that_writes_after_its_limit_keeps_nothing()
blocked_clients_are_unblocked()
