//! Answers of other nodes that are larger than a frame, as far as their parts are here.

use base::{Bytes, ConnId, NodeId};
use bytes::BytesMut;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Gathered {
    /// By who answers, and the request.
    parts: BTreeMap<(NodeId, ConnId, u64), BytesMut>,
}

impl Gathered {
    /// Takes the next part; the whole answer, if it was the last.
    pub fn add(&mut self, of: (NodeId, ConnId, u64), last: bool, data: &[u8]) -> Option<Bytes> {
        self.parts.entry(of).or_default().extend_from_slice(data);
        if last { self.parts.remove(&of).map(BytesMut::freeze) } else { None }
    }

    /// Keeps only what may still come whole, and is waited for.
    pub fn retain(&mut self, keep: impl Fn(NodeId, ConnId, u64) -> bool) {
        self.parts.retain(|(from, conn, seq), _| keep(*from, *conn, *seq));
    }
}
