//! GROUP BY and aggregate functions.
//!
//! Sorted input is aggregated as it streams. Other input goes into a hash table, and groups come
//! out in the order of their first rows. When the table is full, the rows of further groups are
//! sorted and then take the streaming path.
//!
//! A scan that is the direct input may return, in place of some rows, the groups that other nodes
//! have formed of them. Such a partial group is merged where its first row would have been added.

use std::collections::{HashMap, HashSet, VecDeque};

use sql_types::{Accumulator, Result, Value, key, work};

use super::cursor::{Advance, Cursor, Next};
use super::fragment::{PARTIAL_VALUES, Reduction};
use super::memory::{Reservation, row_bytes};
use super::run::{Run, VALUE_WORK};
use super::scan::reducing;
use super::simple::Replay;
use super::sorter::Sorter;
use crate::ir::{AggregateCall, Aggregation, Expr, Grouping, slots_of};

const USER: &str = "the values of one group";

pub(super) struct AggregateCursor<'p> {
    plan: &'p Aggregation,
    input: Cursor<'p>,
    phase: Phase,
    /// The current group, and with ROLLUP the totals around it, widest first.
    open: Vec<Group>,
    open_key: Vec<u8>,
    row: RowKeys,
    /// The saved slots of the row at which the input stands, while other groups are returned.
    resume: Option<Vec<Value>>,
    finished: VecDeque<Group>,
    reservation: Option<Reservation>,
}

#[derive(PartialEq)]
enum Phase {
    Hashing,
    Streaming,
    Done,
}

struct Group {
    first_row: Vec<Value>,
    /// With ROLLUP, the values of the keys that are not rolled up.
    keys: Vec<Value>,
    states: Vec<State>,
    /// The memory of the states.
    reservation: Reservation,
}

/// The keys of the current row. The buffers serve all rows.
#[derive(Default)]
struct RowKeys {
    values: Vec<Value>,
    encoded: Vec<u8>,
    /// Where each key ends in `encoded`.
    ends: Vec<usize>,
}

struct State {
    accumulator: Accumulator,
    kept: Option<Box<Kept>>,
}

/// What a call with DISTINCT or ORDER BY keeps.
#[derive(Default)]
struct Kept {
    /// For DISTINCT.
    seen: HashSet<Vec<u8>>,
    /// The arguments that came after `seen` was full. They wait for the end of the group.
    overflow: Option<Sorter>,
    /// For ORDER BY: arguments that wait for the end of the group.
    pending: Vec<(Vec<u8>, Vec<Value>)>,
}

impl Group {
    fn new(plan: &Aggregation, keys: &[Value], run: &Run<'_>) -> Group {
        let state =
            |call: &AggregateCall| State { accumulator: call.aggregate.start(), kept: None };
        let states = plan.grouping.calls.iter().map(state);
        let (first_row, reservation) = (run.save(&plan.saved), run.memory.reserve());
        Group { first_row, keys: keys.to_vec(), states: states.collect(), reservation }
    }

    fn bytes(&self, key: &[u8]) -> usize {
        row_bytes(key, &self.first_row)
            + size_of::<Group>()
            + self.states.len() * size_of::<State>()
    }

    /// Puts the group's row into the slots.
    async fn publish(self, plan: &Aggregation, run: &mut Run<'_>) -> Result<()> {
        run.restore(&plan.saved, self.first_row);
        for (call, mut state) in plan.grouping.calls.iter().zip(self.states) {
            if let Some(kept) = state.kept {
                Box::pin(kept.add_to(&mut state.accumulator, run)).await?;
            }
            run.slots[call.slot] = state.accumulator.finish(run.cx)?;
        }
        if let Some(first) = plan.grouping.rollup {
            let (mut values, level) = (self.keys.clone(), self.keys.len());
            // Subqueries read a key from its own slot.
            let rolled_up = plan.grouping.keys[level..].iter().filter_map(|key| key.as_slot());
            for slot in rolled_up.filter(|slot| plan.saved.contains(slot)) {
                run.slots[slot] = Value::Null;
            }
            values.resize(plan.grouping.keys.len(), Value::Null);
            run.fill(first, values.into_iter().chain([Value::Int(level as i64)]));
        }
        Ok(())
    }
}

impl Kept {
    /// Adds the arguments that have waited for the end of the group.
    async fn add_to(mut self, accumulator: &mut Accumulator, run: &mut Run<'_>) -> Result<()> {
        if let Some(overflow) = self.overflow {
            let (mut rows, mut last) = (overflow.finish()?, None);
            while let Some((identity, args)) = rows.next()? {
                if last.replace(identity.clone()) != Some(identity) {
                    accumulator.add(&args, run.cx)?;
                }
                run.pause().await?;
            }
        }
        work::sort_by(&mut self.pending, |a, b| a.0.cmp(&b.0))?;
        self.pending.iter().try_for_each(|(_, args)| accumulator.add(args, run.cx))
    }
}

impl RowKeys {
    /// Computes the keys of the current row, or takes those of a partial group.
    async fn read(&mut self, keys: &[Expr], run: &mut Run<'_>) -> Result<()> {
        self.values.clear();
        self.encoded.clear();
        self.ends.clear();
        for (at, expr) in keys.iter().enumerate() {
            let value = match &mut run.partial {
                Some(partial) => std::mem::take(&mut partial[at]),
                None if expr.waits => run.evaluate(expr).await?,
                None => run.evaluate_now(expr)?,
            };
            key::try_encode(&value, &expr.ty, false, &mut self.encoded)?;
            self.values.push(value);
            self.ends.push(self.encoded.len());
        }
        Ok(())
    }

    /// Returns how many of the first keys are those in `other`. No key is a prefix of another.
    fn shared_with(&self, other: &[u8]) -> usize {
        let common = self.encoded.iter().zip(other).take_while(|(a, b)| a == b).count();
        self.ends.partition_point(|end| *end <= common)
    }
}

/// Changes an accumulator, and accounts for what it takes more.
fn grow(
    accumulator: &mut Accumulator,
    reservation: &mut Reservation,
    change: impl FnOnce(&mut Accumulator) -> Result<()>,
) -> Result<()> {
    let before = accumulator.size();
    change(accumulator)?;
    match accumulator.size().saturating_sub(before) {
        0 => Ok(()),
        added => reservation.require(added, USER),
    }
}

/// Adds the current row, or the partial group that stands in its place, to each of the groups.
async fn add_row(grouping: &Grouping, groups: &mut [Group], run: &mut Run<'_>) -> Result<()> {
    work::spend(VALUE_WORK * groups.len() * grouping.calls.len())?;
    if let Some(partial) = run.partial.take() {
        for Group { states, reservation, .. } in groups {
            let results = partial[grouping.keys.len()..].chunks(PARTIAL_VALUES);
            for (state, result) in states.iter_mut().zip(results) {
                grow(&mut state.accumulator, reservation, |it| it.merge(result, run.cx))?;
            }
        }
        return Ok(());
    }
    for (at, call) in grouping.calls.iter().enumerate() {
        let is_plain = !call.distinct && call.order.is_empty();
        let value = match &call.args[..] {
            [] if is_plain => None,
            [arg] if is_plain && !arg.waits => Some(run.evaluate_now(arg)?),
            _ => {
                Box::pin(add_arguments(call, at, groups, run)).await?;
                continue;
            }
        };
        for Group { states, reservation, .. } in &mut *groups {
            let accumulator = &mut states[at].accumulator;
            if !accumulator.add_plain(value.as_slice()) {
                grow(accumulator, reservation, |it| it.add(value.as_slice(), run.cx))?;
            }
        }
    }
    Ok(())
}

/// Adds the current row to the state `at` of each group, for any kind of call.
async fn add_arguments(
    call: &AggregateCall,
    at: usize,
    groups: &mut [Group],
    run: &mut Run<'_>,
) -> Result<()> {
    let mut args = run.evaluate_all(&call.args).await?;
    let mut identity = Vec::new();
    if call.distinct {
        if args.iter().any(Value::is_null) {
            return Ok(());
        }
        for (value, arg) in args.iter().zip(&call.args) {
            key::try_encode(value, &arg.ty, false, &mut identity)?;
        }
        if call.name == "count" {
            args.truncate(1);
        }
    }
    // MySQL concatenates distinct values in their order, unless it is given another.
    let order = match call.order.is_empty() {
        false => Some(run.sort_key(&call.order).await?),
        true => (call.distinct && call.name == "group_concat").then(|| identity.clone()),
    };
    for Group { states, reservation, .. } in groups {
        let State { accumulator, kept } = &mut states[at];
        work::spend(10 + identity.len())?;
        if kept.is_none() && (call.distinct || order.is_some()) {
            reservation.require(size_of::<Kept>(), USER)?;
        }
        if call.distinct {
            let kept = kept.get_or_insert_default();
            if kept.seen.contains(&identity) {
                continue;
            }
            if let Some(overflow) = &mut kept.overflow {
                overflow.push(identity.clone(), args.clone())?;
                continue;
            }
            kept.seen.insert(identity.clone());
            if reservation.grow(row_bytes(&identity, &[]), USER)? && order.is_none() {
                kept.overflow = Some(Sorter::new(&run.memory, None));
            }
        }
        if let Some(order) = &order {
            reservation.require(row_bytes(order, &args), USER)?;
            kept.get_or_insert_default().pending.push((order.clone(), args.clone()));
            continue;
        }
        grow(accumulator, reservation, |it| it.add(&args, run.cx))?;
    }
    Ok(())
}

impl<'p> AggregateCursor<'p> {
    pub fn new(plan: &'p Aggregation) -> AggregateCursor<'p> {
        AggregateCursor {
            plan,
            input: reducing(&plan.input, Reduction::Groups(plan)),
            phase: if plan.sorted { Phase::Streaming } else { Phase::Hashing },
            open: Vec::new(),
            open_key: Vec::new(),
            row: RowKeys::default(),
            resume: None,
            finished: VecDeque::new(),
            reservation: None,
        }
    }

    async fn hash(&mut self, run: &mut Run<'_>) -> Result<()> {
        let (plan, grouping) = (self.plan, &self.plan.grouping);
        let read = grouping.calls.iter().flat_map(AggregateCall::exprs).chain(&grouping.keys);
        let slots = [slots_of(read), plan.saved.clone()].concat();
        let reservation = self.reservation.insert(run.memory.reserve());
        let (mut positions, mut groups) = (HashMap::<Vec<u8>, usize>::new(), Vec::new());
        let mut overflow: Option<Sorter> = None;
        while self.input.next(run).await? {
            self.row.read(&grouping.keys, run).await?;
            let key = &self.row.encoded;
            let at = match (positions.get(key), &mut overflow) {
                (Some(&at), _) => at,
                // Only the rest of one answer can follow as groups, and the sorter is empty then.
                (None, Some(sorter)) if run.partial.is_none() => {
                    sorter.push(key.clone(), run.save(&slots))?;
                    continue;
                }
                (None, _) => {
                    let group = Group::new(plan, &[], run);
                    if reservation.grow(group.bytes(key), "GROUP BY")? && overflow.is_none() {
                        overflow = Some(Sorter::new(&run.memory, None));
                        self.input.stop_reducing();
                    }
                    positions.insert(key.clone(), groups.len());
                    groups.push(group);
                    groups.len() - 1
                }
            };
            add_row(grouping, &mut groups[at..=at], run).await?;
        }
        (self.finished, self.phase) = (groups.into(), Phase::Done);
        if let Some(sorter) = overflow {
            let replay = Replay { rows: sorter.finish()?, slots: slots.into() };
            (self.input, self.phase) = (Cursor::with_state(&plan.input, replay), Phase::Streaming);
        }
        Ok(())
    }

    /// Reads until a group is finished or the input ends.
    async fn stream(&mut self, run: &mut Run<'_>) -> Result<()> {
        let (plan, grouping) = (self.plan, &self.plan.grouping);
        if let Some(row) = self.resume.take() {
            run.restore(&plan.saved, row);
        }
        while self.input.next(run).await? {
            self.row.read(&grouping.keys, run).await?;
            if self.open.is_empty() || self.row.encoded != self.open_key {
                self.enter_group(run)?;
            }
            add_row(grouping, &mut self.open, run).await?;
            if !self.finished.is_empty() {
                self.resume = Some(run.save(&plan.saved));
                return Ok(());
            }
        }
        if self.open.is_empty() && grouping.keys.is_empty() {
            run.restore(&plan.saved, std::iter::repeat(Value::Null));
            self.open.push(Group::new(plan, &[], run));
        }
        self.finished.extend(self.open.drain(..).rev());
        self.phase = Phase::Done;
        Ok(())
    }

    /// Finishes the open groups to which the current row does not belong, and opens its own.
    fn enter_group(&mut self, run: &Run<'_>) -> Result<()> {
        let grouping = &self.plan.grouping;
        let (kept, count) = match grouping.rollup {
            Some(_) => (self.row.shared_with(&self.open_key) + 1, grouping.keys.len() + 1),
            None => (0, 1),
        };
        let kept = kept.min(self.open.len());
        self.finished.extend(self.open.drain(kept..).rev());
        for level in kept..count {
            let mut group = Group::new(self.plan, &self.row.values[..level], run);
            if grouping.rollup.is_some() {
                // Each level has a group, and each of those has the keys before it.
                group.reservation.require(group.bytes(&[]) + level * size_of::<Value>(), USER)?;
            }
            self.open.push(group);
        }
        self.open_key.clone_from(&self.row.encoded);
        Ok(())
    }
}

impl Advance for AggregateCursor<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            if self.phase == Phase::Hashing {
                Box::pin(self.hash(run)).await?;
            }
            if self.phase == Phase::Streaming && self.finished.is_empty() {
                self.stream(run).await?;
            }
            let Some(group) = self.finished.pop_front() else { return Ok(false) };
            group.publish(self.plan, run).await?;
            Ok(true)
        })
    }
}
