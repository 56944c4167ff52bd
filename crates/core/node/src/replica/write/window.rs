//! How many entries a leader has in flight before further commands wait and share one.
//!
//! An entry costs its replicas far more processor time than another command in it. Where a commit is
//! quick, a command loses little by waiting for the next one. Across zones or on a network volume it
//! would lose most of a sync and a round trip, during which the processors are idle. So the window
//! follows the time of a commit.
//!
//! The quickest recent commits count. The others have waited for a busy processor, which more entries
//! would only make busier.

use base::time::MILLISECOND;

/// With two, one is on its way to the disks while answers to the other leave and new requests come.
const ENTRIES_MIN: u64 = 2;
const ENTRIES_MAX: u64 = 32;
/// The part of a commit's time that the processors take even without any distance.
const WORK_NS: u64 = MILLISECOND / 2;
/// For each such time beyond that, there is room for one more entry.
const ENTRY_NS: u64 = MILLISECOND / 16;
/// A slower commit raises the estimate by at most this share.
const RISE_SHARE: u64 = 128;

#[derive(Debug, Default)]
pub(in crate::replica) struct Window {
    commit_ns: Option<u64>,
}

impl Window {
    /// An entry is applied so long after it was proposed.
    pub fn note_commit(&mut self, took_ns: u64) {
        let risen = self.commit_ns.map_or(u64::MAX, |ns| ns.max(WORK_NS) + ns / RISE_SHARE);
        self.commit_ns = Some(took_ns.min(risen));
    }

    pub fn entries(&self) -> usize {
        let waiting_ns = self.commit_ns.unwrap_or(0).saturating_sub(WORK_NS);
        (ENTRIES_MIN + waiting_ns / ENTRY_NS).min(ENTRIES_MAX) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distance_opens_the_window_and_a_busy_processor_does_not() {
        let after = |micros: &[u64]| {
            let mut window = Window::default();
            micros.iter().cycle().take(1_000).for_each(|us| window.note_commit(us * 1_000));
            window.entries()
        };
        assert_eq!(after(&[300]), 2);
        assert_eq!(after(&[400, 2_000, 9_000, 3_000]), 2);
        assert_eq!(after(&[1_700]), 21);
        assert_eq!(after(&[[300].as_slice(), &[5_000; 999]].concat()), 32);
    }
}
