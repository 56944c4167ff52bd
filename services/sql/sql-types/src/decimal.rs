//! Exact decimal numbers.

use crate::{Error, Value, number};
use num_bigint::{BigInt, Sign};
use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// The most digits of a DECIMAL column.
pub(crate) const PRECISION_MAX: u32 = 65;
/// The most digits after the point of a DECIMAL column.
pub(crate) const SCALE_MAX: u8 = 30;
/// The most digits of an intermediate result.
pub(crate) const DIGITS_MAX: u32 = 81;

/// An integer divided by a power of ten.
///
/// As in MySQL, a quotient carries more digits than it shows: `1/3` shows `0.3333`, but `1/3*3`
/// shows `1.0000`.
#[derive(Clone, Debug)]
pub struct Decimal {
    mantissa: Mantissa,
    /// The digits after the point that `mantissa` has.
    places: u8,
    /// The digits after the point of the text form.
    shown: u8,
}

#[derive(Clone, Debug)]
enum Mantissa {
    Small(i64),
    /// Never a number that would fit `Small`.
    Big(Arc<BigInt>),
}

/// A number whose mantissa fits 64 bits. An operation whose result does not fit gives `None`.
#[derive(Clone, Copy)]
pub(crate) struct Small {
    pub mantissa: i64,
    pub places: u8,
}

/// The powers of ten that fit 64 bits. Doubles hold all of them exactly.
const POWERS: [i64; 19] = {
    let (mut powers, mut at) = ([1; 19], 1);
    while at < powers.len() {
        powers[at] = 10 * powers[at - 1];
        at += 1;
    }
    powers
};

impl Small {
    #[inline]
    pub fn of(value: &Value) -> Option<Small> {
        match value {
            Value::Decimal(decimal) => decimal.small(),
            Value::Int(integer) => Some(Small { mantissa: *integer, places: 0 }),
            Value::UInt(integer) => {
                Some(Small { mantissa: (*integer).try_into().ok()?, places: 0 })
            }
            _ => None,
        }
    }

    #[inline]
    pub fn plus(self, other: Small) -> Option<Small> {
        let (a, b, places) = self.aligned(other)?;
        Some(Small { mantissa: a.checked_add(b)?, places })
    }

    #[inline]
    pub fn minus(self, other: Small) -> Option<Small> {
        let (a, b, places) = self.aligned(other)?;
        Some(Small { mantissa: a.checked_sub(b)?, places })
    }

    #[inline]
    pub fn times(self, other: Small) -> Option<Small> {
        let places = self.places.checked_add(other.places).filter(|it| *it <= SCALE_MAX)?;
        Some(Small { mantissa: self.mantissa.checked_mul(other.mantissa)?, places })
    }

    #[inline]
    pub fn compare(self, other: Small) -> Option<Ordering> {
        self.aligned(other).map(|(a, b, _)| a.cmp(&b))
    }

    #[inline]
    pub fn showing(self, shown: u8) -> Decimal {
        Decimal { mantissa: Mantissa::Small(self.mantissa), places: self.places, shown }
    }

    /// Both mantissas at the larger scale, and that scale.
    #[inline]
    fn aligned(self, other: Small) -> Option<(i64, i64, u8)> {
        if self.places == other.places {
            return Some((self.mantissa, other.mantissa, self.places));
        }
        let places = self.places.max(other.places);
        let at = |it: Small| it.mantissa.checked_mul(*POWERS.get(usize::from(places - it.places))?);
        Some((at(self)?, at(other)?, places))
    }
}

impl Decimal {
    /// `mantissa / 10^scale`.
    pub fn new(mantissa: i128, scale: u8) -> Decimal {
        let mantissa = match i64::try_from(mantissa) {
            Ok(small) => Mantissa::Small(small),
            Err(_) => Mantissa::Big(Arc::new(mantissa.into())),
        };
        Decimal { mantissa, places: scale, shown: scale }
    }

    /// The number of digits shown after the point.
    pub fn scale(&self) -> u8 {
        self.shown
    }

    /// Whether it is below zero.
    pub fn is_negative(&self) -> bool {
        match &self.mantissa {
            Mantissa::Small(small) => *small < 0,
            Mantissa::Big(big) => big.sign() == Sign::Minus,
        }
    }

    /// Whether it is zero.
    pub fn is_zero(&self) -> bool {
        matches!(self.mantissa, Mantissa::Small(0))
    }

    /// The sum.
    pub fn plus(&self, other: &Decimal) -> Decimal {
        let scale = self.places.max(other.places);
        let sum = match (self.small_at(scale), other.small_at(scale)) {
            (Some(a), Some(b)) => Decimal::new(a + b, scale),
            _ => Decimal::from_big(self.big_at(scale) + other.big_at(scale), scale),
        };
        sum.showing(self.shown.max(other.shown))
    }

    /// The number with the opposite sign.
    pub fn negated(&self) -> Decimal {
        let negated = match &self.mantissa {
            Mantissa::Small(small) => Decimal::new(-i128::from(*small), self.places),
            Mantissa::Big(big) => Decimal::from_big(-&**big, self.places),
        };
        negated.showing(self.shown)
    }

    /// Rounds half away from zero. A negative `scale` rounds to tens, hundreds and so on.
    pub fn round(&self, scale: i32) -> Decimal {
        self.rescale(scale, true)
    }

    /// Rounds towards zero.
    pub fn truncate(&self, scale: i32) -> Decimal {
        self.rescale(scale, false)
    }

    /// The nearest double.
    pub fn to_f64(&self) -> f64 {
        // The quotient of two exact doubles is correctly rounded.
        if let Some(Small { mantissa, places }) = self.small()
            && mantissa.unsigned_abs() <= 1 << f64::MANTISSA_DIGITS
            && let Some(unit) = POWERS.get(usize::from(places))
        {
            return mantissa as f64 / *unit as f64;
        }
        format!("{}e-{}", self.big_at(self.places), self.places).parse().unwrap_or_default()
    }

    /// The nearest integer, limited to the range of the result.
    pub fn to_i128(&self) -> i128 {
        let limit = if self.is_negative() { i128::MIN } else { i128::MAX };
        match self.round(0).mantissa {
            Mantissa::Small(small) => small.into(),
            Mantissa::Big(big) => i128::try_from(&*big).unwrap_or(limit),
        }
    }

    #[inline]
    pub(crate) fn small(&self) -> Option<Small> {
        let Mantissa::Small(mantissa) = self.mantissa else { return None };
        Some(Small { mantissa, places: self.places })
    }

    /// Adds a number as `plus` does, if both and their sum are small.
    #[inline]
    pub(crate) fn add_small(&mut self, value: &Value) -> Option<()> {
        let shown = if let Value::Decimal(other) = value { other.shown } else { 0 };
        *self = self.small()?.plus(Small::of(value)?)?.showing(self.shown.max(shown));
        Some(())
    }

    /// The shortest decimal that reads back as `double`, limited to the range of DECIMAL.
    pub(crate) fn from_f64(double: f64) -> Decimal {
        number::scan(number::scientific_text(double).as_bytes()).to_decimal()
    }

    /// The largest value of `DECIMAL(precision, scale)`.
    pub(crate) fn largest(precision: u32, scale: u8) -> Decimal {
        Decimal::from_big(power(precision) - 1, scale)
    }

    pub(crate) fn from_big(big: BigInt, scale: u8) -> Decimal {
        match i64::try_from(&big) {
            Ok(small) => Decimal::new(small.into(), scale),
            Err(_) => {
                Decimal { mantissa: Mantissa::Big(Arc::new(big)), places: scale, shown: scale }
            }
        }
    }

    /// The same number, showing exactly the digits that it carries.
    pub fn with_all_digits(self) -> Decimal {
        Decimal { shown: self.places, ..self }
    }

    pub(crate) fn showing(self, shown: u8) -> Decimal {
        Decimal { shown, ..self }
    }

    /// The number without its hidden digits.
    pub(crate) fn visible(&self) -> Decimal {
        self.round(self.shown.into())
    }

    pub(crate) fn abs(&self) -> Decimal {
        if self.is_negative() { self.negated() } else { self.clone() }
    }

    pub(crate) fn times(&self, other: &Decimal) -> Decimal {
        let scale = self.places + other.places;
        let product = match (&self.mantissa, &other.mantissa) {
            (Mantissa::Small(a), Mantissa::Small(b)) => {
                Decimal::new(i128::from(*a) * i128::from(*b), scale)
            }
            _ => Decimal::from_big(self.big_at(self.places) * other.big_at(other.places), scale),
        };
        product.limited().showing((self.shown + other.shown).min(SCALE_MAX))
    }

    /// The quotient, or `None` for a divisor of zero. MySQL computes in groups of nine digits.
    pub(crate) fn divided_by(&self, other: &Decimal, increment: u8) -> Option<Decimal> {
        if other.is_zero() {
            return None;
        }
        let (a, b) = (u32::from(self.places), u32::from(other.places));
        let groups =
            (a.div_ceil(9) + b.div_ceil(9)).max((a + b + u32::from(increment)).div_ceil(9));
        let scale = (groups * 9).min(DIGITS_MAX);
        let in_128_bits = || {
            let factor = 10_i128.checked_pow(scale + b - a)?;
            let dividend = i128::from(self.small()?.mantissa).checked_mul(factor)?;
            Some(Decimal::new(dividend.checked_div(other.small()?.mantissa.into())?, scale as u8))
        };
        let quotient = in_128_bits().unwrap_or_else(|| {
            let dividend = self.big_at(self.places) * power(scale + b - a);
            Decimal::from_big(dividend / other.big_at(other.places), scale as u8)
        });
        Some(quotient.limited().showing(self.shown.saturating_add(increment).min(SCALE_MAX)))
    }

    /// The remainder, with the sign of `self`, or `None` for a divisor of zero.
    pub(crate) fn remainder(&self, other: &Decimal) -> Option<Decimal> {
        let scale = self.places.max(other.places);
        let remainder = || Decimal::from_big(self.big_at(scale) % other.big_at(scale), scale);
        (!other.is_zero()).then(|| remainder().showing(self.shown.max(other.shown)))
    }

    /// The number of digits before the point, without leading zeros.
    pub(crate) fn integer_digits(&self) -> u32 {
        let digits = match &self.mantissa {
            Mantissa::Small(small) => {
                small.unsigned_abs().checked_ilog10().map_or(0, |log| log + 1)
            }
            Mantissa::Big(big) => big.magnitude().to_string().len() as u32,
        };
        digits.saturating_sub(self.places.into())
    }

    /// The digits of the mantissa, and how many of them come after the point.
    pub(crate) fn digits(&self) -> (String, u8) {
        match &self.mantissa {
            Mantissa::Small(small) => (small.unsigned_abs().to_string(), self.places),
            Mantissa::Big(big) => (big.magnitude().to_string(), self.places),
        }
    }

    /// The mantissa if it fits 64 bits, and its scale.
    pub(crate) fn parts(&self) -> (Result<i64, &BigInt>, u8) {
        match &self.mantissa {
            Mantissa::Small(small) => (Ok(*small), self.places),
            Mantissa::Big(big) => (Err(big), self.places),
        }
    }

    /// Drops the digits after the point that an intermediate result has no room for.
    fn limited(self) -> Decimal {
        let room = DIGITS_MAX.saturating_sub(self.integer_digits().next_multiple_of(9));
        if u32::from(self.places) > room { self.truncate(room as i32) } else { self }
    }

    fn rescale(&self, scale: i32, round: bool) -> Decimal {
        let scale = scale.clamp(-2 * DIGITS_MAX as i32, DIGITS_MAX as i32);
        let kept = scale.max(0) as u8;
        if scale >= self.places.into() {
            return match self.small_at(kept) {
                Some(small) => Decimal::new(small, kept),
                None => Decimal::from_big(self.big_at(kept), kept),
            };
        }
        let dropped = (i32::from(self.places) - scale) as u32;
        let zeros = (i32::from(kept) - scale) as u32;
        let away = if !round {
            0
        } else if self.is_negative() {
            -1
        } else {
            1
        };
        if let (Mantissa::Small(small), ..=18) = (&self.mantissa, dropped) {
            let unit = 10_i128.pow(dropped);
            let rounded = (i128::from(*small) + unit / 2 * away) / unit;
            return Decimal::new(rounded * 10_i128.pow(zeros), kept);
        }
        let unit = power(dropped);
        Decimal::from_big((self.big_at(self.places) + &unit / 2 * away) / unit * power(zeros), kept)
    }

    /// The mantissa at a scale that is not smaller, if two of them can be added without overflow.
    fn small_at(&self, scale: u8) -> Option<i128> {
        match (&self.mantissa, scale - self.places) {
            (Mantissa::Small(small), shift @ ..=18) => {
                Some(i128::from(*small) * i128::from(POWERS[usize::from(shift)]))
            }
            _ => None,
        }
    }

    fn big_at(&self, scale: u8) -> BigInt {
        let factor = power((scale - self.places).into());
        match &self.mantissa {
            Mantissa::Small(small) => factor * small,
            Mantissa::Big(big) => factor * &**big,
        }
    }
}

fn power(exponent: u32) -> BigInt {
    BigInt::from(10).pow(exponent)
}

impl Ord for Decimal {
    fn cmp(&self, other: &Decimal) -> Ordering {
        let scale = self.places.max(other.places);
        match (self.small_at(scale), other.small_at(scale)) {
            (Some(a), Some(b)) => a.cmp(&b),
            _ => self.big_at(scale).cmp(&other.big_at(scale)),
        }
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Decimal) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Decimal {
    fn eq(&self, other: &Decimal) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Decimal {}

impl From<i128> for Decimal {
    fn from(integer: i128) -> Decimal {
        Decimal::new(integer, 0)
    }
}

impl From<i64> for Decimal {
    fn from(integer: i64) -> Decimal {
        Decimal::new(integer.into(), 0)
    }
}

impl From<u64> for Decimal {
    fn from(integer: u64) -> Decimal {
        Decimal::new(integer.into(), 0)
    }
}

impl FromStr for Decimal {
    type Err = Error;

    fn from_str(text: &str) -> Result<Decimal, Error> {
        let scanned = number::scan(text.as_bytes());
        if scanned.is_empty() || scanned.has_garbage {
            return Err(Error::truncated("DECIMAL", text.as_bytes()));
        }
        Ok(scanned.to_decimal())
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let visible = self.visible();
        let (digits, scale) = visible.digits();
        let digits = format!("{digits:0>width$}", width = usize::from(scale) + 1);
        let (whole, fraction) = digits.split_at(digits.len() - usize::from(scale));
        let sign = if visible.is_negative() { "-" } else { "" };
        write!(f, "{sign}{whole}{}{fraction}", if scale > 0 { "." } else { "" })
    }
}
