//! Damaged input must give an error or a value, and never a panic.

use super::event::{self, Event};
use super::query::Query;
use super::table::{Rows, TableMap};
use super::value;
use base::Random;
use base::codec::{Reader, Writer};
use bytes::Bytes;
use sql_types::{Collation, Json, Kind, Type, Value};
use std::sync::Arc;

/// A copy with a few bytes changed, and sometimes cut short.
pub fn damage(bytes: &[u8], random: &mut Random) -> Bytes {
    let mut bytes = bytes.to_vec();
    for _ in 0..=random.below(4) {
        let at = random.below(bytes.len() as u64) as usize;
        bytes[at] = [0, 0xff, 0x80, random.u64() as u8][random.below(4) as usize];
    }
    if random.below(8) == 0 {
        bytes.truncate(random.below(bytes.len() as u64) as usize);
    }
    bytes.into()
}

fn written(value: &Value, ty: &Type) -> Bytes {
    let mut out = Writer::new();
    value::write(value, ty, &mut out).unwrap();
    out.finish()
}

#[test]
fn a_damaged_value_is_refused_or_can_be_written_again() {
    let labelled =
        |kind| Type { labels: Some(Arc::new(vec!["a".into(), "b".into()])), ..Type::new(kind) };
    let document = r#"{"a": [1, 70000, 1.5, "text", [[null]]], "b": {"c": true}}"#;
    let samples = [
        (Type::decimal(30, 12), "-123456789012.5"),
        (Type::datetime(3), "2024-02-29 01:02:03.456"),
        (Type { scale: 6, ..Type::new(Kind::Timestamp) }, "2024-02-29 01:02:03.456"),
        (Type::new(Kind::Date), "2024-02-29"),
        (Type::time(1), "-01:02:03.4"),
        (Type::time(6), "-838:59:58.000001"),
        (Type::new(Kind::MediumInt), "-5"),
        (Type::new(Kind::Year), "2024"),
        (Type::double(), "1.5"),
        (Type::varchar(100, Collation::DEFAULT), "größer"),
        (labelled(Kind::Enum), "b"),
        (labelled(Kind::Set), "a,b"),
        (Type::json(), document),
    ];
    let random = &mut Random::new(1);
    for (ty, text) in samples {
        let mut sample = sql_types::store(text.into(), &ty, "c", 1, &Default::default()).unwrap();
        if let Value::Json(json) = &sample {
            let decimal = Json::Decimal("-1.50".parse().unwrap());
            sample = Json::Array(vec![Json::clone(json), decimal]).into();
        }
        let bytes = written(&sample, &ty);
        assert_eq!(value::read(&mut Reader::new(bytes.clone()), &ty), Ok(sample));
        for _ in 0..3_000 {
            if let Ok(found) = value::read(&mut Reader::new(damage(&bytes, random)), &ty) {
                assert_eq!(value::read(&mut Reader::new(written(&found, &ty)), &ty), Ok(found));
            }
        }
    }
}

#[test]
fn a_damaged_event_fails_its_checksum_and_crashes_no_decoder() {
    let query = Query {
        now_micros: 1_000_001,
        time_zone: Some("UTC".into()),
        auto_increment: (5, 2),
        ..Query::control("x")
    };
    assert_eq!(Query::from_event(&query.to_event(), false), Ok((query.clone(), 0)));
    let map = Event::new(event::TABLE_MAP, |out| {
        out.raw(b"\x01\0\0\0\0\0\0\0\x01d\0\x01t\0\x02\x03\x0f\x02\x10\0\0")
    });
    let rows = Event::new(event::UPDATE_ROWS, |out| {
        out.raw(b"\x01\0\0\0\0\0\0\0\x02\0\x02\xff\xff\x03\x03")
    });
    assert!(TableMap::from_event(&map).is_ok() && Rows::from_event(&rows).is_ok());
    let random = &mut Random::new(1);
    for bytes in [query.to_event(), map, rows].map(|event| event.encode()) {
        for damaged in (0..10_000).map(|_| damage(&bytes, random)).filter(|it| *it != bytes) {
            assert!(Event::read(&mut Reader::new(damaged.clone()), true).is_err());
            let Ok(event) = Event::read(&mut Reader::new(damaged), false) else { continue };
            drop((Query::from_event(&event, true), TableMap::from_event(&event)));
            drop(Rows::is_rows(event.kind).then(|| Rows::from_event(&event)));
        }
    }
}
