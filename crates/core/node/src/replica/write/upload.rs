//! The leader's side of an entry that is logged in [parts](crate::replica::multipart).

use super::draft::Draft;
use crate::core::options::Options;
use crate::replica::context::Context;
use crate::replica::multipart::{HEAD, Part};
use algorithms::raft::{ProposeError, Raft};
use base::codec::Writer;
use base::{Bytes, Index, Mono, Stamp, Term};

/// Parts that may wait for a quorum: enough for the disks to be busy, and little for others to wait for.
const AHEAD: usize = 8;

/// An entry of which the log has only some parts.
#[derive(Debug)]
pub(super) struct Upload {
    pub term: Term,
    pub since: Mono,
    /// The stamp of the first command.
    pub first: Stamp,
    pub draft: Draft,
    /// The data that is not logged yet.
    left: Bytes,
    /// The number of the next part.
    number: u32,
}

impl Upload {
    pub fn new(cx: &mut Context, draft: Draft) -> Upload {
        let mut out = Writer::with_capacity(draft.bytes() + 64);
        draft.encode(&mut out);
        let (left, first) = (out.finish(), cx.member.raft.next_stamp(cx.core.context()));
        Upload {
            term: cx.member.raft.term(),
            since: cx.core.now.mono,
            first,
            draft,
            left,
            number: 0,
        }
    }

    /// Whether the log has room for another part.
    pub fn has_room(raft: &Raft, options: &Options) -> bool {
        let part = HEAD + options.entry_part_bytes;
        raft.takes_proposals() && raft.has_room(part, AHEAD * part)
    }

    /// Logs the next part, and returns its index if it is the last.
    pub fn log_part(&mut self, cx: &mut Context) -> Result<Option<Index>, ProposeError> {
        let some = self.left.len().min(cx.core.options.entry_part_bytes.max(1));
        let last = some == self.left.len();
        let data = Part::encode(self.number, last, &self.left[..some]);
        let count = self.draft.commands.len() as u64;
        let stamps = if self.number == 0 { count } else { 1 };
        let (index, stamp) = cx.member.raft.propose(cx.core.context(), data, stamps)?;
        if self.number == 0 {
            // Executed commands have their stamps in their rows already.
            assert_eq!(
                stamp.0,
                self.first.0 + count - 1,
                "{} entry {index}: its stamps",
                cx.member.id
            );
        }
        self.left = self.left.slice(some..);
        self.number += 1;
        Ok(last.then_some(index))
    }
}
