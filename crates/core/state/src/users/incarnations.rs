//! Tells a user from an earlier one of the same name.
//!
//! A node may learn of a deletion and of a new user in one reading, so every creation gets a number.
//! The numbers have a row of their own. A user that
//! such a version has created has the number of its predecessor, or none.
//!
//! ```text
//! 7           the last number that was given out
//! alice 7
//! bob 2
//! ```

use super::Users;
use base::Bytes;
use std::collections::BTreeMap;

/// The key of their row, in the users' bucket.
pub const INCARNATIONS_KEY: &[u8] = b"incarnations";

/// The number of each user's creation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Incarnations {
    last: u64,
    by_name: BTreeMap<Bytes, u64>,
}

impl Incarnations {
    /// The number of a user's creation, if it has one.
    pub fn of(&self, name: &[u8]) -> Option<u64> {
        self.by_name.get(name).copied()
    }

    /// Numbers a new user, and forgets those who are not among the `others`.
    pub fn begin(&mut self, name: Bytes, others: &Users) {
        self.by_name.retain(|known, _| others.contains_key(known));
        self.last += 1;
        self.by_name.insert(name, self.last);
    }

    /// The rule of `ACL SETUSER` with which a restore gives a user its number back. Grants to the
    /// user are bound to that number.
    pub fn rule(&self, name: &[u8]) -> String {
        format!("incarnation:{}:{}", self.of(name).unwrap_or(0), self.last)
    }

    /// Applies such a rule, and returns whether the word is one.
    pub fn take(&mut self, name: &Bytes, word: &[u8]) -> bool {
        let numbers = str::from_utf8(word).ok().and_then(|it| it.strip_prefix("incarnation:"));
        let parse = |digits: &str| digits.parse::<u32>().ok().map(u64::from);
        let numbers = numbers.and_then(|it| it.split_once(':'));
        let Some((own, last)) = numbers.and_then(|it| parse(it.0).zip(parse(it.1))) else {
            return false;
        };
        self.last = self.last.max(last).max(own);
        match own {
            0 => self.by_name.remove(name),
            _ => self.by_name.insert(name.clone(), own),
        };
        true
    }

    /// Their row.
    pub fn encode(&self) -> Bytes {
        let mut row = self.last.to_string().into_bytes();
        for (name, number) in &self.by_name {
            row.extend([b"\n", &name[..], b" ", number.to_string().as_bytes()].concat());
        }
        row.into()
    }

    /// Reads their row, which may be empty.
    pub fn decode(row: &[u8]) -> Incarnations {
        let number = |digits: &[u8]| str::from_utf8(digits).ok()?.parse().ok();
        let mut lines = row.split(|byte| *byte == b'\n');
        let last = lines.next().and_then(number).unwrap_or(0);
        let entry = |line: &[u8]| {
            let space = line.iter().position(|byte| *byte == b' ')?;
            Some((Bytes::copy_from_slice(&line[..space]), number(&line[space + 1..])?))
        };
        Incarnations { last, by_name: lines.filter_map(entry).collect() }
    }
}
