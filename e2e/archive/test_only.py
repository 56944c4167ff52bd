"""One thing at a time comes back into a cluster that is in use, from an archive and a file."""

import hashlib
import json
import re
import threading

import confluent_kafka as ck
import pymysql
import pytest
import sample
from servers import DEADLINE, Background, Cluster, Proxy, points, underpin, until
from workload import kafka

KINDS = """CREATE TABLE shop.kinds (
    id INT AUTO_INCREMENT PRIMARY KEY, f FLOAT, d DOUBLE, n DECIMAL(30,10), b BIT(64), y YEAR,
    e ENUM('2','1'), s SET('b','a'), t TIMESTAMP(6) NULL, z DATE, l VARCHAR(9) CHARSET latin1,
    x BLOB, j JSON, `a b` TEXT, g INT AS (y + 1) STORED, o INT,
    CONSTRAINT small CHECK (f < 99), CONSTRAINT of_order FOREIGN KEY (o) REFERENCES orders (id))"""
ROWS = r"""INSERT INTO shop.kinds (id, f, d, n, b, y, e, s, t, z, l, x, j, `a b`, o) VALUES
    (0, 1.2345678, 0.1e0 + 0.2e0, -1.0000000001, 0xFFFFFFFFFFFFFFFF, 0, '1', 'a',
    FROM_UNIXTIME(1.5), '0000-00-00', 'é', 0x00FF275C, '{"a": [1.5, "é"]}', 'it''s \\ 🙂', 2),
    (5, NULL, NULL, NULL, NULL, NULL, NULL, '', NULL, NULL, '', '', NULL, NULL, NULL)"""
DOCUMENTS = r"""INSERT INTO wide.documents VALUES (1, CAST(12345678901234567890.123456789 AS JSON)),
    (2, JSON_OBJECT('a"\\ é''b', JSON_ARRAY(-1.50, 1.5e0, CAST(5 AS DECIMAL), CAST(5 AS UNSIGNED),
    DATE '2020-01-02', '2020-01-02', TIME '-01:02:03', TIMESTAMP '2020-01-02 03:04:05', X'00FF',
    NULL, JSON_OBJECT('n', 0.1000000000000000000001)))), (3, NULL), (4, '{"a": 1.5}')"""
TYPES = ", ".join(
    f"JSON_TYPE(JSON_EXTRACT(JSON_EXTRACT(j, '$.*'), '$[0][{n}]'))" for n in range(10)
)
UNKNOWN = 6
MEMBERS = ",".join(f"'m{n}'" for n in range(64))


@pytest.fixture(scope="module")
def saved(tmp_path_factory):
    """A cluster that has changed since it was saved, and the commands that restore from then."""
    folder = tmp_path_factory.mktemp("only")
    with Cluster(folder) as cluster:
        sample.fill(cluster)
        view = "CREATE VIEW shop.items AS SELECT item FROM shop.orders"
        cluster.sql("SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO'", "USE shop", KINDS, ROWS, view)
        cluster.sql(
            "CREATE DATABASE wide",
            f"CREATE TABLE wide.sets (s SET({MEMBERS}))",
            "INSERT INTO wide.sets VALUES ('m1,m54,m55'), ('m0,m63')",
            "CREATE TABLE wide.documents (id INT PRIMARY KEY, j JSON)",
            DOCUMENTS,
            "CREATE TABLE wide.computed (n INT AS (1) STORED)",
            "INSERT INTO wide.computed VALUES ()",
            "CREATE TABLE wide.local (t TIMESTAMP, d DATETIME AS (t) STORED, KEY (d),"
            " h INT AS (HOUR(d)), CHECK (h = 0))",
            "SET time_zone = '+05:00'",
            "INSERT INTO wide.local (t) VALUES ('2020-01-02')",
            "SET time_zone = '-03:00'",
            "INSERT INTO wide.local (t) VALUES ('2020-01-03')",
            "CREATE TABLE wide.places (p POINT NOT NULL SRID 4326, g GEOMETRY, SPATIAL KEY (p))",
            "INSERT INTO wide.places VALUES (ST_GeomFromText('POINT(1 2)', 4326), POINT(-1, 0.1))",
            "CREATE TABLE wide.orders (id INT)",
            "CREATE FUNCTION shop.twice (n INT) RETURNS INT DETERMINISTIC RETURN 2 * n",
            "CREATE FUNCTION wide.own () RETURNS TEXT DETERMINISTIC RETURN DATABASE()",
            "CREATE VIEW wide.spelled AS SELECT wide.OWN() AS name",
            "SET collation_connection = utf8mb4_bin",
            "CREATE VIEW wide.exact AS SELECT 'a' = 'A'",
            "USE shop",
            "CREATE VIEW wide.far AS WITH c AS (TABLE orders)"
            " SELECT twice(id) FROM c WHERE id = 2 AND EXISTS (TABLE orders)",
            "SET GLOBAL sql_select_limit = 1",
        )
        cluster.run("archive", "run", folder / "archive", "--once")
        cluster.run("backup", folder / "backup")
        cluster.sql("SET GLOBAL sql_select_limit = 18446744073709551615")
        sample.change(cluster)
        first = points(folder / "archive")[0]["time"]
        archive = ["archive", "restore", folder / "archive", "--time", first]
        yield cluster, {"archive": archive, "file": ["restore", folder / "backup"]}


@pytest.fixture(params=["archive", "file"])
def restoring(request, saved):
    cluster, commands = saved

    def restore(only, *more, code=0):
        return cluster.run(*commands[request.param], "--only", only, *more, code=code)

    return cluster, restore, request.param


def test_all_rows_all_members_of_a_set_and_the_types_in_a_document_come_back(saved):
    cluster, commands = saved
    for more in [[], ["--overwrite"]]:
        cluster.run(*commands["file"], "--only=sql:wide", "--as=again", *more)
        days = cluster.sql("SELECT DAY(d), h FROM again.local WHERE d > '2020-01-01' ORDER BY d")
        assert days == [(2, 0), (3, 0)]
    assert cluster.sql("TABLE again.places") == cluster.sql("TABLE wide.places")
    assert cluster.sql("TABLE again.exact") == [(0,)]
    assert cluster.sql("TABLE again.far") == [(4,)]
    assert cluster.sql("TABLE again.spelled") == [("again",)]
    assert cluster.sql("SELECT n FROM again.computed") == [(1,)]
    assert sorted(cluster.sql("SELECT s FROM again.sets")) == [("m0,m63",), ("m1,m54,m55",)]
    select = f"SELECT j, JSON_TYPE(j), {TYPES} FROM {{}}.documents ORDER BY id"
    original = cluster.sql(select.format("wide"))
    assert original[1][2:6] == ("DECIMAL", "DOUBLE", "DECIMAL", "UNSIGNED INTEGER")
    assert cluster.sql(select.format("again")) == original


@pytest.mark.parametrize("change", ["DELETE FROM {} WHERE id = 2", "UPDATE {} SET item = 'other'"])
def test_a_copy_that_cannot_get_its_name_stays_and_is_continued(saved, change):
    cluster, commands = saved
    cluster.sql("DROP DATABASE IF EXISTS late", "CREATE DATABASE late")
    # The saved table lacks the column that this key refers to.
    cluster.sql(
        "CREATE TABLE late.orders (other INT PRIMARY KEY)",
        "CREATE TABLE late.lines (o INT, FOREIGN KEY (o) REFERENCES late.orders (other))",
    )
    restore = [*commands["file"], "--only=sql:shop.orders", "--as=late.orders", "--overwrite"]
    [copy] = re.findall("of orders in (.*)", cluster.run(*restore, code=1))
    rows = [(1, "tea"), (2, "jam")]
    if change.startswith("DELETE"):
        # Another run takes the copy over, so the first one could no longer publish it.
        earlier, [copy] = copy, re.findall("of orders in (.*)", cluster.run(*restore, code=1))
        assert earlier != copy and len(cluster.sql("SHOW TABLES FROM late")) == 3
    assert cluster.sql(f"SELECT * FROM {copy}") == rows
    cluster.sql(
        change.format(copy),
        "DROP TABLE late.lines, late.orders",
        "CREATE TABLE late.orders (id INT PRIMARY KEY)",
        "CREATE TABLE late.lines (o INT, FOREIGN KEY (o) REFERENCES late.orders (id))",
    )
    child, said = cluster.sql("SHOW CREATE TABLE late.lines"), cluster.run(*restore)
    assert "continuing after" in said and ("starting again" in said) == change.startswith("UPDATE")
    assert cluster.sql("SELECT * FROM late.orders") == rows
    assert cluster.sql("SHOW TABLES FROM late") == [("lines",), ("orders",)]
    assert cluster.sql("SHOW CREATE TABLE late.lines") == child


def test_a_table_and_a_database(saved):
    cluster, commands = saved
    select = "SELECT *, CAST(f AS DOUBLE) FROM {} ORDER BY id"
    rows, definition = (
        cluster.sql(select.format("shop.kinds")),
        cluster.sql("SHOW CREATE TABLE shop.kinds"),
    )
    assert "--overwrite" in cluster.run(*commands["file"], "--only=sql:shop.kinds", code=5)
    cluster.run(*commands["file"], "--only=sql:shop.kinds", "--as=shop.kinds_old")
    assert cluster.sql(select.format("shop.kinds_old")) == rows
    assert "`kinds_old_chk_1` CHECK" in cluster.sql("SHOW CREATE TABLE shop.kinds_old")[0][1]
    cluster.sql("DROP TABLE shop.kinds")
    cluster.run(*commands["archive"], "--only=sql:shop.kinds", "--margin=0")
    assert cluster.sql(select.format("shop.kinds")) == rows
    assert cluster.sql("SHOW CREATE TABLE shop.kinds") == definition
    cluster.sql("CREATE DATABASE old", "CREATE TABLE old.orders (other INT)")
    cluster.run(*commands["archive"], "--only=sql:shop", "--as=old", "--overwrite")
    assert cluster.sql("SHOW TABLES FROM old") == [("items",), ("kinds",), ("orders",)]
    assert cluster.sql("SELECT * FROM old.items ORDER BY 1") == [("jam",), ("tea",)]
    sample.check(cluster, is_changed=True)


def test_a_topic(restoring):
    cluster, restore, name = restoring
    restore("topic:events", code=5)
    assert "no topic" in restore("topic:nothing", code=1)
    restore("topic:events", "--as", name)
    cluster.run("topic", "produce", name, "later")
    assert cluster.values(name) == ["first", "later"]
    restore("topic:events", "--as", name, "--overwrite")
    assert cluster.values(name) == ["first"]


def test_a_topic_is_replaced_beside_its_producer(saved):
    cluster, commands = saved
    cluster.run("topic", "create", "busy", "--partitions", "1")
    producer, is_over = ck.Producer(kafka(cluster, linger_ms=0)), threading.Event()

    def produce():
        while not is_over.wait(0.01):
            producer.produce("busy", "live")
            producer.flush(60)

    (thread := threading.Thread(target=produce)).start()
    try:
        cluster.run(*commands["archive"], "--only=topic:events", "--as=busy", "--overwrite")
    finally:
        is_over.set()
        thread.join()
    producer.produce("busy", "last")
    assert producer.flush(60) == 0
    first, *live, last = cluster.values("busy")
    assert (first, last) == ("first", "last") and set(live) <= {"live"}
    assert cluster.http("POST", "/v1/topics/busy/name", {"name": "other"})[0] == 400


def test_a_snapshot_that_lacks_a_log_is_taken_again(saved, tmp_path):
    cluster, backup, opened = saved[0], tmp_path / "backup", []
    cluster.run("topic", "create", "unheard", "--partitions", "1")
    log = bytes.fromhex(json.loads(cluster.http("GET", "/v1/topics/unheard")[2])["id"])

    def hold():
        opened.append(None)
        if len(opened) == 1:
            cluster.redis(9).set("cause", "the cause")
            records = {"records": [{"value": "the effect"}]}
            cluster.http("POST", "/v1/topics/unheard/records", records)

    def change(data):
        """The first answer is that of a node which has not heard of the log."""
        return data.replace(log, bytes(16)) if len(opened) == 1 and b"name/" not in data else data

    with Proxy(cluster, b"OPEN", hold, after=True, change=change) as proxy:
        underpin("backup", backup, "--without-tree", *proxy.flags)
    assert b"the effect" in backup.read_bytes() and b"the cause" in backup.read_bytes()
    assert len(opened) == 2


def test_a_record_that_follows_the_snapshot_is_not_saved_without_its_cause(saved, tmp_path):
    cluster, backup, calls = saved[0], tmp_path / "backup", []
    cluster.run("topic", "create", "later", "--partitions", "1")

    def hold():
        if not calls:
            calls.append(None)
            cluster.redis(9).set("earlier", "the earlier key")
            records = {"records": [{"value": "the later record"}]}
            cluster.http("POST", "/v1/topics/later/records", records)

    # The tree is resumed after the snapshot, and before the topics are looked at.
    with Proxy(cluster, b"RESUME", hold, after=True) as proxy:
        underpin("backup", backup, *proxy.flags)
    assert cluster.values("later") == ["the later record"]
    content = backup.read_bytes()
    assert (b"the later record" in content) == (b"the earlier key" in content)


def test_the_tree_takes_no_write_while_it_is_paused(saved):
    keys, writer, reader = saved[0].redis(), saved[0].tree(), saved[0].tree()

    def attempt():
        """Returns false if the pause has ended too early to prove anything."""
        view = keys.execute_command("UNDERPIN.MOMENT", "OPEN", "TREE", 2000)[0]
        creation = writer.create_async("/paused/", sequence=True)
        has_arrived = lambda: creation.ready() or "Outstanding: 0" not in reader.command(b"srvr")  # noqa: E731
        until("the request", has_arrived, pause=0)
        # These go through the same write-ahead log as the creation would.
        for _ in range(3):
            keys.set("barrier", 1)
        reader.sync("/")
        names = reader.get_children("/paused")
        has_paused = keys.execute_command("UNDERPIN.MOMENT", "RESUME", view)
        name = creation.get(DEADLINE).removeprefix("/paused/")
        assert not (has_paused and name in names)
        assert keys.execute_command("UNDERPIN.MOMENT", "RESUME", view) == 0
        return has_paused

    writer.create("/paused")
    until("a whole pause", attempt)
    writer.stop()
    reader.stop()


def test_a_referenced_table_is_replaced_without_ever_being_missing(saved):
    cluster, commands = saved
    restore = [*commands["file"], "--only=sql:shop.orders", "--as=kin.orders", "--overwrite"]
    cluster.sql(
        "CREATE DATABASE kin",
        "USE kin",
        "CREATE TABLE orders (id INT PRIMARY KEY, code INT UNIQUE)",
        "CREATE TABLE parts (o INT, FOREIGN KEY (o) REFERENCES orders (id) ON DELETE CASCADE)",
        "CREATE TABLE codes (c INT, FOREIGN KEY (c) REFERENCES orders (code))",
        "INSERT INTO orders VALUES (1, 7)",
        "INSERT INTO parts VALUES (1)",
    )
    child = cluster.sql("SHOW CREATE TABLE kin.parts")
    # The saved table lacks a column to which another one refers.
    assert "codes" in cluster.run(*restore, code=1)
    assert cluster.sql("TABLE kin.orders") == [(1, 7)]
    cluster.sql("DROP TABLE kin.codes")
    errors, is_over = [], threading.Event()

    def application():
        with cluster.mysql() as connection:
            while not is_over.wait(0.002):
                for statement in ["SELECT id FROM kin.orders", "INSERT INTO kin.parts VALUES (1)"]:
                    try:
                        connection.query(statement)
                    except pymysql.Error as error:
                        errors.append(error)

    (thread := threading.Thread(target=application)).start()
    try:
        cluster.run(*restore)
    finally:
        is_over.set()
        thread.join()
    assert not [error for error in errors if error.args[0] not in (1213, 1412)]
    assert cluster.sql("SHOW CREATE TABLE kin.parts") == child
    # This is what a node leaves that fails after the first RENAME.
    aside = "_replaced_" + hashlib.sha256(b"orders").hexdigest()[:16].upper()
    cluster.sql(f"RENAME TABLE kin.orders TO kin.{aside}")
    cluster.sql(f"CREATE TABLE kin.orders LIKE kin.{aside}")
    cluster.run(*restore)
    assert cluster.sql("SHOW TABLES FROM kin") == [("orders",), ("parts",)]
    assert cluster.sql("DELETE FROM kin.orders WHERE id = 1", "TABLE kin.parts") == []


def test_a_database_with_stale_objects_and_other_collations(saved, tmp_path):
    cluster, backup = saved[0], tmp_path / "backup"
    cluster.sql(
        "CREATE DATABASE odd COLLATE utf8mb4_bin",
        "USE odd",
        "CREATE FUNCTION same (x CHAR(1), y CHAR(1)) RETURNS INT DETERMINISTIC RETURN x = y",
        "ALTER DATABASE odd COLLATE utf8mb4_general_ci",
        "CREATE TABLE odd (t INT, gone INT)",
        "CREATE TABLE t (id INT)",
        "INSERT INTO odd (t) VALUES (5)",
        "CREATE VIEW named AS SELECT odd.t FROM odd.odd",
        "CREATE VIEW stale AS SELECT gone FROM odd",
        "CREATE TRIGGER unused BEFORE UPDATE ON odd FOR EACH ROW SET NEW.gone = 1",
        "ALTER TABLE odd DROP gone",
        "CREATE EVENT daily ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1",
        "CREATE TABLE _restoring_0123456789ABCDEF_0123456789ABCDEF (id INT)",
    )
    cluster.run("backup", backup)
    cluster.sql("DROP DATABASE odd", "CREATE DATABASE even")
    for more in [[], ["--overwrite"]]:
        said = cluster.run("restore", backup, "--only=sql:odd", "--as=even", *more, code=5)
        assert "the view stale" in said and "the trigger unused" in said
        assert cluster.sql("SELECT t, even.same('a', 'A') FROM even.named") == [(5, 0)]
    assert cluster.sql("SHOW TABLES FROM even") == [("named",), ("odd",), ("t",)]
    assert len(cluster.sql("SHOW EVENTS FROM even")) == 1
    assert "utf8mb4_general_ci" in cluster.sql("SHOW CREATE DATABASE even")[0][1]


def test_definitions_that_would_stop_a_mysql_replica_are_restored(saved, tmp_path):
    cluster, backup = saved[0], tmp_path / "backup"
    cluster.sql(
        "CREATE DATABASE lax",
        "USE lax",
        "SET sql_log_bin = 0",
        "CREATE TABLE t (d DATE) PARTITION BY HASH (DATEDIFF(d, '2020-01-01')) PARTITIONS 2",
        "INSERT INTO t VALUES ('2020-01-02')",
        "CREATE TRIGGER b BEFORE INSERT ON t FOR EACH ROW"
        " BEGIN DECLARE x CHAR(1) COLLATE utf8mb4_bin; END",
        "CREATE PROCEDURE p(x CHAR(1) COLLATE utf8mb4_bin) SELECT x = 'A'",
        "CREATE PROCEDURE q() CREATE TABLE u (a INT, g INT NOT NULL AS (a))",
        "CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO CHECK TABLE t",
        "SET GLOBAL log_bin_trust_function_creators = ON",
        "CREATE FUNCTION undeclared() RETURNS INT RETURN 7",
        "SET GLOBAL log_bin_trust_function_creators = OFF",
    )
    cluster.run("backup", backup)
    for more in [[], ["--overwrite"]]:
        cluster.run("restore", backup, "--only=sql:lax", "--as=loose", *more)
        assert cluster.sql("SELECT COUNT(*) FROM loose.t PARTITION (p1)") == [(1,)]
        assert cluster.sql("CALL loose.p('a')") == [(0,)]
        assert cluster.sql("SELECT loose.undeclared()") == [(7,)]
        assert len(cluster.sql("SHOW TRIGGERS FROM loose")) == 1
        assert len(cluster.sql("SHOW EVENTS FROM loose")) == 1


def test_an_object_that_is_equal_is_left_alone(saved, tmp_path):
    cluster, restore = saved[0], ["restore", tmp_path / "backup", "--only"]
    headers = {"x-amz-acl": "public-read", "x-amz-meta-n": "=?UTF-8?B?w6k=?="}
    headers |= {"x-amz-tagging": "a=b%2Bc"}
    cluster.s3("PUT", "site")
    for key in ["d/x", "d/xx"]:
        assert cluster.s3("PUT", f"site/{key}", b"saved", headers)[0] == 200
    cluster.run("backup", restore[1])
    cluster.run(*restore, "files:site")
    cluster.s3("PUT", "site/d/x", b"other", headers)
    listed = lambda: cluster.s3("GET", "site?prefix=d/xx")[2]  # noqa: E731
    unchanged = listed()
    cluster.run(*restore, "files:site", "--overwrite")
    assert (cluster.s3("GET", "site/d/x")[2], listed()) == (b"saved", unchanged)
    assert all(b"AllUsers" in cluster.s3("GET", f"site/{key}?acl")[2] for key in ["d/x", "d/xx"])
    assert "two objects" in cluster.run(*restore, "files:site/d/x", "--as=other", code=2)


@pytest.mark.parametrize(("bucket", "code"), [(10, 0), ("lossy", UNKNOWN)])
def test_a_write_whose_answer_is_lost_does_not_take_back_a_clients_write(saved, bucket, code):
    cluster, commands = saved
    keys, calls = cluster.redis(bucket), []

    def hold():
        calls.append(None)
        if len(calls) == 1:
            assert keys.incr("k:3") == 4
            raise OSError

    only = ["--only=keys:spread/k:", f"--as={bucket}/k:", "--overwrite"]
    if bucket == "lossy":
        cluster.run("bucket", "create", bucket, "--ordered")
    with Proxy(cluster, b"k:3\r\n", hold, after=True) as proxy:
        said = underpin(*commands["file"], *only, *proxy.flags, code=code)
    assert keys.get("k:3") == b"4"
    assert ("`k:3` does not have" if code else "restored 30 keys") in said


def test_equal_keys_of_a_leaderless_bucket_count_as_restored(saved):
    assert "restored 1 keys" in saved[0].run(*saved[1]["file"], "--only=keys:carts", "--as=baskets")
    assert "restored 1 keys" in saved[0].run(*saved[1]["file"], "--only=keys:carts", "--as=baskets")
    saved[0].run(*saved[1]["file"], "--only=keys:carts", code=5)


def test_an_ephemeral_znode_is_not_overwritten(saved):
    cluster, commands = saved
    tree = cluster.tree()
    tree.create("/fleeting", b"mine", ephemeral=True)
    only = ["--only=tree:/app", "--as=/fleeting", "--overwrite"]
    said = cluster.run(*commands["file"], *only, code=5)
    assert "below an ephemeral" in said and tree.get("/fleeting")[0] == b"mine"
    tree.stop()


def test_files(restoring):
    cluster, restore, name = restoring
    restore("files:photos/a/", "--as", f"{name}/old/")
    _, headers, body = cluster.s3("GET", f"{name}/old/large")
    assert (body, headers["content-language"], headers["x-amz-meta-by"]) == (
        sample.PHOTO,
        "de",
        "ann",
    )
    # A repeated restore adds what an interrupted one has not reached.
    cluster.s3("DELETE", f"{name}/old/small")
    assert "restored 2 objects" in restore("files:photos/a/", "--as", f"{name}/old/")
    cluster.s3("PUT", f"{name}/old/small", b"mine")
    assert "old/small" in restore("files:photos/a/", "--as", f"{name}/old/", code=5)
    assert cluster.s3("GET", f"{name}/old/small")[2] == b"mine"
    cluster.s3("PUT", f"{name}/old/large", sample.PHOTO, {"content-language": "fr"})
    restore("files:photos/a/", "--as", f"{name}/old/", "--overwrite")
    _, headers, body = cluster.s3("GET", f"{name}/old/large")
    assert (body, headers["content-language"], headers["x-amz-meta-by"]) == (
        sample.PHOTO,
        "de",
        "ann",
    )
    assert cluster.s3("GET", f"{name}/old/small")[2] == b"s"


def test_keys(restoring):
    cluster, restore, name = restoring
    restore("keys:spread/k:", "--as", f"{name}/old:")
    keys = cluster.redis(name)
    assert (keys.dbsize(), keys.get("old:3")) == (30, b"3")
    keys.set("old:3", "mine")
    assert "old:3" in restore("keys:spread/k:", "--as", f"{name}/old:", code=5)
    assert keys.get("old:3") == b"mine"
    restore("keys:0/k:", "--as", f"{name}/old:", "--overwrite")
    assert keys.get("old:3") == b"3"
    restore("keys:_sql", code=2)


def test_keys_need_no_permission_for_batches(saved):
    cluster, commands = saved
    cluster.redis().execute_command("ACL SETUSER plain on >long-enough +@all -mset -msetnx ~*")
    only = ["--only=keys:spread/k:", "--as=8/k:", "--user=plain"]
    cluster.run(*commands["file"], *only, env={"UNDERPIN_PASSWORD": "long-enough"})
    assert cluster.redis(8).dbsize() == 30


def test_a_subtree_and_a_subject(restoring):
    cluster, restore, name = restoring
    restore("tree:/app", "--as", f"/old/{name}")
    tree = cluster.tree()
    assert sorted(tree.get_children(f"/old/{name}")) == ["config", "gone"]
    assert tree.get(f"/old/{name}/config")[0] == b"first"
    tree.stop()
    restore("schema:a", code=5)
    restore("schema:a", "--as", name)
    assert json.loads(cluster.http("GET", f"/subjects/{name}/versions")[2]) == [1]
    restore("schema:a", "--as", name, code=5)
    assert b'"id":1' in cluster.http("GET", f"/subjects/{name}/versions/latest")[2]
    assert "expected" in restore("nothing:a", code=2)


def test_only_an_interrupted_restore_continues_with_an_unchecked_subject(saved, tmp_path):
    cluster, commands = saved
    restore, is_held = [*commands["file"], "--only=schema:a", "--as=begun"], threading.Event()

    def hold():
        is_held.set()
        raise OSError

    # It is killed before it has removed its journal, and the level is that of a moment earlier.
    with (
        Proxy(cluster, b"DEL", hold) as proxy,
        Background(tmp_path / "log", *restore, *proxy.flags),
    ):
        assert is_held.wait(DEADLINE)
    for code in [0, 5]:
        cluster.http("PUT", "/config/begun", {"compatibility": "NONE"})
        cluster.run(*restore, code=code)
    # A version that is equal to the saved one stays, since others may refer to it.
    cluster.http("POST", "/subjects/begun/versions", {"schema": '"int"'})
    reference = {"name": "A", "subject": "begun", "version": 1}
    body = {"schema": '{"type":"array","items":"A"}', "references": [reference]}
    assert cluster.http("POST", "/subjects/fan/versions", body)[0] == 200
    cluster.run(*restore, "--overwrite")
    assert cluster.http("GET", "/subjects/begun/versions")[2] == b"[1]"


def test_a_reference_keeps_its_meaning_when_versions_get_other_numbers(saved, tmp_path):
    cluster, restore = saved[0], ["restore", tmp_path / "backup", "--only"]
    for count in range(3):
        fields = [{"name": f"f{n}", "type": "int", "default": 0} for n in range(count)]
        schema = json.dumps({"type": "record", "name": "B", "fields": fields})
        cluster.http("POST", "/subjects/base/versions", {"schema": schema})
    reference = {"name": "B", "subject": "base", "version": 2}
    schema = '{"type":"array","items":"B"}'
    cluster.http("POST", "/subjects/user/versions", {"schema": schema, "references": [reference]})
    cluster.http("DELETE", "/subjects/base/versions/1")
    cluster.run("backup", restore[1])
    for path in ["user", "user?permanent=true", "base", "base?permanent=true"]:
        assert cluster.http("DELETE", f"/subjects/{path}")[0] == 200
    assert "restore that subject first" in cluster.run(*restore, "schema:user", code=5)
    cluster.run(*restore, "schema:base")
    cluster.run(*restore, "schema:user")
    found = json.loads(cluster.http("GET", "/subjects/user/versions/latest")[2])
    assert found["references"] == [reference | {"version": 1}]


def test_versions_with_one_text_are_told_apart_by_their_references(saved, tmp_path):
    cluster, restore = saved[0], ["restore", tmp_path / "backup", "--only"]

    def register(subject, name, kind, *reference):
        schema = {"type": "record", "name": name, "fields": [{"name": "f", "type": kind}]}
        references = [{"name": kind, "subject": it[0], "version": it[1]} for it in reference]
        body = {"schema": json.dumps(schema), "references": references}
        cluster.http("PUT", f"/config/{subject}", {"compatibility": "NONE"})
        assert cluster.http("POST", f"/subjects/{subject}/versions", body)[0] == 200

    def target(subject, version):
        found = json.loads(cluster.http("GET", f"/subjects/{subject}/versions/{version}")[2])
        return found["references"][0]["version"]

    for version, kind in enumerate(["int", "long", "string"], 1):
        register("low", "L", kind)
        register("middle", "M", "L", ("low", version))
    register("top", "T", "M", ("middle", 2))
    cluster.http("DELETE", "/subjects/middle/versions/1")
    cluster.run("backup", restore[1])
    for path in ["top", "top?permanent=true", "middle", "middle?permanent=true"]:
        assert cluster.http("DELETE", f"/subjects/{path}")[0] == 200
    cluster.run(*restore, "schema:middle")
    cluster.run(*restore, "schema:top")
    assert target("middle", target("top", "latest")) == 2
