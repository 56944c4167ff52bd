//! The formats of replies. A command chooses one when it calls the node, and [`write`] encodes the
//! node's answer by it.

use super::errors::{self, CommandError};
use super::exec::Exec;
use super::ids::IdFormat;
use super::pubsub::ChannelFormat;
use super::status::{InfoRequest, StatusFormat};
use super::{answer, buckets, scan, snapshot, watch};
use crate::resp::table::{Spec, WRITE};
use api::{Call, Reply, Status};
use base::Key;
use state::kv::{Answer, Bucket, Outcome};
use state::redis::Shape;
use wire::resp::Out;

/// What a command asks of the node and the format of its reply, or why it is refused.
pub type Plan = Result<(Call, Format), CommandError>;

/// How an answer becomes a reply.
#[derive(Debug)]
pub enum Format {
    /// The list of buckets: only the system buckets, or only the others.
    Buckets { system: bool },
    /// The id of a session that a user opened.
    Session,
    /// One operation's answer.
    Kv(Shape),
    /// The same, if a lock is held.
    Fenced(Shape),
    /// A transaction's.
    Exec(Box<Exec>),
    /// Versions of keys, to be remembered for EXEC if WATCH was not taken back meanwhile.
    Watch { generation: u64, keys: Vec<(Bucket, Key)> },
    /// Changes of keys.
    Changes,
    /// A page of SCAN; without its keys if they are of no type that was asked for.
    Scan { keys: bool },
    /// Keys in their order; each with its value.
    Range { values: bool },
    /// A page of a snapshot.
    Snapshot,
    /// All keys, in chunks.
    Keys(Box<scan::Keys>),
    /// How many keys.
    Count,
    /// A key or none.
    Any,
    /// A session's id or a place in a log.
    Plain,
    /// Nothing but that it is done.
    Done,
    /// How the node is.
    Status(StatusFormat),
    /// The bucket that is selected from here on; if there are none, this error.
    Select { otherwise: CommandError },
    /// Something about ids.
    Ids(IdFormat),
    /// Something about channels.
    Channel(ChannelFormat),
}

impl Format {
    pub fn weight(&self) -> usize {
        match self {
            Format::Keys(keys) => keys.bytes(),
            _ => 0,
        }
    }
}

/// Whether the client may be told "not done" although there is an answer: nothing changed by it.
pub fn may_be_dropped(spec: &Spec, format: &Format) -> bool {
    match format {
        Format::Kv(_) | Format::Fenced(_) => !spec.has(WRITE),
        Format::Scan { .. }
        | Format::Range { .. }
        | Format::Keys { .. }
        | Format::Count
        | Format::Any => true,
        Format::Snapshot | Format::Changes | Format::Status(_) => true,
        Format::Exec(_)
        | Format::Watch { .. }
        | Format::Session
        | Format::Plain
        | Format::Done
        | Format::Select { .. }
        | Format::Buckets { .. }
        | Format::Ids(_)
        | Format::Channel(_) => false,
    }
}

/// Writes the reply to a call that succeeded. `info` returns the text of INFO.
pub fn write(
    format: Format,
    reply: Reply,
    spec: &Spec,
    info: impl FnOnce(&InfoRequest, &Status) -> Vec<u8>,
    out: &mut Out,
) {
    match (format, reply) {
        (Format::Kv(shape), Reply::Kv(Outcome::Answers(mut answers))) if !answers.is_empty() => {
            answer::write(&shape.say(answers.swap_remove(0), spec.name), out);
        }
        (Format::Fenced(shape), Reply::Kv(Outcome::Answers(mut answers)))
            if !answers.is_empty() =>
        {
            answer::write(&shape.say(answers.swap_remove(0), spec.name), out);
        }
        (Format::Session | Format::Changes, Reply::Kv(Outcome::Answers(answers)))
            if !answers.is_empty() =>
        {
            answer::write(&answers[0], out);
        }
        (Format::Fenced(_), Reply::Kv(Outcome::Aborted)) => out.error(errors::FENCED.as_bytes()),
        (Format::Exec(exec), Reply::Kv(outcome)) => exec.write(outcome, out),
        (Format::Buckets { system }, Reply::Kv(Outcome::Answers(mut answers))) => {
            let mut list = answers.pop().unwrap_or(Answer::List(Vec::new()));
            if let Answer::List(all) = &mut list {
                all.retain(|bucket| buckets::is_system_bucket(bucket) == system);
            }
            answer::write(&list, out);
        }
        (Format::Select { .. }, reply) if buckets::found(&reply).is_some() => out.simple("OK"),
        (Format::Select { otherwise }, Reply::Kv(Outcome::Answers(answers))) => {
            match &answers[..] {
                [Answer::Nil] | [] => out.error(otherwise.as_bytes()),
                [answer, ..] => answer::write(answer, out),
            }
        }
        (Format::Watch { .. }, Reply::Kv(_) | Reply::Watch(_)) => out.simple("OK"),
        (Format::Scan { keys }, Reply::Walk(reply)) => scan::write_page(reply, keys, out),
        (Format::Range { values }, Reply::Walk(reply)) => scan::write_range(reply, values, out),
        (Format::Changes, Reply::Watch(seen)) => watch::write(&seen, out),
        (Format::Snapshot, Reply::Walk(reply)) => snapshot::write(reply, out),
        (Format::Channel(shown), Reply::Channel(reply)) => shown.write(spec, *reply, out),
        (Format::Count, Reply::Walk(reply)) => scan::write_count(reply, out),
        (Format::Any, Reply::Walk(reply)) => scan::write_any(reply, out),
        (Format::Plain, Reply::Session(session)) => out.bulk(session.to_string().as_bytes()),
        (Format::Plain, Reply::Index(index)) => out.exact(index.0),
        (Format::Plain, Reply::Node(node)) => out.exact(node.0),
        (Format::Plain, Reply::Token(token)) => out.bulk(&token),
        (Format::Done, Reply::Done | Reply::Index(_) | Reply::Watch(_) | Reply::Channel(_)) => {
            out.simple("OK");
        }
        (Format::Status(shown), Reply::Status(status)) => shown.write(&status, info, out),
        (Format::Ids(shown), reply) => shown.write(&reply, out),
        // The node answered something else than it was asked: better told than guessed.
        (_, reply) => {
            let text = format!("ERR unexpected answer to '{}': {reply:?}", spec.name);
            out.error(&text.as_bytes()[..text.len().min(200)]);
        }
    }
}
