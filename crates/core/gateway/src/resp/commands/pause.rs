//! CLIENT PAUSE, CLIENT UNPAUSE, CLIENT UNBLOCK and DEBUG SLEEP: commands that delay connections or
//! end their waiting.

use crate::guard::sleep;
use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::{CommandError, SYNTAX};
use crate::resp::server::pause::Pause;
use api::Call;
use base::{Bytes, ConnId, Time};
use state::redis::args::{integer, is};
use std::time::Duration;
use wire::resp::Out;

/// A day, in milliseconds.
const SLEEP_MS_MAX: u64 = 86_400_000;

/// CLIENT PAUSE milliseconds [WRITE|ALL]
pub fn pause(pause: &mut Pause, now: Time, args: &[Bytes], out: &mut Out) {
    let result = plan(now, &args[2..]).map(|new| {
        *pause = new;
        "OK"
    });
    write_status(out, result);
}

fn plan(now: Time, args: &[Bytes]) -> Result<Pause, CommandError> {
    let writes = match args {
        [_] => false,
        [_, word] if is(word, "all") => false,
        [_, word] if is(word, "write") => true,
        [_, _] => return Err("ERR CLIENT PAUSE mode must be WRITE or ALL".into()),
        _ => return Err(SYNTAX),
    };
    let ms = match integer(&args[0]) {
        Ok(ms @ 0..) => (ms as u64).min(SLEEP_MS_MAX),
        Ok(_) => return Err("ERR timeout is negative".into()),
        Err(_) => return Err("ERR timeout is not an integer or out of range".into()),
    };
    Ok(Pause { until: now.mono + Duration::from_millis(ms), writes })
}

/// CLIENT UNPAUSE
pub fn unpause(pause: &mut Pause, out: &mut Out) {
    *pause = Pause::default();
    write_status(out, Ok("OK"));
}

/// CLIENT UNBLOCK id [TIMEOUT|ERROR]
#[derive(Clone, Copy, Debug)]
pub struct Unblock {
    pub id: ConnId,
    /// The blocked command gets an error, not the reply of a timeout.
    pub error: bool,
}

/// Parses CLIENT UNBLOCK.
pub fn unblock(args: &[Bytes]) -> Result<Unblock, CommandError> {
    let error = match &args[3..] {
        [] => false,
        [word] if is(word, "timeout") => false,
        [word] if is(word, "error") => true,
        _ => return Err("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR".into()),
    };
    Ok(Unblock { id: ConnId(integer(&args[2])? as u64), error })
}

/// DEBUG SLEEP seconds: the call that delays this connection.
pub fn debug_sleep(args: &[Bytes]) -> Call {
    let seconds = std::str::from_utf8(&args[2]).ok().and_then(|text| text.parse::<f64>().ok());
    // As in Redis, text that is not a number counts as zero.
    sleep((seconds.unwrap_or(0.0).max(0.0) * 1e3).min(SLEEP_MS_MAX as f64) as u64)
}
