//! Summarises the rows of a table in bounded memory, and finds those in which two tables differ.
//!
//! Rows fall into buckets by their keys, and a bucket has the sum of its rows' hashes, so their
//! order does not matter. A second reading keeps the rows of a few buckets whose sums differ.

use bytes::Bytes;
use ring::digest::{Context, SHA256};
use std::collections::{BTreeMap, BTreeSet};

/// The most rows that are named.
const NAMED_MAX: usize = 20;
/// The second reading takes further buckets until they have so many values.
const VALUES_MAX: u64 = 2_000_000;

type Row = [Option<Bytes>];

/// The columns of the rows.
pub struct Layout {
    /// A JSON column appears a second time, for the types in its documents.
    pub names: Vec<String>,
    /// The positions of those that identify a row. They are all if the table has no key.
    pub key: Vec<usize>,
}

/// A summary of one side's rows.
#[derive(Default, PartialEq, Eq)]
pub struct Digest {
    /// For each bucket that has rows, their number and the sum of their hashes.
    buckets: BTreeMap<u16, (u64, u128)>,
}

/// The rows of some buckets, on both sides.
pub struct Suspects {
    buckets: BTreeSet<u16>,
    /// Whether further buckets differ.
    has_more: bool,
    /// By the hashes of their keys.
    rows: BTreeMap<u128, Suspect>,
}

#[derive(Default)]
struct Suspect {
    name: String,
    /// On the other server, and here.
    counts: [u64; 2],
    checksums: [Vec<u32>; 2],
}

impl Digest {
    pub fn add(&mut self, layout: &Layout, row: &Row) {
        let (count, sum) = self.buckets.entry(layout.bucket(row)).or_default();
        (*count, *sum) = (*count + 1, sum.wrapping_add(hash(row.iter())));
    }

    pub fn rows(&self) -> u64 {
        self.buckets.values().map(|(count, _)| count).sum()
    }
}

impl Suspects {
    pub fn between(a: &Digest, b: &Digest, layout: &Layout) -> Suspects {
        let mut all = BTreeSet::from_iter(a.buckets.keys().chain(b.buckets.keys()).copied());
        all.retain(|bucket| a.buckets.get(bucket) != b.buckets.get(bucket));
        let (mut buckets, mut values) = (BTreeSet::new(), 0);
        while values < VALUES_MAX
            && buckets.len() < NAMED_MAX
            && let Some(bucket) = all.pop_first()
        {
            let rows: u64 = [a, b].iter().filter_map(|it| Some(it.buckets.get(&bucket)?.0)).sum();
            values += rows * layout.names.len() as u64;
            buckets.insert(bucket);
        }
        Suspects { buckets, has_more: !all.is_empty(), rows: BTreeMap::new() }
    }

    pub fn add(&mut self, layout: &Layout, is_ours: bool, row: &Row) {
        if !self.buckets.contains(&layout.bucket(row)) {
            return;
        }
        let new = || Suspect { name: layout.name(row), ..Suspect::default() };
        let suspect = self.rows.entry(hash(layout.key_of(row))).or_insert_with(new);
        suspect.counts[usize::from(is_ours)] += 1;
        suspect.checksums[usize::from(is_ours)] =
            row.iter().map(|value| checksum([value].into_iter())).collect();
    }

    /// Names the rows that differ. `other` is what the other server is called.
    pub fn describe(&self, layout: &Layout, other: &str) -> String {
        let describe = |Suspect { name, counts, checksums: [theirs, ours] }: &Suspect| {
            let what = match counts {
                [0, _] => "only here".into(),
                [_, 0] => format!("only on the {other}"),
                [there, here] if there != here => format!("{there} on the {other}, {here} here"),
                _ => {
                    let pairs = layout.names.iter().zip(theirs.iter().zip(ours));
                    let names = pairs.filter(|(_, (a, b))| a != b).map(|(name, _)| &**name);
                    let names = Vec::from_iter(BTreeSet::from_iter(names));
                    (!names.is_empty()).then(|| format!("differs in {}", names.join(", ")))?
                }
            };
            Some(format!("({name}) {what}"))
        };
        let mut lines = Vec::from_iter(self.rows.values().filter_map(describe));
        lines.sort();
        if self.has_more || lines.len() > NAMED_MAX {
            lines.truncate(NAMED_MAX);
            lines.push("and more".into());
        }
        lines.join("; ")
    }
}

impl Layout {
    fn key_of<'a>(&'a self, row: &'a Row) -> impl Iterator<Item = &'a Option<Bytes>> {
        self.key.iter().filter_map(|at| row.get(*at))
    }

    fn bucket(&self, row: &Row) -> u16 {
        checksum(self.key_of(row)) as u16
    }

    fn name(&self, row: &Row) -> String {
        let part = |(at, value): (&usize, &Option<Bytes>)| {
            let value = value.as_ref().map_or("NULL".into(), |bytes| {
                let text = str::from_utf8(bytes).ok().filter(|it| !it.contains(char::is_control));
                let start = &bytes[..bytes.len().min(32)];
                text.map_or_else(
                    || {
                        format!(
                            "0x{}",
                            hex_simd::encode_to_string(start, hex_simd::AsciiCase::Lower)
                        )
                    },
                    |it| format!("{it:.64}"),
                )
            });
            format!("{}={value}", self.names[*at])
        };
        let parts = Vec::from_iter(self.key.iter().zip(self.key_of(row)).take(16).map(part));
        format!("{:.200}", parts.join(", "))
    }
}

fn feed<'a>(values: impl Iterator<Item = &'a Option<Bytes>>, mut update: impl FnMut(&[u8])) {
    for value in values {
        update(&value.as_ref().map_or(u64::MAX, |it| it.len() as u64).to_le_bytes());
        update(value.as_deref().unwrap_or_default());
    }
}

fn hash<'a>(values: impl Iterator<Item = &'a Option<Bytes>>) -> u128 {
    let mut hash = Context::new(&SHA256);
    feed(values, |bytes| hash.update(bytes));
    u128::from_le_bytes(*hash.finish().as_ref().first_chunk().expect("it has 32 bytes"))
}

fn checksum<'a>(values: impl Iterator<Item = &'a Option<Bytes>>) -> u32 {
    let mut sum = crc32fast::Hasher::new();
    feed(values, |bytes| sum.update(bytes));
    sum.finalize()
}
