//! Global transaction ids in MySQL's form: a server's UUID and a number.

use base::codec::{DecodeError, Reader, Writer};
use serde::{Deserialize, Serialize};
use sql_types::Error;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// The identity of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Uuid(pub [u8; 16]);

/// A set of GTIDs, such as `3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5:8`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct GtidSet(
    /// The first and last numbers of intervals, in order, which neither overlap nor touch.
    BTreeMap<Uuid, Vec<(u64, u64)>>,
);

const NUMBER_MAX: u64 = i64::MAX as u64 - 1;

impl GtidSet {
    /// Adds the numbers from `first` to `last`.
    pub fn add(&mut self, uuid: Uuid, mut first: u64, mut last: u64) {
        if first > last {
            return;
        }
        let intervals = self.0.entry(uuid).or_default();
        let from = intervals.partition_point(|(_, end)| end + 1 < first);
        let to = intervals.partition_point(|(start, _)| *start <= last + 1);
        if from < to {
            (first, last) = (first.min(intervals[from].0), last.max(intervals[to - 1].1));
        }
        intervals.splice(from..to, [(first, last)]);
    }

    /// Adds all of another set.
    pub fn extend(&mut self, other: &GtidSet) {
        other.intervals().for_each(|(uuid, first, last)| self.add(uuid, first, last));
    }

    /// Removes all GTIDs of a server.
    pub fn remove_server(&mut self, uuid: Uuid) {
        self.0.remove(&uuid);
    }

    /// Takes over the GTIDs of each server that another set has, in place of its own.
    pub fn replace_servers(&mut self, other: &GtidSet) {
        other.0.keys().for_each(|uuid| self.remove_server(*uuid));
        self.extend(other);
    }

    /// Its GTIDs that another set does not have.
    pub fn without(&self, other: &GtidSet) -> GtidSet {
        let mut rest = GtidSet::default();
        for (uuid, mut first, last) in self.intervals() {
            let removed = other.of(uuid);
            let from = removed.partition_point(|(_, end)| *end < first);
            for &(start, end) in removed[from..].iter().take_while(|(start, _)| *start <= last) {
                rest.add(uuid, first, start.saturating_sub(1));
                first = end + 1;
            }
            rest.add(uuid, first, last);
        }
        rest
    }

    /// How many of the numbers from `first` to `last` it has.
    pub fn count(&self, uuid: Uuid, first: u64, last: u64) -> u64 {
        let shared =
            |(start, end): &(u64, u64)| (last.min(*end) + 1).saturating_sub(first.max(*start));
        self.of(uuid).iter().map(shared).sum()
    }

    /// How many GTIDs it has.
    pub fn total(&self) -> u64 {
        self.0.keys().map(|uuid| self.count(*uuid, 1, NUMBER_MAX)).fold(0, u64::saturating_add)
    }

    /// Whether it has this GTID.
    pub fn contains(&self, uuid: Uuid, number: u64) -> bool {
        self.count(uuid, number, number) == 1
    }

    /// Whether it has all of another set.
    pub fn includes(&self, other: &GtidSet) -> bool {
        other.intervals().all(|(uuid, first, last)| self.count(uuid, first, last) > last - first)
    }

    /// The lowest number of a server that it does not have.
    pub fn first_missing(&self, uuid: Uuid) -> u64 {
        self.of(uuid).first().filter(|(first, _)| *first == 1).map_or(1, |(_, last)| last + 1)
    }

    /// The highest number of a server that it has, or 0.
    pub fn last(&self, uuid: Uuid) -> u64 {
        self.of(uuid).last().map_or(0, |(_, last)| *last)
    }

    /// Its form in `COM_BINLOG_DUMP_GTID`.
    pub(crate) fn write(&self, out: &mut Writer) {
        out.u64(self.0.len() as u64);
        for (uuid, intervals) in &self.0 {
            out.raw(&uuid.0);
            out.u64(intervals.len() as u64);
            for (first, last) in intervals {
                out.u64(*first);
                out.u64(last + 1);
            }
        }
    }

    pub(crate) fn read(input: &mut Reader) -> Result<GtidSet, DecodeError> {
        let (mut all, servers) = (Vec::new(), input.u64()?);
        if servers >> 56 != 0 {
            return Err(DecodeError::Invalid("GTID set: tagged GTIDs are not supported"));
        }
        for _ in 0..servers {
            let uuid = Uuid::read(input)?;
            for _ in 0..input.u64()? {
                all.push((uuid, number(input.u64()?)?, number(input.u64()?.wrapping_sub(1))?));
            }
        }
        Ok(GtidSet::from_intervals(all))
    }

    /// Sorting first keeps the cost linear when they come in descending order.
    fn from_intervals(mut all: Vec<(Uuid, u64, u64)>) -> GtidSet {
        all.sort_unstable();
        let mut set = GtidSet::default();
        all.into_iter().for_each(|(uuid, first, last)| set.add(uuid, first, last));
        set
    }

    fn of(&self, uuid: Uuid) -> &[(u64, u64)] {
        self.0.get(&uuid).map_or(&[], Vec::as_slice)
    }

    fn intervals(&self) -> impl Iterator<Item = (Uuid, u64, u64)> {
        self.0.iter().flat_map(|(uuid, all)| all.iter().map(|(first, last)| (*uuid, *first, *last)))
    }
}

/// Checks the number of a GTID.
pub(crate) fn number(number: u64) -> Result<u64, DecodeError> {
    (1..=NUMBER_MAX).contains(&number).then_some(number).ok_or(DecodeError::Invalid("GTID number"))
}

impl Uuid {
    pub(crate) fn read(input: &mut Reader) -> Result<Uuid, DecodeError> {
        Ok(Uuid(input.u128()?.to_le_bytes()))
    }

    pub(crate) fn parse(text: &str) -> Option<Uuid> {
        let digits = text.replace('-', "");
        let is_valid = digits.len() == 32 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        Some(Uuid(u128::from_str_radix(&digits, 16).ok().filter(|_| is_valid)?.to_be_bytes()))
    }
}

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().enumerate().try_for_each(|(index, byte)| {
            write!(f, "{}{byte:02x}", if matches!(index, 4 | 6 | 8 | 10) { "-" } else { "" })
        })
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (uuid, intervals)) in self.0.iter().enumerate() {
            write!(f, "{}{uuid}", if index > 0 { ",\n" } else { "" })?;
            for (first, last) in intervals {
                if first == last { write!(f, ":{first}")? } else { write!(f, ":{first}-{last}")? }
            }
        }
        Ok(())
    }
}

impl FromStr for GtidSet {
    type Err = Error;

    fn from_str(text: &str) -> Result<GtidSet, Error> {
        let parse = || {
            let mut all = Vec::new();
            for server in text.split(',').map(str::trim).filter(|server| !server.is_empty()) {
                let mut parts = server.split(':').map(str::trim);
                let uuid = Uuid::parse(parts.next()?)?;
                for interval in parts {
                    let (first, last) = interval.split_once('-').unwrap_or((interval, interval));
                    let [first, last] =
                        [first, last].map(|it| number(it.trim().parse().ok()?).ok());
                    all.push((uuid, first?, last?));
                }
            }
            Some(GtidSet::from_intervals(all))
        };
        let malformed = || format!("Malformed GTID set specification '{text:.200}'.");
        parse().ok_or_else(|| Error::new(1772, malformed()))
    }
}

impl From<GtidSet> for String {
    fn from(set: GtidSet) -> String {
        set.to_string()
    }
}

impl TryFrom<String> for GtidSet {
    type Error = Error;

    fn try_from(text: String) -> Result<GtidSet, Error> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UUID: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";

    #[test]
    fn intervals_are_merged_and_survive_both_encodings() {
        let set: GtidSet = format!("{UUID}:9:1-3, {UUID}:4-5:7:8:20").parse().unwrap();
        assert_eq!(set.to_string(), format!("{UUID}:1-5:7-9:20"));
        let uuid = Uuid::parse(UUID).unwrap();
        assert_eq!((set.first_missing(uuid), set.last(uuid), set.count(uuid, 5, 8)), (6, 20, 3));
        assert!(set.includes(&format!("{UUID}:2-4:20").parse().unwrap()));
        assert!(!set.includes(&format!("{UUID}:5-7").parse().unwrap()));
        let mut out = Writer::new();
        set.write(&mut out);
        assert_eq!(GtidSet::read(&mut Reader::new(out.finish())), Ok(set));
        for wrong in ["x:1", &format!("{UUID}:0"), &format!("{UUID}:tag:1")] {
            assert_eq!(wrong.parse::<GtidSet>().unwrap_err().code, 1772);
        }
    }
}
