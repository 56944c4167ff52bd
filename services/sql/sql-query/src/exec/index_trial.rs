//! Tries other indexes when a scan turns out to be long.
//!
//! No estimate is needed for that. An alternative reads only keys, and only in proportion to what
//! the scan has cost so far, so an alternative that loses adds a fixed share to the cost. One that
//! reaches its end has named all rows that can match.
//!
//! A plain read then goes on with those rows, in the order of the planned index and from where it
//! stands, so that nothing above it sees a difference. A locking read must lock the ranges of the
//! index that it uses, so it chooses before it starts.

use std::collections::{HashSet, VecDeque};

use bytes::Bytes;
use futures_util::future::try_join_all;
use resources::memory::Charge;
use sql_store::{Direction, KeyRange, View};
use sql_types::{Result, work};

use super::found::Found;
use super::ranges::{count_index_reads, optional_scan_spans, optional_spans};
use super::run::Run;
use super::span::{KEYS_PER_REQUEST, RANGES_AT_ONCE, Span};
use crate::errors::store_error;
use crate::ir::{Probe, Scan};
use crate::layout::{PRIMARY, successor};
use crate::plan::cost::{FETCH_COST, RANGE_COST};
use crate::plan::scan_options::FIRST_TRY_ENTRIES;

/// A scan that ends within this many entries meets no alternative.
const TRIAL_ENTRIES_MIN: usize = 128;
/// An alternative with more entries than this has lost.
const ALTERNATIVE_ENTRIES_MAX: usize = 1 << 16;
/// How many entries the alternatives may have read after each round that precedes a scan.
const ROUNDS: [usize; 3] = [FIRST_TRY_ENTRIES, 2_000, 20_000];
/// The winner's rows are kept while they are sorted if they fit this. Otherwise they are read again.
const KEPT_BYTES_MAX: usize = 4 << 20;
/// What a row's key takes beyond its bytes, as a key and later as a span.
const KEY_BYTES: usize = 200;

/// Reads the keys of the rows that some probes find.
struct Reader {
    spans: VecDeque<Span>,
    view: View,
    /// `None` if the entries are only counted.
    keys: Option<Vec<Bytes>>,
    entries: usize,
    /// The entries, and what the ranges have cost.
    work: usize,
    charge: Charge,
    /// Whether its keys do not fit the node's memory. It never reaches its end then.
    lacks_memory: bool,
}

impl Reader {
    fn new(spans: Vec<Span>, view: View, keeps_keys: bool) -> Reader {
        let (keys, charge) = (keeps_keys.then(Vec::new), Charge::default());
        Reader { spans: spans.into(), view, keys, entries: 0, work: 0, charge, lacks_memory: false }
    }

    /// Reads until it has done so much work in all. Returns whether it has found every key.
    async fn read_up_to(&mut self, work: usize, scan: &Scan, run: &mut Run<'_>) -> Result<bool> {
        while self.work < work && !self.spans.is_empty() && !self.lacks_memory {
            run.pause().await?;
            if let Some(span) = self.spans.pop_front_if(|it| it.point && it.index == PRIMARY) {
                self.add(span.range.start);
                continue;
            }
            let left = work - self.work;
            let count = self.spans.len().min(RANGES_AT_ONCE).min(left.div_ceil(32));
            let (transaction, view) = (run.transaction, self.view);
            let reads = self.spans.drain(..count).map(|span| async move {
                let keys = transaction.scan(span.range.clone(), Direction::Forward, view);
                // An own write may hide the entry of another row in a unique index.
                let hides = span.index != PRIMARY && scan.layout.indexes[span.index].unique;
                let mut keys = keys.expecting(left / count + 1).showing_replaced(hides);
                Ok((keys.next_page().await?, keys.is_finished(), span))
            });
            let reads: Vec<_> = reads.collect();
            let pages = try_join_all(reads).await.map_err(store_error)?;
            for (page, is_finished, mut span) in pages.into_iter().rev() {
                let index = span.index;
                self.work += if span.point { 1 } else { RANGE_COST as usize };
                if let Some((last, _)) = page.last().filter(|_| !is_finished) {
                    span.range.start = successor(last);
                    span.point = false;
                    self.spans.push_front(span);
                }
                work::spend(20 * page.len())?;
                for (key, data) in page {
                    self.add(Bytes::copy_from_slice(&Found::new(scan, index, key, data)?.key));
                }
            }
        }
        Ok(self.spans.is_empty() && !self.lacks_memory)
    }

    fn add(&mut self, key: Bytes) {
        self.entries += 1;
        self.work += 1;
        if let Some(keys) = &mut self.keys {
            // Most readers have too few keys to be charged.
            if keys.len() % 64 == 63 {
                self.lacks_memory |= !self.charge.grow_now(64 * (KEY_BYTES + key.len()));
            }
            keys.push(key);
        }
    }
}

/// The alternatives of a plain read.
#[derive(Default)]
pub(super) struct Trial {
    /// The alternatives that have been opened, in their order. One that has failed is `None`.
    readers: Vec<Option<Reader>>,
    entries: usize,
    /// What the scan has cost, in rows.
    cost: usize,
    /// How much the alternatives were last allowed to read.
    allowed: usize,
    is_over: bool,
    /// The memory of the winner's keys and rows.
    charge: Option<Charge>,
}

/// What remains of a scan, in its order.
pub(super) enum Rest {
    Rows(Vec<Found>),
    Keys(Vec<Bytes>),
}

impl Trial {
    /// Lets the alternative that is expected to win read before the scan does.
    pub async fn lead(&mut self, scan: &Scan, run: &mut Run<'_>) -> Result<Option<Rest>> {
        self.try_others(1, scan.options.head_start, None, scan, run).await
    }

    /// Notes a page that the scan has read but not returned, and lets the alternatives catch up.
    pub async fn follow(
        &mut self,
        page: &[Found],
        scan: &Scan,
        run: &mut Run<'_>,
    ) -> Result<Option<Rest>> {
        let Some(first) = page.first() else { return Ok(None) };
        let fetches = first.entry.is_some() && !scan.covering;
        let cost = page.len() * if fetches { 1 + FETCH_COST as usize } else { 1 };
        self.follow_from(first.position().clone(), (page.len(), cost), scan, run).await
    }

    /// The same for a scan that has returned all rows before the key `from`, and no others.
    pub async fn follow_from(
        &mut self,
        from: Bytes,
        (entries, cost): (usize, usize),
        scan: &Scan,
        run: &mut Run<'_>,
    ) -> Result<Option<Rest>> {
        if self.is_over {
            return Ok(None);
        }
        self.entries += entries;
        self.cost += cost;
        let allowed = (self.cost / scan.options.pace).max(FIRST_TRY_ENTRIES);
        if self.entries < TRIAL_ENTRIES_MIN || allowed < 2 * self.allowed {
            return Ok(None);
        }
        self.allowed = allowed.min(ALTERNATIVE_ENTRIES_MAX);
        let (count, from) = (scan.options.alternatives.len(), Some(from));
        let rest = self.try_others(count, self.allowed, from, scan, run).await?;
        if self.allowed == ALTERNATIVE_ENTRIES_MAX {
            (self.is_over, self.readers) = (true, Vec::new());
        }
        Ok(rest)
    }

    async fn try_others(
        &mut self,
        count: usize,
        allowed: usize,
        from: Option<Bytes>,
        scan: &Scan,
        run: &mut Run<'_>,
    ) -> Result<Option<Rest>> {
        for (at, probes) in scan.options.alternatives.iter().enumerate().take(count) {
            if at == self.readers.len() {
                let spans = optional_spans(&scan.layout, probes, run).await;
                self.readers.push(spans.map(|spans| Reader::new(spans, View::Snapshot, true)));
            }
            let Some(reader) = &mut self.readers[at] else { continue };
            if reader.read_up_to(allowed, scan, run).await? {
                let (keys, mut charge) = (reader.keys.take(), std::mem::take(&mut reader.charge));
                (self.is_over, self.readers) = (true, Vec::new());
                count_index_reads(scan, probes, run);
                let rest = in_order(keys.unwrap_or_default(), from, &mut charge, scan, run).await?;
                self.charge = Some(charge);
                return Ok(Some(rest));
            }
        }
        Ok(None)
    }
}

/// Puts rows into the order of the scan, and drops those that come before the key `from`.
async fn in_order(
    mut keys: Vec<Bytes>,
    from: Option<Bytes>,
    charge: &mut Charge,
    scan: &Scan,
    run: &mut Run<'_>,
) -> Result<Rest> {
    work::sort_by(&mut keys, |a, b| a.cmp(b))?;
    keys.dedup();
    let index = scan.probes[0].index;
    if scan.probes.iter().any(|probe| probe.index != index) {
        // Such a scan has no order, and knows which rows it has returned.
        return Ok(Rest::Keys(keys));
    }
    let is_ahead = |position: &Bytes| match &from {
        Some(from) if scan.backward => position <= from,
        Some(from) => position >= from,
        None => true,
    };
    if index == PRIMARY {
        keys.retain(is_ahead);
        if scan.backward {
            keys.reverse();
        }
        return Ok(Rest::Keys(keys));
    }
    let (mut rows, mut kept_bytes) = (Vec::new(), 0);
    for keys in keys.chunks(KEYS_PER_REQUEST) {
        let stored = run.transaction.get_many(keys, View::Snapshot).await.map_err(store_error)?;
        for (key, data) in keys.iter().zip(stored) {
            let Some(data) = data else { continue };
            run.pause().await?;
            run.rows_examined += 1;
            let mut row = Found::new(scan, PRIMARY, key.clone(), data)?;
            row.load(scan, run)?;
            let position = scan.layout.entry(index, key, &run.slots[scan.first..]).key;
            if is_ahead(&position) {
                kept_bytes += row.data.len();
                if kept_bytes > KEPT_BYTES_MAX {
                    row.data = Bytes::new();
                }
                charge.grow(position.len() + row.data.len())?;
                rows.push((position, row));
            }
        }
    }
    work::sort_by(&mut rows, |a, b| (&a.0, &a.1.key).cmp(&(&b.0, &b.1.key)))?;
    if scan.backward {
        rows.reverse();
    }
    let rows = rows.into_iter().map(|(_, row)| row);
    Ok(match kept_bytes > KEPT_BYTES_MAX {
        true => Rest::Keys(rows.map(|row| row.key).collect()),
        false => Rest::Rows(rows.collect()),
    })
}

/// The rows that a second index finds.
pub(super) struct Intersection {
    pub keys: HashSet<Bytes>,
    _charge: Charge,
}

/// Reads the keys of the scan's intersection, unless there are far more than expected.
pub(super) async fn intersection(scan: &Scan, run: &mut Run<'_>) -> Result<Option<Intersection>> {
    let Some((probes, most)) = &scan.options.intersection else { return Ok(None) };
    let Some(spans) = optional_spans(&scan.layout, probes, run).await else { return Ok(None) };
    let mut reader = Reader::new(spans, View::Snapshot, true);
    let is_complete = reader.read_up_to(*most, scan, run).await?;
    count_index_reads(scan, probes, run);
    run.rows_examined += reader.entries as u64;
    let keys = reader.keys.filter(|_| is_complete);
    Ok(keys.map(|keys| Intersection { keys: keys.into_iter().collect(), _charge: reader.charge }))
}

/// An alternative that has far fewer entries than the planned spans.
pub(super) struct Winner<'p> {
    pub probes: &'p [Probe],
    entries: usize,
    pub spans: Vec<Span>,
}

/// Counts the planned spans and the alternatives in rounds, until one of them ends. It neither
/// locks nor takes a snapshot. A scan that wants few rows allows only short rounds.
pub(super) async fn settle<'p>(
    scan: &'p Scan,
    planned: &[Span],
    wanted: Option<usize>,
    run: &mut Run<'_>,
) -> Result<Option<Winner<'p>>> {
    let (mut own, mut alternatives) =
        (Reader::new(planned.to_vec(), View::Newest, false), Vec::new());
    let most = wanted.map_or(usize::MAX, |wanted| wanted.saturating_mul(10).max(ROUNDS[0]));
    for allowed in ROUNDS.into_iter().filter(|&allowed| allowed <= most) {
        if own.read_up_to(2 * allowed, scan, run).await? {
            break;
        }
        for probes in scan.options.alternatives.iter().filter(|_| allowed == ROUNDS[0]) {
            if let Some(spans) = optional_spans(&scan.layout, probes, run).await {
                alternatives.push((Reader::new(spans.clone(), View::Newest, false), probes, spans));
            }
        }
        for (reader, probes, spans) in &mut alternatives {
            if reader.read_up_to(allowed, scan, run).await? {
                let (probes, spans) = (&probes[..], std::mem::take(spans));
                return Ok(Some(Winner { probes, entries: reader.entries, spans }));
            }
        }
    }
    Ok(None)
}

/// For EXPLAIN: the probes that the scan would end up with, and the number of their entries if they
/// have at most `most`.
pub(crate) async fn index_dive<'p>(
    scan: &'p Scan,
    most: usize,
    run: &mut Run<'_>,
) -> Result<Option<(&'p [Probe], Option<usize>)>> {
    let Some(planned) = optional_scan_spans(scan, run).await else {
        return Ok(None);
    };
    let leader = scan.options.alternatives.first().filter(|_| scan.options.alternative_leads());
    if let Some(probes) = leader
        && let Some(spans) = optional_spans(&scan.layout, probes, run).await
    {
        let mut reader = Reader::new(spans, View::Newest, false);
        if reader.read_up_to(scan.options.head_start, scan, run).await? {
            return Ok(Some((probes, Some(reader.entries))));
        }
    }
    if !scan.options.alternatives.is_empty() {
        let wanted = run.rows_for(scan.limit.as_ref())?;
        if let Some(winner) = settle(scan, &planned, wanted, run).await? {
            return Ok(Some((winner.probes, Some(winner.entries))));
        }
    }
    let mut reader = Reader::new(planned, View::Newest, false);
    let is_complete = reader.read_up_to(most, scan, run).await?;
    Ok(Some((&scan.probes, is_complete.then_some(reader.entries))))
}

/// Returns the span that stands for one row.
pub(super) fn row_span(key: Bytes) -> Span {
    Span { index: PRIMARY, range: KeyRange { start: key, end: None }, point: true }
}
