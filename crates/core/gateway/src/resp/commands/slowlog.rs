//! The SLOWLOG commands, which show the log of `server/slowlog.rs`.

use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::wrong_argument_count;
use crate::resp::server::slowlog::Slowlog;
use base::Bytes;
use state::redis::args::integer;
use wire::resp::Out;

/// SLOWLOG GET [count]
pub fn get(slowlog: &Slowlog, args: &[Bytes], out: &mut Out) {
    let count = match &args[2..] {
        [] => Ok(10),
        [count] => match integer(count) {
            Ok(count @ -1..) => Ok(usize::try_from(count).unwrap_or(usize::MAX)),
            _ => Err("ERR count should be greater than or equal to -1".into()),
        },
        _ => Err(wrong_argument_count(&args[1], "SLOWLOG")),
    };
    let entries = match count {
        Ok(count) => slowlog.entries.newest(count),
        Err(wrong) => return write_status(out, Err(wrong)),
    };
    out.array(entries.len());
    for entry in entries {
        out.array(6);
        out.integer(entry.id);
        out.integer((entry.ended_ms / 1000) as i64);
        out.integer(entry.took_us as i64);
        out.array(entry.words.len());
        entry.words.iter().for_each(|word| out.bulk(word));
        out.bulk(entry.address.as_bytes());
        out.bulk(&entry.name);
    }
}

/// SLOWLOG LEN
pub fn len(slowlog: &Slowlog, out: &mut Out) {
    out.integer(slowlog.entries.count() as i64);
}

/// SLOWLOG RESET
pub fn reset(slowlog: &Slowlog, out: &mut Out) {
    slowlog.entries.clear();
    write_status(out, Ok("OK"));
}
