"""TLS on all three listeners, by redis-py, Python's HTTPS and kazoo.

    python tls.py NODE FIRST-OF-THREE-PORTS

The node asks for clients' certificates, and takes their names for users.
"""

import http.client
import json
import logging
import os
import resource
import select
import shutil
import socket
import ssl
import sys
from collections.abc import Callable
from pathlib import Path

import redis
from clients import HOST, NO_AUTH, PATIENCE, Node, Resp, Tree, jute, until
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError

node = Node.of(sys.argv[1])
RESP, HTTP, TREE = PORTS = [int(sys.argv[2]) + listener for listener in range(3)]
CA, ALICE, SERVER = "certs/ca.pem", "certs/alice", "certs/localhost"
# An address of this machine that is not the node's own.
ELSEWHERE = "127.0.0.7"
FIRST_WORDS = {RESP: b"PING\r\n", HTTP: b"GET / HTTP/1.0\r\n\r\n", TREE: b"ruok"}
# Clients that a listener lets shake hands at a time.
LOBBY = 256


def certify() -> None:
    for folder, name in [("certs", "alice"), ("certs", "nobody"), ("foreign", "alice")]:
        node.run(node.binary, "cert", "create", name, "localhost", "--directory", folder)
    node.run(node.binary, "cert", "create", "misnamed")
    Path("names").write_text("subjectAltName=DNS:localhost\n")
    for name, days in [("expired", -1), ("openssl", 1)]:
        key = f"-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key"
        node.run(*f"openssl req {key} -subj /O=team/CN=alice -out asked".split())
        by = f"-CA {CA} -CAkey certs/ca.key -days {days}"
        node.run(*f"openssl x509 -req -in asked -extfile names {by} -out {name}.pem".split())


def context(own: str | None) -> ssl.SSLContext:
    made = ssl.create_default_context(cafile=CA)
    if own:
        made.load_cert_chain(f"{own}.pem", f"{own}.key")
    return made


def connect(port: int, using: ssl.SSLContext) -> ssl.SSLSocket:
    plain = socket.create_connection((HOST, port), PATIENCE, (ELSEWHERE, 0))
    return using.wrap_socket(plain, server_hostname="localhost")


def alert(port: int, own: str | None) -> str:
    """Why either side refuses a connection; nothing if it is answered."""
    try:
        with connect(port, context(own)) as conn:
            if own == ALICE:
                conn.sendall(FIRST_WORDS[port])
            assert conn.recv(1)
    except ssl.SSLError as error:
        return str(error)
    return ""


def fails(kind: type[Exception], work: Callable[[], object]) -> bool:
    try:
        work()
    except kind:
        return True
    return False


def by_redis_py(own: str) -> redis.Redis:
    files = {"ssl_ca_certs": CA, "ssl_certfile": f"{own}.pem", "ssl_keyfile": f"{own}.key"}
    return redis.Redis(HOST, RESP, ssl=True, ssl_check_hostname=True, **files)


def by_https(own: str, *words: str) -> tuple[int, str]:
    conn = http.client.HTTPSConnection(HOST, HTTP, context=context(own), source_address=(ELSEWHERE, 0))
    conn.request("POST", "/v1/redis", json.dumps(words), {"Content-Type": "application/json"})
    answer = conn.getresponse()
    return answer.status, answer.read().decode()


def by_kazoo(own: str) -> KazooClient:
    files = {"ca": CA, "certfile": f"{own}.pem", "keyfile": f"{own}.key"}
    client = KazooClient(f"{HOST}:{TREE}", use_ssl=True, **files)
    client.start(PATIENCE)
    return client


def certificates_are_users() -> None:
    alice, large = by_redis_py(ALICE), os.urandom(1 << 20)
    assert alice.set("app", large) and alice.get("app") == large
    assert fails(redis.exceptions.NoPermissionError, lambda: alice.get("other"))
    assert fails(redis.AuthenticationError, lambda: alice.auth("anything", "default"))
    alice.execute_command("RESET")
    assert alice.acl_whoami() == by_redis_py("openssl").acl_whoami() == "alice"
    assert by_https(ALICE, "ACL", "WHOAMI") == (200, '{"answer":"alice"}\n')
    tree, nobody = by_kazoo(ALICE), by_kazoo("certs/nobody")
    assert tree.create("/app") and fails(NoAuthError, lambda: tree.create("/other"))

    assert fails(NoAuthError, lambda: nobody.get("/app"))
    assert fails(redis.AuthenticationError, by_redis_py("certs/nobody").ping)
    assert by_https("certs/nobody", "PING")[0] == 401
    tree.stop()
    nobody.stop()


def bad_clients_are_refused() -> None:
    for port in PORTS:
        assert "CERTIFICATE_REQUIRED" in alert(port, None)
        assert "CERTIFICATE_EXPIRED" in alert(port, "expired")
        assert "ALERT" in alert(port, "foreign/alice")
        with socket.create_connection((HOST, port), PATIENCE) as plain:
            plain.sendall(FIRST_WORDS[port])
            told = plain.recv(1000)
            assert told == b"" if port == TREE else b"this port speaks TLS" in told, told


class SecureTree(Tree):
    def open(self, port: int) -> socket.socket:
        return connect(port, context(ALICE))


def clients_keep_their_addresses() -> None:
    tree = SecureTree(TREE)
    for address, code in ((HOST, NO_AUTH), (ELSEWHERE, 0)):
        assert tree(1, f"/app/{address}", "", jute(1, 31, "ip", address), 0) == 0
        assert tree.get(f"/app/{address}") == code
    assert by_https(ALICE, "DEL", "app:http")[0] == 200
    with connect(RESP, context(ALICE)) as conn:
        conn.sendall(b"DEL app:resp\r\n")
        assert conn.recv(100) == b":0\r\n"
        ends = f":{RESP:04X} 0700007F:{conn.getsockname()[1]:04X} 01 00000000:00000000 02:"
        until("the keepalive timer", lambda: ends in Path("/proc/net/tcp").read_text())
    for about in ("app:resp", "app:http", f"/app/{HOST}"):
        assert node.noted(about=[about], user="alice")["client"].startswith(f"{ELSEWHERE}:")


def resident_kib() -> int:
    return int(Path(f"/proc/{node.process}/status").read_text().split("VmRSS:")[1].split()[0])


def is_open(conn: socket.socket) -> bool:
    looker = select.poll()
    looker.register(conn, select.POLLIN)
    return not looker.poll(0)


def a_flood_keeps_nobody_out() -> list[socket.socket]:
    """Half of it is silent, and half stops in the middle of the longest record that there is."""
    before, flood = resident_kib(), []
    for number in range(3 * LOBBY * len(PORTS)):
        flood.append(socket.create_connection((HOST, PORTS[number % 3]), PATIENCE))
        if number % 2:
            flood[-1].sendall(b"\x16\x03\x01\x40\x00" + bytes(16_000))
    assert [alert(port, ALICE) for port in PORTS] == ["", "", ""]
    held, grown = sum(map(is_open, flood)), resident_kib() - before
    print(f"{held} of {len(flood)} stalled handshakes are held, in {grown} KiB")
    assert 0 < held <= LOBBY * len(PORTS), "good clients did not have to wait until all were over"
    assert grown < 64 << 10
    return flood


def serve_with(name: str) -> None:
    for end in ("key", "pem"):
        shutil.copyfile(f"{name}.{end}", "next")
        os.replace("next", f"{SERVER}.{end}")


def new_files_are_taken_up() -> None:
    """Clients refuse each bad certificate of the server, which shows that it is the one in use."""
    stays = connect(RESP, context(ALICE))
    Path(f"{SERVER}.pem").write_text("no certificate")
    until("a warning", lambda: "certificates stay in use" in Path("log").read_text())
    assert not alert(RESP, ALICE)
    for name, why in [
        ("expired", "has expired"),
        ("foreign/alice", "unable to get local issuer"),
        ("certs/misnamed", "Hostname mismatch"),
    ]:
        serve_with(name)
        until(why, lambda: all(why in alert(port, ALICE) for port in PORTS))
    node.run(node.binary, "cert", "create", "localhost")
    until("the renewed one", lambda: not any(alert(port, ALICE) for port in PORTS))
    stays.sendall(b"PING\r\n")
    assert stays.recv(100) == b"+PONG\r\n"


def main() -> None:
    os.chdir(node.home)
    logging.getLogger("kazoo").setLevel(logging.ERROR)
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    certify()
    Resp(node.resp).must("ACL SETUSER alice on ~app* %T~/app* +@all")
    until("alice", lambda: "alice" in Resp(node.resp)("ACL", "USERS"))
    certificates_are_users()
    bad_clients_are_refused()
    clients_keep_their_addresses()
    flood = a_flood_keeps_nobody_out()
    new_files_are_taken_up()
    until("the end of all slow handshakes", lambda: not any(map(is_open, flood)))


main()
