"""py-consul, a gRPC server and dig at a balancer's Consul API and DNS.

consul_clients.py API_PORT DNS_PORT
"""

import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import consul
import grpc
from grpc_health.v1 import health, health_pb2, health_pb2_grpc

client = consul.Consul(port=int(sys.argv[1]))
register = client.agent.service.register


def until(what: str, has_come: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not has_come():
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.05)


def ids(name: str, **options: Any) -> list[str]:
    return [entry["Service"]["ID"] for entry in client.health.service(name, **options)[1]]


def statuses(name: str) -> list[str]:
    return [check["Status"] for check in client.health.checks(name)[1]]


def dig(name: str) -> list[str]:
    command = ["dig", "+short", "+timeout=30", "@127.0.0.1", "-p", sys.argv[2], name]
    return subprocess.check_output(command, text=True).split()


def is_refused(call: Callable[[], object]) -> bool:
    try:
        call()
    except consul.exceptions.BadRequest:
        return True
    return False


def metadata_and_filters() -> None:
    assert client.agent.self()["Config"]["Datacenter"] == "dc1"
    register("web", "w1", "192.0.2.1", 80, tags=["a", "b"], meta={"env": "prod"})
    register("web", "w2", "192.0.2.2", 80, tags=["a"], weights={"Passing": 3, "Warning": 1})
    assert client.catalog.service("web")[1][0]["ServiceMeta"] == {"env": "prod"}
    assert client.agent.services()["w2"]["Weights"] == {"Passing": 3, "Warning": 1}
    assert ids("web", tag=["a", "b"]) == ["w1"]
    assert ids("web", filter_expr='Service.Meta.env == "prod"') == ["w1"]
    assert ids("web", filter_expr="b not in Service.Tags") == ["w2"]
    assert is_refused(lambda: ids("web", filter_expr="Service.Mtea.env == prod"))
    assert ids("web", dc="dc1") == ["w1", "w2"]
    try:
        raise AssertionError(ids("web", dc="dc2"))
    except consul.ConsulException as error:
        assert "No path to datacenter" in str(error)
    assert is_refused(lambda: register("job", check=consul.Check.script(["true"], "1s")))


def blocking_queries() -> None:
    for address, port in [("192.0.2.1", 81), ("192.0.2.9", 81)]:
        index, _ = client.health.service("web")
        with ThreadPoolExecutor() as threads:
            waiting = threads.submit(client.health.service, "web", index=index, wait="1m0s")
            register("web", "w1", address, port, tags=["a", "b"], meta={"env": "prod"})
            later, entries = waiting.result()
        assert int(later) > int(index)
        assert (entries[0]["Service"]["Address"], entries[0]["Service"]["Port"]) == (address, port)


def ttl_checks() -> None:
    register("ttl", "t1", "192.0.2.3", 80, check=consul.Check.ttl("1h0m0s"))
    check = client.agent.check
    assert (statuses("ttl"), dig("ttl.service.consul")) == (["critical"], [])
    for report, status, passing, addresses in [
        (check.ttl_pass, "passing", ["t1"], ["192.0.2.3"]),
        (check.ttl_warn, "warning", [], ["192.0.2.3"]),
        (check.ttl_fail, "critical", [], []),
    ]:
        assert report("service:t1")
        assert (statuses("ttl"), ids("ttl", passing=True)) == ([status], passing)
        assert dig("ttl.service.consul") == dig("ttl.service.underpin") == addresses
    register("ttl", "t1", "192.0.2.3", 80, tags=["again"])
    assert statuses("ttl") == ["critical"] and check.ttl_pass("service:t1")


def http_checks() -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200 if self.headers["X-Key"] == "open" else 403)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        port = server.server_port
        url = f"http://localhost:{port}/up"
        good = consul.Check.http(url, "200ms", "1m", header={"X-Key": ["open"]})
        extra = [consul.Check.tcp("127.0.0.1", port, "200ms"), consul.Check.http(url, "200ms")]
        register("http", port=port, check=good, extra_checks=extra)
        until("each result", lambda: statuses("http") == ["passing", "passing", "critical"])
        assert ids("http", passing=True) == []
        register("http", port=1, check=consul.Check.ttl("1h"))
        assert statuses("http") == ["critical", "passing", "passing", "critical"]
        assert is_refused(lambda: register("http", address="192.0.2.4", port=port))
        register("http", port=port, check=good, replace_existing_checks=True)
        until("the only check", lambda: statuses("http") == ["passing"])
        server.shutdown()


def redirected_checks() -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            """Answers with the status in the path, and names the query as the location."""
            status, _, location = self.path[1:].partition("?")
            self.send_response(int(status))
            self.send_header("Location", location)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        origin = f"http://localhost:{server.server_port}"
        for number, (path, fields, status, output) in enumerate(
            [
                ("/302?/307?200", {}, "passing", "/200: "),
                (f"/301?{origin}/429", {}, "warning", "/429: "),
                ("/302?/503", {}, "critical", "/503: "),
                ("/304", {}, "critical", " 304 "),
                ("/302?", {}, "critical", "stopped after 10 redirects"),
                (f"/302?//127.0.0.2:{server.server_port}/200", {}, "critical", "a check stays on"),
                ("/302?/200", {"DisableRedirects": True}, "critical", " 302 "),
            ]
        ):
            name, check = f"moved{number}", consul.Check.http(origin + path, "200ms") | fields
            register(name, port=server.server_port, check=check)
            until(
                path,
                lambda name=name, output=output: (
                    output in client.health.checks(name)[1][0]["Output"]
                ),
            )
            assert statuses(name) == [status], path
            client.agent.service.deregister(name)
        server.shutdown()


def grpc_checks() -> None:
    server, servicer = grpc.server(ThreadPoolExecutor()), health.HealthServicer()
    health_pb2_grpc.add_HealthServicer_to_server(servicer, server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    register("rpc", port=port, check=consul.Check.grpc(f"127.0.0.1:{port}/shop.Cart", "200ms"))
    servicer.set("shop.Cart", health_pb2.HealthCheckResponse.SERVING)
    until("SERVING", lambda: statuses("rpc") == ["passing"])
    servicer.set("shop.Cart", health_pb2.HealthCheckResponse.NOT_SERVING)
    until("NOT_SERVING", lambda: "not serving" in client.health.checks("rpc")[1][0]["Output"])
    assert statuses("rpc") == ["critical"]
    server.stop(None)


if __name__ == "__main__":
    metadata_and_filters()
    blocking_queries()
    ttl_checks()
    http_checks()
    redirected_checks()
    grpc_checks()
