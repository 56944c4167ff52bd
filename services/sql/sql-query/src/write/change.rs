//! Runs UPDATE and DELETE.
//!
//! The statement first finds and locks all its rows and computes their new values, and only then
//! writes them. So it never meets its own changes. If triggers or stored functions may run, an
//! update of one table computes the values of each row just before it writes that row. Where the
//! result depends on it, a statement *interleaves* as in MySQL: it writes each row of the first
//! table that it reads as soon as it has found it, and those of the other tables at its end. The
//! binder's `write_order` decides that.

use std::collections::HashMap;

use bytes::Bytes;
use sql_types::{Error, Result, Value};

use super::editor::{Change, Editor, Image};
use super::guessed_locks::{self, Action};
use super::ids::Ids;
use super::values::Place;
use super::{Assignment, BATCH_ROWS, OWN, StoredRow, TableWriter, safe_updates};
use crate::exec::memory::row_bytes;
use crate::exec::sorter::{Sorted, Sorter};
use crate::exec::{Cursor, Interleaved, Run};
use crate::ir::{Node, Operator, Scan, Slot};
use crate::layout::PRIMARY;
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
    pub has_limit: bool,
    pub ignore: bool,
}

pub(crate) struct ChangeTarget {
    pub writer: TableWriter,
    /// The slot of the table's first column. The slot after its last has the row's key.
    pub first: Slot,
    pub assignments: Vec<Assignment>,
    /// Whether the statement interleaves if its plan allows that.
    pub may_interleave: bool,
    /// Whether its rows are otherwise written as MySQL writes the later tables of a join. Each
    /// assignment then sees the row's old values, and rows are deleted in the order of their keys.
    pub is_buffered: bool,
    /// Whether its cascades may change a table of the FROM clause.
    pub cascades_to_join: bool,
}

impl ChangeTarget {
    pub fn new(writer: TableWriter, first: Slot, assignments: Vec<Assignment>) -> ChangeTarget {
        let (may_interleave, is_buffered, cascades_to_join) = (false, false, false);
        ChangeTarget { writer, first, assignments, may_interleave, is_buffered, cascades_to_join }
    }

    /// Returns the values of the assignments for the row in the slots, and leaves that unchanged.
    async fn assigned(
        &self,
        (early, place): (Option<&Pass<'_>>, Place),
        run: &mut Run<'_>,
    ) -> Result<Vec<Value>> {
        let (own, first) = (self.writer.own(), self.first);
        let is_early = early.is_some_and(|pass| pass.target.first == first);
        let hidden = early.filter(|_| !is_early).and_then(|pass| pass.show_written(run));
        let old = run.slots[first..first + own.table().columns.len()].to_vec();
        let at_once = if self.is_buffered && !is_early { 1 } else { usize::MAX };
        let mut assigned = Vec::with_capacity(self.assignments.len());
        for assignments in self.assignments.chunks(at_once) {
            let new = own.assign(assignments, first, place, run).await?;
            assigned.extend(assignments.iter().map(|given| new[given.column].clone()));
            run.fill(first, old.iter().cloned());
        }
        if let Some((first, values)) = hidden {
            run.fill(first, values);
        }
        Ok(assigned)
    }
}

impl ChangePlan {
    pub async fn execute(&self, run: &mut Run<'_>) -> Result<Outcome> {
        if run.settings.safe_updates {
            safe_updates::check(self)?;
        }
        if self.deletes {
            run.deletes_from = self.targets.iter().map(|it| it.first).collect();
        }
        // In autocommit, the locks of index entries usually travel with the commit.
        if !run.settings.is_autocommit {
            self.take_guessed_locks(run).await?;
        }
        let (matched, changed) = self.find_and_write(run).await?;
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

    /// Returns whether it may write a row before it has evaluated all its expressions.
    pub fn may_write_early(&self) -> bool {
        let assigns_late = |it| !self.deletes && self.assigns_late(it);
        self.targets.iter().any(|it| it.may_interleave || assigns_late(it))
    }

    /// Saves a request if the statement changes one row by its primary key, and does nothing else.
    async fn take_guessed_locks(&self, run: &mut Run<'_>) -> Result<()> {
        let ([target], Operator::Scan(scan)) = (&self.targets[..], &self.node.operator) else {
            return Ok(());
        };
        let own = target.writer.own();
        let action =
            if self.deletes { Action::Delete } else { Action::Update(&target.assignments) };
        let is_plain = !self.joins
            && !self.has_limit
            && !self.runs_programs(target)
            && target.writer.view_checks.is_empty();
        if is_plain && scan.finds_one_row() && action.is_worth_guessing(own) {
            Box::pin(guessed_locks::take(own, scan, action, run)).await?;
        }
        Ok(())
    }

    /// Returns how many rows were found, and how many were changed.
    async fn find_and_write(&self, run: &mut Run<'_>) -> Result<(u64, u64)> {
        let mut found: Vec<_> =
            self.targets.iter().map(|_| Sorter::new(&run.memory, None)).collect();
        let mut early = self.interleaved_target().map(|it| Box::new(Pass::new(self, it, false)));
        run.interleaved = early.as_ref().map(|pass| Interleaved {
            first: pass.target.first,
            cascades_to_join: pass.target.cascades_to_join,
        });
        run.set_only_reads(early.is_none());
        let matched = match self.find(&mut found, early.as_deref_mut(), run).await {
            // A handler in a function or a trigger goes on with the rows before this one.
            Err(it) if run.settings.enclosing.is_some() && !self.joins && is_about_one_row(&it) => {
                Err(it)
            }
            matched => Ok(matched?),
        };
        run.set_only_reads(false);
        let found = found.into_iter().map(Sorter::finish).collect::<Result<Vec<Sorted>>>()?;
        let mut changed = 0;
        if let Some(pass) = &mut early {
            changed += pass.finish(run).await?;
        }
        for (at, (target, mut rows)) in self.targets.iter().zip(found).enumerate() {
            let mut pass = Pass::new(self, target, at > 0 || early.is_some());
            loop {
                let batch = rows.next_batch(if pass.reloads { 1 } else { BATCH_ROWS })?;
                if batch.is_empty() || pass.has_ended {
                    break;
                }
                pass.write(batch, run).await?;
            }
            changed += pass.finish(run).await?;
        }
        Ok((matched?, changed))
    }

    /// MySQL too finds all rows first if the statement assigns a column of the index that it reads.
    fn interleaved_target(&self) -> Option<&ChangeTarget> {
        let scan = first_scan(&self.node)?;
        let target = self.targets.iter().find(|it| it.may_interleave && it.first == scan.first)?;
        let is_assigned = |column| target.assignments.iter().any(|it| it.column == column);
        let indexes = scan.probes.iter().map(|probe| probe.index).chain([PRIMARY]);
        let mut parts = indexes.flat_map(|at| &scan.layout.indexes[at].parts);
        (!parts.any(|part| is_assigned(part.column))).then_some(target)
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
    /// key, and the values of the assignments. The rows of `early` are written instead.
    async fn find(
        &self,
        found: &mut [Sorter],
        mut early: Option<&mut Pass<'_>>,
        run: &mut Run<'_>,
    ) -> Result<u64> {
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
                    assigned = target.assigned((early.as_deref(), place), run).await?;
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
                let Some(pass) = early.as_deref_mut().filter(|it| it.target.first == first) else {
                    let is_sorted = self.deletes && target.is_buffered;
                    rows.push(if is_sorted { key } else { Bytes::new() }, row)?;
                    continue;
                };
                Box::pin(pass.write(vec![row], run)).await?;
                // A trigger or a generated column may move a row to where the scan has yet to come.
                if let Some(key) = pass.last_key.take().filter(|it| !seen.contains_key(it)) {
                    reservation.require(row_bytes(&key, &[]), "the keys of the changed rows")?;
                    seen.insert(Bytes::copy_from_slice(&key), Vec::new());
                }
            }
        }
        Ok(matched)
    }
}

/// Returns the scan with which a plan begins, if each of its rows is passed on as it comes.
fn first_scan(node: &Node) -> Option<&Scan> {
    match &node.operator {
        Operator::Scan(scan) => Some(scan),
        Operator::Join { left, right, .. } if left.is_initializer() => first_scan(right),
        Operator::Filter { input, .. }
        | Operator::Guard { input, .. }
        | Operator::Project { input, .. }
        | Operator::Limit { input, .. }
        | Operator::Join { left: input, batch: None, .. } => first_scan(input),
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
    changed: u64,
    /// The key that the last updated row has now.
    last_key: Option<Bytes>,
    /// The old key and the new values of the last updated row.
    last_row: Option<(Bytes, Vec<Value>)>,
    /// As in MySQL, a sorted DELETE with a LIMIT ends at a row that its own cascade has deleted.
    has_ended: bool,
}

impl<'p> Pass<'p> {
    fn new(plan: &'p ChangePlan, target: &'p ChangeTarget, follows_another: bool) -> Pass<'p> {
        let mut editor = Editor::new(&target.writer);
        editor.stamps_late = plan.joins;
        Pass {
            plan,
            target,
            editor,
            ids: Ids::new(target.writer.table()),
            reloads: follows_another || target.writer.cascades_back() || plan.runs_programs(target),
            number: 0,
            changed: 0,
            last_key: None,
            last_row: None,
            has_ended: false,
        }
    }

    /// If it has updated its row in the slots, puts the new values there and returns the old ones.
    fn show_written(&self, run: &mut Run<'_>) -> Option<(Slot, Vec<Value>)> {
        let (first, (key, new)) = (self.target.first, self.last_row.as_ref()?);
        if run.slots[first + new.len()].as_bytes().is_none_or(|it| it[..] != key[..]) {
            return None;
        }
        let old = run.slots[first..first + new.len()].to_vec();
        run.fill(first, new.iter().cloned());
        Some((first, old))
    }

    /// Returns how many rows it has changed.
    async fn finish(&mut self, run: &mut Run<'_>) -> Result<u64> {
        if let Some(ids) = &mut self.ids {
            ids.flush(run).await?;
        }
        Ok(self.changed)
    }

    async fn write(&mut self, batch: Vec<Vec<Value>>, run: &mut Run<'_>) -> Result<()> {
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
        for change in changes {
            if !self.editor.commit_row(change, self.plan.ignore, run).await? {
                continue;
            }
            if self.target.writer.has_triggers() {
                Box::pin(self.editor.fire(Timing::After, change, run)).await?;
            }
            self.changed += 1;
            self.last_key = change.new.map(|new| new.row.key.clone());
            if let (Some(ids), Some(old), Some(new)) = (&mut self.ids, change.old, change.new)
                && old.row.values[ids.column] != new.row.values[ids.column]
            {
                ids.note(&new.row.values, run);
            }
        }
        self.last_row = images.pop().and_then(|(old, new)| Some((old.row.key, new?.row.values)));
        failure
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
        let Some(old) = old else {
            self.has_ended =
                self.plan.deletes && self.plan.has_limit && self.target.writer.cascades_back();
            return Ok(None);
        };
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
