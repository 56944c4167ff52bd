//! Reads past values of types that Underpin lacks, so that the keys after them can be read.

use super::source::Source;
use super::{Broken, Read};

/// Reads past what a module wrote, and returns the name of its type.
pub(super) fn skip_module(source: &mut impl Source) -> Read<String> {
    const LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    // Nine letters of six bits each, then ten bits of version.
    let id = source.length()?;
    let name = (0..9).map(|at| char::from(LETTERS[(id >> (58 - 6 * at)) as usize & 63])).collect();
    skip_tagged_parts(source)?;
    Ok(name)
}

/// Reads past what modules attached to the next key.
pub(super) fn skip_key_metadata(source: &mut impl Source) -> Read<()> {
    for _ in 0..source.count()? {
        source.take(4)?;
        skip_tagged_parts(source)?;
    }
    Ok(())
}

/// Reads past an array of Redis 8.8: its count, perhaps a cursor, then indexes with tagged values.
pub(super) fn skip_array(source: &mut impl Source) -> Read<()> {
    let count = source.count()?;
    if source.length()? != 0 {
        source.length()?;
    }
    for _ in 0..count {
        source.length()?;
        match source.length()? {
            0 | 3 => drop(source.string()?),
            1 | 2 => drop(source.take(8)?),
            _ => return Err(Broken("an element of an array of no known kind")),
        }
    }
    Ok(())
}

fn skip_tagged_parts(source: &mut impl Source) -> Read<()> {
    loop {
        match source.length()? {
            0 => return Ok(()),
            1 | 2 => drop(source.length()?),
            3 => drop(source.take(4)?),
            4 => drop(source.take(8)?),
            5 => drop(source.string()?),
            _ => return Err(Broken("a module's value with a part of an unknown kind")),
        }
    }
}
