//! What users have stored must stay readable, and indexes must agree with comparisons.

use bytes::Bytes;
use underpin_sql_types::{Collation, Comparator, Context, Json, Kind, TimeZone, Type, Value};
use underpin_sql_types::{key, row, store};

fn samples() -> Vec<(Type, Value)> {
    let text = |collation| Type::varchar(9, collation);
    let columns = [
        (Type::bigint(), "-300"),
        (Type::unsigned_bigint(), "300"),
        (Type::decimal(5, 2), "-1.5"),
        (Type::double(), "1.5"),
        (text(Collation::DEFAULT), "aB"),
        (text(Collation::Utf8mb4Bin), "a b "),
        (Type::varbinary(9), "a\0"),
        (Type::new(Kind::Date), "2020-02-29"),
        (Type::datetime(3), "2020-02-29 10:20:30.5"),
        (Type::new(Kind::Timestamp), "2020-02-29 10:20:30"),
        (Type::time(0), "-01:00:00"),
        (Type::json(), r#"{"a": [1, true]}"#),
    ];
    let cx = Context::default();
    let stored =
        |(ty, text): (Type, &str)| (ty.clone(), store(text.into(), &ty, "c", 1, &cx).unwrap());
    columns.map(stored).into()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn key_of(value: &Value, ty: &Type) -> Vec<u8> {
    let mut out = Vec::new();
    key::encode(value, ty, false, None, &mut out);
    out
}

/// The file holds the first released format. It must never be rewritten.
#[test]
fn keys_and_rows_keep_their_format() {
    let line = |(ty, value): (Type, Value)| {
        format!("{} {} {}\n", ty.sql(), hex(&key_of(&value, &ty)), hex(&row::encode([(1, &value)])))
    };
    let seen: String = samples().into_iter().map(line).collect();
    assert_eq!(seen, include_str!("stored.txt"));
}

#[test]
fn added_columns_keep_their_default_and_dropped_ones_are_skipped() {
    let document = Value::from(Json::parse("[1]").unwrap());
    let bytes = row::encode([(1, &Value::Null), (2, &document), (3, &Value::Int(3))]).into();
    let mut out = vec![Value::from("default"); 3];
    assert!(!row::decode_listed(&bytes, &[(1, 0), (3, 1), (4, 2)], &mut out).unwrap());
    assert_eq!(out, [Value::Null, Value::Int(3), "default".into()]);
}

#[test]
fn a_row_that_is_cut_short_or_newer_is_refused() {
    let decode = |bytes: &[u8]| {
        row::decode_listed(&Bytes::copy_from_slice(bytes), &[(1, 0)], &mut [Value::Null]).is_ok()
    };
    for (_, value) in samples() {
        let bytes = row::encode([(1, &value)]);
        assert!(decode(&bytes));
        assert!((2..bytes.len()).all(|length| !decode(&bytes[..length])), "{value:?}");
    }
    assert!(!decode(&[2]));
}

#[test]
fn a_probe_sorts_as_its_value_compares() {
    let mut cx = Context::default();
    cx.zone = TimeZone::parse("+02:00").unwrap();
    let numbers = ["-300", "300", "-1.5", "1.505", "15e-1", "20200229", "18446744073709551615"];
    let texts = ["-300", "300x", "Ab", "a b", "2020-02-29", "2020-02-29 12:20:30", "-1:0:0"];
    let literals = numbers.map(|number| Value::number(number).unwrap());
    let mut equal = 0;
    for value in literals.into_iter().chain(texts.map(Value::from)) {
        let other = Type::of(&value, Collation::DEFAULT);
        for (ty, stored) in samples().into_iter().filter(|(ty, _)| key::is_usable(ty, &other)) {
            let Some(probe) = key::probe(&value, &ty, &cx) else { continue };
            let order =
                Comparator::new(&ty, &other).unwrap().compare(&stored, &value, &cx).unwrap();
            assert_eq!(Some(key_of(&stored, &ty).cmp(&key_of(&probe, &ty))), order, "{value:?}");
            equal += usize::from(order.unwrap().is_eq());
        }
    }
    assert!(equal >= samples().len(), "only {equal} probes found their value");
}

/// In 2021 New York's clocks went forward at 2:00 on 14 March, and back at 2:00 on 7 November.
#[test]
fn timestamps_are_stored_in_utc_across_changes_of_the_clocks() {
    let mut cx = Context::default();
    cx.zone = TimeZone::parse("America/New_York").unwrap();
    for (local, utc) in [
        ("2021-03-14 01:59:59", "2021-03-14 06:59:59"),
        ("2021-03-14 02:30:00", "2021-03-14 07:00:00"),
        ("2021-03-14 03:00:01", "2021-03-14 07:00:01"),
        ("2021-11-07 01:30:00", "2021-11-07 05:30:00"),
        ("2021-11-07 02:00:00", "2021-11-07 07:00:00"),
    ] {
        let stored = store(local.into(), &Type::new(Kind::Timestamp), "c", 1, &cx).unwrap();
        assert_eq!(stored.to_text(&Context::default()), utc);
    }
}

/// Definitions from earlier releases may compare a latin1 column with such a literal.
#[test]
fn a_character_that_latin1_lacks_matches_nothing_in_latin1() {
    for name in ["latin1_swedish_ci", "latin1_general_ci", "latin1_bin"] {
        let collation = Collation::from_name(name).unwrap();
        let key = |text: &str| {
            let mut out = Vec::new();
            key::encode(&text.into(), &Type::varchar(9, collation), false, None, &mut out);
            out
        };
        for text in ["?", "ÿ", "\0"] {
            assert!(collation.compare(text.as_bytes(), "ж".as_bytes()).is_lt(), "{name} {text}");
            assert!(key(text) < key("ж"), "{name} {text}");
        }
    }
}

#[test]
fn the_same_holds_for_ascii_and_utf8mb3() {
    for (name, stored, literal) in [
        ("ascii_general_ci", "e", "é"),
        ("utf8mb3_general_ci", "\u{FFFD}", "😀"),
        ("utf8mb3_unicode_520_ci", "a", "𝐚"),
    ] {
        let ty = Type::varchar(9, Collation::from_name(name).unwrap());
        assert!(ty.collation.compare(stored.as_bytes(), literal.as_bytes()).is_lt(), "{name}");
        assert!(key_of(&stored.into(), &ty) < key_of(&literal.into(), &ty), "{name}");
    }
}
