//! What binding a statement produces beside its plan.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

use sql_types::Type;

use super::effects::Effects;
use super::lifting::Literals;
use super::privileges::NamedInView;
use crate::ir::partition::Partitioner;
use crate::ir::{Lock, Slot, ViewCheck};
use crate::plan::Slots;
use crate::schema::{Table, TableId};

/// What all binders of one statement share. Each view has a binder of its own.
#[derive(Default)]
pub(crate) struct Bindings {
    pub slots: Slots,
    pub parameters: Vec<Type>,
    pub literals: Literals,
    pub usage: Usage,
    /// Whether the statement is an INSERT, a REPLACE, an UPDATE or a DELETE.
    pub writes: bool,
    pub effects: Effects,
    /// The lock on tables that have no locking clause.
    pub default_lock: Option<Lock>,
    /// Each use of a stored table so far, in order.
    pub uses: Vec<TableId>,
    /// Whether a derived table, a view or a subquery reads a table that the statement changes.
    pub(super) reads_target: bool,
    /// Whether such a derived table or view is materialized.
    pub(super) copies_targets: bool,
    /// Every slot that a name has resolved to, in order.
    pub resolved: Vec<Slot>,
    pub in_views: Vec<NamedInView>,
    /// For each table of a view that has a CHECK OPTION: the check, and whether the view has joins.
    pub view_checks: Vec<(ViewCheck, bool)>,
    /// The first slots of the tables that are named with PARTITION, each with its partitions.
    pub partitions: Vec<(Slot, Arc<Partitioner>)>,
    pub(super) query_count: usize,
    pub(super) query_depth: usize,
}

/// What a statement uses. Its plan keeps this.
#[derive(Default)]
pub(crate) struct Usage {
    /// The stored tables, each with whether it is written.
    pub tables: Vec<(Arc<Table>, bool)>,
    /// Those of them that the statement or one of its views names, unlike those of foreign keys.
    pub named: BTreeMap<TableId, bool>,

    pub has_triggers: bool,
    /// Whether FOR UPDATE applies to a table that is not temporary.
    pub locks_for_update: bool,
}

impl Bindings {
    pub fn new(parameters: Vec<Type>, assigns: bool) -> Bindings {
        Bindings { parameters, effects: Effects::new(assigns), ..Bindings::default() }
    }

    /// Returns whether an UPDATE or a DELETE must be bound again, and prepares for that.
    ///
    /// A statement that writes while it still evaluates expressions must not meet its own changes
    /// in a derived table. So that has to be a copy, as it always is in MySQL.
    pub fn restart_for_copies(&mut self, may_write_early: bool) -> bool {
        let restarts = self.reads_target && may_write_early;
        if restarts {
            let mut fresh = Bindings::new(take(&mut self.parameters), self.effects.assigns);
            fresh.effects.log = self.effects.log.take().map(|_| Vec::new());
            fresh.literals = take(&mut self.literals).restarted();
            fresh.slots.known = take(&mut self.slots.known);
            *self = Bindings {
                default_lock: self.default_lock,
                copies_targets: true,
                writes: true,
                ..fresh
            };
        }
        restarts
    }

    pub fn add_table(&mut self, table: &Arc<Table>, written: bool) {
        self.uses.push(table.id);
        match self.usage.tables.iter_mut().find(|(known, _)| known.id == table.id) {
            Some((_, known)) => *known |= written,
            None => self.usage.tables.push((table.clone(), written)),
        }
    }
}
