//! What the node is told about files: whether they are available, whether this node has its own,
//! and whether a node may be stopped.

use crate::namespace::{FILES, Namespace};
use chunks::{Arrival, Redundancy, Store};
use handle::db::Database;
use kit::{Context, Probed};
use std::time::Duration;

/// Until this long after a start, a question about readiness waits for the check of the files.
const CHECK_WAIT: Duration = Duration::from_secs(4);
const CHECK_POLL: Duration = Duration::from_millis(20);

pub fn register(context: &Context, namespace: &Namespace) {
    let (db, store, redundancy) =
        (namespace.db.clone(), namespace.chunks.clone(), namespace.redundancy.clone());
    context.probe(move || probe(db.clone(), store.clone(), redundancy.get()));
    let store = namespace.chunks.clone();
    context.object_to_stopping(move |node| objection_to_stopping(store.clone(), node));
    let (db, arrival) = (namespace.db.clone(), Arrival::start(&namespace.chunks));
    let until = db.now() + CHECK_WAIT;
    context.object_to_readiness(move || objection_to_readiness(db.clone(), arrival.clone(), until));
}

async fn probe(db: Database, store: Store, redundancy: Redundancy) -> Probed {
    let names = Probed::of(db.probe(&FILES).await);
    if names != Probed::Working {
        return names;
    }
    match db.reach(&chunks::CHUNKS).await {
        Err(error) => Probed::Failing(error.to_string()),
        Ok(true) if !store.has_quorum(redundancy).await => {
            Probed::Failing(format!("too few nodes are alive for the redundancy {redundancy}"))
        }
        Ok(true) if store.ensure_room().await.is_err() => {
            Probed::Failing(format!("{}, or lower `[files] reserve_bytes`", chunks::Error::Full))
        }
        Ok(_) => Probed::Working,
    }
}

async fn objection_to_stopping(store: Store, node: u64) -> Option<String> {
    match chunks::endangered_by_stop(&store, node).await {
        Ok(0) => None,
        Ok(blobs) => Some(format!(
            "{blobs} of the files' blobs cannot be read without n{node}; start the nodes that are \
             down, or wait until the files have been rebuilt (see underpin fs status)"
        )),
        Err(error) => Some(format!("the files cannot be checked: {error}")),
    }
}

async fn objection_to_readiness(db: Database, arrival: Arrival, until: Duration) -> Option<String> {
    while arrival.pending().is_some() && db.now() < until {
        db.sleep(CHECK_POLL).await;
    }
    arrival.pending()
}
