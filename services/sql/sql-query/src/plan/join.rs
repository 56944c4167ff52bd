//! Builds the operators of a join, in the order and by the methods that `order` has chosen.

use std::ops::Range;

use sql_types::Comparator;

use super::access::Access;
use super::graph::{Graph, Members, Vertex};
use super::keyed::{self};
use super::order::{Step, Want};
use super::plain::are_keys;
use super::semi::{Driver, Semi};
use super::steps::{Method, VIRTUAL_ROWS, choose_access, is_costly};
use super::{Slots, constants, initializers, topic};
use crate::ir::{
    CacheId, Expr, JoinKey, Joined, Keyed, Limit, Lock, Lookup, Node, OnConflict, Operator, Scan,
    Slot, Source, SourceKind, Stored, Strength,
};
use crate::layout::{Decoder, PRIMARY};
use crate::schema::TableKind;
use crate::stack::with_stack;

/// Plans the joins. Also returns whether the rows come in the wanted order.
pub(super) fn plan_joins(mut joined: Joined, want: Want, slots: &mut Slots) -> (Node, bool) {
    let mut first = initializers::take(&mut joined, slots);
    first.extend(constants::take(&mut joined, want, slots));
    let (node, ordered) = Graph::new(joined, 0, slots).build(want, slots);
    (initializers::put_before(first, node), ordered)
}

/// The operators of one member.
struct Side {
    node: Node,
    /// Whether its rows come in the order that was wanted.
    ordered: bool,
    /// The conditions that are checked on the joined rows.
    after: Vec<Expr>,
}

/// The place of one member in a join.
struct Place<'a> {
    graph: &'a Graph,
    step: Step,
    /// The conditions that can first be checked there.
    conditions: Vec<&'a Expr>,
    want: Want<'a>,
    slots: &'a Slots,
}

impl Graph {
    /// Also returns whether the rows come in the wanted order.
    pub fn build(mut self, want: Want, slots: &Slots) -> (Node, bool) {
        let (steps, first) = match self.members.len() {
            0 => return (Node::single().filter(self.guards), true),
            1 if !want.repeated => (vec![Step { at: 0, method: Method::Direct, rows: 1.0 }], want),
            _ => {
                let order = self.search(want, slots);
                let first = self.first_want((order.steps[0].at, order.share), want, slots);
                (order.steps, first)
            }
        };
        let mut members = Vec::from_iter(std::mem::take(&mut self.members).into_iter().map(Some));
        let (mut placed, mut left_slots, mut rows): (Members, _, f64) = (0, Vec::new(), 1.0);
        let (mut joined, mut ordered): (Option<Node>, _) = (None, want.order.is_empty());
        for step in steps {
            let place = Place {
                graph: &self,
                step,
                conditions: self.ready(step.at, placed),
                want: if placed == 0 {
                    first
                } else {
                    Want::inner(None, want.opens * rows.max(1.0))
                },
                slots,
            };
            let member = members[step.at].take().expect("an order names each member once");
            let side = with_stack(|| place.member(member));
            joined = Some(match joined {
                None => {
                    ordered |= side.ordered && !first.order.is_empty();
                    side.node.filter(side.after)
                }
                Some(left) => {
                    let rows = (left.rows * step.rows).max(1.0);
                    let batch = can_batch(&side.node, self.locks).then(|| left_slots.clone());
                    let join = Operator::Join { left: left.into(), right: side.node.into(), batch };
                    Node::new(join, rows).filter(side.after)
                }
            });
            (placed, rows) = (placed | 1 << step.at, rows * step.rows);
            if placed != self.all() {
                left_slots.extend(self.used_slots(step.at, slots));
            }
        }
        let node = joined.expect("there is a member");
        match Expr::all(self.guards) {
            Some(condition) => (node.wrap(|input| Operator::Guard { input, condition }), ordered),
            None => (node, ordered),
        }
    }
}

impl Place<'_> {
    fn member(&self, member: Vertex) -> Side {
        match member {
            Vertex::Source(source) => self.source(*source),
            Vertex::Outer { inner, matched } => self.outer(*inner, matched),
            Vertex::Semi(semi) => match (self.step.method, *semi) {
                (Method::Hashed, Semi { driver: Some(driver), .. }) => self.driver(driver),
                (_, semi) => self.probe(semi),
            },
        }
    }

    fn source(&self, mut source: Source) -> Side {
        let keyed = keyed::take(&mut source, &self.conditions, self.step.method);
        if self.step.method == Method::Direct && keyed.is_none() {
            let (node, ordered) = read(source, &self.conditions, self.want, self.slots);
            return Side { node, ordered, after: Vec::new() };
        }
        let outer = source.outer.clone();
        self.hashed(|local| read(source, local, Want::ALL, self.slots).0, outer, keyed)
    }

    /// Keeps the member's rows in a hash table. `input` reads those that pass some conditions.
    fn hashed(
        &self,
        input: impl FnOnce(&[&Expr]) -> Node,
        outer: Vec<Slot>,
        keyed: Option<Keyed>,
    ) -> Side {
        let (graph, at) = (self.graph, self.step.at);
        let (mut keys, mut rest) = (Vec::new(), Vec::new());
        for &condition in &self.conditions {
            let key = graph.key_sides(at, condition).and_then(|(build, probe)| {
                let comparator = Comparator::new(&condition.args[0].ty, &condition.args[1].ty);
                let (build, probe) = (build.clone(), probe.clone());
                Some(JoinKey { build, probe, comparator: comparator.ok()? })
            });
            let decides = |key: &JoinKey| are_keys(&key.build.ty, &key.probe.ty);
            rest.extend((!key.as_ref().is_some_and(decides)).then_some(condition));
            keys.extend(key);
        }
        // A subquery is run only for the rows that a key has found.
        let (local, others): (Vec<&Expr>, Vec<&Expr>) = rest.into_iter().partition(|it| {
            !it.volatile && graph.reads_only(at, it) && (keys.is_empty() || !is_costly(it))
        });
        let (input, saved) = (input(&local), graph.used_slots(at, self.slots));
        let rows = if keys.is_empty() { input.rows } else { self.step.rows };
        let keyed = keyed.map(|it| Keyed { input: it.input.filter(owned(&local)), ..it });
        let lookup = Lookup { id: CacheId::new(), input, keys, saved, outer, keyed };
        let node = Node::new(Operator::Lookup(Box::new(lookup)), rows).filter(owned(&others));
        Side { node, ordered: false, after: Vec::new() }
    }

    fn outer(&self, inner: Graph, matched: Slot) -> Side {
        // `LEFT JOIN b … WHERE b.id IS NULL` drops every match, so the first one decides.
        let is_anti = self.slots.switches.semijoin
            && !self.graph.locks
            && !self.conditions.iter().any(|it| it.volatile || it.calls_function())
            && self.conditions.iter().any(|it| fails_for_any_row(it, &inner));
        let want = Want { rows: is_anti.then_some(1.0), ..self.want.unordered() };
        let input = inner.build(want, self.slots).0;
        let input = Box::new(if is_anti { first_row(input) } else { input });
        let (rows, slots) = (input.rows.max(1.0), self.graph.used_slots(self.step.at, self.slots));
        let node = Node::new(Operator::Outer { input, slots, matched }, rows);
        Side { node, ordered: false, after: owned(&self.conditions) }
    }

    /// The conditions of this place are the links of the driver, which the probe checks by itself.
    fn probe(&self, semi: Semi) -> Side {
        let node =
            first_row(semi.probe.build(Want::inner(Some(1.0), self.want.opens), self.slots).0);
        let Some((matched, unmatched)) = semi.unmatched else {
            return Side { node, ordered: false, after: Vec::new() };
        };
        let node = node.wrap(|input| Operator::Outer { input, slots: vec![matched], matched });
        Side { node, ordered: false, after: vec![unmatched] }
    }

    fn driver(&self, driver: Driver) -> Side {
        let (_, rows) = driver.estimate(self.slots);
        let Driver { tables, keys: outputs, outer, .. } = driver;
        let repeated = !outer.is_empty();
        let input = tables.build(Want { repeated, ..Want::ALL }, self.slots).0;
        let keys = outputs.iter().map(|(slot, key)| Expr::slot(*slot, key.ty.clone())).collect();
        let saved = outputs.iter().map(|(slot, _)| *slot).collect();
        let input = Box::new(input.project(outputs));
        let distinct = Node::new(Operator::Distinct { input, keys, saved }, rows);
        self.hashed(|local| distinct.filter(owned(local)), outer, None)
    }
}

fn owned(conditions: &[&Expr]) -> Vec<Expr> {
    conditions.iter().copied().cloned().collect()
}

fn first_row(input: Node) -> Node {
    let rows = input.rows.min(1.0);
    Node::new(Operator::Limit { input: Box::new(input), limit: Limit::one() }, rows)
}

/// Returns whether `condition` is IS NULL of a column of `inner` that is declared NOT NULL.
fn fails_for_any_row(condition: &Expr, inner: &Graph) -> bool {
    let Some(("isnull", [column])) = condition.as_call() else { return false };
    let Some((slot, at)) = column.as_slot().and_then(|it| Some((it, inner.owner(it)?))) else {
        return false;
    };
    let Vertex::Source(source) = &inner.members[at] else { return false };
    let SourceKind::Stored(table) = &source.kind else { return false };
    let column = table.layout.table.columns.get(slot - source.slots.start);
    column.is_some_and(|column| !column.ty.nullable && column.generated.is_none())
}

/// Returns whether the lookups for several outer rows can start together. Locks are taken one outer
/// row at a time, so that a limit leaves the other rows unlocked.
fn can_batch(right: &Node, locks: bool) -> bool {
    match &right.operator {
        Operator::Scan(scan) => scan.lock.is_none(),
        Operator::Outer { input, .. } => can_batch(input, locks),
        Operator::Limit { input, .. }
        | Operator::Filter { input, .. }
        | Operator::Join { left: input, .. } => !locks && can_batch(input, locks),
        _ => false,
    }
}

/// Reads the rows of a table that pass the conditions. Also returns whether they are in order.
fn read(source: Source, conditions: &[&Expr], want: Want, slots: &Slots) -> (Node, bool) {
    let own = source.slots.clone();
    let node = match source.kind {
        SourceKind::Stored(ref table) => {
            let access = choose_access((&source, table), conditions, want, slots);
            let ordered = access.backward.is_some();
            let limit = want.limit.filter(|_| ordered).cloned();
            return (scan(&source, table, access, owned(conditions), limit, slots), ordered);
        }
        SourceKind::Virtual(table) if matches!(table.kind, TableKind::Topic { .. }) => {
            topic::scan((table, source.alias), &own, conditions, slots)
        }
        SourceKind::Virtual(table) => {
            let equal = conditions.iter().filter_map(|it| fixed_column(&own, it)).collect();
            let read = Operator::Virtual { table, alias: source.alias, first: own.start, equal };
            Node::new(read, VIRTUAL_ROWS)
        }
        SourceKind::Planned { node, .. } => node,
        SourceKind::Derived(_) | SourceKind::Set(_) => unreachable!("queries are planned first"),
    };
    (node.filter(owned(conditions)), false)
}

/// Returns the column and the value of a condition such as `column = 'text'`.
fn fixed_column(own: &Range<Slot>, condition: &Expr) -> Option<(usize, Expr)> {
    let Some(("=" | "in", [a, b])) = condition.as_call() else { return None };
    let (column, value) = if a.is_fixed() { (b, a) } else { (a, b) };
    let slot = column.as_slot().filter(|slot| own.contains(slot) && value.is_fixed())?;
    Some((slot - own.start, value.clone()))
}

fn scan(
    source: &Source,
    table: &Stored,
    access: Access,
    conditions: Vec<Expr>,
    limit: Option<Limit>,
    slots: &Slots,
) -> Node {
    let first = source.slots.start;
    let visible = topic::visible_offsets(&table.layout.table, first);
    let is_filtered = visible.is_some();
    // A lock is taken on the row itself, so the row is read anyway. The source of a write needs only
    // its entries to stay as they are.
    let covering = access.covering && table.lock.is_none_or(|it| it.strength == Strength::Source);
    // The executor may have to check that an index entry still belongs to its row.
    let alternatives =
        access.options.alternatives.iter().flatten().filter(|_| table.lock.is_some());
    let secondary = access.probes.iter().chain(alternatives).filter(|probe| probe.index != PRIMARY);
    let parts = secondary.flat_map(|probe| &table.layout.indexes[probe.index].parts);
    let is_read = |at| slots.is_used(first + at) || parts.clone().any(|part| part.column == at);
    let computes = table.computed.iter().any(|(at, _)| is_read(*at));
    let decoder = Decoder::new(&table.layout.table, |at| computes || is_filtered || is_read(at));
    // MySQL's read is not semi-consistent if its rows are sorted.
    let lock = table.lock.map(|lock| match (lock.conflict, access.backward) {
        (OnConflict::WaitIfMatching, None) => Lock { conflict: OnConflict::Wait, ..lock },
        _ => lock,
    });
    let scan = Scan {
        layout: table.layout.clone(),
        alias: source.alias.clone(),
        first,
        decoder,
        computed: if computes { table.computed.clone() } else { Vec::new() },
        probes: access.probes,
        search: access.search,
        backward: access.backward == Some(true),
        saves_sort: access.saves_sort,
        covering,
        filter: topic::guarded(visible, Expr::all(conditions)),
        residual: Default::default(),
        lock,
        limit,
        options: access.options,
        cost: access.cost,
    };
    Node::new(Operator::Scan(Box::new(scan)), access.rows)
}
