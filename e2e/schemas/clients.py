"""confluent-kafka's registry client and serializers, and the command line, against a cluster."""

import base64
import importlib
import io
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import fastavro
import jsonschema
import requests
import thriftpy2
from confluent_kafka.schema_registry import (
    Schema,
    SchemaRegistryClient,
    SchemaRegistryError,
    ServerConfig,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from grpc_tools import protoc
from thriftpy2.protocol import TBinaryProtocolFactory, TCompactProtocolFactory
from thriftpy2.utils import deserialize, serialize

NODES = os.environ["UNDERPIN_HTTP"].split(",")
FOLDER = tempfile.TemporaryDirectory()
os.chdir(FOLDER.name)


def client(node=0):
    return SchemaRegistryClient({"url": NODES[node]})


def topic(name):
    return SerializationContext(name, "value")


def cli(*words, given=b"", succeeds=True):
    command = [os.environ["UNDERPIN_BIN"], "schema", *words]
    done = subprocess.run(command, input=given, capture_output=True, check=False)
    assert (done.returncode == 0) == succeeds, (words, given, done)
    return done.stdout if succeeds else done.stderr


def refused(code, call, *arguments):
    try:
        call(*arguments)
    except SchemaRegistryError as error:
        assert error.error_code == code, error
    else:
        raise AssertionError(f"expected the error {code}")


def record(name, **fields):
    fields = [{"name": field, "type": kind} for field, kind in fields.items()]
    return json.dumps({"type": "record", "name": name, "namespace": "shop", "fields": fields})


def avro():
    text = record(
        "Order",
        id="long",
        price="double",
        note=["null", "string"],
        state={"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]},
        counts={"type": "map", "values": {"type": "array", "items": "int"}},
        next=["null", "Order"],
    )
    order = {"id": -(2**62), "price": 0.1, "note": "é", "state": "PAID", "counts": {"a": [1, -2]}}
    order["next"] = {**order, "note": None, "counts": {}, "next": None}
    framed = AvroSerializer(client(), text)(order, topic("avro"))
    assert AvroDeserializer(client(1))(framed, topic("avro")) == order
    assert json.loads(cli("decode", given=framed)) == order
    assert cli("encode", "--subject", "avro-value", given=json.dumps(order).encode()) == framed
    Path("order.avsc").write_text(text)
    raw = cli("encode", "--schema", "order.avsc", given=json.dumps(order).encode())
    assert fastavro.schemaless_reader(io.BytesIO(raw), json.loads(text)) == order


def protobuf():
    Path("common").mkdir()
    Path("common/item.proto").write_text('syntax = "proto3"; message Item { string sku = 1; }')
    text = """syntax = "proto3"; package shop;
        import "common/item.proto"; import "google/protobuf/timestamp.proto";
        message First {}
        message Outer {
          map<string, int32> counts = 1;
          message Order {
            repeated Item items = 2; optional int32 order_id = 1; google.protobuf.Timestamp at = 3;
          }
        }"""
    Path("order.proto").write_text(text)
    builtin = Path(protoc.__file__).parent / "_proto"
    files = ["order.proto", "common/item.proto"]
    assert protoc.main(["", "-I.", f"-I{builtin}", "--python_out=.", *files]) == 0
    sys.path.append(".")
    kind = importlib.import_module("order_pb2").Outer.Order
    order = kind(order_id=7, items=[{"sku": "a"}], at={"seconds": 1})
    framed = ProtobufSerializer(kind, client())(order, topic("proto"))
    assert ProtobufDeserializer(kind, None, client(1))(framed, topic("proto")) == order
    decoded = cli("decode", given=framed)
    expected = {"order_id": 7, "items": [{"sku": "a"}], "at": "1970-01-01T00:00:01Z"}
    assert json.loads(decoded) == expected
    assert cli("encode", "--subject", "proto-value", "--message", "Order", given=decoded) == framed
    assert b"map<string, int32> counts = 1;" in cli("show", "proto-value")

    # A schema that was registered as text is found by its descriptor.
    reference = "--reference=common/item.proto=common/item.proto"
    assert int(cli("register", "text-value", "order.proto", reference)) == framed[4]
    lookup_only = ProtobufSerializer(kind, client(2), {"auto.register.schemas": False})
    assert lookup_only(order, topic("text")) == framed
    refused(42206, client().delete_subject, "common/item.proto")


def thrift():
    Path("shared.thrift").write_text("enum Size { S = 1, M } struct Item { 1: string sku }")
    Path("old.thrift").write_text('struct Order { 1: required i64 id, 99: string note = "none" }')
    Path("order.thrift").write_text("""include "shared.thrift"
        typedef list<shared.Item> Items
        union Payment { 1: string card, 2: bool cash }
        struct Order {
          1: required i64 id; 2: bool paid; 3: byte small; 4: i16 medium; 5: double price;
          6: binary raw; 7: Items items; 8: shared.Size size = shared.Size.M; 9: optional i32 unset;
          30: map<string, list<bool>> flags; 31: map<i32, double> rates; 32: set<i32> numbers;
          33: Payment payment; 34: map<string, i32> empty;
        }""")
    idl = thriftpy2.load("order.thrift", module_name="order_thrift")
    plain = {"id": -(2**63), "paid": False, "small": -128, "medium": 300, "price": 0.1}
    plain |= {"flags": {"é": [True, False]}, "numbers": list(range(-9, 9)), "empty": {}}
    order = idl.Order(**plain, raw=b"\0\xff", rates={7: 1.5}, payment=idl.Payment(cash=True))
    order.items = [idl.shared.Item(sku="a"), idl.shared.Item()]
    given = {**plain, "raw": base64.b64encode(order.raw).decode(), "rates": [[7, 1.5]]}
    given |= {"payment": {"cash": True}, "items": [{"sku": "a"}, {}]}
    protocols = {"thrift": TBinaryProtocolFactory(), "thrift-compact": TCompactProtocolFactory()}
    for name, protocol in protocols.items():
        words = ["--schema=order.thrift", "--import=shared.thrift", "--message=Order"]
        words, theirs = [*words, "--type", name], serialize(order, protocol)
        assert cli("encode", *words, given=json.dumps(given).encode()) == theirs
        assert json.loads(cli("decode", *words, given=theirs)) == {**given, "size": "M"}
        # Each version skips the fields that only the other has, and fills in its own defaults.
        old = ["--schema=old.thrift", "--type", name]
        assert json.loads(cli("decode", *old, given=theirs)) == {"id": order.id, "note": "none"}
        ours = cli("encode", *old, given=b'{"id": 7}')
        assert deserialize(idl.Order(), ours, protocol) == idl.Order(id=7)


def json_schema():
    schema = {
        "title": "Order",
        "type": "object",
        "required": ["id"],
        "additionalProperties": False,
        "properties": {
            "id": {"type": "integer", "exclusiveMinimum": 0},
            "sku": {"$ref": "#/$defs/sku"},
            "tags": {"type": "array", "uniqueItems": True, "items": {"enum": ["a", 1]}},
            "size": {"oneOf": [{"multipleOf": 2}, {"multipleOf": 3}]},
        },
        "$defs": {"sku": {"type": ["string", "null"], "pattern": "^[A-Z]+$", "maxLength": 3}},
    }
    framed = JSONSerializer(json.dumps(schema), client())({"id": 1}, topic("json"))
    assert JSONDeserializer(None, None, client(1))(framed, topic("json")) == {"id": 1}
    changes = [{"id": it} for it in [0, 1.0, 1.5]] + [{"sku": it} for it in ["AB", "ab", "ABCD"]]
    changes += [{"tags": it} for it in [["a", 1], [1, 1], ["b"]]] + [{"size": 4}, {"size": 6}]
    for value in [{"id": 1, **change} for change in changes] + [{}, {"id": 1, "x": 1}]:
        valid = jsonschema.Draft202012Validator(schema).is_valid(value)
        cli("decode", given=framed[:5] + json.dumps(value).encode(), succeeds=valid)


def administration():
    first, second = Schema(record("R"), "AVRO"), Schema(record("R", added="int"), "AVRO")
    subject = "a/b <b>c</b>"
    first_id = client().register_schema(subject, first)
    assert not client().test_compatibility(subject, second)
    assert client().test_compatibility("unknown", second)
    refused(40901, client().register_schema, subject, second)
    refused(40408, client().get_compatibility, subject)
    refused(42203, client().set_compatibility, subject, "SOME")
    client().set_compatibility(subject, "FORWARD")
    assert client().set_config(subject, ServerConfig()) == {}
    assert client(1).get_compatibility(subject) == "FORWARD"
    assert client(2).get_compatibility() == "BACKWARD"
    client().register_schema(subject, second)
    assert client().lookup_schema(subject, second).version == 2
    assert client().get_subjects_by_schema_id(first_id) == [subject]
    assert client().get_schema_by_guid(client().get_version(subject, 1).guid).schema_type == "AVRO"
    refused(40402, client().get_version, subject, 3)
    refused(42202, client().get_version, subject, 0)
    refused(40401, client().get_versions, "unknown")
    refused(40403, client().get_schema, 999)
    refused(42201, client().register_schema, subject, Schema('"' + " " * 2**20 + '"', "AVRO"))
    refused(40407, client().delete_version, subject, 1, True)
    assert client().delete_version(subject, 1) == 1
    refused(40406, client().delete_version, subject, 1)
    assert client().get_versions(subject) == [2]
    assert client().get_versions(subject, deleted=True) == [1, 2]

    client().update_mode("moved", "READONLY")
    refused(42205, client().register_schema, "moved", first)
    client().update_mode("moved", "IMPORT")
    body = {"schema": '{"type": "string"}', "id": 500, "version": 9}
    assert requests.post(f"{NODES[0]}/subjects/moved/versions", json=body, timeout=60).ok
    moved = client(1).get_latest_version("moved")
    assert (moved.schema_id, moved.version, moved.schema.schema_str) == (500, 9, '"string"')


def tab():
    sys.path.append(str(Path(__file__).parent.parent / "browser"))
    with importlib.import_module("browser").Browser() as browser:
        browser.go(f"{NODES[0]}/#/schemas")
        browser.sees("a/b <b>c</b>")
        browser.find("main td a").click()
        browser.sees("Version 2 cannot read data of version 1")
        assert '"added"' in browser.js("return document.querySelector('main pre').textContent")
        assert browser.complaints() == []


for check in [avro, protobuf, thrift, json_schema, administration, tab]:
    check()
