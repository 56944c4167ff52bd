//! Reassembles the requests and answers of other nodes that are larger than a frame.

use crate::core::peer::Piece;
use base::{Bytes, ConnId, NodeId};
use bytes::BytesMut;
use std::collections::BTreeMap;

/// The largest request, with room for its frames.
const REQUEST_BYTES_MAX: u64 = 96 << 20;

/// The messages that have arrived in part.
#[derive(Debug, Default)]
pub(crate) struct Fragments {
    /// By the node that answers, and the request.
    answers: BTreeMap<(NodeId, ConnId, u64), BytesMut>,
    /// A node sends one such request at a time.
    requests: BTreeMap<NodeId, (ConnId, BytesMut)>,
}

impl Fragments {
    /// Takes the next part of an answer. Returns the whole answer if this was the last.
    pub fn add_answer(
        &mut self,
        of: (NodeId, ConnId, u64),
        last: bool,
        data: &[u8],
    ) -> Option<Bytes> {
        self.answers.entry(of).or_default().extend_from_slice(data);
        if last { self.answers.remove(&of).map(BytesMut::freeze) } else { None }
    }

    /// The same for a request. One whose beginning was lost with a link is dropped.
    pub fn add_request(&mut self, from: NodeId, piece: Piece) -> Result<Option<Bytes>, String> {
        let Piece { conn, at, of, data } = piece;
        if of > REQUEST_BYTES_MAX {
            return Err(format!("a request of {of} bytes"));
        }
        if at == 0 {
            self.requests.insert(from, (conn, BytesMut::with_capacity(of as usize)));
        }
        let Some((of_conn, gathered)) = self.requests.get_mut(&from) else { return Ok(None) };
        if (*of_conn, gathered.len() as u64) != (conn, at) {
            self.requests.remove(&from);
            return Ok(None);
        }
        gathered.extend_from_slice(&data);
        if (gathered.len() as u64) < of {
            return Ok(None);
        }
        Ok(self.requests.remove(&from).map(|(_, whole)| whole.freeze()))
    }

    /// Keeps only the answers that somebody waits for.
    pub fn retain_answers(&mut self, is_wanted: impl Fn(ConnId, u64) -> bool) {
        self.answers.retain(|(_, conn, seq), _| is_wanted(*conn, *seq));
    }

    /// Nothing more comes from a node.
    pub fn link_down(&mut self, node: NodeId) {
        self.answers.retain(|(from, ..), _| *from != node);
        self.requests.remove(&node);
    }
}
