//! Those who wait until somebody writes a key: blocking pops, reads of streams that are to come.
//!
//! They are in the memory of the shard's leader and nowhere else. When a row that they named is written,
//! they go on in the order in which they came, in the very entry of that write. If the leader changes,
//! the nodes that their clients are connected to ask the next one.
//!
//! They are woken one at a time. Those that would take the same thing wait in one line, and as soon
//! as one of a line finds nothing, the rest sleep on. So a push costs the same however many wait.

use crate::core::Origin;
use crate::machine::{Proposal, WaitState};
use base::{Bytes, Mono};
use state::machine::Command;
use state::{RowKey, Space};
use std::collections::{BTreeMap, BTreeSet};

/// See [`state::redis::wait_line`].
type Line = Option<Bytes>;

/// One that waits, with its number: who came first goes first.
#[derive(Debug)]
pub(crate) struct BlockedCommand {
    pub ticket: u64,
    pub origin: Origin,
    pub command: Command,
    /// Where it will look again.
    pub rows: Vec<RowKey>,
    pub line: Line,
    /// When it gives up; `None`: never.
    pub until: Option<Mono>,
    /// When it looks again in any case, if it does.
    pub again: Option<Mono>,
}

impl BlockedCommand {
    pub fn woken(self) -> Proposal {
        let BlockedCommand { ticket, origin, command, rows, until, .. } = self;
        Proposal {
            waited: Some(Box::new(WaitState { ticket, rows, until })),
            ..Proposal::new(origin, command)
        }
    }

    fn wakes_at(&self) -> Option<Mono> {
        self.again.into_iter().chain(self.until).min()
    }
}

/// All of a shard.
#[derive(Debug, Default)]
pub(crate) struct BlockedCommands {
    tickets: u64,
    all: BTreeMap<u64, BlockedCommand>,
    by_row: BTreeMap<RowKey, BTreeMap<Line, BTreeSet<u64>>>,
    /// The next ticket to wake in each line whose row was written, and the same by ticket.
    cursors: BTreeMap<(RowKey, Line), u64>,
    to_wake: BTreeSet<(u64, (RowKey, Line))>,
    by_time: BTreeSet<(Mono, u64)>,
}

impl BlockedCommands {
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// A number for one that comes now.
    pub fn ticket(&mut self) -> u64 {
        self.tickets += 1;
        self.tickets
    }

    pub fn add(&mut self, waiter: BlockedCommand) {
        for row in &waiter.rows {
            let lines = self.by_row.entry(row.clone()).or_default();
            lines.entry(waiter.line.clone()).or_default().insert(waiter.ticket);
        }
        self.by_time.extend(waiter.wakes_at().map(|at| (at, waiter.ticket)));
        self.all.insert(waiter.ticket, waiter);
    }

    /// Adds one that has just found nothing to take, so that the rest of its line need not look.
    pub fn add_unserved(&mut self, waiter: BlockedCommand) {
        if waiter.line.is_some() && !self.cursors.is_empty() {
            for row in &waiter.rows {
                self.set_cursor((row.clone(), waiter.line.clone()), None);
            }
        }
        self.add(waiter);
    }

    fn take(&mut self, ticket: u64) -> Option<BlockedCommand> {
        let waiter = self.all.remove(&ticket)?;
        for row in &waiter.rows {
            let Some(lines) = self.by_row.get_mut(row) else { continue };
            if let Some(tickets) = lines.get_mut(&waiter.line) {
                tickets.remove(&ticket);
                if tickets.is_empty() {
                    lines.remove(&waiter.line);
                }
            }
            if lines.is_empty() {
                self.by_row.remove(row);
            }
        }
        if let Some(at) = waiter.wakes_at() {
            self.by_time.remove(&(at, ticket));
        }
        Some(waiter)
    }

    /// A row was written: those who wait for it are to be woken, by [`BlockedCommands::wake_next`].
    pub fn written(&mut self, row: &RowKey) {
        let Some(lines) = self.by_row.get(row) else { return };
        let firsts = lines.iter().map(|(line, tickets)| (line.clone(), tickets.first().copied()));
        for (line, first) in firsts.collect::<Vec<_>>() {
            self.set_cursor((row.clone(), line), first);
        }
    }

    /// The same for every row of a space.
    pub fn emptied(&mut self, space: Space) {
        let rows: Vec<RowKey> =
            self.by_row.keys().filter(|it| it.space == space).cloned().collect();
        rows.iter().for_each(|row| self.written(row));
    }

    /// Takes the oldest one whose row was written, and moves on in its line.
    pub fn wake_next(&mut self) -> Option<BlockedCommand> {
        loop {
            let (ticket, (row, line)) = self.to_wake.first()?.clone();
            let tickets = self.by_row.get(&row).and_then(|lines| lines.get(&line));
            let next = tickets.and_then(|tickets| tickets.range(ticket + 1..).next().copied());
            self.set_cursor((row, line), next);
            if let Some(waiter) = self.take(ticket) {
                return Some(waiter);
            }
        }
    }

    fn set_cursor(&mut self, line: (RowKey, Line), ticket: Option<u64>) {
        if let Some(old) = self.cursors.remove(&line) {
            self.to_wake.remove(&(old, line.clone()));
        }
        if let Some(ticket) = ticket {
            self.to_wake.insert((ticket, line.clone()));
            self.cursors.insert(line, ticket);
        }
    }

    /// What these have seen did not come true.
    pub fn look_again(&mut self, tickets: &[u64], at: Mono) {
        for ticket in tickets {
            if let Some(waiter) = self.take(*ticket) {
                self.add(BlockedCommand { again: Some(at), ..waiter });
            }
        }
    }

    /// Makes the timeouts of these requests expire.
    pub fn time_out(&mut self, which: impl Fn(Origin) -> bool) {
        let tickets = self.all.values().filter(|one| which(one.origin)).map(|one| one.ticket);
        for ticket in tickets.collect::<Vec<_>>() {
            if let Some(waiter) = self.take(ticket) {
                self.add(BlockedCommand { until: Some(Mono(0)), ..waiter });
            }
        }
    }

    /// Whether somebody waits for this row.
    pub fn awaits(&self, row: &RowKey) -> bool {
        self.by_row.contains_key(row)
    }

    /// Those whose time has come, to give up or to look again.
    pub fn overdue(&mut self, now: Mono) -> Vec<BlockedCommand> {
        let due: Vec<u64> =
            self.by_time.iter().take_while(|(at, _)| *at <= now).map(|(_, it)| *it).collect();
        due.into_iter().filter_map(|ticket| self.take(ticket)).collect()
    }

    /// When the next one's time comes.
    pub fn deadline(&self) -> Option<Mono> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Nobody waits for these any more.
    pub fn forget(&mut self, gone: impl Fn(Origin) -> bool) {
        let gone: Vec<u64> =
            self.all.values().filter(|one| gone(one.origin)).map(|one| one.ticket).collect();
        for ticket in gone {
            // One that was to look again would have done so for its whole line.
            if let Some(BlockedCommand { rows, again: Some(_), line: Some(_), .. }) =
                self.take(ticket)
            {
                rows.iter().for_each(|row| self.written(row));
            }
        }
    }

    /// Everybody: there is another leader.
    pub fn leave(&mut self) -> Vec<BlockedCommand> {
        let tickets = self.tickets;
        let all =
            std::mem::replace(self, BlockedCommands { tickets, ..BlockedCommands::default() }).all;
        all.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::ConnId;

    fn row(name: &'static str) -> RowKey {
        RowKey { space: Space(1), key: Bytes::from_static(name.as_bytes()) }
    }

    #[test]
    fn who_came_first_goes_first_and_who_left_is_forgotten() {
        let mut blocked = BlockedCommands::default();
        for (conn, rows, until) in [
            (1, vec![row("a"), row("b")], Some(Mono(50))),
            (2, vec![row("a")], None),
            (3, vec![row("a")], Some(Mono(40))),
            (4, vec![row("c")], Some(Mono(60))),
        ] {
            let ticket = blocked.ticket();
            let origin = Origin::Client(ConnId(conn), 1);
            let command = Command::Stamp;
            blocked.add(BlockedCommand {
                ticket,
                origin,
                command,
                rows,
                line: None,
                until,
                again: None,
            });
        }
        blocked.forget(|origin| origin == Origin::Client(ConnId(2), 1));
        assert_eq!(blocked.deadline(), Some(Mono(40)));
        assert!(blocked.overdue(Mono(39)).is_empty());
        [row("b"), row("a")].iter().for_each(|row| blocked.written(row));
        let woken = std::iter::from_fn(|| blocked.wake_next());
        assert_eq!(woken.map(|one| one.ticket).collect::<Vec<_>>(), [1, 3]);
        assert_eq!(blocked.deadline(), Some(Mono(60)));
        assert_eq!(blocked.overdue(Mono(60)).len(), 1);
        assert!(blocked.is_empty() && blocked.by_row.is_empty());
    }
}
