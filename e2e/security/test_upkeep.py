"""What a new cluster records and watches by itself."""

import contextlib
import json
import time

from cluster import ask, basic, take_ports, until


def read(path):
    """The file is missing for a moment while it is rotated."""
    with contextlib.suppress(FileNotFoundError):
        return path.read_text()
    return ""


def test_the_audit_log_of_a_new_cluster_has_schema_changes_and_rotates(make):
    cluster = make().start("audit.rotate_bytes=4 KiB")
    log, sql = cluster.folder / "data/audit.log", cluster.sql()

    def commands(path):
        lines = read(path).split("\n")[:-1]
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


def test_no_amount_of_routine_lines_erases_an_administrative_change(make):
    cluster = make().start(
        "audit.rotate_bytes=4 KiB", "audit.key_writes=on", "audit.service_writes=on"
    )
    cluster.add_user("boss", "~*", "+@all")
    cluster.add_user("app", "~app:*", "+get")
    sql, s3 = cluster.sql(), cluster.s3("boss")
    sql.execute("CREATE DATABASE d")
    sql.execute("CREATE TABLE d.t (id INT)")
    s3.create_bucket(Bucket="media")
    s3.put_bucket_tagging(Bucket="media", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})

    def redis(user, *words):
        ask(cluster.ports["http"], "POST /v1/redis", basic(user, f"secret-of-{user}"), words)

    def lines(pattern):
        files = sorted((cluster.folder / "data").glob(pattern))
        return [json.loads(line) for it in files for line in it.read_text().split("\n")[:-1]]

    # Each of these alone fills two files.
    for _ in range(70):
        redis("app", "ACL", "SETUSER", "app", "+@all")
        redis("boss", "SET", "key", "value")
        redis("boss", "CONFIG", "GET", "save")
        redis("boss", "UNDERPIN.BUCKET", "LIST")
        sql.execute("SET sql_log_bin = 1")
        sql.execute("INSERT INTO d.t VALUES (1)")
        s3.get_bucket_tagging(Bucket="media")
    redis("boss", "ACL", "DELUSER", "app")
    until("the last line", lambda: "acl|deluser" in read(cluster.folder / "data/audit.log"))

    kept = [(it["command"], *it["about"]) for it in lines("audit.log*") if it["allowed"]]
    assert {("acl|setuser", "boss"), ("create", "d.t"), ("manage", "media/")} <= set(kept)
    changes = {it["command"] for it in lines("audit.log.changes*")}
    assert changes == {"acl|setuser", "acl|deluser", "create", "manage"}
    assert len(list((cluster.folder / "data").glob("audit.log*"))) == 3


def test_a_certificate_that_expires_soon_is_named(make):
    cluster, began = make(), time.time()
    cluster.succeed("cert", "create", "localhost", "--directory=.", "--days=7")
    files = ["tls.certificate=localhost.pem", "tls.key=localhost.key"]
    cluster.start(*files, f"tls.resp=127.0.0.1:{take_ports()}", "auth.metrics=open")
    until("the warning", lambda: "localhost.pem on n1 expires in 6 d" in cluster.succeed("status"))
    lines = ask(cluster.ports["http"], "GET /metrics")[1].splitlines()
    [line] = [it for it in lines if it.startswith("underpin_certificate_expiry")]
    assert began - 1 <= int(line.split()[-1]) - 7 * 86_400 <= time.time()
