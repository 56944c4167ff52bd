//! Computes the ranges of keys that the probes of a scan stand for.

use std::collections::{BTreeSet, HashSet};

use bytes::Bytes;
use resources::memory::Charge;
use sql_store::{Direction, Isolation, KeyRange, View};
use sql_types::work::{self, spend};
use sql_types::{Comparator, Kind, Result, Type, Value, key};

use super::found::Found;
use super::key_sets::{beside_limit, extend, first_values, outside, pattern_prefix};
use super::locking::Locking;
use super::outdated_offsets::refuse_outdated;
use super::run::Run;
use super::span::Span;
use crate::errors::store_error;
use crate::ir::{Bound, Choice, Expr, Lock, Probe, Scan, Slot};
use crate::layout::{Layout, PRIMARY, Part};
use crate::plan::key_parts;
use crate::schema::TableKind;
use crate::topics::MAY_USE_GROUP;

/// Lists for several parts of an index are not combined into more keys than this.
const COMBINATIONS_MAX: usize = 10_000;
/// A longer string is not made into a key, which could take many times its memory.
const PROBE_BYTES_MAX: usize = 64 << 10;
/// A bound is not made into several ranges for more keys than this.
const SPLIT_KEYS_MAX: usize = 64;
/// What a span takes beyond its two keys.
const SPAN_BYTES: usize = 200;

/// The memory of the spans while they are computed. Most scans have too few to be charged.
#[derive(Default)]
struct SpanBytes {
    uncharged: usize,
    charge: Option<Charge>,
}

impl SpanBytes {
    fn add(&mut self, key: &[u8]) -> Result<()> {
        let bytes = SPAN_BYTES + 2 * key.len();
        self.uncharged += bytes;
        if self.uncharged > 64 * SPAN_BYTES {
            self.charge.get_or_insert_default().grow(std::mem::take(&mut self.uncharged))?;
        }
        spend(bytes)
    }
}

/// Returns disjoint spans in the order of their keys.
pub(super) async fn spans(scan: &Scan, run: &mut Run<'_>) -> Result<Vec<Span>> {
    if let Some(key) = only_key(scan, run) {
        return Ok(vec![Span { index: PRIMARY, range: KeyRange::of_prefix(&key), point: true }]);
    }
    if scan.probes.iter().any(|it| it.index == PRIMARY && !it.is_restricted() && !scan.saves_sort) {
        run.session.count_table_scan();
    }
    count_index_reads(scan, &scan.probes, run);
    let mut spans = spans_of(&scan.layout, &scan.probes, run).await?;
    if !scan.options.narrowings.is_empty() {
        spans = Box::pin(narrowed(scan, spans, |_| true, run)).await;
    }
    let locks = scan.lock.is_some() || run.transaction.isolation() == Isolation::Serializable;
    if locks && scan.layout.table.kind == TableKind::Offsets {
        Box::pin(refuse_outdated(scan, &spans, run)).await?;
        return Box::pin(within_own_groups(scan, spans, run)).await;
    }
    Ok(spans)
}

/// Tells the session that a scan finds its rows by these probes.
pub(super) fn count_index_reads(scan: &Scan, probes: &[Probe], run: &mut Run<'_>) {
    for probe in probes.iter().filter(|probe| probe.index != PRIMARY) {
        run.session.count_index_read(scan.layout.table.id, scan.layout.indexes[probe.index].id);
    }
}

/// Returns the key of a scan that looks up one row by a literal or a parameter for each part of its
/// primary key, unless one of those needs more than the exact conversion.
pub(super) fn only_key(scan: &Scan, run: &Run<'_>) -> Option<Vec<u8>> {
    let probe = scan.primary_probe().filter(|_| scan.finds_one_row())?;
    let index = &scan.layout.indexes[PRIMARY];
    let mut key = Vec::with_capacity(48);
    key.extend_from_slice(&index.prefix);
    for (choice, &part) in probe.equal.iter().zip(&index.parts) {
        let (Choice::List(sources), ty) = (choice, &scan.layout.table.columns[part.column].ty)
        else {
            return None;
        };
        let value = run.leaf(&sources[0]).filter(|_| sources[0].as_slot().is_none())?;
        if ty.kind == Kind::Enum || value.string_bytes() > PROBE_BYTES_MAX {
            return None;
        }
        scan.layout.encode_part(part, &exact_key(value, &sources[0], ty, run)?, &mut key);
    }
    (!index.parts.is_empty()).then_some(key)
}

/// The same as [`spans`] for immediate probes that the result does not depend on. They raise no
/// warning or error, and have no spans instead.
pub(super) async fn optional_spans(
    layout: &Layout,
    probes: &[Probe],
    run: &mut Run<'_>,
) -> Option<Vec<Span>> {
    let own = run.begin_trial();
    let spans = spans_of(layout, probes, run).await;
    *run.cx = own;
    spans.ok()
}

/// The spans of a scan, if they can be computed without running any of the statement.
pub(super) async fn optional_scan_spans(scan: &Scan, run: &mut Run<'_>) -> Option<Vec<Span>> {
    let is_known = |probe: &Probe| probe.is_immediate() && !probe.is_correlated();
    let is_stored = scan.layout.table.kind == TableKind::Stored && scan.search.is_none();
    if !is_stored || !scan.probes.iter().all(is_known) {
        return None;
    }
    let spans = optional_spans(&scan.layout, &scan.probes, run).await?;
    Some(narrowed(scan, spans, is_known, run).await)
}

/// Returns the spans that a scan has for any of some outer rows, whose values go to `slots`. It
/// raises no warning, and leaves out the rows that would.
pub(super) async fn spans_for_rows(
    scan: &Scan,
    slots: &[Slot],
    rows: Vec<Vec<Value>>,
    run: &mut Run<'_>,
) -> Result<Vec<Span>> {
    let (own, current, mut all) = (run.begin_trial(), run.save(slots), Vec::new());
    for row in rows {
        run.restore(slots, row);
        if let Ok(spans) = spans_of(&scan.layout, &scan.probes, run).await {
            all.extend(narrowed(scan, spans, |_| true, run).await);
        }
        if all.len() >= COMBINATIONS_MAX {
            break;
        }
    }
    *run.cx = own;
    run.restore(slots, current);
    disjoint(all)
}

async fn spans_of(layout: &Layout, probes: &[Probe], run: &mut Run<'_>) -> Result<Vec<Span>> {
    let (mut spans, mut bytes) = (Vec::new(), SpanBytes::default());
    for probe in probes {
        add_spans(layout, probe, &mut spans, &mut bytes, run).await?;
    }
    disjoint(spans)
}

/// Sorts spans, and joins those that overlap.
fn disjoint(mut spans: Vec<Span>) -> Result<Vec<Span>> {
    spans.retain(|span| !span.range.is_empty());
    work::sort_by(&mut spans, |a, b| a.range.start.cmp(&b.range.start))?;
    spans.dedup_by(|next, kept| {
        let overlaps = kept.range.contains(&next.range.start);
        if overlaps {
            // Every range lies within one index, and so has an end.
            kept.range.end = kept.range.end.take().max(next.range.end.take());
            kept.point &= next.point;
        }
        overlaps
    });
    Ok(spans)
}

/// Cuts spans down to the keys that each of the scan's usable narrowings finds too.
async fn narrowed(
    scan: &Scan,
    mut spans: Vec<Span>,
    is_usable: fn(&Probe) -> bool,
    run: &mut Run<'_>,
) -> Vec<Span> {
    for probes in &scan.options.narrowings {
        if probes.iter().all(is_usable)
            && let Some(allowed) = optional_spans(&scan.layout, probes, run).await
        {
            spans = within(&spans, allowed.into_iter().map(|span| span.range));
        }
    }
    spans
}

/// Cuts the spans of the offsets down to the groups that the user may use, so that it locks neither
/// the rows nor the gaps of others.
async fn within_own_groups(scan: &Scan, spans: Vec<Span>, run: &mut Run<'_>) -> Result<Vec<Span>> {
    // Only a rule for all groups covers this name.
    if may_use_group(&Value::Text(String::from("*").into()), run).await? {
        return Ok(spans);
    }
    let mut own = OwnGroups::default();
    if let Some(groups) = named_groups(scan, run).await? {
        for group in groups {
            own.add(scan, &group, run).await?;
        }
        return Ok(within_prefixes(&spans, &own.prefixes));
    }
    // A plain query gets here only under SERIALIZABLE.
    let locking = Locking::new(scan.lock.unwrap_or(Lock::SHARED), run).filter(|it| it.gaps);
    loop {
        let known = own.prefixes.len();
        own.add_stored(scan, &spans, run).await?;
        let (within, has_new) =
            (within_prefixes(&spans, &own.prefixes), own.prefixes.len() > known);
        let Some(Locking { mode, wait, .. }) = locking.filter(|_| has_new) else {
            return Ok(within);
        };
        // A transaction that holds one of these locks may add a group, so they are listed again.
        for span in within {
            run.pause().await?;
            run.transaction.lock_range(span.range, mode, wait).await.map_err(store_error)?;
        }
    }
}

/// The key prefixes of groups that the user may use.
#[derive(Default)]
struct OwnGroups {
    prefixes: BTreeSet<Vec<u8>>,
    bytes: SpanBytes,
}

impl OwnGroups {
    async fn add(&mut self, scan: &Scan, group: &Value, run: &mut Run<'_>) -> Result<()> {
        run.pause().await?;
        if may_use_group(group, run).await? {
            let index = &scan.layout.indexes[PRIMARY];
            let prefix = extend(&scan.layout, &index.prefix, index.parts[0], group);
            if !self.prefixes.contains(&prefix) {
                self.bytes.add(&prefix)?;
                self.prefixes.insert(prefix);
            }
        }
        Ok(())
    }

    /// Adds those that have rows in some spans of the offsets. Each row counts as examined.
    async fn add_stored(&mut self, scan: &Scan, spans: &[Span], run: &mut Run<'_>) -> Result<()> {
        let mut last = Value::Null;
        for span in spans {
            let range = span.range.clone();
            let mut rows = run.transaction.scan(range, Direction::Forward, View::Newest);
            while let Some((key, data)) = rows.next().await.map_err(store_error)? {
                run.pause().await?;
                run.rows_examined += 1;
                Found::new(scan, PRIMARY, key, data)?.load(scan, run)?;
                if last.as_str() != run.slots[scan.first].as_str() {
                    last = run.slots[scan.first].clone();
                    self.add(scan, &last, run).await?;
                }
            }
        }
        Ok(())
    }
}

fn within_prefixes(spans: &[Span], prefixes: &BTreeSet<Vec<u8>>) -> Vec<Span> {
    within(spans, prefixes.iter().map(|prefix| KeyRange::of_prefix(prefix)))
}

/// Returns the parts of the spans that lie in some disjoint ranges, which come in order.
fn within(spans: &[Span], ranges: impl Iterator<Item = KeyRange>) -> Vec<Span> {
    let mut own = Vec::new();
    for group in ranges {
        let ends_before = |it: &Span| it.range.end.as_ref().is_some_and(|end| *end <= group.start);
        let later = spans[spans.partition_point(ends_before)..].iter();
        let cut = later.map(|span| Span { range: span.range.and(&group), ..*span });
        own.extend(cut.take_while(|span| !span.range.is_empty()));
    }
    own
}

/// The groups that a scan of the offsets names, unless it reads others too.
async fn named_groups(scan: &Scan, run: &mut Run<'_>) -> Result<Option<Vec<Value>>> {
    let (part, mut groups) = (scan.layout.indexes[PRIMARY].parts[0], Vec::new());
    for probe in &scan.probes {
        let Some(choice) = probe.equal.first() else { return Ok(None) };
        let Some(named) = choice_values(&scan.layout, part, choice, run).await? else {
            return Ok(None);
        };
        groups.extend(named);
    }
    Ok(Some(groups))
}

async fn may_use_group(group: &Value, run: &mut Run<'_>) -> Result<bool> {
    let answer = run.session.call(MAY_USE_GROUP, std::slice::from_ref(group)).await?;
    Ok(answer.truth(run.cx)? == Some(true))
}

async fn add_spans(
    layout: &Layout,
    probe: &Probe,
    spans: &mut Vec<Span>,
    bytes: &mut SpanBytes,
    run: &mut Run<'_>,
) -> Result<()> {
    let index = &layout.indexes[probe.index];
    // Each prefix comes with whether it has a NULL, which a unique index allows many times, and with
    // the row of `tuples` that it was made of.
    let mut prefixes = vec![(index.prefix.to_vec(), false, 0)];
    let mut tuples: Option<&Choice> = None;
    let mut matched = 0;
    let parts: Vec<Part> = key_parts(layout, probe.index).take(probe.equal.len() + 1).collect();
    for (choice, &part) in probe.equal.iter().zip(&parts) {
        let values = match choice {
            Choice::Every => Box::pin(first_values(layout, probe.index, run)).await?,
            _ => choice_values(layout, part, choice, run).await?,
        };
        let Some(values) = values else { break };
        let is_paired = tuples.is_some_and(|first| first.is_paired_with(choice));
        let count = if is_paired { 1 } else { values.len() };
        if prefixes.len().min(count) > 1 && prefixes.len() * count > COMBINATIONS_MAX {
            break;
        }
        let begins_tuples = tuples.is_none() && choice.is_paired_with(choice);
        tuples = tuples.or(begins_tuples.then_some(choice));
        for (prefix, has_null, row) in std::mem::take(&mut prefixes) {
            let skipped = if is_paired { row } else { 0 };
            for (at, value) in values[skipped..][..count].iter().enumerate() {
                let key = extend(layout, &prefix, part, value);
                bytes.add(&key)?;
                prefixes.push((
                    key,
                    has_null || value.is_null(),
                    if begins_tuples { at } else { row },
                ));
            }
        }
        matched += 1;
    }
    let mut bounds = Vec::new();
    for bound in probe.bounds.iter().filter(|_| matched == probe.equal.len()) {
        let value = match bound {
            Bound::Lower { value, .. } | Bound::Upper { value, .. } | Bound::Pattern(value, _) => {
                match run.evaluate(value).await? {
                    Value::Null => return Ok(()),
                    value if value.string_bytes() > PROBE_BYTES_MAX => continue,
                    value => value,
                }
            }
            Bound::NotNull | Bound::Except(_) => Value::Null,
        };
        let excepted = match bound {
            Bound::Except(values) => {
                let list = Choice::List(values.clone());
                Box::pin(choice_values(layout, parts[matched], &list, run)).await?
            }
            _ => None,
        };
        bounds.push((bound, value, excepted.unwrap_or_default()));
    }
    let may_split = prefixes.len() <= SPLIT_KEYS_MAX;
    for (prefix, has_null, _) in prefixes {
        let mut sets = Vec::new();
        let mut range = KeyRange::of_prefix(&prefix);
        spend(SPAN_BYTES)?;
        for (bound, value, excepted) in &bounds {
            spend(SPAN_BYTES + prefix.len() + value.string_bytes())?;
            let part = parts[matched];
            narrow(&mut range, layout, &prefix, part, bound, value, run);
            sets.extend(match bound {
                _ if !may_split => None,
                Bound::Except(_) => {
                    let equal = |value| KeyRange::of_prefix(&extend(layout, &prefix, part, value));
                    Some(outside(excepted.iter().map(equal).collect()))
                }
                Bound::Lower { value: source, .. } | Bound::Upper { value: source, .. }
                    if part.prefix.is_some() =>
                {
                    let ty = &layout.table.columns[part.column].ty;
                    let is_lower = matches!(bound, Bound::Lower { .. });
                    exact_key(value, source, ty, run).and_then(|limit| {
                        beside_limit(layout, &prefix, part, &limit.to_bytes(run.cx), is_lower)
                    })
                }
                _ => None,
            });
        }
        let point = index.unique && matched == index.parts.len() && !has_null;
        let span = Span { index: probe.index, range, point };
        match sets.is_empty() {
            true => spans.push(span),
            false => spans.extend(split(span, &sets, bytes)?),
        }
    }
    Ok(())
}

/// Returns the parts of a span that lie in each of the sets of ranges.
fn split(span: Span, sets: &[Vec<KeyRange>], bytes: &mut SpanBytes) -> Result<Vec<Span>> {
    let mut pieces = vec![span.range];
    for set in sets {
        spend(10 * set.len() * pieces.len())?;
        let cut = pieces.iter().flat_map(|piece| set.iter().map(|range| range.and(piece)));
        pieces = cut.filter(|piece| !piece.is_empty()).collect();
    }
    pieces.iter().try_for_each(|piece| bytes.add(&piece.start))?;
    Ok(pieces.into_iter().map(|range| Span { index: span.index, range, point: false }).collect())
}

/// Returns the values to look up, or `None` if one of them has no exact key.
async fn choice_values(
    layout: &Layout,
    part: Part,
    choice: &Choice,
    run: &mut Run<'_>,
) -> Result<Option<Vec<Value>>> {
    let sources = match choice {
        Choice::List(values) => &values[..],
        Choice::NullSafe(value) => std::slice::from_ref(value),
        Choice::Subquery(subquery, column) => &subquery.rows.outputs[column.at..=column.at],
        Choice::Every => return Ok(None),
    };
    let values = match choice {
        Choice::List(values) => run.evaluate_all(values).await?,
        Choice::NullSafe(value) => match run.evaluate(value).await? {
            Value::Null => return Ok(Some(vec![Value::Null])),
            value => vec![value],
        },
        Choice::Subquery(subquery, column) => {
            let set = Box::pin(run.key_set(subquery, &column.comparators)).await?;
            // If there are too many values to look up, the scan is filtered instead.
            let Some(set) = set.filter(|set| set.overflow.is_none()) else { return Ok(None) };
            set.complete.iter().map(|row| row[column.at].clone()).collect()
        }
        Choice::Every => return Ok(None),
    };
    if values.iter().any(|value| value.string_bytes() > PROBE_BYTES_MAX) {
        return Ok(None);
    }
    let values = values.iter().zip(sources.iter().cycle()).filter(|(value, _)| !value.is_null());
    let ty = &layout.table.columns[part.column].ty;
    if let (Kind::Enum, Some(labels)) = (ty.kind, &ty.labels) {
        let key = |text: &[u8]| {
            let mut key = Vec::new();
            ty.collation.sort_key(text, &mut key);
            spend(SPAN_BYTES + key.len()).map(|()| key)
        };
        let texts = values.map(|(value, _)| key(&value.to_bytes(run.cx)));
        let (texts, mut equal) = (texts.collect::<Result<HashSet<_>>>()?, Vec::new());
        // An invalid value is stored as number 0, whose text is empty.
        for (number, label) in (0..).zip([""].into_iter().chain(labels.iter().map(String::as_str)))
        {
            if texts.contains(&key(label.as_bytes())?) {
                equal.push(Value::Enum(number, Bytes::new()));
            }
        }
        return Ok(Some(equal));
    }
    let keys = values.map(|(value, source)| {
        spend(SPAN_BYTES + value.string_bytes()).map(|()| exact_key(value, source, ty, run))
    });
    keys.collect()
}

/// Returns the value of the column's type that compares exactly as `value` does, if there is one.
fn exact_key(value: &Value, source: &Expr, column: &Type, run: &Run<'_>) -> Option<Value> {
    let exact = key::probe(value, column, run.cx)?;
    let large = match exact {
        Value::Int(integer) => integer.unsigned_abs() >= 1 << f64::MANTISSA_DIGITS,
        Value::UInt(integer) => integer >= 1 << f64::MANTISSA_DIGITS,
        _ => false,
    };
    let is_number = column.is_integer() || column.kind == Kind::Decimal;
    let is_plain = !is_number || !large && matches!(value, Value::Int(_));
    if is_plain || Comparator::new(column, &source.ty) == Ok(Comparator::of(column)) {
        return Some(exact);
    }
    // They are compared as doubles, and a large integer then equals its neighbours.
    let double = |it: &Value| it.to_f64(&run.cx.quiet()).ok();
    (!large && double(&exact) == double(value)).then_some(exact)
}

fn narrow(
    range: &mut KeyRange,
    layout: &Layout,
    prefix: &[u8],
    part: Part,
    bound: &Bound,
    value: &Value,
    run: &Run<'_>,
) {
    let mut limit = |value: &Value, lower: bool, inclusive: bool| {
        let equal = KeyRange::of_prefix(&extend(layout, prefix, part, value));
        let after = equal.end.unwrap_or_else(|| Bytes::from_static(b"u"));
        *range = range.and(&match lower != part.descending {
            true => KeyRange { start: if inclusive { equal.start } else { after }, end: None },
            false => KeyRange {
                start: Bytes::new(),
                end: Some(if inclusive { after } else { equal.start }),
            },
        });
    };
    limit(&Value::Null, true, false);
    let exact = |source| exact_key(value, source, &layout.table.columns[part.column].ty, run);
    match bound {
        Bound::Lower { .. } | Bound::Upper { .. } if part.prefix.is_some() => {}
        Bound::Lower { inclusive, value: source } => {
            exact(source).iter().for_each(|v| limit(v, true, *inclusive))
        }
        Bound::Upper { inclusive, value: source } => {
            exact(source).iter().for_each(|v| limit(v, false, *inclusive))
        }
        Bound::Pattern(_, escape) => {
            let pattern = value.to_bytes(run.cx);
            let start = pattern.split(|byte| Some(*byte) == *escape).next().unwrap_or_default();
            *range = range.and(&KeyRange::of_prefix(&pattern_prefix(layout, prefix, part, start)));
        }
        Bound::NotNull | Bound::Except(_) => {}
    }
}
