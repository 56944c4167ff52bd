"""Rights that must not be gained, and what ends when a right is revoked, on three nodes.

    python rights.py NODE NODE NODE

The administrator is at the first node and the user at the second.
"""

import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import redis
from clients import FOR_ANYONE, HOST, PATIENCE, Node, Resp, Tree, basic, is_error, password, until

EVERYTHING = "~app:* &news:* +@all -@admin"


def connect(node: Node, user: str, rules: str) -> Resp:
    """Gives a user these rules, and connects once its node knows them."""
    admin.make_user(user, rules)
    wait_for_rules(node, user)
    return Resp(node.resp, user)


def wait_for_rules(node: Node, user: str) -> None:
    wanted, there = admin("ACL", "GETUSER", user), Resp(node.resp)
    until("the rules at the other node", lambda: there("ACL", "GETUSER", user) == wanted)


def change(node: Node, user: str, rules: str) -> None:
    admin.must(f"ACL SETUSER {user} {rules}")
    wait_for_rules(node, user)


def send(conn: Resp, node: Node, line: str) -> None:
    """Sends a command that waits, and returns once the node has taken it."""
    client, there = conn("CLIENT", "ID"), Resp(node.resp)
    conn.socket.sendall(line.encode() + b"\r\n")
    until(line, lambda: "cmd=client|id" not in there("CLIENT", "LIST", "ID", client))


def is_closed(conn: Resp) -> bool:
    """Whether the connection ends without another byte."""
    try:
        return conn.file.read(1) == b""
    except ConnectionResetError:
        return True


def writers_are_no_administrators(node: Node) -> None:
    conn = connect(node, "app", "~app:* +@read +@write")
    for line in ["ACL SETUSER app ~* +@all", "ACL DELUSER app", "UNDERPIN.USERS", "ID.SKIP a 9"]:
        assert is_error(conn(*line.split()), "NOPERM"), line
        told = node.ask("POST /v1/redis", basic("app"), [line.split()]).json()
        assert told[0]["error"].startswith("NOPERM"), (line, told)
    assert conn("SET", "app:a", "1") == "OK" and conn("GET", "app:a") == "1"


def subscriptions_end(node: Node) -> None:
    for line in ["SUBSCRIBE news:a", "PSUBSCRIBE news:*", "SSUBSCRIBE news:a"]:
        conn = connect(node, "app", EVERYTHING)
        conn(*line.split())
        change(node, "app", "resetchannels")
        admin.must("PUBLISH news:a secret", "SPUBLISH news:a secret")
        assert is_closed(conn), line


def what_is_still_allowed_goes_on(node: Node) -> None:
    blocked = connect(node, "app", f"~other:* &sport {EVERYTHING}")
    send(blocked, node, "BLPOP app:jobs 0")
    client = redis.Redis(HOST, node.resp, username="app", password=password("app"))
    subscriber: Any = client.pubsub()  # type: ignore[no-untyped-call]
    subscriber.subscribe("news:a", "sport")
    subscriber.unsubscribe("sport")
    for _ in range(3):
        assert subscriber.get_message(timeout=PATIENCE)
    change(node, "app", "resetchannels &news:a resetkeys ~app:*")
    admin.must("PUBLISH news:a hello", "RPUSH app:jobs one")
    assert subscriber.get_message(timeout=PATIENCE)["data"] == b"hello"
    assert blocked.read() == ["app:jobs", "one"]


def blocked_commands_end(node: Node) -> None:
    for line, rules in [
        ("BLPOP app:queue 0", "resetkeys"),
        ("BLPOP app:queue 0", "-@blocking"),
        ("BLPOP app:queue 0", "%B~5"),
        ("XREAD BLOCK 0 STREAMS app:stream $", "resetkeys"),
        ("UNDERPIN.WATCH PREFIX app: WAIT 3600000", "resetkeys"),
        ("LOCK.ACQUIRE app:lock me 1000 WAIT 3600000", "resetkeys"),
    ]:
        admin.must("LOCK.ACQUIRE app:lock admin 3600000")
        conn = connect(node, "app", f"%L~app:lock {EVERYTHING}")
        send(conn, node, line)
        change(node, "app", rules)
        assert is_error(conn.read(), "NOPERM"), (line, rules)
        assert conn("PING") == "PONG"
    # Through the same node, so that it comes after the cancellations.
    assert Resp(node.resp).all([["RPUSH", "app:queue", "a"], ["LLEN", "app:queue"]]) == [1, 1]


def monitors_caches_and_transactions_end(node: Node) -> None:
    monitor = connect(node, "ops", "~* +monitor")
    assert monitor("MONITOR") == "OK"
    admin.must("ACL SETUSER ops -monitor")
    monitor.file.read()  # It returns when the connection is closed.
    cache, watcher = connect(node, "app", f"~mine {EVERYTHING}"), Resp(node.resp, "app")
    cache.must("CLIENT TRACKING ON BCAST PREFIX app:")
    watcher.must("WATCH app:a")
    change(node, "app", "resetkeys ~mine")
    assert is_closed(cache)
    assert watcher.all([["MULTI"], ["SET", "mine", "1"], ["EXEC"]])[-1] is None


def http_watches_end(node: Node) -> None:
    connect(node, "app", EVERYTHING)
    version = node.ask("GET /v1/watch?prefix=app:", basic("app")).json()["version"]
    with ThreadPoolExecutor() as pool:
        request = f"GET /v1/watch?prefix=app:&after={version}&wait=240"
        page = pool.submit(node.ask, request, basic("app"))
        change(node, "app", "resetkeys")
        admin.must("SET app:a secret")
        assert page.result().status == 403, page.result()


def sessions_have_owners(node: Node, other: Node) -> None:
    session = connect(node, "app", EVERYTHING)("UNDERPIN.SESSION", "OPEN", 600_000)
    once: list[str | int] = ["UNDERPIN.ONCE", session, 1, "INCR", "app:n"]
    wait_for_rules(other, "app")
    owner, stranger = Resp(other.resp, "app"), connect(node, "eve", EVERYTHING)
    assert owner(*once) == 1
    assert is_error(stranger(*once), "NOSESSION")
    assert is_error(stranger("UNDERPIN.SESSION", "CLOSE", session), "NOSESSION")
    assert owner(*once) == 1
    assert owner("UNDERPIN.SESSION", "CLOSE", session) == "OK"
    assert is_error(owner(*once), "NOSESSION")
    assert is_error(owner("UNDERPIN.SESSION", "OPEN", 1), "ERR")


def word(node: Node, asked: str) -> str:
    with socket.create_connection((HOST, node.zookeeper), PATIENCE) as conn:
        conn.sendall(asked.encode())
        return conn.makefile().read()


def words_show_only_readable_paths(node: Node) -> None:
    connect(node, "root", "~* +@all")
    tree = Tree(node.zookeeper, "root")
    for path in ["/open", "/secret"]:
        assert tree(1, path, "data", FOR_ANYONE, 1) == 0 and tree(4, path, True) == 0
    assert "/secret" in word(node, "dump") and "/secret" in word(node, "wchp")
    change(node, "default", "resetkeys %V~/open")
    for asked in ["dump", "wchc", "wchp"]:
        assert "/open" in word(node, asked) and "/secret" not in word(node, asked), asked
        assert "/secret" not in node.ask(f"GET /commands/{asked}", {}).text, asked
    admin.must("ACL SETUSER default off")
    until("the refusal", lambda: "needs a login" in word(node, "dump"))
    for asked in ["wchc", "wchp", "cons", "crst", "srst"]:
        assert "needs a login" in word(node, asked), asked
    assert word(node, "ruok") == "imok" and "Clients:" not in word(node, "stat")


first, second, third = map(Node.of, sys.argv[1:])
admin = Resp(first.resp)
writers_are_no_administrators(second)
subscriptions_end(second)
what_is_still_allowed_goes_on(second)
blocked_commands_end(second)
monitors_caches_and_transactions_end(second)
http_watches_end(second)
sessions_have_owners(second, third)
words_show_only_readable_paths(second)
