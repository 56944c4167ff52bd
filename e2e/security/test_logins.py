"""The sessions of the web page, and the logins for metrics, IDs and ZooKeeper."""

import json
import re
import time

from cluster import HOST, ask, basic, until


def begin(cluster, user, password):
    status, text = ask(cluster.ports["http"], "POST /v1/session", basic(user, password), {})
    assert status == 200 and password not in text, text
    return {"Authorization": "Session " + json.loads(text)["token"]}, json.loads(text)["expires_ms"]


def test_a_session_ends_with_its_time_its_password_or_its_user(make):
    cluster = make()
    cluster.password = "sesame"
    port = cluster.start("auth.password=sesame").ports["http"]

    def statuses(headers):
        """Those of a route of the node, and of one of a service."""
        get = ask(port, "POST /v1/redis", headers, ["GET", "k"])
        return {get[0], ask(port, "GET /v1/requests", headers)[0]}

    cluster.add_user("ann", "~*", "+@read")
    assert ask(port, "POST /v1/session", basic("ann", "wrong"), {})[0] == 401
    (ann, _), (admin, _) = begin(cluster, "ann", "secret-of-ann"), begin(cluster, "", "sesame")
    assert statuses(ann) == {200}
    assert "NOPERM" in ask(port, "POST /v1/redis", ann, ["SET", "k", "v"])[1]
    assert ask(port, "POST /v1/session", ann, {})[0] == 401
    name, expiry, signature = ann["Authorization"].split(".")
    other = admin["Authorization"].split(".")[0]
    for forged in [f"{name}.{int(expiry) + 1}.{signature}", f"{other}.{expiry}.{signature}", name]:
        assert statuses({"Authorization": forged}) == {401}

    # The successor even has the same hash of its password.
    line = json.loads(ask(port, "POST /v1/redis", admin, ["UNDERPIN.USERS"])[1])["answer"].split()
    ask(port, "POST /v1/redis", admin, [["ACL", "DELUSER", "ann"], ["ACL", "SETUSER", *line[1:]]])
    until("the end of the session", lambda: statuses(ann) == {401})
    ann, _ = begin(cluster, "ann", "secret-of-ann")
    cluster.succeed("user", "set", "ann", "resetpass", ">another")
    until("the end of the session", lambda: statuses(ann) == {401})

    cluster.restart(0, "auth.password=sesame", "auth.session_s=1")
    assert statuses(admin) == {200}
    brief, expires_ms = begin(cluster, "ann", "another")
    until("the expiry", lambda: time.time() * 1000 > expires_ms)
    assert statuses(brief) == {401}


def test_the_metrics_of_a_new_cluster_need_a_login(make):
    cluster = make()
    cluster.password = "sesame"
    port = cluster.start("auth.password=sesame").ports["http"]
    cluster.add_user("prometheus", "%S~monitor:metrics:*")
    cluster.add_user("app", "~*", "+@read")
    logins = [{}, basic("app", "secret-of-app"), basic("prometheus", "secret-of-prometheus")]
    assert [ask(port, "GET /metrics", it)[0] for it in logins] == [401, 403, 200]
    assert ask(port, "GET /readyz")[0] == 200


def test_a_password_alone_closes_the_tree_and_ids_of_a_cluster_without_users(make):
    cluster = make()
    cluster.password = "sesame"
    config = cluster.config(0)
    config.write_text(re.sub(r'(?m)^(file|metrics) = ".*"$', "", config.read_text()))
    port = cluster.start("auth.password=sesame").ports["http"]
    for request in ["GET /v1/ids/default", "GET /api/snowflake/get/any", "GET /metrics"]:
        until(request, lambda it=request: ask(port, it, basic("default", "sesame"))[0] == 200)
        assert [ask(port, request, it)[0] for it in [{}, basic("default", "wrong")]] == [401, 401]

    def listing(*flags):
        return cluster.run(
            "tree", "ls", "/", f"--zookeeper={HOST}:{cluster.ports['zookeeper']}", *flags
        )

    assert "zookeeper" in listing("--auth=digest:default:sesame").stdout
    for flags in [[], ["--auth=digest:default:wrong"], ["--auth=digest:nobody:sesame"]]:
        assert listing(*flags).returncode != 0, flags
