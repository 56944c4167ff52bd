"""Every listener, operation and role: what the rules allow is let through, and all else is refused.

    python matrix.py NODE PORT-OF-A-REDIS

Each request is made with a name that most roles have and with one that few have. `roles.py` says what is
expected.
"""

import sys
from collections import Counter
from collections.abc import Iterator
from typing import Any

from categories import Expected
from clients import FOR_ANYONE, NO_AUTH, Error, Node, Resp, Tree, Words, basic, is_error, jute
from commands import LASTING, Command, table
from roles import ALL, ROLES, Role, allowed

seen: Counter[tuple[str, bool]] = Counter()
wrong: list[str] = []


def expect(way: str, role: str, request: Any, expected: bool, passed: bool) -> None:
    seen[way, expected] += 1
    if passed != expected:
        wrong.append(f"{way}: {role} is {'allowed' if passed else 'refused'} {request}")


def passes(answer: Any) -> bool:
    assert not is_error(answer, "NOAUTH"), answer
    return not is_error(answer, "NOPERM") and not is_error(answer, "ERR The user executing")


def scripted(words: Words) -> Words:
    return ["EVAL", "return redis.pcall(unpack(ARGV))", 0, *words]


def answers(node: Node, role: str, asked: list[list[str]]) -> Iterator[tuple[str, list[Any]]]:
    """What the same commands are answered, in each way that they can be sent."""
    conn = Resp(node.resp, role)
    yield "RESP", conn.all(asked)
    queued = conn.all([part for words in asked for part in (["MULTI"], words, ["DISCARD"])])
    yield "MULTI", queued[1::3]
    yield "ONCE", conn.all([["UNDERPIN.ONCE", 1, 1, *words] for words in asked])
    yield "FENCED", conn.all([["LOCK.FENCED", "fence", 1, *words] for words in asked])
    yield "script", conn.all([scripted(words) for words in asked])
    told = node.ask("POST /v1/redis", basic(role), asked).json()
    yield "/v1/redis", [Error(one["error"]) if "error" in one else one["answer"] for one in told]


def redis_commands(node: Node, role: Role, start: str, commands: list[Command], redis: Resp) -> None:
    asked, expected = [], []
    for command in commands:
        words, may = command.words(start), allowed(role, command, start, redis)
        if command.name in LASTING:
            expect("RESP", role.name, words, may, passes(Resp(node.resp, role.name)(*words)))
        else:
            asked.append(words)
            expected.append(may)
    for way, told in answers(node, role.name, asked):
        for words, may, answer in zip(asked, expected, told, strict=True):
            # Over HTTP these two are headers, which every user has.
            may |= way == "/v1/redis" and words[0] in ("underpin.consistency", "underpin.token")
            no_script_may = ("ERR Unknown Redis command", "ERR This Redis command is not allowed")
            if not any(is_error(answer, text) for text in no_script_may):
                expect(way, role.name, words, may, passes(answer))


def tree_requests(node: Node, role: Role, start: str) -> None:
    conn, path, end = Tree(node.zookeeper, role.name), f"/{start}node", jute(-1, True, -1)
    made = jute(path, "data", FOR_ANYONE)
    reads = {
        "exists": (3, path, True),
        "getData": (4, path, True),
        "getACL": (6, path),
        "getChildren": (8, path, True),
        "getChildren2": (12, path, True),
        "check in multi": (14, 13, False, -1, path, -1, end),
        "multiRead": (22, 4, False, -1, path, False, end),
        "getAllChildrenNumber": (104, path),
        "addWatch": (106, path, 1),
    }
    writes = {
        "create": (1, made, 0),
        "create, sequential": (1, made, 2),
        "create2": (15, made, 0),
        "createContainer": (19, made, 4),
        "createTTL": (21, made, 5, 0, 60_000),
        "setData": (5, path, "data", -1),
        "setACL": (7, path, FOR_ANYONE, -1),
        "setData in multi": (14, 5, False, -1, path, "data", -1, end),
        "delete": (2, path, -1),
    }
    for requests, verbs, may in [
        (reads, ["get"], role.runs("@read") and start in role.views),
        (writes, ["create", "set", "delete"], role.runs("@write") and start in role.edits),
    ]:
        for name, request in requests.items():
            code = conn(*request)
            assert code in (0, NO_AUTH, -101, -110), f"{name}: {code}"
            expect("ZooKeeper", role.name, f"{name} {path}", may, code != NO_AUTH)
        for verb in verbs:
            http(node, role, may, "POST /v1/tree", {verb: path})


def http(node: Node, role: Role, may: bool, request: str, body: Any = None) -> None:
    page = node.ask(request, basic(role.name), body)
    assert page.status in (200, 201, 204, 403, 404), f"{role.name}, {request}: {page}"
    assert str(NO_AUTH) not in page.text or "tree" not in request, page
    expect("HTTP", role.name, f"{request} {body}", may, page.status != 403)


def http_routes(node: Node, role: Role, start: str) -> None:
    reads = role.runs("@read") and start in role.reads
    writes = role.runs("@write") and start in role.writes and start in role.reads
    for route in ("/v1/ids", "/api/segment/get", "/api/snowflake/get"):
        http(node, role, role.runs("@write") and start in role.ids, f"GET {route}/{start}ids")
    for query in (f"key={start}k", f"prefix={start}"):
        http(node, role, reads, f"GET /v1/watch?{query}")
        http(node, role, reads or role.name == "elsewhere", f"GET /v1/watch?{query}&bucket=3")
    http(node, role, writes, f"PUT /v1/k2v/carts/{start}?sort_key=a", "value")
    http(node, role, reads, f"GET /v1/k2v/carts/{start}?sort_key=a")
    http(node, role, writes, "POST /v1/k2v/carts", [{"pk": start, "sk": "b", "ct": None, "v": "eA=="}])
    for route in ("/v1/status", "/v1/buckets", "/v1/buckets/carts"):
        http(node, role, role.runs("@admin"), f"GET {route}")
    http(node, role, role.runs("@admin") and role.name != "elsewhere", "PUT /v1/buckets/new", {})
    http(node, role, role.name == "admin", "DELETE /v1/buckets/new")


def corners(node: Node, theirs: int) -> None:
    """Requests in which a second name, an option or the bucket decides."""
    for role, bucket, may, line in [
        ("app", 0, False, "MGET app:a hid:a"),
        ("app", 0, False, "RENAME app:a hid:a"),
        ("app", 0, True, "SORT app:a STORE app:b"),
        ("app", 0, False, "SORT app:a STORE hid:a BY store app:b"),
        ("app", 0, True, "XREADGROUP GROUP streams c STREAMS app:a >"),
        ("app", 0, False, "UNDERPIN.GUARD app: hid:"),
        ("app", 0, False, "UNDERPIN.GUARD app"),
        ("app", 0, True, "CLIENT TRACKING ON BCAST PREFIX app:"),
        ("app", 0, False, "CLIENT TRACKING ON BCAST"),
        ("app", "theirs", True, "UNDERPIN.RANGE [app: (app;"),
        ("app", "theirs", False, "UNDERPIN.RANGE [app: [app;"),
        ("app", "theirs", False, "UNDERPIN.RANGE [app: + MATCH app:*"),
        ("app", "theirs", False, "UNDERPIN.RANGE - [app:z"),
        ("elsewhere", 3, True, "SET a 1"),
        ("elsewhere", 3, True, "FLUSHDB"),
        ("elsewhere", 3, False, "FLUSHALL"),
        ("elsewhere", 3, False, "MOVE a 0"),
        ("elsewhere", 3, False, "COPY a b DB 0"),
        ("elsewhere", 3, False, "EVAL redis.call('SELECT',0)return(redis.pcall('GET','a')) 0"),
        ("elsewhere", 0, True, "EVAL redis.call('SELECT',3)return(redis.pcall('GET','a')) 0"),
        ("elsewhere", "theirs", True, "EVAL return(redis.pcall('GET','a')) 1 a"),
        ("elsewhere", theirs, True, "SET a 1"),
        ("elsewhere", "carts", False, "GET a"),
    ]:
        selected, answer = Resp(node.resp, role).all([["SELECT", bucket], line.split()])
        assert selected == "OK", selected
        expect("RESP", role, f"{line} in {bucket}", may, passes(answer))
    lines = ["SELECT 3", "MULTI", "SELECT 0", "GET a", "EXEC"]
    executed = Resp(node.resp, "elsewhere").all([line.split() for line in lines])[-1]
    expect("MULTI", "elsewhere", lines, False, passes(executed[1]))


def main(node: Node, redis: Resp) -> None:
    server = Resp(node.resp)
    commands = table(server, Expected(redis))
    server.make_bucket("carts", "COPIES 1")
    theirs = server.make_bucket("theirs", "ORDERED COPIES 1")
    server.must(*(f"ID.CREATE {start}ids RANGES" for start in ALL))
    for role in ROLES:
        role.make(server, redis)
        for start in ALL:
            redis_commands(node, role, start, commands, redis)
            tree_requests(node, role, start)
            http_routes(node, role, start)
    corners(node, theirs)
    print(f"{len(commands)} commands, {len(ROLES)} roles")
    for way in dict.fromkeys(way for way, _ in seen):
        print(f"{way}: {seen[way, True]} allowed, {seen[way, False]} refused")
        assert seen[way, True] and seen[way, False], way
    assert not wrong, f"{len(wrong)} are not as expected:\n" + "\n".join(wrong[:100])


main(Node.of(sys.argv[1]), Resp(int(sys.argv[2])))
