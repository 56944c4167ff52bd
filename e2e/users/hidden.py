"""A user is told the same whether or not there are keys that it may not see.

    python hidden.py NODE

It sends every command, and walks over every kind of bucket, once before such keys are written and once
after.
"""

import sys
from typing import Any

from clients import Error, Node, Resp, Tree, basic
from commands import LASTING, seeds, table

BUCKETS = {
    "hashed": "SHARDS 2 COPIES 1",
    "ordered": "ORDERED COPIES 1",
    "leaderless": "COPIES 1",
}
# Their answers hold the time (versions and tokens are times), chance, or numbers about the connection or
# the process, so they differ between any two runs.
VARYING = """
    acl|genpass client|id client|info expiretime hrandfield memory|stats pexpiretime
    pttl time ttl underpin.get underpin.token underpin.trace|next underpin.trace|on underpin.watch
    zrandmember
""".split()
OWN_KEYS = sorted(f"app:{number}" for number in range(20))


def walk(conn: Resp, command: str, bucket: str) -> list[Any]:
    """All pages; in an ordered bucket cursors are drawn at random, and are left out."""
    conn.must(f"SELECT {bucket}")
    pages = [conn(command, 0, "MATCH", "app:*", "COUNT", 3)]
    while pages[-1][0] != "0":
        pages.append(conn(command, pages[-1][0], "MATCH", "app:*", "COUNT", 3))
    assert sorted(key for _, keys in pages for key in keys) == OWN_KEYS, (bucket, pages)
    assert len(pages) > 5, pages
    return [keys for _, keys in pages] if bucket == "ordered" else pages


def told(node: Node, admin: Resp, hidden: bool) -> dict[str, Any]:
    commands = [command for command in table(admin) if command.name not in LASTING]
    asked = [command.words("app:") for command in commands if command.name not in VARYING]
    asked += [command.words("hid:") for command in commands if command.has_keys]
    renew = ["SELECT 1", "FLUSHDB", "SELECT 0", "FLUSHDB", *seeds("app:")]
    renew += seeds("hid:") if hidden else []
    conn = Resp(node.resp, "app")
    admin.must(*renew)
    seen = {" ".join(words): answer for words, answer in zip(asked, conn.all(asked))}
    assert sum(not isinstance(answer, Error) for answer in seen.values()) > 150, "few were run"
    admin.must(*renew)
    seen["HTTP"] = node.ask("POST /v1/redis", basic("app"), asked).json()
    for bucket in ["2", *BUCKETS]:
        seen[f"SCAN in {bucket}"] = walk(conn, "SCAN", bucket)
        seen[f"KEYS in {bucket}"] = conn("KEYS", "app:*")
        seen[f"a range in {bucket}"] = conn("UNDERPIN.RANGE", "[app:", "(app;", "COUNT", 20)
    seen["locks"] = walk(Resp(node.resp, "locker"), "LOCK.SCAN", "0")
    seen["the tree"] = Tree(node.zookeeper, "app").get("/hid")
    seen["the tree by HTTP"] = node.ask("POST /v1/tree", basic("app"), {"get": "/hid"})
    return seen


def fill(admin: Resp, keys: list[str]) -> None:
    for bucket in [*BUCKETS, "2"]:
        admin.must(f"SELECT {bucket}", *(f"SET {key} 1" for key in keys))
    admin.must(*(f"LOCK.ACQUIRE {key} owner 600000" for key in keys))


def main(node: Node) -> None:
    admin = Resp(node.resp)
    admin.make_user("app", "~app:* %T~/app* +@all -@dangerous +keys +sort +sort_ro +restore")
    admin.make_user("locker", "%L~app:* %V~/ %V~/app* +@all")
    for name, options in BUCKETS.items():
        admin.make_bucket(name, options)
    fill(admin, OWN_KEYS)
    without = told(node, admin, False)

    watcher, writer = Tree(node.zookeeper, "locker"), Tree(node.zookeeper)
    assert watcher(106, "/", 1) == 0, "a watch of all that lies below"
    assert writer.create("/hid") == 0 and writer.create("/app") == 0
    assert watcher.get("/app") == 0 and watcher.events == ["/app"], watcher.events
    fill(admin, [f"{start}:{number}" for start in ("a", "hid") for number in range(30)])
    beside = told(node, admin, True)

    other = {what: (told, beside[what]) for what, told in without.items() if told != beside[what]}
    assert not other, str(other)[:4000]
    print(f"{len(without)} answers are the same")


main(Node.of(sys.argv[1]))
