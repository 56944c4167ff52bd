//! Sizes and times in the largest unit that they reach, as the views of `sys` show them.

use super::{Definition, define};
use crate::Value;

/// Each unit with how many of the one before it has.
const BYTES: &[(&str, f64)] = &[
    ("KiB", 1024.),
    ("MiB", 1024.),
    ("GiB", 1024.),
    ("TiB", 1024.),
    ("PiB", 1024.),
    ("EiB", 1024.),
];
const TIMES: &[(&str, f64)] =
    &[("ns", 1e3), ("us", 1e3), ("ms", 1e3), ("s", 1e3), ("min", 60.), ("h", 60.), ("d", 24.)];

pub(super) const FUNCTIONS: &[Definition] = &[
    define("format_bytes", (1, 1), |b| b.text(14), |c| Ok(show(c.double(0)?, 4, "bytes", BYTES))),
    define("format_pico_time", (1, 1), |b| b.text(14), |c| Ok(show(c.double(0)?, 3, "ps", TIMES))),
];

/// A number of the smallest unit is whole, and is padded to `width`.
fn show(number: f64, width: usize, smallest: &str, units: &[(&str, f64)]) -> Value {
    let sizes = units.iter().scan(1.0, |size, (unit, factor)| {
        *size *= factor;
        Some((number / *size, unit))
    });
    Value::from(match sizes.take_while(|(scaled, _)| scaled.abs() >= 1.0).last() {
        None => format!("{:width$} {smallest}", number as i64),
        Some((scaled, unit)) if scaled.abs() < 1e5 => format!("{scaled:.2} {unit}"),
        Some((scaled, unit)) => {
            let text = format!("{scaled:.2e}");
            let (digits, exponent) = text.split_once('e').unwrap_or_default();
            format!("{digits}e+{exponent:0>2} {unit}")
        }
    })
}
