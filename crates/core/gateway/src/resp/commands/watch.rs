//! UNDERPIN.WATCH returns the changes of a key or a prefix, and waits if there are none yet.
//!
//! ```text
//! UNDERPIN.WATCH PREFIX job: WAIT 30000
//!   -> [version, [[key, its version, its value or null, its type], ...], 0]
//! UNDERPIN.WATCH PREFIX job: AFTER version WAIT 30000      the changes after that, none left out
//!   -> [version, [], 1]        1: some are missing; read what there is, and go on from version
//! ```
//!
//! Versions are strings, because many clients keep only 53 bits of a number.

use crate::resp::reply::errors::SYNTAX;
use crate::resp::reply::format::{Format, Plan};
use crate::resp::table::Context;
use api::Call;
use api::watch::{Watch, Watched};
use base::Bytes;
use state::redis::args::{is, natural};

/// How long a watcher may wait at a time, in milliseconds: an hour.
const WAIT_MS_MAX: u64 = 3_600_000;

/// UNDERPIN.WATCH KEY|PREFIX name [AFTER version] [WAIT ms] [BRIEF]
pub fn watch(context: &Context, args: &[Bytes]) -> Plan {
    let keys = match &args[1] {
        word if is(word, "key") => Watched::Key(args[2].clone()),
        word if is(word, "prefix") => Watched::Prefix(args[2].clone()),
        _ => return Err(SYNTAX),
    };
    let (mut after, mut wait_ms, mut is_brief) = (None, 0, false);
    let mut rest = args[3..].iter();
    while let Some(option) = rest.next() {
        if is(option, "brief") {
            is_brief = true;
            continue;
        }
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
    let watch = Watch { bucket: context.db, keys, after, wait_ms, is_brief };
    Ok((Call::Watch(Box::new(watch)), Format::Changes))
}
