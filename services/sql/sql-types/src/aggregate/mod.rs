//! Aggregate functions.

mod partial;

pub use partial::{Merging, Partial};

use crate::decimal::SCALE_MAX;
use crate::functions::{bit_pattern, combine_bytes, json_name, json_value};
use crate::geometry::no_geojson;
use crate::types::common_collation;
use crate::work::{Meter, spend};
use crate::{Collation, convert};
use crate::{Comparator, Context, Decimal, Error, Json, Kind, Result, Type, Value};
use std::cmp::Ordering;

/// An aggregate function whose argument types are known.
#[derive(Clone, Debug)]
pub struct Aggregate {
    /// The type of the result.
    pub ty: Type,
    empty: State,
}

/// The progress of an aggregate over one group.
#[derive(Clone, Debug)]
pub struct Accumulator {
    /// The rows that counted.
    count: u64,
    state: State,
}

#[derive(Clone, Debug)]
enum State {
    Count,
    ExactSum {
        sum: Decimal,
        average: bool,
    },
    DoubleSum {
        sum: f64,
        average: bool,
    },
    Extreme {
        best: Value,
        wanted: Ordering,
        comparator: Comparator,
    },
    Bits {
        bits: u64,
        combine: fn(u64, u64) -> u64,
    },
    /// The same for binary strings, whose lengths must be equal.
    Bytes {
        bytes: Vec<u8>,
        combine: fn(u64, u64) -> u64,
    },
    /// Welford's method: the mean, and the sum of squared distances from it.
    Variance {
        mean: f64,
        squares: f64,
        sample: bool,
        root: bool,
    },
    Concat {
        text: Vec<u8>,
        types: Vec<Type>,
        collation: Collation,
        /// The length of the text in its own character set.
        length: usize,
        is_cut: bool,
    },
    Array {
        items: Vec<Json>,
        ty: Type,
        size: usize,
    },
    Object {
        members: Vec<(String, Json)>,
        ty: Type,
        size: usize,
    },
}

const NAMES: &str = "avg bit_and bit_or bit_xor count group_concat json_arrayagg json_objectagg \
                     max min std stddev stddev_pop stddev_samp sum var_pop var_samp variance";

impl Aggregate {
    /// Whether `name`, in any case, is an aggregate function.
    pub fn exists(name: &str) -> bool {
        NAMES.split(' ').any(|known| known.eq_ignore_ascii_case(name))
    }

    /// Finds an aggregate. `COUNT(*)` has no arguments, and the last argument of GROUP_CONCAT is
    /// its separator.
    pub fn resolve(name: &str, arguments: &[Type], cx: &Context) -> Result<Aggregate> {
        let name = name.to_ascii_lowercase();
        let is_spatial = arguments.iter().any(Type::is_spatial);
        let (ty, empty) = match (name.as_str(), arguments) {
            ("json_arrayagg" | "json_objectagg", _) if is_spatial => return Err(no_geojson()),
            (other, _) if is_spatial && !matches!(other, "count" | "group_concat") => {
                return Err(Error::wrong_arguments(other));
            }
            ("count", _) => (Type::integer(20, false).not_null(), State::Count),
            ("sum" | "avg", [argument]) => sum(argument, name == "avg", cx),
            ("min" | "max", [argument]) => {
                let wanted = if name == "min" { Ordering::Less } else { Ordering::Greater };
                let mut ty = argument.clone().with_nullable(true);
                (ty.boolean, ty.zerofill) = (false, false);
                if (ty.kind, ty.length) == (Kind::TinyInt, 1) {
                    // Drivers take a TINYINT of this length for a boolean.
                    ty.length = 4 - u32::from(ty.unsigned);
                }
                if ty.labels.take().is_some() {
                    ty.kind = Kind::Char;
                }
                let comparator = Comparator::of(argument);
                (ty, State::Extreme { best: Value::Null, wanted, comparator })
            }
            ("bit_and", [argument]) => bits(argument, u64::MAX, |a, b| a & b)?,
            ("bit_or", [argument]) => bits(argument, 0, |a, b| a | b)?,
            ("bit_xor", [argument]) => bits(argument, 0, |a, b| a ^ b)?,
            ("std" | "stddev" | "stddev_pop" | "stddev_samp", [_])
            | ("variance" | "var_pop" | "var_samp", [_]) => {
                let (sample, root) = (name.ends_with("samp"), name.starts_with("std"));
                (Type::double(), State::Variance { mean: 0.0, squares: 0.0, sample, root })
            }
            ("group_concat", [parts @ .., _]) if !parts.is_empty() => {
                let parts: Vec<&Type> = parts.iter().collect();
                let (collation, coercibility) = common_collation(&parts, cx.collation, &name)?;
                let kind = if cx.group_concat_max_len > 512 { Kind::Text } else { Kind::VarChar };
                let ty = Type::string(cx.group_concat_max_len as u64, collation);
                let types = arguments.to_vec();
                let state =
                    State::Concat { text: Vec::new(), types, collation, length: 0, is_cut: false };
                (Type { kind: kind.max(ty.kind), coercibility, ..ty }, state)
            }
            ("json_arrayagg", [ty]) => {
                (Type::json(), State::Array { items: Vec::new(), ty: ty.clone(), size: 0 })
            }
            ("json_objectagg", [_, ty]) => {
                (Type::json(), State::Object { members: Vec::new(), ty: ty.clone(), size: 0 })
            }
            _ => return Err(Error::syntax(format!("wrong number of arguments for {name}"))),
        };
        Ok(Aggregate { ty: ty.computed(), empty })
    }

    /// An accumulator that has seen no rows.
    pub fn start(&self) -> Accumulator {
        Accumulator { count: 0, state: self.empty.clone() }
    }
}

fn sum(argument: &Type, average: bool, cx: &Context) -> (Type, State) {
    let number = argument.as_number();
    if number.kind == Kind::Double {
        let extra = if average { cx.div_precision_increment } else { 0 };
        let scale = number.scale.saturating_add(extra).min(crate::FLOATING);
        return (Type { scale, ..Type::double() }, State::DoubleSum { sum: 0.0, average });
    }
    let (digits, scale) = match average {
        true => (0, number.scale.saturating_add(cx.div_precision_increment).min(SCALE_MAX)),
        false => (22, number.scale),
    };
    let ty = Type::decimal(number.whole_digits() + digits + u32::from(scale), scale);
    (ty, State::ExactSum { sum: Decimal::new(0, number.scale), average })
}

/// Binary strings other than hexadecimal literals are combined byte by byte.
fn bits(argument: &Type, bits: u64, combine: fn(u64, u64) -> u64) -> Result<(Type, State)> {
    if !argument.is_string() || argument.is_text() || argument.unsigned {
        return Ok((Type::unsigned_bigint().not_null(), State::Bits { bits, combine }));
    }
    if argument.length > 511 {
        let message = "Aggregate bitwise functions cannot accept arguments longer than 511 bytes; \
                       consider using the SUBSTRING() function";
        return Err(Error::new(3514, message));
    }
    let bytes = vec![bits as u8; argument.length as usize];
    Ok((Type::varbinary(argument.length).not_null(), State::Bytes { bytes, combine }))
}

impl Accumulator {
    /// Takes in the arguments of one row.
    pub fn add(&mut self, arguments: &[Value], cx: &Context) -> Result<()> {
        if self.add_plain(arguments) { Ok(()) } else { self.add_any(arguments, cx) }
    }

    /// Does the same for the common cases of COUNT, SUM and AVG, in which it takes no more memory.
    /// Returns false, and changes nothing, in the others.
    #[inline]
    pub fn add_plain(&mut self, arguments: &[Value]) -> bool {
        let is_added = match (&mut self.state, arguments) {
            (State::Count | State::ExactSum { .. } | State::DoubleSum { .. }, [Value::Null]) => {
                return true;
            }
            (State::Count, [] | [_]) => true,
            (State::ExactSum { sum, .. }, [value]) => sum.add_small(value).is_some(),
            (State::DoubleSum { sum, .. }, [Value::Double(value)]) => {
                *sum += value;
                true
            }
            _ => false,
        };
        self.count += u64::from(is_added);
        is_added
    }

    fn add_any(&mut self, arguments: &[Value], cx: &Context) -> Result<()> {
        let keeps_nulls = matches!(self.state, State::Array { .. } | State::Object { .. });
        if !keeps_nulls && arguments.iter().any(Value::is_null) {
            return Ok(());
        }
        self.count += 1;
        spend(20 + arguments.iter().map(Value::string_bytes).sum::<usize>())?;
        let Some((last, others)) = arguments.split_last() else { return Ok(()) };
        match &mut self.state {
            State::Count => {}
            State::ExactSum { sum, .. } => *sum = sum.plus(&last.to_decimal(cx)?),
            State::DoubleSum { sum, .. } => *sum += last.to_f64(cx)?,
            State::Extreme { best, wanted, comparator } => {
                if comparator.compare(last, best, cx)?.is_none_or(|order| order == *wanted) {
                    *best = match last {
                        Value::Enum(_, text) => Value::Text(text.clone()),
                        _ => last.clone(),
                    };
                }
            }
            State::Bits { bits, combine } => *bits = combine(*bits, bit_pattern(last, cx)?),
            State::Bytes { bytes, .. } if self.count == 1 => *bytes = last.to_bytes(cx).into(),
            State::Bytes { bytes, combine } => {
                *bytes = combine_bytes(bytes, &last.to_bytes(cx), *combine)?;
            }
            State::Variance { mean, squares, .. } => {
                let value = last.to_f64(cx)?;
                let distance = value - *mean;
                *mean += distance / self.count as f64;
                *squares += distance * (value - *mean);
            }
            State::Concat { is_cut: true, .. } => {}
            State::Concat { text, types, collation, length, is_cut } => {
                let (start, charset) = (text.len(), collation.charset());
                if self.count > 1 {
                    // As in MySQL, a character that the result cannot hold becomes `?`.
                    text.extend_from_slice(&charset.restrict(&last.to_bytes(cx)));
                }
                for (part, ty) in others.iter().zip(types.iter()) {
                    text.extend_from_slice(&part.to_string_of(ty, cx));
                }
                let (added, room) = (&text[start..], cx.group_concat_max_len - *length);
                *length += charset.length(added);
                if *length > cx.group_concat_max_len {
                    let end = charset.fitting(added, room);
                    text.truncate(start + end);
                    *is_cut = true;
                    let message = format!("Row {} was cut by GROUP_CONCAT()", self.count);
                    cx.warn(Error::new(1260, message))?;
                }
            }
            State::Array { items, ty, size } => {
                *size += last.size();
                items.push(json_value(last, ty, cx));
            }
            State::Object { members, ty, size } => {
                let name = json_name(others.first().unwrap_or(last), cx)?;
                *size += name.len() + last.size();
                members.push((name, json_value(last, ty, cx)));
            }
        }
        Ok(())
    }

    /// The result for the rows so far.
    pub fn finish(&self, cx: &Context) -> Result<Value> {
        let count = self.count;
        let finite = |double: f64| match double.is_finite() {
            true => Ok(Value::Double(double)),
            false => Err(Error::overflow("DOUBLE", "aggregate function")),
        };
        Ok(match &self.state {
            State::Count => Value::Int(count as i64),
            State::Bits { bits, .. } => Value::UInt(*bits),
            State::Bytes { bytes, .. } => Value::Binary(bytes.clone().into()),
            _ if count == 0 => Value::Null,
            State::ExactSum { sum, average: false } => sum.clone().into(),
            State::ExactSum { sum, average: true } => {
                sum.divided_by(&count.into(), cx.div_precision_increment).into()
            }
            State::DoubleSum { sum, average } => {
                finite(if *average { sum / count as f64 } else { *sum })?
            }
            State::Extreme { best, .. } => best.clone(),
            State::Variance { sample: true, .. } if count == 1 => Value::Null,
            State::Variance { squares, sample, root, .. } => {
                let variance = squares / (count - u64::from(*sample)) as f64;
                finite(if *root { variance.sqrt() } else { variance })?
            }
            State::Concat { text, collation, .. } => {
                spend(text.len())?;
                cx.charged(convert::string(text.clone().into(), *collation))?
            }
            State::Array { items, .. } => {
                let meter = Meter::default();
                let items = items.iter().map(|item| item.copy(&meter));
                cx.charged(Json::Array(items.collect::<Result<_>>()?).checked()?)?
            }
            State::Object { members, .. } => {
                let meter = Meter::default();
                let copy = |(name, member): &(String, Json)| {
                    meter.add(name.len())?;
                    Ok((name.clone(), member.copy(&meter)?))
                };
                let members = members.iter().map(copy).collect::<Result<_>>()?;
                cx.charged(Json::try_object(members)?.checked()?)?
            }
        })
    }

    /// Roughly how many bytes of memory it takes.
    pub fn size(&self) -> usize {
        size_of::<Accumulator>()
            + match &self.state {
                State::Extreme { best, .. } => best.size(),
                State::Concat { text, .. } => text.len(),
                State::Array { size, .. } | State::Object { size, .. } => *size,
                _ => 0,
            }
    }
}
