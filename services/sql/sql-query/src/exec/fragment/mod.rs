//! The part of a query that runs on the leader of a shard.
//!
//! A [`Fragment`] filters the rows of one table, and returns some of their columns, the first rows
//! of an order, or partial aggregates. `sql_store` chooses the nodes, and returns their answers in
//! the order of the keys. So the groups, their first rows and the ties of a sort come out as they do
//! on one node.
//!
//! A node that meets an error declines, and the sender meets the same error when it reads those keys
//! itself. The same holds for a warning, unless the query is sure to read all rows of the step.

mod expression;
mod server;

use bytes::Bytes;
use resources::memory::{Charge, charge};
use serde::{Deserialize, Serialize};
use sql_store::{Part, Pieces};
use sql_types::{Aggregate, Error, Level, Result, Value, Warning, portable, row};

use super::run::Run;
use super::selection::Selection;
use crate::errors::store_error;
use crate::ir::{Aggregation, Expr, Scan, Slot, Sort, slots_of};
use crate::revision::REVISION;
pub(super) use expression::is_portable;
pub use server::serve_fragments;

/// Nodes work for each other only if they agree on this. The number is that of the messages' form.
const VERSION: (u32, u32, &str) = (2, REVISION, env!("CARGO_PKG_VERSION"));
const FRAGMENT_BYTES_MAX: usize = 512 << 10;
/// The most memory that a step fills, and its largest share of the statement's. All groups of an
/// answer are kept, even if the statement has begun to spill.
const STEP_BYTES_MAX: usize = 4 << 20;
const STEP_MEMORY_SHARE: usize = 16;
/// A sort that keeps more rows gets all of them.
const TOP_ROWS_MAX: usize = 10_000;
/// How many values a partial aggregate has.
pub(super) const PARTIAL_VALUES: usize = size_of::<sql_types::Partial>() / size_of::<Value>();

/// What the operator above a scan lets other nodes do with the rows.
#[derive(Clone, Copy)]
pub(super) enum Reduction<'p> {
    None,
    /// They may drop all but so many of the first rows.
    Top(&'p Sort, usize),
    /// They may return groups. The scan leaves each in [`Run::partial`].
    Groups(&'p Aggregation),
}

#[derive(Serialize, Deserialize)]
struct Fragment {
    slot_count: usize,
    /// The values that it reads from the rows of enclosing queries and joins.
    outer: Vec<(Slot, Value)>,
    selection: Selection,
    /// The slots that are returned for each row, or for the first row of each group.
    returned: Vec<Slot>,
    output: Output,
    returns_warnings: bool,
    /// A step ends once its result takes this much memory.
    bytes_max: usize,
}

#[derive(Serialize, Deserialize)]
enum Output {
    /// A step may end once it has so many.
    Rows(Option<usize>),
    /// Each key has whether it is descending.
    Top { keys: Vec<(Expr, bool)>, count: usize },
    /// The slots of a group are followed by its keys, and by the partial result of each call.
    Groups { keys: Vec<Expr>, calls: Vec<(Aggregate, Option<Expr>)> },
}

/// What comes before the rows in an answer.
#[derive(Default)]
struct Summary {
    rows_read: u64,
    rows_matched: u64,
    rows_sent: u64,
    warning_count: usize,
    warnings: Vec<Warning>,
}

/// The pieces of a range of which other nodes read some.
pub(super) struct Remote {
    pieces: Pieces,
    /// Whether the nodes have been given the fragment that the scan needs now.
    is_prepared: bool,
    sent: Option<Fragment>,
}

/// The rows or groups of one answer.
#[derive(Default)]
pub(super) struct Received {
    rows_left: u64,
    slots: Vec<Slot>,
    /// For groups, how many values follow those of the slots.
    partial_values: Option<usize>,
    values: std::vec::IntoIter<Value>,
    _charge: Option<Charge>,
}

impl Remote {
    pub fn new(pieces: Pieces) -> Remote {
        Remote { pieces, is_prepared: false, sent: None }
    }

    pub fn outdate(&mut self) {
        self.is_prepared = false;
    }

    /// Sends the fragment that does the most work and can travel, if there is one.
    pub fn prepare(
        &mut self,
        selection: &Selection,
        reduction: Reduction<'_>,
        wanted: Option<usize>,
        run: &mut Run<'_>,
    ) {
        if std::mem::replace(&mut self.is_prepared, true) {
            return;
        }
        let encoded = [reduction, Reduction::None].into_iter().find_map(|reduction| {
            let fragment = Fragment::new(selection, reduction, wanted, run)?;
            let bytes = fragment.encode(run)?;
            Some((fragment, bytes.into()))
        });
        let bytes;
        (self.sent, bytes) = encoded.unzip();
        self.pieces.send(bytes, wanted.is_none());
    }

    pub fn position(&self) -> Option<&Bytes> {
        self.pieces.position()
    }

    pub async fn next(&mut self) -> Result<Option<Part>> {
        self.pieces.next().await.map_err(store_error)
    }

    /// Decodes an answer, and counts its rows and warnings as the statement's own.
    pub fn receive(
        &self,
        scan: &Scan,
        node: u64,
        answer: &Bytes,
        run: &mut Run<'_>,
    ) -> Result<Received> {
        let unreadable = || Error::internal(format!("The answer of node {node} is unreadable"));
        let fragment = self.sent.as_ref().ok_or_else(unreadable)?;
        sql_types::work::spend(4 * answer.len())?;
        let mut values = row::decode_values(answer)?.into_iter();
        let _charge = Some(charge(values.len() * size_of::<Value>())?);
        let summary = Summary::take(&mut values).ok_or_else(unreadable)?;
        let (slots, partial_values) = (fragment.returned.clone(), fragment.output.partial_values());
        let width = slots.len() + partial_values.unwrap_or(0);
        if summary.rows_sent.checked_mul(width as u64) != Some(values.len() as u64) {
            return Err(unreadable());
        }
        if let Some(profile) = &mut run.profile {
            let nodes = &mut profile.entry(std::ptr::from_ref(scan).addr()).or_default().nodes;
            let done = nodes.entry(node).or_default();
            done.work = fragment.output.name();
            done.steps += 1;
            done.rows_read += summary.rows_read;
            done.rows_matched += summary.rows_matched;
            done.rows_sent += summary.rows_sent;
            done.bytes += answer.len() as u64;
        }
        run.rows_examined += summary.rows_read;
        run.cx.record_all(summary.warnings, summary.warning_count);
        Ok(Received { rows_left: summary.rows_sent, slots, partial_values, values, _charge })
    }
}

impl Received {
    pub fn is_empty(&self) -> bool {
        self.rows_left == 0
    }

    /// Puts the next row or group into the slots, if there is one.
    pub fn restore(&mut self, run: &mut Run<'_>) -> bool {
        if self.is_empty() {
            return false;
        }
        self.rows_left -= 1;
        run.restore(&self.slots, self.values.by_ref().take(self.slots.len()));
        run.partial = self.partial_values.map(|count| self.values.by_ref().take(count).collect());
        true
    }
}

impl Fragment {
    fn new(
        selection: &Selection,
        reduction: Reduction<'_>,
        wanted: Option<usize>,
        run: &mut Run<'_>,
    ) -> Option<Fragment> {
        let (own, mut returns_warnings) = (selection.slots(), false);
        let mut fold = |expr: &Expr| run.folded(expr).unwrap_or_else(|| expr.clone());
        let (mut returned, output) = match reduction {
            Reduction::None => (own.clone(), Output::Rows(wanted)),
            Reduction::Top(_, count) if count > TOP_ROWS_MAX => return None,
            Reduction::Top(Sort { keys, saved, .. }, count) => {
                let read = slots_of(keys.iter().map(|key| &key.expr));
                let keys = keys.iter().map(|key| (fold(&key.expr), key.descending)).collect();
                ([&saved[..], &read].concat(), Output::Top { keys, count })
            }
            Reduction::Groups(Aggregation { grouping, saved, sorted, .. }) => {
                let calls = grouping.calls.iter().map(|call| {
                    let is_plain = !call.distinct && call.order.is_empty() && call.args.len() <= 1;
                    is_plain.then(|| (call.aggregate.clone(), call.args.first().map(&mut fold)))
                });
                let calls = calls.collect::<Option<_>>()?;
                let keys = grouping.keys.iter().map(fold).collect();
                // Sorted groups stream, so a limit may end the query before the step's last row.
                returns_warnings = !sorted || grouping.keys.is_empty();
                (saved.clone(), Output::Groups { keys, calls })
            }
        };
        let is_own = |slot: &Slot| own.binary_search(slot).is_ok();
        returned.retain(is_own);
        returned.sort_unstable();
        returned.dedup();
        let exprs = [output.exprs(), Vec::from_iter(&selection.condition)].concat();
        returns_warnings &= exprs.iter().all(|it| is_portable(it) && !expression::has_list(it));
        let outer = slots_of(exprs).into_iter().filter(|slot| !is_own(slot));
        let outer = outer.map(|slot| (slot, run.slots[slot].clone())).collect();
        let (slot_count, selection) = (run.slots.len(), selection.clone());
        let bytes_max = (run.settings.memory_bytes_max / STEP_MEMORY_SHARE).min(STEP_BYTES_MAX);
        Some(Fragment {
            slot_count,
            outer,
            selection,
            returned,
            output,
            returns_warnings,
            bytes_max,
        })
    }

    /// Returns `None` if it is too large, or has something that only this node can compute.
    fn encode(&self, run: &Run<'_>) -> Option<Vec<u8>> {
        let values = run.parameters.iter().chain(self.outer.iter().map(|(_, value)| value));
        if values.map(Value::size).sum::<usize>() > FRAGMENT_BYTES_MAX {
            return None;
        }
        let bytes = portable::encode(&(VERSION, &*run.cx, run.parameters, self))?;
        sql_types::work::report(10 * bytes.len());
        (bytes.len() <= FRAGMENT_BYTES_MAX).then_some(bytes)
    }
}

impl Output {
    fn exprs(&self) -> Vec<&Expr> {
        match self {
            Output::Rows(_) => Vec::new(),
            Output::Top { keys, .. } => keys.iter().map(|(expr, _)| expr).collect(),
            Output::Groups { keys, calls } => {
                keys.iter().chain(calls.iter().flat_map(|(_, arg)| arg)).collect()
            }
        }
    }

    fn partial_values(&self) -> Option<usize> {
        let Output::Groups { keys, calls } = self else { return None };
        Some(keys.len() + PARTIAL_VALUES * calls.len())
    }

    fn name(&self) -> &'static str {
        match self {
            Output::Rows(_) => "rows",
            Output::Top { .. } => "first rows",
            Output::Groups { .. } => "groups",
        }
    }
}

impl Summary {
    fn put(self, out: &mut Vec<u8>) {
        let Summary { rows_read, rows_matched, rows_sent, warning_count, warnings } = self;
        let (all, kept) = (warning_count as u64, warnings.len() as u64);
        row::encode_values(&[rows_read, rows_matched, rows_sent, all, kept].map(Value::UInt), out);
        for Warning { level, error } in warnings {
            let (is_note, code) = (u64::from(level == Level::Note), u64::from(error.code));
            row::encode_values(&[is_note.into(), code.into(), error.message.into()], out);
        }
    }

    fn take(values: &mut impl Iterator<Item = Value>) -> Option<Summary> {
        let number =
            |value| if let Some(Value::UInt(number)) = value { Some(number) } else { None };
        let [rows_read, rows_matched, rows_sent, all, kept] =
            std::array::from_fn(|_| number(values.next()));
        let warnings = (0..kept?).map(|_| {
            let level = if number(values.next())? == 1 { Level::Note } else { Level::Warning };
            let code = number(values.next())?.try_into().ok()?;
            Some(Warning { level, error: Error::new(code, values.next()?.as_str()?) })
        });
        Some(Summary {
            rows_read: rows_read?,
            rows_matched: rows_matched?,
            rows_sent: rows_sent?,
            warning_count: all?.try_into().ok()?,
            warnings: warnings.collect::<Option<_>>()?,
        })
    }
}
