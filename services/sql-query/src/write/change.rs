//! Runs UPDATE and DELETE.
//!
//! The statement first finds and locks all its rows and computes their new values, and only then
//! writes them. So it never meets its own changes. If triggers or stored functions may run, an
//! update of one table computes the values of each row just before it writes that row. If the
//! statement calls a stored function, that must see the rows written so far, as in MySQL. So a
//! statement on one table then writes each row as soon as it has found it.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use sql_types::{Error, Result, Value};

use super::editor::{Change, Editor, Image};
use super::ids::Ids;
use super::values::Place;
use super::{Assignment, BATCH_ROWS, OWN, StoredRow, TableWriter, safe_updates};
use crate::exec::memory::row_bytes;
use crate::exec::sorter::{Sorted, Sorter};
use crate::exec::{Cursor, Run};
use crate::expr::Slot;
use crate::layout::PRIMARY;
use crate::plan::{Node, Operator, Scan};
use crate::programs::{Timing, TriggerEvent, is_about_one_row};
use crate::session::Outcome;

const AMBIGUOUS: &str = "statement events whose join gives one row different values; set \
                         binlog_format=ROW on the source";

pub(crate) struct ChangePlan {
    /// Leaves the rows of the targets in their slots.
    pub node: Node,
    pub targets: Vec<ChangeTarget>,
    pub deletes: bool,
    /// Whether the statement reads several tables, so that a row may be found more than once.
    pub joins: bool,
    pub ignore: bool,
}

pub(crate) struct ChangeTarget {
    pub writer: TableWriter,
    /// The slot of the table's first column. The slot after its last has the row's key.
    pub first: Slot,
    pub assignments: Vec<Assignment>,
}

impl ChangePlan {
    pub async fn execute(&self, run: &mut Run<'_>) -> Result<Outcome> {
        if run.settings.safe_updates {
            safe_updates::check(self)?;
        }
        let (matched, changed) = match &self.targets[..] {
            [target] if self.interleaves(target) => Box::pin(self.interleave(target, run)).await?,
            _ => self.find_and_write(run).await?,
        };
        if self.deletes {
            return Ok(Outcome { affected_rows: changed, ..Outcome::default() });
        }
        let warnings = run.cx.warning_count();
        Ok(Outcome {
            affected_rows: if run.settings.found_rows { matched } else { changed },
            info: format!("Rows matched: {matched}  Changed: {changed}  Warnings: {warnings}"),
            ..Outcome::default()
        })
    }

    /// Returns how many rows were found, and how many were changed.
    async fn find_and_write(&self, run: &mut Run<'_>) -> Result<(u64, u64)> {
        let mut found: Vec<_> =
            self.targets.iter().map(|_| Sorter::new(&run.memory, None)).collect();
        let matched = match self.find(&mut found, run).await {
            // A handler in a function or a trigger goes on with the rows before this one.
            Err(it) if run.settings.enclosing.is_some() && !self.joins && is_about_one_row(&it) => {
                Err(it)
            }
            matched => Ok(matched?),
        };
        let found = found.into_iter().map(Sorter::finish).collect::<Result<Vec<Sorted>>>()?;
        let mut changed = 0;
        for (at, (target, mut rows)) in self.targets.iter().zip(found).enumerate() {
            let mut pass = Pass::new(self, target, at > 0);
            loop {
                let batch = rows.next_batch(if pass.reloads { 1 } else { BATCH_ROWS })?;
                if batch.is_empty() {
                    break;
                }
                changed += pass.write(batch, run).await?;
            }
            pass.finish(run).await?;
        }
        Ok((matched?, changed))
    }

    /// MySQL too finds all rows first if the statement assigns a column of the index that it reads.
    fn interleaves(&self, target: &ChangeTarget) -> bool {
        let is_assigned = |column| target.assignments.iter().any(|it| it.column == column);
        let keeps_keys = |scan: &Scan| {
            let indexes = scan.probes.iter().map(|probe| probe.index).chain([PRIMARY]);
            !indexes.flat_map(|at| &scan.layout.indexes[at].parts).any(|it| is_assigned(it.column))
        };
        target.writer.calls_functions
            && !self.joins
            && only_scan(&self.node).is_some_and(keeps_keys)
    }

    /// Like `find_and_write`, but writes each row before it looks for the next.
    async fn interleave(&self, target: &ChangeTarget, run: &mut Run<'_>) -> Result<(u64, u64)> {
        let (mut cursor, mut pass) = (Cursor::new(&self.node), Pass::new(self, target, false));
        // A trigger or a generated column may move a row to where the scan has yet to come.
        let (mut written, mut reservation) = (HashSet::<Bytes>::new(), run.memory.reserve());
        let (mut matched, mut changed) = (0, 0);
        let last = target.first + target.writer.own().table().columns.len();
        while cursor.next(run).await? {
            if matches!(&run.slots[last], Value::Binary(key) if written.contains(&key[..])) {
                continue;
            }
            matched += 1;
            let row = run.slots[target.first..=last].to_vec();
            changed += pass.write(vec![row], run).await?;
            if let Some(key) = pass.last_key.take() {
                reservation.require(row_bytes(&key, &[]), "the keys of the changed rows")?;
                written.insert(Bytes::copy_from_slice(&key));
            }
        }
        pass.finish(run).await.map(|()| (matched, changed))
    }

    fn runs_programs(&self, target: &ChangeTarget) -> bool {
        let event = if self.deletes { TriggerEvent::Delete } else { TriggerEvent::Update };
        target.writer.runs_programs(event)
    }

    /// Returns whether the assignments are evaluated as the rows are written.
    fn assigns_late(&self, target: &ChangeTarget) -> bool {
        !self.joins && self.runs_programs(target)
    }

    /// Collects the rows of each target, and returns their number. Each row is its old values, its
    /// key, and the values of the assignments.
    async fn find(&self, found: &mut [Sorter], run: &mut Run<'_>) -> Result<u64> {
        let mut found: Vec<_> = found.iter_mut().map(|rows| (rows, HashMap::new())).collect();
        let (mut cursor, mut reservation, mut matched) =
            (Cursor::new(&self.node), run.memory.reserve(), 0);
        while cursor.next(run).await? {
            for (target, (rows, seen)) in self.targets.iter().zip(&mut found) {
                let (own, first) = (target.writer.own(), target.first);
                let mut row = run.slots[first..=first + own.table().columns.len()].to_vec();
                // An outer join may have found no row of this table.
                let Some(Value::Binary(key)) = row.last() else { continue };
                let (key, compares) =
                    (key.clone(), self.joins && run.settings.refuses_ambiguous_updates);
                let earlier: Option<&Vec<Value>> = seen.get(&key);
                if earlier.is_some() && !compares {
                    continue;
                }
                matched += u64::from(earlier.is_none());
                let mut assigned = Vec::new();
                if !self.deletes && !self.assigns_late(target) {
                    let place = Place { number: matched, refuses_null: false };
                    let new = own.assign(&target.assignments, first, place, run).await?;
                    run.fill(first, row.iter().cloned());
                    assigned
                        .extend(target.assignments.iter().map(|given| new[given.column].clone()));
                }
                if let Some(earlier) = earlier {
                    if *earlier == assigned {
                        continue;
                    }
                    return Err(Error::unsupported(AMBIGUOUS));
                }
                if self.joins {
                    let kept = if compares { assigned.clone() } else { Vec::new() };
                    reservation.require(row_bytes(&key, &kept), "the keys of the changed rows")?;
                    seen.insert(Bytes::copy_from_slice(&key), kept);
                }
                row.extend(assigned);
                rows.push(Bytes::new(), row)?;
            }
        }
        Ok(matched)
    }
}

/// Returns the scan of a plan that reads one table, and passes each row on as it comes.
fn only_scan(node: &Node) -> Option<&Scan> {
    match &node.operator {
        Operator::Scan(scan) => Some(scan),
        Operator::Filter { input, .. }
        | Operator::Guard { input, .. }
        | Operator::Project { input, .. }
        | Operator::Limit { input, .. } => only_scan(input),
        _ => None,
    }
}

/// Writes the rows of one target.
struct Pass<'p> {
    plan: &'p ChangePlan,
    target: &'p ChangeTarget,
    editor: Editor<'p>,
    ids: Option<Ids>,
    /// Whether a row may have changed since it was found, by a cascade or through another target.
    reloads: bool,
    number: u64,
    /// The key that the last updated row has now.
    last_key: Option<Bytes>,
}

impl<'p> Pass<'p> {
    fn new(plan: &'p ChangePlan, target: &'p ChangeTarget, follows_another: bool) -> Pass<'p> {
        let mut children = target.writer.targets.iter().flat_map(|it| &it.children);
        let cascades_back = children.any(|child| child.target == OWN);
        Pass {
            plan,
            target,
            editor: Editor::new(&target.writer),
            ids: Ids::new(target.writer.own().table()),
            reloads: follows_another || cascades_back || plan.runs_programs(target),
            number: 0,
            last_key: None,
        }
    }

    async fn finish(&mut self, run: &mut Run<'_>) -> Result<()> {
        match &mut self.ids {
            Some(ids) => ids.flush(run).await,
            None => Ok(()),
        }
    }

    /// Returns how many rows it changed.
    async fn write(&mut self, batch: Vec<Vec<Value>>, run: &mut Run<'_>) -> Result<u64> {
        self.editor.clear();
        let (mut images, mut failure) = (Vec::new(), Ok(()));
        for row in batch {
            match self.images(row, run).await {
                Ok(pair) => images.extend(pair),
                Err(error) => {
                    failure = Err(error);
                    break;
                }
            }
        }
        let changes = images.iter().map(|(old, new)| Change { old: Some(old), new: new.as_ref() });
        let changes: Vec<Change> = changes.collect();
        self.editor.prepare(OWN, &changes, run).await?;
        let mut changed = 0;
        for change in changes {
            if !self.editor.commit_row(change, self.plan.ignore, run).await? {
                continue;
            }
            if self.target.writer.has_triggers() {
                Box::pin(self.editor.fire(Timing::After, change, run)).await?;
            }
            changed += 1;
            self.last_key = change.new.map(|new| new.row.key.clone());
            if let (Some(ids), Some(old), Some(new)) = (&mut self.ids, change.old, change.new)
                && old.row.values[ids.column] != new.row.values[ids.column]
            {
                ids.note(&new.row.values, run);
            }
        }
        failure.map(|()| changed)
    }

    /// Returns a row before and after, unless it stays as it is.
    async fn images(
        &mut self,
        mut row: Vec<Value>,
        run: &mut Run<'_>,
    ) -> Result<Option<(Image, Option<Image>)>> {
        let (own, assignments) = (self.target.writer.own(), &self.target.assignments);
        let assigned = row.split_off(own.table().columns.len() + 1);
        let Some(Value::Binary(key)) = row.pop() else {
            return Err(Error::internal("a row to change has no key"));
        };
        self.number += 1;
        let old = match self.reloads {
            true => self.editor.load(OWN, &key, run).await?,
            false => Some(Image::new(own, StoredRow { key: key.clone(), values: row }, run)?),
        };
        let Some(old) = old else { return Ok(None) };
        if self.plan.deletes {
            self.editor.before_delete(&old, run).await?;
            return Ok(Some((old, None)));
        }
        let mut new = old.row.values.clone();
        assignments.iter().zip(assigned).for_each(|(given, value)| new[given.column] = value);
        let place = Place { number: self.number, refuses_null: false };
        if self.plan.assigns_late(self.target) {
            run.fill(self.target.first, new);
            new = Box::pin(own.assign(assignments, self.target.first, place, run)).await?;
        }
        let new =
            self.editor.complete_update((&old, new), assignments, (place, self.plan.ignore), run);
        let Some(new) = new.await?.flatten() else { return Ok(None) };
        let passes = self.target.writer.passes_views(&new, self.plan.ignore, run).await?;
        passes.then(|| Ok((old, Some(Image::of_values(own, new, &key, run)?)))).transpose()
    }
}
