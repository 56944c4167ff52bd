//! Files of Redis and payloads of DUMP, which come from untrusted sources.

use crate::allocation::taken;
use base::Bytes;
use state::redis::rdb::file::{File, Key, Part};
use state::redis::rdb::{Source, Value};

/// Packed strings and small numbers become larger in memory than they were; each input may take so
/// much for a byte of it, once what it unpacks to is in bounds.
const TAKEN_MAX: usize = 64 << 20;

/// Reads the bytes as a file: whole, and in the smallest slices. What was understood is written and read
/// again.
pub fn body(data: &[u8]) -> bool {
    let file = Bytes::copy_from_slice(data);
    let (whole, bytes) = taken(|| parts(file.clone(), usize::MAX));
    assert!(bytes <= TAKEN_MAX, "{bytes} bytes taken for an input of {}", data.len());
    let Some(whole) = whole else { return false };
    let sliced = parts(file, 1).expect("it was one just now");
    let values = |parts: Vec<Part>| {
        let of_value = |part| match part {
            Part::Key(Key { value, .. }) | Part::More(value) => Some(size(&value)),
            _ => None,
        };
        parts.into_iter().filter_map(of_value).sum::<usize>()
    };
    for part in &whole {
        if let Part::Key(Key { value, .. }) = part
            && !value.is_empty()
        {
            let again = Value::restore(value.dump()).expect("what was written can be read");
            assert_eq!(size(&again), size(value));
        }
    }
    // A value that breaks off shows its beginning only in slices.
    assert!(values(sliced) >= values(whole));
    true
}

/// All parts up to the first that is broken; `None` if this is no file.
fn parts(bytes: Bytes, slice_bytes: usize) -> Option<Vec<Part>> {
    let mut file = File::open(bytes, slice_bytes).ok()?;
    let mut found = Vec::new();
    while let Ok(Some(part)) = file.next_part() {
        found.push(part);
    }
    assert!(file.position() + file.source().left() as u64 > 0);
    Some(found)
}

/// Elements of a value.
fn size(value: &Value) -> usize {
    match value {
        Value::String(_) => 1,
        Value::List(all) | Value::Set(all) => all.len(),
        Value::SortedSet(all) => all.len(),
        Value::Hash(all) => all.len(),
        Value::ExpiringHash(all) => all.len(),
        Value::Stream(stream) => stream.entries.len(),
    }
}
