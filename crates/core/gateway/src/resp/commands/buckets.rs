//! Named buckets: SELECT by name, UNDERPIN.BUCKET and UNDERPIN.QUORUM.

use super::{caches, shards};
use crate::resp::conn::settings::State;
use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::{CommandError, SYNTAX};
use crate::resp::reply::format::{Format, Plan};
use crate::resp::table::Context;
use api::Call;
use api::leaderless::{Ask, Quorum};
use base::Bytes;
use state::keyspace::sharded::is_system;
use state::kv::{BUCKETS, Bucket};
use state::leaderless::agrees;
use state::meta::{BucketRecord, Command, Members, REPLICAS_MAX, Replicated};
use state::redis::Shape;
use state::redis::args::{is, natural};
use state::redis::errors::{DB_RANGE, NOT_AN_INTEGER};
use wire::resp::Out;

/// Whether SELECT names a bucket that only the cluster knows.
pub fn is_named(name: &[u8]) -> bool {
    match state::keyspace::number::parse_integer(name) {
        Some(number) => u16::try_from(number)
            .is_ok_and(|number| number >= BUCKETS && !is_system(Bucket(number))),
        None => name.first().is_some_and(u8::is_ascii_alphabetic),
    }
}

/// SELECT name
pub fn find(name: &Bytes) -> (Call, Format) {
    let number = state::keyspace::number::parse_integer(name).is_some();
    let otherwise = if number { DB_RANGE } else { NOT_AN_INTEGER };
    (Call::Leaderless(Box::new(Ask::Find(name.clone()))), Format::Select { otherwise })
}

/// UNDERPIN.QUORUM read write: how many replicas must answer; 0 is the bucket's default.
pub fn quorum(state: &mut State, args: &[Bytes], out: &mut Out) {
    let result = copies(&args[1], 0).and_then(|read| {
        state.quorum = Quorum { read, write: copies(&args[2], 0)? };
        Ok("OK")
    });
    write_status(out, result);
}

fn copies(text: &[u8], least: u8) -> Result<u8, CommandError> {
    let number = natural(text)?;
    let number = u8::try_from(number).ok().filter(|it| (least..=REPLICAS_MAX).contains(it));
    number.ok_or_else(|| {
        format!("ERR the number of replicas must be {least} to {REPLICAS_MAX}").into()
    })
}

/// UNDERPIN.BUCKET CREATE name [COPIES n] [READ n] [WRITE n] [PAXOS] | DROP name | LIST | HELD
/// | COPIES name n|DEFAULT | LIMIT name size [policy] | LIMITS
///
/// With SHARDS or ORDERED, see [`shards::create`].
/// HELD answers how many copies this node has of keys of the bucket that is selected.
/// CREATE answers the bucket's number, by which every client can select it.
pub fn bucket(context: &Context, args: &[Bytes]) -> Plan {
    let text = |name: &Bytes| std::str::from_utf8(name).map(str::to_owned).map_err(|_| SYNTAX);
    match &args[1..] {
        [word] if is(word, "list") => Ok(list(false)),
        [word] if is(word, "held") && agrees(context.db) => {
            Err("ERR a Paxos bucket does not count replicas by node; DBSIZE counts its keys".into())
        }
        [word] if is(word, "held") => {
            Ok((Call::Leaderless(Box::new(Ask::Held(context.db))), Format::Kv(Shape::Plain)))
        }
        [word, name, count] if is(word, "copies") && !name.starts_with(b"_") => {
            shards::set_replicas(Replicated::Bucket(text(name)?), count)
        }
        [word] if is(word, "limits") => caches::limits(),
        [word, name, size, policy @ ..] if is(word, "limit") && policy.len() < 2 => {
            caches::limit(text(name)?, size, policy.first())
        }
        [word, name] if is(word, "drop") => {
            let command = Command::DropBucket { name: text(name)? };
            Ok((Call::Members(Box::new(command)), Format::Done))
        }
        [word, name, options @ ..] if is(word, "create") && shards::are_wanted(options) => {
            shards::create(text(name)?, options)
        }
        [word, name, options @ ..] if is(word, "create") => {
            let (mut all, mut read, mut write, mut agrees) = (3, None, None, false);
            let mut options = options.iter();
            while let Some(option) = options.next() {
                if is(option, "paxos") {
                    agrees = true;
                    continue;
                }
                let number = copies(options.next().ok_or(SYNTAX)?, 1)?;
                match () {
                    () if is(option, "copies") => all = number,
                    () if is(option, "read") => read = Some(number),
                    () if is(option, "write") => write = Some(number),
                    () => return Err(SYNTAX),
                }
            }
            let majority = all / 2 + 1;
            let (read, write) = (read.unwrap_or(majority), write.unwrap_or(majority));
            let (number, name, copies, epoch) = (0, text(name)?, all, 0);
            let (members, next) = (Members::new(), Members::new());
            let record =
                BucketRecord { number, name, copies, read, write, agrees, members, next, epoch };
            let command = Command::CreateBucket(record);
            Ok((Call::Members(Box::new(command)), Format::Kv(Shape::Plain)))
        }
        _ => Err(SYNTAX),
    }
}

/// Lists either the system buckets or all others.
pub fn list(system: bool) -> (Call, Format) {
    (Call::Leaderless(Box::new(Ask::List)), Format::Buckets { system })
}
