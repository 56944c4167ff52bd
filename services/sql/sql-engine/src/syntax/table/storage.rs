//! The options that say where and how MySQL keeps the files of a table or a partition.

use crate::syntax::cursor::Cursor;
use sql_types::{Error, Result};

/// Each option with the values that ask for nothing which is missing here.
const OPTIONS: &[(&str, &[&str])] = &[
    ("ENCRYPTION", &["N"]),
    ("TABLESPACE", &["innodb_system", "innodb_file_per_table", "innodb_temporary"]),
    ("STORAGE", &["DISK"]),
    ("DATA DIRECTORY", &[]),
    ("INDEX DIRECTORY", &[]),
    ("CONNECTION", &[""]),
    ("PASSWORD", &[""]),
    ("ENGINE_ATTRIBUTE", &[""]),
    ("SECONDARY_ENGINE_ATTRIBUTE", &[""]),
    ("SECONDARY_ENGINE", &["NULL"]),
    ("INSERT_METHOD", &["NO"]),
    ("UNION", &[]),
];

/// Skips an option that has no effect, if one comes next. One whose promise would not be kept is an
/// error.
pub fn idle_option(cursor: &mut Cursor) -> Result<bool> {
    if cursor.take("AUTOEXTEND_SIZE") {
        return cursor
            .skip_equals()
            .number()
            .map(drop)
            .or_else(|_| cursor.word().map(drop))
            .map(|()| true);
    }
    let Some((option, idle)) = OPTIONS.iter().find(|(option, _)| cursor.take(option)) else {
        return Ok(false);
    };
    if idle.is_empty() {
        return Err(Error::unsupported(format!("the table option {option}")));
    }
    let value = cursor.skip_equals().word_or_string()?;
    match idle.iter().any(|known| known.eq_ignore_ascii_case(&value)) {
        true => Ok(true),
        false => Err(Error::unsupported(format!("the table option {option}={value:.64}"))),
    }
}

/// Reads the value of COMPRESSION, and returns it as SHOW CREATE TABLE has it. It changes nothing
/// that a client sees, and so is kept only to be shown again.
pub fn compression(cursor: &mut Cursor) -> Result<String> {
    let value = cursor.skip_equals().string()?;
    if value.is_empty() {
        return Ok("DEFAULT".into());
    } else if !["none", "zlib", "lz4"].iter().any(|known| known.eq_ignore_ascii_case(&value)) {
        let message =
            format!("Unsupported compression algorithm '{value:.64}'; use zlib, lz4 or none");
        return Err(Error::new(1112, message));
    }
    Ok(format!("'{value}'"))
}
