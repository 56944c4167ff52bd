//! Commands on many entries of a stream whose pages are not in memory; see `redis/cold.rs`.

use super::{Id, Stream, parts};
use crate::redis::Call;
use crate::redis::collection::Side::Second;
use base::Bytes;

/// These look only when the command runs again, and ignore errors: the command meets them itself.
impl Stream {
    /// The command is about to look at these entries.
    pub(super) fn foresee_entries(&mut self, on: &mut Call, ids: impl IntoIterator<Item = Id>) {
        if !self.of.is_small() && on.executor.runs_again() {
            ids.into_iter().for_each(|id| drop(self.get(on, id)));
        }
    }

    /// The command is about to look at a consumer group's records of these entries.
    pub(super) fn foresee_pending(
        &mut self,
        on: &mut Call,
        group: &Bytes,
        ids: impl IntoIterator<Item = Id>,
    ) {
        if self.of.is_small() || !on.executor.runs_again() {
            return;
        }
        for id in ids {
            if let Ok(Some(pending)) = self.pending(on, group, id) {
                let name = parts(b'Q', &[group, &pending.consumer], &id.name());
                drop(self.of.find(on, Second, &name));
            }
        }
    }
}
