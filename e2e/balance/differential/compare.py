"""Sends the same requests through Underpin, nginx and HAProxy, and compares what arrives.

    compare.py UNDERPIN FOLDER FIRST_PORT PAGE [CASE...]

It uses 40 ports. A case differs if, in anything that the server or the client receives, Underpin
agrees with neither peer. The cases that differ must be exactly those that PAGE explains.
"""

import hashlib
import itertools
import re
import socket
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import proxies
from cases import ALL, Case, Version
from ends import PATIENCE_SECONDS, Server, ask
from proxies import Listener
from wire import Message

PROXIES = ["underpin", "nginx", "haproxy"]
VERSIONS: list[Version] = ["1.1", "2"]
# Framing and connection management are each hop's own business. The peers send the last two only
# if they are told to.
IGNORED = {"connection", "content-length", "keep-alive", "transfer-encoding", "date", "server"}
IGNORED |= {":scheme", "x-forwarded-host", "x-forwarded-proto"}
# In these cases a proxy races with a closing connection, so they do not always differ.
RACES = {"download-cut", "early-refusal"}

Facts = dict[str, str]


def facts(side: str, message: Message) -> Facts:
    found = {"complete": str(message.is_complete), "interim": " ".join(message.interim)}
    if message.is_complete:
        digest = hashlib.sha256(message.body).hexdigest()[:8]
        found |= {"body": f"{len(message.body)} bytes, {digest}", "trailers": str(message.trailers)}
    for name, _ in message.headers:
        # A list means the same in one line as in several, but cookies do not.
        lines = [value for known, value in message.headers if known == name]
        value = ("\n" if "cookie" in name else ", ").join(lines)
        if name not in IGNORED:
            found["host" if name == ":authority" else name] = value
    return {f"{side} {name}": value for name, value in found.items()}


def observe(case: Case, port: int, version: Version, server: Server) -> Facts:
    server.reply, server.received = case.reply, []
    response = ask(port, version, case)
    status = response.get(":status")
    # Each proxy words its own errors in its own way.
    is_proxys = not response.get("x-origin") and status != "200"
    found = {"client :status": status} if is_proxys else facts("client", response)
    found["server requests"] = str(len(server.received))
    return found | (facts("server", server.received[0]) if server.received else {})


def differences(ours: Facts, nginx: Facts, haproxy: Facts) -> list[str]:
    if ours["client :status"] not in (nginx["client :status"], haproxy["client :status"]):
        return ["status: " + " | ".join(it["client :status"] for it in (ours, nginx, haproxy))]
    lines = []
    for name in sorted(ours | nginx | haproxy):
        values = [it.get(name) for it in (ours, nginx, haproxy)]
        if values[0] not in values[1:]:
            lines.append(f"{name}: " + " | ".join(repr(value)[:40] for value in values))
    return lines


def wait_for(port: int, process: subprocess.Popen[bytes]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        assert process.poll() is None, f"{process.args!r} has ended"
        assert time.monotonic() < deadline, f"{process.args!r} does not listen"
        time.sleep(0.05)


def start(
    stack: ExitStack, program: str, folder: Path, first_port: int
) -> tuple[dict[Version, Server], dict[tuple[str, str, bool, Version], int]]:
    """Starts the servers and the proxies. Returns the servers, and the port of each listener."""
    free = itertools.count(first_port)
    server_ports = {version: next(free) for version in VERSIONS}
    dead = [f"127.0.0.1:{next(free)}" for _ in range(2)]
    ports = {}
    for proxy in PROXIES:
        listeners = []
        for key in itertools.product(["usual", "strict", "dead"], [False, True], VERSIONS):
            name, _, version = key
            servers = [*(dead if name == "dead" else []), f"127.0.0.1:{server_ports[version]}"]
            ports[proxy, *key] = next(free)
            listeners.append(Listener(ports[proxy, *key], *key, servers))
        if proxy == "underpin":
            command = proxies.underpin(program, folder, listeners)
        else:
            command = (proxies.nginx if proxy == "nginx" else proxies.haproxy)(folder, listeners)
        process = stack.enter_context(subprocess.Popen(command))
        stack.callback(process.kill)
        for listener in listeners:
            wait_for(listener.port, process)
    return {version: Server(port, version) for version, port in server_ports.items()}, ports


def main(program: str, folder: str, first_port: str, page: str, *only: str) -> None:
    cases = [case for case in ALL if not only or case.name in only]
    different, count = set(), 0
    with ExitStack() as stack:
        servers, ports = start(stack, program, Path(folder), int(first_port))
        for case in cases:
            for client, server in itertools.product(case.clients, case.servers):
                at = [ports[proxy, case.listener, client == "2", server] for proxy in PROXIES]
                lines = differences(*(observe(case, it, client, servers[server]) for it in at))
                count += 1
                for line in lines:
                    print(f"{case.name} ({client} to {server}) {line}", flush=True)
                    different.add(case.name)
    print(f"{count} exchanges in {len(cases)} cases, of which {len(different)} differ")
    rows = [line.split("|")[1] for line in Path(page).read_text().splitlines() if line[:2] == "| "]
    listed = {name for row in rows for name in re.findall("`(.+?)`", row)}
    listed &= {case.name for case in cases}
    assert different <= listed, f"{page} does not explain {sorted(different - listed)}"
    outdated = listed - different - RACES
    assert not outdated, f"{page} lists {sorted(outdated)}, which now agree"


if __name__ == "__main__":
    main(*sys.argv[1:])
