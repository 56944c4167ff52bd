//! A slot is a request's place in the order of its connection's replies. It stores the node's
//! answer until all earlier replies are written.

use super::format::{self, Format};
use super::output::Output;
use super::status::InfoRequest;
use super::{answer, errors};
use crate::resp::table::Spec;
use api::{Call, Reply, Status};
use base::{Bytes, Failure, Mono};
use bytes::BytesMut;
use state::kv::{Answer, Outcome};
use state::redis::Shape;
use wire::resp::Out;

/// A larger reply to a read may be dropped when too many replies are unread.
pub const SMALL: usize = 1 << 10;

/// A reply that is still to be written.
#[derive(Debug)]
pub struct Slot {
    /// The request's number on its connection.
    pub seq: u64,
    /// The command.
    pub spec: &'static Spec,
    /// The protocol version it came with is 3.
    pub resp3: bool,
    /// The client asked for no reply.
    pub silent: bool,
    /// Its bytes, counted as in flight until the answer comes.
    pub cost: usize,
    /// What it means for the order of the connection's requests.
    pub order: Order,
    /// If its request is a run: how many slots that answers, from this one on.
    pub run: usize,
    /// What is known of the reply.
    pub body: Body,
    /// When it went to the node, and its words, while it is being timed.
    pub timed: Option<(Mono, Vec<Bytes>)>,
}

/// What a request means for the order in which a connection's requests take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// It looks at rows, whenever the node gets to it.
    Reads,
    /// It has its place in the log.
    Logged,
    /// Nothing.
    None,
}

impl Order {
    /// What `call` means.
    pub fn of(call: &Call) -> Order {
        match call {
            Call::Kv(batch) if !batch.writes() => Order::Reads,
            Call::Kv(_) | Call::Once { .. } => Order::Logged,
            Call::Walk(_) => Order::Reads,
            Call::Leaderless(ask) if !ask.writes() => Order::Reads,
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
            | Call::Leaderless(_)
            | Call::Mark { .. }
            | Call::Log(_)
            | Call::Inquiry(_)
            | Call::TwoPhase { .. }
            | Call::LeaderlessStep(_)
            | Call::Tree(_) => Order::None,
        }
    }
}

/// What is known of a reply.
#[derive(Debug)]
pub enum Body {
    /// All of it: it is written already.
    Written(Bytes),
    /// Nothing yet.
    Waiting(Format),
    /// The answer.
    Answered(Format, Result<Reply, Failure>),
}

impl Slot {
    /// Whether the reply can be written.
    pub fn ready(&self) -> bool {
        !matches!(self.body, Body::Waiting(_))
    }

    /// Its answer has come.
    pub fn answered(&mut self, result: Result<Reply, Failure>) {
        let body = std::mem::replace(&mut self.body, Body::Written(Bytes::new()));
        if let Body::Waiting(format) = body {
            self.body = Body::Answered(format, result);
        }
    }

    /// There will be no answer, but this error.
    pub fn refused(&mut self, wrong: &errors::CommandError) {
        let mut buffer = BytesMut::new();
        Out::new(&mut buffer, self.resp3).error(wrong.as_bytes());
        self.body = Body::Written(buffer.freeze());
    }

    /// Replaces a large reply to a read with an error, since the client can repeat it.
    pub fn drop_read_reply(&mut self) {
        if let Body::Answered(format, Ok(_)) = &self.body
            && format::may_be_dropped(self.spec, format)
            && self.weight() > SMALL
        {
            self.refused(&errors::NO_ROOM_FOR_ANSWERS);
        }
    }

    /// Bytes of its reply, as far as that is here.
    pub fn weight(&self) -> usize {
        match &self.body {
            Body::Written(reply) => reply.len(),
            Body::Waiting(format) => format.weight(),
            Body::Answered(format, result) => format.weight() + api::weight(result),
        }
    }

    /// Writes the reply; of a very long list the beginning, and hands back the rest.
    pub fn write(
        self,
        info: impl FnOnce(&InfoRequest, &Status) -> Vec<u8>,
        output: &mut Output,
    ) -> Option<ListTail> {
        let (spec, resp3) = (self.spec, self.resp3);
        match self.body {
            Body::Written(reply) => {
                output.write_reply(spec, |buffer| buffer.extend_from_slice(&reply));
            }
            Body::Waiting(_) => unreachable!("{} was written before its answer came", spec.name),
            Body::Answered(_, Err(failure)) => output.write(|buffer| {
                Out::new(buffer, resp3).error(errors::failure(spec, &failure).as_bytes());
            }),
            Body::Answered(Format::Keys(keys), Ok(Reply::Walk(_))) => keys.write(resp3, output),
            Body::Answered(Format::Kv(Shape::Plain), Ok(reply)) if ListTail::is_long(&reply) => {
                return ListTail::of(reply, resp3, output);
            }
            Body::Answered(format, Ok(reply)) => output.write_reply(spec, |buffer| {
                format::write(format, reply, spec, info, &mut Out::new(buffer, resp3));
            }),
        }
        None
    }
}

/// What is left to be written of a list that is too long to be written in one go: that would take
/// many milliseconds.
#[derive(Debug)]
pub struct ListTail {
    items: std::vec::IntoIter<Answer>,
    resp3: bool,
    /// About how many bytes they are.
    bytes: usize,
}

/// Items that are written in one go.
const ITEMS_AT_ONCE: usize = 4_000;

impl ListTail {
    fn is_long(reply: &Reply) -> bool {
        matches!(reply, Reply::Kv(Outcome::Answers(answers))
            if matches!(answers.first(), Some(Answer::List(items)) if items.len() > 100))
    }

    /// Writes the head of a list.
    fn of(reply: Reply, resp3: bool, output: &mut Output) -> Option<ListTail> {
        let Reply::Kv(Outcome::Answers(answers)) = reply else { return None };
        let Some(Answer::List(items)) = answers.into_iter().next() else { return None };
        output.write(|buffer| Out::new(buffer, resp3).array(items.len()));
        let bytes = items.iter().map(Answer::bytes).sum();
        Some(ListTail { items: items.into_iter(), resp3, bytes })
    }

    /// Writes more of it, until so many bytes wait in the output. Whether something is left.
    pub fn resume(&mut self, output: &mut Output, bytes_max: usize) -> bool {
        for _ in 0..ITEMS_AT_ONCE {
            if output.len() > bytes_max {
                return true;
            }
            let Some(item) = self.items.next() else { return false };
            self.bytes -= item.bytes();
            output.write(|buffer| answer::write(&item, &mut Out::new(buffer, self.resp3)));
        }
        true
    }

    /// About how many bytes are left.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}
