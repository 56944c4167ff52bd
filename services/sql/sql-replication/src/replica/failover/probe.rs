//! Finds out whether the source is lost. Only then may a promotion fence it without being told to.

use crate::replica::client::login;
use crate::replica::client::options::Source;
use crate::replica::store::handle::Replica;
use sql_types::{Error, Result};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Fails if a promotion might make a server read-only that is still in use.
pub async fn check_source_is_lost(replica: &Replica) -> Result<()> {
    // A source that has other databases too is never fenced.
    let Some(source) = replica.control.source().await?.filter(|it| !it.filter.is_selective())
    else {
        return Ok(());
    };
    let (why, switchover) = if replica.control.is_paused().await? {
        let why = "this cluster is a restored copy, and has not been resumed";
        (why, "underpin resume and SWITCHOVER")
    } else if is_answered_by(replica, &source).await {
        ("the source answers", "SWITCHOVER")
    } else {
        return Ok(());
    };
    let Source { host, port, .. } = source;
    Err(Error::new(
        1872,
        format!(
            "Nothing was changed, because {why}. A promotion would make {host}:{port} \
             read-only. To take over from it, run {switchover}. To try out this copy and leave \
             the source alone, run PROMOTE REPLICA WITHOUT FENCING"
        ),
    ))
}

/// Tries a new connection. Any answer, also a refused login, means that the source is alive.
pub async fn is_answered_by(replica: &Replica, source: &Source) -> bool {
    let mut source = source.clone();
    // A password that this node cannot open says nothing about the source.
    if source.open_password().is_err() {
        source.password.clear();
    }
    match replica.db.within(TIMEOUT, login::connect(&source, 0)).await {
        Some(Ok(connection)) => {
            connection.quit().await;
            true
        }
        Some(Err(error)) => !matches!(error.code, 2003 | 2013),
        None => false,
    }
}
