//! Applies a large entry over several turns.
//!
//! A batch may name hundreds of thousands of keys, and a script's changes may have many megabytes. Applying
//! that at once would stall the node for so long that its peers would take it for dead. Such a command
//! therefore has an entry of its own, and each turn applies some pieces of it directly to the rows.
//!
//! Nobody may see a partly applied entry. Until it is complete, the shard's reads and scans wait, the leader
//! executes no command, no memtable is frozen and no snapshot begins. After a crash the rows are those of
//! the last table, and the entry is applied from its start.

use super::results::{api_reply, store};
use crate::core::receipts::Receipt;
use crate::core::{Core, Origin};
use crate::replica::context::Context;
use crate::replica::write::Writer;
use base::{Bytes, Entry};
use state::keyspace::computed::{self, RowChange};
use state::kv::{self, Batch, PIECE_BYTES, PIECE_COST, Pieces};
use state::machine::Command;
use state::{Changes, Reply};
use std::collections::VecDeque;

/// An entry that is half applied.
#[derive(Debug)]
pub(super) struct LargeEntry {
    work: Work,
    /// Who proposed it, if that was here.
    origin: Option<Origin>,
    /// Whether that was here.
    ours: bool,
    receipt: Option<Receipt>,
}

#[derive(Debug)]
enum Work {
    /// A batch, and its next piece if that waits for rows.
    Batch(Box<Pieces>, Option<Batch>),
    /// What came of a command, and what that answers if it was carried out here.
    Rows(VecDeque<RowChange>, Option<Reply>),
}

impl LargeEntry {
    /// Nothing of it is applied yet. `answer` is there if the command was carried out here.
    pub fn new(
        command: Command,
        origin: Option<Origin>,
        answer: Option<Reply>,
        ours: bool,
        receipt: Option<Receipt>,
    ) -> LargeEntry {
        let work = match command {
            Command::Kv(batch) => Work::Batch(Box::new(Pieces::of(batch)), None),
            Command::Rows(rows) => Work::Rows(rows.into(), answer),
            command => unreachable!("{command:?} is applied in one go"),
        };
        LargeEntry { work, origin, ours, receipt }
    }

    /// Who proposed the entry, if that was this node.
    pub fn origin(&self) -> Option<Origin> {
        self.origin
    }

    /// Applies the next piece and returns its cost, or `None` once the entry is complete and answered.
    /// The error has the engine's keys of the rows that must be fetched first.
    pub fn apply_piece(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer,
        entry: &Entry,
    ) -> Result<Option<usize>, Vec<Bytes>> {
        let mut changes = Changes::new();
        let cost = match &mut self.work {
            Work::Batch(pieces, waiting) => {
                let Some(piece) = waiting.take().or_else(|| pieces.next()) else {
                    let reply = Reply::Kv(pieces.finish());
                    self.finish(cx.core, entry, reply);
                    return Ok(None);
                };
                let reads = match cx.core.events.any() {
                    true => kv::rows(&piece).collect(),
                    false => kv::reads(&piece),
                };
                let mut loaded = match cx.data.resolve(cx.core, reads) {
                    Ok(loaded) => loaded,
                    Err(missing) => {
                        *waiting = Some(piece);
                        return Err(missing);
                    }
                };
                if self.ours {
                    loaded.events = cx.core.events;
                }
                let budget = pieces.budget();
                let outcome = kv::apply_piece(entry.stamp, &piece, &loaded, &mut changes, budget);
                pieces.take(outcome);
                piece.cost() as usize
            }
            Work::Rows(left, answer) => {
                let piece = some_of(left);
                if piece.is_empty() {
                    let reply = answer.take().unwrap_or(Reply::Done);
                    self.finish(cx.core, entry, reply);
                    return Ok(None);
                }
                let command = Command::Rows(piece);
                match cx.data.resolve(cx.core, cx.data.machine.reads(&command)) {
                    Ok(loaded) => {
                        drop(cx.data.machine.apply(entry.stamp, &command, &loaded, &mut changes))
                    }
                    Err(missing) => {
                        let Command::Rows(piece) = command else { unreachable!("just made") };
                        piece.into_iter().rev().for_each(|change| left.push_front(change));
                        return Err(missing);
                    }
                }
                PIECE_COST as usize
            }
        };
        store(cx, writer, entry.stamp, &mut changes, self.ours);
        Ok(Some(cost))
    }

    fn finish(&mut self, core: &mut Core, entry: &Entry, reply: Reply) {
        let result = api_reply(reply, entry.index);
        match (self.origin, self.receipt.take()) {
            (Some(origin), _) => core.reply_applied(origin, result),
            (None, Some(receipt)) => receipt.applied(core, result),
            (None, None) => {}
        }
    }
}

/// The next few changes.
fn some_of(left: &mut VecDeque<RowChange>) -> Vec<RowChange> {
    let (mut piece, mut bytes) = (Vec::new(), 0);
    while bytes < PIECE_BYTES && piece.len() < PIECE_COST as usize {
        let Some(change) = left.pop_front() else { break };
        bytes += computed::bytes_of(&change);
        piece.push(change);
    }
    piece
}
