//! Bad input, and what thriftpy2 cannot check. `e2e/schemas/clients.py` compares the encodings.

use super::Idl;
use crate::formats::Import;
use base::Random;
use serde_json::{Value, json};
use thrift::Protocol::{Binary, Compact};

const TREE: &str = r#"
    namespace * example # A comment.
    const list<i32> PRIMES = [2, 0x3; -5]
    struct Tree {
      1: required Name name (note = "a ) b"), /* Another. */
      2: optional list<Tree> children;
      3: map<Color, set<double>> weights = {Color.RED: [1, 2.5e-1]}
      4: list<i64> primes = PRIMES
      40: bool leaf = true
      5: Choice choice
      6: map<string, binary> blobs
    }
    typedef string Name
    enum Color { RED = 3, GREEN }
    union Choice { 1: i8 small, 2: uuid id, 3: Color color }
    service Trees { void plant(1: map<i32, i32> at = {1: 2}) }
"#;

fn tree() -> Value {
    let child = json!({"name": "b", "choice": {"id": "00112233-4455-6677-8899-aabbccddeeff"}});
    json!({"name": "a", "children": [child], "choice": {"color": 9}, "blobs": {"k": "AP8="}})
}

fn refusal(text: &str) -> String {
    Idl::parse(text, &[]).expect_err(text)
}

#[test]
fn a_missing_field_gets_its_default() {
    let idl = Idl::parse(TREE, &[]).unwrap();
    let expected = json!({
        "name": "a", "weights": [["RED", [1.0, 0.25]]], "primes": [2, 3, -5], "leaf": true,
    });
    assert_eq!(idl.decode(Compact, b"\x18\x01a\0", None).unwrap(), expected);
    let missing = idl.decode(Compact, b"\0", None).unwrap_err();
    assert_eq!(missing, "at /: the required field name is missing");
}

#[test]
fn a_uuid_is_sixteen_bytes_in_the_order_of_its_text() {
    let (idl, id) = (Idl::parse(TREE, &[]).unwrap(), &tree()["children"][0]["choice"]);
    let bytes: Vec<u8> = (0..16).map(|digit| digit * 0x11).collect();
    for (protocol, header) in [(Binary, &[16, 0, 2][..]), (Compact, &[0x2d])] {
        let encoded = idl.encode(protocol, id, Some("Choice")).unwrap();
        assert_eq!(encoded, [header, &bytes, &[0]].concat());
        assert_eq!(idl.decode(protocol, &encoded, Some("Choice")).as_ref(), Ok(id));
    }
}

#[test]
fn an_included_file_has_its_name_in_front_of_its_types_and_constants() {
    let text = "enum Size { S, M } const Size USUAL = Size.M struct Item { 1: Size size = USUAL }";
    let imports = [Import { name: "lib/shop.thrift".into(), text: text.into() }];
    let order = r#"include "lib/shop.thrift"
        struct Order { 1: shop.Item item, 2: shop.Size a = shop.USUAL, 3: i32 b = shop.Size.M }"#;
    let decoded = Idl::parse(order, &imports).unwrap().decode(Compact, b"\x1c\0\0", None);
    assert_eq!(decoded.unwrap(), json!({"item": {"size": "M"}, "a": "M", "b": 1}));
    assert!(refusal(order).contains("--import"));
}

#[test]
fn a_wrong_file_is_refused_with_the_reason() {
    let doubled = |n: u32| format!("const T C{n} = [C{0}, C{0}] ", n + 1);
    let constants: String = (0..40).map(doubled).collect();
    let bomb = format!("typedef list<T> T {constants} const T C40 = [] struct A {{ 1: T t = C0 }}");
    for (text, reason) in [
        ("struct A {\n  1: i32 }", "line 2, column 10: got `}`, expected a name"),
        ("struct A { 1: B b }", "the type B is not defined"),
        ("struct A { 1: i32 a, 1: i32 b }", "twice"),
        ("struct A {} enum A {}", "A is defined twice"),
        ("struct A { 1: i8 a = 300 }", "the default of a is wrong: got 300, expected i8"),
        ("struct A { 1: A a = {} }", "nested"),
        ("typedef A B typedef B A", "leads to no type"),
        ("const i32 A = A struct B { 1: i32 b = A }", "nested"),
        ("service S { /* open", "expected `}`"),
        (&format!("typedef {}", "list<".repeat(100_000)), "nested"),
        (&bomb, "expands"),
    ] {
        assert!(refusal(text).contains(reason), "{}", refusal(text));
    }
}

#[test]
fn a_wrong_record_is_refused_with_its_place() {
    let idl = Idl::parse(TREE, &[]).unwrap();
    for (record, reason) in [
        (json!({"name": 1}), "at /name: got 1, expected a string"),
        (json!({"name": "", "nmae": 1}), "at /: the schema has no field nmae"),
        (json!({"name": "", "choice": {}}), "at /choice: got 0 fields of a union, expected one"),
        (json!({"name": "", "leaf": 1}), "at /leaf: got 1, expected bool"),
        (
            json!({"name": "", "weights": [[3]]}),
            "at /weights/0: got an array, expected [KEY, VALUE]",
        ),
    ] {
        assert_eq!(idl.encode(Binary, &record, None).unwrap_err(), reason);
    }
    assert!(idl.decode(Compact, &[0x9c; 10_000], None).unwrap_err().contains("nested"));
    assert!(
        idl.decode(Compact, b"\x29\xfc\xff\xff\xff\x7f", None).unwrap_err().contains("cut off")
    );
}

/// Changes a few bytes, and sometimes cuts off the end.
fn damaged(bytes: &[u8], random: &mut Random) -> Vec<u8> {
    let mut below = |limit: usize| random.u64() as usize % limit;
    let mut copy = bytes.to_vec();
    for _ in 0..=below(3) {
        let byte = if below(2) == 0 { below(256) as u8 } else { bytes[below(bytes.len())] };
        copy[below(bytes.len())] = byte;
    }
    copy.truncate(below(8 * bytes.len()));
    copy
}

#[test]
fn damaged_files_and_records_never_panic_and_what_is_decoded_can_be_encoded() {
    let (idl, random, mut decoded) = (Idl::parse(TREE, &[]).unwrap(), &mut Random::new(1), 0);
    for protocol in [Binary, Compact] {
        let bytes = idl.encode(protocol, &tree(), None).unwrap();
        for _ in 0..2_000 {
            let Ok(record) = idl.decode(protocol, &damaged(&bytes, random), None) else { continue };
            match idl.encode(protocol, &record, None) {
                Ok(again) => assert_eq!(idl.decode(protocol, &again, None).unwrap(), record),
                // A reader accepts a union whose only field is one that it does not know.
                Err(why) => assert!(why.contains("of a union"), "{why}"),
            }
            decoded += 1;
        }
        for _ in 0..500 {
            let text = damaged(TREE.as_bytes(), random);
            let other = Idl::parse(&String::from_utf8_lossy(&text), &[]);
            decoded += usize::from(other.is_ok_and(|it| it.decode(protocol, &bytes, None).is_ok()));
        }
    }
    assert!(decoded > 500, "{decoded}");
}
