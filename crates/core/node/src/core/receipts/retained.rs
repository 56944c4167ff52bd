//! Receipts that a node keeps in memory for forwarding nodes that have no replica of the shard.

use super::receipt::{ANSWER_BYTES_MAX, encode_within};
use super::{Receipt, Retention};
use crate::core::peer::decode_result;
use api::Reply;
use base::codec::Reader;
use base::{Bytes, ConnId, Failure, Mono, NodeId};
use std::collections::{BTreeMap, VecDeque};

/// Bytes in each of the two windows: the receipts of about 150,000 small writes.
const WINDOW_BYTES_MAX: usize = 24 << 20;
/// What a receipt takes in memory besides its answer.
const RECEIPT_BYTES: usize = 160;

type RequestId = (NodeId, ConnId, u64);

/// Blocking commands have a window of their own, so that other writes do not displace them.
#[derive(Debug)]
pub(crate) struct Retained {
    recent: Window,
    blocking: Window,
}

#[derive(Debug, Default)]
struct Window {
    answers: BTreeMap<RequestId, Bytes>,
    /// When each was applied, oldest first.
    order: VecDeque<(Mono, RequestId)>,
    bytes: usize,
    /// Every receipt that was applied after this time is here.
    complete_after: Mono,
}

impl Retained {
    pub fn new(now: Mono) -> Retained {
        let window = || Window { complete_after: now, ..Window::default() };
        Retained { recent: window(), blocking: window() }
    }

    pub(super) fn insert(&mut self, receipt: &Receipt, result: &Result<Reply, Failure>, now: Mono) {
        let window = match receipt.retention {
            Retention::LogOnly => return,
            Retention::Recent => &mut self.recent,
            Retention::Blocking => &mut self.blocking,
        };
        let answer = encode_within(result, ANSWER_BYTES_MAX);
        window.bytes += RECEIPT_BYTES + answer.len();
        window.order.push_back((now, receipt.request));
        window.bytes -= window.answers.insert(receipt.request, answer).map_or(0, |old| old.len());
        while window.bytes > WINDOW_BYTES_MAX
            && let Some((applied, oldest)) = window.order.pop_front()
        {
            window.bytes -= RECEIPT_BYTES + window.answers.remove(&oldest).map_or(0, |it| it.len());
            window.complete_after = applied;
        }
    }

    /// The answer of a write, if its receipt is here.
    pub fn answer(&self, request: RequestId, of: Retention) -> Option<Result<Reply, Failure>> {
        let answer = self.window(of).answers.get(&request)?;
        Some(decode_result(&mut Reader::new(answer.clone())).unwrap_or(Err(Failure::Unknown)))
    }

    /// Every receipt of this kind that was applied after the returned time is here.
    pub fn complete_after(&self, of: Retention) -> Mono {
        self.window(of).complete_after
    }

    fn window(&self, of: Retention) -> &Window {
        if of == Retention::Blocking { &self.blocking } else { &self.recent }
    }
}
