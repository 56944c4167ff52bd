//! Aggregates that are computed over parts of their rows, and then merged.

use super::{Accumulator, Aggregate, State};
use crate::{Comparator, Context, Decimal, Error, Result, Type, Value};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::cmp::Ordering;

/// What an accumulator has taken in: a count, and up to two values.
pub type Partial = [Value; 3];

/// What merging the partial results of an aggregate gives, in the order of their rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merging {
    /// The same as adding all rows.
    Exact,
    /// The same, except for the rounding of floating-point numbers.
    Rounded,
    /// Its results cannot be merged.
    Impossible,
}

/// The serialized form of the aggregates that can be computed on another node.
#[derive(Serialize, Deserialize)]
enum Portable {
    Count,
    Sum { scale: u8, average: bool },
    Extreme { is_max: bool, comparator: Comparator },
    BitAnd,
    BitOr,
    BitXor,
}

impl Aggregate {
    /// Whether its partial results can be merged.
    pub fn merging(&self) -> Merging {
        match self.empty {
            State::Count | State::ExactSum { .. } | State::Extreme { .. } => Merging::Exact,
            State::Bits { .. } | State::Bytes { .. } => Merging::Exact,
            State::DoubleSum { .. } | State::Variance { .. } => Merging::Rounded,
            State::Concat { .. } | State::Array { .. } | State::Object { .. } => {
                Merging::Impossible
            }
        }
    }
}

impl Accumulator {
    /// What it has taken in, for [`merge`](Accumulator::merge).
    pub fn partial(&self) -> Partial {
        let (first, second) = match &self.state {
            State::ExactSum { sum, .. } => (sum.clone().into(), Value::Null),
            State::DoubleSum { sum, .. } => ((*sum).into(), Value::Null),
            State::Extreme { best, .. } => (best.clone(), Value::Null),
            State::Bits { bits, .. } => ((*bits).into(), Value::Null),
            State::Bytes { bytes, .. } => (Value::Binary(bytes.clone().into()), Value::Null),
            State::Variance { mean, squares, .. } => ((*mean).into(), (*squares).into()),
            State::Count | State::Concat { .. } | State::Array { .. } | State::Object { .. } => {
                (Value::Null, Value::Null)
            }
        };
        [Value::UInt(self.count), first, second]
    }

    /// Takes in the partial result of the rows that follow its own.
    pub fn merge(&mut self, partial: &[Value], cx: &Context) -> Result<()> {
        let unmergeable = || Error::internal("a partial aggregate cannot be merged");
        let [Value::UInt(count), first, second] = partial else { return Err(unmergeable()) };
        let (before, total) = (self.count, self.count + count);
        match &mut self.state {
            State::Concat { .. } | State::Array { .. } | State::Object { .. } => {
                return Err(unmergeable());
            }
            _ if *count == 0 => {}
            State::Count => {}
            // The formula of Chan, Golub and LeVeque.
            State::Variance { mean, squares, .. } => {
                let (distance, share) = (first.to_f64(cx)? - *mean, *count as f64 / total as f64);
                *mean += distance * share;
                *squares += second.to_f64(cx)? + distance * (distance * share * before as f64);
            }
            _ => self.add(std::slice::from_ref(first), cx)?,
        }
        self.count = total;
        Ok(())
    }
}

impl Serialize for Aggregate {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let portable = match self.empty {
            State::Count => Portable::Count,
            State::ExactSum { ref sum, average } => Portable::Sum { scale: sum.scale(), average },
            State::Extreme { wanted, comparator, .. } => {
                Portable::Extreme { is_max: wanted.is_gt(), comparator }
            }
            State::Bits { combine, .. } => match (combine(1, 0), combine(1, 1)) {
                (0, _) => Portable::BitAnd,
                (_, 1) => Portable::BitOr,
                _ => Portable::BitXor,
            },
            _ => return Err(serde::ser::Error::custom("the aggregate needs all of its rows")),
        };
        (&self.ty, portable).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Aggregate {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Aggregate, D::Error> {
        let (ty, portable) = <(Type, Portable)>::deserialize(deserializer)?;
        let empty = match portable {
            Portable::Count => State::Count,
            Portable::Sum { scale, average } => {
                State::ExactSum { sum: Decimal::new(0, scale), average }
            }
            Portable::Extreme { is_max, comparator } => {
                let wanted = if is_max { Ordering::Greater } else { Ordering::Less };
                State::Extreme { best: Value::Null, wanted, comparator }
            }
            Portable::BitAnd => State::Bits { bits: u64::MAX, combine: |a, b| a & b },
            Portable::BitOr => State::Bits { bits: 0, combine: |a, b| a | b },
            Portable::BitXor => State::Bits { bits: 0, combine: |a, b| a ^ b },
        };
        Ok(Aggregate { ty, empty })
    }
}
