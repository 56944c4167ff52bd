//! How a node learns the newest state from the manager.
//!
//! Each answer to a request for a snapshot, a lock or an id brings the node's [tail](crate::client::tail) up
//! to date, and is thereby a snapshot. At most one call is under way that asks for nothing else. All
//! who arrive during it share the next one, which begins after their arrival and so has every commit
//! that was acknowledged before.

use crate::client::node::{Client, Pin, Snapshots, Taken};
use crate::message::{DeferredLocks, Reading, Reply, Request};
use crate::{Result, Snapshot, locked};
use handle::Pending;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

/// A request, and the locks to take before it.
pub type Question = (Request, Option<DeferredLocks>);

/// Gives the node a snapshot with every commit that has been acknowledged.
pub fn refresh(client: &Arc<Client>) -> Pending<'_, Result<()>> {
    Box::pin(async move {
        if client.route.manager().is_some() {
            return exchange(client, None).await.map(drop);
        }
        let Snapshots { calls_begun, last_call, .. } = &client.snapshots;
        let begun_before = calls_begun.load(SeqCst);
        let mut last_call = last_call.lock().await;
        if let Some((_, result)) = last_call.as_ref().filter(|(number, _)| *number >= begun_before)
        {
            return result.clone();
        }
        let number = calls_begun.fetch_add(1, SeqCst);
        let result = exchange(client, None).await.map(drop);
        *last_call = Some((number, result.clone()));
        result
    })
}

/// Sends a request, and gives the node a snapshot that is no older than the answer.
pub fn call(client: &Arc<Client>, question: Question) -> Pending<'_, Result<Reply>> {
    Box::pin(exchange(client, Some(question)))
}

/// Brings the tail up to a timestamp that has been published.
pub async fn catch_up(client: &Arc<Client>, timestamp: u64) -> Result<()> {
    let is_behind = || locked(&client.tail).known_until() < timestamp;
    while is_behind() {
        let _alone = client.snapshots.catching_up.lock().await;
        if is_behind() {
            // The manager keeps the answer's snapshot until a heartbeat says that it has ended.
            let _pin = client.pin_next();
            Box::pin(ask(client, None)).await?;
        }
    }
    Ok(())
}

async fn exchange(client: &Arc<Client>, question: Option<Question>) -> Result<Reply> {
    // Until the answer is noted, a heartbeat must not tell the manager that nothing is open.
    let (_pin, asked_at) = (client.pin_next(), client.db.now());
    let (snapshot, reply) = ask(client, question).await?;
    catch_up(client, snapshot.timestamp).await?;
    client.note_taken(Taken { snapshot, asked_at });
    Ok(reply)
}

async fn ask(client: &Arc<Client>, question: Option<Question>) -> Result<(Snapshot, Reply)> {
    let reader = client.reader();
    let request = match question {
        Some((request, locks)) => Request::Reading(Reading { reader, locks, request }.into()),
        None => Request::Snapshot(reader),
    };
    let reply = client.call(request).await?;
    let Reply::Updated { update, reply } = reply else { return Err(reply.into_error()) };
    let snapshot = update.snapshot;
    locked(&client.tail).learn(update)?;
    Ok((snapshot, reply.map_or(Reply::Done, |reply| *reply)))
}

/// A snapshot with every commit that has been acknowledged.
pub async fn take(client: &Arc<Client>) -> Result<Pin> {
    loop {
        refresh(client).await?;
        if let Some(pin) = client.pin_newest() {
            return Ok(pin);
        }
    }
}
