//! The half messages that this node has just stored.
//!
//! A decision usually follows within milliseconds, on the same node. With the row and its version
//! at hand, it needs no read. The commit checks the version, so an outdated entry does no harm.

use super::Waiting;
use handle::db::Version;
use handle::locked;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// When the newer generation has this many messages, the older one is dropped.
const GENERATION_MAX: usize = 2_048;

/// Messages by their topic and id.
type Generation = BTreeMap<(u128, u128), (Waiting, Version)>;

/// A bounded cache. Its clones share their entries.
#[derive(Clone, Debug, Default)]
pub struct Recent(Arc<Mutex<[Generation; 2]>>);

impl Recent {
    pub fn insert(&self, topic: u128, half: Waiting, version: Version) {
        let [newer, older] = &mut *locked(&self.0);
        if newer.len() >= GENERATION_MAX {
            *older = std::mem::take(newer);
        }
        newer.insert((topic, half.id), (half, version));
    }

    pub fn take(&self, topic: u128, id: u128) -> Option<(Waiting, Version)> {
        locked(&self.0).iter_mut().find_map(|generation| generation.remove(&(topic, id)))
    }
}
