//! Notices when the client of a backup's snapshot is gone, so that the nodes release its files soon.
//!
//! A snapshot's views are on many nodes, and only the client's own node sees its connection close.

use super::Node;
use crate::core::peer::Message;
use api::Call;
use api::leaderless::Ask;
use base::ConnId;
use state::kv::scan::{Walk, WalkRequest};
use std::collections::BTreeMap;

/// So many snapshots are watched. A node keeps far fewer, and the others end by their timeout.
const WATCHED_MAX: usize = 64;

/// The connection that has last asked for each snapshot, by its name.
#[derive(Debug, Default)]
pub(super) struct ViewUsers(BTreeMap<u64, ConnId>);

impl ViewUsers {
    pub fn note(&mut self, conn: ConnId, call: &Call) {
        let request = match call {
            Call::Walk(request) => request,
            Call::Leaderless(ask) if let Ask::Of(_, request) = &**ask => request,
            _ => return,
        };
        if let WalkRequest { walk: Walk::Snapshot { view, .. } | Walk::Copy { view, .. }, .. } =
            request
        {
            if self.0.len() == WATCHED_MAX && !self.0.contains_key(view) {
                self.0.pop_first();
            }
            self.0.insert(*view, conn);
        }
    }
}

impl Node {
    /// A connection has closed.
    pub(super) fn abandon_views(&mut self, conn: ConnId) {
        for (name, _) in self.view_users.0.extract_if(.., |_, user| *user == conn) {
            self.store.scans.abandon_view(&self.core, name);
            self.core.broadcast(&Message::ViewAbandoned(name));
        }
    }
}
