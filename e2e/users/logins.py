"""Who comes in by which protocol, and what the audit log says of it.

    python logins.py NODE optional|exposed|required|configured|opened

The stages are lives of one node, in this order.
"""

import http.client
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from clients import AUTH_FAILED, HOST, NO_AUTH, Node, Resp, Tree, basic, is_error, password, until

IDS = "GET /v1/ids/default"
DATA = [
    ("POST /v1/redis", ["SET", "mark", "1"]),
    ("POST /v1/tree", {"create": "/mark"}),
    ("PUT /v1/k2v/carts/mark?sort_key=a", "1"),
    ("PUT /v1/buckets/mark", {}),
    ("GET /v1/watch?key=mark", None),
    ("GET /v1/status", None),
]


def bearer(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"}


def who(node: Node, headers: dict[str, str]) -> str:
    return node.ask("POST /v1/redis", headers, ["ACL", "WHOAMI"]).json()["answer"]


def stays_outside(node: Node, headers: dict[str, str]) -> None:
    for request, body in DATA:
        page = node.ask(request, headers, body)
        assert page.status == 401, f"{request} with {headers}: {page}"
    root = Resp(node.resp, "root")
    assert root("EXISTS", "mark") == 0 and root("SELECT", "mark") != "OK"
    assert Tree(node.zookeeper, "root").get("/mark") == -101, "there is no such node"


def one_proof_is_for_one_user(node: Node) -> None:
    own, conn = ["AUTH", "alice", password("alice")], Resp(node.resp, "alice")
    assert is_error(conn("HELLO", 2, *own, "AUTH", "root", "x"), "WRONGPASS")
    executed = conn.all([["MULTI"], ["AUTH", "root", "x"], ["ACL", "WHOAMI"], own, ["EXEC"]])[-1]
    assert is_error(executed[0], "WRONGPASS") and executed[1] == "alice", executed


def tokens(node: Node, root: Resp) -> None:
    token = node.run(node.binary, "user", "token", "alice", "--endpoint", f"{HOST}:{node.resp}")
    assert who(node, bearer(token)) == who(node, basic("alice")) == "alice"
    root.must(f"ACL SETUSER alice <{token.removeprefix('alice:')}")
    assert node.ask(IDS, bearer(token)).status == 401


def audited(node: Node) -> None:
    conn, tree = Resp(node.resp, "alice"), Tree(node.zookeeper, "alice")
    for name, allowed in (("app", True), ("other", False)):
        conn("SET", name, "a-value")
        tree.create(f"/{name}")
        node.ask("POST /v1/redis?db=3", basic("alice"), ["DEL", name])
        node.ask("POST /v1/tree", basic("alice"), {"set": f"/{name}", "data": "a-value"})
        node.ask(f"GET /v1/ids/{name}", basic("alice"))
        for protocol, command, bucket, about in [
            ("resp", "set", "0", name),
            ("zookeeper", "create", None, f"/{name}"),
            ("http", "del", "3", name),
            ("http", "setData", None, "/app") if allowed else ("http", "underpin.tree", "0", "/other"),
            ("http", "id.next", "0", name),
        ]:
            line = node.noted(door=protocol, command=command, bucket=bucket, about=[about])
            assert (line["user"], line["allowed"]) == ("alice", allowed), line
    for protocol in ("resp", "http", "zookeeper"):
        node.noted(door=protocol, command="auth", user="root", allowed=False)
        node.noted(door=protocol, command="auth", user="alice", allowed=True)
    assert "a-value" not in node.audit() and password("") not in node.audit()


def a_deleted_user_hears_no_more(node: Node, root: Resp) -> None:
    tree, conn = Tree(node.zookeeper, "alice"), http.client.HTTPConnection(HOST, node.http, timeout=60)
    after = root("UNDERPIN.WATCH", "KEY", "app")[0]
    headers = {"Accept": "text/event-stream", **basic("alice")}
    conn.request("GET", f"/v1/watch?key=app&after={after}", headers=headers)
    events = conn.getresponse()
    root.must("SET app early")
    until("an event", lambda: b"early" in events.readline())
    for line in ("ACL DELUSER alice", "ACL USERS", "SET app late"):
        root.must(line)
    assert b"late" not in events.read()
    tree.socket.settimeout(20)  # Less than its session would last.
    assert tree.frame() == b""


def optional(node: Node) -> None:
    """On loopback, where `default` needs no password."""
    root, stranger = Resp(node.resp), Tree(node.zookeeper)
    assert stranger.digest("default:x") == 0 and stranger.create("/before") == 0
    until("ids without users", lambda: node.ask(IDS, {}).status == 200)
    root.make_user("root", "~* &* +@all")
    root.make_user("alice", "~app* %I~app %T~/app* +@all -@admin")
    root.make_bucket("carts", "COPIES 1")
    assert who(node, {}) == who(node, {"Underpin-Certified": "root"}) == "default"
    assert stranger.digest("no-user:x") == 0 and stranger.get("/before") == 0
    assert node.ask("POST /v1/redis?db=none", {}, ["SET", "mark", "1"]).status == 400
    stays_outside(node, basic("root", "wrong"))
    assert Tree(node.zookeeper).digest("root:wrong") == AUTH_FAILED
    one_proof_is_for_one_user(node)
    tokens(node, root)
    audited(node)

    root.must("ACL SETUSER default >closed")
    assert who(node, bearer("closed")) == "default"
    stays_outside(node, {})
    assert stranger.get("/before") == NO_AUTH and node.ask(IDS, {}).status == 401
    root.must("ACL SETUSER default nopass")

    a_deleted_user_hears_no_more(node, root)


def exposed(node: Node) -> None:
    """Other machines reach HTTP, and `default` still has no password."""
    assert node.ask("POST /v1/redis", basic("default", "anything"), DATA[0][1]).status == 401
    stays_outside(node, {})
    assert node.ask("GET /v1/status", bearer("anything")).status == 401
    assert who(node, basic("root")) == "root"
    for request in ("GET /metrics", IDS):
        assert node.ask(request, {}).status == 401, request
        until(request, lambda request=request: node.ask(request, basic("root")).status == 200)


def required(node: Node) -> None:
    """They reach all protocols, and users alone guard these."""
    conn = Resp(node.resp)
    assert is_error(conn("GET", "app"), "NOAUTH")
    assert is_error(conn("AUTH", "default", "anything"), "WRONGPASS")
    assert Tree(node.zookeeper).get("/before") == NO_AUTH
    assert Tree(node.zookeeper).digest("default:anything") == AUTH_FAILED
    assert node.ask(IDS, {}).status == 401
    for word in (b"dump", b"wchc", b"wchp", b"cons"):
        with socket.create_connection((HOST, node.zookeeper)) as asking:
            asking.sendall(word)
            assert b"needs a login" in asking.makefile("rb").read(), word
    stays_outside(node, {})


def configured(node: Node) -> None:
    """The configuration has a password, which every protocol asks for."""
    assert is_error(Resp(node.resp)("GET", "app"), "NOAUTH")
    tree = Tree(node.zookeeper)
    assert tree.get("/before") == NO_AUTH
    assert tree.digest("default:sesame") == 0 and tree.get("/before") == 0
    until("ids", lambda: node.ask(IDS, bearer("sesame")).status == 200)
    assert node.ask(IDS, {}).status == node.ask("GET /metrics", {}).status == 401
    assert node.ask("POST /v1/tree", bearer("sesame"), {"get": "/before"}).json()["data"] == "data"
    stays_outside(node, {})

    # Under another name, the cluster's password waits behind the wrong guesses at it.
    def status(name: str, secret: str) -> int:
        return node.ask("POST /v1/redis", basic(name, secret), ["PING"]).status

    def delayed() -> int:
        lines = node.ask("GET /metrics", basic("root")).text.splitlines()
        return next(int(it.split()[-1]) for it in lines if it.startswith("underpin_delayed_logins"))

    before, began = delayed(), time.monotonic()
    with ThreadPoolExecutor(30) as pool:
        guesses = [pool.submit(status, "any", f"guess-{number}") for number in range(30)]
        until("the queue", lambda: delayed() >= before + 15 or all(it.done() for it in guesses))
        is_long = delayed() >= before + 15
        assert status("any", "sesame") == 200
        # Ten failures are free, and each further one takes 100 ms.
        assert not is_long or time.monotonic() - began >= 1.4
        assert {guess.result() for guess in guesses} == {401}


def opened(node: Node) -> None:
    """The same password, and the settings that open the tree, IDs and metrics to anyone."""
    assert is_error(Resp(node.resp)("GET", "app"), "NOAUTH")
    assert Tree(node.zookeeper).get("/before") == 0
    until("ids", lambda: node.ask(IDS, {}).status == 200)
    assert node.ask("GET /metrics", {}).status == 200
    stays_outside(node, {})


STAGES = {stage.__name__: stage for stage in (optional, exposed, required, configured, opened)}
STAGES[sys.argv[2]](Node.of(sys.argv[1]))
