//! MySQL's packed DECIMAL: groups of nine digits in four big-endian bytes, counted from the point.
//! The first bit is inverted, and a negative number has all bits inverted once more.

use super::{Decoded, ReadExt, WriteExt};
use base::codec::{DecodeError, Reader, Writer};
use sql_types::Decimal;

/// The number must fit the precision and the scale.
pub fn write(number: &Decimal, precision: usize, scale: usize, out: &mut Writer) {
    let text = number.to_string();
    let magnitude = text.trim_start_matches('-');
    let (whole, fraction) = magnitude.split_once('.').unwrap_or((magnitude, ""));
    let (whole, whole_digits) = (whole.trim_start_matches('0'), precision - scale);
    let digits = format!("{whole:0>whole_digits$}{fraction:0<scale$}");
    let (mut digits, start) = (digits.bytes(), out.len());
    for count in groups(precision, scale) {
        let group = digits.by_ref().take(count).fold(0, |sum, it| sum * 10 + u64::from(it - b'0'));
        out.big(group, count.div_ceil(2).min(4));
    }
    flip(&mut out.buffer()[start..], number.is_negative());
}

pub fn read(input: &mut Reader, precision: usize, scale: usize) -> Decoded<Decimal> {
    let invalid = DecodeError::Invalid("DECIMAL");
    if precision == 0 || scale > precision || precision > 81 {
        return Err(invalid);
    }
    let size = groups(precision, scale).map(|count| count.div_ceil(2).min(4)).sum();
    let mut bytes = input.raw(size)?.to_vec();
    let is_negative = bytes[0] & 0x80 == 0;
    flip(&mut bytes, is_negative);
    let (mut packed, mut digits) = (Reader::new(bytes.into()), String::new());
    for count in groups(precision, scale) {
        digits += &format!("{:0count$}", packed.big(count.div_ceil(2).min(4))?);
    }
    if digits.len() != precision {
        return Err(invalid);
    }
    let (whole, fraction) = digits.split_at(precision - scale);
    let (sign, point) = (if is_negative { "-" } else { "" }, if scale > 0 { "." } else { "" });
    format!("{sign}0{whole}{point}{fraction}").parse().map_err(|_| invalid)
}

/// The number of digits in each group.
fn groups(precision: usize, scale: usize) -> impl Iterator<Item = usize> {
    let whole = precision - scale;
    let full = std::iter::repeat_n(9, whole / 9 + scale / 9);
    std::iter::once(whole % 9).chain(full).chain([scale % 9]).filter(|count| *count > 0)
}

fn flip(bytes: &mut [u8], is_negative: bool) {
    bytes[0] ^= 0x80;
    if is_negative {
        bytes.iter_mut().for_each(|byte| *byte = !*byte);
    }
}
