"""What a new cluster records and watches by itself."""

import json
import time

from cluster import ask, take_ports, until


def test_the_audit_log_of_a_new_cluster_has_schema_changes_and_rotates(make):
    cluster = make().start("audit.rotate_bytes=4 KiB")
    log, sql = cluster.folder / "data/audit.log", cluster.sql()

    def commands(path):
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return [(it["command"], *it["about"]) for it in map(json.loads, lines)]

    cluster.succeed("kv", "set", "key", "value")
    for statement in ["CREATE DATABASE d", "CREATE TABLE d.t (id INT)", "DROP TABLE d.t"]:
        sql.execute(statement)
    until("the line", lambda: ("drop", "d.t") in commands(log))
    assert ("set", "key") not in commands(log)

    renamed = log.rename(log.with_name("renamed"))
    sql.execute("CREATE TABLE d.u (id INT)")
    until("a new file", lambda: ("create", "d.u") in commands(log))
    assert ("create", "d.u") not in commands(renamed)
    until("the full file", lambda: cluster.sql() and log.with_name("audit.log.1").exists())
    assert ("create", "d.u") in commands(log.with_name("audit.log.1"))


def test_a_certificate_that_expires_soon_is_named(make):
    cluster, began = make(), time.time()
    cluster.succeed("cert", "create", "localhost", "--directory=.", "--days=7")
    files = ["tls.certificate=localhost.pem", "tls.key=localhost.key"]
    cluster.start(*files, f"tls.resp=127.0.0.1:{take_ports()}", "auth.metrics=open")
    until("the warning", lambda: "localhost.pem on n1 expires in 6 d" in cluster.succeed("status"))
    lines = ask(cluster.ports["http"], "GET /metrics")[1].splitlines()
    [line] = [it for it in lines if it.startswith("underpin_certificate_expiry")]
    assert began - 1 <= int(line.split()[-1]) - 7 * 86_400 <= time.time()
