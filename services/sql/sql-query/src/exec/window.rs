//! Window functions. One partition at a time is kept, in memory or in a temporary file.

use std::cmp::Ordering;
use std::ops::Range;

use sql_types::{Error, Result, Value, work};

use super::cursor::{Advance, Cursor, Next};
use super::frames::SlidingAggregate;
use super::pages::PagedRows;
use super::run::{Run, VALUE_WORK};
use crate::ir::{Edge, Window, WindowCall, WindowFunction};

// A kept row has these two values, then the inputs of each call, and then the saved slots.
/// The number of the row's group of peers, which are the rows that sort alike.
const DENSE_RANK: usize = 0;
/// The value by which a RANGE frame is measured.
const ORDER_VALUE: usize = 1;
const FIRST_INPUTS: usize = 2;
/// A call's inputs are the values at which a RANGE frame starts and ends, and then its arguments.
const LIMITS: usize = 2;

pub(super) struct WindowCursor<'p> {
    window: &'p Window,
    input: Cursor<'p>,
    /// The first row of the next partition.
    ahead: Option<InputRow>,
    current: Option<(Partition, Vec<Computation<'p>>)>,
}

struct InputRow {
    partition_key: Vec<u8>,
    order_key: Vec<u8>,
    values: Vec<Value>,
}

struct Partition {
    rows: PagedRows,
    /// The position of the current row.
    at: usize,
    /// The positions of the rows that sort like it.
    peers: Range<usize>,
}

impl<'p> WindowCursor<'p> {
    pub fn new(window: &'p Window) -> WindowCursor<'p> {
        WindowCursor { window, input: Cursor::new(&window.input), ahead: None, current: None }
    }

    async fn read_row(&mut self, run: &mut Run<'_>) -> Result<Option<InputRow>> {
        if !self.input.next(run).await? {
            return Ok(None);
        }
        let (calls, mut values) = (&self.window.calls, vec![Value::Null; FIRST_INPUTS]);
        for call in &calls.calls {
            for edge in [&call.start, &call.end] {
                let Edge::Range(limit, _) = edge else {
                    values.push(Value::Null);
                    continue;
                };
                values.push(run.evaluate(limit).await?);
                values[ORDER_VALUE] = run.evaluate(&calls.order[0].expr).await?;
            }
            values.extend(run.evaluate_all(&call.args).await?);
        }
        values.extend(run.save(&self.window.saved));
        let order_key = run.sort_key(&calls.order).await?;
        let partition_key = run.group_key(&calls.partition).await?;
        Ok(Some(InputRow { partition_key, order_key, values }))
    }

    async fn read_partition(&mut self, run: &mut Run<'_>) -> Result<()> {
        self.current = None;
        let mut next = match self.ahead.take() {
            None => self.read_row(run).await?,
            ahead => ahead,
        };
        let Some(key) = next.as_ref().map(|row| row.partition_key.clone()) else { return Ok(()) };
        let mut rows = PagedRows::new(&run.memory, "one partition of a window");
        let (mut rank, mut last_order) = (0, None);
        while let Some(mut row) = next.take_if(|next| next.partition_key == key) {
            rank += u64::from(last_order.as_ref() != Some(&row.order_key));
            (row.values[DENSE_RANK], last_order) = (Value::UInt(rank), Some(row.order_key));
            rows.push(row.values)?;
            next = self.read_row(run).await?;
        }
        let descending = self.window.calls.order.first().is_some_and(|key| key.descending);
        let (mut computations, mut first) = (Vec::new(), FIRST_INPUTS);
        for call in &self.window.calls.calls {
            computations.push(Computation {
                call,
                first,
                descending,
                edges: [0; 2],
                sliding: None,
            });
            first += LIMITS + call.args.len();
        }
        self.ahead = next;
        self.current = Some((Partition { rows, at: 0, peers: 0..0 }, computations));
        Ok(())
    }
}

impl Advance for WindowCursor<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            if self.current.as_ref().is_none_or(|(it, _)| it.at == it.rows.len()) {
                Box::pin(self.read_partition(run)).await?;
            }
            let Some((partition, computations)) = &mut self.current else { return Ok(false) };
            let Partition { rows, at, peers } = partition;
            let row = rows.get(*at)?;
            if *at == peers.end {
                *peers = *at..*at + 1;
                while peers.end < rows.len() && rows.get(peers.end)?[DENSE_RANK] == row[DENSE_RANK]
                {
                    peers.end += 1;
                    run.pause().await?;
                }
            }
            let saved = &self.window.saved;
            run.restore(saved, row[row.len() - saved.len()..].iter().cloned());
            for computation in computations {
                run.slots[computation.call.slot] = computation.result(partition, &row, run).await?;
            }
            partition.at += 1;
            Ok(true)
        })
    }
}

/// Computes one call for the rows of a partition, in order.
struct Computation<'p> {
    call: &'p WindowCall,
    /// The position of the call's inputs in each row.
    first: usize,
    descending: bool,
    /// Where the last RANGE frame started and ended. Neither edge ever moves back.
    edges: [usize; 2],
    sliding: Option<SlidingAggregate<'p>>,
}

impl Computation<'_> {
    async fn result(
        &mut self,
        partition: &mut Partition,
        row: &[Value],
        run: &mut Run<'_>,
    ) -> Result<Value> {
        let (call, args) = (self.call, self.first + LIMITS);
        let (at, count, peers) = (partition.at, partition.rows.len(), &partition.peers);
        let mut positive = |arg: usize| match run.count(&call.args[arg], &call.name)? {
            0 => Err(Error::wrong_arguments(&call.name)),
            count => Ok(usize::try_from(count).unwrap_or(usize::MAX)),
        };
        let other = match &call.function {
            WindowFunction::RowNumber => return Ok(Value::UInt(at as u64 + 1)),
            WindowFunction::Rank => return Ok(Value::UInt(peers.start as u64 + 1)),
            WindowFunction::DenseRank => return Ok(row[DENSE_RANK].clone()),
            WindowFunction::PercentRank => {
                return Ok(Value::Double(peers.start as f64 / (count - 1).max(1) as f64));
            }
            WindowFunction::CumeDist => return Ok(Value::Double(peers.end as f64 / count as f64)),
            WindowFunction::Ntile => {
                // The first tiles have one row more than the others.
                let tiles = positive(0)?;
                let (size, larger) = (count / tiles, count % tiles);
                let tile =
                    if at < larger * (size + 1) { at / (size + 1) } else { (at - larger) / size };
                return Ok(Value::UInt(tile as u64 + 1));
            }
            WindowFunction::Lag | WindowFunction::Lead => {
                let distance = run.count(&call.args[1], &call.name)? as usize;
                let lags = matches!(call.function, WindowFunction::Lag);
                let other = if lags { at.checked_sub(distance) } else { at.checked_add(distance) };
                if other.is_none_or(|other| other >= count) {
                    return Ok(row[args + 2].clone());
                }
                other
            }
            WindowFunction::NthValue => {
                let skipped = positive(1)? - 1;
                self.frame(partition, row, run)?.nth(skipped)
            }
            WindowFunction::FirstValue => self.frame(partition, row, run)?.next(),
            WindowFunction::LastValue => self.frame(partition, row, run)?.next_back(),
            WindowFunction::Aggregate(aggregate) => {
                let frame = self.frame(partition, row, run)?;
                let start = || SlidingAggregate::new(aggregate, args..args + call.args.len());
                let sliding = self.sliding.get_or_insert_with(start);
                return sliding.over(frame, &mut partition.rows, run).await;
            }
        };
        other.map_or(Ok(Value::Null), |other| Ok(partition.rows.get(other)?[args].clone()))
    }

    fn frame(
        &mut self,
        partition: &mut Partition,
        row: &[Value],
        run: &mut Run<'_>,
    ) -> Result<Range<usize>> {
        let start = self.edge(partition, row, false, run)?;
        Ok(start..self.edge(partition, row, true, run)?.max(start))
    }

    /// Returns the first position in the frame, or the first after it if `end`.
    fn edge(
        &mut self,
        partition: &mut Partition,
        row: &[Value],
        end: bool,
        run: &mut Run<'_>,
    ) -> Result<usize> {
        let (Partition { rows, at, peers }, side) = (partition, usize::from(end));
        let limit = &row[self.first + side];
        Ok(match [&self.call.start, &self.call.end][side] {
            Edge::Unbounded => side * rows.len(),
            Edge::Rows { count, preceding } => {
                let count = run.count(count, "ROWS")? as usize;
                match preceding {
                    true => (*at + side).saturating_sub(count),
                    false => (*at + side).saturating_add(count).min(rows.len()),
                }
            }
            Edge::Range(_, comparator) if !limit.is_null() => {
                let edge = &mut self.edges[side];
                while *edge < rows.len() {
                    let order = comparator.compare(&rows.get(*edge)?[ORDER_VALUE], limit, run.cx);
                    work::spend(VALUE_WORK)?;
                    // NULL sorts before all values.
                    let order = order.ok().flatten().unwrap_or(Ordering::Less);
                    let order = if self.descending { order.reverse() } else { order };
                    if order.is_gt() || (order.is_eq() && !end) {
                        break;
                    }
                    *edge += 1;
                }
                *edge
            }
            Edge::Peers | Edge::Range(..) => [peers.start, peers.end][side],
        })
    }
}
