//! The binder resolves the names of a parsed statement and gives its expressions types.
//!
//! It allocates slots for each table reference, and notes which slots are read. Subqueries are
//! planned as soon as they are bound. Simple derived tables and views are merged into the query
//! that uses them, so that its conditions can use their indexes.

mod aggregate;
pub(crate) mod assignment;
mod branches;
mod call;
mod call_log;
mod charsets;
mod coercion;
mod compare;
mod convertible;
mod cte;
mod date_coercion;
mod expression;
mod folding;
mod forms;
mod from;
mod grouping;
mod json_table;
mod late;
mod literal;
mod operands;
pub(crate) mod partition;
pub(crate) mod privileges;
mod programs;
mod query;
pub(crate) mod row;
pub(crate) mod scope;
mod search;
pub(crate) mod select;
pub(crate) mod table;
mod variables;
mod view;
mod wide;
mod window;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use sql_types::{Collation, Context, Error, Result, Type};

use crate::ir::partition::Partitioner;
use crate::ir::{Alternatives, Block, CacheId, Expr, Lock, Slot, Subquery, ViewCheck};
use crate::plan::{Slots, plan_block};
use crate::schema::{Table, TableId, TableName};
use crate::session::Session;
use crate::stack::with_stack;
use crate::syntax::rewrite::Edits;
use crate::syntax::{Call, too_deep, tree};
use cte::Ctes;
use privileges::NamedInView;
use privileges::Privileges;
use scope::{Clause, Scope, Scopes};
use table::Targets;

pub(crate) use assignment::{bulk_rows, copied_form};
pub use call_log::BoundCall;
pub(crate) use literal::parameter_type;
pub use programs::native_name;
pub(crate) use programs::{result_type, returned_form};
pub(crate) use query::different_widths;
pub(crate) use variables::sent_type;
pub use view::{expand_stored_view, expand_view, restate_view};

/// Limits on what views and common table expressions can expand to.
const QUERY_DEPTH_MAX: usize = 63;
const QUERIES_MAX: usize = 20_000;
const SLOTS_MAX: usize = 1 << 20;
const QUERY_WORK: usize = 2000;

/// What all binders of one statement share. Each view has a binder of its own.
#[derive(Default)]
pub(crate) struct Bindings {
    pub slots: Slots,
    pub parameters: Vec<Type>,
    pub usage: Usage,
    /// Whether the statement is an INSERT, a REPLACE, an UPDATE or a DELETE.
    pub writes: bool,
    /// Whether the plan depends on the values or types of variables.
    pub reads_variables: bool,
    /// All calls so far, if they are wanted.
    pub seen: Option<Vec<BoundCall>>,
    /// Whether user variables may change while the statement runs.
    pub assigns: bool,
    /// The lock on tables that have no locking clause.
    pub default_lock: Option<Lock>,
    /// Each use of a stored table so far, in order.
    pub uses: Vec<TableId>,
    /// Whether a derived table, a view or a subquery reads a table that the statement changes.
    reads_target: bool,
    /// Whether such a derived table or view is materialized.
    copies_targets: bool,
    /// The types of the user variables that the statement has assigned so far.
    assigned: HashMap<String, Type>,
    /// Every slot that a name has resolved to, in order.
    pub resolved: Vec<Slot>,
    pub in_views: Vec<NamedInView>,
    /// For each table of a view that has a CHECK OPTION: the check, and whether the view has joins.
    pub view_checks: Vec<(ViewCheck, bool)>,
    /// The first slots of the tables that are named with PARTITION, each with its partitions.
    pub partitions: Vec<(Slot, Arc<Partitioner>)>,
    /// How many volatile expressions and queries there are so far.
    volatile_count: usize,
    /// How many of them are calls of stored functions.
    volatile_stored_count: usize,
    /// How many calls of stored functions there are so far, deterministic or not.
    stored_count: usize,
    query_count: usize,
    query_depth: usize,
}

/// What a statement uses. Its plan keeps this.
#[derive(Default)]
pub(crate) struct Usage {
    /// The stored tables, each with whether it is written.
    pub tables: Vec<(Arc<Table>, bool)>,
    /// Those of them that the statement or one of its views names, unlike those of foreign keys.
    pub named: BTreeMap<TableId, bool>,
    pub calls_functions: bool,
    pub has_triggers: bool,
    /// The calls in the statement and its views whose results the rows alone do not decide.
    pub calls: BTreeSet<Call>,
    /// Whether FOR UPDATE applies to a table that is not temporary.
    pub locks_for_update: bool,
}

impl Bindings {
    pub fn new(parameters: Vec<Type>, assigns: bool) -> Bindings {
        Bindings { parameters, assigns, ..Bindings::default() }
    }

    /// Returns whether an UPDATE or a DELETE must be bound again, and prepares for that.
    ///
    /// A statement that writes while it still evaluates expressions must not meet its own changes
    /// in a derived table. So that has to be a copy, as it always is in MySQL.
    pub fn restart_for_copies(&mut self, may_write_early: bool) -> bool {
        let restarts = self.reads_target && may_write_early;
        if restarts {
            let (seen, default_lock) = (self.seen.take().map(|_| Vec::new()), self.default_lock);
            let fresh = Bindings::new(std::mem::take(&mut self.parameters), self.assigns);
            let known = std::mem::take(&mut self.slots.known);
            *self = Bindings { seen, default_lock, copies_targets: true, writes: true, ..fresh };
            self.slots.known = known;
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

/// Binds one text: a statement, a view, or an expression of a table's definition.
pub(crate) struct Binder<'a> {
    pub cx: &'a Context,
    pub bindings: &'a mut Bindings,
    pub origin: Origin,
    pub privileges: Privileges<'a>,
    pub scopes: Scopes<'a>,
    pub ctes: Ctes<'a>,
    pub targets: Targets,
    /// While a view is expanded: the changes of its text.
    edits: Option<Edits>,
}

/// What the meaning of a text depends on.
#[derive(Default)]
pub(crate) struct Origin {
    database: Option<String>,
    /// The collation of literals: that of the connection, or of the view.
    collation: Collation,
    in_view: bool,
    /// Whether the expression of a table's definition is being defined, rather than stored.
    is_new: bool,
    /// In the ORDER BY of an expanded view, a name that could be a column or an alias is the alias.
    prefers_aliases: bool,
}

impl Origin {
    pub fn table_name(&self, path: &[&str]) -> Result<TableName> {
        let (database, name) = match *path {
            [name] => (self.database.clone().ok_or_else(Error::no_database)?, name),
            [database, name] => (database.to_owned(), name),
            _ => return Err(Error::syntax(format_args!("'{}' names no table", path.join(".")))),
        };
        Ok(TableName { database, name: name.to_owned() })
    }
}

/// What a part of a statement depends on.
struct Dependencies {
    /// The slots that it reads and that belong to something else.
    outer: Vec<Slot>,
    volatile: bool,
    calls_function: bool,
    /// Whether it cannot be merged into the query that uses it. As in MySQL, that holds for what is
    /// volatile, except for stored functions. See also [`Bindings::restart_for_copies`].
    is_materialized: bool,
}

impl<'a> Binder<'a> {
    pub fn new(
        session: Option<&'a mut dyn Session>,
        cx: &'a Context,
        bindings: &'a mut Bindings,
    ) -> Binder<'a> {
        let database = session.as_ref().and_then(|session| session.database().map(String::from));
        if let Some(session) = &session {
            bindings.slots.switches = session.settings().optimizer;
        }
        let origin = Origin { database, collation: cx.collation, ..Origin::default() };
        let privileges = Privileges::new(session);
        let (scopes, ctes, targets, edits) = Default::default();
        Binder { cx, bindings, origin, privileges, scopes, ctes, targets, edits }
    }

    /// Binds an expression that belongs to no query.
    pub fn lone_expression(&mut self, expr: &'a tree::Expr) -> Result<Expr> {
        self.scopes.enter(Scope::new(Clause::Assignment));
        let bound = self.expression(expr)?;
        self.scopes.0.pop();
        Ok(bound)
    }

    /// Notes that the statement reads `expr`, which a name resolved to.
    fn note(&mut self, expr: &Expr) {
        expr.visit_slots(&mut |slot| {
            self.bindings.slots.mark_used(slot);
            self.bindings.resolved.push(slot);
        });
    }

    fn tracked<T>(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<(T, Dependencies)> {
        let first_own = self.bindings.slots.count();
        let (mark, volatile_count) = (self.bindings.resolved.len(), self.bindings.volatile_count);
        let built_in = |it: &Bindings| it.volatile_count - it.volatile_stored_count;
        let built_in_before = built_in(&*self.bindings);
        let (uses_before, stored_count) = (self.bindings.uses.len(), self.bindings.stored_count);
        let bound = bind(self)?;
        // An aggregate in a subquery may belong to an enclosing query.
        let is_outer = |slot: &Slot| *slot < first_own || self.scopes.has_aggregate(*slot);
        let mut outer: Vec<Slot> =
            self.bindings.resolved[mark..].iter().copied().filter(is_outer).collect();
        outer.sort_unstable();
        outer.dedup();
        let volatile = self.bindings.volatile_count > volatile_count;
        let uses = &self.bindings.uses[uses_before..];
        let reads_target = self.targets.is_any_of(uses);
        self.bindings.reads_target |= reads_target;
        let is_materialized = built_in(&*self.bindings) > built_in_before
            || reads_target && self.bindings.copies_targets;
        let calls_function = self.bindings.stored_count > stored_count;
        Ok((bound, Dependencies { outer, volatile, calls_function, is_materialized }))
    }

    /// Binds one level of a query, within the limits on size and depth.
    fn nested<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.bindings.query_depth > QUERY_DEPTH_MAX {
            return Err(Error::new(1473, "Too high level of nesting for select"));
        }
        self.bindings.query_count += 1;
        sql_types::work::spend(QUERY_WORK)?;
        if self.bindings.query_count > QUERIES_MAX {
            return Err(too_deep("queries, counting those of views", QUERIES_MAX));
        }
        if self.bindings.slots.count() > SLOTS_MAX {
            return Err(too_deep("columns in the tables that it reads", SLOTS_MAX));
        }
        self.bindings.query_depth += 1;
        let bound = with_stack(|| bind(self));
        self.bindings.query_depth -= 1;
        bound
    }

    fn plan_subquery(
        &mut self,
        block: Block,
        mut alternatives: Alternatives,
        dependencies: Dependencies,
    ) -> Arc<Subquery> {
        alternatives.is_memoized = self.may_rewrite(&dependencies)
            && !dependencies.outer.is_empty()
            && self.bindings.slots.switches.subquery_to_derived
            && !self.bindings.reads_variables;
        let Dependencies { outer, volatile, calls_function, .. } = dependencies;
        alternatives.runs_for_each_row = calls_function && !outer.is_empty();
        let rows = plan_block(block, !outer.is_empty(), &mut self.bindings.slots);
        Arc::new(Subquery { id: CacheId::new(), rows, outer, volatile, alternatives })
    }

    /// Returns whether it cannot matter when, or how often, a subquery reads its tables. A write or
    /// its triggers may change them.
    fn may_rewrite(&self, subquery: &Dependencies) -> bool {
        !subquery.volatile && !self.bindings.usage.calls_functions && !self.bindings.writes
    }
}
