//! Floating-point numbers as texts, the way C's `%.17g` writes them.

/// The shorter of plain and exponential notation with 17 digits: `0.10000000000000001`, `1e+17`.
pub fn text(number: f64) -> Vec<u8> {
    const DIGITS: i32 = 17;
    if number.is_nan() {
        return b"nan".to_vec();
    }
    if number.is_infinite() {
        return if number > 0.0 { b"inf".to_vec() } else { b"-inf".to_vec() };
    }
    if number == number.trunc() && number.abs() < 1e17 {
        let zero = if number == 0.0 && number.is_sign_negative() { "-" } else { "" };
        return format!("{zero}{}", number as i64).into_bytes();
    }
    let scientific = format!("{number:.16e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let short = |text: &str| text.trim_end_matches('0').trim_end_matches('.').to_owned();
    if (-4..DIGITS).contains(&exponent) {
        let places = (DIGITS - 1 - exponent) as usize;
        return short(&format!("{number:.places$}")).into_bytes();
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{}e{sign}{:02}", short(digits), exponent.unsigned_abs()).into_bytes()
}

/// Plain notation with up to 17 places behind the point.
pub fn plain(number: f64) -> String {
    let text = format!("{number:.17}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// A number as Redis reads the weights of SORT: it ends at a zero byte, spaces may come first, and
/// nothing is zero.
pub fn parse_weight(text: &[u8]) -> Option<f64> {
    let end = text.iter().position(|byte| *byte == 0).unwrap_or(text.len());
    match &text[..end] {
        [] => Some(0.0),
        text => parse(without_spaces(text)),
    }
}

fn without_spaces(text: &[u8]) -> &[u8] {
    let spaces = text.iter().take_while(|byte| matches!(byte, b' ' | 9..=13)).count();
    &text[spaces..]
}

/// The same for a bound of scores, where what does not fit is infinite.
pub fn parse_bound(text: &[u8]) -> Option<f64> {
    parse_weight(text).or_else(|| {
        let number: f64 = std::str::from_utf8(without_spaces(text)).ok()?.parse().ok()?;
        (!number.is_nan()).then_some(number)
    })
}

/// The number that `text` is, as C's `strtod` reads it, if all of it is one that fits.
pub fn parse(text: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(text).ok()?;
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if unsigned.starts_with("0x") || unsigned.starts_with("0X") {
        let digits = u64::from_str_radix(&unsigned[2..], 16).ok()? as f64;
        return Some(if text.starts_with('-') { -digits } else { digits });
    }
    let number: f64 = text.parse().ok()?;
    let infinite = unsigned.as_bytes().first().is_some_and(|byte| byte.eq_ignore_ascii_case(&b'i'));
    let mut mantissa = unsigned.bytes().take_while(|byte| !matches!(byte, b'e' | b'E'));
    let vanished = number == 0.0 && mantissa.any(|byte| matches!(byte, b'1'..=b'9'));
    (!number.is_nan() && number.is_infinite() == infinite && !vanished).then_some(number)
}

#[cfg(test)]
mod tests {
    #[test]
    fn numbers_are_read_as_c_reads_them() {
        for (text, number) in [
            ("1", Some(1.0)),
            ("+.5", Some(0.5)),
            ("5.", Some(5.0)),
            ("-1e3", Some(-1000.0)),
            ("0x10", Some(16.0)),
            ("inf", Some(f64::INFINITY)),
            ("-Infinity", Some(f64::NEG_INFINITY)),
            ("0e-999", Some(0.0)),
        ] {
            assert_eq!(super::parse(text.as_bytes()), number, "{text}");
        }
        for text in ["", " 1", "1 ", "nan", "1e999", "1e-999", "a", "1a", "--1", "0x"] {
            assert_eq!(super::parse(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn numbers_read_as_c_writes_them() {
        for (number, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (3.0, "3"),
            (0.1, "0.10000000000000001"),
            (1.5, "1.5"),
            (-2.25e-3, "-0.0022499999999999998"),
            (1e17, "1e+17"),
            (12345678901234567.0, "12345678901234568"),
            (1.5e300, "1.5000000000000001e+300"),
            (1e-5, "1.0000000000000001e-05"),
            (f64::INFINITY, "inf"),
            (f64::NEG_INFINITY, "-inf"),
        ] {
            assert_eq!(String::from_utf8(super::text(number)).unwrap(), text);
        }
    }
}
