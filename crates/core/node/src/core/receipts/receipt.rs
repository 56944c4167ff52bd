//! Receipts in a log entry. They follow its commands, in the same order, and take about 15 bytes
//! for a `SET`.
//!
//! Every replica computes the answer of a command that is logged as it came. A command that the
//! leader executed beforehand is logged as rows, so its receipt also carries the answer.

use super::{Attempt, Retention};
use crate::core::peer::{decode_result, encode_result};
use crate::core::{Core, Origin};
use api::Reply;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, ConnId, Failure, NodeId};
use std::collections::VecDeque;

/// Bytes of answers in one entry's receipts. With the largest entry, they must fit into a frame
/// between nodes. Answers beyond this are logged as unknown.
pub(super) const ANSWER_BYTES_MAX: usize = 3 << 20;

/// The record that a forwarded write was executed.
#[derive(Debug)]
pub(crate) struct Receipt {
    /// The position of its command in the entry.
    pub position: usize,
    pub(super) request: (NodeId, ConnId, u64),
    pub(super) retention: Retention,
    /// The encoded answer, or nothing if applying the command gives it.
    answer: Bytes,
}

impl Receipt {
    /// The receipt of a command that was proposed here, if it needs one.
    fn of(position: usize, origin: Origin) -> Option<Receipt> {
        let Origin::Peer(node, conn, seq) = origin else { return None };
        let Attempt { seq, retention, .. } = Attempt::from_wire(seq)?;
        Some(Receipt { position, request: (node, conn, seq), retention, answer: Bytes::new() })
    }

    /// Its command was applied on a follower, with this result.
    pub fn applied(self, core: &mut Core, result: Result<Reply, Failure>) {
        let result = match self.answer.is_empty() {
            true => result,
            false => decode_result(&mut Reader::new(self.answer.clone()))
                .unwrap_or(Err(Failure::Unknown)),
        };
        core.retained.insert(&self, &result, core.now.mono);
        if let (node, conn, seq) = self.request
            && node == core.me
        {
            core.receipts.push((conn, seq, result));
        }
    }
}

impl Core {
    /// Answers a command that was proposed and applied here, and retains its receipt if asked to.
    pub fn reply_applied(&mut self, origin: Origin, result: Result<Reply, Failure>) {
        if let Some(receipt) = Receipt::of(0, origin) {
            self.retained.insert(&receipt, &result, self.now.mono);
        }
        self.reply(origin, result);
    }
}

/// Appends the receipts for an entry's commands. `answers` holds, by position, the answers of those
/// that were executed beforehand.
pub(crate) fn encode_receipts(
    origins: &[Origin],
    answers: &VecDeque<(usize, state::Reply)>,
    out: &mut Writer,
) {
    let mut room = ANSWER_BYTES_MAX;
    for receipt in origins.iter().enumerate().filter_map(|(at, origin)| Receipt::of(at, *origin)) {
        let (node, conn, seq) = receipt.request;
        out.u8(receipt.retention as u8);
        out.varint(receipt.position as u64);
        out.varint(node.0);
        out.u64(conn.0);
        out.varint(seq);
        let Ok(at) = answers.binary_search_by_key(&receipt.position, |(at, _)| *at) else {
            out.blob(&[]);
            continue;
        };
        let result = match &answers[at].1 {
            state::Reply::Kv(outcome) => Ok(Reply::Kv(outcome.clone())),
            state::Reply::Failed(failure) => Err(failure.clone()),
            _ => Err(Failure::Unknown),
        };
        let answer = encode_within(&result, room);
        room = room.saturating_sub(answer.len());
        out.blob(&answer);
    }
}

/// Reads the rest of an entry. Returns the receipts that are for this node or are to be retained.
pub(crate) fn decode_receipts(
    reader: &mut Reader,
    me: NodeId,
) -> Result<VecDeque<Receipt>, DecodeError> {
    let mut receipts = VecDeque::new();
    while reader.left() > 0 {
        let bits = reader.u8()?;
        let retention =
            Retention::from_bits(bits).ok_or_else(|| DecodeError::unknown("receipt", bits))?;
        let position = reader.varint()? as usize;
        let request = (NodeId(reader.varint()?), ConnId(reader.u64()?), reader.varint()?);
        let answer = reader.blob()?;
        if request.0 == me || retention != Retention::LogOnly {
            receipts.push_back(Receipt { position, request, retention, answer });
        }
    }
    Ok(receipts)
}

/// Encodes an answer, or "unknown" if it takes more than about `room` bytes.
pub(super) fn encode_within(result: &Result<Reply, Failure>, room: usize) -> Bytes {
    let mut out = Writer::new();
    match api::weight(result) <= room {
        true => encode_result(result, &mut out),
        false => encode_result(&Err(Failure::Unknown), &mut out),
    }
    out.finish()
}
