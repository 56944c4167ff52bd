//! Finds where keys are being appended in a shard, and foresees the keys to come.
//!
//! A split moves keys in ascending order, so it cannot catch up with a faster writer that appends.
//! It then moves all that is written, and the new shard must be split again. A split *ahead* of such
//! a writer moves none of its keys. If the keys turn out otherwise, the new shard just stays small.

use base::{Key, Stamp};

/// A run of ascending keys shows appends if it has at least one in so many of the shard's bytes.
const SHARE: u64 = 8;
/// It must also have so many samples, which are hardly in the order of their writes by chance.
const SAMPLES_MIN: usize = 12;
/// Appends that take longer than this to fill their shard are no match for a split.
const FILL_MS_MAX: u64 = 300_000;
/// The keys behind the appends get a shard of their own if they fill one in so many of its bytes.
const BEHIND_SHARE: u64 = 16;
/// Keys are extrapolated as numbers of so many bytes.
const DIGITS: usize = 12;
/// So many of those bytes lie before the first one that differs, and take the carry.
const CARRY_DIGITS: usize = 2;

/// A key that was met while a shard was measured.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Sample {
    /// The shard's bytes before it.
    pub before: u64,
    pub key: Key,
    pub written: Stamp,
}

/// A run of keys that have just been written in ascending order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Growth {
    from: Sample,
    to: Sample,
    /// The next sample, which is older.
    next: Option<Key>,
    /// The size of the shard.
    bytes: u64,
}

impl Growth {
    /// The newest such run in the second half of a shard with so many bytes.
    pub(super) fn find(samples: &[Sample], bytes: u64, now: Stamp) -> Option<Growth> {
        let mut runs = samples.chunk_by(|one, next| one.written <= next.written).peekable();
        let mut found = Vec::new();
        while let Some(run) = runs.next() {
            let to = run.last()?;
            let mut earlier = run.iter().rev().skip(SAMPLES_MIN);
            if let Some(from) = earlier.find(|it| to.before - it.before >= bytes / SHARE)
                && to.before > bytes / 2
                && now.0.saturating_sub(to.written.0) < to.written.0 - from.written.0
            {
                let next = runs.peek().map(|run| run[0].key.clone());
                found.push(Growth { from: from.clone(), to: to.clone(), next, bytes });
            }
        }
        found.into_iter().max_by_key(|growth| growth.to.written)
    }

    /// Where to split so that hardly any appended key is moved. Fast appends get a boundary ahead of
    /// them, and slow ones get it at their end once the shard is nearly full. There is no such key if
    /// they will soon leave the shard at its `end` or meet other keys.
    pub fn split_point(&self, split_bytes: u64, end: Option<&Key>) -> Option<Key> {
        let Growth { from, to, next, bytes } = self;
        // The writer needs some room even in a full shard, since a split takes time to begin.
        let room = (split_bytes / 8 * 7).saturating_sub(to.before).max(split_bytes / 4);
        let took_ms = to.written.millis() - from.written.millis();
        let fill_ms = u128::from(took_ms) * u128::from(room) / u128::from(to.before - from.before);
        let far = self.key_after(room.saturating_mul(2))?;
        let is_free = next.iter().chain(end).all(|limit| far < *limit);
        let point = match fill_ms <= u128::from(FILL_MS_MAX) {
            true => self.key_after(room),
            false => (*bytes > split_bytes / 4 * 3).then(|| to.key.clone()),
        };
        // The keys behind the appends would move again with each split, so they leave first.
        let behind = next.clone().filter(|_| bytes - to.before > split_bytes / BEHIND_SHARE);
        point.filter(|_| is_free).map(|point| behind.unwrap_or(point))
    }

    /// The key that the appends will have reached after so many more bytes.
    fn key_after(&self, bytes: u64) -> Option<Key> {
        let (from, to) = (&self.from.key, &self.to.key);
        let common = from.iter().zip(to).take_while(|(one, other)| one == other).count();
        let start = common.saturating_sub(CARRY_DIGITS);
        let number = |key: &Key| {
            let digits = key[start..].iter().copied().chain(std::iter::repeat(0)).take(DIGITS);
            digits.fold(0, |number, digit| number << 8 | u128::from(digit))
        };
        let for_byte =
            number(to).checked_sub(number(from))? / u128::from(self.to.before - self.from.before);
        let ahead = for_byte.checked_mul(bytes.into())?.checked_add(number(to))?.to_be_bytes();
        let (overflow, digits) = ahead.split_at(ahead.len() - DIGITS);
        let key = Key::from_iter(to[..start].iter().chain(digits).copied().take(to.len()));
        (overflow.iter().all(|digit| *digit == 0) && key > *to).then_some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::time::MILLISECOND;

    const LIMIT: u64 = 1_600_000;

    fn key(number: u64) -> Key {
        [&b"k"[..], &number.to_be_bytes()].concat().into()
    }

    /// A hundred samples of a shard with 1,000 bytes in each key, and an older key behind them.
    fn appended(ms_between: u64) -> Vec<Sample> {
        let sample = |n: u64| Sample {
            before: n * 10_000,
            key: key(n * 10),
            written: Stamp(n * ms_between * MILLISECOND),
        };
        let older = Sample { before: 1_010_000, key: "z".into(), written: Stamp(0) };
        (1..=100).map(sample).chain([older]).collect()
    }

    fn split_point(samples: &[Sample], later_ms: u64, end: Option<Key>) -> Option<Key> {
        let now = samples.iter().map(|it| it.written.0).max()? + later_ms * MILLISECOND;
        Growth::find(samples, 1_020_000, Stamp(now))?.split_point(LIMIT, end.as_ref())
    }

    #[test]
    fn fast_appends_get_a_boundary_where_the_shard_is_nearly_full() {
        let point = split_point(&appended(10), 0, None).unwrap();
        assert!(key(1_390) < point && point <= key(1_400), "{point:?}");
        assert_eq!(split_point(&appended(10), 0, Some(point)), None, "it has that boundary");
    }

    #[test]
    fn slow_appends_are_cut_at_their_end_and_other_keys_behind_them_leave_first() {
        let samples = appended(20_000);
        let point = |bytes, limit, end: Option<Key>| {
            Growth::find(&samples, bytes, samples[99].written)?.split_point(limit, end.as_ref())
        };
        assert_eq!(point(1_020_000, 1_200_000, None), Some(key(1_000)));
        assert_eq!(point(1_020_000, 1_200_000, Some(key(1_001))), None, "it was cut there");
        assert_eq!(point(1_300_000, LIMIT, None), Some("z".into()));
    }

    #[test]
    fn other_writes_get_none() {
        assert_eq!(split_point(&appended(10_000), 0, None), None, "they are slow");
        assert_eq!(split_point(&appended(10), 1_000, None), None, "they have ended");
        let mut rewritten = appended(10);
        rewritten[100].key = key(1_010);
        assert_eq!(split_point(&rewritten, 0, None), None, "they replace keys");
        let mut scattered = appended(10);
        scattered.iter_mut().step_by(9).for_each(|sample| sample.written = Stamp(0));
        assert_eq!(split_point(&scattered, 0, None), None, "they are in no order");
    }
}
