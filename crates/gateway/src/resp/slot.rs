//! A request's place in the order of its connection's replies.

use super::conn::SMALL;
use super::errors;
use super::multi::Exec;
use super::output::Output;
use super::status;
use super::table::Spec;
use super::{Resp, answer, buckets, channels, copy, ids, memory, shards, walk, watching};
use api::{Call, Reply};
use base::{Bytes, Failure, Key, Mono};
use bytes::BytesMut;
use state::kv::{Answer, Bucket, Outcome};
use state::redis::Shape;
use wire::resp::Out;

/// A reply that is still to be written.
#[derive(Debug)]
pub(super) struct Slot {
    /// The request's number on its connection.
    pub(super) seq: u64,
    /// The command.
    pub(super) spec: &'static Spec,
    /// The protocol version it came with is 3.
    pub(super) three: bool,
    /// The client asked for no reply.
    pub(super) silent: bool,
    /// Its bytes, counted as in flight until the answer comes.
    pub(super) cost: usize,
    /// What it means for the order of the connection's requests.
    pub(super) order: Order,
    /// How many of the next slots are answered by this one's request, as a run.
    pub(super) joined: u8,
    /// What is known of the reply.
    pub(super) body: Body,
    /// When it went to the node, and its words, while it is being timed.
    pub(super) timed: Option<(Mono, Vec<Bytes>)>,
}

/// What a request means for the order in which a connection's requests take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// It looks at rows, whenever the node gets to it.
    Reads,
    /// It has its place in the log.
    Logged,
    /// Nothing.
    None,
}

impl Order {
    /// What `call` means.
    pub(super) fn of(call: &Call) -> Order {
        match call {
            Call::Kv(batch) if !batch.writes() => Order::Reads,
            Call::Kv(_) | Call::Once { .. } => Order::Logged,
            Call::Walk(_) => Order::Reads,
            Call::Copies(ask) if !ask.writes() => Order::Reads,
            Call::Id(_)
            | Call::Ids { .. }
            | Call::SessionOpen { .. }
            | Call::SessionClose { .. }
            | Call::Status
            | Call::HashMark
            | Call::Transfer { .. }
            | Call::NodeReplace { .. }
            | Call::Members(_)
            | Call::Register(_)
            | Call::Watch(_)
            | Call::Channel(_)
            | Call::Token(_)
            | Call::Copies(_)
            | Call::Mark { .. }
            | Call::Log(_)
            | Call::Inquiry(_)
            | Call::Leg { .. }
            | Call::Copy(_)
            | Call::Tree(_) => Order::None,
        }
    }
}

/// What is known of a reply.
#[derive(Debug)]
pub(super) enum Body {
    /// All of it: it is written already.
    Written(Bytes),
    /// Nothing yet.
    Waiting(Want),
    /// The answer.
    Answered(Want, Result<Reply, Failure>),
}

/// How an answer becomes a reply.
#[derive(Debug)]
pub(super) enum Want {
    /// The list of buckets: only the system buckets, or only the others.
    Buckets { system: bool },
    /// The id of a session that a user opened with this TTL.
    Session { ttl_ms: u64 },
    /// One operation's answer.
    Kv(Shape),
    /// The same, if a lock is held.
    Fenced(Shape),
    /// A transaction's.
    Exec(Box<Exec>),
    /// Versions of keys, to be remembered for EXEC if WATCH was not taken back meanwhile.
    Watch { generation: u64, keys: Vec<(Bucket, Key)> },
    /// Changes of keys.
    Seen,
    /// A page of SCAN; without its keys if they are of no type that was asked for.
    Scan { keys: bool },
    /// Keys in their order; each with its value.
    Range { values: bool },
    /// A page of a copy.
    Copy,
    /// All keys, in chunks.
    Keys(Box<walk::Keys>),
    /// How many keys.
    Count,
    /// A key or none.
    Any,
    /// A session's id or a place in a log.
    Plain,
    /// Nothing but that it is done.
    Done,
    /// How the node is.
    Status(status::Shown),
    /// The bucket that is selected from here on; if there are none, this error.
    Select { otherwise: errors::Wrong },
    /// Something about ids.
    Ids(ids::Shown),
    /// Something about channels.
    Channel(channels::Shown),
}

impl Want {
    fn weight(&self) -> usize {
        match self {
            Want::Keys(keys) => keys.bytes(),
            _ => 0,
        }
    }
}

impl Slot {
    /// Whether the reply can be written.
    pub(super) fn ready(&self) -> bool {
        !matches!(self.body, Body::Waiting(_))
    }

    /// Its answer has come.
    pub(super) fn answered(&mut self, result: Result<Reply, Failure>) {
        let body = std::mem::replace(&mut self.body, Body::Written(Bytes::new()));
        if let Body::Waiting(want) = body {
            self.body = Body::Answered(want, result);
        }
    }

    /// There will be no answer, but this error.
    pub(super) fn refused(&mut self, wrong: &errors::Wrong) {
        let mut buffer = BytesMut::new();
        Out::new(&mut buffer, self.three).error(wrong.as_bytes());
        self.body = Body::Written(buffer.freeze());
    }

    /// Lets go of a large answer that the client may ask for again.
    pub(super) fn take_back(&mut self) {
        if let Body::Answered(want, Ok(_)) = &self.body
            && memory::may_be_taken_back(self.spec, want)
            && self.weight() > SMALL
        {
            self.refused(&errors::NO_ROOM_FOR_ANSWERS);
        }
    }

    /// Bytes of its reply, as far as that is here.
    pub(super) fn weight(&self) -> usize {
        match &self.body {
            Body::Written(reply) => reply.len(),
            Body::Waiting(want) => want.weight(),
            Body::Answered(want, result) => want.weight() + api::weight(result),
        }
    }

    /// Writes the reply; of a very long list the beginning, and hands back the rest.
    pub(super) fn write(self, resp: &Resp, output: &mut Output) -> Option<Rest> {
        let (spec, three) = (self.spec, self.three);
        match self.body {
            Body::Written(reply) => output.write(|buffer| buffer.extend_from_slice(&reply)),
            Body::Waiting(_) => unreachable!("{} was written before its answer came", spec.name),
            Body::Answered(_, Err(failure)) => output.write(|buffer| {
                Out::new(buffer, three).error(errors::failure(spec, &failure).as_bytes());
            }),
            Body::Answered(Want::Keys(keys), Ok(Reply::Walk(_))) => keys.write(three, output),
            Body::Answered(Want::Kv(Shape::Plain), Ok(reply)) if Rest::is_long(&reply) => {
                return Rest::of(reply, three, output);
            }
            Body::Answered(want, Ok(reply)) => output.write(|buffer| {
                write(want, reply, spec, resp, &mut Out::new(buffer, three));
            }),
        }
        None
    }
}

/// What is left to be written of a list that is too long to be written in one go: that would take
/// many milliseconds.
#[derive(Debug)]
pub(super) struct Rest {
    items: std::vec::IntoIter<Answer>,
    three: bool,
    /// About how many bytes they are.
    bytes: usize,
}

/// Items that are written in one go.
const ITEMS_AT_ONCE: usize = 4_000;

impl Rest {
    fn is_long(reply: &Reply) -> bool {
        matches!(reply, Reply::Kv(Outcome::Answers(answers))
            if matches!(answers.first(), Some(Answer::List(items)) if items.len() > 100))
    }

    /// Writes the head of a list.
    fn of(reply: Reply, three: bool, output: &mut Output) -> Option<Rest> {
        let Reply::Kv(Outcome::Answers(answers)) = reply else { return None };
        let Some(Answer::List(items)) = answers.into_iter().next() else { return None };
        output.write(|buffer| Out::new(buffer, three).array(items.len()));
        let bytes = items.iter().map(Answer::bytes).sum();
        Some(Rest { items: items.into_iter(), three, bytes })
    }

    /// Writes more of it, until so many bytes wait in the output. Whether something is left.
    pub(super) fn go_on(&mut self, output: &mut Output, bytes_max: usize) -> bool {
        for _ in 0..ITEMS_AT_ONCE {
            if output.len() > bytes_max {
                return true;
            }
            let Some(item) = self.items.next() else { return false };
            self.bytes -= item.bytes();
            output.write(|buffer| answer::write(&item, &mut Out::new(buffer, self.three)));
        }
        true
    }

    /// About how many bytes are left.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

fn write(want: Want, reply: Reply, spec: &Spec, resp: &Resp, out: &mut Out) {
    match (want, reply) {
        (Want::Kv(shape), Reply::Kv(Outcome::Answers(mut answers))) if !answers.is_empty() => {
            answer::write(&shape.say(answers.swap_remove(0), spec.name), out);
        }
        (Want::Fenced(shape), Reply::Kv(Outcome::Answers(mut answers))) if !answers.is_empty() => {
            answer::write(&shape.say(answers.swap_remove(0), spec.name), out);
        }
        (Want::Session { .. } | Want::Seen, Reply::Kv(Outcome::Answers(answers)))
            if !answers.is_empty() =>
        {
            answer::write(&answers[0], out);
        }
        (Want::Fenced(_), Reply::Kv(Outcome::Aborted)) => out.error(errors::FENCED.as_bytes()),
        (Want::Exec(exec), Reply::Kv(outcome)) => exec.write(outcome, out),
        (Want::Buckets { system }, Reply::Kv(Outcome::Answers(mut answers))) => {
            let mut list = answers.pop().unwrap_or(Answer::List(Vec::new()));
            if let Answer::List(all) = &mut list {
                all.retain(|bucket| super::system_buckets::describes_one(bucket) == system);
            }
            answer::write(&list, out);
        }
        (Want::Select { .. }, reply) if buckets::found(&reply).is_some() => out.simple("OK"),
        (Want::Select { otherwise }, Reply::Kv(Outcome::Answers(answers))) => match &answers[..] {
            [Answer::Nil] | [] => out.error(otherwise.as_bytes()),
            [answer, ..] => answer::write(answer, out),
        },
        (Want::Watch { .. }, Reply::Kv(_) | Reply::Watch(_)) => out.simple("OK"),
        (Want::Scan { keys }, Reply::Walk(reply)) => walk::write_page(reply, keys, out),
        (Want::Range { values }, Reply::Walk(reply)) => shards::write_range(reply, values, out),
        (Want::Seen, Reply::Watch(seen)) => watching::write(&seen, out),
        (Want::Copy, Reply::Walk(reply)) => copy::write(reply, out),
        (Want::Channel(shown), Reply::Channel(reply)) => shown.write(spec, *reply, out),
        (Want::Count, Reply::Walk(reply)) => walk::write_count(reply, out),
        (Want::Any, Reply::Walk(reply)) => walk::write_any(reply, out),
        (Want::Plain, Reply::Session(session)) => out.bulk(session.to_string().as_bytes()),
        (Want::Plain, Reply::Index(index)) => out.exact(index.0),
        (Want::Plain, Reply::Node(node)) => out.exact(node.0),
        (Want::Plain, Reply::Token(token)) => out.bulk(&token),
        (Want::Done, Reply::Done | Reply::Index(_) | Reply::Watch(_) | Reply::Channel(_)) => {
            out.simple("OK");
        }
        (Want::Status(shown), Reply::Status(status)) => shown.write(&status, resp, out),
        (Want::Ids(shown), reply) => shown.write(&reply, out),
        // The node answered something else than it was asked: better told than guessed.
        (_, reply) => {
            let text = format!("ERR unexpected answer to '{}': {reply:?}", spec.name);
            out.error(&text.as_bytes()[..text.len().min(200)]);
        }
    }
}
