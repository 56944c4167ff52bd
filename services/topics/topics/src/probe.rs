//! Whether topics are available, for Kafka, RocketMQ and HTTP alike.
//!
//! Each probe reads the catalog, the groups and the bounds of one partition. The partitions take
//! turns, but one that has failed is asked again until it works, so its outage is seen to the end.

use crate::catalog::TOPICS;
use crate::groups::GROUPS;
use crate::{Result, Topics};
use handle::db::log::{LogError, LogId};
use kit::{Context, Probed};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// How long a list of the partitions is used.
const LIST_LASTS: Duration = Duration::from_secs(30);

#[derive(Default)]
struct Rounds {
    logs: Vec<LogId>,
    listed_at: Duration,
    turn: usize,
}

pub fn register(context: &Context, topics: &Topics) {
    let turn = context.database().random() as u32 as usize;
    let (topics, rounds) =
        (topics.clone(), Arc::new(Mutex::new(Rounds { turn, ..Rounds::default() })));
    context.probe(move || {
        let (topics, rounds) = (topics.clone(), Arc::clone(&rounds));
        async move { Probed::of(probe(&topics, &mut *rounds.lock().await).await) }
    });
}

async fn probe(topics: &Topics, rounds: &mut Rounds) -> Result<bool> {
    let db = topics.database();
    if !db.probe(&TOPICS).await? {
        return Ok(false);
    }
    db.reach(&GROUPS).await?;
    if rounds.logs.is_empty() || db.now() >= rounds.listed_at + LIST_LASTS {
        let listed = topics.catalog().list_cached().await?;
        let logs = listed.iter().filter(|topic| !topic.pending).flat_map(|topic| {
            (0..topic.partitions).map(|partition| LogId { set: topic.id, partition })
        });
        (rounds.logs, rounds.listed_at) = (logs.collect(), db.now());
    }
    if !rounds.logs.is_empty() {
        // A log that rejects the request has been deleted since it was listed.
        if let Err(LogError::Failed(error)) =
            db.log(rounds.logs[rounds.turn % rounds.logs.len()]).bounds().await
        {
            return Err(error.into());
        }
        rounds.turn += 1;
    }
    Ok(true)
}
