//! Draws a weighted sample of a table's rows with a bounded number of seeks.
//!
//! The store cannot find the n-th row, and seeks to random keys would favour the rows that follow
//! gaps. So the sampler searches a tree of key ranges level by level (Knuth's estimator, with the
//! beam of Chen's heuristic sampling). It reads one page of each range. If that ends the range, its
//! rows have been counted. Otherwise the rest is cut into four ranges of the next level. Where a
//! level has too many ranges, some are dropped at random, and the weight of each survivor is divided
//! by its chance. So each row's expected weight is 1 however the keys are spread, and the sum of
//! the weights estimates the number of rows. Ranges whose first page is dense get a better chance.
//!
//! A small table is read whole, and its statistics are exact. For a large one, the number of seeks
//! grows with the logarithm of its size.

use bytes::Bytes;
use resources::memory::Charge;
use sql_store::{Direction, KeyRange, View};
use sql_types::Result;

use crate::errors::store_error;
use crate::exec::Run;
use crate::exec::reads::{Entries, take};
use crate::layout::successor;
use crate::schema::distribution::leading;

const FANOUT: u128 = 4;
const PAGE_ROWS_MAX: usize = 48;
/// A page of large rows is shorter.
const PAGE_BYTES: usize = 64 << 10;
/// When the sample takes more memory, half of it is dropped.
const KEPT_BYTES_MAX: usize = 12 << 20;
/// What a kept row takes beyond its key and value.
const ROW_OVERHEAD: usize = 64;
/// After this many pages for each range of the beam, only two ranges of a level are followed.
const PAGES_PER_RANGE_MAX: usize = 64;

/// How much of a table is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effort {
    /// For a sample that nobody has asked for.
    Background,
    /// For ANALYZE TABLE.
    Requested,
}

impl Effort {
    /// The rows that are read in one piece before the sampling begins.
    pub(super) fn rows(self) -> usize {
        if self == Effort::Background { 10_000 } else { 20_000 }
    }

    /// The ranges that are followed on each level.
    fn beam(self) -> usize {
        if self == Effort::Background { 48 } else { 96 }
    }
}

/// Consecutive rows, each of which stands for `weight` rows of the table.
pub(crate) struct Block {
    pub weight: f64,
    pub rows: Entries,
}

/// Some rows of a table.
#[derive(Default)]
pub(crate) struct Sample {
    pub blocks: Vec<Block>,
    /// The estimated number of rows in the table.
    pub rows: f64,
    /// Their estimated size.
    pub bytes: f64,
    /// The first row and the last, which tend to hold the extremes of ids and times.
    pub ends: Entries,
    charge: Charge,
    random: u64,
}

/// Keys that have not been read.
struct Unread {
    start: Bytes,
    end: Bytes,
    weight: f64,
    /// A guess at the number of its rows, from the density of the page before it.
    guess: f64,
    /// Whether its keys may lie far below `end`.
    is_loose: bool,
}

/// Samples the rows of a range as of the snapshot.
pub(crate) async fn draw(keys: KeyRange, effort: Effort, run: &mut Run<'_>) -> Result<Sample> {
    let mut sampler = Sampler { sample: Sample::default(), page_rows: PAGE_ROWS_MAX, pages: 0 };
    let Some(rest) = sampler.read_beginning(keys, effort.rows(), run).await? else {
        return Ok(sampler.sample);
    };
    let page_bytes = (sampler.sample.bytes / sampler.sample.rows) as usize * sampler.page_rows;
    let beam = (effort.beam() * PAGE_BYTES / page_bytes.max(PAGE_BYTES)).max(4);
    let mut level = vec![rest];
    while !level.is_empty() {
        let mut next = Vec::new();
        for range in level {
            sampler.split(range, &mut next, run).await?;
        }
        let width = if sampler.pages < beam * PAGES_PER_RANGE_MAX { beam } else { 2 };
        level = sampler.sample.narrow(next, width);
    }
    Ok(sampler.sample)
}

struct Sampler {
    sample: Sample,
    page_rows: usize,
    pages: usize,
}

impl Sampler {
    /// Reads the first rows, and returns the rest of the table if there is any.
    async fn read_beginning(
        &mut self,
        keys: KeyRange,
        rows_max: usize,
        run: &mut Run<'_>,
    ) -> Result<Option<Unread>> {
        let scan = run.transaction.scan(keys.clone(), Direction::Forward, View::Snapshot);
        let (mut scan, mut last) = (scan.expecting(2), Bytes::new());
        while self.sample.rows <= rows_max as f64 && self.sample.bytes < KEPT_BYTES_MAX as f64 / 2.0
        {
            run.session.check_cancelled()?;
            let page = scan.next_page().await.map_err(store_error)?;
            let Some((key, _)) = page.last() else { return Ok(None) };
            last = key.clone();
            if self.sample.ends.is_empty() {
                self.sample.ends.push(page[0].clone());
            }
            for rows in page.chunks(PAGE_ROWS_MAX) {
                self.sample.add(Block { weight: 1.0, rows: rows.to_vec() })?;
            }
        }
        let row_bytes = (self.sample.bytes / self.sample.rows) as usize;
        self.page_rows = (PAGE_BYTES / row_bytes.max(1)).clamp(2, PAGE_ROWS_MAX);
        let rest = KeyRange { start: successor(&last), end: keys.end };
        let Some(row) = last_row(rest.clone(), run).await? else { return Ok(None) };
        let (start, end) = (rest.start, successor(&row.0));
        self.sample.ends.push(row);
        Ok(Some(Unread { start, end, weight: 1.0, guess: 1.0, is_loose: false }))
    }

    /// Reads a page from each quarter of a range, and adds what is left of them to `next`.
    async fn split(
        &mut self,
        mut range: Unread,
        next: &mut Vec<Unread>,
        run: &mut Run<'_>,
    ) -> Result<()> {
        if range.is_loose {
            let keys = KeyRange { start: range.start.clone(), end: Some(range.end) };
            let Some((last, _)) = last_row(keys, run).await? else { return Ok(()) };
            range.end = successor(&last);
        }
        let (first, mut has_gap) = (next.len(), false);
        for borders in borders(&range.start, &range.end).windows(2) {
            let (end, weight) = (borders[1].clone(), range.weight);
            let mut rows = self.read_page(&borders[0], &end, run).await?;
            has_gap |= rows.is_empty();
            if rows.len() > self.page_rows
                && let Some((start, _)) = rows.pop()
            {
                let guess = rows.len() as f64 * stretch(&rows[0].0, &start, &end);
                next.push(Unread { start, end, weight, guess, is_loose: false });
            }
            self.sample.add(Block { weight, rows })?;
        }
        next[first..].iter_mut().for_each(|it| it.is_loose = has_gap);
        Ok(())
    }

    /// Returns a page and the row after it, or fewer rows at the end of the range.
    async fn read_page(
        &mut self,
        start: &Bytes,
        end: &Bytes,
        run: &mut Run<'_>,
    ) -> Result<Entries> {
        run.session.check_cancelled()?;
        self.pages += 1;
        let keys = KeyRange { start: start.clone(), end: Some(end.clone()) };
        let scan = run.transaction.scan(keys, Direction::Forward, View::Snapshot);
        take(&mut scan.expecting(self.page_rows + 1), self.page_rows + 1).await
    }
}

impl Sample {
    /// The number of rows that it holds.
    pub fn size(&self) -> usize {
        self.blocks.iter().map(|block| block.rows.len()).sum()
    }

    /// Drops blocks until about `rows_max` rows are left, and raises the weights of the others.
    pub fn thin(&mut self, rows_max: usize) {
        let size = self.size();
        if size <= rows_max {
            return;
        }
        let count = (self.blocks.len() * rows_max / size).max(1);
        let chances = chances(&Vec::from_iter(self.blocks.iter().map(|it| it.weight)), count);
        let kept = select(std::mem::take(&mut self.blocks), &chances, self.next_random());
        self.blocks.extend(kept.map(|(it, chance)| Block { weight: it.weight / chance, ..it }));
        let bytes: usize = self.blocks.iter().map(Block::memory).sum();
        self.charge.shrink(self.charge.bytes().saturating_sub(bytes));
    }

    fn add(&mut self, block: Block) -> Result<()> {
        if block.rows.is_empty() {
            return Ok(());
        }
        self.rows += block.weight * block.rows.len() as f64;
        self.bytes += block.weight * block.bytes() as f64;
        self.charge.grow(block.memory())?;
        self.blocks.push(block);
        if self.charge.bytes() > KEPT_BYTES_MAX {
            self.thin(self.size() / 2);
        }
        Ok(())
    }

    /// Keeps about `count` ranges. Half of the chances go by weight alone, so that wrong guesses
    /// cannot starve any range.
    fn narrow(&mut self, ranges: Vec<Unread>, count: usize) -> Vec<Unread> {
        if ranges.len() <= count {
            return ranges;
        }
        let promise = |it: &Unread| it.weight * it.guess.sqrt();
        let weights: f64 = ranges.iter().map(|it| it.weight).sum();
        let promises: f64 = ranges.iter().map(promise).sum();
        let sizes = ranges.iter().map(|it| it.weight / weights + promise(it) / promises);
        let chances = chances(&Vec::from_iter(sizes), count);
        let kept = select(ranges, &chances, self.next_random());
        kept.map(|(it, chance)| Unread { weight: it.weight / chance, ..it }).collect()
    }

    /// Returns a number from 0 to 1. The same rows always give the same sample.
    fn next_random(&mut self) -> f64 {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(u64::MAX / 7);
        (self.random >> 11) as f64 / (1_u64 << 53) as f64
    }
}

impl Block {
    fn bytes(&self) -> usize {
        self.rows.iter().map(|(key, value)| key.len() + value.len()).sum()
    }

    fn memory(&self) -> usize {
        self.bytes() + ROW_OVERHEAD * self.rows.len()
    }
}

async fn last_row(keys: KeyRange, run: &mut Run<'_>) -> Result<Option<(Bytes, Bytes)>> {
    let mut scan = run.transaction.scan(keys, Direction::Backward, View::Snapshot).expecting(1);
    scan.next().await.map_err(store_error)
}

fn common_length(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// Returns ascending keys from `start` to `end` that cut the range into equal parts.
fn borders(start: &Bytes, end: &Bytes) -> Vec<Bytes> {
    let common = common_length(start, end);
    let [low, high] = [start, end].map(|key| u128::from(leading(key, common)));
    let cut = |part: u128| {
        let number = (low + high.saturating_sub(low) * part / FANOUT) as u64;
        Bytes::from([&start[..common], &number.to_be_bytes()].concat())
    };
    let inner = (1..FANOUT).map(cut).filter(|key| start < key && key < end);
    let mut all = Vec::from_iter([start.clone()].into_iter().chain(inner).chain([end.clone()]));
    all.dedup();
    all
}

/// Returns how many times the distance from `first` to `next` fits between `next` and `end`.
fn stretch(first: &[u8], next: &[u8], end: &[u8]) -> f64 {
    // The logarithm of a distance, as a number of bits below the first byte.
    let distance = |a: &[u8], b: &[u8]| {
        let common = common_length(a, b);
        (leading(a, common).abs_diff(leading(b, common)).max(1) as f64).log2() - 8.0 * common as f64
    };
    (distance(next, end) - distance(first, next)).clamp(0.0, 40.0).exp2()
}

/// Returns chances that add up to `count`, and are in proportion to `sizes` unless they reach 1.
fn chances(sizes: &[f64], count: usize) -> Vec<f64> {
    let mut descending = sizes.to_vec();
    descending.sort_by(|a, b| b.total_cmp(a));
    let (mut rest, mut places) = (sizes.iter().sum::<f64>(), count as f64);
    for size in descending {
        if size * places < rest || places <= 1.0 {
            break;
        }
        (rest, places) = (rest - size, places - 1.0);
    }
    sizes.iter().map(|size| (size * places / rest.max(f64::MIN_POSITIVE)).min(1.0)).collect()
}

/// Systematic sampling: each item is kept with its chance, and those kept are spread evenly.
fn select<T>(items: Vec<T>, chances: &[f64], mut sum: f64) -> impl Iterator<Item = (T, f64)> {
    items.into_iter().zip(chances.iter().copied()).filter(move |(_, chance)| {
        sum += chance;
        let is_kept = sum >= 1.0;
        sum = sum.fract();
        is_kept
    })
}
