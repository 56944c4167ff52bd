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
    bytes.iter().fold("0x".to_owned(), |text, byte| text + &format!("{byte:02X}"))
}
