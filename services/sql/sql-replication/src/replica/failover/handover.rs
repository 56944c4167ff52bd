//! Keeps forwarded writes from being acknowledged and then missing after a promotion.
//!
//! A promotion first stores that the replica is leaving its source, and only then asks for the
//! source's position and receives everything before it. A session reads that mark after each commit
//! on the source. If it is not set, the commit lies before that position. Otherwise the session
//! waits until its commit has been applied, or reports that its outcome is unknown. So no node has
//! to know what the sessions of another are doing.

use crate::Identity;
use crate::replica::client::connection::Connection;
use crate::replica::client::options::Source;
use crate::replica::client::position::Mark;
use crate::replica::client::{coverage, login};
use crate::replica::store::catch_up::reach;
use crate::replica::store::handle::Replica;
use crate::replica::store::state::no_source;
use sql_types::{Error, Result};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(20);
/// How long a source gets to answer before a promotion goes on without it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a promotion waits for a receiver that makes no progress, and a commit for a promotion.
const PATIENCE: Duration = Duration::from_secs(10);

/// What a promotion has learnt from its source.
#[derive(Default)]
pub struct Handover {
    /// Whether all that the source had committed when forwarding ended has been received.
    pub is_complete: bool,
    /// Whether the source gets changes from another server.
    pub has_own_source: bool,
}

/// The server to which writes may be forwarded. It fails once a promotion has begun.
pub async fn forwarding_source(replica: &Replica) -> Result<Option<Source>> {
    match replica.control.config().await? {
        Some(_) if replica.control.is_paused().await? => Ok(None),
        Some(config) if config.refuses_forwarding() => Err(Error::new(
            1290,
            "The replica is being promoted, and forwards nothing; try again. If the promotion \
             has failed, repeat it or run START REPLICA",
        )),
        config => Ok(config.map(|config| config.source)),
    }
}

/// Whether a commit on `source` may be acknowledged. `mark` lies behind it, if one is known.
pub async fn keeps_commit(replica: &Replica, source: &Source, mark: Option<&Mark>) -> Result<bool> {
    let began = replica.db.now();
    loop {
        let config = replica.control.config().await?;
        if let Some(config) = &config {
            if (&config.source.host, config.source.port) != (&source.host, source.port) {
                return Ok(false);
            } else if !config.refuses_forwarding() {
                return Ok(true);
            }
        }
        let Some(mark) = mark else { return Ok(false) };
        if reach(replica, mark, Duration::ZERO).await? {
            return Ok(true);
        } else if config.is_none() || replica.db.now() > began + PATIENCE {
            return Ok(false);
        }
        replica.db.sleep(POLL).await;
    }
}

/// Ends forwarding, and receives what the source has committed until then, if it answers. With
/// `forwards`, it fails rather than leave transactions on a source that answers.
pub async fn end_forwarding(replica: &Replica, forwards: bool) -> Result<Handover> {
    replica.control.end_import().await?;
    replica.control.mark_handover(true).await?;
    let source = replica.control.source().await?.ok_or_else(no_source)?;
    if replica.control.is_paused().await? {
        return Ok(Handover::default());
    }
    let own = Identity::load(&replica.store).await?;
    let asked = replica
        .db
        .within(ANSWER_TIMEOUT, async { ask(login::connect(&source, 0).await?, &own).await });
    let Some(Ok((mark, has_own_source))) = asked.await else { return Ok(Handover::default()) };
    let is_complete = receive(replica, &mark).await?;
    if forwards && !is_complete {
        replica.control.mark_handover(false).await?;
        return Err(Error::new(
            1872,
            "The source has transactions that the replica does not receive, and forwarded \
             writes may be among them. Run START REPLICA, or give them up with SET GLOBAL \
             replica_forward_writes = OFF",
        ));
    }
    Ok(Handover { is_complete, has_own_source })
}

/// Waits until the relay log reaches a mark. Returns false if the receiver does not get there.
async fn receive(replica: &Replica, mark: &Mark) -> Result<bool> {
    let (mut last, mut moved_at) = (None, replica.db.now());
    loop {
        let status = replica.control.status().await?.ok_or_else(no_source)?;
        if mark.is_reached(&status.received) || mark.is_reached(&status.applied) {
            return Ok(true);
        } else if status.receiver.run.is_none() || replica.db.now() > moved_at + PATIENCE {
            return Ok(false);
        } else if last.replace(status.received.clone()) != Some(status.received) {
            moved_at = replica.db.now();
        }
        replica.db.sleep(POLL).await;
    }
}

async fn ask(mut connection: Connection, own: &Identity) -> Result<(Mark, bool)> {
    let mark = Mark::read(&mut connection).await?;
    let has_own_source = coverage::follows_another(&mut connection, own).await?;
    connection.quit().await;
    Ok((mark, has_own_source))
}
