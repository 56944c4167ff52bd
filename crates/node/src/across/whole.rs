//! Requests that are too large for a frame between nodes.
//!
//! Such a request goes to its shard's leader in pieces, beside everything else, so later requests would
//! overtake it. Therefore it is a leg of its own: it waits for what its connection asked before, and what comes
//! later waits for it. A node has only so many bytes of them under way; that bounds what leaders hold of all
//! clients' large requests, and one does not keep the links from the others for long.

use super::{Node, Purpose, Route};
use crate::core::Origin;
use crate::peer::Message;
use api::{Call, Reply, Request};
use base::{ConnId, Failure, NodeId, NotDone, Stamp};
use bytes::BytesMut;
use std::collections::BTreeMap;

/// Bytes of such requests that a node has under way, unless it is a single one.
const UNDER_WAY_MAX: usize = 64 << 20;
/// Bytes that a request may have, with room for its frames.
const REQUEST_BYTES_MAX: u64 = 96 << 20;

/// What is under way, and what comes from other nodes.
#[derive(Debug, Default)]
pub(super) struct Whole {
    under_way: usize,
    coming: BTreeMap<NodeId, (ConnId, BytesMut)>,
}

/// A piece of a request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Piece {
    /// The request's connection, as its node numbers it.
    pub conn: ConnId,
    /// How many bytes come before it.
    pub at: u64,
    /// How many the request has.
    pub of: u64,
    pub data: base::Bytes,
}

impl Node {
    /// Whether a request is too large to be sent as it is.
    pub(crate) fn is_bulky(&self, call: &Call) -> bool {
        let most = self.core.options.entry_whole_bytes_max;
        self.core.parts_entries && matches!(call, Call::Kv(batch) if batch.bytes() > most)
    }

    /// Sends such a request, unless enough of them are under way: then it is handed back.
    pub(super) fn send_whole(&mut self, request: Request) -> Option<Request> {
        let bytes = match &request.call {
            Call::Kv(batch) => batch.bytes(),
            _ => 0,
        };
        let under_way = self.across.whole.under_way;
        if under_way > 0 && under_way + bytes > UNDER_WAY_MAX {
            return Some(request);
        }
        self.across.whole.under_way += bytes;
        let Request { conn, seq, deadline, call, .. } = request;
        if !crate::node::reads_only(&call) {
            self.clients.is_logged(conn, seq);
        }
        let purpose = Purpose::Whole(conn, seq, bytes);
        let failure = match self.route_of(&call) {
            Ok(Route::One(shard)) => {
                self.send_leg_to(shard, deadline, call, purpose);
                return None;
            }
            Ok(Route::Several) => Failure::NotDone(NotDone::Moved),
            Err(refusal) => Failure::Refused(refusal),
        };
        self.whole_over((conn, seq), bytes, Err(failure), Stamp(0));
        None
    }

    /// It is answered by who had applied the keys up to there.
    pub(super) fn whole_over(
        &mut self,
        (conn, seq): (ConnId, u64),
        bytes: usize,
        result: Result<Reply, Failure>,
        at: Stamp,
    ) {
        self.across.whole.under_way -= bytes;
        if let Some(stream) = self.across.streams.get_mut(&conn) {
            stream.busy = false;
        }
        self.answer_client_as_of(Origin::Client(conn, seq), false, result, at);
    }

    /// A piece of another node's request. One whose beginning was lost with a link is nobody's any more.
    pub(crate) fn take_piece(&mut self, from: NodeId, piece: Piece) {
        let Piece { conn, at, of, data } = piece;
        if of > REQUEST_BYTES_MAX {
            return self.unreadable(from, format!("a request of {of} bytes"));
        }
        let coming = &mut self.across.whole.coming;
        if at == 0 {
            coming.insert(from, (conn, BytesMut::with_capacity(of as usize)));
        }
        let Some((of_conn, gathered)) = coming.get_mut(&from) else { return };
        if (*of_conn, gathered.len() as u64) != (conn, at) {
            coming.remove(&from);
            return;
        }
        gathered.extend_from_slice(&data);
        if (gathered.len() as u64) < of {
            return;
        }
        let whole = coming.remove(&from).map(|(_, whole)| whole.freeze()).unwrap_or_default();
        match Message::decode(whole) {
            Ok(message @ Message::Forward { .. }) => self.message(from, message),
            Ok(_) => self.unreadable(from, "a message in pieces that is not a request".into()),
            Err(error) => self.unreadable(from, format!("pieces of a request: {error}")),
        }
    }

    /// Nothing more comes from a node.
    pub(crate) fn forget_pieces(&mut self, from: NodeId) {
        self.across.whole.coming.remove(&from);
    }
}
