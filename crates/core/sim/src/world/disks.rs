//! Logs and tables: what takes time, and what fails.

use super::hosts::{End, HostInput};
use super::{Event, World};
use crate::marks::Mark;
use crate::mutant::Mutant;
use crate::violation::Checker;
use base::Mono;
use base::time::MILLISECOND;
use node::Input;
use storage::wal::queue::Written;
use storage::wal::{IoClass, Record, WAL_DIRECTORY, WalError};

impl World<'_> {
    /// The node wants something written.
    pub(super) fn log(&mut self, number: usize, batch: (IoClass, u64), records: Vec<Record>) {
        let (class, ticket) = batch;
        self.observer.logged(number, ticket, &records);
        if let Some(journals) = &mut self.journals {
            journals.logged(&records, &mut self.totals.marks);
        }
        let mut records = self.mutant.map_or(records.clone(), |mutant| mutant.written(records));
        if self.mutant == Some(Mutant::AcksBeforeDurable) {
            self.observer.durable(number, ticket);
            self.give(number, HostInput::Node(Input::Logged { ticket }));
        }
        if self.mutant == Some(Mutant::DropsWhenFull) && self.faults.filled.contains_key(&number) {
            records.clear();
        }
        let host = &mut self.hosts[number];
        host.tickets.add(class, ticket, ());
        match (class, &mut host.segments) {
            (IoClass::Topics, Some(thread)) => thread.bodies.hold(ticket, records),
            _ => host.log_queue.enqueue(class, ticket, records),
        }
        self.release_topics(number);
        self.write_log(number);
    }

    /// Appends what waits as far as there is room, and begins a sync, unless one is under way.
    pub(super) fn write_log(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        let (Some(wal), None) = (&mut host.wal, host.syncing) else { return };
        match host.log_queue.write(wal, Mono(self.now)) {
            Err(error) => return self.log_failed(number, &error),
            Ok([None, None]) if !wal.needs_sync() => {}
            Ok(written) => {
                host.syncing = Some(written);
                self.plan_sync(number);
            }
        }
        self.log_has(number);
    }

    pub(super) fn plan_sync(&mut self, number: usize) {
        let sync_ns = self.profile.sync_ns;
        let mut pause = sync_ns + self.random.disks.below(3 * sync_ns);
        if self.random.disks.chance(1, 200) {
            pause *= 20;
        }
        if self.profile.is_steady {
            pause = sync_ns;
        }
        let host = &self.hosts[number];
        let (factor, until) = host.slow;
        if self.now < until {
            pause = pause.saturating_mul(factor).min(2_000 * MILLISECOND);
        }
        let life = host.life;
        if host.disk_damage.cut_in_sync {
            let before = self.random.disks.below(pause);
            self.after(before, Event::PowerCut { host: number, life });
        }
        self.after(pause, Event::Synced { host: number, life });
    }

    pub(super) fn power_cut(&mut self, number: usize, life: u64) {
        let host = &mut self.hosts[number];
        if host.life == life && std::mem::take(&mut host.disk_damage.cut_in_sync) {
            self.end(number, End::PowerLoss, None);
        }
    }

    pub(super) fn synced(&mut self, number: usize, life: u64) {
        let host = &mut self.hosts[number];
        if host.life != life {
            return;
        }
        if host.paused_until > self.now {
            let at = host.paused_until;
            return self.at(at, Event::Synced { host: number, life });
        }
        let Some(written) = host.syncing.take() else { return };
        let wal = host.wal.as_mut().expect("a process that is up has its log");
        if let Err(error) = wal.sync() {
            return self.log_failed(number, &error);
        }
        self.note_synced(number);
        let acks = self.mutant != Some(Mutant::AcksBeforeDurable);
        for ticket in written.into_iter().flatten().filter(|_| acks) {
            self.note_logged(number, ticket);
            self.hosts[number].tickets.complete(ticket);
            self.observer.durable(number, self.hosts[number].tickets.durable_through());
            self.give(number, HostInput::Node(Input::Logged { ticket }));
            self.release_flushes(number);
        }
        self.write_log(number);
        self.plan_maintenance(number);
    }

    fn plan_maintenance(&mut self, number: usize) {
        if !self.hosts[number].up() {
            return;
        }
        if self.hosts[number].helpers.is_some() {
            return self.plan_log(number, 0);
        }
        let host = &mut self.hosts[number];
        if !host.maintaining {
            host.maintaining = true;
            let life = host.life;
            let pause = self.random.disks.below(5 * MILLISECOND);
            self.after(pause, Event::Maintain { host: number, life });
        }
    }

    pub(super) fn maintain(&mut self, number: usize, life: u64) {
        let host = &mut self.hosts[number];
        if host.life != life {
            return;
        }
        host.maintaining = false;
        if host.syncing.is_some() {
            return;
        }
        let wal = host.wal.as_mut().expect("a process that is up has its log");
        match wal.maintain() {
            Ok(more) => {
                if wal.needs_sync() && more {
                    host.syncing = Some(Written::default());
                    self.plan_sync(number);
                } else if more {
                    self.plan_maintenance(number);
                }
            }
            Err(error) => self.log_failed(number, &error),
        }
    }

    /// After an I/O error the process ends, as the runtime's does; anything else is a bug.
    pub(super) fn log_failed(&mut self, number: usize, error: &WalError) {
        let failing = self.hosts[number].disk_damage.failing.take();
        let Some(mark) = failing.filter(|_| matches!(error, WalError::Io { .. })) else {
            if self.finds_damage(number, &error.to_string()) {
                return;
            }
            let what = format!("n{}: the log refuses: {error}", number + 1);
            return self.violated_for(Checker::Assertion, what);
        };
        self.hit(mark);
        self.say(format!("n{} stops: {error}", number + 1));
        let end = match self.random.crashes.chance(1, 2) {
            true => End::PowerLoss,
            false => End::Killed,
        };
        self.end(number, end, None);
    }

    /// The next sync of this host's log fails.
    pub(super) fn fail_sync(&mut self, number: usize) {
        if self.hosts[number].disk_damage.failing.is_some() || !self.hosts[number].used {
            return;
        }
        self.hosts[number].disk_damage.failing = Some(Mark::SyncFailed);
        let (faults, readable) = (self.random.disks.fork(), self.random.faults.chance(1, 2));
        let disk = &self.hosts[number].disk;
        disk.set_faults(faults);
        // As on Linux: what is lost can be read as long as the power stays.
        match readable {
            true => disk.forget_at_next_sync(WAL_DIRECTORY),
            false => disk.fail_next_sync(WAL_DIRECTORY),
        }
    }
}
