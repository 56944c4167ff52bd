//! The keys that a condition on a range is about.
//!
//! Conditions, transactions' locks and peer messages all carry them as one string of bytes. That is
//! a prefix, unless it has this form:
//!
//! ```text
//! MARK, length of START as u16, START, END         END is empty if there is no upper bound
//! ```

use base::{Bytes, KeyRange};

/// Random bytes that no prefix begins with by accident.
const MARK: &[u8; 12] = b"\xff\x00\x9d\x51\xc3\x0e\xa7\x68\xf2\x1b\x84\x01";
/// A range with longer bounds is widened to a prefix.
const BOUNDS_BYTES_MAX: usize = 2048;

/// A set of adjacent keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarded<'a> {
    /// The keys that begin with these bytes.
    Prefix(&'a [u8]),
    /// The keys from the first bound on that come before the second.
    Between(&'a [u8], Option<&'a [u8]>),
}

impl<'a> Guarded<'a> {
    /// The bytes for a range that is not empty.
    pub fn encode(keys: &KeyRange) -> Bytes {
        let (prefix, end) = (covering_prefix(keys), keys.end.as_deref().unwrap_or_default());
        if KeyRange::of_prefix(&prefix) == *keys || keys.start.len() + end.len() > BOUNDS_BYTES_MAX
        {
            return prefix;
        }
        [MARK, &(keys.start.len() as u16).to_be_bytes()[..], &keys.start, end].concat().into()
    }

    /// Reads such bytes.
    pub fn decode(bytes: &'a [u8]) -> Guarded<'a> {
        let between = || {
            let (length, bounds) = bytes.strip_prefix(MARK)?.split_first_chunk()?;
            let (start, end) = bounds.split_at_checked(u16::from_be_bytes(*length).into())?;
            Some(Guarded::Between(start, (!end.is_empty()).then_some(end)))
        };
        between().unwrap_or(Guarded::Prefix(bytes))
    }

    /// Whether a key is one of them.
    pub fn contains(self, key: &[u8]) -> bool {
        match self {
            Guarded::Prefix(prefix) => key.starts_with(prefix),
            Guarded::Between(start, end) => start <= key && end.is_none_or(|end| key < end),
        }
    }

    /// The same as a range.
    pub fn keys(self) -> KeyRange {
        let own = Bytes::copy_from_slice;
        match self {
            Guarded::Prefix(prefix) => KeyRange::of_prefix(prefix),
            Guarded::Between(start, end) => KeyRange { start: own(start), end: end.map(own) },
        }
    }
}

/// The longest prefix that all keys of a range have. It never begins with the mark.
pub fn covering_prefix(keys: &KeyRange) -> Bytes {
    let covers = |length: &usize| KeyRange::of_prefix(&keys.start[..*length]).and(keys) == *keys;
    let length = (1..=keys.start.len()).take_while(covers).last().unwrap_or(0);
    let prefix = keys.start.slice(..length);
    if prefix.starts_with(MARK) { prefix.slice(..MARK.len() - 1) } else { prefix }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_covered_by_the_longest_prefix_of_all_its_keys() {
        for (start, end, prefix) in [
            ("job/", Some("job0"), "job/"),
            ("job/17", Some("job/42"), "job/"),
            ("job/17", Some("job/17\0"), "job/17"),
            ("job/17", Some("job/2"), "job/1"),
            ("a", Some("c"), ""),
            ("a", None, ""),
        ] {
            let keys = KeyRange { start: start.into(), end: end.map(Bytes::from) };
            assert_eq!(covering_prefix(&keys), prefix, "{keys:?}");
        }
    }
}
