"""A plugin for pytest: what became of those of redis-py's own tests that spoke with the server.

    PYTHONPATH=e2e/redis_py UNDERPIN_OUTCOMES=FILE pytest -p outcomes --redis-url=redis://HOST:PORT

Each gets a line of JSON: its name, "passed", "failed" or "skipped", and why. The last line is "end".

The suite knows more servers than the one that it is given. Whatever is neither that one nor a listener of
the test's own is refused here, and no other host is looked up.
"""

import errno
import json
import os
import socket
from urllib.parse import urlparse

import pytest

HERE = (None, "localhost", "127.0.0.1", "::1", b"localhost", b"127.0.0.1")
connect, listen, getaddrinfo = socket.socket.connect, socket.socket.listen, socket.getaddrinfo
listeners, outcomes = set(), {}
server, out, spoke = None, None, False


def connect_here(sock, address):
    global spoke
    if sock.family != socket.AF_UNIX:
        if address[0] not in HERE or address[1] != server and address[1] not in listeners:
            raise ConnectionRefusedError(f"no test speaks with {address}")
        spoke = spoke or address[1] == server
    elif os.fspath(address) not in listeners:
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
    return connect(sock, address)


def listen_and_tell(sock, *backlog):
    listen(sock, *backlog)
    name = sock.getsockname()
    listeners.add(name if sock.family == socket.AF_UNIX else name[1])


def look_up_here(host, *rest, **named):
    if host not in HERE:
        raise socket.gaierror(f"no test asks for {host}")
    return getaddrinfo(host, *rest, **named)


def pytest_configure(config):
    global server, out
    server = urlparse(config.getoption("--redis-url")).port
    out = open(os.environ["UNDERPIN_OUTCOMES"], "w")
    socket.socket.connect, socket.socket.listen = connect_here, listen_and_tell
    socket.getaddrinfo = look_up_here


def pytest_collection_modifyitems(items):
    for item in items:
        # Some tests' own limits are short, and end the whole run on a busy machine.
        item.add_marker(pytest.mark.timeout(120, method="signal"), append=False)


def pytest_unconfigure():
    print("end", file=out)
    out.close()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol():
    global spoke
    spoke = False
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    """Comes three times: for what is set up, the test, and what is torn down. The first failure counts."""
    report = yield
    if report.outcome != "passed" and item.nodeid not in outcomes:
        outcomes[item.nodeid] = report.outcome, str(call.excinfo.value)[:300]
    if report.when == "teardown" and spoke:
        outcome, why = outcomes.get(item.nodeid, ("passed", ""))
        print(json.dumps([item.nodeid, outcome, why]), file=out, flush=True)
    return report
