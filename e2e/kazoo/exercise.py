"""Every recipe of an unmodified kazoo.

    python exercise.py HOST:PORT,HOST:PORT,…

Says what was done; the first thing that goes wrong ends it. Uses paths below /kazoo.
"""

import os
import sys
import threading
import time

from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError, NoNodeError, RolledBackError
from kazoo.recipe.cache import TreeCache
from kazoo.security import make_digest_acl

HOSTS = sys.argv[1]


def client():
    one = KazooClient(hosts=HOSTS, timeout=4.0)
    one.start(timeout=20)
    return one


def until(what, ask, seconds=20):
    """Replicas, sessions and watches take their time."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if ask():
            return
        time.sleep(0.02)
    raise AssertionError(f"{what}: not within {seconds} s")


def side_by_side(*works):
    threads = [threading.Thread(target=work) for work in works]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(30)
        assert not thread.is_alive(), "somebody waits for ever"


def nodes(a, b):
    a.ensure_path("/kazoo/x")
    b.sync("/")
    assert b.exists("/kazoo/x")
    change = a.transaction()
    change.create("/kazoo/t1", b"1")
    change.set_data("/kazoo/x", b"2")
    change.check("/kazoo/x", 1)
    assert change.commit()[0] == "/kazoo/t1"
    change = a.transaction()
    change.create("/kazoo/t2", b"1")
    change.delete("/nowhere")
    failed = change.commit()
    assert [type(one) for one in failed] == [RolledBackError, NoNodeError], failed
    assert not a.exists("/kazoo/t2")


def watches(a, b):
    data, children = [], []
    b.DataWatch("/kazoo/x", lambda value, stat: data.append(value))
    b.ChildrenWatch("/kazoo", lambda names: children.append(names))
    a.set("/kazoo/x", b"3")
    a.create("/kazoo/k")
    until("the watches", lambda: data[-1] == b"3" and "k" in children[-1])


def locks(a, b):
    held, most = [], []

    def use(number):
        one = client()
        with one.Lock("/kazoo/lock", str(number)):
            held.append(number)
            most.append(len(held))
            time.sleep(0.01)
            held.remove(number)
        one.stop()

    side_by_side(*[lambda number=number: use(number) for number in range(10)])
    assert most == [1] * 10, most

    readers = [one.ReadLock("/kazoo/readers") for one in (a, b)]
    assert all(lock.acquire(timeout=10) for lock in readers)
    writer = a.WriteLock("/kazoo/readers")
    assert not writer.acquire(blocking=False)
    for lock in readers:
        lock.release()
    assert writer.acquire(timeout=10)
    writer.release()

    leases = [one.Semaphore("/kazoo/leases", max_leases=2) for one in (a, b, a)]
    assert leases[0].acquire(timeout=10) and leases[1].acquire(timeout=10)
    assert not leases[2].acquire(blocking=False)
    leases[0].release()
    assert leases[2].acquire(timeout=10)


def elections(a, b):
    led = []
    side_by_side(*[
        lambda one=one, name=name: one.Election("/kazoo/chair", name).run(led.append, name)
        for one, name in ((a, "a"), (b, "b"))
    ])
    assert sorted(led) == ["a", "b"], led


def barriers(a, b):
    barrier = a.Barrier("/kazoo/barrier")
    barrier.create()
    threading.Timer(0.2, barrier.remove).start()
    b.sync("/")
    assert b.Barrier("/kazoo/barrier").wait(20)

    def meet(one):
        both = one.DoubleBarrier("/kazoo/meeting", 2)
        both.enter()
        both.leave()

    side_by_side(lambda: meet(a), lambda: meet(b))


def queues(a, b):
    for number in range(5):
        a.Queue("/kazoo/queue").put(b"%d" % number)
    b.sync("/")
    assert [b.Queue("/kazoo/queue").get() for _ in range(5)] == [b"%d" % n for n in range(5)]
    careful = a.LockingQueue("/kazoo/careful")
    careful.put(b"x")
    assert careful.get(20) == b"x"
    assert careful.consume()


def counters(a, b):
    def count(one):
        counter = one.Counter("/kazoo/counter")
        for _ in range(20):
            counter += 1

    side_by_side(lambda: count(a), lambda: count(b))
    a.sync("/")
    assert a.Counter("/kazoo/counter").value == 40


def parties_and_caches(a, b):
    party = a.Party("/kazoo/party", "a")
    party.join()
    b.sync("/")
    assert list(b.Party("/kazoo/party", "b")) == ["a"]
    party.leave()
    cache = TreeCache(b, "/kazoo")
    cache.start()
    a.set("/kazoo/x", b"9")
    a.create("/kazoo/x/y")
    until("the cache", lambda: cache.get_data("/kazoo/x") and cache.get_data("/kazoo/x").data == b"9")
    until("its children", lambda: "y" in (cache.get_children("/kazoo/x") or []))
    cache.close()


def access(a, b):
    a.add_auth("digest", "ann:secret")
    a.create("/kazoo/hers", b"s", acl=[make_digest_acl("ann", "secret", all=True)])
    b.sync("/")
    try:
        b.get("/kazoo/hers")
        raise AssertionError("anybody may read what is hers")
    except NoAuthError:
        pass
    b.add_auth("digest", "ann:secret")
    assert b.get("/kazoo/hers")[0] == b"s"


def sessions(a, b):
    session = a.client_id[0]
    a.create("/kazoo/mine", ephemeral=True)
    a._connection._socket.shutdown(2)  # As if the network had failed.
    assert a.retry(a.exists, "/kazoo/mine") and a.client_id[0] == session
    began = time.monotonic()
    if os.fork() == 0:
        client().create("/kazoo/dead", ephemeral=True)
        os._exit(0)
    os.wait()
    b.sync("/")
    assert b.exists("/kazoo/dead")
    until("the end of a session", lambda: not b.exists("/kazoo/dead"))
    assert time.monotonic() - began > 3, "a session ended before its time"


def main():
    a, b = client(), client()
    for work in (nodes, watches, locks, elections, barriers, queues, counters,
                 parties_and_caches, access, sessions):
        work(a, b)
        print(work.__name__, flush=True)
    a.stop()
    b.stop()


main()
