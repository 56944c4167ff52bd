//! Buckets that were made: SELECT by name, UNDERPIN.BUCKET, and what may be done in one without a leader.

use super::Resp;
use super::conn::Conn;
use super::errors::{SYNTAX, Wrong};
use super::shards;
use super::slot::Want;
use super::table::{Context, Run, Spec};
use api::copies::{Ask, Quorum};
use api::{Call, FromConn, Reply};
use base::{Bytes, Time};
use bytes::BytesMut;
use state::copies::{agrees, is_leaderless};
use state::kv::sharded::is_system;
use state::kv::{Answer, BUCKETS, Bucket, Op, Outcome};
use state::meta::{BucketRecord, COPIES_MAX, Command, Members};
use state::redis::Shape;
use state::redis::args::{is, natural};
use state::redis::errors::{DB_RANGE, NOT_AN_INTEGER};
use state::redis::table::{Group, PUBSUB, READ, WRITE};

type Plan = Result<(Call, Want), Wrong>;

/// Whether SELECT names a bucket that only the cluster knows.
pub(super) fn is_made(name: &[u8]) -> bool {
    match state::kv::number::parse_integer(name) {
        Some(number) => u16::try_from(number)
            .is_ok_and(|number| number >= BUCKETS && !is_system(Bucket(number))),
        None => name.first().is_some_and(u8::is_ascii_alphabetic),
    }
}

/// SELECT name
pub(super) fn find(name: &Bytes) -> (Call, Want) {
    let number = state::kv::number::parse_integer(name).is_some();
    let otherwise = if number { DB_RANGE } else { NOT_AN_INTEGER };
    (Call::Copies(Box::new(Ask::Find(name.clone()))), Want::Select { otherwise })
}

/// The bucket that SELECT found, and its name.
pub(super) fn found(reply: &Reply) -> Option<(Bucket, Bytes)> {
    let Reply::Kv(Outcome::Answers(answers)) = reply else { return None };
    let Some(Answer::List(found)) = answers.first() else { return None };
    let [Answer::Integer(number), Answer::Bytes(name)] = &found[..] else { return None };
    Some((Bucket(u16::try_from(*number).ok()?), name.clone()))
}

/// What a command comes to in the bucket that is selected, if that has no leader and the command is about
/// keys: what to ask, and whether it changes anything.
pub(super) fn plan(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
) -> Option<Plan> {
    if !is_leaderless(context.db) {
        return None;
    }
    let spec = context.spec;
    let locks = spec.keys == (0, 0, 0) && spec.group == Group::Underpin;
    let (op, shape) = match spec.run {
        Run::Op(plan) => match plan(&context.of_keys(), args) {
            Ok(plan) => plan,
            Err(wrong) => return Some(Err(wrong)),
        },
        Run::Data if spec.has(PUBSUB) || locks => return None,
        Run::Data => {
            (Op::Command(super::access::command(&conn.state, resp, spec, args)), Shape::Plain)
        }
        Run::Call(plan) if WALKS.contains(&spec.name) => {
            let walk = |(call, want)| match call {
                Call::Walk(request) => (Call::Copies(Box::new(Ask::Walk(request))), want),
                call => (call, want),
            };
            return Some(plan(conn, resp, context, args).map(walk));
        }
        _ if needs_leader(spec) => return Some(Err(refused(spec))),
        _ => return None,
    };
    let ask = Ask::Do { bucket: context.db, op, quorum: conn.state.quorum };
    Some(Ok((Call::Copies(Box::new(ask)), Want::Kv(shape))))
}

/// What walks over keys.
const WALKS: [&str; 5] = ["scan", "keys", "dbsize", "randomkey", "underpin.copy"];

fn needs_leader(spec: &Spec) -> bool {
    spec.has(READ | WRITE) || spec.group == Group::Transactions
}

fn refused(spec: &Spec) -> Wrong {
    format!(
        "ERR '{}' needs a leader, and this bucket is leaderless; use one of the databases 0 \
             to 15",
        spec.name
    )
    .into()
}

/// UNDERPIN.QUORUM read write: how many copies must answer; 0 is what the bucket says.
pub(super) fn quorum(
    conn: &mut Conn,
    _: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let result = copies(&args[1], 0).and_then(|read| {
        conn.state.quorum = Quorum { read, write: copies(&args[2], 0)? };
        Ok("OK")
    });
    super::local::answer(conn, buffer, result);
}

fn copies(text: &[u8], least: u8) -> Result<u8, Wrong> {
    let number = natural(text)?;
    let number = u8::try_from(number).ok().filter(|it| (least..=COPIES_MAX).contains(it));
    number
        .ok_or_else(|| format!("ERR the number of replicas must be {least} to {COPIES_MAX}").into())
}

/// UNDERPIN.BUCKET CREATE name [COPIES n] [READ n] [WRITE n] [PAXOS] | DROP name | LIST | HELD
///
/// With SHARDS or ORDERED, see [`shards::create`].
/// HELD answers how many copies this node has of keys of the bucket that is selected.
/// CREATE answers the bucket's number, by which every client can select it.
pub(super) fn bucket(_: &mut Conn, _: &mut Resp, context: &Context, args: &[Bytes]) -> Plan {
    let text = |name: &Bytes| std::str::from_utf8(name).map(str::to_owned).map_err(|_| SYNTAX);
    match &args[1..] {
        [word] if is(word, "list") => Ok(super::system_buckets::list(false)),
        [word] if is(word, "held") && agrees(context.db) => {
            Err("ERR a Paxos bucket does not count replicas by node; DBSIZE counts its keys".into())
        }
        [word] if is(word, "held") => {
            Ok((Call::Copies(Box::new(Ask::Held(context.db))), Want::Kv(Shape::Plain)))
        }
        [word, name] if is(word, "drop") => {
            let command = Command::DropBucket { name: text(name)? };
            Ok((Call::Members(Box::new(command)), Want::Done))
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
            Ok((Call::Members(Box::new(command)), Want::Kv(Shape::Plain)))
        }
        _ => Err(SYNTAX),
    }
}

/// Sends what a command comes to. Nothing overtakes a write of its connection, and a write waits for what
/// was read before it.
pub(super) fn send(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    (call, want): (Call, Want),
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    let writes =
        matches!(&call, Call::Copies(ask) if ask.writes() || matches!(**ask, Ask::Find(_)));
    if writes && conn.reads_wait() {
        return conn.stall(args, cost);
    }
    let seq = conn.send(resp, context.now, context.spec, call, want, cost, out);
    if writes {
        conn.wait_for(seq);
    }
}
