//! Compares real LSM tables with the simulator's model of them.
//!
//! Nodes always read from the model, in virtual time. Some runs also keep real tables as a shadow
//! (`lsm-tree`, on files outside this crate). Every flush, compaction and read goes to both, and
//! the answers are compared. The real tables decide nothing and take no virtual time, so a seed
//! gives the same run with and without them. They are closed when a process ends and reopened when
//! it starts. A new disk is an empty directory.
//!
//! The two number their generations differently, and `generations` maps one to the other. Dead rows
//! are not compared: the model drops them at once, the real tables only when their file is merged,
//! and nothing may read them. Data that the model marks as damaged is not compared either.

use super::World;
use crate::marks::Mark;
use crate::violation::Checker;
use base::{Bytes, Key, KeyRange};
use node::{Boot, Fetch, Fetched};
use std::collections::{BTreeMap, BTreeSet};
use storage::tables::{RangeLimit, RangeSlice, Retention, Tables, TablesError, Urgency, data_id};

/// Real tables for the hosts of one world.
pub trait RealTables {
    /// Opens what is on a disk of a host, which counts its disks; a new one has no rows.
    fn open(&self, host: usize, disk: u64) -> Result<Box<dyn Tables>, TablesError>;
}

/// Those of one host.
#[derive(Default)]
pub struct ShadowTables {
    /// Open while the process runs.
    tables: Option<Box<dyn Tables>>,
    disk: u64,
    /// Of the model, and the real ones that hold the same.
    generations: BTreeMap<u64, u64>,
    /// The run that is being written.
    run: Vec<(Key, Option<Bytes>)>,
    dead: BTreeSet<u64>,
}

impl ShadowTables {
    /// Its real generation that holds what the model's has.
    fn real(&self, generation: u64) -> Option<u64> {
        self.generations.get(&generation).copied()
    }

    /// The disk is gone, and the next one is empty.
    pub fn replace(&mut self) {
        *self = ShadowTables { disk: self.disk + 1, ..ShadowTables::default() };
    }

    /// The process ends; what was being written is lost.
    pub fn close(&mut self) {
        self.tables = None;
        self.generations.clear();
        self.run.clear();
    }

    /// What is to be written.
    pub fn prepare<'a>(&mut self, rows: impl Iterator<Item = (&'a Key, Option<&'a Bytes>)>) {
        if self.tables.is_some() {
            self.run = rows.map(|(key, value)| (key.clone(), value.cloned())).collect();
        }
    }

    fn publish(&mut self, generation: u64) -> Result<(), TablesError> {
        let Some(tables) = &self.tables else { return Ok(()) };
        let run = std::mem::take(&mut self.run);
        let mut rows = run.iter().map(|(key, value)| (key, value.as_ref()));
        let real = tables.ingest(&mut rows)?;
        self.generations.insert(generation, real);
        Ok(())
    }

    fn compact(&mut self, retention: &Retention, urgency: Urgency) -> Result<(), TablesError> {
        self.dead.extend(&retention.dead);
        let (Some(tables), Some(from)) = (&self.tables, self.real(retention.from)) else {
            return Ok(());
        };
        let older = retention
            .older
            .iter()
            .filter_map(|(it, ranges)| Some((self.real(*it)?, ranges.clone())));
        tables.compact(
            &Retention { from, older: older.collect(), dead: retention.dead.clone() },
            urgency,
        )?;
        self.generations.retain(|it, _| *it >= retention.from || retention.older.contains_key(it));
        Ok(())
    }

    fn is_dead(&self, key: &[u8]) -> bool {
        data_id(key).is_some_and(|id| self.dead.contains(&id))
    }

    /// What the real tables say; none if there is nothing to be compared.
    fn answer(&self, fetch: &Fetch) -> Result<Option<Fetched>, TablesError> {
        let Some(tables) = &self.tables else { return Ok(None) };
        Ok(match fetch {
            Fetch::Keys { generation, keys } => match self.real(*generation) {
                Some(real) if !keys.iter().any(|key| self.is_dead(key)) => {
                    Some(Fetched::Keys(tables.get(keys, real)?))
                }
                _ => None,
            },
            Fetch::Range { generation, range, rows_max, bytes_max } => match self.real(*generation)
            {
                Some(real) if !self.is_dead(&range.start) => {
                    let limit = RangeLimit { rows: *rows_max, bytes: *bytes_max };
                    Some(Fetched::Range(tables.range(range, real, limit)?))
                }
                _ => None,
            },
            Fetch::Walk(read) => match self.real(read.rows.generation()) {
                Some(real) if !self.is_dead(&read.rows.range().start) => {
                    Some(Fetched::Walk(Box::new(read.clone().run(Some((&**tables, real)))?)))
                }
                _ => None,
            },
            // Estimates depend on the files.
            Fetch::Sizes(_) => None,
        })
    }
}

/// An answer without its tombstones, which the two kinds of tables remove at different times.
fn without_tombstones(fetched: &Fetched) -> Fetched {
    let mut fetched = fetched.clone();
    match &mut fetched {
        Fetched::Range(slice) => slice.tombstones = 0,
        Fetched::Walk(walked) => walked.passed = Default::default(),
        Fetched::Keys(_) | Fetched::Sizes(_) | Fetched::Damaged(_) => {}
    }
    fetched
}

/// All rows.
fn all(tables: &dyn Tables, generation: u64) -> Result<Vec<(Key, Bytes)>, TablesError> {
    let limit = RangeLimit { rows: usize::MAX, bytes: usize::MAX };
    Ok(tables.range(&KeyRange::all(), generation, limit)?.rows)
}

impl World<'_> {
    /// A process starts: its real tables are opened, and say of the node's own rows what the model says.
    pub(super) fn open_shadow(&mut self, number: usize, rows: &[(Key, Bytes)]) {
        // Where disks become full the model's tables need room, which real ones would not lack.
        let Some(real) = self.real.clone().filter(|_| !self.profile.fills) else { return };
        let host = &mut self.hosts[number];
        let generation = host.tables.generation();
        let tables = match real.open(number, host.shadow.disk) {
            Ok(tables) => tables,
            Err(error) => return self.shadow_failed(number, &error),
        };
        host.shadow.generations = [(generation, tables.generation())].into();
        host.shadow.tables = Some(tables);
        let everything = Fetch::Range {
            generation,
            range: Boot::system_range(),
            rows_max: usize::MAX,
            bytes_max: usize::MAX,
        };
        let slice = RangeSlice { rows: rows.to_vec(), ..RangeSlice::default() };
        self.compare_shadow(number, &everything, &Fetched::Range(slice));
    }

    /// A run became a table of the model.
    pub(super) fn flush_shadow(&mut self, number: usize, generation: u64) {
        if let Err(error) = self.hosts[number].shadow.publish(generation) {
            self.shadow_failed(number, &error);
        }
    }

    /// The model merged; then both hold the same rows, but for dead ones.
    pub(super) fn compact_shadow(
        &mut self,
        number: usize,
        retention: &Retention,
        urgency: Urgency,
    ) {
        let host = &mut self.hosts[number];
        let merged = host.shadow.compact(retention, urgency);
        let ShadowTables { tables: Some(real), generations, .. } = &host.shadow else { return };
        let Some((model, at)) = generations.last_key_value() else { return };
        let both = merged.and_then(|()| Ok((all(&host.tables, *model)?, all(&**real, *at)?)));
        match both {
            Ok((mut model, mut real)) => {
                model.retain(|(key, _)| !host.shadow.is_dead(key));
                real.retain(|(key, _)| !host.shadow.is_dead(key));
                if model != real {
                    let what = format!("tables of n{} hold other rows once merged", number + 1);
                    self.violated_for(Checker::Assertion, what);
                }
            }
            Err(error) => self.shadow_failed(number, &error),
        }
    }

    /// The model answered; the real tables must say the same.
    pub(super) fn compare_shadow(&mut self, number: usize, asked: &Fetch, model: &Fetched) {
        match self.hosts[number].shadow.answer(asked) {
            Ok(None) => {}
            Ok(Some(real)) if without_tombstones(&real) == without_tombstones(model) => {
                self.hit(Mark::RealTables)
            }
            Ok(Some(real)) => {
                let n = number + 1;
                let what = format!("tables of n{n} answer {asked:?} with {real:?}, not {model:?}");
                self.violated_for(Checker::Assertion, what);
            }
            Err(error) => self.shadow_failed(number, &error),
        }
    }

    fn shadow_failed(&mut self, number: usize, error: &TablesError) {
        let what = format!("real tables of n{} fail: {error}", number + 1);
        self.violated_for(Checker::Assertion, what);
    }
}
