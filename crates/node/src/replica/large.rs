//! An entry that does much, applied over several turns.
//!
//! A batch may name hundreds of thousands of keys, and a batch or what came of a script may have many
//! megabytes. As a whole it would keep this node from its other work for so long that its peers took it for
//! dead. So it has an entry of its own, and a turn applies some pieces of it, straight to the rows.
//!
//! Half of it is nothing that anybody may see. Until it is whole, reads and walks of this shard wait, no
//! command is carried out beforehand, no memtable is frozen, since it would be a table that says of
//! itself "applied up to the entry before", and no snapshot begins. After a crash the rows are those of
//! the last table, and the entry is applied from its start.

use super::Replica;
use crate::core::options::Options;
use crate::core::receipts::Receipt;
use crate::core::{Core, Origin};
use base::{Bytes, Entry, Failure};
use state::keyspace::computed::{self, RowChange};
use state::kv::{self, Batch, PIECE_BYTES, PIECE_COST, Pieces};
use state::machine::Command;
use state::{Changes, Reply};
use std::collections::VecDeque;

/// An entry that is half applied.
#[derive(Debug)]
pub(super) struct Half {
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

impl Half {
    /// Nothing of it is applied yet. `answer` is there if the command was carried out here.
    pub fn new(
        command: Command,
        origin: Option<Origin>,
        answer: Option<Reply>,
        ours: bool,
        receipt: Option<Receipt>,
    ) -> Half {
        let work = match command {
            Command::Kv(batch) => Work::Batch(Box::new(Pieces::of(batch)), None),
            Command::Rows(rows) => Work::Rows(rows.into(), answer),
            command => unreachable!("{command:?} is applied in one go"),
        };
        Half { work, origin, ours, receipt }
    }
}

/// Whether an entry of these commands is applied in pieces.
pub(super) fn alone(commands: &[Command], options: &Options) -> bool {
    let much = |command: &Command| command.bytes_about() > options.entry_whole_bytes_max;
    match commands {
        [command @ Command::Kv(batch)] => batch.is_large() || batch.has_pieces() && much(command),
        [command @ Command::Rows(_)] => much(command),
        _ => false,
    }
}

impl Replica {
    /// Whether an entry is half applied, so that nobody may look at the rows.
    pub fn is_half_way(&self) -> bool {
        self.half.is_some()
    }

    /// Applies the next piece; the cost of it, or the engine's keys of rows that must be fetched first.
    pub(super) fn apply_piece(
        &mut self,
        core: &mut Core,
        entry: &Entry,
    ) -> Result<usize, Vec<Bytes>> {
        let Half { work, origin, ours, receipt } = self.half.take().expect("the caller saw it");
        let mut changes = Changes::new();
        let (work, cost) = match work {
            Work::Batch(mut pieces, next) => {
                let Some(piece) = next.or_else(|| pieces.next()) else {
                    return Ok(self.finish(
                        core,
                        entry,
                        origin,
                        receipt,
                        Reply::Kv(pieces.finish()),
                    ));
                };
                let mut loaded = match self.resolve(core, kv::reads(&piece)) {
                    Ok(loaded) => loaded,
                    Err(missing) => {
                        let work = Work::Batch(pieces, Some(piece));
                        self.half = Some(Half { work, origin, ours, receipt });
                        return Err(missing);
                    }
                };
                if ours {
                    loaded.events = core.events;
                }
                let budget = pieces.budget();
                let outcome = kv::apply_piece(entry.stamp, &piece, &loaded, &mut changes, budget);
                pieces.take(outcome);
                (Work::Batch(pieces, None), piece.cost() as usize)
            }
            Work::Rows(mut left, answer) => {
                let piece = some_of(&mut left);
                if piece.is_empty() {
                    return Ok(self.finish(
                        core,
                        entry,
                        origin,
                        receipt,
                        answer.unwrap_or(Reply::Done),
                    ));
                }
                let (command, cost) = (Command::Rows(piece), PIECE_COST as usize);
                match self.resolve(core, self.machine.reads(&command)) {
                    Ok(loaded) => {
                        self.machine.apply(entry.stamp, &command, &loaded, &mut changes);
                        (Work::Rows(left, answer), cost)
                    }
                    Err(missing) => {
                        let Command::Rows(piece) = command else { unreachable!("just made") };
                        piece.into_iter().rev().for_each(|change| left.push_front(change));
                        let work = Work::Rows(left, answer);
                        self.half = Some(Half { work, origin, ours, receipt });
                        return Err(missing);
                    }
                }
            }
        };
        self.changed(core, entry.stamp, &mut changes, ours);
        self.half = Some(Half { work, origin, ours, receipt });
        Ok(cost)
    }

    fn finish(
        &mut self,
        core: &mut Core,
        entry: &Entry,
        origin: Option<Origin>,
        receipt: Option<Receipt>,
        reply: Reply,
    ) -> usize {
        let result = super::apply::api_reply(reply, entry.index);
        match (origin, receipt) {
            (Some(origin), _) => core.reply_applied(origin, result),
            (None, Some(receipt)) => receipt.applied(core, result),
            (None, None) => {}
        }
        1
    }

    /// Other rows took the place of these.
    pub fn forget_half(&mut self, core: &mut Core) {
        self.parts = Default::default();
        self.restored_at = core.now.mono;
        self.abandon_displaced(core);
        if let Some(origin) = self.half.take().and_then(|half| half.origin) {
            core.reply(origin, Err(Failure::Unknown));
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
