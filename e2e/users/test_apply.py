"""`underpin apply` and the rules of users, as real clients see the result."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

import boto3
import pymysql
import pytest
import redis
from botocore.exceptions import ClientError
from clients import HOST, until
from confluent_kafka.admin import AdminClient, ConfigResource

SHOP = Path(__file__).parents[2] / "examples/shop/init/1-shop.apply.toml"
REDIS_PORT = int(os.environ["UNDERPIN_ENDPOINT"].split(":")[1])
admin = redis.Redis(HOST, REDIS_PORT, decode_responses=True)

WHOLE = """
[users.app]
password = { env = "PASSWORD" }
access_keys.APP1 = { file = "secret" }
rules = ["~app:* +@all", "(%B~pages ~* +get)", "%S~sql:*:app.*", "%S~topics:*:app.*",
         "%S~files:*:uploads/*"]
quota = { connections = 50, bytes = "1GiB", statement_time = "2m" }

[sql_databases.app]
collation = "latin1_bin"

[topics."app.events"]
partitions = 2
cleanup.policy = ["compact", "delete"]
"retention.ms" = "1h"
min.cleanable.dirty.ratio = 0.25
quota.bytes = "1GiB"

[s3_buckets.uploads]
versioning = true
quota = "1TiB"
policy = '''{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Principal": "*",
  "Action": "s3:PutObject", "Resource": "arn:aws:s3:::uploads/closed/*"}]}'''
cors = [{ allowed_methods = ["GET"], allowed_origins = ["https://example.com"] }]
lifecycle = [
  { id = "tmp", filter.prefix = "tmp/", expiration.date = 2040-01-01T00:00:00Z },
  { filter = {}, noncurrent_version_expiration.newer_noncurrent_versions = 3 },
]

[key_buckets]
pages = { kind = "sharded", shards = 2, replicas = 1 }
sorted = { kind = "ordered", split_at = "64MiB" }
carts = { kind = "leaderless", replicas = 1 }
votes = { kind = "paxos", replicas = 1 }

[caches]
pages = { size = "1MiB", policy = "allkeys-lfu" }
"""


def underpin(*words: object, code: int = 0, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [os.environ["UNDERPIN_BIN"], *map(str, words), "--timeout=60s"]
    done = subprocess.run(command, capture_output=True, text=True, env=os.environ | variables)
    assert done.returncode == code, done.stdout + done.stderr
    return done


def written(folder: Path, text: str, name: str = "cluster.toml") -> Path:
    (folder / name).write_text(text)
    return folder / name


def mysql(user: str, password: str) -> Any:
    port = int(os.environ["PORT_MYSQL"])
    return pymysql.connect(host=HOST, port=port, user=user, password=password, autocommit=True)


def rows(connection: Any, statement: str) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(statement)
        return list(cursor.fetchall())


def s3(key: str, secret: str) -> Any:
    url = f"http://{HOST}:{os.environ['PORT_S3']}"
    keys = {"aws_access_key_id": key, "aws_secret_access_key": secret}
    return boto3.client("s3", endpoint_url=url, region_name="us-east-1", **keys)


def test_whole_file_is_in_force_and_is_printed_back(tmp_path: Path) -> None:
    file, secret = written(tmp_path, WHOLE), written(tmp_path, "first-secret\r\n", "secret")
    planned = underpin("apply", "--check", file, code=1, PASSWORD="sesame")
    assert "app" not in admin.acl_users()
    made = underpin("apply", file, PASSWORD="sesame")
    assert made.stdout == planned.stdout and made.stderr == "9 changes made\n"
    assert "sesame" not in made.stdout and "first-secret" not in made.stdout

    keys = redis.Redis(HOST, REDIS_PORT, username="app", password="sesame")
    assert keys.set("app:1", "x")
    with pytest.raises(redis.exceptions.NoPermissionError):
        keys.get("other")
    assert "latin1_bin" in rows(mysql("app", "sesame"), "SHOW CREATE DATABASE app")[0][1]
    kafka = AdminClient(
        {
            "bootstrap.servers": f"{HOST}:{os.environ['PORT_KAFKA']}",
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": "app",
            "sasl.password": "sesame",
        }
    )
    assert len(kafka.list_topics(timeout=60).topics["app.events"].partitions) == 2
    [config] = kafka.describe_configs([ConfigResource("topic", "app.events")]).values()
    assert config.result()["retention.ms"].value == "3600000"
    assert config.result()["cleanup.policy"].value == "compact,delete"
    files = s3("APP1", "first-secret")
    assert files.put_object(Bucket="uploads", Key="a", Body=b"a")["VersionId"]
    with pytest.raises(ClientError, match="AccessDenied"):
        files.put_object(Bucket="uploads", Key="closed/a", Body=b"a")
    rule = files.get_bucket_lifecycle_configuration(Bucket="uploads")["Rules"][0]
    assert (rule["Filter"], rule["Expiration"]["Date"].year) == ({"Prefix": "tmp/"}, 2040)
    assert files.get_bucket_cors(Bucket="uploads")["CORSRules"][0]["AllowedMethods"] == ["GET"]
    [cache] = admin.execute_command("UNDERPIN.BUCKET", "LIMITS")
    assert cache[1::2] == ["pages", 1 << 20, "allkeys-lru"]

    stored = admin.execute_command("UNDERPIN.USERS")
    assert "$sealed" in stored
    assert underpin("apply", "--prune", file, PASSWORD="sesame").stdout == ""
    assert admin.execute_command("UNDERPIN.USERS") == stored
    printed = underpin("apply", "--print").stdout
    assert "sesame" not in printed and "secret" not in printed and "pbkdf2" not in printed
    underpin("apply", "--check", "--prune", written(tmp_path, printed, "printed.toml"))

    secret.write_text("second-secret")
    changed = underpin("apply", file, PASSWORD="barley").stdout
    assert changed == "change users.app\n  ~ password (secret)\n  ~ access_keys (secret)\n"
    assert rows(mysql("app", "barley"), "SELECT 1") == [(1,)]
    with pytest.raises(pymysql.OperationalError, match="1045"):
        mysql("app", "sesame")
    s3("APP1", "second-secret").head_object(Bucket="uploads", Key="a")
    with pytest.raises(ClientError, match="403"):
        files.head_object(Bucket="uploads", Key="a")


def test_whole_rotation_keeps_two_passwords_and_ends_nopass(tmp_path: Path) -> None:
    admin.execute_command("ACL SETUSER turning on nopass +ping")
    file = written(tmp_path, '[users.turning]\npassword = [{ env = "OLD" }, { env = "NEW" }]')
    underpin("apply", file, OLD="one", NEW="two")
    underpin("apply", "--check", file, OLD="two", NEW="one")
    for password in ("one", "two"):
        assert redis.Redis(HOST, REDIS_PORT, username="turning", password=password).ping()
    with pytest.raises(redis.exceptions.AuthenticationError):
        redis.Redis(HOST, REDIS_PORT, username="turning", password="three").ping()


def test_shop_differs_after_changes_by_hand_until_it_is_applied() -> None:
    underpin("apply", SHOP)
    underpin("apply", "--check", SHOP)
    admin.execute_command("ACL SETUSER boss on >sesame accesskey:BOSS:boss-secret +@all ~*")
    rows(mysql("boss", "sesame"), "ALTER DATABASE shop COLLATE utf8mb4_bin")
    s3("BOSS", "boss-secret").delete_bucket_lifecycle(Bucket="invoices")
    underpin("topic", "set", "orders", "--config", "retention.ms=60000")
    admin.execute_command("UNDERPIN.BUCKET LIMIT 0 0")
    admin.execute_command("ACL SETUSER analyst %S~sql:drop:shop.* maxstatementms:0")
    found = underpin("apply", "--check", SHOP, code=1)
    assert found.stdout.splitlines() == [
        "change topics.orders",
        "  ~ retention.ms = 60000 -> 2592000000",
        "change s3_buckets.invoices",
        '  + lifecycle: { expiration = { days = 3653 }, filter = { prefix = "" }, '
        'id = "ten-years", status = "Enabled" }',
        "change sql_databases.shop",
        '  ~ collation = "utf8mb4_bin" -> "utf8mb4_0900_ai_ci"',
        "create caches.0",
        '  + size = "100MiB"',
        '  + policy = "volatile-lru"',
        "change users.analyst",
        '  - rules: "%S~sql:drop:shop.*"',
        '  + quota.statement_time = "30s"',
    ]
    assert "--prune would remove users.boss" in found.stderr
    assert underpin("apply", SHOP).stdout == found.stdout
    assert underpin("apply", "--check", SHOP).stdout == ""
    assert "drop" not in admin.execute_command("UNDERPIN.USERS")


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("[topic.a]", ":3: unknown section `topic`; did you mean `topics`?"),
        ("[topics.a]\nretension.ms = 1", ":4: topics.a: retension.ms: unknown key; did you mean"),
        ("[topics.a.b]\npartitions = 1", "a name with dots needs quotes"),
        ("[topics.a]\nremote.storage.enable = true", "tiered storage is disabled"),
        ("[[topics]]\nname = 'a'", "expected tables such as [topics.NAME]"),
        ("[users.a]\npassword = 'hunter2'", "a secret must not be in this file"),
        ("[users.a]\nrules = ['>hunter2']", "secrets belong in the keys"),
        ("[users.a]\npassword = { env = 'NOT_SET' }", "cannot read the variable NOT_SET"),
        ("[users.a]\nrules = ['%S~sql:selct:a.*']", "did you mean `%S~sql:select:a.*`?"),
        ("[users.a]\nrules = ['+gte']", "`+gte` is no permission"),
        ("[s3_buckets.abc]\npolicy = '{'", "s3_buckets.abc: policy:"),
        (
            "[[s3_buckets.abc.lifecycle]]\nfilter.prefx = 'a/'\nexpiration.days = 1",
            "unknown key `prefx`; did you mean `prefix`?",
        ),
    ],
)
def test_safe_when_a_line_is_wrong(tmp_path: Path, text: str, said: str) -> None:
    refused = underpin("apply", written(tmp_path, f"[sql_databases.early]\n\n{text}"), code=2)
    assert refused.stdout == ""
    assert said in refused.stderr and "hunter2" not in refused.stderr


def test_safe_when_a_change_is_impossible(tmp_path: Path) -> None:
    start = "[topics.wide]\npartitions = 2\n[key_buckets.b]\nkind = 'ordered'\n"
    underpin("apply", written(tmp_path, start))
    before = underpin("apply", "--print").stdout
    wrong = start.replace("2", "1").replace("ordered", "paxos") + (
        "[topics.another]\n[caches.c]\nsize = '1MiB'\npolicy = 'noeviction'\n"
        "[users.default]\nrules = ['+@read']"
    )
    said = underpin("apply", written(tmp_path, wrong), code=5).stderr
    for part in ("cannot go back to 1", "cannot be changed", "no key bucket", "no administrator"):
        assert part in said
    assert underpin("apply", "--print").stdout == before


def test_safe_rules_leave_an_account_closed(tmp_path: Path) -> None:
    admin.execute_command("ACL SETUSER manager on >sesame +@all ~*")
    manager = mysql("manager", "sesame")
    rows(manager, "CREATE USER closed@'10.1.%' IDENTIFIED BY 'old' REQUIRE SSL ACCOUNT LOCK")
    before = rows(manager, "SHOW CREATE USER closed@'10.1.%'")
    named = written(tmp_path, "users.closed.rules = ['%S~sql:select:shop.*']")
    underpin("apply", named)
    underpin("apply", "--check", named)
    assert rows(manager, "SHOW CREATE USER closed@'10.1.%'") == before
    assert len(rows(manager, "SHOW GRANTS FOR closed@'10.1.%'")) == 2
    pruning = written(tmp_path, "users.closed = {}\nusers.manager.rules = ['+@all', '~*']")
    underpin("apply", "--prune", pruning)
    assert rows(manager, "SHOW CREATE USER closed@'10.1.%'") == before
    assert len(rows(manager, "SHOW GRANTS FOR closed@'10.1.%'")) == 1
    admin.execute_command("ACL DELUSER closed manager")


def test_safe_pruning_keeps_data_and_what_protects_it(tmp_path: Path) -> None:
    full = """
        topics.kept = { retention.ms = -1, cleanup.policy = "compact", max.message.bytes = 9000 }
        topics.unnamed = {}
        s3_buckets.kept = { versioning = true, quota = "1MiB" }
        s3_buckets.unnamed = {}
        sql_databases = { kept = {}, unnamed = {} }
        caches.3 = { size = "1MiB", policy = "noeviction" }
        users = { kept = { rules = ["+get"], quota.requests = 5 }, unnamed = {} }
    """
    underpin("apply", written(tmp_path, full))
    data = written(tmp_path, "[topics.kept]\n[s3_buckets.kept]\n[sql_databases.kept]", "data.toml")
    others = written(tmp_path, "[caches]\n[users.kept]", "others.toml")
    assert underpin("apply", data, others).stdout == ""
    assert "users" not in underpin("apply", "--prune", "--check", data, code=1).stdout
    assert underpin("apply", "--prune", data, others).stdout.splitlines() == [
        "change topics.kept",
        "  - max.message.bytes = 9000",
        "change s3_buckets.kept",
        '  - quota = "1MiB"',
        "remove caches.3",
        "remove users.unnamed",
        "change users.kept",
        '  - rules: "+get"',
        "  - quota.requests = 5",
    ]
    underpin("apply", "--prune", "--check", data, others)
    assert admin.acl_users() == ["default", "kept"]
    config = json.loads(underpin("topic", "show", "kept", "--json").stdout)["config"]
    assert config == {"cleanup.policy": "compact", "retention.ms": "-1"}
    assert underpin("apply", "--print").stdout.count(".unnamed]") == 3


@pytest.mark.parametrize(
    ("rule", "said"),
    [
        ("%S~sql:selct:shop.*", "`%S~sql:select:shop.*`"),
        ("%S~topic:read:*", "`%S~topics:read:*`"),
        ("(+get %S~SQL:SELECT:*)", "`%S~sql:select:*`"),
        ("%S~mysql:select:shop.*", "`%S~sql:select:shop.*`"),
        ("%S~kafka:read:orders", "`%S~topics:read:orders`"),
        ("%S~s3:read:photos", "`%S~files:read:photos/*`"),
        ("%S~sql:select:shop", "`%S~sql:select:shop.*`"),
        ("%S~topics:read", "`%S~topics:read:*`"),
        ("%S~topics:consume:*", "expected one of read, write, manage"),
    ],
)
def test_rules_that_allow_nothing_are_refused(rule: str, said: str) -> None:
    with pytest.raises(redis.ResponseError) as refusal:
        admin.execute_command("ACL", "SETUSER", "typist", "on", rule)
    assert said in str(refusal.value)
    assert "typist" not in admin.acl_users()


def test_rules_with_wildcards_and_those_of_accounts_are_taken() -> None:
    rules = "* sql:* *:read:* sql:sel*:a.b t?pics:*:x sql:admin:server files:read:*.jpg"
    rules += " kafka:group-describe:* mysql:require:ssl monitor:metrics:* [st]*:read:a"
    admin.execute_command("ACL", "SETUSER", "wild", *(f"%S~{it}" for it in rules.split()))
    assert admin.acl_getuser("wild")["keys"] == [f"%S~{it}" for it in rules.split()]


def test_rules_that_are_stored_survive_a_change_and_a_restore(tmp_path: Path) -> None:
    # A restore's own rule stands in for the earlier release that has stored the mistake.
    wrong = "%S~sql:selct:shop.*"
    for name in ("old", "default"):
        admin.execute_command("ACL", "SETUSER", name, wrong, "incarnation:0:0")
    admin.execute_command("ACL", "SETUSER", "old", "reset", "on", wrong, "+get")
    underpin("backup", tmp_path / "backup")
    admin.execute_command("ACL SETUSER default resetservices")
    admin.execute_command("ACL DELUSER old")
    underpin("restore", tmp_path / "backup", "--merge")
    until("both users", lambda: admin.execute_command("UNDERPIN.USERS").count(wrong) == 2)


def limit_statements(user: str, time: str) -> str:
    """Sets the quota, and logs in: a login waits until the node has read the change."""
    said = underpin("user", "quota", user, "--statement-time", time).stdout
    mysql(user, "sesame").close()
    return said


def test_rules_limit_the_time_of_every_statement() -> None:
    admin.execute_command("ACL SETUSER analyst on >sesame %S~sql:*")
    analyst = mysql("analyst", "sesame")
    for statement in (
        "CREATE DATABASE slow",
        "USE slow",
        "CREATE TABLE t (id INT PRIMARY KEY, a INT)",
        "INSERT INTO t VALUES " + ",".join(f"({it}, 0)" for it in range(100)),
        "CREATE PROCEDURE forever() BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; "
        "LOOP DO 1; END LOOP; END",
        "SET max_execution_time = 3600000",
    ):
        rows(analyst, statement)
    said = limit_statements("analyst", "300ms")
    assert said.endswith("milliseconds a statement: 300\n")
    endless = "SUM(a.id * b.id * c.id * d.id * e.id * f.id) FROM t a, t b, t c, t d, t e, t f"
    for statement in (
        f"SELECT {endless}",
        f"SELECT /*+ MAX_EXECUTION_TIME(3600000) */ {endless}",
        f"INSERT INTO t SELECT 1000, {endless}",
        f"SET @sum = (SELECT {endless})",
        f"CREATE TABLE c SELECT 1 n, {endless}",
        "CALL forever()",
    ):
        with pytest.raises(pymysql.OperationalError, match="3024"):
            rows(analyst, statement)
    limit_statements("analyst", "0")
    assert rows(analyst, "SELECT SLEEP(0.5), COUNT(*) FROM t") == [(0, 100)]
    assert rows(analyst, "SHOW TABLES") == [("t",)]


def test_rules_take_back_a_change_of_a_table_that_runs_out_of_time() -> None:
    admin.execute_command("ACL SETUSER hurried on >sesame %S~sql:*")
    hurried = mysql("hurried", "sesame")
    for statement in (
        "CREATE DATABASE hurry",
        "USE hurry",
        "CREATE TABLE t (id INT PRIMARY KEY, a INT)",
        "INSERT INTO t VALUES " + ",".join(f"({it}, 0)" for it in range(10_000)),
    ):
        rows(hurried, statement)
    costly = "CRC32(SHA2(REPEAT('x', 1000000 + id), 512))"
    for change in (f"ADD INDEX added (({costly}))", f"ADD added BIGINT AS ({costly}) STORED"):
        limit_statements("hurried", "1s")
        with pytest.raises(pymysql.OperationalError, match="3024"):
            rows(hurried, f"ALTER TABLE t {change}")
        limit_statements("hurried", "0")
        rows(hurried, "SET lock_wait_timeout = 20")
        rows(hurried, "ALTER TABLE t ADD added INT, ADD INDEX added (a)")
        rows(hurried, "ALTER TABLE t DROP INDEX added, DROP added")
