//! The Raft messages of all shards for one peer, gathered into one frame.
//!
//! With hundreds of active shards, a turn has hundreds of small appends and acknowledgements for
//! each peer. In one frame they share an allocation, a header and a checksum.

use crate::core::effect::Link;
use crate::core::peer::Message;
use base::codec::Writer;
use base::{Bytes, NodeId};
use std::collections::BTreeMap;

/// A frame ends at about this size. The receiver handles it in one step, and its log entries keep
/// all of it in memory.
pub(crate) const FRAME_BYTES: usize = 32 << 10;

#[derive(Debug, Default)]
pub(crate) struct RaftFrames {
    open: BTreeMap<(NodeId, Link), Frame>,
}

#[derive(Debug)]
struct Frame {
    body: Writer,
    messages: usize,
}

impl RaftFrames {
    /// Adds a message, and returns the frame if that is full now.
    pub fn add(&mut self, to: (NodeId, Link), message: &Message, bytes: usize) -> Option<Bytes> {
        let frame = self.open.entry(to).or_insert_with(|| {
            let mut body = Writer::with_capacity(128 + bytes);
            Message::begin_batch(&mut body);
            Frame { body, messages: 0 }
        });
        frame.body.nested(|out| message.encode_to(out));
        frame.messages += 1;
        if frame.body.len() < FRAME_BYTES { None } else { self.take(to) }
    }

    pub fn take(&mut self, to: (NodeId, Link)) -> Option<Bytes> {
        self.open.remove(&to).map(Frame::finish)
    }

    pub fn take_any(&mut self) -> Option<((NodeId, Link), Bytes)> {
        self.open.pop_first().map(|(to, frame)| (to, frame.finish()))
    }
}

impl Frame {
    fn finish(self) -> Bytes {
        let body = self.body.finish();
        // A single message needs neither the batch's tag nor its own length.
        if self.messages == 1 { body.slice(1 + size_of::<u32>()..) } else { body }
    }
}
