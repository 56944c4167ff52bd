//! The binder resolves the names of a parsed statement and gives its expressions types.
//!
//! It allocates slots for each table reference, and notes which slots are read. Subqueries are
//! planned as soon as they are bound. Simple derived tables and views are merged into the query
//! that uses them, so that its conditions can use their indexes.
//!
//! [`Binder`] only walks the syntax tree: from `query` through `select`, `from`, `table`, `view`
//! and `cte` to `expression`, and on through `call`, `aggregate`, `window` and `subquery`. Its
//! parts own the state: [`Scopes`], [`Ctes`], [`Privileges`], [`Targets`] and [`Effects`]. Once the
//! operands of an operation are bound, [`Typer`] applies MySQL's rules for types and builds it.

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
mod effects;
mod expression;
mod folding;
mod forms;
mod from;
mod grouping;
mod json_table;
mod late;
mod lifting;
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
mod subquery;
pub(crate) mod table;
mod typer;
mod variables;
mod view;
mod wide;
mod window;

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

use sql_types::{Collation, Context, Error, Result, Type};

use crate::ir::partition::Partitioner;
use crate::ir::{Expr, Lock, Slot, ViewCheck};
use crate::plan::Slots;
use crate::schema::{Table, TableId, TableName};
use crate::session::Session;
use crate::stack::with_stack;
use crate::syntax::rewrite::Edits;
use crate::syntax::{too_deep, tree};
use cte::Ctes;
use effects::Effects;
use privileges::{NamedInView, Privileges};
use scope::{Clause, Scope, Scopes};
use table::Targets;
use typer::Typer;

pub(crate) use assignment::{bulk_rows, copied_form};
pub use call_log::BoundCall;
pub(crate) use lifting::{Guards, Literals};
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
    reads_target: bool,
    /// Whether such a derived table or view is materialized.
    copies_targets: bool,
    /// Every slot that a name has resolved to, in order.
    pub resolved: Vec<Slot>,
    pub in_views: Vec<NamedInView>,
    /// For each table of a view that has a CHECK OPTION: the check, and whether the view has joins.
    pub view_checks: Vec<(ViewCheck, bool)>,
    /// The first slots of the tables that are named with PARTITION, each with its partitions.
    pub partitions: Vec<(Slot, Arc<Partitioner>)>,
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
pub(crate) struct Origin {
    database: Option<String>,
    /// The collation of literals: that of the connection, or of the view.
    collation: Collation,
    text: Text,
    /// In the ORDER BY of an expanded view, a name that could be a column or an alias is the alias.
    prefers_aliases: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Text {
    Statement,
    /// The query of a view that a statement uses.
    View,
    /// The query of a view that is being expanded.
    Expansion,
    /// An expression that is bound without a session, above all one of a table's definition.
    Definition,
    /// Such an expression that is not stored yet.
    NewDefinition,
}

impl Origin {
    /// The expressions of a table keep the rules by which their stored values were computed.
    fn is_definition(&self) -> bool {
        matches!(self.text, Text::Definition | Text::NewDefinition)
    }

    /// Whether an earlier release may have accepted the text.
    fn is_stored(&self) -> bool {
        matches!(self.text, Text::View | Text::Expansion | Text::Definition)
    }

    fn in_view(&self) -> bool {
        self.text == Text::View
    }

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
        let text = if session.is_some() { Text::Statement } else { Text::Definition };
        let origin = Origin { database, collation: cx.collation, text, prefers_aliases: false };
        let privileges = Privileges::new(session);
        let (scopes, ctes, targets, edits) = Default::default();
        Binder { cx, bindings, origin, privileges, scopes, ctes, targets, edits }
    }

    pub fn typer(&mut self) -> Typer<'_> {
        let Bindings { parameters, literals, effects, .. } = &mut *self.bindings;
        let (cx, origin, scopes) = (self.cx, &self.origin, &self.scopes);
        Typer { cx, origin, scopes, parameters, literals, effects }
    }

    pub fn scope(&mut self) -> &mut Scope<'a> {
        self.scopes.current()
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
        let (mark, uses_before) = (self.bindings.resolved.len(), self.bindings.uses.len());
        let before = self.bindings.effects.counts;
        let bound = bind(self)?;
        // An aggregate in a subquery may belong to an enclosing query.
        let is_outer = |slot: &Slot| *slot < first_own || self.scopes.has_aggregate(*slot);
        let mut outer: Vec<Slot> =
            self.bindings.resolved[mark..].iter().copied().filter(is_outer).collect();
        outer.sort_unstable();
        outer.dedup();
        let after = self.bindings.effects.counts;
        let volatile = after.volatile() > before.volatile();
        let uses = &self.bindings.uses[uses_before..];
        let reads_target = self.targets.is_any_of(uses);
        self.bindings.reads_target |= reads_target;
        let is_materialized = after.volatile_built_in > before.volatile_built_in
            || reads_target && self.bindings.copies_targets;
        let calls_function = after.stored > before.stored;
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
}
