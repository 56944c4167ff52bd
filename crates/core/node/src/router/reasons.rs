//! The reasons for which other nodes have refused requests.
//!
//! A refusal holds its reason as a static string, so each reason that arrives is kept for the life
//! of the process. There are only as many as there are in the program.

use std::collections::BTreeSet;

const REASONS_MAX: usize = 1_024;
const REASON_BYTES_MAX: usize = 512;

#[derive(Debug, Default)]
pub(crate) struct Reasons(BTreeSet<&'static str>);

impl Reasons {
    pub fn intern(&mut self, reason: &[u8]) -> &'static str {
        let reason = String::from_utf8_lossy(reason);
        // A refusal that callers act on must get through even when the set is full.
        if let Some(refusal) = base::MetaRefusal::from_text(&reason) {
            return refusal.text();
        }
        if let Some(known) = self.0.get(&*reason) {
            return known;
        }
        if self.0.len() == REASONS_MAX || reason.len() > REASON_BYTES_MAX {
            return "other";
        }
        let kept = String::leak(reason.into_owned());
        self.0.insert(kept);
        kept
    }
}
