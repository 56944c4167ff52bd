"""One thing at a time comes back into a cluster that is in use, from an archive and a file."""

import pytest
import sample
from servers import Cluster, points

KINDS = """CREATE TABLE shop.kinds (
    id INT AUTO_INCREMENT PRIMARY KEY, f FLOAT, d DOUBLE, n DECIMAL(30,10), b BIT(64), y YEAR,
    e ENUM('2','1'), s SET('b','a'), t TIMESTAMP(6) NULL, z DATE, l VARCHAR(9) CHARSET latin1,
    x BLOB, j JSON, `a b` TEXT, g INT AS (y + 1) STORED, o INT,
    CONSTRAINT small CHECK (f < 99), CONSTRAINT of_order FOREIGN KEY (o) REFERENCES orders (id))"""
ROWS = r"""INSERT INTO shop.kinds (id, f, d, n, b, y, e, s, t, z, l, x, j, `a b`, o) VALUES
    (0, 1.2345678, 0.1e0 + 0.2e0, -1.0000000001, 0xFFFFFFFFFFFFFFFF, 0, '1', 'a',
    FROM_UNIXTIME(1.5), '0000-00-00', 'é', 0x00FF275C, '{"a": [1.5, "é"]}', 'it''s \\ 🙂', 2),
    (5, NULL, NULL, NULL, NULL, NULL, NULL, '', NULL, NULL, '', '', NULL, NULL, NULL)"""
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
            "SET GLOBAL sql_select_limit = 1",
        )
        cluster.run("archive", "run", folder / "archive", "--once")
        cluster.run("backup", folder / "backup")
        cluster.sql("SET GLOBAL sql_select_limit = 18446744073709551615")
        sample.change(cluster)
        time = points(folder / "archive")[0]["time"]
        archive = ["archive", "restore", folder / "archive", "--time", time]
        yield cluster, {"archive": archive, "file": ["restore", folder / "backup"]}


@pytest.fixture(params=["archive", "file"])
def restoring(request, saved):
    cluster, commands = saved

    def restore(only, *more, code=0):
        return cluster.run(*commands[request.param], "--only", only, *more, code=code)

    return cluster, restore, request.param


def test_all_rows_and_all_members_of_a_set_come_back(saved):
    cluster, commands = saved
    cluster.run(*commands["file"], "--only=sql:wide.sets", "--as=wide.again")
    assert sorted(cluster.sql("SELECT s FROM wide.again")) == [("m0,m63",), ("m1,m54,m55",)]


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
    cluster.sql("DROP TABLE shop.kinds")
    cluster.run(*commands["archive"], "--only=sql:shop.kinds")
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


def test_files(restoring):
    cluster, restore, name = restoring
    restore("files:photos/a/", "--as", f"{name}/old/")
    _, headers, body = cluster.s3("GET", f"{name}/old/large")
    assert (body, headers["content-language"], headers["x-amz-meta-by"]) == (
        sample.PHOTO,
        "de",
        "ann",
    )
    cluster.s3("PUT", f"{name}/old/small", b"mine")
    assert "old/small" in restore("files:photos/a/", "--as", f"{name}/old/", code=5)
    assert cluster.s3("GET", f"{name}/old/small")[2] == b"mine"
    restore("files:photos/a/", "--as", f"{name}/old/", "--overwrite")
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


def test_a_subtree_and_a_subject(restoring):
    cluster, restore, name = restoring
    restore("tree:/app", "--as", f"/old/{name}")
    tree = cluster.tree()
    assert sorted(tree.get_children(f"/old/{name}")) == ["config", "gone"]
    assert tree.get(f"/old/{name}/config")[0] == b"first"
    tree.stop()
    restore("schema:a", code=5)
    restore("schema:a", "--as", name)
    assert b'"id":1' in cluster.http("GET", f"/subjects/{name}/versions/latest")[2]
    assert "expected" in restore("nothing:a", code=2)
