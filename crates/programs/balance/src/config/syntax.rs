//! Reads the TOML text of a configuration, and explains mistakes in the user's terms.
//!
//! Keys and choices may be written in kebab-case or, as in a node's configuration, in snake_case.

use super::Config;
use serde::Deserialize;
use std::ops::Range;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Deserializer};

/// Tables whose keys the user chooses: names of services and of headers.
const USER_KEYS: [&str; 3] = ["service", "set", "add"];
/// Settings whose value is one of a few words.
const CHOICES: [&str; 4] = ["algorithm", "answer", "mode", "protocol"];

/// What serde expects, and what that is called in a TOML file.
const EXPECTED: [(&str, &str); 12] = [
    ("u8", "a whole number from 0 to 255"),
    ("u16", "a whole number from 0 to 65535"),
    ("u32", "a whole number from 0 to 4294967295"),
    ("u64", "a whole number, 0 or more"),
    ("usize", "a whole number, 0 or more"),
    ("a boolean", "true or false, without quotes"),
    ("a string", "text in quotes"),
    ("path string", "a path in quotes"),
    ("IPv4 address", "an IPv4 address in quotes"),
    ("a sequence", "a list: [a, b] for values, or [[name]] in double brackets for tables"),
    ("a map", "a table such as { key = value }"),
    ("struct", "a table: { key = value }, or [name] in single brackets"),
];

/// Characters that editors and web pages substitute, and that look like valid TOML.
const LOOKALIKES: [(&str, &str); 3] = [
    ("\u{a0}\u{202f}\u{2007}\u{3000}", "a no-break or wide space; replace it with a plain space"),
    ("\u{200b}\u{200e}\u{2060}\u{feff}", "an invisible character; delete it"),
    ("\u{201c}\u{201d}\u{201e}\u{2018}\u{2019}", "a typographic quote; replace it with \""),
];

pub(super) fn parse(text: &str) -> Result<Config, String> {
    let mut table = DeTable::parse(text).map_err(|error| {
        let hint = error.span().and_then(|span| lookalike(line_at(text, span.start).1));
        located(text, error.span(), hint.as_deref().unwrap_or(error.message()))
    })?;
    normalize(table.get_mut(), false).map_err(|(span, why)| located(text, Some(span), &why))?;
    Config::deserialize(Deserializer::from(table))
        .map_err(|error| located(text, error.span(), &in_plain_words(error.message())))
}

/// Rewrites keys and choices to kebab-case.
fn normalize(table: &mut DeTable<'_>, has_user_keys: bool) -> Result<(), (Range<usize>, String)> {
    let kebab = |word: &str| word.trim().to_ascii_lowercase().replace('_', "-");
    for (mut key, mut value) in std::mem::take(table) {
        if !has_user_keys {
            *key.get_mut() = kebab(key.get_ref()).into();
        }
        let is_among = |names: &[&str]| !has_user_keys && names.contains(&key.get_ref().as_ref());
        match value.get_mut() {
            DeValue::String(word) if is_among(&CHOICES) => *word = kebab(word).into(),
            DeValue::Table(inner) => normalize(inner, is_among(&USER_KEYS))?,
            DeValue::Array(items) => {
                for item in items.iter_mut().map(Spanned::get_mut) {
                    if let DeValue::Table(inner) = item {
                        normalize(inner, false)?;
                    }
                }
            }
            _ => {}
        }
        let (span, name) = (key.span(), key.get_ref().to_string());
        if table.insert(key, value).is_some() {
            return Err((span, format!("`{name}` is set twice, in two spellings; keep one")));
        }
    }
    Ok(())
}

fn lookalike(line: &str) -> Option<String> {
    line.chars().enumerate().take_while(|(_, c)| *c != '#').find_map(|(index, c)| {
        let (_, what) = LOOKALIKES.iter().find(|(characters, _)| characters.contains(c))?;
        Some(format!("column {} has U+{:04X}, {what}", index + 1, u32::from(c)))
    })
}

/// Replaces the names of Rust's types in a message of serde.
fn in_plain_words(message: &str) -> String {
    let mismatch = ["invalid type: ", "invalid value: "].map(|start| message.strip_prefix(start));
    let parts = mismatch.into_iter().flatten().find_map(|rest| rest.rsplit_once(", expected "));
    let Some((found, expected)) = parts else {
        return message.replace("unknown variant", "unknown choice");
    };
    let found = match found {
        "map" => "a table".to_owned(),
        "sequence" => "a list".to_owned(),
        _ => ["integer", "floating point"]
            .iter()
            .find_map(|kind| Some(format!("the number{}", found.strip_prefix(kind)?)))
            .unwrap_or_else(|| format!("the {found}")),
    };
    let plain = EXPECTED.iter().find(|(name, _)| expected.starts_with(name));
    format!("found {found}, expected {}", plain.map_or(expected, |(_, plain)| plain))
}

/// A message with the number and the text of its line.
fn located(text: &str, span: Option<Range<usize>>, message: &str) -> String {
    let Some(span) = span else { return message.to_owned() };
    let (number, line) = line_at(text, span.start);
    let line: String = line.trim().chars().filter(|c| !c.is_control()).take(200).collect();
    format!("line {number}: {}\n    {line}", message.trim_end())
}

fn line_at(text: &str, offset: usize) -> (usize, &str) {
    let index = text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
    (index + 1, text.split('\n').nth(index).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_spellings_of_a_nodes_configuration_are_accepted() {
        let written = "\u{feff}access_log = \"-\"\n\
            [service.my_web]\nalgorithm = \"Least_Connections\"\nslow_start = \"1m30s\"\n\
            [[http]]\nlisten = \"localhost:80\"\nservice = \"my_web\"\nbody_max = \"10MB\"\n\
            head_max = \"32 KiB\"\nrequest_headers = { set = { X_Id = \"a\" } }";
        let canonical = "access-log = \"-\"\n\
            [service.my_web]\nalgorithm = \"least-connections\"\nslow-start = \"90s\"\n\
            [[http]]\nlisten = \"127.0.0.1:80\"\nservice = \"my_web\"\nbody-max = 10000000\n\
            head-max = 32768\nrequest-headers = { set = { X_Id = \"a\" } }";
        let config = Config::parse(written).expect("valid");
        assert_eq!(config, Config::parse(canonical).expect("valid"));
        assert!(config.http[0].request_headers.set.contains_key("X_Id"));
    }

    #[test]
    fn a_mistake_is_named_with_its_line_and_without_rusts_types() {
        for (line, expected) in [
            ("connections = \"many\"", "found the string \"many\", expected a whole number"),
            ("connections = -1", "found the number `-1`, expected a whole number, 0 or more"),
            ("body-max = \"lots\"", "write a number of bytes"),
            ("head-timeout = 30", "found the number `30`, expected a time in quotes"),
            ("proxy-protocol = \"yes\"", "expected true or false"),
            ("limit = 5", "expected a table"),
            ("servers = \"a:1\"", "expected a list"),
            ("connections\u{a0}= 1", "column 12 has U+00A0, a no-break"),
            ("service = \u{201c}web\u{201d}", "typographic quote"),
            ("limit = { per-second = 1, per_second = 2 }", "set twice"),
        ] {
            let problem = parse(&format!("[[http]]\nlisten = \"127.0.0.1:1\"\n{line}"));
            let problem = problem.expect_err(line);
            assert!(problem.starts_with("line 3: ") && problem.contains(expected), "{problem}");
        }
        let problem = parse("[http]\nlisten = \"127.0.0.1:1\"").expect_err("single brackets");
        assert!(problem.contains("double brackets"), "{problem}");
    }
}
