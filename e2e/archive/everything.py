"""Creates and describes every kind of thing that the reference offers, with its options.

A new kind of thing, or a new option of one, belongs here.
"""

import base64
import hashlib
import json
import re
import struct

from kazoo.protocol.serialization import Create
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

# While administrators need no password, only this login shows the hashes in an ACL.
TREE_LOGIN = "--auth=digest:ann:pw"
YEAR_2100_MS = 4_102_444_800_000
# By name, the words of ID.CREATE.
NAMESPACES = {
    "plain": "RANGES",
    "first": "RANGES FIRST 1000",
    "strict": "RANGES STRICT",
    "wide": f"RANGES FIRST {2**60} STRICT",
    "flakes": "SNOWFLAKE",
    "bits": "SNOWFLAKE BITS 42 8 13",
    "start": "SNOWFLAKE START 1700000000000",
    "wait": "SNOWFLAKE WAIT 7",
    "borrow": "SNOWFLAKE BORROW 9",
    "fail": "SNOWFLAKE FAIL",
}
for layout in ["snowflake", "leaf", "javascript", "seconds", "uidgenerator", "sonyflake"]:
    NAMESPACES[layout] = f"SNOWFLAKE LAYOUT {layout}"
    NAMESPACES[f"{layout} bits"] = f"SNOWFLAKE LAYOUT {layout} BITS 43 9 7 START 5 WAIT 1"
# By name, the words of UNDERPIN.BUCKET CREATE.
BUCKETS = {
    "leaderless": "",
    "quorums": "COPIES 1 READ 1 WRITE 1",
    "paxos": "PAXOS",
    "one-paxos": "COPIES 1 PAXOS",
    "hashed": "SHARDS 2",
    "tuned": "SHARDS 3 SPLIT 70000000 COPIES 1",
    "ordered": "ORDERED",
    "large": "ORDERED SPLIT 5000000000 COPIES 5",
}
POLICIES = ["noeviction", "volatile-ttl"] + [
    f"{keys}-{order}" for keys in ["allkeys", "volatile"] for order in ["lru", "lfu", "random"]
]
TOPICS = {
    "plain": [],
    "tuned": ["--partitions=2"]
    + [
        f"--config={setting}"
        for setting in [
            "retention.ms=360000000",
            "retention.bytes=100000000",
            "max.message.bytes=50000",
            "message.timestamp.type=LogAppendTime",
            "segment.bytes=2000000",
            "segment.ms=36000000",
            "replication.factor=1",
        ]
    ],
    "compacted": ["--config=cleanup.policy=compact", "--config=delete.retention.ms=36000000"],
    **{kind: [f"--type={kind}"] for kind in ["normal", "fifo", "delay", "transaction"]},
}
RULE = "<Filter><Prefix>tmp/</Prefix></Filter><Expiration><Days>7</Days></Expiration>"
TAGS = "<Tagging><TagSet><Tag><Key>team</Key><Value>a</Value></Tag></TagSet></Tagging>"
POLICY = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
POLICY["Resource"] = "arn:aws:s3:::tuned/public/*"
# By their subresources, the settings of an S3 bucket.
S3_SETTINGS = {
    "versioning": "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    "object-lock": "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
    "<DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
    "</ObjectLockConfiguration>",
    "lifecycle": f"<LifecycleConfiguration><Rule><ID>tmp</ID><Status>Enabled</Status>{RULE}</Rule>"
    "</LifecycleConfiguration>",
    "cors": "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin>"
    "<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>",
    "tagging": TAGS,
    "policy": json.dumps({"Version": "2012-10-17", "Statement": [POLICY]}),
    "publicAccessBlock": "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls>"
    "</PublicAccessBlockConfiguration>",
    "ownershipControls": "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerPreferred"
    "</ObjectOwnership></Rule></OwnershipControls>",
    "notification": "<NotificationConfiguration><QueueConfiguration><Id>new</Id>"
    "<Queue>arn:aws:sqs:::plain</Queue><Event>s3:ObjectCreated:Copy</Event>"
    "</QueueConfiguration></NotificationConfiguration>",
}
SQL = [
    "CREATE DATABASE d COLLATE utf8mb4_bin",
    "USE d",
    "CREATE TABLE parent (id INT PRIMARY KEY, name VARCHAR(20) UNIQUE COMMENT 'c', j JSON, "
    "e ENUM('a', 'b') DEFAULT 'b', twice INT AS (id * 2) STORED, v INT AS (id + 1), "
    "hidden INT INVISIBLE, CHECK (id > 0), KEY (e, twice DESC), KEY ((id + 2))) COMMENT 'table'",
    "CREATE TABLE child (id BIGINT AUTO_INCREMENT PRIMARY KEY, p INT, body TEXT, FULLTEXT (body), "
    "FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE)",
    "CREATE TABLE flakes (id BIGINT AUTO_INCREMENT SNOWFLAKE PRIMARY KEY, at POINT)",
    "CREATE TABLE parts (n INT) PARTITION BY RANGE (n) "
    "(PARTITION low VALUES LESS THAN (5), PARTITION high VALUES LESS THAN MAXVALUE)",
    "CREATE VIEW names AS SELECT name FROM parent WHERE id > 0 WITH CHECK OPTION",
    "CREATE PROCEDURE p(IN n INT) COMMENT 'p' SQL SECURITY INVOKER SELECT n",
    "CREATE FUNCTION f(n INT) RETURNS INT DETERMINISTIC RETURN n + 1",
    "CREATE TRIGGER t BEFORE INSERT ON child FOR EACH ROW SET NEW.body = UPPER(NEW.body)",
    "CREATE EVENT e ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DO 0",
    "INSERT INTO parent (id, name, j) VALUES (1, 'ann', '{\"a\": 1}')",
    "INSERT INTO child (p, body) VALUES (1, 'some words')",
    "INSERT INTO flakes (at) VALUES (POINT(1, 2))",
    "INSERT INTO parts VALUES (1), (9)",
    "ANALYZE TABLE parent UPDATE HISTOGRAM ON e",
    "CREATE USER clerk IDENTIFIED BY 'secret'",
    "CREATE ROLE readers",
    "GRANT SELECT ON d.* TO readers",
    "GRANT readers TO clerk",
    "GRANT INSERT ON d.child TO clerk WITH GRANT OPTION",
    "SET GLOBAL long_query_time = 7",
    "CREATE CHANGEFEED 'changes' FOR d.unchanged",
    "XA START 'x'",
    "INSERT INTO parts VALUES (2)",
    "XA END 'x'",
    "XA PREPARE 'x'",
]
SQL_QUERIES = [
    "SHOW CREATE DATABASE d",
    *[f"SHOW CREATE TABLE d.{name}" for name in ["parent", "child", "flakes", "parts", "names"]],
    *[f"SELECT * FROM d.{name}" for name in ["parent", "child", "flakes", "parts", "names"]],
    *[f"SHOW CREATE {it}" for it in ["PROCEDURE d.p", "FUNCTION d.f", "TRIGGER d.t", "EVENT d.e"]],
    "SELECT id FROM d.child WHERE MATCH (body) AGAINST ('words')",
    "SELECT * FROM information_schema.COLUMN_STATISTICS",
    "SHOW GRANTS FOR clerk",
    "SHOW GRANTS FOR readers",
    "SELECT @@GLOBAL.long_query_time",
    "XA RECOVER",
]
SCHEMAS = {
    "avro": ("AVRO", '{"type": "record", "name": "A", "fields": []}'),
    "proto": ("PROTOBUF", 'syntax = "proto3"; message A {}'),
    "json": ("JSON", '{"type": "object"}'),
}


def ask(cluster, method, path, body=None, headers=None):
    status, _, answer = cluster.http(method, path, body, headers)
    assert status < 300, (path, status, answer)
    return answer


def show(cluster, path, *changing):
    """The JSON of a route, without the fields that change by themselves."""

    def lasting(fields):
        return {name: value for name, value in fields.items() if name not in changing}

    return json.loads(ask(cluster, "GET", path), object_hook=lasting)


def s3(cluster, method, path, body=None, **more):
    headers = {name.replace("_", "-"): value for name, value in more.items()}
    body = body.encode() if isinstance(body, str) else body
    headers["content-md5"] = base64.b64encode(hashlib.md5(body or b"").digest()).decode()
    headers.setdefault("content-type", "application/octet-stream")
    return ask(cluster, method, f"/v1/files/s3/{path}", body, headers).decode()


def create_ids(cluster):
    for name, words in NAMESPACES.items():
        cluster.redis().execute_command("ID.CREATE", name, *words.split())
    cluster.redis().execute_command("ID.RANGE first 10")


def describe_ids(cluster):
    call = cluster.redis().execute_command
    found = {}
    for name in call("ID.NAMES"):
        info = call("ID.INFO", name)
        found[name] = info if b"next" in info else call("ID.SUPPLY", name, 1)[-1]
    return found


def create_keys(cluster):
    keys = cluster.redis()
    for name, words in BUCKETS.items():
        keys.execute_command("UNDERPIN.BUCKET", "CREATE", name, *words.split())
        cluster.redis(name).set("key", name, pxat=YEAR_2100_MS)
    for value in ["one", "sibling"]:
        cluster.redis("leaderless").execute_command("UNDERPIN.PUT", "both", value, "")
    for cache, policy in [*enumerate(POLICIES, 1), ("hashed", "allkeys-lru")]:
        keys.execute_command("UNDERPIN.BUCKET", "LIMIT", cache, "100mb", policy)
    keys.execute_command("UNDERPIN.BUCKET COPIES hashed 5")
    keys.execute_command("UNDERPIN.NODE COPIES 5")
    for command in [
        "SET string a",
        "HSET hash a 1 b 2",
        f"HPEXPIREAT hash {YEAR_2100_MS} FIELDS 1 a",
        "RPUSH list a b",
        "SADD set a",
        "ZADD sorted 1.5 a",
        f"PEXPIREAT sorted {YEAR_2100_MS}",
        "PFADD log a",
        "GEOADD places 13 52 a",
        "XADD stream 5-1 a 1",
        "XGROUP CREATE stream group 0",
        "XREADGROUP GROUP group ann STREAMS stream >",
    ]:
        keys.execute_command(*command.split())
    keys.function_load("#!lua name=lib\nredis.register_function('f', function() return 1 end)")


def describe_keys(cluster):
    keys = cluster.redis()
    found = {it: keys.execute_command("UNDERPIN.BUCKET", it) for it in ["LIST", "LIMITS"]}
    found["replicas"] = json.loads(keys.execute_command("UNDERPIN.STATUS JSON"))["default_replicas"]
    for name in BUCKETS:
        found[name] = cluster.redis(name).get("key"), cluster.redis(name).pexpiretime("key")
    found["both"] = sorted(cluster.redis("leaderless").execute_command("UNDERPIN.VERSIONS both")[1])
    found["keys"] = {key: (keys.type(key), keys.pexpiretime(key)) for key in keys.keys()}
    for command in [
        "GET string",
        "HGETALL hash",
        "HPEXPIRETIME hash FIELDS 2 a b",
        "LRANGE list 0 -1",
        "SMEMBERS set",
        "ZSCORE sorted a",
        "PFCOUNT log",
        "GEOHASH places a",
        "XRANGE stream - +",
        "XPENDING stream group",
        "FUNCTION LIST WITHCODE",
    ]:
        found[command] = keys.execute_command(*command.split())
    return found


def create_users(cluster):
    rules = "on >one >two ~app:* %R~read:* &news +@read +set -keys %L~jobs* %I~plain %T~/app* "
    rules += "%V~/shown* %B~hashed %S~topics:read:plain"
    selector = "(%B~ordered %R~* +@read)"
    cluster.redis().execute_command("ACL", "SETUSER", "app", *rules.split(), selector)
    cluster.run("user", "set", "off", "off", "nopass")
    cluster.run("user", "token", "app")
    cluster.run("user", "key", "create", "app")
    limits = ["--connections=9", "--requests=99", "--bytes=10MiB", "--statement-time=30s"]
    cluster.run("user", "quota", "app", *limits)


def describe_users(cluster):
    commands = ["user list", "user show app", "user key list", "user quota app"]
    found = {command: cluster.run(*command.split()) for command in commands}
    return found | {"stored": cluster.redis().execute_command("UNDERPIN.USERS")}


class CreateWithTtl:
    """ZooKeeper's request createTTL, which kazoo lacks."""

    type, deserialize = 21, Create.deserialize

    def serialize(self):
        return Create("/expiring", b"", OPEN_ACL_UNSAFE, 5).serialize() + struct.pack("!q", 10**9)


class CreateContainer:
    """The same for createContainer."""

    type, deserialize = 19, Create.deserialize

    def serialize(self):
        return Create("/container", b"", OPEN_ACL_UNSAFE, 4).serialize()


def create_tree(cluster):
    tree = cluster.tree()
    tree.create("/app/config", b"\0\xff", makepath=True)
    tree.delete(tree.create("/app/job-", sequence=True))
    tree.create("/app/job-", b"second", sequence=True)
    readable = [make_digest_acl("ann", "pw", all=True), make_acl("world", "anyone", read=True)]
    tree.create("/guarded", b"x", acl=readable)
    tree.create("/zookeeper/quota/app/zookeeper_limits", b"count=99,bytes=-1", makepath=True)
    for request in [CreateWithTtl(), CreateContainer()]:
        tree._call(request, result := tree.handler.async_result())
        result.get()
    tree.stop()


def describe_tree(cluster):
    tree, found, paths = cluster.tree(), {}, ["/"]
    tree.add_auth("digest", "ann:pw")
    while paths:
        data, stat = tree.get(path := paths.pop())
        found[path] = data, stat.ephemeralOwner, tree.get_acls(path)[0]
        paths += [f"{path.rstrip('/')}/{name}" for name in tree.get_children(path)]
    tree.stop()
    # This one names the cluster's own nodes.
    del found["/zookeeper/config"]
    return found


def create_topics(cluster):
    for name, flags in TOPICS.items():
        cluster.run("topic", "create", name, *flags)
    cluster.run("topic", "set", "tuned", "--partitions=3")
    cluster.run("topic", "quota", "tuned", "1GiB")
    records = {"records": [{"key": f"k{n}", "value": str(n)} for n in range(3)]}
    for name in ["plain", "tuned", "compacted"]:
        ask(cluster, "POST", f"/v1/topics/{name}/records", records)
    cluster.run("group", "reset", "readers", "plain", "--to=2")
    cluster.run("message", "send", "normal", "dead", "--tag=t")
    cluster.run("message", "receive", "normal", "workers", "--reject", "--wait-ms=30000")
    cluster.run("message", "send", "fifo", "first", "--key=group")
    cluster.run("message", "send", "delay", "later", "--delay-ms=36000000")
    cluster.run("message", "send", "transaction", "half")


def describe_topics(cluster):
    found = {}
    for name in [*TOPICS, "changes"]:
        topic = show(cluster, f"/v1/topics/{name}")
        logs = [(log["start"], log["end"]) for log in topic.pop("logs")]
        found[name] = topic, logs, sorted(cluster.values(name))
    for path in [
        "consumer-groups/readers",
        "messages",
        "messages/normal/groups",
        "messages/normal/groups/workers/dead",
        "messages/delay/held?state=delayed",
    ]:
        found[path] = show(cluster, f"/v1/{path}")
    found["half"] = show(cluster, "/v1/messages/transaction/held?state=half", "due_ms", "checks")
    return found


def create_schemas(cluster):
    for subject, (kind, schema) in SCHEMAS.items():
        ask(
            cluster, "POST", f"/subjects/{subject}/versions", {"schemaType": kind, "schema": schema}
        )
    uses = '{"type": "record", "name": "B", "fields": [{"name": "a", "type": "A"}]}'
    references = [{"name": "A", "subject": "avro", "version": 1}]
    ask(cluster, "POST", "/subjects/uses/versions", {"schema": uses, "references": references})
    ask(cluster, "DELETE", "/subjects/json")
    ask(cluster, "PUT", "/config", {"compatibility": "FULL"})
    ask(cluster, "PUT", "/config/avro", {"compatibility": "FORWARD_TRANSITIVE"})
    ask(cluster, "PUT", "/mode/proto", {"mode": "READONLY"})
    ask(cluster, "PUT", "/mode?force=true", {"mode": "IMPORT"})


def describe_schemas(cluster):
    paths = ["schemas?deleted=true", "subjects", "config", "config/avro", "mode", "mode/proto"]
    return {path: ask(cluster, "GET", f"/{path}") for path in paths}


def create_files(cluster):
    s3(cluster, "PUT", "plain", x_amz_acl="public-read")
    s3(cluster, "PUT", "tuned")
    for name, setting in S3_SETTINGS.items():
        s3(cluster, "PUT", f"tuned?{name}", setting)
    cluster.run("fs", "quota", "s3://tuned", "1GiB")
    headers = {"content_type": "text/csv", "cache_control": "no-store", "x_amz_meta_owner": "ann"}
    s3(cluster, "PUT", "plain/object", "x" * 20_000, x_amz_tagging="a=b", **headers)
    s3(cluster, "PUT", "plain/reduced", "x", x_amz_storage_class="REDUCED_REDUNDANCY")
    for body in ["old", "new"]:
        s3(cluster, "PUT", "tuned/versions", body, x_amz_object_lock_legal_hold="ON")
    s3(cluster, "DELETE", "tuned/deleted")
    upload = re.search("<UploadId>(.*)</UploadId>", s3(cluster, "POST", "plain/parts?uploads"))[1]
    s3(cluster, "PUT", f"plain/parts?partNumber=1&uploadId={upload}", "y" * 20_000)


def describe_files(cluster):
    uploads = s3(cluster, "GET", "plain?uploads")
    upload = re.search("<UploadId>(.*)</UploadId>", uploads)[1]
    paths = ["", "plain", "plain?acl", "plain/object", "plain/object?tagging", "tuned?versions"]
    paths += [f"plain/parts?uploadId={upload}", "tuned/versions?retention"]
    paths += ["tuned/versions?legal-hold", *[f"tuned?{name}" for name in S3_SETTINGS]]
    found = {path: s3(cluster, "GET", path) for path in paths}
    headers = cluster.s3("HEAD", "plain/object")[1].items()
    found["headers"] = sorted(it for it in headers if not re.search("^date|request-id", it[0]))
    found["quota"] = show(cluster, "/v1/files/quotas/tuned", "counting", "used_bytes")
    return found | {"uploads": uploads}


def create_sql(cluster):
    cluster.sql(*SQL)


def describe_sql(cluster):
    found = {query: cluster.sql(query) for query in SQL_QUERIES}
    return found | {"changefeeds": [row[:2] for row in cluster.sql("SHOW CHANGEFEEDS")]}


def create_work(cluster):
    for kind in ["tcc", "xa"]:
        transaction = {"gid": kind, "trans_type": kind, "timeout_to_fail": 36_000}
        ask(cluster, "POST", "/api/dtmsvr/prepare", transaction | {"custom_data": "{}"})
    job = ["--input=s3://plain/reduced", "--output=s3://plain/words/", "--reducers=2", "--detach"]
    cluster.run("job", "run", "wordcount", *job)


def describe_work(cluster):
    paths = ["/v1/transactions/tcc", "/v1/transactions/xa", "/v1/jobs"]
    return {path: show(cluster, path, "now_ms") for path in paths}


KINDS = {
    "ids": (create_ids, describe_ids),
    "keys": (create_keys, describe_keys),
    "users": (create_users, describe_users),
    "tree": (create_tree, describe_tree),
    "topics": (create_topics, describe_topics),
    "schemas": (create_schemas, describe_schemas),
    "files": (create_files, describe_files),
    "sql": (create_sql, describe_sql),
    "work": (create_work, describe_work),
}


def create(cluster):
    for create_kind, _ in KINDS.values():
        create_kind(cluster)


def describe(cluster):
    """What a client can see of each thing, by its kind and its name."""
    return {
        (kind, name): value
        for kind, (_, describe_kind) in KINDS.items()
        for name, value in describe_kind(cluster).items()
    }
