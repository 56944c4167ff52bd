//! Promotes the replica when its source has been unreachable for `AUTO_PROMOTE_SECONDS`.
//!
//! The receiver's silence alone proves nothing, since this cluster may be the one that is stalled.
//! So it only starts probes, which are new connections.

use crate::is_transient;
use crate::replica::apply::session::OpenSession;
use crate::replica::failover::fence::{self, watch_former_source};
use crate::replica::failover::probe::is_answered_by;
use crate::replica::failover::reset::{drain, reset};
use crate::replica::receive::receiver::HEARTBEAT_MS_MAX;
use crate::replica::store::exclusion::Exclusion;
use crate::replica::store::handle::Replica;
use crate::replica::store::state::Config;
use sql_types::Result;
use std::sync::atomic::Ordering;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(2 * HEARTBEAT_MS_MAX);

pub async fn watch(replica: &Replica, open_session: &OpenSession) {
    let (db, mut packets, mut failing_since) = (&replica.db, 0, None);
    loop {
        db.sleep(PAUSE).await;
        let Ok(Some(config)) = replica.control.config().await else { continue };
        if replica.control.is_paused().await.unwrap_or(true) {
            continue;
        }
        let earlier = std::mem::replace(&mut packets, replica.packets.load(Ordering::Relaxed));
        if !config.is_promoting {
            let probed_at = db.now();
            if packets != earlier
                || !is_watched(&config)
                || is_answered_by(replica, &config.source).await
            {
                failing_since = None;
                continue;
            }
            let silence = probed_at - *failing_since.get_or_insert(probed_at);
            if silence.as_secs() < config.source.auto_promote_seconds {
                continue;
            }
        }
        let Ok(exclusion) = replica.locks.exclude_others().await else { continue };
        if let Err(error) = promote(replica, &config, &exclusion, open_session).await
            && !is_transient(&error)
        {
            tracing::error!("the SQL replica cannot be promoted: {}", error.message);
            let _ = replica.control.mark_promoting(&config, false).await;
        }
        failing_since = None;
    }
}

/// A source that has never answered is more likely misspelled than dead. An import that
/// runs the replica has only a part of the tables.
fn is_watched(config: &Config) -> bool {
    config.source.auto_promote_seconds > 0
        && config.is_running()
        && config.source_id != 0
        && !config.is_untried
        && config.import_filter.is_none()
}

/// Each step can be repeated, and the mark has the next elected node do that.
async fn promote(
    replica: &Replica,
    config: &Config,
    exclusion: &Exclusion,
    open_session: &OpenSession,
) -> Result<()> {
    // A statement may have started or promoted the replica since `config` was read.
    let goes_on = match config.is_promoting {
        true => replica.control.config().await?.is_some_and(|config| config.is_promoting),
        false => replica.control.mark_promoting(config, true).await?,
    };
    if !goes_on {
        return Ok(());
    }
    let status = drain(replica).await?;
    watch_former_source(replica, &status).await?;
    fence::await_hook(replica).await?;
    let applied = status.applied;
    exclusion.check().await?;
    open_session().await?.make_writable().await?;
    tracing::warn!(
        file = applied.file,
        offset = applied.offset,
        gtids = applied.gtids_text(),
        "the SQL replica was promoted, because its source is unreachable; what the source \
         committed after this position is not here"
    );
    for id in replica.xa.prepared().await? {
        tracing::error!(
            id,
            "the promoted SQL replica lacks an XA transaction that is prepared on its former \
             source; if its coordinator commits it, repeat its changes here"
        );
    }
    reset(replica, true).await
}
