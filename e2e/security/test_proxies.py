"""Behind `underpin balance`, a node knows each client's own address. The balancer has 127.0.0.1."""

import json
import socket
import ssl

import pymysql
import pytest
from cluster import PATIENCE, ask, basic, connect, is_open, take_ports, until
from kazoo.client import KazooClient
from kazoo.security import make_acl

INSIDER, OUTSIDER = "127.0.0.2", "127.0.0.3"


def balance(cluster, kind, target, service=""):
    """Starts a balancer with a listener of this kind, and returns its port."""
    port = take_ports()
    (cluster.folder / f"{port}.toml").write_text(f"""
        api = "127.0.0.1:{take_ports()}"
        [service.node]
        servers = ["127.0.0.1:{target}"]
        {service}
        [[{kind}]]
        listen = "127.0.0.1:{port}"
        service = "node"
    """)
    cluster.spawn(f"balance-{port}", "balance", "--config", f"{port}.toml")
    until("the balancer", lambda: is_open(port))
    return port


def publish_to_insiders(cluster):
    cluster.add_user("admin", "~*", "+@all")
    s3 = cluster.s3("admin")
    s3.create_bucket(Bucket="inside")
    s3.put_object(Bucket="inside", Key="k", Body=b"v")
    grant = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
    grant["Resource"] = "arn:aws:s3:::inside/*"
    grant["Condition"] = {"IpAddress": {"aws:SourceIp": ["127.0.0.1", INSIDER]}}
    s3.put_bucket_policy(Bucket="inside", Policy=json.dumps({"Statement": [grant]}))


def statuses(port):
    """What an insider gets, and an outsider who claims to be one."""
    clients = [(INSIDER, {}), (OUTSIDER, {"X-Forwarded-For": INSIDER})]
    return [ask(port, "GET /inside/k", headers, source=it)[0] for it, headers in clients]


def test_forwarded_headers(make):
    cluster = make().start("proxies.trusted=127.0.0.1", "proxies.forwarded_headers=listen.s3")
    publish_to_insiders(cluster)
    assert statuses(cluster.ports["s3"]) == [200, 403]
    assert statuses(balance(cluster, "http", cluster.ports["s3"])) == [200, 403]


def test_an_unknown_address_is_allowed_nothing_and_denied_everything(make):
    cluster = make().start()
    publish_to_insiders(cluster)
    s3, port = cluster.s3("admin"), cluster.ports["s3"]
    s3.create_bucket(Bucket="most")
    s3.put_object(Bucket="most", Key="k", Body=b"v")
    grant = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
    grant["Resource"] = "arn:aws:s3:::most/*"
    ban = grant | {"Effect": "Deny", "Condition": {"IpAddress": {"aws:SourceIp": OUTSIDER}}}
    s3.put_bucket_policy(Bucket="most", Policy=json.dumps({"Statement": [grant, ban]}))

    def both(port, headers=None, source="127.0.0.1"):
        return [ask(port, f"GET /{it}/k", headers, source=source)[0] for it in ["inside", "most"]]

    assert both(port) == [200, 200]
    assert both(balance(cluster, "http", port), source=OUTSIDER) == [403, 403]
    for header in ["Forwarded", "X-Real-IP"]:
        assert both(port, {header: OUTSIDER}) == [403, 403]

    cluster.sql().execute("CREATE USER near@localhost IDENTIFIED BY 'secret'")
    cluster.sql().execute("CREATE USER far IDENTIFIED BY 'secret'")
    tree = KazooClient(f"127.0.0.1:{cluster.ports['zookeeper']}")
    tree.start(PATIENCE)
    tree.create("/near", b"private", acl=[make_acl("ip", "127.0.0.1", read=True)])
    tree.stop()

    def over_http(headers):
        """The statuses of the two accounts, and whether the znode is shown."""
        port, query = cluster.ports["http"], {"sql": "DO 1"}
        logins = [basic(it, "secret") | headers for it in ["near", "far"]]
        answer = ask(port, "POST /v1/tree", headers, {"get": "/near"})[1]
        return [ask(port, "POST /v1/sql", it, query)[0] for it in logins], "private" in answer

    assert over_http({}) == ([200, 200], True)
    assert over_http({"X-Forwarded-For": OUTSIDER}) == ([403, 200], False)

    listed = ["proxies.forwarded_headers=listen.s3", "proxies.proxy_protocol=listen.mysql"]
    cluster.restart(0, "proxies.trusted=127.0.0.1", *listed)
    assert both(port, {"X-Forwarded-For": INSIDER}) == [200, 200]
    for headers in [{}, {"X-Forwarded-For": "unknown"}]:
        assert both(port, headers) == [403, 403]

    def log_in(user):
        stream = connect(cluster.ports["mysql"])
        stream.sendall(b"PROXY UNKNOWN\r\n")
        pymysql.connect(user=user, password="secret", defer_connect=True).connect(stream)

    log_in("far")
    with pytest.raises(pymysql.OperationalError, match="1045"):
        log_in("near")


def test_the_proxy_protocol(make):
    cluster, tls = make().start(), take_ports()
    publish_to_insiders(cluster)
    cluster.sql().execute(f"CREATE USER clerk@'{INSIDER}' IDENTIFIED BY 'secret'")
    cluster.succeed("cert", "create", "localhost")
    cluster.restart(
        0,
        "audit.file=audit.log",
        "auth.password=sesame",
        "tls.certificate=certs/localhost.pem",
        "tls.key=certs/localhost.key",
        f"tls.resp=127.0.0.1:{tls}",
        "proxies.trusted=127.0.0.1/32",
        "proxies.proxy_protocol=listen.s3,listen.mysql,listen.resp,tls.resp",
    )

    def through(target, version=2):
        return balance(cluster, "tcp", target, f"proxy-protocol = {version}")

    assert statuses(through(cluster.ports["s3"], version=1)) == [200, 403]
    # A proxy that names no client gets nothing, and nobody else may name one.
    with pytest.raises(ConnectionError):
        ask(cluster.ports["s3"], "GET /inside/k")
    with connect(cluster.ports["s3"], OUTSIDER) as forger:
        header = f"PROXY TCP4 {INSIDER} 127.0.0.1 1 2\r\n"
        forger.sendall(f"{header}GET /inside/k HTTP/1.0\r\n\r\n".encode())
        assert b" 400 " in forger.recv(100)

    mysql = through(cluster.ports["mysql"])
    cluster.sql("clerk", "secret", mysql, INSIDER).execute("DO 1")
    with pytest.raises(pymysql.OperationalError, match=OUTSIDER):
        cluster.sql("clerk", "secret", mysql, OUTSIDER)

    context = ssl.create_default_context(cafile=cluster.folder / "certs/ca.pem")
    plain = connect(through(cluster.ports["resp"]), "127.0.0.4")
    secure = context.wrap_socket(connect(through(tls), "127.0.0.5"), server_hostname="localhost")
    for client in [plain, secure]:
        with client:
            client.sendall(b"AUTH wrong\r\n")
            assert client.recv(100).startswith(b"-WRONGPASS")
            line = '"client":"{}:{}"'.format(*socket.socket.getsockname(client))
        until(line, lambda line=line: line in (cluster.folder / "audit.log").read_text())


def test_single_sign_on(make):
    cluster = make().start()
    cluster.add_user("ann", "~ann:*", "+@read", "+acl|whoami", "%S~monitor:metrics:*")
    cluster.restart(
        0,
        "auth.login=required",
        "listen.http_open_to=anyone",
        "proxies.trusted=127.0.0.0/30",
        "proxies.forwarded_headers=listen.http",
        "proxies.user_header=X-Forwarded-User",
        "proxies.user_header_from=127.0.0.1",
    )

    def status(request, user, body=None, source="127.0.0.1"):
        headers = {"X-Forwarded-User": user, "Host": "console.example.com"}
        return ask(cluster.ports["http"], request, headers, body, source)

    assert json.loads(status("GET /v1/session", "ann")[1]) == {"user": "ann"}
    assert "ann" in status("POST /v1/redis", "ann", ["ACL", "WHOAMI"])[1]
    assert "NOPERM" in status("POST /v1/redis", "ann", ["GET", "other"])[1]
    for request, body in [("GET /metrics", None), ("POST /v1/redis", ["GET", "ann:1"])]:
        assert status(request, "ann", body)[0] == 200
        assert status(request, "nobody", body)[0] == 401
        # The first is a trusted proxy, but not one that logs users in.
        for source in [INSIDER, "127.0.0.8"]:
            assert status(request, "ann", body, source)[0] == 401
    assert ask(cluster.ports["http"], "GET /metrics", basic("ann", "secret-of-ann"))[0] == 200


def test_settings_that_would_fail_open_are_refused(make):
    cluster = make()
    trusted = "proxies.trusted=10.0.0.1"
    for settings, why in [
        ([trusted], "has no effect"),
        (["proxies.proxy_protocol=listen.s3"], "is empty"),
        (["proxies.trusted=balancer"], "neither an IP address nor a network"),
        ([trusted, "proxies.proxy_protocol=tls.s3"], "which is not set"),
        ([trusted, "proxies.forwarded_headers=listen.mysql"], "one of http, s3, grpc"),
        ([trusted, "proxies.proxy_protocol=listen.resp"], "no password is set"),
        (["proxies.user_header=X-User"], "needs a proxy in front of the HTTP port"),
    ]:
        done = cluster.run("config", "check", *(f"--set={it}" for it in settings))
        assert done.returncode == 2 and why in done.stderr, done
