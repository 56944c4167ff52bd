//! A map from keys to queues of values, which may outgrow memory.

use super::{Directory, Record, Runs};
use crate::Result;
use crate::layout::{Field, size};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Each key's values leave it in the order in which they came. No key may be a prefix of another.
///
/// A key's own record has the places of its first value and of the next one, and each value lies
/// under the key and its place. So no call passes over values that have left.
pub struct Multimap {
    /// Where it moves its records, once they have so many bytes.
    overflow: Option<(Arc<Directory>, usize)>,
    recent: BTreeMap<Bytes, Bytes>,
    recent_bytes: usize,
    spilled: Runs,
    spilled_records: u64,
}

impl Multimap {
    pub(crate) fn new(overflow: Option<(Arc<Directory>, usize)>) -> Multimap {
        let (recent, recent_bytes, spilled, spilled_records) = Default::default();
        Multimap { overflow, recent, recent_bytes, spilled, spilled_records }
    }

    /// Adds a copy of a value.
    pub fn push(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        let (first, next) = self.places(key)?;
        self.set(value_key(key, next), Bytes::copy_from_slice(value))?;
        self.set(Bytes::copy_from_slice(key), (first, next + 1).encode())
    }

    /// Takes the oldest value of a key.
    pub fn pop(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        let (first, next) = self.places(key)?;
        if first == next {
            return Ok(None);
        }
        let value = self.get(&value_key(key, first))?;
        self.set(Bytes::copy_from_slice(key), (first + 1, next).encode())?;
        Ok(value)
    }

    fn places(&self, key: &[u8]) -> Result<(u64, u64)> {
        Ok(self.get(key)?.map(Field::decode).transpose()?.unwrap_or_default())
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        match self.recent.get(key) {
            Some(value) => Ok(Some(value.clone())),
            // The copy does not keep a whole block in memory.
            None => Ok(self.spilled.get(key)?.and_then(|it| it.value).map(|it| it.to_vec().into())),
        }
    }

    fn set(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.recent_bytes += size(&(key.clone(), Some(value.clone())));
        self.recent.insert(key, value);
        let Some((directory, _)) = self.overflow.as_ref().filter(|it| self.recent_bytes > it.1)
        else {
            return Ok(());
        };
        let numbers = self.spilled_records..self.spilled_records + self.recent.len() as u64;
        let record = |(key, value): (&Bytes, &Bytes)| Record {
            key: key.clone(),
            number: numbers.start,
            value: Some(value.clone()),
        };
        self.spilled.add(directory, self.recent.iter().map(record), numbers.clone())?;
        (self.recent, self.recent_bytes, self.spilled_records) = (BTreeMap::new(), 0, numbers.end);
        Ok(())
    }
}

fn value_key(key: &[u8], place: u64) -> Bytes {
    [key, &place.to_be_bytes()].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kit::metrics::Registry;
    use std::collections::VecDeque;

    #[test]
    fn values_leave_in_their_order_whether_or_not_they_were_spilled() {
        let folder = tempfile::tempdir().unwrap();
        let directory = Arc::new(Directory::new(folder.path().into(), &Registry::default()));
        let mut map = Multimap::new(Some((directory, 2_000)));
        let mut expected = vec![VecDeque::new(); 37];
        for step in 0..5_000u32 {
            let key = (step * step / 7) as usize % expected.len();
            if step % 5 < 3 && step < 3_000 {
                map.push(&[key as u8], &step.to_be_bytes()).unwrap();
                expected[key].push_back(Bytes::from(step.to_be_bytes().to_vec()));
            } else {
                assert_eq!(map.pop(&[key as u8]).unwrap(), expected[key].pop_front());
            }
            assert!(map.recent_bytes <= 2_000);
        }
        assert!(!map.spilled.is_empty());
    }
}
