//! The first line of a script or library: `#!lua flags=no-writes`, `#!lua name=stock`.

use crate::Value;

/// What a script or function says about itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// It writes nothing, and is held to it.
    pub no_writes: bool,
    /// It may run when memory is short.
    pub allow_oom: bool,
    /// It may run where data may be old.
    pub allow_stale: bool,
    /// It refuses to run in a cluster.
    pub no_cluster: bool,
    /// It may touch keys of several slots.
    pub allow_cross_slot_keys: bool,
}

impl Flags {
    /// What the first line of a script says of it, or `None` if it is an ordinary one. A script
    /// with `no-writes` can be carried out where only reads are.
    pub fn of_script(source: &[u8]) -> Option<Flags> {
        script(source).ok().and_then(|(flags, _)| flags)
    }

    /// Sets the flag of this name. False if there is none.
    pub fn set(&mut self, name: &[u8]) -> bool {
        let flag = match name {
            b"no-writes" => &mut self.no_writes,
            b"allow-oom" => &mut self.allow_oom,
            b"allow-stale" => &mut self.allow_stale,
            b"no-cluster" => &mut self.no_cluster,
            b"allow-cross-slot-keys" => &mut self.allow_cross_slot_keys,
            _ => return false,
        };
        *flag = true;
        true
    }

    /// The names of those that are set, as `FUNCTION LIST` shows them.
    pub fn names(&self) -> Vec<&'static str> {
        [
            (self.no_writes, "no-writes"),
            (self.allow_oom, "allow-oom"),
            (self.allow_stale, "allow-stale"),
            (self.no_cluster, "no-cluster"),
            (self.allow_cross_slot_keys, "allow-cross-slot-keys"),
        ]
        .into_iter()
        .filter_map(|(set, name)| set.then_some(name))
        .collect()
    }
}

/// What the first line of a script says, `None` if it is an ordinary one, and the script without
/// it. The line's end stays, so that errors name the right lines.
pub fn script(source: &[u8]) -> Result<(Option<Flags>, &[u8]), Value> {
    if !source.starts_with(b"#!") {
        return Ok((None, source));
    }
    let refuse = |text: &str, word: &[u8]| {
        Err(Value::error(format!("ERR {text}{}", String::from_utf8_lossy(word))))
    };
    let Some((line, rest)) = split(source) else {
        return refuse("Invalid script shebang", b"");
    };
    let mut words = words(line);
    match words.next() {
        Some(b"#!lua") => {}
        engine => return refuse("Unexpected engine in script shebang: ", engine.unwrap_or(b"")),
    }
    let mut flags = Flags::default();
    for word in words {
        let Some(names) = word.strip_prefix(b"flags=") else {
            return refuse("Unknown lua shebang option: ", word);
        };
        for name in names.split(|byte| *byte == b',').filter(|name| !name.is_empty()) {
            if !flags.set(name) {
                return refuse("Unexpected flag in script shebang: ", name);
            }
        }
    }
    Ok((Some(flags), rest))
}

/// The name in the first line of a library, and the library without that line.
pub fn library(source: &[u8]) -> Result<(&[u8], &[u8]), Value> {
    let refuse = |text: &str, word: &[u8]| {
        Err(Value::error(format!("ERR {text}{}", String::from_utf8_lossy(word))))
    };
    let Some(start) = source.strip_prefix(b"#!") else {
        return refuse("Missing library metadata", b"");
    };
    let Some((line, rest)) = split(start) else {
        return refuse("Invalid library metadata", b"");
    };
    let engine = line.iter().position(u8::is_ascii_whitespace).unwrap_or(line.len());
    let (engine, line) = line.split_at(engine);
    let mut name = None;
    for word in words(line) {
        let value = match word.get(..5) {
            Some(start) if start.eq_ignore_ascii_case(b"name=") => &word[5..],
            _ => return refuse("Invalid metadata value given: ", word),
        };
        if name.replace(value).is_some() {
            let text = "Invalid metadata value, name argument was given multiple times";
            return refuse(text, b"");
        }
    }
    let Some(name) = name else {
        return refuse("Library name was not given", b"");
    };
    if !is_name(name) {
        return refuse(NAMES, b"");
    }
    if !engine.eq_ignore_ascii_case(b"lua") {
        let engine = String::from_utf8_lossy(engine);
        return Err(Value::error(format!("ERR Engine '{engine}' not found")));
    }
    Ok((name, rest))
}

/// What libraries and functions may be called.
pub const NAMES: &str = "Library names can only contain letters, numbers, or underscores(_) and \
                         must be at least one character long";

/// Whether a library or function may be called this.
pub fn is_name(name: &[u8]) -> bool {
    !name.is_empty() && name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

/// The first line, and everything from its end on.
fn split(source: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = source.iter().position(|byte| *byte == b'\n')?;
    Some(source.split_at(end))
}

fn words(line: &[u8]) -> impl Iterator<Item = &[u8]> {
    line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty())
}
