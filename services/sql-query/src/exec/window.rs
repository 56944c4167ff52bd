//! Window functions. One partition at a time is held in memory.

use std::cmp::Ordering;
use std::ops::Range;

use sql_types::{Accumulator, Error, Result, Value};

use super::memory::{Reservation, row_bytes};
use super::{Advance, Cursor, Next, Run};
use crate::plan::{Edge, Window, WindowCall, WindowFunction};

pub(super) struct WindowCursor<'p> {
    window: &'p Window,
    input: Cursor<'p>,
    /// The first row of the next partition, with that partition's key.
    ahead: Option<(Vec<u8>, Row)>,
    ready: std::vec::IntoIter<Row>,
    reservation: Option<Reservation>,
}

struct Row {
    saved: Vec<Value>,
    order_key: Vec<u8>,
    /// The value by which a RANGE frame is measured.
    order_value: Value,
    /// The positions of the rows that sort like this one.
    peers: Range<usize>,
    /// What each call needs of this row.
    inputs: Vec<Inputs>,
    results: Vec<Value>,
}

struct Inputs {
    args: Vec<Value>,
    /// The values at which a RANGE frame starts and ends.
    limits: [Value; 2],
}

impl<'p> WindowCursor<'p> {
    pub fn new(window: &'p Window) -> WindowCursor<'p> {
        let (input, ready) = (Cursor::new(&window.input), Vec::new().into_iter());
        WindowCursor { window, input, ahead: None, ready, reservation: None }
    }

    async fn read_row(&mut self, run: &mut Run<'_>) -> Result<Option<(Vec<u8>, Row)>> {
        if !self.input.next(run).await? {
            return Ok(None);
        }
        let calls = &self.window.calls;
        let (mut inputs, mut order_value) = (Vec::new(), Value::Null);
        for call in &calls.calls {
            let mut limits = [Value::Null, Value::Null];
            for (limit, edge) in limits.iter_mut().zip([&call.start, &call.end]) {
                if let Edge::Range(expr, _) = edge {
                    *limit = run.evaluate(expr).await?;
                    order_value = run.evaluate(&calls.order[0].expr).await?;
                }
            }
            inputs.push(Inputs { args: run.evaluate_all(&call.args).await?, limits });
        }
        let (saved, order_key) = (run.save(&self.window.saved), run.sort_key(&calls.order).await?);
        let row = Row { saved, order_key, order_value, peers: 0..0, inputs, results: Vec::new() };
        Ok(Some((run.group_key(&calls.partition).await?, row)))
    }

    async fn read_partition(&mut self, run: &mut Run<'_>) -> Result<Vec<Row>> {
        let mut next = match self.ahead.take() {
            None => self.read_row(run).await?,
            ahead => ahead,
        };
        self.reservation = None;
        let (mut rows, mut reservation) = (Vec::new(), run.memory.reserve());
        let key = next.as_ref().map(|(key, _)| key.clone());
        while let Some((_, row)) = next.take_if(|(next, _)| Some(&*next) == key.as_ref()) {
            let inputs = row.inputs.iter().map(|inputs| row_bytes(&[], &inputs.args));
            let bytes =
                size_of::<Row>() + row_bytes(&row.order_key, &row.saved) + inputs.sum::<usize>();
            reservation.require(bytes, "one partition of a window")?;
            rows.push(row);
            next = self.read_row(run).await?;
        }
        (self.ahead, self.reservation) = (next, Some(reservation));
        let mut start = 0;
        for peers in rows.chunk_by_mut(|a, b| a.order_key == b.order_key) {
            let range = start..start + peers.len();
            peers.iter_mut().for_each(|row| row.peers = range.clone());
            start = range.end;
        }
        let descending = self.window.calls.order.first().is_some_and(|key| key.descending);
        for (number, call) in self.window.calls.calls.iter().enumerate() {
            let mut state = Computation { call, number, descending, dense_rank: 0, summed: None };
            for at in 0..rows.len() {
                let result = state.result(&rows, at, run).await?;
                rows[at].results.push(result);
                run.pause().await?;
            }
        }
        Ok(rows)
    }
}

impl Advance for WindowCursor<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            if self.ready.len() == 0 {
                self.ready = Box::pin(self.read_partition(run)).await?.into_iter();
            }
            let Some(row) = self.ready.next() else { return Ok(false) };
            run.restore(&self.window.saved, row.saved);
            for (call, result) in self.window.calls.calls.iter().zip(row.results) {
                run.slots[call.slot] = result;
            }
            Ok(true)
        })
    }
}

/// Computes one call for the rows of a partition, in order.
struct Computation<'p> {
    call: &'p WindowCall,
    /// The position of the call's inputs in each row.
    number: usize,
    descending: bool,
    dense_rank: u64,
    /// The rows that an aggregate has seen. A frame that only grows at its end reuses them.
    summed: Option<(Range<usize>, Accumulator)>,
}

impl Computation<'_> {
    async fn result(&mut self, rows: &[Row], at: usize, run: &mut Run<'_>) -> Result<Value> {
        let (call, number, peers) = (self.call, self.number, &rows[at].peers);
        let arg = |row: usize, arg: usize| rows[row].inputs[number].args[arg].clone();
        let mut positive = |arg: usize| match run.count(&call.args[arg], &call.name)? {
            0 => Err(Error::wrong_arguments(&call.name)),
            count => Ok(usize::try_from(count).unwrap_or(usize::MAX)),
        };
        Ok(match &call.function {
            WindowFunction::RowNumber => Value::UInt(at as u64 + 1),
            WindowFunction::Rank => Value::UInt(peers.start as u64 + 1),
            WindowFunction::DenseRank => {
                self.dense_rank += u64::from(peers.start == at);
                Value::UInt(self.dense_rank)
            }
            WindowFunction::PercentRank => {
                Value::Double(peers.start as f64 / (rows.len() - 1).max(1) as f64)
            }
            WindowFunction::CumeDist => Value::Double(peers.end as f64 / rows.len() as f64),
            WindowFunction::Ntile => {
                // The first tiles have one row more than the others.
                let tiles = positive(0)?;
                let (size, larger) = (rows.len() / tiles, rows.len() % tiles);
                let tile =
                    if at < larger * (size + 1) { at / (size + 1) } else { (at - larger) / size };
                Value::UInt(tile as u64 + 1)
            }
            WindowFunction::Lag | WindowFunction::Lead => {
                let distance = run.count(&call.args[1], &call.name)? as usize;
                let lags = matches!(call.function, WindowFunction::Lag);
                let other = if lags { at.checked_sub(distance) } else { at.checked_add(distance) };
                other
                    .filter(|&other| other < rows.len())
                    .map_or_else(|| arg(at, 2), |row| arg(row, 0))
            }
            WindowFunction::NthValue => {
                let skipped = positive(1)? - 1;
                self.frame(rows, at, run)?.nth(skipped).map_or(Value::Null, |row| arg(row, 0))
            }
            WindowFunction::FirstValue => {
                self.frame(rows, at, run)?.next().map_or(Value::Null, |row| arg(row, 0))
            }
            WindowFunction::LastValue => {
                self.frame(rows, at, run)?.next_back().map_or(Value::Null, |row| arg(row, 0))
            }
            WindowFunction::Aggregate(aggregate) => {
                let frame = self.frame(rows, at, run)?;
                self.summed.take_if(|(seen, _)| seen.start != frame.start || seen.end > frame.end);
                let start = || (frame.start..frame.start, aggregate.start());
                let (seen, accumulator) = self.summed.get_or_insert_with(start);
                for row in &rows[seen.end..frame.end] {
                    accumulator.add(&row.inputs[number].args, run.cx)?;
                    run.pause().await?;
                }
                seen.end = frame.end;
                accumulator.finish(run.cx)?
            }
        })
    }

    fn frame(&self, rows: &[Row], at: usize, run: &mut Run<'_>) -> Result<Range<usize>> {
        let start = self.edge(rows, at, false, run)?;
        Ok(start..self.edge(rows, at, true, run)?.max(start))
    }

    /// Returns the first position in the frame, or the first after it if `end`.
    fn edge(&self, rows: &[Row], at: usize, end: bool, run: &mut Run<'_>) -> Result<usize> {
        let (row, side) = (&rows[at], usize::from(end));
        let limit = &row.inputs[self.number].limits[side];
        Ok(match [&self.call.start, &self.call.end][side] {
            Edge::Unbounded => side * rows.len(),
            Edge::Rows { count, preceding } => {
                let count = run.count(count, "ROWS")? as usize;
                match preceding {
                    true => (at + side).saturating_sub(count),
                    false => (at + side).saturating_add(count).min(rows.len()),
                }
            }
            Edge::Range(_, comparator) if !limit.is_null() => rows.partition_point(|row| {
                let order = comparator.compare(&row.order_value, limit, run.cx).ok().flatten();
                // NULL sorts before all values.
                let order = order.unwrap_or(Ordering::Less);
                let order = if self.descending { order.reverse() } else { order };
                if end { order.is_le() } else { order.is_lt() }
            }),
            Edge::Peers | Edge::Range(..) => [row.peers.start, row.peers.end][side],
        })
    }
}
