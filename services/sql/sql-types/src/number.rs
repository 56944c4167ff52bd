//! Reading numbers from the start of a string, and writing floating-point numbers as MySQL does.

use crate::Decimal;
use crate::decimal::{DIGITS_MAX, PRECISION_MAX};
use num_bigint::BigInt;

/// The most characters of the string that MySQL makes of a FLOAT.
const FLOAT_WIDTH: usize = 12;
/// The same for a computed DOUBLE, which can lose its last digits.
const DOUBLE_WIDTH: usize = 22;
/// The same for a column of that type, whose digits always fit.
const DOUBLE_COLUMN_WIDTH: usize = 24;

/// The number at the start of a string.
pub(crate) struct Scanned<'a> {
    pub negative: bool,
    pub whole: &'a [u8],
    pub fraction: &'a [u8],
    pub exponent: i64,
    /// The number as it was written.
    pub text: &'a [u8],
    /// Whether anything but spaces follows the number.
    pub has_garbage: bool,
}

pub(crate) fn scan(text: &[u8]) -> Scanned<'_> {
    let text = text.trim_ascii_start();
    let (negative, rest) = sign(text);
    let (whole, mut rest) = digits(rest);
    let (mut fraction, mut exponent): (&[u8], i64) = (&[], 0);
    if let [b'.', after @ ..] = rest {
        (fraction, rest) = digits(after);
    }
    if whole.is_empty() && fraction.is_empty() {
        rest = text;
    } else if let [b'e' | b'E', after @ ..] = rest {
        let (negative, after) = sign(after);
        let (power, after) = digits(after);
        if !power.is_empty() {
            exponent = integer(power).min(1 << 40) as i64 * if negative { -1 } else { 1 };
            rest = after;
        }
    }
    let (text, has_garbage) = (&text[..text.len() - rest.len()], !rest.trim_ascii().is_empty());
    Scanned { negative, whole, fraction, exponent, text, has_garbage }
}

impl Scanned<'_> {
    /// Whether the string does not begin with a number.
    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Whether the whole string is an integer.
    pub fn is_integer(&self) -> bool {
        !self.has_garbage && !self.whole.is_empty() && self.text.len() <= self.whole.len() + 1
    }

    /// The digits before the point, with their sign.
    pub fn whole_part(&self) -> i128 {
        integer(self.whole) * if self.negative { -1 } else { 1 }
    }

    /// The nearest double, which may be infinite.
    pub fn to_f64(&self) -> f64 {
        str::from_utf8(self.text).ok().and_then(|text| text.parse().ok()).unwrap_or(0.0)
    }

    /// The number, limited to the range of DECIMAL.
    pub fn to_decimal(&self) -> Decimal {
        let all = self.whole.iter().chain(self.fraction).copied();
        let mut digits: Vec<u8> = all.skip_while(|&digit| digit == b'0').collect();
        let scale = self.fraction.len() as i64 - self.exponent;
        let whole = if digits.is_empty() { 0 } else { digits.len() as i64 - scale };
        let magnitude = if whole > DIGITS_MAX.into() {
            Decimal::largest(PRECISION_MAX, 0)
        } else {
            let kept = scale.clamp(0, (i64::from(DIGITS_MAX) - whole.max(9)).max(0));
            digits.resize((whole + kept).max(0) as usize, b'0');
            match digits.len() {
                ..=30 => Decimal::new(integer(&digits), kept as u8),
                _ => {
                    let big = BigInt::parse_bytes(&digits, 10).unwrap_or_default();
                    Decimal::from_big(big, kept as u8)
                }
            }
        };
        if self.negative { magnitude.negated() } else { magnitude }
    }
}

/// Splits the leading digits off.
pub(crate) fn digits(text: &[u8]) -> (&[u8], &[u8]) {
    text.split_at(text.iter().take_while(|byte| byte.is_ascii_digit()).count())
}

/// The value of ASCII digits, or 10^30 if it is larger.
pub(crate) fn integer(digits: &[u8]) -> i128 {
    const LIMIT: i128 = 10_i128.pow(30);
    let significant = digits.iter().skip_while(|&&digit| digit == b'0').take(31);
    significant.fold(0, |sum, digit| (sum * 10 + i128::from(digit - b'0')).min(LIMIT))
}

fn sign(text: &[u8]) -> (bool, &[u8]) {
    match text {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        _ => (false, text),
    }
}

/// The fewest digits that read back as `double`, with an exponent. If two such numbers are equally
/// near, as for many a widened FLOAT, MySQL takes the even one and Rust the larger one.
pub(crate) fn scientific_text(double: f64) -> String {
    let shortest = format!("{double:e}");
    let mantissa = shortest.split_once('e').map_or("", |it| it.0);
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count();
    // With fewer digits, only one number reads back.
    if digits < 16 || !mantissa.ends_with(['1', '3', '5', '7', '9']) {
        return shortest;
    }
    let nearest = format!("{double:.*e}", digits - 1);
    if nearest.parse() == Ok(double) { nearest } else { shortest }
}

/// The same digits without an exponent.
fn plain_text(double: f64) -> String {
    let mut plain = double.to_string();
    if plain.len() > 16 && plain.contains('.') {
        let scientific = scientific_text(double);
        plain.pop();
        plain.extend(scientific.split('e').next().and_then(|it| it.chars().last()));
    }
    plain
}

/// The shortest text that reads back as `double`.
pub(crate) fn double_text(double: f64) -> String {
    let scientific = scientific_text(double);
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    if exponent >= -15 && (exponent < 15 || digits > exponent + 1) {
        return plain_text(double);
    }
    scientific
}

/// A double that is rounded to `width` characters, with or without an exponent as MySQL chooses.
/// The flag is false if MySQL finds the width too small for it. Then the text may be longer.
pub(crate) fn fitted_text(double: f64, width: usize) -> (String, bool) {
    let whole = double_text(double);
    if whole.len() <= width || double == 0.0 {
        return (whole, true);
    }
    let room = width as i32 - i32::from(double < 0.0);
    let (digits, exponent) = significant(double, room);
    // The characters before the first significant digit of a fraction, as in `0.00`.
    let lead = if exponent < 0 { 1 - exponent } else { 0 };
    let plain_width = match exponent {
        ..0 => lead + digits,
        _ if digits > exponent + 1 => digits + 1,
        _ => exponent + 1,
    };
    let suffix = format!("e{exponent}").len() as i32;
    let only_exponent_shows_digits = exponent < 0 && room <= lead && room > suffix;
    let is_plain = match plain_width <= room {
        true => exponent >= -15 && (exponent < 15 || digits > exponent + 1),
        false => (-3..room).contains(&exponent) && !only_exponent_shows_digits,
    };
    let rounded = |digits: i32| format!("{double:.*e}", (digits - 1).max(0) as usize);
    let reread = |text: String| text.parse().unwrap_or(double);
    if !is_plain {
        let kept = digits.min(room - suffix - i32::from(digits > 1));
        return (scientific_text(reread(rounded(kept))), kept > 0);
    } else if plain_width <= room {
        return (plain_text(reread(rounded(digits))), true);
    }
    let decimals = room - 1 - (exponent + 1).max(1);
    match reread(format!("{double:.*}", decimals.max(0) as usize)) {
        // Not even `0.` has room.
        _ if decimals < 0 && exponent < 0 => ("0".to_owned(), false),
        0.0 => ("0".to_owned(), true),
        short => (plain_text(short), true),
    }
}

/// The number of digits and the exponent of a double that is rounded to at most `most` digits.
fn significant(double: f64, most: i32) -> (i32, i32) {
    let measure = |text: String| {
        let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
        let digits = mantissa.trim_end_matches('0').bytes().filter(u8::is_ascii_digit).count();
        (digits as i32, exponent.parse().unwrap_or(0))
    };
    match measure(format!("{double:e}")) {
        shortest if shortest.0 <= most => shortest,
        _ => measure(format!("{double:.*e}", (most - 1).max(0) as usize)),
    }
}

/// A FLOAT shows six significant digits.
pub(crate) fn float_text(float: f32) -> String {
    double_text(six_digits(float))
}

fn six_digits(float: f32) -> f64 {
    format!("{float:.5e}").parse().unwrap_or_default()
}

/// The string that SQL makes of a FLOAT.
pub(crate) fn float_string(float: f32) -> String {
    fitted_text(six_digits(float), FLOAT_WIDTH).0
}

/// The string that SQL makes of a DOUBLE.
pub(crate) fn double_string(double: f64, is_column: bool) -> String {
    fitted_text(double, if is_column { DOUBLE_COLUMN_WIDTH } else { DOUBLE_WIDTH }).0
}

/// A double with `scale` digits after the point. Digits beyond its precision are zeros.
pub(crate) fn fixed_text(double: f64, scale: usize) -> String {
    let shortest = plain_text(double);
    match shortest.split_once('.').unwrap_or((&shortest, "")) {
        (whole, fraction) if fraction.len() < scale => format!("{whole}.{fraction:0<scale$}"),
        (_, fraction) if fraction.len() == scale => shortest,
        _ => format!("{double:.scale$}"),
    }
}
