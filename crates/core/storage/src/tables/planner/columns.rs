//! Finds the keys for which a merge into the base is worth the most.
//!
//! The files of the base divide the keys into *columns*. An upper file's bytes of a data id are
//! assumed to be spread over the columns that they cover, in proportion to the columns' sizes.

use super::job::Builder;
use crate::tables::file::{File, id_of, start_of};
use crate::tables::version::SortedRun;
use base::{Key, KeyRange};
use std::ops::RangeInclusive;

/// A job includes a neighbouring column if that has at least this share of the best column's score.
const NEIGHBOUR_SHARE: f64 = 0.5;

/// Where the columns begin, and how large they are.
pub(super) struct Ruler<'a> {
    base: &'a SortedRun,
    /// For each column: its first data id, and whether the column before has none of that id.
    ids: Vec<(u64, bool)>,
    /// The bytes of the base before each column, followed by the total.
    offsets: Vec<u64>,
}

impl<'a> Ruler<'a> {
    pub fn new(base: &'a SortedRun) -> Ruler<'a> {
        let (mut ids, mut offsets, mut previous) = (Vec::new(), vec![0], None);
        for file in &base.files {
            let id = id_of(&file.first);
            ids.push((id, previous.replace(id_of(&file.last)) != Some(id)));
            offsets.push(offsets[offsets.len() - 1] + file.bytes);
        }
        Ruler { base, ids, offsets }
    }

    /// The share of a file's part that lies in a range which it reaches into.
    pub fn share(&self, file: &File, part: usize, range: &KeyRange) -> f64 {
        let id = file.summary.parts[part].id;
        let first = if part == 0 { file.first.clone() } else { start_of(id) };
        let end = match part + 1 == file.summary.parts.len() {
            true => file.extent().end,
            false => Some(start_of(id + 1)),
        };
        let whole = KeyRange { start: first, end };
        let inside = whole.and(range);
        match (self.bytes(self.columns(&inside)), self.bytes(self.columns(&whole))) {
            _ if inside == whole => 1.0,
            (inside, whole) if inside >= whole => 0.5,
            (inside, whole) => inside as f64 / whole as f64,
        }
    }

    fn start(&self, column: usize) -> Key {
        match self.ids[column] {
            _ if column == 0 => Key::new(),
            (id, true) => start_of(id),
            (_, false) => self.base.files[column].first.clone(),
        }
    }

    fn range(&self, columns: RangeInclusive<usize>) -> KeyRange {
        let next = Some(columns.end() + 1).filter(|next| *next < self.ids.len());
        KeyRange { start: self.start(*columns.start()), end: next.map(|next| self.start(next)) }
    }

    /// The columns that a range reaches into.
    fn columns(&self, range: &KeyRange) -> RangeInclusive<usize> {
        let column_of = |key: &Key| {
            let near = self.base.files.partition_point(|file| file.first <= *key).saturating_sub(1);
            self.advance(near, id_of(key), Some(key))
        };
        let first = column_of(&range.start);
        let last = range.end.as_ref().map_or(self.ids.len() - 1, |end| {
            let column = column_of(end);
            column - usize::from(column > 0 && self.start(column) == *end)
        });
        first..=last.max(first)
    }

    /// Searches forwards from `column` for the column of a key with this data id. Without a key, it
    /// finds the id's last column.
    fn advance(&self, mut column: usize, id: u64, key: Option<&[u8]>) -> usize {
        while let Some(&(next, begins_id)) = self.ids.get(column + 1)
            && (next < id
                || next == id
                    && (begins_id
                        || key.is_none_or(|key| *self.base.files[column + 1].first <= *key)))
        {
            column += 1;
        }
        column
    }

    fn bytes(&self, columns: RangeInclusive<usize>) -> u64 {
        self.offsets[columns.end() + 1] - self.offsets[*columns.start()]
    }
}

/// The columns with their scores.
pub(super) struct Columns<'a> {
    ruler: &'a Ruler<'a>,
    /// For each column: the bytes of all runs, and the score of merging them.
    all: Vec<(u64, f64)>,
    job_bytes: u64,
}

impl<'a> Columns<'a> {
    /// `score` takes the bytes that a merge frees, that come from the upper runs, and that it reads.
    pub fn of(builder: &'a Builder, score: impl Fn(u64, u64, u64) -> f64) -> Columns<'a> {
        let (ruler, dead) = (builder.ruler(), builder.situation.dead);
        // For each column: the change in upper bytes and in garbage, both per byte of the base.
        let mut steps = vec![(0.0, 0.0); ruler.ids.len() + 1];
        for run in &builder.version.runs {
            let (is_upper, mut first) = (run.id != ruler.base.id, 0);
            for file in run.files.iter().filter(|file| !builder.is_busy(file)) {
                for (at, part) in file.summary.parts.iter().enumerate() {
                    let is_last = at + 1 == file.summary.parts.len();
                    first = ruler.advance(
                        first,
                        part.id,
                        Some(if at == 0 { &file.first } else { &[] }),
                    );
                    let last = ruler.advance(first, part.id, is_last.then_some(&file.last));
                    let width = ruler.bytes(first..=last) as f64;
                    let upper = if is_upper { part.bytes as f64 / width } else { 0.0 };
                    let garbage = if dead.contains(&part.id) { part.bytes } else { part.garbage };
                    let garbage = garbage as f64 / width;
                    steps[first] = (steps[first].0 + upper, steps[first].1 + garbage);
                    steps[last + 1] = (steps[last + 1].0 - upper, steps[last + 1].1 - garbage);
                    first = last;
                }
            }
        }
        let (mut upper, mut garbage) = (0.0, 0.0);
        let column = |(file, step): (&std::sync::Arc<File>, (f64, f64))| {
            (upper, garbage) = (upper + step.0, garbage + step.1);
            let [moved_down, freed] =
                [upper, garbage].map(|it| (it * file.bytes as f64).round() as u64);
            let bytes = file.bytes + moved_down;
            (
                bytes,
                if builder.is_busy(file) {
                    0.0
                } else {
                    score(freed.min(bytes), moved_down, bytes)
                },
            )
        };
        let all = ruler.base.files.iter().zip(steps).map(column).collect();
        Columns { ruler, all, job_bytes: builder.budget(builder.sizes.base_job) }
    }

    /// The keys of the best column that is worth a merge and was not taken yet, and of its neighbours.
    pub fn take_best(&mut self) -> Option<KeyRange> {
        let scores = self.all.iter().map(|(_, score)| *score).enumerate();
        let (best, score) =
            scores.reduce(|best, next| if next.1 > best.1 { next } else { best })?;
        if score < 1.0 {
            return None;
        }
        let (mut first, mut last, mut bytes) = (best, best, self.all[best].0);
        let mut joins = |column: Option<&(u64, f64)>| {
            let fits = |(more, its): &&(u64, f64)| {
                *its >= NEIGHBOUR_SHARE * score.min(4.0) && bytes + more <= self.job_bytes
            };
            column.filter(fits).map(|(more, _)| bytes += more).is_some()
        };
        while joins(self.all.get(last + 1)) {
            last += 1;
        }
        while joins(self.all[..first].last()) {
            first -= 1;
        }
        self.all[first..=last].iter_mut().for_each(|(_, score)| *score = 0.0);
        Some(self.ruler.range(first..=last))
    }
}
