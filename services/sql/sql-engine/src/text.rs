//! Names and strings as SQL text.

/// A name in backticks.
pub fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Several names in backticks.
pub fn quote_names<'a>(names: impl IntoIterator<Item = &'a str>, separator: &str) -> String {
    names.into_iter().map(quote_name).collect::<Vec<_>>().join(separator)
}

/// A string literal, as SHOW CREATE TABLE writes it.
pub fn quote_string(text: &str) -> String {
    let mut quoted = String::from("'");
    for character in text.chars() {
        match character {
            '\'' => quoted += "''",
            '\\' => quoted += "\\\\",
            '\n' => quoted += "\\n",
            '\r' => quoted += "\\r",
            '\0' => quoted += "\\0",
            other => quoted.push(other),
        }
    }
    quoted + "'"
}

/// A hexadecimal literal.
pub fn hex(bytes: &[u8]) -> String {
    format!("0x{}", hex_simd::encode_to_string(bytes, hex_simd::AsciiCase::Upper))
}

/// A name as a part of a rule, in which it can hold no separator and no wildcard.
pub fn escape(name: &str) -> String {
    let mut escaped = String::with_capacity(name.len());
    push_escaped(name, &mut escaped);
    escaped
}

/// Appends the same to a text.
pub(crate) fn push_escaped(name: &str, escaped: &mut String) {
    for byte in name.bytes() {
        match byte.is_ascii_alphanumeric() || b"_-$".contains(&byte) {
            true => escaped.push(byte.into()),
            false => escaped.push_str(&format!("%{byte:02X}")),
        }
    }
}

/// The name that a part of a rule stands for.
pub fn unescape(escaped: &str) -> String {
    let mut parts = escaped.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        match part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => bytes.extend([&[byte], &part.as_bytes()[2..]].concat()),
            None => bytes.extend(format!("%{part}").bytes()),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
