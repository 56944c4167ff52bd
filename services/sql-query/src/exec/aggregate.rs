//! GROUP BY and aggregate functions.
//!
//! Sorted input is aggregated as it streams. Other input goes into a hash table, and groups come
//! out in the order of their first rows. When the table is full, the rows of further groups are
//! sorted and then take the streaming path.

use std::collections::{HashMap, HashSet, VecDeque};

use sql_types::{Accumulator, Result, Value, key, work};

use super::memory::{Reservation, row_bytes};
use super::simple::Replay;
use super::sorter::Sorter;
use super::{Advance, Cursor, Next, Run};
use crate::expr::slots_of;
use crate::plan::{AggregateCall, Aggregation};

const USER: &str = "the values of one group";

pub(super) struct AggregateCursor<'p> {
    plan: &'p Aggregation,
    input: Cursor<'p>,
    phase: Phase,
    /// The current group, and with ROLLUP the totals around it, widest first.
    open: Vec<Group>,
    /// The encoded keys of the current group.
    open_keys: Vec<Vec<u8>>,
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

struct State {
    accumulator: Accumulator,
    /// For DISTINCT.
    seen: HashSet<Vec<u8>>,
    /// The arguments that came after `seen` was full. They wait for the end of the group.
    overflow: Option<Box<Sorter>>,
    /// For ORDER BY: arguments that wait for the end of the group.
    pending: Vec<(Vec<u8>, Vec<Value>)>,
}

impl Group {
    fn new(plan: &Aggregation, keys: &[Value], run: &Run<'_>) -> Group {
        let states = plan.grouping.calls.iter().map(|call| State {
            accumulator: call.aggregate.start(),
            seen: HashSet::new(),
            overflow: None,
            pending: Vec::new(),
        });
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
            if let Some(overflow) = state.overflow {
                let (mut rows, mut last) = (overflow.finish()?, None);
                while let Some((identity, args)) = rows.next()? {
                    if last.replace(identity.clone()) != Some(identity) {
                        state.accumulator.add(&args, run.cx)?;
                    }
                    run.pause().await?;
                }
            }
            work::sort_by(&mut state.pending, |a, b| a.0.cmp(&b.0))?;
            state.pending.iter().try_for_each(|(_, args)| state.accumulator.add(args, run.cx))?;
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

/// Adds the current row to each of the groups.
async fn add_row(calls: &[AggregateCall], groups: &mut [Group], run: &mut Run<'_>) -> Result<()> {
    for (at, call) in calls.iter().enumerate() {
        let mut args = run.evaluate_all(&call.args).await?;
        let mut identity = Vec::new();
        if call.distinct {
            if args.iter().any(Value::is_null) {
                continue;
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
        for Group { states, reservation, .. } in &mut *groups {
            let state = &mut states[at];
            work::spend(10 + identity.len())?;
            if call.distinct {
                if state.seen.contains(&identity) {
                    continue;
                }
                if let Some(overflow) = &mut state.overflow {
                    overflow.push(identity.clone(), args.clone())?;
                    continue;
                }
                state.seen.insert(identity.clone());
                if reservation.grow(row_bytes(&identity, &[]), USER)? && order.is_none() {
                    state.overflow = Some(Box::new(Sorter::new(&run.memory, None)));
                }
            }
            if let Some(order) = &order {
                reservation.require(row_bytes(order, &args), USER)?;
                state.pending.push((order.clone(), args.clone()));
                continue;
            }
            let before = state.accumulator.size();
            state.accumulator.add(&args, run.cx)?;
            reservation.require(state.accumulator.size().saturating_sub(before), USER)?;
        }
    }
    Ok(())
}

impl<'p> AggregateCursor<'p> {
    pub fn new(plan: &'p Aggregation) -> AggregateCursor<'p> {
        AggregateCursor {
            plan,
            input: Cursor::new(&plan.input),
            phase: if plan.sorted { Phase::Streaming } else { Phase::Hashing },
            open: Vec::new(),
            open_keys: Vec::new(),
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
        let (mut positions, mut groups) = (HashMap::new(), Vec::new());
        let mut overflow: Option<Sorter> = None;
        while self.input.next(run).await? {
            let key = run.group_key(&grouping.keys).await?;
            let at = match (positions.get(&key), &mut overflow) {
                (Some(&at), _) => at,
                (None, Some(sorter)) => {
                    sorter.push(key, run.save(&slots))?;
                    continue;
                }
                (None, None) => {
                    let group = Group::new(plan, &[], run);
                    if reservation.grow(group.bytes(&key), "GROUP BY")? {
                        overflow = Some(Sorter::new(&run.memory, None));
                    }
                    positions.insert(key, groups.len());
                    groups.push(group);
                    groups.len() - 1
                }
            };
            add_row(&grouping.calls, &mut groups[at..=at], run).await?;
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
            if self.open.is_empty() || !grouping.keys.is_empty() {
                let values = run.evaluate_all(&grouping.keys).await?;
                self.enter_group(&values, run)?;
            }
            add_row(&grouping.calls, &mut self.open, run).await?;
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

    /// Finishes the open groups to which a row with these keys does not belong, and opens its own.
    fn enter_group(&mut self, values: &[Value], run: &Run<'_>) -> Result<()> {
        let grouping = &self.plan.grouping;
        let keys = values.iter().zip(&grouping.keys).map(|(value, expr)| {
            let mut bytes = Vec::new();
            key::try_encode(value, &expr.ty, false, &mut bytes).map(|()| bytes)
        });
        let keys: Vec<Vec<u8>> = keys.collect::<Result<_>>()?;
        let same = keys.iter().zip(&self.open_keys).take_while(|(a, b)| a == b).count();
        let (kept, count) = match grouping.rollup {
            Some(_) => (same + 1, keys.len() + 1),
            None => (usize::from(same == keys.len()), 1),
        };
        let kept = kept.min(self.open.len());
        self.finished.extend(self.open.drain(kept..).rev());
        for level in kept..count {
            let mut group = Group::new(self.plan, &values[..level], run);
            if grouping.rollup.is_some() {
                // Each level has a group, and each of those has the keys before it.
                group.reservation.require(group.bytes(&[]) + level * size_of::<Value>(), USER)?;
            }
            self.open.push(group);
        }
        self.open_keys = keys;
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
