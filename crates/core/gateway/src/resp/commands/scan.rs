//! Commands that iterate over a database's keys (SCAN, KEYS, DBSIZE and RANDOMKEY) or over locks
//! (LOCK.SCAN).

use crate::resp::reply::errors::SYNTAX;
use crate::resp::reply::format::{Format, Plan};
use crate::resp::table::Context;
use api::Call;
use base::{Bytes, Random};
use state::keyspace::cursor::Cursor;
use state::keyspace::row::Kind;
use state::kv::scan::{Walk, WalkRequest};
use state::redis::args::{integer, is};

fn walk(context: &Context, walk: Walk, format: Format) -> Plan {
    Ok((Call::Walk(WalkRequest { bucket: context.db, walk }), format))
}

/// SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]
pub fn scan(context: &Context, args: &[Bytes]) -> Plan {
    let cursor = std::str::from_utf8(&args[1]).ok().and_then(|text| text.parse().ok());
    let cursor = Cursor::of_number(cursor.ok_or("ERR invalid cursor")?);
    let (mut matching, mut count, mut kind, mut keys) = (None, 10, None, true);
    let mut rest = args[2..].iter();
    while let Some(option) = rest.next() {
        let value = rest.next().ok_or(SYNTAX)?;
        if is(option, "count") {
            count = u64::try_from(integer(value)?).ok().filter(|&count| count > 0).ok_or(SYNTAX)?;
        } else if is(option, "match") {
            matching = (value != "*").then(|| value.clone());
        } else if is(option, "type") {
            kind = Kind::of_name(value);
            keys = kind.is_some();
        } else {
            return Err(SYNTAX);
        }
    }
    walk(
        context,
        Walk::Page { cursor, matching, count, values: false, kind },
        Format::Scan { keys },
    )
}

/// LOCK.SCAN cursor [MATCH pattern] [COUNT count]: names of locks that are held or were a while ago.
pub fn locks(context: &Context, args: &[Bytes]) -> Plan {
    let context =
        Context { now: context.now, db: state::keyspace::lock::BUCKET, spec: context.spec };
    scan(&context, args)
}

/// KEYS pattern
pub fn keys(context: &Context, args: &[Bytes]) -> Plan {
    walk(context, Walk::Keys { matching: args[1].clone() }, Format::Keys(Box::default()))
}

pub fn dbsize(context: &Context) -> Plan {
    walk(context, Walk::Count, Format::Count)
}

pub fn randomkey(random: &mut Random, context: &Context) -> Plan {
    walk(context, Walk::Any { from: random.u64() >> 1 }, Format::Any)
}
