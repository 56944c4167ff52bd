//! A connection's blocked commands and subscriptions. They are recorded so that they can be checked
//! again when the user's permissions change.

use crate::resp::table::{BLOCKING, Spec};
use api::channel::Kind;
use base::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// What a connection has asked for that lasts.
#[derive(Debug, Default)]
pub struct Ongoing {
    /// Requests that wait for something to happen, by their numbers.
    pub waiting: BTreeMap<u64, Waiting>,
    pub subscriptions: BTreeSet<(Kind, Bytes)>,
}

impl Ongoing {
    /// Remembers a request if it is of a kind that waits. `args` may wrap it, as UNDERPIN.ONCE
    /// does.
    pub fn sent(&mut self, seq: u64, spec: &'static Spec, args: &[Bytes], bucket: &[u8]) {
        if !spec.has(BLOCKING) && spec.name != "underpin.watch" {
            return;
        }
        let is_wrapped = !args[0].eq_ignore_ascii_case(spec.name.as_bytes());
        let args = args[if is_wrapped { 3 } else { 0 }..].to_vec();
        self.waiting.insert(seq, Waiting { spec, args, bucket: Bytes::copy_from_slice(bucket) });
    }

    /// A request has its answer.
    pub fn answered(&mut self, seq: u64) {
        self.waiting.remove(&seq);
    }

    pub fn subscribe(&mut self, kind: Kind, names: &[Bytes]) {
        // Copies, so that a short name does not keep its request's buffer alive.
        self.subscriptions.extend(names.iter().map(|name| (kind, Bytes::copy_from_slice(name))));
    }

    /// Without names, all subscriptions of this kind end.
    pub fn unsubscribe(&mut self, kind: Kind, names: &[Bytes]) {
        if names.is_empty() {
            self.subscriptions.retain(|(of, _)| *of != kind);
        }
        for name in names {
            self.subscriptions.remove(&(kind, name.clone()));
        }
    }

    pub fn unsubscribe_all(&mut self) {
        self.subscriptions.clear();
    }
}

#[derive(Debug)]
pub struct Waiting {
    pub spec: &'static Spec,
    pub args: Vec<Bytes>,
    /// The bucket that was selected, as rules name it.
    pub bucket: Bytes,
}
