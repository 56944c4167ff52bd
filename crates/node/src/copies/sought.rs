//! A client asks for a bucket by its name or number.
//!
//! That a bucket was made is acknowledged by the leader of the cluster's own log, a moment before other nodes
//! have applied it. So these wait for their map before they say that there is none.

use super::NO_BUCKET;
use crate::api::Reply;
use crate::core::Origin;
use crate::node::{META, Node};
use base::{Bytes, Mono};
use service::copies::FIRST;
use service::kv::number::parse_integer;
use service::kv::{Answer, Outcome};
use std::time::Duration;

/// How far a node's map may be behind without a client noticing.
const BEHIND: Duration = Duration::from_millis(500);

/// A bucket that is not in the map here, so far.
#[derive(Debug)]
pub(super) struct Sought {
    origin: Origin,
    name: Bytes,
    until: Mono,
}

impl Node {
    pub(super) fn seek_bucket(&mut self, origin: Origin, name: Bytes) {
        let newest = self.shards.get(&META).is_some_and(|meta| meta.leads() && meta.is_settled());
        let never = parse_integer(&name).is_some_and(|number| number < i64::from(FIRST));
        let until = self.core.now.mono + if newest || never { Duration::ZERO } else { BEHIND };
        self.seek(Sought { origin, name, until });
    }

    /// The map has changed, or time has passed.
    pub(crate) fn seek_buckets_again(&mut self) {
        std::mem::take(&mut self.copies.sought).into_iter().for_each(|sought| self.seek(sought));
    }

    fn seek(&mut self, sought: Sought) {
        let leaderless = self.map.bucket(&sought.name).map(|it| (it.number, &it.name));
        let sharded = || self.map.sharded_bucket(&sought.name).map(|it| (it.number, &it.name));
        let answer = match leaderless.or_else(sharded) {
            Some((number, name)) => Answer::List(vec![
                Answer::Integer(i64::from(number)),
                Answer::Bytes(name.clone().into()),
            ]),
            None if self.core.now.mono < sought.until => return self.copies.sought.push(sought),
            // Who has made none is told what a Redis says.
            None if self.map.buckets.is_empty() && self.map.sharded.is_empty() => Answer::Nil,
            None => Answer::Error(NO_BUCKET.into()),
        };
        self.core.reply(sought.origin, Ok(Reply::Kv(Outcome::Answers(vec![answer]))));
    }
}
