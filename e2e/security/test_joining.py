"""A node that joins is as well protected as its cluster, and the status names one that is not."""

import json

import tomllib
from cluster import HOST, ask, basic, is_open, take_ports, until


def join(cluster):
    """Returns the new node's configuration file and its HTTP port."""
    token = cluster.succeed("node", "token").strip()
    ports = {name: take_ports() for name in ["resp", "zookeeper", "peer", "http"]}
    flags = [f"--set=listen.{name}={HOST}:{port}" for name, port in ports.items()]
    cluster.succeed("node", "join", token, f"--host={HOST}", "--dir=new", *flags)
    return cluster.folder / "new/underpin.toml", ports["http"]


def problems(cluster):
    status = json.loads(cluster.succeed("status", "--output=json"))
    return "\n".join(it["what"] for it in status["problems"])


def test_a_joining_node_takes_the_settings_of_its_cluster(make):
    cluster = make()
    cluster.password = "sesame"
    (cluster.folder / "names").write_text("ann:secret\n")
    with open(cluster.config(0), "a") as config:
        config.write("""
            [auth]
            login = "required"
            password = "sesame"
            zookeeper_users_file = "names"
            [proxies]
            trusted = ["192.0.2.1"]
            proxy_protocol = ["listen.resp", "listen.mysql"]
            [sql]
            fence_command = ["fence", "--ports=1,2"]
            [storage]
            capacity_bytes = "9 GiB"
        """)
    file, port = join(cluster.start())
    cluster.spawn("new", "server", "--config", file, "--set=storage.memory_bytes=512 MiB")
    until("the new node", lambda: is_open(port) and ask(port, "GET /readyz")[0] == 200)
    assert ask(port, "POST /v1/ids/orders", body={})[0] == 401
    assert ask(port, "POST /v1/redis", basic("default", "sesame"), ["PING"])[0] == 200
    audit = file.with_name("data") / "audit.log"
    until("the audit log", lambda: '"auth"' in audit.read_text())
    config = tomllib.loads(file.read_text())
    assert config["sql"] == {"account_hosts": "enforce", "fence_command": ["fence", "--ports=1,2"]}
    assert config["proxies"] == {"trusted": ["192.0.2.1"], "proxy_protocol": ["listen.resp"]}
    assert config["storage"] == {}
    assert "differ" not in problems(cluster)

    cluster.stop("new")
    weaker = ["auth.login=optional", "auth.password=other", "storage.memory_bytes=512 MiB"]
    cluster.spawn("new", "server", "--config", file, *(f"--set={it}" for it in weaker))
    found = until("the difference", lambda: "differ" in (text := problems(cluster)) and text)
    assert 'auth.login: "required" on n1; "optional" on n2' in found
    assert "auth.password: secret 1 on n1; secret 2 on n2" in found
    assert found.count("differ") == 2 and "sesame" not in found


def test_a_node_that_has_never_reached_its_cluster_is_not_ready(make):
    cluster = make().start()
    file, port = join(cluster)
    cluster.stop(0)
    cluster.spawn("new", "server", "--config", file, "--set=storage.memory_bytes=512 MiB")
    until("the new node", lambda: is_open(port) and ask(port, "GET /livez")[0] == 200)
    status, text = ask(port, "GET /readyz")
    assert status == 503 and "has not reached its cluster" in text, text
    cluster.start()
    until("its readiness", lambda: ask(port, "GET /readyz")[0] == 200)


def test_the_status_names_a_replaced_key_whose_secrets_return_with_it(make):
    cluster = make().start()
    cluster.add_user("app", "~*", "+@all")
    [key] = cluster.secrets()["sealed"]
    assert "key" not in problems(cluster)
    (cluster.folder / "other.key").write_text("ab" * 32)
    cluster.restart(0, "secrets.key_file=other.key")
    cluster.succeed("user", "list")
    assert f"Problem  the key {key} is missing on n1" in cluster.succeed("status")

    cluster.add_user("later", "~*", "+@all")
    both = f"{'ab' * 32}\n{(cluster.folder / 'underpin.key').read_text()}"
    (cluster.folder / "other.key").write_text(both)
    cluster.restart(0, "secrets.key_file=other.key")
    assert all(cluster.s3(user).list_buckets() for user in ["app", "later"])
    assert "key" not in problems(cluster)
