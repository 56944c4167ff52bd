//! The members of the share groups that this node coordinates. It only serves administrators, and
//! decides nothing about deliveries.

use crate::wire::ShareMemberDescription;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// By group and a random number: the member, and the end of its session.
type Members = BTreeMap<(String, u64), (ShareMemberDescription, Duration)>;

#[derive(Debug, Default)]
pub struct ShareRoster(Mutex<Members>);

/// A member's place in the roster, which it has until this is dropped.
#[derive(Debug)]
pub struct Place {
    roster: Arc<ShareRoster>,
    key: (String, u64),
}

impl ShareRoster {
    /// A group's members whose session has not expired, by id.
    pub fn members(&self, group: &str, now: Duration) -> Vec<ShareMemberDescription> {
        let all = self.locked();
        let own = all.range((group.to_owned(), 0)..=(group.to_owned(), u64::MAX)).map(|(_, it)| it);
        let live = own.filter(|(_, until)| now < *until).map(|(it, _)| (&it.member, it.clone()));
        BTreeMap::from_iter(live).into_values().collect()
    }

    /// The groups that may have members.
    pub fn groups(&self) -> Vec<String> {
        self.locked().keys().map(|(group, _)| group.clone()).collect()
    }

    fn locked(&self) -> MutexGuard<'_, Members> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Place {
    pub fn new(roster: &Arc<ShareRoster>, group: &str, random: u64) -> Place {
        Place { roster: roster.clone(), key: (group.into(), random) }
    }

    pub fn renew(&self, member: ShareMemberDescription, until: Duration) {
        self.roster.locked().insert(self.key.clone(), (member, until));
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.roster.locked().remove(&self.key);
    }
}
