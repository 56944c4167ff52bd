//! UNDERPIN.WATCH: what changed among some keys, or will.
//!
//! ```text
//! UNDERPIN.WATCH PREFIX job: WAIT 30000
//!   -> [version, [[key, its version, its value or null, its type], ...], 0]
//! UNDERPIN.WATCH PREFIX job: AFTER version WAIT 30000      the changes after that, none left out
//!   -> [version, [], 1]        1: some are missing; read what there is, and go on from version
//! ```
//!
//! Versions are strings, since many clients keep numbers with 53 bits.

use super::Resp;
use super::conn::Conn;
use super::errors::{SYNTAX, Wrong};
use super::slot::Want;
use super::table::Context;
use api::Call;
use api::watch::{KeyChange, Seen, Watch, Watched};
use base::Bytes;
use state::redis::args::{is, natural};
use state::row::{Kind, Row};
use wire::resp::Out;

/// How long a watcher may wait at a time, in milliseconds: an hour.
const WAIT_MS_MAX: u64 = 3_600_000;

/// UNDERPIN.WATCH KEY|PREFIX name [AFTER version] [WAIT ms]
pub(super) fn watch(
    _: &mut Conn,
    _: &mut Resp,
    context: &Context,
    args: &[Bytes],
) -> Result<(Call, Want), Wrong> {
    let keys = match &args[1] {
        word if is(word, "key") => Watched::Key(args[2].clone()),
        word if is(word, "prefix") => Watched::Prefix(args[2].clone()),
        _ => return Err(SYNTAX),
    };
    let (mut after, mut wait_ms) = (None, 0);
    let mut rest = args[3..].iter();
    while let Some(option) = rest.next() {
        let value = rest.next().ok_or(SYNTAX)?;
        if is(option, "after") {
            let version = String::from_utf8_lossy(value).parse();
            after = Some(version.map_err(|why| format!("ERR AFTER: {why}"))?);
        } else if is(option, "wait") {
            wait_ms = natural(value)?;
        } else {
            return Err(SYNTAX);
        }
    }
    if wait_ms > WAIT_MS_MAX {
        return Err(format!("ERR WAIT {wait_ms}: at most {WAIT_MS_MAX} ms at a time").into());
    }
    let watch = Watch { bucket: context.db, keys, after, wait_ms };
    Ok((Call::Watch(Box::new(watch)), Want::Seen))
}

/// Writes what a watcher is told.
pub(super) fn write(seen: &Seen, out: &mut Out) {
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
