//! Decides when a leader looks for rows that are due, and when it prunes the expiry index.
//!
//! A *sweep* runs at each of the node's rounds. One that leaves rows behind is followed by the next
//! as soon as it is applied, and takes more rows while its lag grows, so expiry keeps up with any
//! rate of writes. A shard on which nothing is due soon is left alone until something is written.
//!
//! A *pruning pass* walks the rest of the index, and removes the rows of keys that were renewed or
//! deleted. It costs a read for each row, so it begins when as many rows were added as the last pass
//! left. If that one found few stale rows, it waits for sixteen times as many.

use base::{Bytes, KeyRange, Stamp, Term};
use state::keyspace::row;
use state::{Change, Changes, Command, Machine, SWEEP_ROWS_MAX, Space};

/// How far ahead an idle shard is looked at.
const LOOKAHEAD_NS: u64 = 10 * base::time::SECOND;
/// A sweep has at most so many commands. Clients' writes wait behind them.
const COMMANDS_MAX: usize = 8;
/// No pass begins before so many rows were added to the index.
const PRUNE_ROWS_MIN: u64 = 1_024;
const FRUITLESS_FACTOR: u64 = 16;

/// A scan that the sweeper wants.
#[derive(Debug)]
pub(crate) struct Search {
    pub kind: SearchKind,
    pub spans: Vec<(Space, KeyRange)>,
    pub rows_max: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchKind {
    /// For the rows that are due at this time.
    Due(Stamp),
    /// For any row that will be due by this time.
    Ahead(Stamp),
    /// For the next rows of a pruning pass.
    Prune,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Sweeper {
    term: Term,
    /// Rows of the shard's own space were written since the last search began.
    is_touched: bool,
    is_searching: bool,
    /// The last sweep found nothing.
    is_idle: bool,
    /// Until then nothing is due, and before then no search looks ahead again.
    quiet_until: Stamp,
    looked_until: Stamp,
    /// If the last sweep left rows behind: how many of its own are not deleted yet.
    backlog: Option<u64>,
    /// Commands of a sweep beyond the first.
    extra_commands: usize,
    /// How long the oldest key that the last sweep found was overdue.
    pub lag_ms: u64,
    pruner: Pruner,
}

#[derive(Debug, Default)]
struct Pruner {
    /// Rows that were added to the index since the last pass began, and when the next one begins.
    added: u64,
    threshold: u64,
    /// Rows that were removed before their time since the last pass began, and rows that it visited.
    pruned: u64,
    visited: u64,
    /// Where the pass goes on, while one is under way.
    cursor: Option<Bytes>,
    is_searching: bool,
    /// Rows that were added or pruned since its last slice. They pay for the next.
    credit: u64,
}

impl Sweeper {
    /// Follows the changes that are applied at `stamp`.
    pub fn note(&mut self, stamp: Stamp, changes: &Changes) {
        let pruner = &mut self.pruner;
        for change in changes.iter() {
            match change {
                Change::Put(at, _) if at.space == Space::SHARD => {
                    self.is_touched = true;
                    let is_expiry = u64::from(row::expiry_of(&at.key).is_some());
                    (pruner.added, pruner.credit) =
                        (pruner.added + is_expiry, pruner.credit + is_expiry);
                }
                Change::Delete(at) if at.space == Space::SHARD => {
                    if row::expiry_of(&at.key).is_some_and(|end| end > stamp.millis()) {
                        (pruner.pruned, pruner.credit) = (pruner.pruned + 1, pruner.credit + 4);
                    } else if let Some(left) = &mut self.backlog {
                        *left = left.saturating_sub(1);
                    }
                }
                _ => {}
            }
        }
    }

    /// Whether there is a search that should not wait for the next round.
    pub fn is_eager(&self) -> bool {
        self.backlog == Some(0) || self.pruner.is_paid()
    }

    /// The searches that a leader in `term` begins now, at a round or because it is eager.
    pub fn searches(
        &mut self,
        machine: &Machine,
        (term, now): (Term, Stamp),
        is_round: bool,
    ) -> impl Iterator<Item = Search> + use<> {
        if self.term != term {
            *self = Sweeper { term, ..Sweeper::default() };
        }
        let sweeps = is_round || self.backlog == Some(0);
        let prunes = is_round || self.pruner.is_paid();
        let sweep = sweeps.then(|| self.sweep(machine, now)).flatten();
        sweep.into_iter().chain(prunes.then(|| self.pruner.search(now)).flatten())
    }

    fn sweep(&mut self, machine: &Machine, now: Stamp) -> Option<Search> {
        if self.is_searching || !self.is_touched && now < self.quiet_until {
            return None;
        }
        let looks_ahead = self.is_idle && !self.is_touched && self.looked_until <= now;
        (self.is_searching, self.is_touched) = (true, false);
        (self.quiet_until, self.backlog) = (Stamp(0), None);
        if looks_ahead {
            self.looked_until = Stamp(now.0 + LOOKAHEAD_NS);
            let (kind, spans) =
                (SearchKind::Ahead(self.looked_until), machine.due_spans(self.looked_until));
            return Some(Search { kind, spans, rows_max: 1 });
        }
        let rows_max = (1 + self.extra_commands) * SWEEP_ROWS_MAX;
        Some(Search { kind: SearchKind::Due(now), spans: machine.due_spans(now), rows_max })
    }

    /// Takes what a search has found, and returns the commands that deal with it.
    pub fn found(
        &mut self,
        machine: &Machine,
        kind: SearchKind,
        mut rows: Vec<Bytes>,
    ) -> Vec<Command> {
        match kind {
            SearchKind::Prune => {
                self.pruner.advance(&rows);
                Vec::from_iter(machine.prune_command(rows))
            }
            SearchKind::Ahead(until) => {
                self.is_searching = false;
                match rows.is_empty() {
                    true => self.quiet_until = until,
                    // Some of it may be due already.
                    false => self.backlog = Some(0),
                }
                Vec::new()
            }
            SearchKind::Due(now) => {
                (self.is_searching, self.is_idle) = (false, rows.is_empty());
                let oldest = rows.first().and_then(|index| row::expiry_of(index));
                let lag_ms = oldest.map_or(0, |end| now.millis().saturating_sub(end));
                let rows_max = (1 + self.extra_commands) * SWEEP_ROWS_MAX;
                rows.truncate(rows_max);
                self.backlog = (rows.len() == rows_max).then_some(rows_max as u64);
                self.extra_commands = match self.backlog {
                    Some(_) if lag_ms > self.lag_ms => {
                        (self.extra_commands + 1).min(COMMANDS_MAX - 1)
                    }
                    _ => self.extra_commands.saturating_sub(1),
                };
                self.lag_ms = lag_ms;
                let placed = |rows: &[Bytes]| {
                    Vec::from_iter(rows.iter().map(|it| (Space::SHARD, it.clone())))
                };
                rows.chunks(SWEEP_ROWS_MAX)
                    .flat_map(|it| machine.sweep_commands(placed(it)))
                    .collect()
            }
        }
    }
}

impl Pruner {
    fn is_paid(&self) -> bool {
        self.cursor.is_some() && !self.is_searching && self.credit >= SWEEP_ROWS_MAX as u64
    }

    fn search(&mut self, now: Stamp) -> Option<Search> {
        if self.is_searching {
            return None;
        }
        let (space, mut range) = row::expiring_after(now);
        if self.cursor.is_none() {
            // The last slice of the last pass has been applied by now.
            let (visited, pruned) =
                (std::mem::take(&mut self.visited), std::mem::take(&mut self.pruned));
            if visited > 0 {
                let factor = if 4 * pruned >= visited { 1 } else { FRUITLESS_FACTOR };
                self.threshold = factor * visited.saturating_sub(pruned);
            }
            if self.added < self.threshold.max(PRUNE_ROWS_MIN) {
                return None;
            }
            self.added = 0;
        }
        range.start = range.start.max(self.cursor.clone().unwrap_or_default());
        (self.cursor, self.is_searching, self.credit) = (Some(range.start.clone()), true, 0);
        Some(Search {
            kind: SearchKind::Prune,
            spans: vec![(space, range)],
            rows_max: SWEEP_ROWS_MAX,
        })
    }

    fn advance(&mut self, rows: &[Bytes]) {
        (self.is_searching, self.visited) = (false, self.visited + rows.len() as u64);
        let last = rows.last().filter(|_| rows.len() >= SWEEP_ROWS_MAX);
        self.cursor = last.map(|last| [last, &[0][..]].concat().into());
    }
}
