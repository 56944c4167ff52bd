//! Compares this cluster with a MySQL that follows it.
//!
//! The cluster's writers never wait. If they are active, the replica's applier is stopped while a
//! snapshot begins here, and then runs up to that snapshot's last transaction.

use super::compare::{Comparison, Sides, begin_snapshot};
use crate::replica::client::catalog::{self, SETTINGS, TIMEOUT};
use crate::replica::client::connection::{Connection, Flavor};
use crate::replica::client::filter::Filter;
use crate::replica::client::options::Source;
use crate::replica::client::{coverage, snapshot};
use crate::replica::import::target::{Target, texts};
use crate::replica::store::handle::Replica;
use crate::{GtidSet, Identity};
use handle::db::Database;
use sql_types::{Error, Result};

/// Starts the applier of a replica again, also if the comparison is killed.
struct Restart {
    db: Database,
    /// `None` once that is done.
    server: Option<Source>,
}

/// Compares all tables of this cluster with those of a server that replicates it by GTIDs.
pub async fn compare_with_replica(
    own: &Replica,
    server: &Source,
    target: &mut dyn Target,
) -> Result<Vec<Comparison>> {
    let identity = Identity::load(&own.store).await?;
    let mut connection = catalog::connect(server).await?;
    // The statements that control a replica would end the snapshot.
    let mut control = catalog::connect(server).await?;
    target.execute(SETTINGS.as_bytes()).await?;
    target.report("waiting for the replica to catch up".into());
    begin_snapshot(target).await?;
    let gtids = own_gtids(target, &identity, " FOR SNAPSHOT").await?;
    let follows = is_applying(&mut control).await?;
    if follows {
        await_gtids(&mut control, &gtids).await?;
    }
    snapshot::start(&mut connection).await?;
    if follows && own_gtids(target, &identity, "").await? != gtids {
        if control.flavor == Flavor::Underpin {
            return Err(Error::unsupported(
                "comparing with a cluster while this one is written; run COMPARE WITH REPLICATION \
                 SOURCE there",
            ));
        }
        let mut restart = Restart { db: own.db.clone(), server: Some(server.clone()) };
        control.query("STOP REPLICA SQL_THREAD").await?;
        begin_snapshot(target).await?;
        let gtids = own_gtids(target, &identity, " FOR SNAPSHOT").await?;
        control
            .query(&format!("START REPLICA SQL_THREAD UNTIL SQL_AFTER_GTIDS = '{gtids}'"))
            .await?;
        await_gtids(&mut control, &gtids).await?;
        snapshot::start(&mut connection).await?;
        start_applier(&mut control).await?;
        restart.server = None;
    }
    control.quit().await;
    let databases = texts(target, &catalog::databases_query()).await?.concat();
    let sides = Sides { connection: &mut connection, target, other: "replica" };
    sides.compare(&Filter::default(), &databases).await
}

/// The GTIDs of this cluster's binlog. A replica need not have those of its own source.
async fn own_gtids(target: &mut dyn Target, identity: &Identity, when: &str) -> Result<GtidSet> {
    let status = texts(target, &format!("SHOW BINARY LOG STATUS{when}")).await?.concat();
    let executed: GtidSet = status.get(4).map_or("", String::as_str).parse()?;
    let mut own = GtidSet::default();
    identity.uuids().for_each(|uuid| own.add(uuid, 1, executed.last(uuid)));
    Ok(own)
}

async fn is_applying(control: &mut Connection) -> Result<bool> {
    // The twelfth column says whether the applier runs.
    let channels = coverage::channels(control).await?;
    Ok(channels.iter().any(|row| row.get(11).is_some_and(|it| it == "Yes")))
}

async fn await_gtids(control: &mut Connection, gtids: &GtidSet) -> Result<()> {
    for _ in 0..TIMEOUT.as_secs() {
        let was_applying = is_applying(control).await?;
        let wait = format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids}', 1)");
        if control.first_row(&wait).await? == ["0"] {
            return Ok(());
        } else if !was_applying {
            break;
        }
    }
    Err(Error::new(
        1205,
        format!("The replica does not reach {gtids}; see its SHOW REPLICA STATUS"),
    ))
}

async fn start_applier(control: &mut Connection) -> Result<()> {
    control.query("STOP REPLICA SQL_THREAD").await?;
    control.query("START REPLICA SQL_THREAD").await.map(drop)
}

impl Drop for Restart {
    fn drop(&mut self) {
        let Some(server) = self.server.take() else { return };
        self.db.spawn(async move {
            let started = async { start_applier(&mut catalog::connect(&server).await?).await };
            if let Err(error) = started.await {
                let (host, why) = (server.host, error.message);
                tracing::warn!(
                    "run START REPLICA on {host}, which a comparison has stopped: {why}"
                );
            }
        });
    }
}
