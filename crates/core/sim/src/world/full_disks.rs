//! Simulates full disks, and the helper threads that deal with them.
//!
//! When a run has full disks, a host's tables share one disk with its log, and the disk has a
//! reserve. The log and the tables are managed by the same code as in a real process, `WriteQueue`
//! and `Upkeep`, which here run in virtual time instead of on threads. This module repeats what the
//! runtime's `Helpers` do between the two: a flush waits until the log is durable past its rows,
//! the upkeep learns that the log is blocked, and the node learns how much space is left.
//!
//! A disk becomes full because other programs take all or nearly all of its space. They release it
//! after some seconds, at the latest when the fault phase ends. The node can reuse space that it
//! frees meanwhile, so deletes by clients (`workload::filler`) may end the fault sooner.
//!
//! Three more invariants are checked. No process exits for lack of space. A request that was
//! refused with "the disk is full" had no effect. Once there is space, every client is served
//! without an operator's help.

use super::fault_budget::Health;
use super::helpers::{FullDisks, Helpers};
use super::hosts::{Host, HostInput};
use super::{Event, World};
use crate::marks::Mark;
use crate::mutant::Mutant;
use crate::violation::Checker;
use api::Answer;
use base::Mono;
use base::failure::{Failure, NotDone};
use base::time::{MILLISECOND, SECOND};
use node::{Input, Room};
use storage::engine::FlushJob;
use storage::tables::upkeep::Done;
use storage::tables::{ModelTables, Retention};
use storage::wal::WalOptions;
use storage::wal::queue::Written;

/// How long a log is idle before it does what only idleness allows.
const IDLE_NS: u64 = 200 * MILLISECOND;
/// There being room again, every node must know so after this long.
const ROOM_NS: u64 = 20 * SECOND;

impl Host {
    /// Whether its node was told that its disk is full.
    fn knows_of_no_room(&self) -> bool {
        self.helpers.as_ref().is_some_and(|helpers| helpers.room() != Room::Ample)
    }
}

impl World<'_> {
    /// Puts a host's empty tables on its disk, if disks become full here.
    pub(super) fn equip(&mut self, number: usize) {
        if self.profile.fills {
            let memtable = self.profile.options.engine.memtable_bytes as u64;
            let reserve = memtable + memtable / 4 + self.profile.wal.segment_bytes;
            let host = &mut self.hosts[number];
            host.wal_options = WalOptions { owner: host.incarnation.0, ..self.profile.wal.clone() };
            host.tables = ModelTables::on(host.disk.clone(), ModelTables::options(reserve));
        }
    }

    /// A process has started.
    pub(super) fn start_helpers(&mut self, number: usize) {
        if self.profile.fills {
            self.hosts[number].helpers = Some(Box::new(Helpers::new(self.now)));
            self.plan_upkeep(number);
            self.plan_log(number, 0);
        }
    }

    /// Others take all the room of this disk, or of some more.
    pub(super) fn fill_disks(&mut self, first: usize) {
        let nodes = self.hosts.len();
        let counts = [1, (nodes - 1) / 2, nodes / 2 + 1, nodes];
        let count = counts[self.random.faults.below(4) as usize].max(1);
        let pause = self.random.faults.between(500, 8000) * MILLISECOND;
        self.faults.fill_number += 1;
        let fault = self.faults.fill_number;
        let mut filled = Vec::new();
        for number in (first..first + count).map(|number| number % nodes) {
            let little = match self.random.faults.chance(1, 2) {
                true => self.random.faults.below(2 * self.profile.wal.segment_bytes),
                false => 0,
            };
            let host = &mut self.hosts[number];
            // A directory that is still to be made would be a matter between operator and installer.
            if !host.used || self.fault_budget.health(number) == Health::Gone {
                continue;
            }
            host.disk.set_capacity(Some(host.disk.used() + host.disk.external_bytes() + little));
            self.faults.filled.insert(number, fault);
            filled.push(format!("n{}", number + 1));
        }
        let seconds = pause / MILLISECOND;
        self.say(format!("the disks of {} are full for {seconds} ms", filled.join(" ")));
        self.after(pause, Event::RoomBack { fault });
    }

    /// Those who took the room leave.
    pub(super) fn bring_room(&mut self, fault: Option<u64>) {
        let filled = self.faults.filled.iter();
        let filled = filled.filter(|(_, of)| fault.is_none_or(|fault| fault == **of));
        for number in filled.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.faults.filled.remove(&number);
            self.hosts[number].disk.set_capacity(None);
            self.say(format!("there is room again on n{}", number + 1));
        }
    }

    /// Plans when the log does its next work.
    pub(super) fn plan_log(&mut self, number: usize, pause: u64) {
        let at = self.now + pause;
        let host = &mut self.hosts[number];
        let Some(helpers) = &mut host.helpers else { return };
        if helpers.log_at.is_none_or(|planned| at < planned) {
            helpers.log_at = Some(at);
            let life = host.life;
            self.at(at, Event::LogWork { host: number, life });
        }
    }

    /// The log tries again what did not fit, and does a piece of housekeeping.
    pub(super) fn work_on_log(&mut self, number: usize, life: u64) {
        let (now, idle) = (self.now, self.random.disks.below(5 * MILLISECOND));
        let host = &mut self.hosts[number];
        let Some(helpers) = host.helpers.as_mut().filter(|_| host.life == life) else { return };
        if helpers.log_at != Some(now) {
            return;
        }
        helpers.log_at = None;
        if host.paused_until > now {
            let pause = host.paused_until - now;
            return self.plan_log(number, pause);
        }
        self.write_log(number);
        let host = &mut self.hosts[number];
        let (Some(helpers), None) = (&mut host.helpers, host.syncing) else { return };
        let wal = host.wal.as_mut().expect("a process that is up has its log");
        let more = match host.log_queue.maintain(wal, helpers.tables_room != Room::Ample) {
            Ok(more) => more,
            Err(error) => return self.log_failed(number, &error),
        };
        if wal.needs_sync() {
            host.syncing = Some(Written::default());
            self.plan_sync(number);
        } else {
            let retry = host.log_queue.retry_at().map_or(IDLE_NS, |at| at.since(Mono(now)));
            self.plan_log(number, if more { idle } else { retry.clamp(1, IDLE_NS) });
        }
        self.log_has(number);
    }

    /// A log that is blocked, or no longer, is told to the upkeep, which may have room for it.
    pub(super) fn log_has(&mut self, number: usize) {
        let segment_bytes = self.profile.wal.segment_bytes;
        let host = &mut self.hosts[number];
        let Some(helpers) = &mut host.helpers else { return };
        let (before, room) = (helpers.room(), host.log_queue.room());
        let was = std::mem::replace(&mut helpers.log_room, room);
        if (was == Room::None) != (room == Room::None) {
            helpers.upkeep.log_needs(if room == Room::None { segment_bytes } else { 0 });
            self.plan_upkeep(number);
        }
        if was != room && room != Room::Ample {
            self.hit(if room == Room::None { Mark::LogBlocked } else { Mark::DiskFull });
        }
        self.tell_room(number, before);
    }

    /// Tells a node how much room there is, if that has changed.
    fn tell_room(&mut self, number: usize, before: Room) {
        let Some(helpers) = &self.hosts[number].helpers else { return };
        let room = helpers.room();
        if room != before {
            if room == Room::Ample {
                self.hit(Mark::RoomBack);
                if self.faults.filled.contains_key(&number) {
                    self.hit(Mark::RoomMade);
                }
            }
            self.say(format!("n{} has room: {room:?}", number + 1));
            self.give(number, HostInput::Node(Input::Room(room)));
        }
    }

    /// A memtable is to become a table, once the log is durable past its rows.
    pub(super) fn queue_flush(&mut self, number: usize, job: FlushJob) {
        let Host { helpers: Some(helpers), tickets, .. } = &mut self.hosts[number] else { return };
        helpers.waiting.push_back((tickets.newest(), job));
        self.release_flushes(number);
    }

    pub(super) fn release_flushes(&mut self, number: usize) {
        let Host { helpers: Some(helpers), tickets, .. } = &mut self.hosts[number] else { return };
        let durable = tickets.durable_through();
        while let Some((_, job)) = helpers.waiting.pop_front_if(|(after, _)| *after <= durable) {
            helpers.upkeep.flush(job);
        }
        self.plan_upkeep(number);
    }

    /// Tables may be merged.
    pub(super) fn queue_compaction(&mut self, number: usize, retention: Retention) {
        let Some(helpers) = &mut self.hosts[number].helpers else { return };
        helpers.upkeep.retain(retention);
        self.plan_upkeep(number);
    }

    /// Plans what is due next, after the time that it takes.
    fn plan_upkeep(&mut self, number: usize) {
        let host = &self.hosts[number];
        let Some(due) = host.helpers.as_ref().map(|helpers| helpers.upkeep.due()) else {
            return;
        };
        let at = due.0.max(self.now) + self.helper_pause();
        let host = &mut self.hosts[number];
        let helpers = host.helpers.as_mut().expect("just seen");
        if helpers.upkeep_at.is_none_or(|planned| at < planned) {
            helpers.upkeep_at = Some(at);
            let life = host.life;
            self.at(at, Event::Upkeep { host: number, life });
        }
    }

    /// Does one thing for the tables.
    pub(super) fn work_on_tables(&mut self, number: usize, life: u64) {
        let now = self.now;
        let host = &mut self.hosts[number];
        let Some(helpers) = host.helpers.as_mut().filter(|_| host.life == life) else { return };
        if helpers.upkeep_at != Some(now) {
            return;
        }
        helpers.upkeep_at = None;
        let worked = helpers.upkeep.work(&host.tables, &|| Mono(now));
        let (tasks, done) = (helpers.upkeep.take_tasks(), helpers.upkeep.done());
        let begun = tasks.len();
        helpers.tasks.extend(tasks);
        for _ in 0..begun {
            let pause = 4 * self.helper_pause();
            self.after(pause, Event::TaskEnds { host: number, life });
        }
        done.into_iter().for_each(|done| self.upkeep_did(number, done));
        match worked {
            Ok(()) => self.plan_upkeep(number),
            Err(error) => self.refused_start(number, &error),
        }
    }

    /// One of the tasks that run ends.
    pub(super) fn end_task(&mut self, number: usize, life: u64) {
        let (now, host) = (Mono(self.now), &mut self.hosts[number]);
        let Some(helpers) = host.helpers.as_mut().filter(|_| host.life == life) else { return };
        let task =
            helpers.tasks.remove(self.random.disks.below(helpers.tasks.len() as u64) as usize);
        match helpers.upkeep.finished(task.run(&host.tables, &|| now), now) {
            Ok(()) => self.plan_upkeep(number),
            Err(error) => self.refused_start(number, &error),
        }
    }

    fn upkeep_did(&mut self, number: usize, done: Done) {
        match done {
            Done::Flushed { id, generation, .. } => self.told_flushed(number, id, generation),
            Done::FlushDidNotFit => self.hit(Mark::TablesFull),
            Done::Merged { fits: true, .. } => self.hit(Mark::Compacted),
            Done::Merged { fits: false, .. } => {}
            Done::Debt(debt) => self.give(number, HostInput::Node(Input::Debt(debt))),
            Done::Report(report) => self.give(number, HostInput::Node(Input::Tables(report))),
            Done::Lent(bytes) => {
                self.hit(Mark::ReserveLent);
                self.say(format!("n{} lends {bytes} bytes of its reserve", number + 1));
            }
            Done::Room(room) => {
                let Some(helpers) = &mut self.hosts[number].helpers else { return };
                let before = helpers.room();
                helpers.tables_room = room;
                if room == Room::Ample {
                    self.hit(Mark::ReserveWhole);
                }
                self.tell_room(number, before);
            }
        }
    }

    /// An answer comes out of a node; what its client is told.
    pub(super) fn answered_on_full_disks(&mut self, number: usize, mut answer: Answer) -> Answer {
        let full_disks = self.full_disks();
        let Some(helpers) = &mut self.hosts[number].helpers else { return answer };
        let asked = helpers.writes.remove(&(answer.conn, answer.seq));
        let full = Err(Failure::NotDone(NotDone::DiskFull));
        if asked == Some(true) && full_disks == FullDisks::Most && answer.result.is_ok() {
            self.hit(Mark::DeletePassedFull);
        }
        if answer.result == full {
            self.hit(Mark::WriteRefusedFull);
        }
        if self.mutant == Some(Mutant::RefusesAndLogs)
            && full_disks != FullDisks::None
            && asked.is_some()
            && answer.result.is_ok()
            && self.random.disks.chance(1, 4)
        {
            answer.result = full;
        }
        answer
    }

    /// How many disks are full, as far as their nodes know.
    pub(super) fn full_disks(&self) -> FullDisks {
        match self.hosts.iter().filter(|host| host.knows_of_no_room()).count() {
            0 => FullDisks::None,
            count if count > self.hosts.len() / 2 => FullDisks::Most,
            _ => FullDisks::Some,
        }
    }

    /// Looks at what a node did for want of room.
    pub(super) fn observe_room(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        let (Some(helpers), Some(node)) = (&mut host.helpers, &host.node) else { return };
        let counts = node.room_counts();
        let before = std::mem::replace(&mut helpers.counts, counts);
        helpers.leaving |= counts.left > before.left;
        let left = helpers.leaving && node.observe().all(|seen| !seen.leads);
        helpers.leaving &= !left;
        if left {
            self.hit(Mark::LeaderLeftFull);
        }
        self.totals.marks.hits(Mark::SnapshotRefusedFull, counts.refused - before.refused);
    }

    /// In peace there is room, and whoever had none finds it before long.
    pub(super) fn expect_room(&mut self) {
        let until = self.now + ROOM_NS;
        self.run_until(until, |world| world.full_disks() == FullDisks::None);
        let without = self.hosts.iter().filter(|host| host.knows_of_no_room());
        let without: Vec<String> = without.map(|host| format!("n{}", host.number + 1)).collect();
        if !without.is_empty() {
            let what = format!("{} found no room though there is some", without.join(" "));
            self.violated_for(Checker::Assertion, what);
        }
    }
}
