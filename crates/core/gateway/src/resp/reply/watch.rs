//! Encodes the reply to UNDERPIN.WATCH.

use api::watch::{KeyChange, Seen};
use state::keyspace::row::{Kind, Row};
use wire::resp::Out;

/// Writes the version and the changes.
pub fn write(seen: &Seen, out: &mut Out) {
    out.array(3);
    out.bulk(seen.version.to_string().as_bytes());
    out.array(seen.changes.len());
    seen.changes.iter().for_each(|change| write_change(change, out));
    out.integer(i64::from(seen.read_again));
}

fn write_change(change: &KeyChange, out: &mut Out) {
    out.array(4);
    out.bulk(&change.key);
    out.bulk(change.version.to_string().as_bytes());
    if let Some(bytes) = change.omitted_bytes {
        out.integer(bytes.into());
        return out.bulk(Kind::String.name().as_bytes());
    }
    match change.row.clone().map(Row::decode) {
        Some(Ok(row)) => {
            match row.kind {
                Kind::String => out.bulk(&row.value),
                _ => out.null(),
            }
            out.bulk(row.kind.name().as_bytes());
        }
        Some(Err(_)) | None => {
            out.null();
            out.bulk(b"none");
        }
    }
}
