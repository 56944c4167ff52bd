//! Numbers as C writes and reads them, since Lua and its libraries do it with `printf` and
//! `strtod`.

/// How many digits Lua writes: `%.14g`.
pub const LUA_DIGITS: usize = 14;
/// How many digits tell every number from its neighbours: `%.17g`.
pub const ALL_DIGITS: usize = 17;

/// C's `%.{digits}g`: so many digits, without zeros at the end, and with an exponent where the
/// number is very large or very small.
pub fn general(number: f64, digits: usize) -> String {
    if number.is_nan() {
        return if number.is_sign_negative() { "-nan" } else { "nan" }.into();
    }
    if number.is_infinite() {
        return if number < 0.0 { "-inf" } else { "inf" }.into();
    }
    if number == 0.0 {
        return if number.is_sign_negative() { "-0" } else { "0" }.into();
    }
    if number.fract() == 0.0 && number.abs() < 1e14 && digits >= LUA_DIGITS {
        return (number as i64).to_string();
    }
    let digits = digits.max(1);
    // Rounding may add a digit, so the exponent is taken from the rounded number.
    let rounded = format!("{number:.*e}", digits - 1);
    let (mantissa, exponent) = rounded.split_once('e').unwrap_or((&rounded, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    if exponent < -4 || exponent >= digits as i32 {
        let sign = if exponent < 0 { '-' } else { '+' };
        return format!("{}e{sign}{:02}", without_zeros(mantissa), exponent.unsigned_abs());
    }
    let decimals = (digits as i32 - 1 - exponent).max(0) as usize;
    without_zeros(&format!("{number:.decimals$}")).to_string()
}

fn without_zeros(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}

/// A number cut to a whole one as x86 does it in C: what does not fit is the smallest.
pub fn truncate(number: f64) -> i64 {
    const BEYOND: f64 = 9_223_372_036_854_775_808.0;
    if (-BEYOND..BEYOND).contains(&number) { number as i64 } else { i64::MIN }
}

/// The number that a whole text spells to Lua: spaces around it are allowed, nothing else.
pub fn parse(text: &[u8]) -> Option<f64> {
    let start = text.iter().position(|byte| !is_space(*byte))?;
    let (number, length) = prefix(&text[start..])?;
    text[start + length..].iter().all(|byte| is_space(*byte)).then_some(number)
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | 9..=13)
}

/// C's `strtod`: the number that a text starts with, and how many bytes belong to it.
pub fn prefix(text: &[u8]) -> Option<(f64, usize)> {
    let signed = usize::from(matches!(text.first(), Some(b'-' | b'+')));
    let sign = if text.first() == Some(&b'-') { -1.0 } else { 1.0 };
    let rest = &text[signed..];
    let (number, length) = word(rest).or_else(|| hexadecimal(rest)).or_else(|| decimal(rest))?;
    Some((sign * number, signed + length))
}

fn word(text: &[u8]) -> Option<(f64, usize)> {
    let starts =
        |word: &[u8]| text.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    if starts(b"infinity") {
        Some((f64::INFINITY, 8))
    } else if starts(b"inf") {
        Some((f64::INFINITY, 3))
    } else if starts(b"nan") {
        Some((f64::NAN, 3))
    } else {
        None
    }
}

fn hexadecimal(text: &[u8]) -> Option<(f64, usize)> {
    if !text.get(..2)?.eq_ignore_ascii_case(b"0x") {
        return None;
    }
    let (mut number, mut digits, mut scale, mut at, mut point) = (0.0f64, 0, 0i32, 2, false);
    while let Some(byte) = text.get(at) {
        match (*byte as char).to_digit(16) {
            Some(digit) => {
                number = number * 16.0 + f64::from(digit);
                digits += 1;
                scale -= if point { 4 } else { 0 };
            }
            None if *byte == b'.' && !point => point = true,
            None => break,
        }
        at += 1;
    }
    if digits == 0 {
        return None;
    }
    if let Some((exponent, length)) = exponent(&text[at..], b'p') {
        scale = scale.saturating_add(exponent);
        at += length;
    }
    Some((number * 2f64.powi(scale), at))
}

fn decimal(text: &[u8]) -> Option<(f64, usize)> {
    let run = |from: usize| text[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let whole = run(0);
    let mut end = whole;
    let mut digits = whole;
    if text.get(whole) == Some(&b'.') {
        let fraction = run(whole + 1);
        digits += fraction;
        end += 1 + fraction;
    }
    if digits == 0 {
        return None;
    }
    if let Some((_, length)) = exponent(&text[end..], b'e') {
        end += length;
    }
    let number = std::str::from_utf8(&text[..end]).ok()?.parse().ok()?;
    Some((number, end))
}

/// An exponent, `e` or `p` with its sign and digits, if a whole one stands here.
fn exponent(text: &[u8], letter: u8) -> Option<(i32, usize)> {
    if !text.first()?.eq_ignore_ascii_case(&letter) {
        return None;
    }
    let signed = usize::from(matches!(text.get(1), Some(b'-' | b'+')));
    let digits = text[1 + signed..].iter().take_while(|byte| byte.is_ascii_digit());
    let (mut value, mut length) = (0i32, 0);
    for digit in digits {
        value = value.saturating_mul(10).saturating_add(i32::from(digit - b'0'));
        length += 1;
    }
    let value = if text.get(1) == Some(&b'-') { -value } else { value };
    (length > 0).then_some((value, 1 + signed + length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_written_as_c_writes_them() {
        for (number, lua, all) in [
            (0.1, "0.1", "0.10000000000000001"),
            (1e15, "1e+15", "1000000000000000"),
            (123456789012345.0, "1.2345678901234e+14", "123456789012345"),
            (1.0 / 3.0, "0.33333333333333", "0.33333333333333331"),
            (1e-5, "1e-05", "1.0000000000000001e-05"),
            (1e100, "1e+100", "1e+100"),
            (-0.0, "-0", "-0"),
            (99999999999999.9, "1e+14", "99999999999999.906"),
            (12.5, "12.5", "12.5"),
            (f64::NEG_INFINITY, "-inf", "-inf"),
        ] {
            assert_eq!(general(number, LUA_DIGITS), lua);
            assert_eq!(general(number, ALL_DIGITS), all);
        }
        assert_eq!(general(1234.5678, 3), "1.23e+03");
        assert_eq!(general(5.0, 1), "5");
    }

    #[test]
    fn numbers_are_read_as_c_reads_them() {
        for (text, number) in [
            (" 12 ", Some(12.0)),
            ("-1.5e3", Some(-1500.0)),
            ("0x10", Some(16.0)),
            ("0x.8p1", Some(1.0)),
            (".5", Some(0.5)),
            ("5.", Some(5.0)),
            ("1e", None),
            ("", None),
            (".", None),
            ("1 2", None),
            ("0x", None),
            ("Infinity", Some(f64::INFINITY)),
        ] {
            assert_eq!(parse(text.as_bytes()), number, "{text:?}");
        }
        assert_eq!(prefix(b"1e+x"), Some((1.0, 1)));
    }
}
