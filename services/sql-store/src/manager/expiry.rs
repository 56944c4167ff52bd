//! Watches the nodes: frees the locks of those that have gone silent.
//!
//! Silence counts only while the manager itself works. So a cluster that has lost its quorum for a
//! while, or a manager that has paused, takes nobody's locks.

use super::Manager;
use super::roster::Roster;
use std::sync::Arc;

pub async fn run(manager: Arc<Manager>, mut roster: Roster) {
    let (db, options, tick) = (&manager.db, &manager.options, manager.options.tick());
    let mut works_since = db.now();
    loop {
        let began = db.now();
        db.sleep(tick).await;
        let suspects = manager.state().holders.silent_since(db.now().saturating_sub(tick * 2));
        let works = suspects.is_empty()
            || matches!(db.within(tick * 3, manager.confirm()).await, Some(Ok(())));
        if !works || db.now() > began + tick * 5 {
            works_since = db.now();
        }
        let deadline = db.now().saturating_sub(options.client_timeout);
        if works_since < deadline {
            let silent = manager.state().holders.silent_since(deadline);
            expire(&manager, &mut roster, &silent).await;
            let long_ago = deadline.saturating_sub(options.resolve_timeout);
            manager.state().holders.forget_clients(deadline, long_ago);
        }
        while manager.state().holders.sweep() {
            db.sleep(tick / 1_000).await;
        }
    }
}

/// If the roster cannot be stored, the locks stay until the next round.
async fn expire(manager: &Manager, roster: &mut Roster, clients: &[u64]) {
    let next = manager.state().holders.next_ticket();
    clients.iter().for_each(|client| roster.revoke(*client, next));
    if !clients.is_empty() && roster.store(&manager.db).await.is_ok() {
        clients.iter().for_each(|client| manager.state().holders.expire(*client, next));
    }
}
