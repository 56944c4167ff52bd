import os
import signal
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import underpin
from underpin import Change, Gap, Leader, Message

PATIENCE = 120


def test_keys(client, name):
    assert client.get(name) is None
    assert client.compare_and_set(name, 0, "")
    entry = client.get_entry(name)
    assert entry.value == b""
    assert not client.compare_and_set(name, 0, "2")
    assert client.compare_and_set(name, entry.version, "é")
    assert client.get(name) == "é".encode()
    assert client.delete(name, "missing") == 1
    with pytest.raises(TypeError):
        client.put(name, 5)


def test_a_key_expires(client, name):
    with client.watch(name) as changes:
        client.put(name, "1", ttl=0.0001)
        assert [changes.next(PATIENCE).deleted for _ in range(2)] == [False, True]


def test_a_range_spans_pages(client, name):
    keys = [f"{name}{number:04}".encode() for number in range(1200)]
    client.transact(lambda transaction: [transaction.put(key, key) for key in keys])
    assert [entry.value for entry in client.range(name)] == keys
    assert [entry.key for entry in client.range(start=keys[5], end=keys[7])] == keys[5:7]


def test_a_transaction_runs_again_after_a_conflict(client, name):
    seen = []

    def double(transaction):
        seen.append(transaction.get(name))
        if len(seen) == 1:
            client.put(name, "21")
        transaction.put(name, str(2 * int(seen[-1] or 0)))
        return transaction.get(name)

    assert client.transact(double) == client.get(name) == b"42"
    assert seen == [None, b"21"]


def test_an_exception_counts_only_if_the_reads_were_current(client, name):
    def work(transaction):
        value = transaction.get(name)
        transaction.put(name + "other", "written")
        if value is None:
            client.put(name, "1")
        raise ValueError(value)

    with pytest.raises(ValueError, match="b'1'"):
        client.transact(work)
    assert client.get(name + "other") is None


def test_a_watch_times_out_and_ends_when_it_is_closed(client, name):
    with client.watch(name, prefix=True) as changes:
        with pytest.raises(TimeoutError):
            changes.next(0.01)
        client.put(name + "a", "1")
        assert next(changes) == Change(f"{name}a".encode(), b"1", deleted=False)
        threading.Timer(0.05, changes.close).start()
        assert list(changes) == []


def test_a_lock_excludes_others_unless_it_is_shared(client, name):
    with client.lock(name, lease=600) as lock:
        first = lock.fence
        with pytest.raises(underpin.NotAcquired), client.lock(name, wait=0.05):
            pass
    shared = [client.lock(name, lease=600, shared=True, wait=0) for _ in range(2)]
    with shared[0], shared[1]:
        assert first < shared[0].fence < shared[1].fence
    assert not lock.held


def test_a_lock_renews_itself(client, name):
    """On a stalled machine the lease can end. Then the test tries again with a longer one."""
    for lease in (1, 4, 16):
        lock = client.lock(name, lease=lease)
        assert lock.acquire()
        time.sleep(1.5 * lease)
        held = lock.held
        if lock.release() and held:
            return
    pytest.fail("no lock outlived its first lease")


def test_an_election(client, name):
    election = client.election(name)
    with election.observe() as leaders, ThreadPoolExecutor(1) as pool:
        assert leaders.next(PATIENCE) is None
        successor = election.campaign("b", lease=600)
        with election.campaign("a", lease=600) as leadership:
            assert leaders.next(PATIENCE) == election.leader() == Leader("a", leadership.fence)
            waiting = pool.submit(successor.acquire)
            client.put(name, "a", guard=leadership)
        assert waiting.result()
        assert next(filter(None, leaders)) == Leader("b", successor.fence)
        assert successor.release()


def test_remote_objects(client, name):
    counter, table, queue = client.counter(name), client.map(name + "m"), client.queue(name + "q")
    assert (counter.get(), counter.add(), counter.add(-3), counter.get()) == (0, 1, -2, -2)
    table.update({str(number): "v" for number in range(700)})
    table.put("0", "")
    assert (table.get("0"), table.get("x"), table.delete("1", "x")) == (b"", None, 1)
    assert len(dict(table.items())) == table.size() == 699
    table.clear()
    assert table.size() == 0
    assert queue.pop(wait=0.05) is None
    with ThreadPoolExecutor(3) as pool:
        waiting = [pool.submit(queue.pop, PATIENCE) for _ in range(3)]
        queue.push("a", "b", "c", "d")
        assert sorted(it.result() for it in waiting) == [b"a", b"b", b"c"]
    assert (queue.size(), queue.pop()) == (1, b"d")


def test_ids_and_functions(client, name):
    assert len({client.next_id(), *client.next_ids(100)}) == 101
    library = client.deploy_library("""#!lua name=sdk
    redis.register_function('echo', function(keys, args) return {keys, args, 7} end)
    redis.register_function('fail', function() return redis.error_reply('SOLDOUT no shoes') end)""")
    assert {it.name: sorted(it.functions) for it in client.libraries()}["sdk"] == ["echo", "fail"]
    assert client.call("echo", ["k"], ["a", b"b"]) == [[b"k"], [b"a", b"b"], 7]
    with pytest.raises(underpin.FunctionError, match="SOLDOUT no shoes"):
        client.call("fail")
    assert client.delete_library(library)
    with pytest.raises(underpin.NotFound):
        client.call("echo")


def test_a_token_carries_a_write_to_another_node(endpoints, name):
    first, _, last = endpoints.split(",")
    writer, reader = (
        underpin.Client(it, consistency="session", timeout=120) for it in (first, last)
    )
    for number in range(20):
        writer.put(name, str(number))
        reader.follow(writer.token)
        assert int(reader.get(name)) == number


def test_a_write_that_reached_no_node_is_not_done(name):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        client = underpin.Client(f"127.0.0.1:{closed.getsockname()[1]}", timeout=2)
        with pytest.raises(underpin.Unavailable, match=r"127\.0\.0\.1"):
            client.put(name, "1")


def test_failover_keeps_writes_watches_subscriptions_and_locks(client, name):
    counter = client.counter(name)

    def add(_):
        value = counter.add()
        if value == 30:
            os.kill(int(os.environ["UNDERPIN_LEADER_PID"]), signal.SIGKILL)
        return value

    with (
        client.lock(name, lease=600) as lock,
        client.watch(name) as changes,
        client.subscribe(name) as messages,
        ThreadPoolExecutor(6) as pool,
    ):
        assert sorted(pool.map(add, range(60))) == [*range(1, 61)]
        assert [int(changes.next(PATIENCE).value) for _ in range(60)] == [*range(1, 61)]
        assert messages.next(PATIENCE) == Gap()
        client.publish(name, "hello")
        assert messages.next(PATIENCE) == Message(name, b"hello", None)
        client.put(name, "guarded", guard=lock)
