"""A session of the web page ends on all nodes, and its running requests end with it."""

import contextlib
import http.client
import json
import struct
import time

from cluster import HOST, PATIENCE, ask, connect, is_open, until
from test_logins import begin


def send(cluster, session, request, body=None, accept="*/*"):
    connection = http.client.HTTPConnection(HOST, cluster.ports["http"], PATIENCE)
    headers = session | {"Accept": accept, "Content-Type": "application/json"}
    connection.request(*request.split(), body, headers)
    return connection


def watch(cluster, session):
    """A stream of events that has begun."""
    stream = send(cluster, session, "GET /v1/watch?key=k", accept="text/event-stream").getresponse()
    assert stream.status == 200 and stream.readline().startswith(b"id: ")
    return stream


def assert_ends_without_data(stream):
    with stream, contextlib.suppress(http.client.IncompleteRead):
        deadline = time.monotonic() + PATIENCE
        while line := stream.readline():
            assert not line.startswith(b"data:") and time.monotonic() < deadline, line


def open_tree(cluster, session):
    """A connection that has been upgraded to ZooKeeper's protocol, and has a session there."""
    stream = connect(cluster.ports["http"])
    headers = session | {"Host": HOST, "Connection": "upgrade", "Upgrade": "zookeeper"}
    headers |= {"Content-Type": "application/json", "Content-Length": 2}
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    stream.sendall(f"POST /v1/tree/session HTTP/1.1\r\n{lines}\r\n{{}}".encode())
    assert b" 101 " in stream.recv(1000)
    stream.sendall(struct.pack(">iiqiqi16s", 44, 0, 0, 40_000, 0, 16, b""))
    assert stream.recv(1000)
    return stream


def answers_a_ping(tree):
    with contextlib.suppress(ConnectionError):
        tree.sendall(struct.pack(">iii", 8, -2, 11))
        return tree.recv(1000)


def test_running_requests_end_with_their_session(make):
    cluster = make().start()
    cluster.add_user("ann", "~*", "+@all")
    session, _ = begin(cluster, "ann", "secret-of-ann")
    stream = watch(cluster, session)
    version = json.loads(ask(cluster.ports["http"], "GET /v1/watch?key=k", session)[1])["version"]
    poll = send(cluster, session, f"GET /v1/watch?key=k&after={version}&wait=200")
    blocked = send(cluster, session, "POST /v1/redis", '["BLPOP", "list", "0"]')
    tree = open_tree(cluster, session)
    assert answers_a_ping(tree)
    cluster.succeed("user", "set", "ann", "resetpass", ">another")
    until("the end", lambda: ask(cluster.ports["http"], "GET /v1/session", session)[0] == 401)
    cluster.succeed("kv", "set", "k", "after the new password")
    assert_ends_without_data(stream)
    assert [it.getresponse().status for it in [poll, blocked]] == [401, 401]
    until("the end of the upgraded connection", lambda: not answers_a_ping(tree))

    # A request that changes its own user's password is still answered.
    session, _ = begin(cluster, "ann", "another")
    change = ["ACL", "SETUSER", "ann", "resetpass", ">third"]
    assert ask(cluster.ports["http"], "POST /v1/redis", session, change)[0] == 200

    cluster.restart(0, "auth.session_s=2")

    def begin_watching():
        """On a slow machine, a session can expire before its stream has begun."""
        with contextlib.suppress(AssertionError):
            return watch(cluster, begin(cluster, "ann", "third")[0])

    assert_ends_without_data(until("a stream", begin_watching))


def test_a_logout_holds_on_all_nodes_and_after_restarts(make):
    cluster = make(nodes=3).start()
    cluster.add_user("ann", "~*", "+@all")
    (ended, _), (other, _) = (begin(cluster, "ann", "secret-of-ann") for _ in range(2))

    def status(session, node):
        return ask(cluster.ports["http"] + node, "GET /v1/session", session)[0]

    stream = watch(cluster, ended)
    cluster.stop(2)
    logout = ask(cluster.ports["http"] + 1, "DELETE /v1/session", ended)
    assert logout[0] == 200
    assert status(ended, 1) == 401
    assert_ends_without_data(stream)
    cluster.start(nodes=[2])
    until("the other session", lambda: status(other, 2) == 200)
    # The write can fail with the node that was killed, and is then repeated in the background.
    if not json.loads(logout[1])["stored"]:
        until("the late logout", lambda: status(ended, 2) == 401)
    assert [(status(ended, it), status(other, it)) for it in range(3)] == [(401, 200)] * 3


def test_an_operator_logs_in_and_out_without_a_quorum(make):
    cluster = make(nodes=3).start()
    cluster.add_user("ann", "~*", "+@all")
    (ended, _), (other, _) = (begin(cluster, "ann", "secret-of-ann") for _ in range(2))

    def ask_node(node, method, session):
        return ask(cluster.ports["http"] + node, f"{method} /v1/session", session)

    assert ask_node(0, "DELETE", ended)[0] == 200
    # A node that starts afterwards can know it only from the stored row.
    cluster.restart(2)
    until("the stored logout", lambda: ask_node(2, "GET", other)[0] == 200)
    until("the stored logout", lambda: ask_node(2, "GET", ended)[0] == 401)
    cluster.close()
    cluster.launch(0)
    until("the node", lambda: is_open(cluster.ports["http"]))
    assert ask_node(0, "GET", ended)[0] != 200
    alone, _ = begin(cluster, "ann", "secret-of-ann")
    assert ask_node(0, "GET", alone)[0] == 200
    assert json.loads(ask_node(0, "DELETE", alone)[1]) == {"stored": False}
    assert ask_node(0, "GET", alone)[0] == 401
    cluster.start(nodes=[1])
    until("the other session", lambda: ask_node(1, "GET", other)[0] == 200)
    assert ask_node(1, "GET", ended)[0] == 401
    until("the late logout", lambda: ask_node(1, "GET", alone)[0] == 401)
