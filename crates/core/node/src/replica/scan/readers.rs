//! Says which keys the scans have yet to read of each generation, so that the tables keep only those files.

use super::{Purpose, Scans, engine_range};
use crate::core::Core;
use base::KeyRange;
use std::collections::BTreeMap;
use storage::engine::ViewId;

impl Scans {
    /// The keys that may still be read of each generation before the engine's.
    pub fn older_readers(&self, core: &Core) -> BTreeMap<u64, Vec<KeyRange>> {
        let mut readers = BTreeMap::<u64, Vec<KeyRange>>::new();
        let mut older = core.engine.older_readers().peekable();
        if older.peek().is_none() {
            return readers;
        }
        let mut known = BTreeMap::from_iter(self.ranges().chain(self.views.ranges()));
        for (generation, view) in older {
            let (ranges, all) = (readers.entry(generation).or_default(), [KeyRange::all()]);
            match view.and_then(|view| known.remove(&view)) {
                _ if *ranges == all => {}
                Some(own) => ranges.extend(own),
                None => *ranges = all.into(),
            }
        }
        readers
    }

    fn ranges(&self) -> impl Iterator<Item = (ViewId, Vec<KeyRange>)> {
        self.scans.values().map(|scan| {
            // The others are short, and some of them go back or read single rows.
            let goes_forward =
                matches!(scan.purpose, Purpose::Snapshot { .. } | Purpose::Hash { .. });
            let range = |(_, data, left): &(_, u64, KeyRange)| match goes_forward {
                true => engine_range(*data, left),
                false => engine_range(*data, &KeyRange::all()),
            };
            let mut ranges = Vec::from_iter(scan.left.iter().map(range));
            ranges.dedup();
            (scan.view, ranges)
        })
    }
}
