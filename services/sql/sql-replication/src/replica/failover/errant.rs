//! Finds the transactions that a former source has and this cluster lacks, by reading its binlog.

use crate::replica::client::connection::Connection;
use crate::replica::client::position::{Coordinates, Mark, place};
use crate::replica::receive::tail;
use crate::replica::store::relay::{Gtid, Relayed};
use crate::{GtidSet, Identity};
use serde::{Deserialize, Serialize};
use sql_types::{Error, Result};

/// What a former source has committed after the promotion's position.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unreplicated {
    /// The position of the promotion.
    pub after: Coordinates,
    /// How many transactions there are.
    pub count: u64,
    /// Their GTIDs, and how far the binlog has been read.
    pub found: Coordinates,
}

impl Unreplicated {
    pub(crate) fn none_after(after: Coordinates) -> Unreplicated {
        let found = Coordinates {
            file: after.file.clone(),
            offset: after.offset,
            ..Coordinates::default()
        };
        Unreplicated { after, count: 0, found }
    }

    /// Reads what the binlog has gained, and closes the connection.
    pub(crate) async fn search(
        &mut self,
        mut connection: Connection,
        own: &Identity,
    ) -> Result<()> {
        let end = Mark::read(&mut connection).await?;
        if place(&end.file, end.offset) == place(&self.found.file, self.found.offset) {
            connection.quit().await;
            return Ok(());
        }
        if self.found.file.is_empty() {
            self.add_purged(&mut connection, own).await?;
        }
        let Unreplicated { after, count, found } = self;
        let read = tail::read(connection, found, |relayed, found| {
            if is_missing(relayed, after, own) {
                *count += 1;
                relayed.advance(found);
            } else if *count == 0 {
                // A replica that follows GTIDs may have applied more than its file position says.
                (after.file, after.offset) = (relayed.file.clone(), relayed.offset);
            }
        });
        read.await.map(drop)
    }

    /// Without a position, the search begins at the oldest file, and would miss those before it.
    async fn add_purged(&mut self, connection: &mut Connection, own: &Identity) -> Result<()> {
        if !connection.is_mariadb() {
            let question = "SELECT @@global.gtid_mode, @@global.gtid_purged";
            let [mode, purged] = connection.first_row(question).await?;
            if let ("ON", Ok(purged)) = (&*mode, purged.parse::<GtidSet>()) {
                let mut missing = purged.without(&self.after.gtids).without(&self.found.gtids);
                missing.remove_server(own.uuid);
                self.count = self.count.saturating_add(missing.total());
                self.found.gtids.extend(&missing);
                return Ok(());
            }
        }
        let [oldest] = connection.first_row("SHOW BINARY LOGS").await?;
        if oldest.ends_with(".000001") {
            return Ok(());
        }
        let why = format!("Its binlog before {oldest} is purged, so what only it has is unknown");
        Err(Error::new(1236, why))
    }
}

fn is_missing(relayed: &Relayed, after: &Coordinates, own: &Identity) -> bool {
    let (gtid, is_applied) = match relayed.gtid {
        Gtid::None => (None, false),
        Gtid::MySql(uuid, number) => (Some((uuid, number)), after.gtids.contains(uuid, number)),
        Gtid::MariaDb { domain, number } => {
            (None, after.domains.get(&domain).is_some_and(|(_, last)| number <= *last))
        }
    };
    !(is_applied || relayed.events.is_empty() || own.has_made(relayed.server_id, gtid))
}
