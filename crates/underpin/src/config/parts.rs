//! Lets a section appear several times in a file, so that examples can be pasted at its end.
//!
//! TOML allows each header once. A file is therefore cut before every repeated header, and its
//! parts are read one after the other.

use toml::de::DeTable;

/// The parts of a file. Each begins with as many spaces as there are bytes before it, so that
/// positions in a part are positions in the file.
pub fn parts(source: &str) -> Vec<String> {
    let (mut parts, mut rest) = (Vec::new(), source.to_owned());
    while let Some(at) = repeated_header(&rest) {
        parts.push(rest[..at].to_owned());
        rest.replace_range(..at, &" ".repeat(at));
    }
    parts.push(rest);
    parts
}

/// Where the line begins, if the first error in the text is a header that it has had before.
fn repeated_header(text: &str) -> Option<usize> {
    let error = DeTable::parse(text).err()?;
    let before = text.get(..error.span()?.start)?;
    let line = before.rfind('\n')? + 1;
    (error.message().starts_with("duplicate key") && before[line..].trim() == "[").then_some(line)
}
