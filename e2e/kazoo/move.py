"""A tree that moves from one ZooKeeper to another.

    python move.py fill HOST:PORT     fills it, says so, and stays until a line comes
    python move.py check HOST:PORT,…  looks whether all of it has come

The first thing that goes wrong ends it.
"""

import sys

from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.security import make_acl, make_digest_acl

LIMITS = b"count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=50"
READERS = [make_acl("world", "anyone", read=True)]
BIG = b"x" * 900_000

client = KazooClient(hosts=sys.argv[2])
client.start(timeout=20)


def numbers(path, count, gone):
    client.create(path)
    for _ in range(count):
        client.create(f"{path}/e-", sequence=True)
    for number in range(gone):
        client.delete(f"{path}/e-{number:010}")


def fill():
    numbers("/queue", 9, 6)
    numbers("/drained", 5, 5)
    client.create("/public")
    client.create("/public/news", b"read me")
    client.create("/public/news/today", b"too")
    client.set_acls("/public/news", READERS)
    client.set_acls("/public", READERS)
    client.create("/hers", b"", acl=[make_digest_acl("ann", "sesame", all=True)])
    client.create("/none", None)
    client.create("/empty", b"")
    client.create("/big", BIG)
    client.create("/big/below", b"")
    client.create("/here", ephemeral=True)
    client.ensure_path("/zookeeper/quota/queue")
    client.create("/zookeeper/quota/queue/zookeeper_limits", LIMITS)
    client.create("/zookeeper/quota/queue/zookeeper_stats", b"count=4,bytes=0")
    client.set("/", b"top")
    client.set_acls("/", READERS)
    print("filled", flush=True)
    sys.stdin.readline()


def check():
    created = [client.create("/queue/e-", sequence=True) for _ in range(4)]
    assert created == [f"/queue/e-{number:010}" for number in range(9, 13)], created
    assert client.create("/drained/e-", sequence=True) == "/drained/e-0000000005"
    assert client.get("/public/news/today")[0] == b"too"
    for path in ["/public", "/public/news"]:
        assert client.get_acls(path)[0] == READERS, path
        try:
            client.create(f"{path}/more")
            raise AssertionError(f"anybody creates nodes below {path}")
        except NoAuthError:
            pass
    try:
        client.get("/hers")
        raise AssertionError("anybody reads what is hers")
    except NoAuthError:
        pass
    assert (client.get("/none")[0], client.get("/empty")[0]) == (None, b"")
    assert client.get("/zookeeper/quota/queue/zookeeper_limits")[0] == LIMITS
    assert client.get("/zookeeper/quota/queue/zookeeper_stats")[0] == b"count=8,bytes=0"
    assert client.get_acls("/")[0] != READERS, "what is missing can still be made"
    assert not client.exists("/here")
    assert bool(client.exists("/big")) == (len(sys.argv) > 3), "the big one"
    print("moved")


{"fill": fill, "check": check}[sys.argv[1]]()
client.stop()
