//! The walk over one text's syntax tree, and the limits on its size.

use sql_types::{Context, Error, Result};

use super::bindings::Bindings;
use super::cte::Ctes;
use super::origin::{Origin, Text};
use super::privileges::Privileges;
use super::scope::{Clause, Scope, Scopes};
use super::table::Targets;
use super::typer::Typer;
use crate::ir::{Expr, Slot};
use crate::session::Session;
use crate::stack::with_stack;
use crate::syntax::rewrite::Edits;
use crate::syntax::{too_deep, tree};

/// Limits on what views and common table expressions can expand to.
const QUERY_DEPTH_MAX: usize = 63;
const QUERIES_MAX: usize = 20_000;
const SLOTS_MAX: usize = 1 << 20;
const QUERY_WORK: usize = 2000;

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
    pub(super) edits: Option<Edits>,
}

/// What a part of a statement depends on.
pub(super) struct Dependencies {
    /// The slots that it reads and that belong to something else.
    pub(super) outer: Vec<Slot>,
    pub(super) volatile: bool,
    pub(super) calls_function: bool,
    /// Whether it cannot be merged into the query that uses it. As in MySQL, that holds for what is
    /// volatile, except for stored functions. See also [`Bindings::restart_for_copies`].
    pub(super) is_materialized: bool,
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
    pub(super) fn note(&mut self, expr: &Expr) {
        expr.visit_slots(&mut |slot| {
            self.bindings.slots.mark_used(slot);
            self.bindings.resolved.push(slot);
        });
    }

    pub(super) fn tracked<T>(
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
    pub(super) fn nested<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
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
