//! The members of a join, and the conditions that connect them.
//!
//! `steps` estimates what it costs to add one member, `order` searches for the cheapest order, and
//! `join` builds its operators.

use std::cell::RefCell;
use std::ops::Range;

use super::plain::{call, equal_columns, equal_sets};
use super::semi::{self, Semi};
use super::simplify::{CONDITIONS_MAX, simplify_outer_joins};
use super::steps::Estimates;
use super::{Slots, topic};
use crate::ir::{Expr, Joined, Member, Slot, Source};
use crate::stack::with_stack;

/// No equalities are derived among more equal columns than this.
const EQUAL_COLUMNS_MAX: usize = 8;

/// A set of members, one bit for each.
pub(super) type Members = u64;

#[derive(Default)]
pub(super) struct Graph {
    pub members: Vec<Vertex>,
    /// For each member, those that must come before it, unless it is a driver.
    pub needs: Vec<Members>,
    pub conditions: Vec<Condition>,
    /// The conditions that read no member.
    pub guards: Vec<Expr>,
    /// Whether the members must be joined in the order given.
    pub straight: bool,
    /// Whether a table is read under locks.
    pub locks: bool,
    pub estimates: RefCell<Estimates>,
    /// The slots that each member writes.
    owners: Vec<(Range<Slot>, usize)>,
}

pub(super) enum Vertex {
    Source(Box<Source>),
    /// The inner side of an outer join. `matched` is NULL in a padded row.
    Outer {
        inner: Box<Graph>,
        matched: Slot,
    },
    Semi(Box<Semi>),
}

pub(super) struct Condition {
    pub expr: Expr,
    /// It can be checked once these have been joined.
    pub members: Members,
    /// Whether it follows from other equalities, and so need not be checked.
    is_implied: bool,
}

impl Graph {
    /// `depth` counts the subqueries around the join that have become semi-joins.
    pub fn new(mut joined: Joined, depth: usize, slots: &mut Slots) -> Graph {
        simplify_outer_joins(&mut joined, slots);
        let locks = joined.locks();
        let semis = semi::extract(&mut joined, depth, slots);
        topic::separate_topics(&mut joined.members);
        let Joined { members, mut conditions, straight } = joined;
        let straight = straight || !slots.switches.join_reordering;
        let mut graph = Graph { straight, locks, ..Graph::default() };
        members.iter().enumerate().for_each(|(at, member)| graph.add_owner(at, member));
        members.into_iter().for_each(|member| graph.add_member(member, depth, slots));
        let derives = slots.switches.simplify_conditions && !locks && graph.members.len() > 1;
        let implied = if derives { graph.implied_equalities(&conditions) } else { Vec::new() };
        semis.into_iter().for_each(|semi| conditions.extend(graph.add_semi(semi)));
        conditions.into_iter().for_each(|expr| graph.add_condition(expr, false));
        implied.into_iter().for_each(|expr| graph.add_condition(expr, true));
        graph
    }

    pub fn all(&self) -> Members {
        Members::MAX.checked_shr(64 - self.needs.len() as u32).unwrap_or(0)
    }

    /// Returns the member that writes a slot, unless an enclosing query does.
    pub fn owner(&self, slot: Slot) -> Option<usize> {
        self.owners.iter().find(|(slots, _)| slots.contains(&slot)).map(|(_, at)| *at)
    }

    /// Returns the slots that a member writes and that something reads.
    pub fn used_slots(&self, at: usize, slots: &Slots) -> Vec<Slot> {
        let own = self.owners.iter().filter(|(_, owner)| *owner == at);
        own.flat_map(|(range, _)| slots.used_in(range.clone())).collect()
    }

    /// Returns whether `expr` reads the member `at`, and nothing else.
    pub fn reads_only(&self, at: usize, expr: &Expr) -> bool {
        expr.reads(|_| true) && !expr.reads(|slot| self.owner(slot) != Some(at))
    }

    /// Returns the conditions that can first be checked when member `at` follows those `placed`.
    pub fn ready(&self, at: usize, placed: Members) -> Vec<&Expr> {
        let (mut ready, mut equated) = (Vec::new(), Vec::new());
        for Condition { expr, members, is_implied } in &self.conditions {
            if members & (1 << at) == 0 || members & !(placed | 1 << at) != 0 {
                continue;
            }
            let is_own = |column: &Expr| self.reads_only(at, column);
            let column = equal_columns(expr).filter(|[a, b]| is_own(a) != is_own(b));
            let column = column.and_then(|[a, b]| if is_own(a) { a } else { b }.as_slot());
            if !(*is_implied && equated.contains(&column)) {
                equated.extend(column.map(Some));
                ready.push(expr);
            }
        }
        ready
    }

    /// Returns the two sides of an equality between member `at` and other tables, its own first.
    pub fn key_sides<'e>(&self, at: usize, condition: &'e Expr) -> Option<(&'e Expr, &'e Expr)> {
        let Some(("=", [a, b])) = condition.as_call() else { return None };
        let (own, other) = if self.reads_only(at, a) { (a, b) } else { (b, a) };
        let is_other = other.reads(|_| true) && !other.reads(|slot| self.owner(slot) == Some(at));
        (!condition.volatile && self.reads_only(at, own) && is_other).then_some((own, other))
    }

    fn read_by(&self, visit: impl FnOnce(&mut dyn FnMut(Slot))) -> Members {
        let mut read = 0;
        visit(&mut |slot| read |= self.owner(slot).map_or(0, |at| 1 << at));
        read
    }

    fn add_owner(&mut self, at: usize, member: &Member) {
        match member {
            Member::Source(source) => self.owners.push((source.slots.clone(), at)),
            Member::Outer { inner, matched } => {
                self.owners.push((*matched..matched + 1, at));
                inner.members.iter().for_each(|member| self.add_owner(at, member));
            }
        }
    }

    fn add_member(&mut self, member: Member, depth: usize, slots: &mut Slots) {
        let needs = self.read_by(|visit| member.visit_inputs(visit));
        self.needs.push(needs & !(1 << self.members.len()));
        self.members.push(match member {
            Member::Source(source) => Vertex::Source(source),
            Member::Outer { inner, matched } => {
                let inner = Box::new(with_stack(|| Graph::new(inner, depth, slots)));
                Vertex::Outer { inner, matched }
            }
        });
    }

    /// Returns the conditions that connect its driver with the other members.
    fn add_semi(&mut self, mut semi: Semi) -> Vec<Expr> {
        let at = self.members.len();
        let needs = self.read_by(|visit| semi.reads.iter().copied().for_each(visit));
        self.needs.push(needs);
        let keys = semi.driver.iter().flat_map(|driver| &driver.keys);
        self.owners.extend(keys.map(|(slot, _)| (*slot..slot + 1, at)));
        let links = semi.driver.as_mut().map(|driver| std::mem::take(&mut driver.links));
        self.members.push(Vertex::Semi(Box::new(semi)));
        links.unwrap_or_default()
    }

    fn add_condition(&mut self, expr: Expr, is_implied: bool) {
        let read = self.read_by(|visit| expr.visit_slots(visit));
        match if expr.volatile { self.all() } else { read } {
            0 => self.guards.push(expr),
            members => self.conditions.push(Condition { expr, members, is_implied }),
        }
    }

    /// From `a.x = b.x AND b.x = c.x` follows `a.x = c.x`, so `c` may be joined right after `a`.
    fn implied_equalities(&self, conditions: &[Expr]) -> Vec<Expr> {
        let owner = |column: &Expr| column.as_slot().and_then(|slot| self.owner(slot));
        let is_optional =
            |it: &Expr| owner(it).is_some_and(|at| !matches!(self.members[at], Vertex::Source(_)));
        let mut implied = Vec::new();
        for mut set in equal_sets(conditions.iter().take(CONDITIONS_MAX)) {
            set.retain(|column| !is_optional(column));
            for (at, a) in set.iter().enumerate() {
                let is_wanted = (3..=EQUAL_COLUMNS_MAX).contains(&set.len());
                let others = set[..at].iter().filter(|b| is_wanted && owner(a) != owner(b));
                implied.extend(others.filter_map(|b| call("=", vec![a.clone(), b.clone()])));
            }
        }
        implied
    }
}
