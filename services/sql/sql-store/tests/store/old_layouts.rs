//! Stores as releases 0.1 and 0.2 have left them, each in the middle of a large commit.
//!
//! That commit has two chunks. The first has changed `a` from "1" to "2". The second, which changes
//! `b` in the same way, is not written yet.

use crate::clock::{database, run, sleep};
use crate::transactions::{MINUTE, all, b, set, stored};
use bytes::Bytes;
use underpin_sql_store::Isolation::RepeatableRead;
use underpin_sql_store::Store;
use underpin_sql_store::restore::BUCKET;

type Record = (Vec<u8>, Vec<u8>);

fn key(prefix: &[u8], numbers: &[u64]) -> Vec<u8> {
    prefix.iter().copied().chain(numbers.iter().flat_map(|it| it.to_be_bytes())).collect()
}

fn version(timestamp: u8, has_undo_key: bool, value: u8) -> Vec<u8> {
    vec![1, timestamp, has_undo_key.into(), 1, 1, value]
}

/// A chunk of the holder (7, 7), which is not compressed.
fn chunk(index: u64, row: u8) -> Record {
    (key(b"s", &[7, 7, index]), vec![1, 1, 1, row, 1, 1, b'2'])
}

/// A row that was changed at a timestamp, and the version that this has replaced.
fn changed(row: u8, timestamp: u8) -> [Record; 2] {
    [
        (vec![b'd', row], version(timestamp, true, b'2')),
        (key(&[b'u', 0, 1, row], &[timestamp.into()]), version(1, false, b'1')),
    ]
}

/// The rest of what both releases have stored.
fn begun(timestamp: u8) -> Vec<Record> {
    let mut records = vec![
        (b"e".into(), vec![1, 3, 0]),
        (b"db".into(), version(1, false, b'1')),
        (key(b"g", &[timestamp.into(), 4]), vec![1, 0, 1, 1, b'a', 0]),
        chunk(1, b'b'),
    ];
    records.extend(changed(b'a', timestamp));
    records
}

/// Checks that a store has these rows with the value "2", and goes on in today's layout.
async fn check_takeover(records: Vec<Record>, rows: &[&str]) {
    let db = database();
    for (key, value) in records {
        db.set(&BUCKET, key, value).await.unwrap();
    }
    let store = Store::local(db.clone());
    let mut expected: Vec<(Bytes, Bytes)> = rows.iter().map(|row| (b(*row), b("2"))).collect();
    let reader = store.begin(RepeatableRead);
    assert_eq!(all(&reader).await, expected);

    let before = stored(&db, "w").await;
    set(&store, "a", Some("3")).await;
    assert_eq!(stored(&db, "w").await, before + 1, "the commit has left a redo record");
    sleep(MINUTE).await;
    assert_eq!(all(&reader).await, expected);

    drop(reader);
    sleep(MINUTE).await;
    expected[0].1 = b("3");
    assert_eq!(all(&store.begin(RepeatableRead)).await, expected);
    assert_eq!([stored(&db, "gsuv").await, stored(&db, "w").await], [0, 64], "garbage is left");
}

#[test]
fn a_store_of_0_1_is_taken_over_with_its_pending_commit() {
    let pending = [7, 7, 2, 0, 0, 1, 9, 2, 0, 0, 0];
    let head = [&[1, 3, 4, 1, 0, 0, 0, 1][..], &pending].concat();
    let mut records = begun(2);
    records.push((b"h".into(), head));
    run(check_takeover(records, &["a", "b"]));
}

/// A small commit has also changed `c`, and the head has not passed its slot.
#[test]
fn a_store_of_0_2_is_taken_over_with_its_reserved_commit_and_its_last_batch() {
    let reserved = [7, 7, 64, 2, 0, 0, 0, 9];
    let head = [&[1, 3, 4, 1, 0, 0, 0, 0, 1][..], &reserved, &[1]].concat();
    let mut records = begun(64);
    records.extend((0..64).map(|slot| (vec![b'w', slot, b'h'], vec![1, 0, 0, 0, 0])));
    records.extend([
        (b"h".into(), head),
        chunk(0, b'a'),
        (key(b"s", &[7, 7, u64::MAX]), vec![1, 0, 1]),
        (b"w\x02h".into(), vec![1, 2, 9, 1, 7, 8, 0, 0, 0]),
        (key(b"w\x02g", &[2]), vec![1, 1, 1, b'c', 0, 0]),
    ]);
    records.extend(changed(b'c', 2));
    run(check_takeover(records, &["a", "b", "c"]));
}
