//! The size of a record in Avro, Protobuf, Thrift and JSON, and how fast `underpin schema encode`
//! and `decode` convert it.

use crate::options::Timed as Options;
use crate::run;
use crate::spread::Spread;
use schemas::{Converter, Encoding};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::hint::black_box;
use std::io;
use std::time::{Duration, Instant};

const AVRO: &str = r#"{"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "int"}, {"name": "customer", "type": "string"},
    {"name": "paid", "type": "boolean"},
    {"name": "items", "type": {"type": "array", "items": {
        "type": "record", "name": "Item", "fields": [{"name": "sku", "type": "string"},
        {"name": "quantity", "type": "int"}, {"name": "price", "type": "double"}]}}}]}"#;
const PROTOBUF: &str = r#"syntax = "proto3";
    message Order { int32 id = 1; string customer = 2; bool paid = 3; repeated Item items = 4; }
    message Item { string sku = 1; int32 quantity = 2; double price = 3; }"#;
const THRIFT: &str = "
    struct Order { 1: i32 id, 2: string customer, 3: bool paid, 4: list<Item> items }
    struct Item { 1: string sku, 2: i32 quantity, 3: double price }";

/// The JSON Schema `true` accepts every record without looking at it.
const SUBJECTS: [(&str, Encoding, &str); 5] = [
    ("JSON", Encoding::Json, "true"),
    ("Avro", Encoding::Avro, AVRO),
    ("Protobuf", Encoding::Protobuf, PROTOBUF),
    ("Thrift, compact", Encoding::ThriftCompact, THRIFT),
    ("Thrift, binary", Encoding::Thrift, THRIFT),
];
const ITEMS: [u32; 2] = [3, 100];

/// Measures all encodings in turns, and writes the table.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    // A round takes `--seconds` for each of the orders.
    let time = Duration::from_secs(options.seconds as u64) / (2 * SUBJECTS.len() as u32);
    let mut page = format!(
        "# Encodings\n\nOne thread converts an order between a JSON value in memory and bytes, by \
         a schema that is read at run time, as `underpin schema encode` and `decode` do. Generated \
         code is not measured. Cells show the median [lowest–highest] of {} rounds.\n\n\
         | items | encoding | bytes | encode, µs | decode, µs |\n|{}\n",
        options.rounds,
        " --- |".repeat(5)
    );
    for items in ITEMS {
        let record = order(items);
        let subjects = SUBJECTS.map(|(_, encoding, schema)| prepare(encoding, schema, &record));
        let subjects =
            subjects.into_iter().collect::<Result<Vec<_>, _>>().map_err(io::Error::other)?;
        let measure = |(converter, bytes): &(Converter, Vec<u8>)| {
            let encode = microseconds(time, || converter.encode(black_box(&record), None));
            [encode, microseconds(time, || converter.decode(black_box(bytes), None))]
        };
        let round = |_| Vec::from_iter(subjects.iter().map(measure));
        let rounds = Vec::from_iter((0..options.rounds).map(round));
        for (at, (name, ..)) in SUBJECTS.iter().enumerate() {
            let spread = |way: usize| Spread::of(rounds.iter().map(|round| round[at][way]));
            let [encode, decode] = [0, 1].map(|way| spread(way).unwrap_or_default());
            let bytes = subjects[at].1.len();
            let _ = writeln!(page, "| {items} | {name} | {bytes} | {encode} | {decode} |");
        }
    }
    page.push('\n');
    run::publish(&folder, page)
}

fn order(items: u32) -> Value {
    let item = |number: u32| {
        let (sku, price) = (format!("SKU-{:05}", number * 37), f64::from(number * 3) + 0.25);
        json!({"sku": sku, "quantity": 1 + number % 5, "price": price})
    };
    let items = Value::from_iter((0..items).map(item));
    json!({"id": 48_213_907, "customer": "alice@example.com", "paid": true, "items": items})
}

/// A converter, and the record's bytes, which must decode to the same record.
fn prepare(
    encoding: Encoding,
    schema: &str,
    record: &Value,
) -> Result<(Converter, Vec<u8>), String> {
    let converter = Converter::new(encoding, schema, &[])?;
    let bytes = converter.encode(record, None)?;
    match converter.decode(&bytes, None)? == *record {
        true => Ok((converter, bytes)),
        false => Err(format!("{encoding:?} changes the record")),
    }
}

fn microseconds<T>(time: Duration, work: impl Fn() -> T) -> f64 {
    let (began, mut count) = (Instant::now(), 0);
    while began.elapsed() < time {
        (0..100).for_each(|_| drop(black_box(work())));
        count += 100;
    }
    began.elapsed().as_secs_f64() * 1e6 / f64::from(count)
}
