//! Turns a sample of rows into statistics.
//!
//! The rows of a block are neighbours, and so often have equal values. A value therefore counts as
//! seen once for each block that has it (Chaudhuri, Das and Srivastava, 2004). The number of
//! distinct values then comes from the estimator Duj1 of Haas and Stokes.

use std::collections::HashMap;
use std::hash::Hash;

use resources::memory::{self, Charge};
use sql_types::{Kind, Result, Type, Value};

use super::Effort;
use super::sample::Sample;
use crate::layout::{Layout, PRIMARY};
use crate::schema::distribution::{Distribution, Key, WHOLE, hash};
use crate::schema::{Column, IndexState, Statistics};

/// The columns after these get no distribution. Indexed ones come first.
const COLUMNS_MAX: usize = 64;
/// The sample is thinned until it has no more values than this.
const VALUES_MAX: usize = 400_000;
/// The memory that counting takes for one value of the sample, at most.
const VALUE_BYTES: usize = 130;
/// The buckets of an indexed column, and of another.
const BUCKETS: [usize; 2] = [64, 24];
const FREQUENT_MAX: usize = 32;
/// The bytes of all keys in a table's distributions. Each key counts as some bytes longer.
const KEYS_BYTES_MAX: usize = 24 << 10;
const KEY_OVERHEAD: usize = 6;
/// A string is cut to this many characters in [`Frequencies`], as in the histograms of MySQL.
const SHOWN_LENGTH_MAX: usize = 42;

/// What a sample has shown.
pub struct Analysis {
    /// What the planner needs.
    pub statistics: Statistics,
    /// The values of the columns that were asked for.
    pub frequencies: Vec<Frequencies>,
    /// The share of the rows that the sample had.
    pub sampling_rate: f64,
}

/// The sampled values of one column.
pub struct Frequencies {
    /// The values in ascending order, each with its share of all rows. Long strings are cut.
    pub values: Vec<(Value, f64)>,
    /// The share of NULLs.
    pub nulls: f64,
    /// The estimated number of distinct values in the table.
    pub distinct: u64,
}

/// Counts the rows of a sample, one block after the other.
pub(crate) struct Summary<'a> {
    layout: &'a Layout,
    columns: Vec<ColumnTally>,
    /// For each index, the tallies of its first part, its first two, and so on.
    prefixes: Vec<Vec<Tally<u64>>>,
    entry_bytes: Vec<f64>,
    place: Place,
    /// The sum of the weights, and the number of rows.
    weight: f64,
    size: usize,
    _charge: Charge,
}

/// The block whose rows are being counted.
#[derive(Clone, Copy, Default)]
struct Place {
    block: u32,
    weight: f64,
    rows: usize,
}

struct ColumnTally {
    position: usize,
    is_indexed: bool,
    nulls: f64,
    tally: Tally<Key>,
    /// One value for each key, if they were asked for.
    values: Option<HashMap<Key, Value>>,
    /// The values in the first and the last row of the table.
    ends: Vec<Key>,
}

struct Tally<K> {
    seen: HashMap<K, Seen>,
    /// The number of the last value, with its block.
    last: Option<(u32, u32)>,
    /// The estimated number of rows whose value differs from that of the row before.
    changes: f64,
}

struct Seen {
    number: u32,
    weight: f64,
    blocks: u32,
    last_block: u32,
}

impl<'a> Summary<'a> {
    /// Prepares to count a sample, which it thins if it is too large. `shown` are the positions of
    /// the columns whose values are wanted.
    pub fn new(
        layout: &'a Layout,
        shown: &[usize],
        sample: &mut Sample,
        effort: Effort,
    ) -> Result<Summary<'a>> {
        let parts = || layout.indexes.iter().flat_map(|index| &index.parts);
        let is_indexed = |at: usize| parts().any(|part| part.column == at);
        let all = &layout.table.columns;
        let mut positions = Vec::from_iter((0..all.len()).filter(|&at| has_order(&all[at].ty)));
        positions.sort_by_cached_key(|at| (!shown.contains(at), !is_indexed(*at)));
        positions.truncate(COLUMNS_MAX.max(shown.len()));
        let tallies = positions.len() + parts().count() + 2 * shown.len() + 1;
        sample.thin((VALUES_MAX / tallies).min(effort.rows() * 5 / 4));
        let tally = |position| ColumnTally {
            position,
            is_indexed: is_indexed(position),
            nulls: 0.0,
            tally: Tally::new(),
            values: shown.contains(&position).then(HashMap::new),
            ends: Vec::new(),
        };
        let prefixes = layout.indexes.iter().map(|it| it.parts.iter().map(|_| Tally::new()));
        Ok(Summary {
            layout,
            columns: positions.into_iter().map(tally).collect(),
            prefixes: prefixes.map(Iterator::collect).collect(),
            entry_bytes: vec![0.0; layout.indexes.len()],
            place: Place::default(),
            weight: 0.0,
            size: 0,
            _charge: memory::charge(sample.size() * tallies * VALUE_BYTES)?,
        })
    }

    /// Begins a block, whose first row gives the sizes of its index entries.
    pub fn begin_block(&mut self, weight: f64, rows: usize, key: &[u8], first: &[Value]) {
        self.place = Place { block: self.place.block + 1, weight, rows };
        for (index, bytes) in self.entry_bytes.iter_mut().enumerate().skip(1) {
            let entry = self.layout.entry(index, key, first);
            *bytes += weight * (rows * (entry.key.len() + entry.value.len())) as f64;
        }
    }

    pub fn add(&mut self, row: &[Value]) {
        (self.weight, self.size) = (self.weight + self.place.weight, self.size + 1);
        for column in &mut self.columns {
            let value = &row[column.position];
            if value.is_null() {
                column.nulls += self.place.weight;
                column.tally.last = Some((u32::MAX, self.place.block));
                continue;
            }
            let key = Key::of(value, &self.layout.table.columns[column.position].ty);
            if let Some(values) = &mut column.values {
                values.entry(key.clone()).or_insert_with(|| shortened(value));
            }
            column.tally.add(key, self.place);
        }
        let mut key = Vec::new();
        for (index, tallies) in self.layout.indexes.iter().zip(&mut self.prefixes) {
            let mut prefix = 0;
            for (&part, tally) in index.parts.iter().zip(tallies) {
                key.clear();
                self.layout.encode_part(part, &row[part.column], &mut key);
                prefix = hash(prefix, &key);
                tally.add(prefix, self.place);
            }
        }
    }

    /// Notes a row that only widens the histograms.
    pub fn add_end(&mut self, row: &[Value]) {
        for column in self.columns.iter_mut().filter(|it| !row[it.position].is_null()) {
            let ty = &self.layout.table.columns[column.position].ty;
            column.ends.push(Key::of(&row[column.position], ty));
        }
    }

    pub fn finish(self, sample: &Sample, shown: &[usize]) -> Analysis {
        let (rows, weight) = (sample.rows.round() as u64, self.weight.max(1.0));
        let rate = if rows == 0 { 1.0 } else { (self.size as f64 / rows as f64).min(1.0) };
        let (mut columns, mut bytes_left) = (Vec::new(), KEYS_BYTES_MAX);
        for tally in &self.columns {
            let mut found =
                tally.distribution(&self.layout.table.columns[tally.position], weight, rate);
            let keys = found.frequent.iter().map(|(key, _)| key).chain(&found.bounds);
            match bytes_left.checked_sub(keys.map(|key| key.0.len() + KEY_OVERHEAD).sum()) {
                Some(left) => bytes_left = left,
                None => (found.frequent, found.bounds) = (Vec::new(), Vec::new()),
            }
            columns.push(found);
        }
        columns.sort_by_key(|it| it.column);
        let mut statistics = Statistics {
            rows,
            rows_at_sample: rows,
            row_bytes: (sample.bytes / sample.rows.max(1.0)).round() as u64,
            columns: columns.into(),
            ..Statistics::default()
        };
        self.describe_indexes(rate, &mut statistics);
        let tallies =
            shown.iter().filter_map(|at| self.columns.iter().find(|it| it.position == *at));
        let frequencies = tallies.map(|it| it.frequencies(weight, rate)).collect();
        Analysis { statistics, frequencies, sampling_rate: rate }
    }

    fn describe_indexes(&self, rate: f64, statistics: &mut Statistics) {
        let indexes = self.layout.indexes.iter().enumerate();
        for (at, index) in indexes.filter(|(_, index)| index.state == IndexState::Public) {
            let mut counts: Vec<u64> = Vec::new();
            for tally in &self.prefixes[at] {
                let least = counts.last().copied().unwrap_or(0);
                counts.push(tally.distinct(rate).max(least).min(statistics.rows));
            }
            let columns = &self.layout.table.columns;
            let has_nulls = index.parts.iter().any(|part| columns[part.column].ty.nullable);
            if let Some(all) = counts.last_mut().filter(|_| index.unique && !has_nulls) {
                *all = statistics.rows;
            }
            statistics.distinct.push((index.id, counts));
            if at != PRIMARY {
                let bytes = self.entry_bytes[at] / self.weight.max(1.0);
                statistics.entry_bytes.push((index.id, bytes.round() as u64));
            }
        }
    }
}

impl ColumnTally {
    /// `total` is the weight of all rows, and `rate` the share of the table that was sampled.
    fn distribution(&self, column: &Column, total: f64, rate: f64) -> Distribution {
        let distinct = self.tally.distinct(rate);
        let mut values = Vec::from_iter(&self.tally.seen);
        values.sort_unstable_by(|a, b| b.1.weight.total_cmp(&a.1.weight).then(a.0.cmp(b.0)));
        let average = (total - self.nulls) / distinct.max(1) as f64;
        // A value that few blocks have may owe its weight to chance.
        let is_frequent = |seen: &Seen| {
            distinct <= FREQUENT_MAX as u64
                || (seen.weight > 2.0 * average && (rate >= 1.0 || seen.blocks >= 4))
        };
        let (mut frequent, mut others) = (Vec::new(), Vec::new());
        for (key, seen) in values {
            match frequent.len() < FREQUENT_MAX && is_frequent(seen) {
                true => frequent.push((key.clone(), (seen.weight / total * WHOLE).ceil() as u32)),
                false => others.push((key, seen.weight)),
            }
        }
        frequent.sort_unstable();
        if !others.is_empty() {
            let unseen = self.ends.iter().filter(|key| !self.tally.seen.contains_key(key));
            others.extend(unseen.map(|key| (key, 0.0)));
        }
        others.sort_unstable_by_key(|(key, _)| *key);
        Distribution {
            column: column.id,
            kind: column.ty.kind,
            collation: Distribution::collation_id(column.ty.collation),
            nulls: (self.nulls / total * WHOLE).round() as u32,
            distinct,
            frequent,
            bounds: bounds(&others, BUCKETS[usize::from(!self.is_indexed)].min(others.len())),
        }
    }

    fn frequencies(&self, total: f64, rate: f64) -> Frequencies {
        let mut values = Vec::from_iter(self.values.iter().flatten());
        values.sort_unstable_by_key(|(key, _)| *key);
        let share = |key: &Key| self.tally.seen[key].weight / total;
        Frequencies {
            values: values.into_iter().map(|(key, value)| (value.clone(), share(key))).collect(),
            nulls: self.nulls / total,
            distinct: self.tally.distinct(rate),
        }
    }
}

impl<K: Hash + Eq> Tally<K> {
    fn new() -> Tally<K> {
        Tally { seen: HashMap::new(), last: None, changes: 0.0 }
    }

    fn add(&mut self, value: K, Place { block, weight, rows }: Place) {
        let number = self.seen.len() as u32;
        let new = Seen { number, weight: 0.0, blocks: 0, last_block: 0 };
        let seen = self.seen.entry(value).or_insert(new);
        seen.weight += weight;
        seen.blocks += u32::from(seen.last_block != block);
        seen.last_block = block;
        // A block has one pair of neighbours less than it has rows.
        self.changes += match self.last.replace((seen.number, block)) {
            _ if rows == 1 => weight,
            Some((last, same)) if same == block && last != seen.number => {
                weight * rows as f64 / (rows - 1) as f64
            }
            _ => 0.0,
        };
    }

    fn distinct(&self, rate: f64) -> u64 {
        let seen = self.seen.len() as f64;
        // A few very frequent values would hide a long tail, so they are left out.
        let rare =
            self.seen.values().map(|it| f64::from(it.blocks)).filter(|blocks| *blocks <= 10.0);
        let (count, sightings) = (rare.clone().count() as f64, rare.clone().sum::<f64>());
        let once = rare.filter(|blocks| *blocks == 1.0).count() as f64;
        let estimate = seen - count + count / (1.0 - (1.0 - rate) * once / sightings.max(1.0));
        // There cannot be more values than runs of equal ones.
        estimate.min(self.changes + 1.0).max(seen).round() as u64
    }
}

/// Returns the first key, and the keys at which each further `1 / buckets` of the weight is reached.
fn bounds(values: &[(&Key, f64)], buckets: usize) -> Vec<Key> {
    let (Some((first, _)), Some((last, _))) = (values.first(), values.last()) else {
        return Vec::new();
    };
    let depth = values.iter().map(|(_, weight)| weight).sum::<f64>() / buckets as f64;
    let (mut bounds, mut sum) = (vec![Key::clone(first)], 0.0);
    for (key, weight) in values {
        sum += weight;
        while bounds.len() < buckets && sum >= depth * bounds.len() as f64 {
            bounds.push(Key::clone(key));
        }
    }
    bounds.push(Key::clone(last));
    bounds
}

fn has_order(ty: &Type) -> bool {
    ty.kind != Kind::Json && !ty.is_spatial()
}

fn shortened(value: &Value) -> Value {
    match value {
        Value::Text(_) => {
            let text = value.as_str().unwrap_or_default();
            Value::from(String::from_iter(text.chars().take(SHOWN_LENGTH_MAX)))
        }
        Value::Binary(bytes) => {
            Value::Binary(bytes[..bytes.len().min(SHOWN_LENGTH_MAX)].to_vec().into())
        }
        other => other.clone(),
    }
}
