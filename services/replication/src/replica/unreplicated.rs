//! Finds the transactions that a former source has and this cluster lacks, by reading its binlog.

use super::Mark;
use super::assembler::Assembler;
use super::connection::{Connection, is_end, malformed};
use super::relay::{Gtid, Relayed};
use super::state::{Coordinates, place};
use crate::Identity;
use crate::source::COM_BINLOG_DUMP;
use base::codec::Writer;
use serde::{Deserialize, Serialize};
use sql_types::Result;

/// The dump ends at the end of the binlog.
const NON_BLOCKING: u16 = 1;
/// One search ends with the first transaction after so many bytes.
const BYTES_AT_ONCE: usize = 64 << 20;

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
    pub(super) fn none_after(after: Coordinates) -> Unreplicated {
        let found = Coordinates {
            file: after.file.clone(),
            offset: after.offset,
            ..Coordinates::default()
        };
        Unreplicated { after, count: 0, found }
    }

    /// Reads what the binlog has gained, and closes the connection.
    pub(super) async fn search(
        &mut self,
        mut connection: Connection,
        own: &Identity,
    ) -> Result<()> {
        let end = Mark::read(&mut connection).await?;
        if place(&end.file, end.offset) == place(&self.found.file, self.found.offset) {
            connection.quit().await;
            return Ok(());
        }
        let settings = "SET @master_binlog_checksum = @@global.binlog_checksum, \
            @source_binlog_checksum = @@global.binlog_checksum, @mariadb_slave_capability = 4";
        connection.query(settings).await?;
        let has_checksum =
            connection.first_row("SELECT @master_binlog_checksum").await? != ["NONE"];
        let mut request = Writer::new();
        request.u32(self.found.offset.max(4) as u32);
        request.u16(NON_BLOCKING);
        request.u32(0);
        request.raw(self.found.file.as_bytes());
        connection.command(COM_BINLOG_DUMP, request.buffer()).await?;
        let mut assembler =
            Assembler::new(has_checksum, self.found.file.clone(), self.found.offset);
        let mut bytes = 0;
        loop {
            let packet = connection.read().await?;
            if is_end(&packet) {
                (self.found.file, self.found.offset) = (assembler.file, assembler.offset);
                return Ok(());
            }
            bytes += packet.len();
            let Some(relayed) = assembler.take(packet.slice(1..)).map_err(malformed)? else {
                continue;
            };
            if self.is_missing(&relayed, own) {
                self.count += 1;
                relayed.advance(&mut self.found);
            }
            (self.found.file, self.found.offset) = (relayed.file, relayed.offset);
            if bytes > BYTES_AT_ONCE {
                return Ok(());
            }
        }
    }

    fn is_missing(&self, relayed: &Relayed, own: &Identity) -> bool {
        let (gtid, is_applied) = match relayed.gtid {
            Gtid::None => (None, false),
            Gtid::MySql(uuid, number) => {
                (Some((uuid, number)), self.after.gtids.contains(uuid, number))
            }
            Gtid::MariaDb { domain, number } => {
                (None, self.after.domains.get(&domain).is_some_and(|(_, last)| number <= *last))
            }
        };
        !(is_applied || relayed.events.is_empty() || own.has_made(relayed.server_id, gtid))
    }
}
