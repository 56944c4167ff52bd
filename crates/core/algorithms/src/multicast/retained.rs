//! The payloads that a node keeps after delivery, for neighbors that missed them.

use super::MessageId;
use base::{Bytes, Mono};
use std::collections::{BTreeMap, VecDeque};

/// The memory that a payload takes, including its bookkeeping.
pub(super) fn cost(payload: &Bytes) -> usize {
    payload.len() + 128
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Retained {
    payloads: BTreeMap<MessageId, Bytes>,
    /// The ids in the order of delivery.
    order: VecDeque<(Mono, MessageId)>,
    bytes: usize,
}

impl Retained {
    pub(super) fn push(&mut self, now: Mono, id: MessageId, payload: Bytes, bytes_max: usize) {
        self.bytes += cost(&payload);
        self.bytes -= self.payloads.insert(id, payload).as_ref().map_or(0, cost);
        self.order.push_back((now, id));
        while self.bytes > bytes_max {
            self.drop_oldest();
        }
    }

    pub(super) fn expire(&mut self, now: Mono, retain_ns: u64) {
        while self.order.front().is_some_and(|(at, _)| now.since(*at) >= retain_ns) {
            self.drop_oldest();
        }
    }

    /// The earliest payload from `first` to `last`, both included.
    pub(super) fn first_between(
        &self,
        first: MessageId,
        last: MessageId,
    ) -> Option<(MessageId, &Bytes)> {
        self.payloads.range(first..=last).next().map(|(id, payload)| (*id, payload))
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    fn drop_oldest(&mut self) {
        let oldest = self.order.pop_front().and_then(|(_, id)| self.payloads.remove(&id));
        self.bytes -= oldest.as_ref().map_or(0, cost);
    }
}
