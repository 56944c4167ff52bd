//! For tests: drives an [`Upkeep`] as a node and its threads do, in virtual time.

use super::tests::Rows;
use super::upkeep::{Done, Report, Task, Upkeep};
use super::{Retention, Tables};
use crate::disk::Room;
use crate::engine::{Engine, EngineOptions};
use base::{KeyRange, Mono};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Tables with their upkeep, and the latest state that it has reported.
pub(super) struct Driver<T> {
    pub tables: T,
    pub upkeep: Upkeep,
    pub now: Mono,
    /// The tasks that have begun. Each does all of its work when it ends.
    pub tasks: Vec<Task>,
    /// The keys that are read of older generations.
    pub readers: BTreeMap<u64, Vec<KeyRange>>,
    pub dead: BTreeSet<u64>,
    retention: Retention,
    pub unflushed: usize,
    pub room: Room,
    pub debt: u8,
    pub report: Arc<Report>,
    /// How many merges have found no room.
    pub misfits: usize,
}

impl<T: Tables> Driver<T> {
    pub fn new(tables: T) -> Driver<T> {
        Driver {
            tables,
            upkeep: Upkeep::new(Mono(0), 3),
            now: Mono(0),
            tasks: Vec::new(),
            readers: BTreeMap::new(),
            dead: BTreeSet::new(),
            retention: Retention::default(),
            unflushed: 0,
            room: Room::Ample,
            debt: 0,
            report: Arc::default(),
            misfits: 0,
        }
    }

    pub fn flush(&mut self, rows: Rows) {
        let mut engine = Engine::new(EngineOptions::default(), 0);
        engine.write(rows);
        self.upkeep.flush(engine.freeze().expect("there is a row"));
        self.unflushed += 1;
    }

    /// Lets the upkeep do the next thing, after the wait for it.
    pub fn work(&mut self) {
        let (older, dead) = (self.readers.clone(), self.dead.clone());
        let retention = Retention { from: self.tables.generation(), older, dead };
        if std::mem::replace(&mut self.retention, retention.clone()) != retention {
            self.upkeep.retain(retention);
        }
        self.now = self.now.max(self.upkeep.due());
        self.upkeep.work(&self.tables, &|| self.now).unwrap();
        self.tasks.extend(self.upkeep.take_tasks());
        for done in self.upkeep.done() {
            match done {
                Done::Flushed { .. } => self.unflushed -= 1,
                Done::Merged { fits, .. } => self.misfits += usize::from(!fits),
                Done::Room(room) => self.room = room,
                Done::Debt(debt) => self.debt = debt,
                Done::Report(report) => self.report = report,
                Done::FlushDidNotFit | Done::Lent(_) => {}
            }
        }
    }

    pub fn end_task(&mut self, at: usize) {
        let finished = self.tasks.remove(at).run(&self.tables, &|| self.now);
        self.upkeep.finished(finished, self.now).unwrap();
    }

    /// Advances the time, and does all work that is due meanwhile.
    pub fn wait(&mut self, time: Duration) {
        let until = self.now + time;
        for _ in 0..100_000 {
            self.work();
            if self.tasks.is_empty() && until <= self.now && self.now < self.upkeep.due() {
                return;
            }
            (0..self.tasks.len()).for_each(|_| self.end_task(0));
        }
        panic!("the work has no end: {:?}", self.tables.stats());
    }

    /// Waits until the tables are idle, and have done what is worth doing then.
    pub fn rest(&mut self) {
        self.wait(Duration::from_secs(12));
    }
}
