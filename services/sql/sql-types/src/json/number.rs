//! The double that MySQL makes of a number in JSON text, which is not always the nearest one.
//!
//! It collects about 17 digits in a double, and multiplies or divides that by a power of ten. Each
//! step rounds, so `94.95886283158103` becomes `94.95886283158104`. A replica that parses a text
//! must make the same error as its source.

use crate::number::{integer, scan};
use std::sync::LazyLock;

/// The exponent of the largest power of ten that a double holds.
const POWER_MAX: i64 = 308;
/// From here on, a double lacks some integers.
const EXACT_END: u64 = 1 << 53;
/// The digits of a fraction are dropped once so many have been counted.
const COUNTED_MAX: usize = 17;

static POWERS: LazyLock<Vec<f64>> = LazyLock::new(|| {
    (0..=POWER_MAX).map(|it| format!("1e{it}").parse().expect("it is a number")).collect()
});

/// Reads a valid number. Returns `None` if MySQL finds it too big.
pub(super) fn read(text: &[u8]) -> Option<f64> {
    let number = scan(text);
    let limit = if number.negative { 1 << 63 } else { u64::MAX.into() };
    let fitting = (1..=number.whole.len()).take_while(|it| integer(&number.whole[..*it]) <= limit);
    let (first, overflowing) = number.whole.split_at(fitting.count());
    let append = |sum: f64, digit: &u8| sum * 10.0 + f64::from(digit - b'0');

    // The first digit before the point does not count, and neither do leading zeros after it.
    let (mut exact, mut counted) = (integer(first) as u64, first.len().saturating_sub(1));
    let mut fraction = number.fraction;
    while exact < EXACT_END
        && let Some(digit) = fraction.split_off_first()
    {
        exact = exact * 10 + u64::from(digit - b'0');
        counted += usize::from(exact > 0);
    }
    let (rounded, dropped) =
        fraction.split_at(fraction.len().min(COUNTED_MAX.saturating_sub(counted)));
    let digits = overflowing.iter().chain(rounded).fold(exact as f64, append);

    let power = |exponent: i64| POWERS.get(exponent as usize).copied();
    let magnitude = match number.exponent - (number.fraction.len() - dropped.len()) as i64 {
        exponent @ 0.. => digits * power(exponent)?,
        exponent if exponent >= -POWER_MAX => digits / power(-exponent)?,
        exponent => {
            digits / power(POWER_MAX)? / power(-exponent - POWER_MAX).unwrap_or(f64::INFINITY)
        }
    };
    magnitude.is_finite().then_some(if number.negative { -magnitude } else { magnitude })
}
