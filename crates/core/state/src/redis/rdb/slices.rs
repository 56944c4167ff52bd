//! Reads values piece by piece, so that one of any size passes through a little memory.

use super::packed::{intset, listpack, ziplist};
use super::source::Source;
use super::{Broken, Dialect, Read, Stream, Value, hash, stream};
use crate::redis::number;
use base::Bytes;

/// A value of which some is still to be read.
#[derive(Clone, Copy, Debug)]
pub struct Slices {
    /// Its type in Redis' files.
    kind: u8,
    dialect: Dialect,
    /// What the expiry times of a hash's fields are counted from.
    earliest_ms: u64,
    /// Elements or packed parts that are left, once their count was read.
    left: Option<usize>,
    /// Entries of a stream so far.
    entries: u64,
}

impl Slices {
    /// Those of a value of this type, which begins here.
    pub fn of(kind: u8, dialect: Dialect) -> Slices {
        Slices { kind, dialect, earliest_ms: 0, left: None, entries: 0 }
    }

    /// Whether the value is over.
    pub fn is_over(&self) -> bool {
        self.left == Some(0)
    }

    /// The next slice, of about so many bytes: a value of the same type that has some of the elements.
    /// A stream's last one has what it knows beside its entries.
    pub fn next(&mut self, source: &mut impl Source, bytes: usize) -> Read<Value> {
        if let Some(whole) = self.whole(source)? {
            self.left = Some(0);
            return Ok(whole);
        }
        if self.left.is_none() {
            if self.kind == 24 {
                self.earliest_ms = source.little(8)?;
            }
            self.left = Some(source.count()?);
        }
        match self.kind {
            1 => self.some(source, bytes, |it| it.string()).map(Value::List),
            2 => self.some(source, bytes, |it| it.string()).map(Value::Set),
            3 => self
                .some(source, bytes, |it| Ok((it.string()?, old_score(it)?)))
                .map(Value::SortedSet),
            4 => self.some(source, bytes, |it| Ok((it.string()?, it.string()?))).map(Value::Hash),
            5 => self.some(source, bytes, scored_member).map(Value::SortedSet),
            14 => self
                .some(source, bytes, |it| ziplist(it.string()?))
                .map(|parts| Value::List(parts.concat())),
            18 => self.some(source, bytes, part_of_list).map(|parts| Value::List(parts.concat())),
            22 => self.some(source, bytes, hash::valkey_field).map(Value::ExpiringHash),
            24 => {
                let earliest_ms = self.earliest_ms;
                let fields = self.some(source, bytes, |it| hash::redis_field(it, earliest_ms));
                fields.map(Value::ExpiringHash)
            }
            _ => self.stream(source, bytes),
        }
    }

    /// The value, if it is of a kind that lies in one string.
    fn whole(&self, source: &mut impl Source) -> Read<Option<Value>> {
        let of_redis = self.dialect == Dialect::Redis;
        Ok(Some(match self.kind {
            0 => Value::String(source.string()?),
            10 => Value::List(ziplist(source.string()?)?),
            11 => Value::Set(intset(source.string()?)?),
            12 => Value::SortedSet(scored(ziplist(source.string()?)?)?),
            13 => Value::Hash(pairs(ziplist(source.string()?)?)?),
            16 => Value::Hash(pairs(listpack(source.string()?)?)?),
            17 => Value::SortedSet(scored(listpack(source.string()?)?)?),
            20 => Value::Set(listpack(source.string()?)?),
            25 if of_redis => Value::ExpiringHash(hash::packed(source)?),
            1..=5 | 14 | 15 | 18 | 19 | 21 => return Ok(None),
            22 if !of_redis => return Ok(None),
            24 | 26 | 27 if of_redis => return Ok(None),
            _ => return Err(Broken("a type that is not known")),
        }))
    }

    /// Some elements, of about so many bytes together.
    fn some<S: Source, T>(
        &mut self,
        source: &mut S,
        bytes: usize,
        mut read: impl FnMut(&mut S) -> Read<T>,
    ) -> Read<Vec<T>> {
        let (before, mut found) = (source.left(), Vec::new());
        let mut left = self.left.unwrap_or_default();
        while left > 0 && before - source.left() < bytes {
            found.push(read(source)?);
            left -= 1;
        }
        self.left = Some(left);
        Ok(found)
    }

    fn stream(&mut self, source: &mut impl Source, bytes: usize) -> Read<Value> {
        let mut entries = Vec::new();
        self.some(source, bytes, |it| stream::node(it, &mut entries))?;
        self.entries += entries.len() as u64;
        let rest = match self.is_over() {
            true => stream::rest(self.kind, self.entries, source)?,
            false => Stream::default(),
        };
        Ok(Value::Stream(Box::new(Stream { entries, ..rest })))
    }
}

fn part_of_list(source: &mut impl Source) -> Read<Vec<Bytes>> {
    match source.length()? {
        1 => Ok(vec![source.string()?]),
        2 => listpack(source.string()?),
        _ => Err(Broken("a list node of an unknown kind")),
    }
}

fn pairs(elements: Vec<Bytes>) -> Read<Vec<(Bytes, Bytes)>> {
    if !elements.len().is_multiple_of(2) {
        return Err(Broken("a name without a value"));
    }
    Ok(elements.as_chunks::<2>().0.iter().map(|pair| (pair[0].clone(), pair[1].clone())).collect())
}

fn scored(elements: Vec<Bytes>) -> Read<Vec<(Bytes, f64)>> {
    let score = |(member, score): (Bytes, Bytes)| Ok((member, score_of(&score)?));
    pairs(elements)?.into_iter().map(score).collect()
}

const NO_SCORE: Broken = Broken("a score that is not a number");

fn score_of(text: &[u8]) -> Read<f64> {
    number::parse(text).ok_or(NO_SCORE)
}

fn scored_member(source: &mut impl Source) -> Read<(Bytes, f64)> {
    let (member, score) = (source.string()?, f64::from_bits(source.little(8)?));
    if score.is_nan() { Err(NO_SCORE) } else { Ok((member, score)) }
}

/// A score of the oldest form: its length and its text.
fn old_score(source: &mut impl Source) -> Read<f64> {
    match source.byte()? {
        253 => Err(NO_SCORE),
        254 => Ok(f64::INFINITY),
        255 => Ok(f64::NEG_INFINITY),
        length => score_of(&source.take(usize::from(length))?),
    }
}
