"""What statements do to `underpin_topics` and `underpin_groups`, as Kafka's clients see it."""

import datetime
import io
import json
import subprocess
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import fastavro
import pymysql
import pytest
import sqlalchemy
from clients import committed, create_topic, read_all
from confluent_kafka import Producer
from servers import Cluster, until
from sqlalchemy.orm import DeclarativeBase, Session

EXAMPLE = Path(__file__).parents[2] / "examples/one-commit/orders.py"
OWN_COLUMNS = ["_partition", "_offset", "_timestamp", "_key", "_value", "_headers"]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("tables")) as cluster:
        cluster.sql("CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY, v TEXT)")
        yield cluster


class Client:
    def __init__(self, cluster, user="default"):
        port = cluster.port("mysql")
        self.connection = pymysql.connect(host="127.0.0.1", port=port, user=user, autocommit=True)
        self.cursor = self.connection.cursor()

    def __call__(self, *statements):
        for statement in statements:
            self.cursor.execute(statement)
        return list(self.cursor.fetchall())

    def column(self, query):
        return [row[0] for row in self(query)]

    def error(self, statement):
        with pytest.raises(pymysql.Error) as failure:
            self(statement)
        return failure.value.args[0]

    def examined(self, query):
        status = "SHOW STATUS LIKE 'Innodb_rows_read'"
        before, rows = int(self(status)[0][1]), self(query)
        return len(rows), int(self(status)[0][1]) - before


@pytest.fixture
def sql(cluster):
    client = Client(cluster)
    client("USE underpin_topics")
    yield client
    client.connection.close()


def send(topic, value):
    return f"INSERT INTO underpin_topics.{topic} (_key, _value) VALUES ('k', '{value}')"


def values(sql, topic):
    return b"".join(sql.column(f"SELECT _value FROM underpin_topics.{topic}")).decode()


def delete_topic(cluster, topic):
    assert cluster.http("DELETE", f"/v1/topics/{topic}")[0] < 300


def register(cluster, topic, schema, kind="AVRO"):
    text = schema if isinstance(schema, str) else json.dumps(schema)
    path, body = f"/subjects/{topic}-value/versions", {"schema": text, "schemaType": kind}
    status, _, answer = cluster.http("POST", path, body)
    assert status == 200, answer
    return json.loads(answer)["id"]


def test_the_example_bills_each_order_once(cluster):
    create_topic(cluster, "orders", 2)
    addresses = ["default@" + cluster.address("mysql"), cluster.address("kafka")]
    printed = subprocess.check_output([sys.executable, EXAMPLE, *addresses], text=True)
    assert sorted(printed.splitlines()) == ["billed bread", "billed milk", "billed tea"]
    assert cluster.sql("SELECT SUM(bills), COUNT(*) FROM shop.orders") == [(3, 3)]
    assert len(EXAMPLE.read_text().splitlines()) < 60


def test_a_message_exists_exactly_if_its_transaction_commits(cluster, sql):
    create_topic(cluster, "plain")
    sql("BEGIN", send("plain", "x"), "ROLLBACK", send("plain", "a"))
    sql("BEGIN", send("plain", "b"), "SAVEPOINT s", send("plain", "x"), "ROLLBACK TO s")
    assert sql.error("INSERT INTO plain (_value, _partition) VALUES ('x', 0), ('x', 1)") == 1526
    assert values(Client(cluster), "plain") == "a"
    sql(send("plain", "c"), "COMMIT")
    for name, value in [("kept", "e"), ("undone", "x")]:
        steps = [f"XA START '{name}'", send("plain", value), f"XA END '{name}'"]
        Client(cluster)(*steps, f"XA PREPARE '{name}'")
    sql(send("plain", "d"), "XA COMMIT 'kept'", "XA ROLLBACK 'undone'")
    sql(
        "PREPARE p FROM 'INSERT INTO plain (_value) VALUES (?)'",
        "SET @v = 'f'",
        "EXECUTE p USING @v",
    )
    sql("SET autocommit = 0", send("plain", "x"), "ROLLBACK", "SET autocommit = 1")
    assert values(sql, "plain") == "abcdef"
    assert b"".join(it.value() for it in read_all(cluster, "plain")) == b"abcdef"
    sql("START TRANSACTION READ ONLY")
    assert sql.error(send("plain", "x")) == 1792


def test_a_trigger_sends_with_the_permissions_of_its_definer(cluster, sql):
    create_topic(cluster, "fired")
    sql(
        "CREATE TABLE shop.items (id INT PRIMARY KEY, v TEXT)",
        "CREATE TRIGGER shop.announce AFTER INSERT ON shop.items FOR EACH ROW "
        "INSERT INTO underpin_topics.fired (_key, _value) VALUES (NEW.id, NEW.v)",
    )
    cluster.redis().execute_command("ACL", "SETUSER", "clerk", "on", "nopass", "%S~sql:*:shop.*")
    clerk, insert = Client(cluster, "clerk"), "INSERT INTO shop.items VALUES "
    clerk(insert + "(1, 'a'), (2, 'b')", "BEGIN", insert + "(3, 'x')", "ROLLBACK", "BEGIN")
    assert clerk.error(insert + "(4, 'x'), (1, 'x')") == 1062
    assert clerk.error(send("fired", "x")) == 1142
    clerk(insert + "(5, 'c')", "COMMIT")
    assert values(sql, "fired") == "abc"
    delete_topic(cluster, "fired")
    assert clerk.error(insert + "(6, 'x')") == 1146
    create_topic(cluster, "fired")
    clerk(insert + "(7, 'd')")
    assert (values(sql, "fired"), sql.column("SELECT id FROM shop.items")) == ("d", [1, 2, 5, 7])


def test_a_consumer_of_single_messages_gets_them(cluster, sql):
    create_topic(cluster, "queued")
    sql(send("queued", "for a queue"))
    assert values(sql, "queued") == "for a queue"
    assert "for a queue" in cluster.run("message", "receive", "queued", "workers")


def test_records_are_those_of_kafkas_clients(cluster, sql):
    create_topic(cluster, "both", 5)
    headers = [("a", b"1"), ("a", b"2"), ("none", None), ("raw", b"\xff")]
    # This is the partitioner of Kafka's Java client.
    producer = Producer({"bootstrap.servers": cluster.address("kafka"), "partitioner": "murmur2"})
    for key in range(20):
        producer.produce("both", b"\0v", str(key), headers=headers, timestamp=1_700_000_000_123)
    assert producer.flush(60) == 0
    time, shown = sql("SET time_zone = '+00:00'", "SELECT _timestamp, _headers FROM `both`")[0]
    assert time == datetime.datetime(2023, 11, 14, 22, 13, 20, 123_000)
    assert json.loads(shown) == {"a": ["1", "2"], "none": None, "raw": "base64:type15:/w=="}
    columns = "_timestamp, _key, _value, _headers"
    sql(f"INSERT INTO `both` ({columns}) SELECT {columns} FROM `both`")
    assert sql("SELECT COUNT(*) FROM `both`") == [(40,)]
    copies = {}
    for it in read_all(cluster, "both"):
        facts = (it.partition(), it.timestamp(), it.value(), it.headers())
        assert copies.setdefault(it.key(), facts) == facts
    assert len(copies) == 20


def test_what_a_topic_refuses_fails_only_its_statement(cluster, sql):
    create_topic(cluster, "strict", cleanup_policy="compact", max_message_bytes=1000)
    create_topic(cluster, "full", quota_bytes=2000)
    sql("BEGIN", send("strict", "a"))
    for code, statement in [
        (1406, send("strict", "x" * 1000)),
        (3819, "INSERT INTO strict (_value) VALUES ('no key')"),
        (3819, "INSERT INTO strict (_key, _headers) VALUES ('k', '[1]')"),
        (3819, "INSERT INTO strict (_key, _partition) VALUES ('k', -1)"),
        (3105, "INSERT INTO strict (_key, _offset) VALUES ('k', 1)"),
        (1114, send("`full`", "x" * 3000)),
        (1146, send("missing", "x")),
        (1288, "UPDATE strict SET _value = 'x'"),
        (1288, "UPDATE shop.t, strict SET _value = 'x'"),
        (1288, "DELETE FROM strict"),
        (1288, "REPLACE INTO strict (_key) VALUES ('k')"),
        (1288, send("strict", "x") + " ON DUPLICATE KEY UPDATE _value = 'x'"),
        (1288, "SELECT * FROM strict FOR UPDATE"),
    ]:
        assert sql.error(statement) == code, statement
    sql("COMMIT")
    assert values(sql, "strict") == "a"
    assert sql.error("CREATE DATABASE underpin_topics") == 1007
    assert sql.error("CREATE VIEW shop.v AS SELECT _key FROM strict") == 1235
    for statement in [
        "DROP TABLE strict",
        "TRUNCATE underpin_groups.offsets",
        "CREATE TABLE t (a INT)",
    ]:
        sql.error(statement)


def test_a_topic_that_is_deleted_takes_its_uncommitted_messages_along(cluster, sql):
    create_topic(cluster, "doomed")
    sql("BEGIN", "INSERT INTO shop.t VALUES (1, 'kept')", send("doomed", "x"))
    delete_topic(cluster, "doomed")
    assert sql.error(send("doomed", "x")) == 1146
    create_topic(cluster, "doomed")
    sql(send("doomed", "a"), "COMMIT")
    assert (values(sql, "doomed"), sql("SELECT v FROM shop.t WHERE id = 1")) == ("a", [("kept",)])


def test_a_statement_sees_the_changes_of_a_schema_that_were_acknowledged(cluster, sql):
    create_topic(cluster, "changing")
    for default in ["a", "b"]:
        note = {"name": "note", "type": "string", "default": default}
        fields = [{"name": "id", "type": "int"}, note]
        register(cluster, "changing", {"type": "record", "name": "R", "fields": fields})
        sql("INSERT INTO changing (id) VALUES (1)")
    assert sql.column("SELECT note FROM changing") == ["a", "b"]
    assert cluster.http("DELETE", "/subjects/changing-value")[0] == 200
    assert sql.error("INSERT INTO changing (id) VALUES (1)") == 1054


def test_a_read_lock_and_read_only_stop_a_transaction_that_only_sends(cluster, sql):
    create_topic(cluster, "frozen")
    other, freeze = Client(cluster), "FLUSH TABLES WITH READ LOCK"
    for client in [sql, other]:
        client("SET innodb_lock_wait_timeout = 1, lock_wait_timeout = 1")
    other(freeze)
    assert (sql.error(send("frozen", "x")), other.error(send("frozen", "x"))) == (1205, 1223)
    other("UNLOCK TABLES")
    sql("XA START 'x'", send("frozen", "a"), "XA END 'x'", "XA PREPARE 'x'")
    assert other.error(freeze) == 1205
    sql(send("frozen", "b"), "XA COMMIT 'x'")
    other("SET GLOBAL super_read_only = ON")
    assert sql.error(send("frozen", "x")) == 1290
    other("SET GLOBAL super_read_only = OFF", "SET GLOBAL read_only = OFF")
    assert values(sql, "frozen") == "ba"


def test_delays_apply(cluster, sql):
    create_topic(cluster, "later", message_type="delay")
    row = "('%s', JSON_OBJECT('underpin-delay-ms', %s))"
    insert = "INSERT INTO later (_value, _headers) VALUES "
    began = time.monotonic()
    sql(insert + ", ".join([row % ("x", 3_600_000), row % ("b", 500), row % ("a", 0)]))
    assert sql.error(insert + row % ("x", -1)) == 3819
    until("the delayed message", lambda: "b" in values(sql, "later"))
    assert time.monotonic() - began > 0.4 and sorted(values(sql, "later")) == ["a", "b"]


def test_a_large_transaction_is_read_in_parts(cluster, sql):
    create_topic(cluster, "large", 3)
    numbers = "WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 899)"
    columns = "_partition, _timestamp, _key, _value"
    row = "i % 3, '2024-01-01' + INTERVAL i HOUR, i, REPEAT('x', 1000)"
    sql(f"INSERT INTO large ({columns}) {numbers} SELECT {row} FROM n")
    in_order = "SELECT SUM(_key = 3 * _offset + _partition) FROM large"
    assert sql(in_order) == [(900,)]
    for condition, rows, examined_max in [
        ("_partition = 1", 300, 300),
        ("_partition IN (0, 2) AND _offset BETWEEN 10 AND 19", 20, 20),
        ("290 < _offset AND _partition = '2'", 9, 10),
        ("_offset < 2.5", 9, 12),
        ("_offset = NULL OR FALSE", 0, 900),
        ("_offset IN (-1, 4, NULL)", 3, 15),
        ("_timestamp >= '2024-01-01' + INTERVAL 890 HOUR", 10, 10),
        ("_timestamp > '2024-02-07 09:00:00'", 2, 3),
        ("_timestamp < '2024-01-01 02:00:00'", 2, 900),
    ]:
        found, examined = sql.examined(f"SELECT _offset FROM large WHERE {condition}")
        assert found == rows and examined <= examined_max, (condition, found, examined)
    assert sql.examined("SELECT _offset FROM large LIMIT 5") == (5, 5)
    sql("INSERT INTO shop.t VALUES (7, 'seven'), (299, 'last'), (1000, 'none')")
    join = "SELECT v, _key FROM shop.t LEFT JOIN large ON %s WHERE id >= 7 ORDER BY id"
    assert sql(join % "_key = id") == [("seven", b"7"), ("last", b"299"), ("none", None)]
    assert sql.examined(join % "_partition = 0 AND _offset = id") == (3, 5)
    assert sql(
        "CREATE TABLE shop.copy AS SELECT _key FROM large", "SELECT COUNT(*) FROM shop.copy"
    ) == [(900,)]


def test_the_fields_of_an_avro_schema_are_columns(cluster, sql):
    create_topic(cluster, "avro", confluent_value_schema_validation="true")
    assert sql.error("INSERT INTO avro (id) VALUES (1)") == 1054
    fields = [
        {"name": "id", "type": "int"},
        {"name": "note", "type": ["null", "string"]},
        {"name": "raw", "type": "bytes", "default": "\u00ff"},
        {"name": "tags", "type": {"type": "array", "items": "string"}, "default": []},
    ]
    first = {"type": "record", "name": "Order", "fields": fields}
    number = register(cluster, "avro", first)
    sql("""INSERT INTO avro (id, note, raw, tags) VALUES (1, 'é', x'00fe', '["a"]')""")
    sql("INSERT INTO avro (id, tags) VALUES (2, 'null')")
    sql("INSERT INTO avro (_key, _value, tags) VALUES ('k', NULL, 'null')")
    for statement in [
        "(note) VALUES ('no id')",
        "(id) VALUES (1 << 40)",
        "(_value) VALUES ('raw')",
        "(id, _value) VALUES (1, 'both')",
    ]:
        assert sql.error(f"INSERT INTO avro {statement}") == 3819, statement
    register(
        cluster,
        "avro",
        first | {"fields": [*fields, {"name": "paid", "type": "boolean", "default": True}]},
    )
    assert sql("SELECT id, note, raw, tags, paid FROM avro") == [
        (1, "é", b"\0\xfe", '["a"]', 1),
        (2, None, b"\xff", "[]", 1),
        (None,) * 5,
    ]
    value = read_all(cluster, "avro")[0].value()
    assert value[:5] == b"\0" + number.to_bytes(4, "big")
    record = fastavro.schemaless_reader(io.BytesIO(value[5:]), first)
    assert record == {"id": 1, "note": "é", "raw": b"\0\xfe", "tags": ["a"]}


def test_so_are_those_of_protobuf_and_json_schema(cluster, sql):
    create_topic(cluster, "proto")
    sql(send("proto", "no schema yet"))
    message = (
        "message M { int64 id = 1; string item_name = 2; bytes raw = 3; optional bool b = 4; }"
    )
    register(cluster, "proto", 'syntax = "proto3"; ' + message, "PROTOBUF")
    sql("INSERT INTO proto (id, raw) VALUES (150, x'ff')")
    assert sql("SELECT id, item_name, raw, b FROM proto") == [(None,) * 4, (150, "", b"\xff", None)]
    assert [row[1] for row in sql("SHOW WARNINGS")] == [1366]
    # The encoding of 150 is the example in Protobuf's documentation.
    assert read_all(cluster, "proto")[1].value()[5:] == b"\0\x08\x96\x01\x1a\x01\xff"

    create_topic(cluster, "json")
    properties = {"price": {"type": "number", "minimum": 0}, "name": {"type": ["string", "null"]}}
    register(cluster, "json", {"type": "object", "properties": properties}, "JSON")
    sql("INSERT INTO json (price, name) VALUES (1.5, 'tea')")
    assert sql.error("INSERT INTO json (price) VALUES (-1)") == 3819
    sql("""INSERT INTO json (_value) SELECT CONCAT(LEFT(_value, 5), '{"price": -1}') FROM json""")
    assert sql("SELECT price, name FROM json") == [(1.5, "tea"), (-1, None)]
    assert json.loads(read_all(cluster, "json")[0].value()[5:]) == {"price": 1.5, "name": "tea"}


def avro_record(*fields):
    fields = [dict(zip(["name", "type", "aliases"], field, strict=False)) for field in fields]
    return {"type": "record", "name": "Record", "fields": fields}


def test_old_records_are_read_as_the_formats_readers_do(cluster, sql):
    create_topic(cluster, "evolved")
    old = avro_record(("a", "int"), ("s", "string"), ("b", "bytes"))
    new = avro_record(("renamed", "double", ["a"]), ("s", "bytes"), ("b", "string"))
    register(cluster, "evolved", old)
    sql("INSERT INTO evolved (a, s, b) VALUES (5, 'é', x'c3a9')")
    register(cluster, "evolved", new)
    [(value, *row)] = sql("SELECT _value, renamed, s, b FROM evolved")
    read = fastavro.schemaless_reader(io.BytesIO(value[5:]), old, new)
    assert row == [read["renamed"], read["s"], read["b"]] == [5, "é".encode(), "é"]

    create_topic(cluster, "numbered")
    file = 'syntax = "proto3"; message M { %s }'
    register(cluster, "numbered", file % "int32 a = 1; int32 b = 2;", "PROTOBUF")
    sql("INSERT INTO numbered (a, b) VALUES (5, 6)")
    register(cluster, "numbered", file % "int32 renamed = 1; int32 b = 3;", "PROTOBUF")
    assert sql("SELECT renamed, b FROM numbered") == [(5, 0)]

    create_topic(cluster, "declared")
    file = 'syntax = "proto2"; message M { optional int32 a = 1; %s }'
    register(cluster, "declared", file % "", "PROTOBUF")
    sql("INSERT INTO declared (a) VALUES (5)")
    added = 'optional string s = 2 [default = "EUR"]; optional int64 n = 3 [default = -5];'
    register(cluster, "declared", file % f"{added} optional int32 unset = 4;", "PROTOBUF")
    assert sql("SELECT s, n, unset FROM declared") == [("EUR", -5, None)]

    create_topic(cluster, "defaults")
    properties = {"id": {"type": "integer"}, "n": {"type": ["integer", "null"], "default": 4}}
    register(cluster, "defaults", {"type": "object", "properties": properties}, "JSON")
    sql("INSERT INTO defaults (id) VALUES (1)")
    other = """CONCAT(LEFT(_value, 5), '{"id": 2.0, "n": null}')"""
    sql(f"INSERT INTO defaults (_value) SELECT {other} FROM defaults")
    assert sql("SELECT id, n FROM defaults") == [(1, 4), (2, None)]


def test_unions_and_nested_records_have_the_form_of_the_newest_version(cluster, sql):
    def inner(*fields):
        return avro_record(*fields) | {"name": "Inner"}

    create_topic(cluster, "nested")
    old = avro_record(("a", "int"), ("b", ["int", "long"]), ("n", inner(("x", "int"))))
    new = avro_record(("a", ["int", "string"]), ("b", "long"), ("n", inner(("y", "long", ["x"]))))
    new["fields"].append({"name": "u", "type": ["int", "string"], "default": 3})
    register(cluster, "nested", old)
    sql("""INSERT INTO nested (a, b, n) VALUES (1, '2', '{"x": 4}')""")
    [value] = sql.column("SELECT _value FROM nested")
    register(cluster, "nested", new)
    [(u, a, b, n)] = sql("SELECT u, a, b, n FROM nested")
    text = io.StringIO()
    fastavro.json_writer(text, new, [fastavro.schemaless_reader(io.BytesIO(value[5:]), old, new)])
    row = {"a": json.loads(a), "b": b, "n": json.loads(n), "u": json.loads(u)}
    assert row == json.loads(text.getvalue())


def test_a_union_takes_a_number_as_a_double_if_a_float_would_round_it(cluster, sql):
    create_topic(cluster, "precise")
    schema = avro_record(("g", ["float", "double"]))
    register(cluster, "precise", schema)
    sql("INSERT INTO precise (g) VALUES ('0.1234567890123')")
    create_topic(cluster, "branches")
    register(cluster, "branches", avro_record(("u", ["bytes", "float", "string", "int"])))
    sql("""INSERT INTO branches (u) VALUES ('"a"'), ('3')""")
    assert sql.column("SELECT u FROM branches") == ['{"string": "a"}', '{"int": 3}']
    [value] = sql.column("SELECT _value FROM precise")
    assert fastavro.schemaless_reader(io.BytesIO(value[5:]), schema) == {"g": 0.1234567890123}


def test_a_record_of_another_protobuf_message_has_no_fields(cluster, sql):
    create_topic(cluster, "mixed")
    file = 'syntax = "proto3"; %s message Order { int32 count = 1; }'
    register(cluster, "mixed", file % "", "PROTOBUF")
    sql("INSERT INTO mixed (count) VALUES (5)")
    register(cluster, "mixed", file % "message Item { int32 price = 1; }", "PROTOBUF")
    sql("INSERT INTO mixed (price) VALUES (6)")
    assert sql.column("SELECT price FROM mixed") == [None, 6]
    assert [warning[1] for warning in sql("SHOW WARNINGS")] == [1366]


def test_a_protobuf_record_that_consumers_would_not_get_is_refused(cluster, sql):
    create_topic(cluster, "required")
    fields = "required int32 id = 1; repeated M parts = 2; map<string, M> named = 3;"
    fields += 'optional int32 a = 4 [json_name = "b"]; optional int32 b = 5 [json_name = "c"];'
    register(cluster, "required", f'syntax = "proto2"; message M {{ {fields} }}', "PROTOBUF")
    insert = "INSERT INTO required (id, parts, named, b) VALUES (%s)"
    for row in [
        "NULL, '[]', '{}', NULL",
        "1, '[{}]', '{}', NULL",
        """1, '[{"id": 1}, {"id": null}]', '{}', NULL""",
        """1, '[]', '{"k": {}}', NULL""",
        "1, '[]', '{}', 7",
    ]:
        assert sql.error(insert % row) == 3819, row
    sql(insert % """0, '[{"id": 1}]', '{"k": {"id": 2}}', NULL""")
    assert sql.column("SELECT id FROM required") == [0]


def test_a_value_that_consumers_would_read_as_another_is_refused(cluster, sql):
    create_topic(cluster, "logical")
    at = {"type": "long", "logicalType": "timestamp-millis"}
    price = {"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2}
    schema = avro_record(("at", at), ("price", price), ("f", "float"))
    register(cluster, "logical", schema)
    insert = "INSERT INTO logical (at, price, f) "
    times = ["NOW()", "CURDATE()", "CAST(CURDATE() AS JSON)", "1 << 60"]
    prices = ["12.34", "'12'", "'1 '", "CAST(1 AS JSON)", "x'0f4240'"]
    rows = [f"{it}, x'01', 0" for it in times] + [f"0, {it}, 0" for it in prices]
    for row in [*rows, "0, x'01', 1e300", "0, x'01', NOW()"]:
        for source in [f"VALUES ({row})", f"SELECT {row}"]:
            assert sql.error(insert + source) == 3819, source
    assert sql.error("INSERT IGNORE INTO logical (at, price, f) VALUES ('2024-01-02', x'01', 0)")
    sql("SET time_zone = '+00:00'")
    sql(insert + "VALUES (UNIX_TIMESTAMP('2024-01-02 03:04:05.678') * 1000, x'04d2', 1)")
    [value] = sql.column("SELECT _value FROM logical")
    read = fastavro.schemaless_reader(io.BytesIO(value[5:]), schema)
    assert (str(read["at"]), str(read["price"])) == ("2024-01-02 03:04:05.678000+00:00", "12.34")


def test_a_nested_decimal_is_not_taken_from_its_digits(cluster, sql):
    create_topic(cluster, "amounts")
    wide = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
    short = wide | {"type": "fixed", "name": "Short", "size": 2, "precision": 4}
    items = ["null", wide, short]
    schema = avro_record(("l", {"type": "array", "items": items}))
    register(cluster, "amounts", schema)
    for digits in ['"12.34"', '{"bytes": "1,234.5"}', '{"Short": "12"}']:
        assert sql.error(f"INSERT INTO amounts (l) VALUES ('[{digits}]')") == 3819, digits
    given = ["\x04\xd2", "\x001", {"Short": "\x001"}, {"Short": "\x00 1"}, None]
    sql.cursor.execute("INSERT INTO amounts (l) VALUES (%s)", [json.dumps(given)])
    sql("INSERT INTO amounts (l) SELECT l FROM amounts")
    first, copy = sql.column("SELECT _value FROM amounts")
    read = fastavro.schemaless_reader(io.BytesIO(first[5:]), schema)
    assert (list(map(str, read["l"])), copy) == (["12.34", "0.49", "0.49", "82.41", "None"], first)


def test_a_default_has_its_first_branch_and_does_not_replace_a_valid_null(cluster, sql):
    create_topic(cluster, "first")
    schema = avro_record(("k", "int"), ("u", ["bytes", "string"]))
    schema["fields"][1]["default"] = "a"
    register(cluster, "first", schema)
    assert sql("INSERT INTO first (k) VALUES (1)", "SELECT u FROM first") == [('{"bytes": "a"}',)]
    create_topic(cluster, "nulls")
    properties = {
        "any": {"default": 5},
        "choice": {"anyOf": [{"type": "string"}, {"type": "null"}], "default": "a"},
        "listed": {"enum": ["a", None], "default": "a"},
        "plain": {"type": "string", "default": "a"},
    }
    register(cluster, "nulls", {"properties": properties}, "JSON")
    sql("INSERT INTO nulls (`any`, choice, listed, plain) VALUES ('null', NULL, NULL, NULL)")
    [value] = sql.column("SELECT _value FROM nulls")
    assert json.loads(value[5:]) == dict.fromkeys(properties) | {"plain": "a"}


def test_a_value_in_another_scale_or_unit_is_not_shown(cluster, sql):
    def version(precision, scale, unit):
        price = {"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale}
        at = {"type": "long", "logicalType": f"timestamp-{unit}"}
        inner = avro_record(("l", {"type": "array", "items": at})) | {"name": "Inner"}
        fixed = price | {"type": "fixed", "name": "Fixed", "size": 4}
        fields = [("m", price), ("f", fixed), ("t", ["null", at]), ("o", inner), ("k", "int")]
        return avro_record(*fields)

    create_topic(cluster, "units")
    register(cluster, "units", version(6, 2, "millis"))
    rows = (
        """(x'01', x'00000001', 5, '{"l": [5]}', 1), (x'01', x'00000001', NULL, '{"l": []}', 2)"""
    )
    sql(f"INSERT INTO units (m, f, t, o, k) VALUES {rows}")
    register(cluster, "units", version(8, 2, "millis"))
    query = "SELECT m, f, t, o, k FROM units"
    assert sql(query)[0] == (b"\1", b"\0\0\0\1", 5, '{"l": [5]}', 1)
    register(cluster, "units", version(8, 4, "nanos"))
    assert sql(query) == [(None, None, None, None, 1), (None, None, None, '{"l": []}', 2)]
    assert [warning[1] for warning in sql("SHOW WARNINGS")] == [1366] * 6
    assert sql.error(f"INSERT INTO units (m, f, t, o, k) {query}") == 1366


def test_no_digit_and_no_valid_default_is_dropped_in_silence(cluster, sql):
    create_topic(cluster, "digits")
    properties = {"o": {}, "n": {"type": "number"}, "valid": {"default": 1}}
    register(
        cluster, "digits", {"properties": properties | {"z": {"minimum": 1, "default": 0}}}, "JSON"
    )
    for number in ["12345678901234567.89", "123456789012345678901234567891"]:
        assert sql.error(f"INSERT INTO digits (o) VALUES (JSON_ARRAY({number}))") == 3819, number
    sql("INSERT INTO digits (o) VALUES (JSON_ARRAY(0.10, -19.99, 1 / 4))")
    [value] = sql.column("SELECT _value FROM digits")
    assert json.loads(value[5:]) == {"o": [0.1, -19.99, 0.25], "valid": 1}
    for number in [2**53 + 1, 2**60, 12345678901234567000]:
        record = value[:5] + json.dumps({"n": number}).encode()
        sql(f"INSERT INTO digits (_value) VALUES (x'{record.hex()}')")
    assert sql.column("SELECT n FROM digits") == [None, None, 2.0**60, 12345678901234567000.0]
    assert [warning[1] for warning in sql("SHOW WARNINGS")] == [1366]

    create_topic(cluster, "wide")
    file = 'syntax = "proto3"; message M { repeated int64 r = 1; M m = 2; int32 a_b = 3; }'
    register(cluster, "wide", file, "PROTOBUF")
    for inner in ['"r": [-9223372036854775809]', '"r": [9007199254740993.0]', '"a_b": 1, "aB": 2']:
        assert sql.error(f"INSERT INTO wide (m) VALUES ('{{{inner}}}')") == 3819, inner
    sql("INSERT INTO wide (r) VALUES ('[9007199254740993, 2.0]')")
    assert sql.column("SELECT r FROM wide") == ["[9007199254740993, 2]"]


def test_values_within_json_reach_consumers_as_they_are(cluster, sql):
    create_topic(cluster, "within")
    key = {"type": "string", "logicalType": "uuid"}
    inner = avro_record(("x", "double"), ("n", "long"), ("u", ["null", key])) | {"name": "Inner"}
    schema = avro_record(("o", inner))
    register(cluster, "within", schema)
    tiny, own = 9.385958677423489e-21, uuid.uuid4()
    insert = "INSERT INTO within (o, _headers) VALUES (JSON_OBJECT('x', %r, 'n', %s, 'u', %s), %s)"
    for text in ["'nope'", f"_binary '{own}'"]:
        assert sql.error(insert % (tiny, 1, text, "NULL")) == 3819, text
    sql("CREATE TABLE shop.raw (b BLOB)", "INSERT INTO shop.raw VALUES (x'ff')")
    headers = "(SELECT JSON_OBJECT('b', b, 'm', 10.50, 'n', 7.000) FROM shop.raw)"
    sql(insert % (tiny, "9007199254740993.0", f"'{own}'", headers))
    [message] = read_all(cluster, "within")
    read = fastavro.schemaless_reader(io.BytesIO(message.value()[5:]), schema)
    assert read == {"o": {"x": tiny, "n": 9007199254740993, "u": own}}
    assert dict(message.headers()) == {"b": b"\xff", "m": b"10.50", "n": b"7"}

    create_topic(cluster, "exact")
    properties = {"s": {"type": "string"}, "x": {"type": "number", "minimum": tiny}}
    register(cluster, "exact", {"type": "object", "properties": properties}, "JSON")
    sql.cursor.execute("INSERT INTO exact (s, x) VALUES (%s, %s)", ['1"2\\', tiny])
    assert sql("SELECT s, x FROM exact") == [('1"2\\', tiny)]


def test_defaults_make_a_record_and_are_not_invented_for_another(cluster, sql):
    create_topic(cluster, "filled")
    schema = {"type": "record", "name": "R", "fields": [{"name": "n", "type": "int", "default": 5}]}
    number = register(cluster, "filled", schema)
    sql("INSERT INTO filled (_key, n) VALUES ('a', DEFAULT)", "INSERT INTO filled SET _key = 'a'")
    guid = json.loads(cluster.http("GET", "/subjects/filled-value/versions/1")[2])["guid"]
    header = f"JSON_OBJECT('__value_schema_id', x'01{uuid.UUID(guid).hex}')"
    sql(f"INSERT INTO filled (_value, _headers) VALUES (x'0e', {header})")
    other = register(cluster, "unrelated", avro_record(("w", "int")))
    sql(f"INSERT INTO filled (_value) VALUES (x'00{other:08x}02')")
    assert sql.column("SELECT n FROM filled") == [5, None, 7, None]
    assert [warning[1] for warning in sql("SHOW WARNINGS")] == [1366]
    assert sql("SELECT _value FROM filled LIMIT 1") == [(bytes.fromhex(f"00{number:08x}0a"),)]


def test_a_json_schema_has_the_properties_and_defaults_of_its_parts(cluster, sql):
    topic = "parts" * 20
    create_topic(cluster, topic)
    own = {"state": {"$ref": "#/$defs/state", "default": "new"}, "id": {}, "ID": {}}
    base = {"properties": {"n": {"type": "integer"}}, "required": ["state"]}
    parts = {"allOf": [{"$ref": "#/$defs/base"}, {"properties": own}]}
    register(cluster, topic, parts | {"$defs": {"base": base, "state": {"enum": ["new"]}}}, "JSON")
    assert sql.column(f"DESCRIBE {topic}") == [*OWN_COLUMNS, "n", "state"]
    sql(f"INSERT INTO {topic} (n) VALUES (1)")
    [(value, state)] = sql(f"SELECT _value, state FROM {topic}")
    assert (json.loads(value[5:]), state) == ({"n": 1, "state": "new"}, "new")
    assert sql.error(f"DESCRIBE shop.{topic}") == 1059
    for statement in ["TRUNCATE %s", "DROP TABLE IF EXISTS %s", "LOCK TABLES %s READ"]:
        assert sql.error(statement % "underpin_groups.offsets") == 1044, statement


def test_protobuf_shows_zeros_numbers_and_what_its_json_mapping_cannot(cluster, sql):
    create_topic(cluster, "shown", confluent_value_schema_validation="true")
    imports = [f'import "google/protobuf/{it}.proto";' for it in ["any", "timestamp"]]
    fields = "float f = 1; google.protobuf.Any a = 2; google.protobuf.Timestamp t = 3; In i = 4;"
    inner = "message In { int32 zero = 1; int64 big = 2; }"
    file = f'syntax = "proto3"; {" ".join(imports)} message M {{ {fields} {inner} }}'
    number = register(cluster, "shown", file, "PROTOBUF")
    # 0.1, an Any of the type t/y with the byte 1, 2^42 seconds, and big = 5.
    record = "0dcdcccc3d" + "12080a03742f79120101" + "1a080880808080808001" + "22021005"
    sql(f"INSERT INTO shown (_value) VALUES (x'00{number:08x}00{record}')")
    [(f, *rest)] = sql("SELECT f, a, t, i FROM shown")
    assert [f, *map(json.loads, rest)] == [
        0.1,
        {"@type": "t/y", "value": "AQ=="},
        {"seconds": 1 << 42, "nanos": 0},
        {"zero": 0, "big": 5},
    ]


def test_the_group_follows_the_rows_of_its_offsets(cluster, sql):
    create_topic(cluster, "read", 2)
    sql(
        "USE underpin_groups", "INSERT INTO offsets VALUES ('g', 'read', 0, 5), ('g', 'read', 1, 6)"
    )
    sql("BEGIN", "UPDATE offsets SET next_offset = 99 WHERE group_id = 'g'")
    assert Client(cluster)("SELECT COUNT(*) > 0 FROM performance_schema.data_locks") == [(1,)]
    sql(
        "ROLLBACK",
        "INSERT INTO offsets VALUES ('g', 'read', 1, 0) ON DUPLICATE KEY UPDATE next_offset = 7",
    )
    until("the copy", lambda: committed(cluster, "g", "read", 2) == [5, 7])
    sql("DELETE FROM offsets WHERE group_id = 'g' AND partition_id = 0")
    until("the deletion", lambda: committed(cluster, "g", "read", 2) == [-1001, 7])
    for code, row in [
        (1146, "'none', 0, 0"),
        (1526, "'read', 2, 0"),
        (3819, "'read', 0, -1"),
        (1062, "'read', 1, 0"),
    ]:
        assert sql.error(f"INSERT INTO offsets VALUES ('g', {row})") == code
    assert cluster.http("DELETE", "/v1/topics/read")[0] < 300
    create_topic(cluster, "read", 2)
    row = "group_id = 'g' AND topic = 'read' AND partition_id = 1"
    for statement in [
        "UPDATE offsets SET next_offset = 8 WHERE group_id = 'g'",
        f"UPDATE offsets SET next_offset = 1 WHERE {row} AND next_offset <= 0",
        "UPDATE offsets SET next_offset = 1 WHERE partition_id = 1 AND next_offset <= 0",
        f"UPDATE offsets SET next_offset = GREATEST(next_offset, 1) WHERE {row}",
        f"SELECT next_offset FROM offsets WHERE {row} FOR UPDATE",
        "SELECT next_offset FROM offsets WHERE topic = 'read' FOR SHARE",
        f"UPDATE offsets SET partition_id = 0 WHERE {row}",
        "INSERT IGNORE INTO offsets VALUES ('g', 'read', 1, 0)",
        "INSERT INTO offsets VALUES ('g', 'read', 1, 0) ON DUPLICATE KEY UPDATE topic = topic",
    ]:
        assert sql.error(statement) == 3819, statement
    assert sql("SELECT 1 FROM offsets WHERE topic = 'another' FOR UPDATE") == []
    assert sql(f"SELECT next_offset FROM offsets WHERE {row}") == [(7,)]
    assert [warning[1] for warning in sql("SHOW WARNINGS")] == [3819]
    sql("BEGIN", f"DELETE FROM offsets WHERE {row} AND next_offset = 7", "ROLLBACK")
    sql("REPLACE INTO offsets VALUES ('g', 'read', 1, 1)")
    until("the new topic's copy", lambda: committed(cluster, "g", "read", 2) == [-1001, 1])


def test_the_permissions_of_topics_and_groups_apply(cluster, sql):
    for topic in ["mine", "theirs"]:
        create_topic(cluster, topic)
    sql("INSERT INTO underpin_groups.offsets VALUES ('other', 'mine', 0, 1)")
    rules = ["%S~topics:read:mine", "%S~topics:write:mine", "%S~topics:group:own*"]
    for user, given in [("app", rules), ("dba", ["%S~sql:*"])]:
        cluster.redis().execute_command("ACL", "SETUSER", user, "on", "nopass", *given)
    for target in ["underpin_topics.theirs", "underpin_groups.*"]:
        assert [it[1] for it in sql(f"GRANT SELECT ON {target} TO app", "SHOW WARNINGS")] == [1235]
    app, dba = Client(cluster, "app"), Client(cluster, "dba")
    app(
        send("mine", "a"), "USE underpin_groups", "INSERT INTO offsets VALUES ('own', 'mine', 0, 1)"
    )
    assert (values(app, "mine"), app("SHOW TABLES FROM underpin_topics")) == ("a", [("mine",)])
    assert app("UPDATE offsets SET next_offset = 9", "SELECT next_offset FROM offsets") == [(9,)]
    assert sql("SELECT next_offset FROM underpin_groups.offsets WHERE group_id = 'other'") == [(1,)]
    assert dba("SELECT COUNT(*) FROM underpin_groups.offsets") == [(0,)]
    # No condition is evaluated for a hidden row.
    assert app("SELECT 1 FROM offsets WHERE CAST(group_id AS SIGNED) = 5", "SHOW WARNINGS") == [
        ("Warning", 1292, "Truncated incorrect INTEGER value: 'own'")
    ]
    upsert = "ON DUPLICATE KEY UPDATE next_offset = (@seen := next_offset)"
    for client, statement in [
        (app, f"INSERT INTO offsets VALUES ('other', 'mine', 0, 0) {upsert}"),
        (app, "INSERT IGNORE INTO offsets VALUES ('other', 'mine', 0, 0)"),
        (app, send("theirs", "x")),
        (app, "SELECT * FROM underpin_topics.theirs"),
        (app, "SELECT * FROM underpin_topics.missing"),
        (app, "SHOW CREATE TABLE underpin_topics.theirs"),
        (app, "INSERT INTO offsets VALUES ('another', 'mine', 0, 1)"),
        (app, "REPLACE INTO offsets VALUES ('own', 'theirs', 0, 1)"),
        (app, "UPDATE offsets SET group_id = 'another'"),
        (app, "UPDATE offsets SET group_id = 'other'"),
        (dba, send("mine", "x")),
        (dba, "SELECT * FROM underpin_topics.mine"),
    ]:
        assert client.error(statement) == 1142, statement
    row = "offsets WHERE group_id = '%s' AND topic = 'mine' AND partition_id = 0 FOR UPDATE NOWAIT"
    sql("USE underpin_groups")
    for level, statement in [
        ("REPEATABLE READ", "SELECT * FROM offsets FOR UPDATE"),
        ("REPEATABLE READ", "DELETE FROM offsets WHERE group_id IN ('other', 'own', 'unused')"),
        ("SERIALIZABLE", "SELECT * FROM offsets"),
    ]:
        app(f"SET TRANSACTION ISOLATION LEVEL {level}", "BEGIN", statement)
        assert [len(sql(f"SELECT 1 FROM {row % it}")) for it in ["other", "unused"]] == [1, 0]
        assert sql.error(f"SELECT 1 FROM {row % 'own'}") == 3572
        app("ROLLBACK")

    # The rows of other groups, through which it looks for the user's own, count as its work.
    others = ", ".join(f"('other{number}', 'mine', 0, 1)" for number in range(50))
    sql(f"INSERT INTO offsets VALUES {others}")
    assert app.examined("SELECT * FROM offsets FOR UPDATE")[1] > 50

    # A locking read finds a row that the transaction for which it waits has moved to a new group.
    sql("BEGIN", "UPDATE offsets SET group_id = 'own2' WHERE group_id = 'own'")
    with ThreadPoolExecutor() as pool:
        read = pool.submit(app, "SELECT group_id FROM offsets FOR UPDATE")
        until("the wait", lambda: sql("SELECT 1 FROM performance_schema.data_lock_waits"))
        sql("COMMIT")
        assert read.result() == [("own2",)]


def test_they_stay_out_of_the_binlog_and_of_dumps(cluster, sql):
    create_topic(cluster, "unlogged")
    position = sql("SHOW BINARY LOG STATUS")
    sql(send("unlogged", "a"), "INSERT INTO underpin_groups.offsets VALUES ('u', 'unlogged', 0, 1)")
    assert sql("SHOW BINARY LOG STATUS") == position
    command = [
        "mariadb-dump",
        "--no-defaults",
        "-h127.0.0.1",
        f"-P{cluster.port('mysql')}",
        "-udefault",
    ]
    dump = subprocess.check_output([*command, "--all-databases"])
    # The text of a trigger may name them too, but has no backticks.
    assert b"USE `shop`" in dump
    assert b"`underpin_topics`" not in dump and b"`underpin_groups`" not in dump


def test_sqlalchemy_reflects_a_topic_and_adds_objects(cluster, sql):
    create_topic(cluster, "mapped")
    engine = sqlalchemy.create_engine(f"mysql+pymysql://default@{cluster.address('mysql')}/shop")
    inspector = sqlalchemy.inspect(engine)
    assert "mapped" in inspector.get_table_names("underpin_topics")
    assert not inspector.has_table("missing", "underpin_topics")
    assert [it["name"] for it in inspector.get_columns("mapped", "underpin_topics")] == OWN_COLUMNS

    class Base(DeclarativeBase):
        pass

    class Message(Base):
        __table__ = sqlalchemy.Table(
            "mapped", Base.metadata, schema="underpin_topics", autoload_with=engine
        )
        __mapper_args__ = {"primary_key": [__table__.c._key]}  # noqa: RUF012

    with Session(engine) as session, session.begin():
        session.add_all([Message(_key=b"1", _value=b"a"), Message(_key=b"2", _value=b"b")])
    assert values(sql, "mapped") == "ab"


def test_django_inspects_a_topic_and_creates_objects(cluster, sql):
    import django
    from django.conf import settings
    from django.core.management import call_command
    from django.db import models, transaction

    create_topic(cluster, "django")
    pymysql.version_info = (2, 2, 1, "final", 0)
    pymysql.install_as_MySQLdb()
    server = {"ENGINE": "django.db.backends.mysql", "HOST": "127.0.0.1", "USER": "default"}
    server["PORT"] = cluster.port("mysql")
    databases = {
        "default": server | {"NAME": "shop"},
        "topics": server | {"NAME": "underpin_topics"},
    }
    settings.configure(DATABASES=databases)
    django.setup()
    printed = io.StringIO()
    call_command("inspectdb", "django", database="topics", stdout=printed)
    assert all(f"db_column='{name}'" in printed.getvalue() for name in OWN_COLUMNS), (
        printed.getvalue()
    )

    class Message(models.Model):
        key = models.CharField(db_column="_key", primary_key=True, max_length=80)
        value = models.BinaryField(db_column="_value")

        class Meta:
            app_label, managed, db_table = "shop", False, "`underpin_topics`.`django`"

    with transaction.atomic():
        Message.objects.create(key="k", value=b"a")
        with pytest.raises(ZeroDivisionError), transaction.atomic():
            Message.objects.create(key="k", value=b"x")
            raise ZeroDivisionError
        Message.objects.bulk_create([Message(key="k", value=b"b"), Message(key="k", value=b"c")])
    assert (values(sql, "django"), Message.objects.filter(key="k").count()) == ("abc", 3)
