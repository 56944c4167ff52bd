//! The expectations come from the Avro specification, the Protobuf language guide and JSON Schema's
//! validation rules. The end-to-end tests compare encodings with other libraries.

use super::Format::{Avro, Json, Protobuf};
use super::*;
use serde_json::json;

fn parse(format: Format, text: &str) -> Schema {
    Schema::parse(format, text, &[]).unwrap_or_else(|why| panic!("{text}: {why}"))
}

fn refusal(format: Format, text: &str) -> String {
    Schema::parse(format, text, &[]).map(drop).expect_err(text)
}

/// Each line is `WRITER => READER` if the reader can read the writer's data, or else has `!>`.
fn check(format: Format, wrap: fn(&str) -> String, table: &str) {
    for line in table.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (old, new) = line.split_once("=>").or(line.split_once("!>")).unwrap();
        let problems = parse(format, &wrap(new)).problems_reading(&parse(format, &wrap(old)));
        assert_eq!(problems.is_empty(), line.contains("=>"), "{line}: {problems:?}");
    }
}

#[test]
fn avro_follows_the_rules_of_resolution() {
    let record = |fields: &str| format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#);
    let fields = r#"
        => {"name":"a","type":"int","default":1}
        !> {"name":"a","type":"int"}
        {"name":"a","type":"int"} =>
        {"name":"a","type":"int"} => {"name":"b","aliases":["a"],"type":"double"}
        {"name":"a","type":["null","R"]} => {"name":"a","type":["R","null","int"]}
    "#;
    check(Avro, record, fields);
    let types = r#"
        "long" !> "int"
        "string" => "bytes"
        "int" => ["null","long"]
        ["null","int"] !> "int"
        {"type":"array","items":"float"} => {"type":"array","items":"double"}
        {"type":"map","values":"float"} !> {"type":"map","values":"long"}
        {"type":"enum","name":"E","symbols":["A","B"]} !> {"type":"enum","name":"E","symbols":["A"]}
        {"type":"enum","name":"E",ONE_B} => {"type":"enum","name":"E",ONE_A,"default":"A"}
        {"type":"fixed","name":"F","size":1} !> {"type":"fixed","name":"F","size":2}
        {"type":"fixed","name":"F","size":1} !> {"type":"fixed","name":"G","size":1}
        {"type":"fixed","name":"F","size":1} => {"type":"fixed","name":"G","aliases":["F"],"size":1}
    "#;
    let types = types.replace("ONE_A", r#""symbols":["A"]"#).replace("ONE_B", r#""symbols":["B"]"#);
    check(Avro, str::to_owned, &types);
}

#[test]
fn protobuf_compares_fields_by_number() {
    let table = "
        int32 a = 1; => uint64 renamed = 1; string b = 2;
        int32 a = 1; !> sint32 a = 1;
        string a = 1; => repeated bytes a = 1;
        optional int32 a = 1; !> repeated int32 a = 1;
        int32 a = 1; => E a = 1; enum E { X = 0; }
        M a = 1; !> string a = 1;
        map<string, int32> a = 1; !> map<string, string> a = 1;
        map<string, int32> a = 1; => map<string, int64> b = 1;
        message N {} !>
        int32 a = 1; => oneof o { int32 a = 1; int32 b = 2; }
        int32 a = 1; int32 b = 2; !> oneof o { int32 a = 1; int32 b = 2; }
        oneof o { int32 a = 1; int32 b = 2; } !> oneof o { int32 a = 1; }
        optional int32 a = 1; =>
    ";
    check(Protobuf, |body| format!("syntax = \"proto3\"; message M {{ {body} }}"), table);
    let table = "
        message M {} !> message M { required int32 a = 1; }
        message M { required int32 a = 1; } !> message M {}
        package a; !> package b;
    ";
    check(Protobuf, str::to_owned, table);
}

#[test]
fn a_json_schema_must_accept_all_earlier_data() {
    let table = r##"
        {"type":"integer","maximum":5} => {"type":["number","null"],"exclusiveMaximum":6}
        {"type":"number"} !> {"type":"integer"}
        {"minimum":1} !> {"exclusiveMinimum":1}
        {"maxLength":5} !> {"maxLength":4}
        {"enum":["a"]} => {"enum":["a","b"]}
        {"enum":["a","b"]} !> {"const":"a"}
        {"required":["a"]} => {}
        {} !> {"required":["a"]}
        {} !> {"properties":{"a":{"type":"string"}}}
        {"additionalProperties":false} => {"properties":{"a":{"type":"string"}}}
        {"properties":{"a":{"type":"string"}}} => {}
        {"properties":{"a":{}},"additionalProperties":false} !> {"additionalProperties":false}
        {"type":"string"} => {"oneOf":[{"type":"null"},{"type":"string"}]}
        {"anyOf":[{"type":"null"},{"type":"string"}]} !> {"type":"string"}
        {"oneOf":[{"type":"null"},{"type":"string"}]} => {"type":["null","string"]}
        {"items":{"type":"string"}} !> {"items":{"type":"null"}}
        {"items":{"$ref":"#"},"maxItems":1} => {"items":{"$ref":"#"},"maxItems":2}
        {"$ref":"#/$defs/a","$defs":{"a":{"type":"null"}}} => {"type":"null"}
        {"type":"string"} !> {"$ref":"#/$defs/a","$defs":{"a":{"type":"null"}}}
        {"pattern":"a"} !> {"pattern":"b"}
    "##;
    check(Json, str::to_owned, table);
}

#[test]
fn spelling_does_not_make_another_schema() {
    assert_eq!(parse(Avro, r#"{"type": "string"}"#).text(), r#""string""#);
    let nested = |namespace: &str, reference: &str| {
        let inner = format!(r#"{{"type":"fixed","name":"F",{namespace}"size":1}}"#);
        let fields =
            format!(r#"{{"name":"a","type":{inner}}},{{"name":"b","type":"{reference}"}}"#);
        parse(Avro, &format!(r#"{{"type":"record","name":"n.R","fields":[{fields}]}}"#)).canonical()
    };
    assert_eq!(nested("", "F"), nested(r#""namespace":"n","#, "n.F"));
    let proto = |text| parse(Protobuf, text).canonical();
    // Earlier releases have stored the hash of this text, whose last digit is off.
    let long = parse(Json, r#"{"minimum": 9.385958677423489e-21}"#);
    assert_eq!(long.canonical(), r#"{"minimum":9.385958677423487e-21}"#);
    assert_eq!(
        proto("message M { optional M a = 1; optional int32 b = 2; }"),
        proto("message M { optional int32 b = 2; /* c */ optional .M a = 1; }"),
    );
    assert_ne!(proto("message A {} message B {}"), proto("message B {} message A {}"));
}

#[test]
fn a_descriptor_becomes_text_with_the_same_meaning() {
    let text = r#"
        syntax = "proto2"; package p;
        import "confluent/meta.proto"; import "google/type/money.proto";
        import "google/protobuf/timestamp.proto";
        option java_package = "a\"b";
        message M {
          message Before {}
          map<string, google.type.Money> prices = 9;
          message After {}
          required E e = 1 [default = B,
            (confluent.field_meta) = { tags: "x" params { key: "k" } }];
          optional group G = 2 { optional bytes b = 1 [default = "\001", json_name = "B"]; }
          oneof o { google.protobuf.Timestamp at = 3; double d = 4 [deprecated = true]; }
          reserved 5 to 7; reserved "old"; extensions 100 to max;
        }
        enum E { B = 2; A = 1; }
        extend M { optional int32 more = 100; }
        service S { rpc Call(stream M) returns (M); }
    "#;
    let original = parse(Protobuf, text);
    let from_descriptor = parse(Protobuf, &original.serialized());
    assert_eq!(from_descriptor.canonical(), original.canonical());
    assert_eq!(parse(Protobuf, from_descriptor.text()).canonical(), original.canonical());
    assert!(from_descriptor.text().contains(r#"tags: "x""#), "{}", from_descriptor.text());
}

#[test]
fn errors_have_a_line_and_a_column() {
    let avro = concat!(
        r#"{"type": "record", "name": "R", "fields": ["#,
        "\n",
        r#"{"name": "a", "type": "nt"}]}"#
    );
    assert!(refusal(Avro, avro).starts_with("line 2, column 26: the type \"nt\" is unknown"));
    assert!(refusal(Avro, "{\n]").starts_with("line 2, column 1: this is not JSON"));
    assert!(refusal(Json, "{\n\"type\": 7}").starts_with("line 2, column 9: type is 7"));
    let proto = refusal(Protobuf, "message M {\n optional Nope a = 1; }");
    assert!(proto.starts_with("line 2, column 11:"), "{proto}");
}

#[test]
fn a_schema_reads_no_file_and_fetches_no_url() {
    assert!(refusal(Protobuf, "import \"Cargo.toml\";").contains("not found"));
    assert!(refusal(Json, r#"{"$ref": "https://example.com/a.json"}"#).contains("does not fetch"));
    assert!(refusal(Json, r#"{"$ref": "Cargo.toml"}"#).contains("does not fetch"));
}

#[test]
fn deep_and_expanding_input_is_refused() {
    assert!(refusal(Avro, &"[".repeat(100_000)).contains("recursion limit"));
    assert!(
        refusal(Protobuf, &format!("option (a) = {}", "{a".repeat(100_000))).contains("nested")
    );
    let mut nulls = Vec::new();
    put_zigzag(i64::MAX, &mut nulls);
    let array = parse(Avro, r#"{"type":"array","items":"null"}"#);
    assert!(array.decode(&nulls, None).unwrap_err().contains("expands"));
    let endless = parse(Avro, r#"{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}"#);
    assert!(endless.decode(&[], None).unwrap_err().contains("nested"));
    let circle = parse(Json, r##"{"anyOf":[{"$ref":"#"},{"$ref":"#"}]}"##);
    assert!(circle.decode(b"1", None).unwrap_err().contains("steps"));
    let costly = parse(Json, r#"{"pattern":"(a?){300}b"}"#);
    let text = |length| format!("{:?}", "a".repeat(length)).into_bytes();
    assert!(costly.decode(&text(2_000_000), None).unwrap_err().contains("steps"));
    parse(Json, r#"{"pattern":"^[a-z]+$"}"#).decode(&text(200_000), None).unwrap();
}

#[test]
fn a_package_has_the_limits_of_protoc_unless_it_is_stored_and_cheap() {
    let schema = |parts: usize| format!("package a{}; message M {{}}", ".a".repeat(parts - 1));
    let stored = |parts| Schema::parse_within(Protobuf, &schema(parts), &[], &mut <_>::default());
    parse(Protobuf, &schema(101));
    assert!(refusal(Protobuf, &schema(102)).contains("102 parts"));
    assert!(refusal(Protobuf, &format!("package {};", "a".repeat(512))).contains("512 bytes"));
    stored(1_000).unwrap();
    assert!(stored(5_000).map(drop).unwrap_err().contains("5000 parts"));
}

#[test]
fn the_footprint_of_a_schema_includes_the_names_that_it_repeats() {
    let (name, many) = ("n".repeat(900), |item: fn(u32) -> String| (0..100).map(item).collect());
    let aliases: Vec<String> = many(|at| format!("a{at}"));
    let ids = many(|at| format!(r#"{{"$id":"{at}"}}"#)).join(",");
    let messages = many(|at| format!("message M{at} {{}}")).concat();
    for (format, text) in [
        (Avro, format!(r#"{{"type":"fixed","size":1,"name":"{name}.F","aliases":{aliases:?}}}"#)),
        (Json, format!(r#"{{"properties":{{"{name}":{{"anyOf":[{ids}]}}}}}}"#)),
        (Protobuf, format!("package {name}; {messages}")),
    ] {
        let mut size = Footprint::default();
        Schema::parse_within(format, &text, &[], &mut size).unwrap();
        assert!(size.bytes() > text.len() * PARSED_BYTES + 100 * name.len(), "{format:?}");
    }
}

#[test]
fn checking_a_protobuf_record_costs_no_more_for_fields_that_it_lacks() {
    let work = |count: u32| {
        let fields =
            String::from_iter((2..count).map(|it| format!("optional int32 f{it} = {it};")));
        let schema = parse(Protobuf, &format!("message M {{ repeated M parts = 1; {fields} }}"));
        let (record, before) = (json!({"parts": vec![json!({}); 10_000]}), compute::spent());
        schema.encode(&record, None, None).unwrap();
        compute::spent().wrapping_sub(before)
    };
    let (narrow, wide) = (work(3), work(500));
    assert!(narrow > 10_000 && wide < 2 * narrow, "{narrow} and {wide}");
}

#[test]
fn avro_encodes_the_examples_of_the_specification() {
    let fields = r#"[{"name":"a","type":"long"},{"name":"b","type":"string"}]"#;
    let record = format!(r#"{{"type":"record","name":"test","fields":{fields}}}"#);
    for (schema, value, bytes) in [
        (&*record, json!({"a": 27, "b": "foo"}), &b"\x36\x06foo"[..]),
        (r#"{"type":"array","items":"long"}"#, json!([3, 27]), b"\x04\x06\x36\x00"),
        (r#"["null","string"]"#, json!("a"), b"\x02\x02a"),
        (r#"["int","string"]"#, json!({"int": -64}), b"\x00\x7f"),
    ] {
        let schema = parse(Avro, schema);
        assert_eq!(schema.encode(&value, None, None).unwrap(), bytes);
        assert_eq!(schema.decode(bytes, None).unwrap(), value);
    }
}

#[test]
fn damaged_descriptors_and_records_cause_no_panic() {
    let text = "message M { map<int32, M> m = 1; oneof o { E e = 2; } enum E { A = 0; } }";
    let schema = parse(Protobuf, text);
    let descriptor = base::base64::decode(&schema.serialized()).unwrap();
    let (mut random, mut valid) = (base::Random::new(1), 0);
    for _ in 0..2_000 {
        let mut bytes = descriptor.clone();
        let at = random.u64() as usize % bytes.len();
        bytes[at] = random.u64() as u8 % 20;
        if let Ok(damaged) = Schema::parse(Protobuf, &base::base64::encode(&bytes), &[]) {
            valid += 1;
            let _ = (damaged.canonical(), damaged.problems_reading(&schema));
            let _ = damaged.decode_framed(&[0, 10, 4, 8, 1, 18, 0, 16, 0]);
        }
    }
    assert!(valid > 0);
}

/// The verdicts are those of Python's `jsonschema` for draft 2020-12.
#[test]
fn unevaluated_keywords_see_what_other_keywords_have_described() {
    let table = r##"
        {"properties":{"a":{}},REST_P} => {"a":1}
        {"properties":{"a":{}},REST_P} !> {"a":1,"b":1}
        {"allOf":[{"patternProperties":{"^a":{}}}],REST_P} => {"ab":1}
        {"$ref":"#/$defs/a","$defs":{"a":{"properties":{"a":{}}}},REST_P} => {"a":1}
        {"anyOf":[{"properties":{"a":{"type":"string"}}},{}],REST_P} !> {"a":1}
        {"if":{"required":["a"]},"then":{"properties":{"a":{}}},REST_P} => {"a":1}
        {"if":{"required":["a"]},"then":{"properties":{"b":{}}},REST_P} !> {"b":1}
        {"allOf":[{"unevaluatedProperties":true}],REST_P} => {"a":1}
        {"allOf":[{"properties":{"a":{}}},{REST_P}]} !> {"a":1}
        {"prefixItems":[{}],REST_I} => [1]
        {"prefixItems":[{}],REST_I} !> [1,2]
        {"contains":{"type":"string"},REST_I} !> ["a",1]
        {"allOf":[{"items":{}}],REST_I} => [1,2]
        {REST_P} => 1
    "##;
    let table = table.replace("REST_P", r#""unevaluatedProperties":false"#);
    for line in table.replace("REST_I", r#""unevaluatedItems":false"#).trim().lines() {
        let (schema, record) = line.split_once("=>").or(line.split_once("!>")).unwrap();
        let result = parse(Json, schema).validate_framed(record.as_bytes());
        assert_eq!(result.is_ok(), line.contains("=>"), "{line}: {result:?}");
    }
}

#[test]
fn a_record_that_cannot_be_checked_is_shown_but_not_written() {
    for rule in [r#"{"pattern":"^(?!x)"}"#, r##"{"$dynamicRef":"#a"}"##] {
        let schema = parse(Json, &format!(r#"{{"properties":{{"a":{rule}}}}}"#));
        let refusal = schema.encode(&json!({"a": "x"}), None, None).unwrap_err();
        assert!(refusal.contains("cannot be checked"), "{refusal}");
        assert_eq!(schema.validate_framed(br#"{"a":"x"}"#), Err(refusal));
        assert_eq!(schema.validate_framed(br#"{"b":"x"}"#), Ok(()));
        assert_eq!(schema.decode(br#"{"a":"y"}"#, None), Ok(json!({"a": "y"})));
    }
    check(Json, str::to_owned, r#"{"const":"x"} !> {"pattern":"^(?!x)"}"#);
}

#[test]
fn a_type_of_the_null_namespace_is_not_merged_with_its_namesake() {
    let schema = |reference: &str| {
        let fields = json!([
            {"name": "a", "type": {"type": "fixed", "name": "F", "namespace": "", "size": 1}},
            {"name": "b", "type": {"type": "fixed", "name": "F", "size": 2}},
            {"name": "c", "type": reference},
        ]);
        parse(Avro, &json!({"type": "record", "name": "n.R", "fields": fields}).to_string())
    };
    assert_ne!(schema(".F").canonical(), schema("F").canonical());
    assert!(parse(Avro, schema(".F").text()).decode(b"abbc", None).is_ok());
}
