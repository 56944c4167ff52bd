//! Decides when an UPDATE or a DELETE writes the rows of each of its tables.
//!
//! MySQL writes a row of the first table of its plan as soon as it has found it. It writes the
//! other tables at its end, in the order of the FROM clause. Here that is done only where it can
//! change the result, because finding all rows first lets many of them share one request.

use sql_types::{Error, Result};

use super::joined_update::{Updated, assignments_interfere, assigns_condition};
use crate::ir::{Expr, Joined, Member, Slot, SourceKind, rejects_null};
use crate::plan::Slots;
use crate::programs::TriggerEvent;
use crate::schema::{ReferentialAction, TableId};
use crate::write::ChangeTarget;

/// What is known about the statement before it is planned.
pub(super) struct Facts<'a> {
    pub deletes: bool,
    pub has_limit: bool,
    pub ignores: bool,
    pub calls_functions: bool,
    pub reads_variables: bool,
    /// Each use of a stored table in its FROM clause.
    pub joined: &'a [TableId],
    /// They tell which columns its expressions read.
    pub slots: &'a Slots,
}

impl Facts<'_> {
    /// A parent that another target restricts is deleted after all rows have been found, but MySQL
    /// may try it at once. This refuses the statements whose result could show the difference.
    pub fn check(&self, targets: &[ChangeTarget], from: &Joined) -> Result<()> {
        let is_early = |it: &ChangeTarget| restricts(it, targets) && may_lead(from, it.first);
        if self.deletes && (self.calls_functions || self.ignores) && targets.iter().any(is_early) {
            return Err(Error::unsupported(
                "IGNORE or a stored function in a DELETE from a parent and a child that restricts \
                 it; use two statements",
            ));
        }
        Ok(())
    }

    /// Puts the targets in the order of their writes, and says how each is written.
    pub fn arrange(&self, targets: &mut [ChangeTarget], from: &mut Joined) {
        let stored = from.sources().into_iter().filter_map(|source| match &source.kind {
            SourceKind::Stored(table) => Some(table.layout.table.id),
            _ => None,
        });
        let stored = Vec::from_iter(stored);
        let is_repeated =
            |it: &ChangeTarget| stored.iter().filter(|id| **id == it.writer.table().id).count() > 1;
        let has_several = targets.len() > 1;
        let is_observed = self.is_observed(targets, from);
        // A DELETE that lists a child before its parent succeeds, whichever table is read first.
        let keeps_list = self.deletes && targets.iter().any(|it| restricts(it, targets));
        let waits = self.deletes && targets.iter().any(is_repeated);
        if is_observed && !keeps_list {
            targets.sort_by_key(|it| it.first);
        }
        let protected = Vec::from_iter(targets.iter().map(|it| restricts(it, targets)));
        for (target, is_protected) in targets.iter_mut().zip(protected) {
            let is_late = waits || is_repeated(target) || !may_lead(from, target.first);
            let must_wait = match self.deletes {
                true => is_protected,
                false => has_several && assigns_condition(from, updated(target)),
            };
            let is_needed = is_observed || self.meets_own_cascades(target, from);
            target.may_interleave = is_needed && !is_late && !must_wait;
            target.is_buffered = from.sources().len() > 1
                && (is_late
                    || is_observed && (self.deletes || has_several || self.calls_functions));
            target.cascades_to_join = self.cascades_to_join(target);
        }
    }

    /// Whether a program, an assignment or a cascade can tell when the rows are written.
    fn is_observed(&self, targets: &[ChangeTarget], from: &Joined) -> bool {
        let event = if self.deletes { TriggerEvent::Delete } else { TriggerEvent::Update };
        let fires = targets.iter().any(|it| it.writer.fires(event));
        let sources = from.sources();
        let leaders = sources.iter().filter(|it| may_lead(from, it.slots.start));
        // Where the order is open, the result does not depend on the estimates of the planner.
        let is_fixed = targets.len() > 1 && leaders.count() == 1;
        let affect_each_other = || match self.deletes {
            true => targets.iter().any(|it| self.cascades_to_join(it) || restricts(it, targets)),
            false => assignments_interfere(&Vec::from_iter(targets.iter().map(updated))),
        };
        self.calls_functions
            || fires && (self.reads_variables || sources.len() > 1)
            || is_fixed && affect_each_other()
    }

    fn cascades_to_join(&self, ChangeTarget { writer, .. }: &ChangeTarget) -> bool {
        let mut others = writer.tables().skip(1);
        writer.cascades_back()
            || others.any(|(it, written)| written && self.joined.contains(&it.id))
    }

    /// Whether the cascades of a DELETE decide which further rows of their own table it deletes.
    fn meets_own_cascades(&self, target: &ChangeTarget, from: &mut Joined) -> bool {
        let (table, mut meets) = (target.writer.table(), false);
        for key in target.writer.keys_to_itself().filter(|_| self.deletes) {
            meets |= self.has_limit && key.on_delete == ReferentialAction::Cascade;
            for column in key.columns.iter().map(|&id| table.position(id)) {
                let slot = target.first + column;
                if key.on_delete == ReferentialAction::SetNull && self.slots.is_used(slot) {
                    meets = true;
                    avoid_null_entries(from, target.first, column);
                }
            }
        }
        meets
    }
}

fn updated(target: &ChangeTarget) -> Updated<'_> {
    (target.writer.table(), target.first, &target.assignments)
}

/// Whether some plan reads the table with this slot first.
fn may_lead(from: &Joined, slot: Slot) -> bool {
    let candidates = if from.straight { 1 } else { from.members.len() };
    from.members.iter().take(candidates).any(|member| match member {
        Member::Source(_) => member.owns(slot),
        Member::Outer { .. } => {
            member.owns(slot) && from.conditions.iter().any(|it| member.is_required_by(it))
        }
    })
}

/// Whether the rows of another target keep those of `parent` from being deleted.
fn restricts(parent: &ChangeTarget, targets: &[ChangeTarget]) -> bool {
    let others = targets.iter().filter(|it| it.first != parent.first);
    others.flat_map(|it| &it.writer.table().foreign_keys).any(|key| {
        key.parent == parent.writer.table().name
            && matches!(key.on_delete, ReferentialAction::NoAction | ReferentialAction::Restrict)
    })
}

/// A scan reads ahead, so it would miss the entries that a cascade adds by setting a column to
/// NULL. If such rows may match, the table is not read through an index on that column.
fn avoid_null_entries(from: &mut Joined, first: Slot, column: usize) {
    let is_it = |expr: &Expr| expr.as_slot() == Some(first + column);
    if from.conditions.iter().any(|it| rejects_null(it, &is_it)) {
        return;
    }
    for source in from.sources_mut().into_iter().filter(|it| it.slots.start == first) {
        let SourceKind::Stored(table) = &mut source.kind else { continue };
        for (index, usable) in table.layout.indexes.iter().zip(&mut table.usable) {
            *usable &= index.parts.iter().all(|part| part.column != column);
        }
    }
}
