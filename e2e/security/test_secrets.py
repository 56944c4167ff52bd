"""Secrets are sealed in data directories, backups and archives, and backups can be encrypted."""

import contextlib
import secrets

import botocore.exceptions
import pytest
from cluster import until

GIVEN = [b"secret-of-app", b"password-of-clerk", b"password-at-the-source"]
DATA = b"a-value-of-the-application"


def contents(path):
    """A running node may rename a file after it was listed. The listing then begins again."""
    while True:
        files = [path] if path.is_file() else [it for it in path.rglob("*") if it.is_file()]
        with contextlib.suppress(FileNotFoundError):
            return [file.read_bytes() for file in files]


def found_in(path, needles):
    files = contents(path)
    return [it for it in needles if any(it in file for file in files)]


def give_secrets(cluster, source_port=1):
    cluster.add_user("app", "~*", "+@all")
    sql = cluster.sql()
    sql.execute("CREATE USER clerk IDENTIFIED BY 'password-of-clerk'")
    sql.execute(
        f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {source_port}, "
        "SOURCE_USER = 'reader', SOURCE_PASSWORD = 'password-at-the-source', "
        "SOURCE_AUTO_POSITION = 1"
    )
    cluster.succeed("kv", "set", "k", DATA.decode())


def test_no_secret_lies_in_the_data_or_in_a_backup(make):
    cluster = make().start()
    give_secrets(cluster)
    cluster.s3("app").create_bucket(Bucket="photos")
    folder, key = cluster.folder, cluster.secrets()["sealing_key"]
    assert cluster.secrets()["sealed"] == {key: 2}
    assert (folder / "data").stat().st_mode & 0o777 == 0o700
    (folder / "backup.key").write_text(secrets.token_hex(32))
    cluster.succeed("backup", "plain")
    cluster.succeed("backup", "encrypted", "--key-file=backup.key")
    everything = [*GIVEN, DATA, (folder / "underpin.key").read_bytes().strip()]
    assert found_in(folder / "data", everything) == [DATA]
    assert found_in(folder / "plain", everything) == [DATA]
    assert found_in(folder / "encrypted", [*everything, b"photos", b"clerk", b"_sql"]) == []

    other = make("other").start()
    restore = ["restore", folder / "encrypted", f"--key-file={folder}/backup.key"]
    for words, why in [
        (restore[:2], "is encrypted"),
        ([*restore[:2], "--key-file=underpin.key"], "another key"),
        (restore, f"sealed with the key {key}"),
    ]:
        done = other.run(*words)
        assert done.returncode != 0 and why in done.stderr, done
    assert other.run("kv", "get", "k").returncode == 1
    other.succeed(*restore, "--without-secrets")
    assert other.succeed("kv", "get", "k").strip() == DATA.decode()
    other.sql("clerk", "password-of-clerk").execute("DO 1")
    assert other.sql().execute("SHOW REPLICA STATUS") == 1
    assert (other.secrets()["sealed"], other.secrets()["clear"]) == ({}, 0)


def test_an_archive_is_restored_with_the_old_key_and_sealed_with_the_new_one(make):
    source, cluster = make("source").start(), make().start()
    source.sql().execute("CREATE USER reader IDENTIFIED BY 'password-at-the-source'")
    source.sql().execute("GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader")
    give_secrets(cluster, source.ports["mysql"])
    cluster.succeed("archive", "run", "archive", "--once")
    cluster.close()

    other = make("other").start()
    restore = ["archive", "restore", cluster.folder / "archive", "--time=latest"]
    done = other.run(*restore)
    assert done.returncode == 4 and "--without-secrets" in done.stderr, done
    with open(other.folder / "underpin.key", "a") as keys:
        keys.write((cluster.folder / "underpin.key").read_text())
    other.restart(0)
    other.succeed(*restore)
    until("the new key", lambda: (it := other.secrets())["sealed"] == {it["sealing_key"]: 2})
    other.s3("app").list_buckets()
    source.sql().execute("CREATE DATABASE replicated")
    other.sql().execute("START REPLICA")
    until("the replica", lambda: other.sql().execute("SHOW DATABASES LIKE 'replicated'"))
    assert found_in(other.folder / "data", GIVEN) == []


def test_sealing_begins_and_keys_rotate_once_every_node_has_the_key(make):
    cluster = make(nodes=3)
    for config in map(cluster.config, range(3)):
        config.write_text(config.read_text().replace('key_file = "underpin.key"', ""))
    give_secrets(cluster.start())
    old, new = secrets.token_hex(32), secrets.token_hex(32)

    def roll(nodes, *keys):
        for node in nodes:
            (cluster.folder / f"{node}.key").write_text("\n".join(keys))
            cluster.restart(node, f"secrets.key_file={node}.key")

    def works_everywhere(user):
        return all(cluster.s3(user, node).list_buckets() for node in range(3))

    roll([0, 1], old)
    cluster.add_user("second")
    assert cluster.secrets()["clear"] == 3 and works_everywhere("second")
    roll([2], old)
    first = until("sealing", lambda: (it := cluster.secrets())["clear"] == 0 and it["sealed"])

    # The key of the stored secrets serves while a node is down.
    cluster.stop(2)
    roll([0], new, old)
    cluster.add_user("third")
    assert cluster.secrets()["sealed"] == {next(iter(first)): 4}
    cluster.start("secrets.key_file=2.key", nodes=[2])
    roll([1, 2], new, old)
    until("the new key", lambda: not cluster.secrets()["sealed"].keys() & first.keys())
    roll([0, 1, 2], new)
    assert works_everywhere("app") and works_everywhere("third")
    assert found_in(cluster.folder / "data", [b"secret-of-third"]) == []

    roll([2], old)
    with pytest.raises(botocore.exceptions.ClientError, match="InvalidAccessKeyId"):
        cluster.s3("app", 2).list_buckets()
    log = cluster.folder / "2.log"
    until("the node's error", lambda: "refuses the access keys" in log.read_text())
