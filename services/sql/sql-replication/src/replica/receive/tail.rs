//! Reads the end of a server's binlog, without becoming its replica.

use super::assembler::{Assembled, Assembler};
use crate::replica::client::connection::{Connection, is_end, malformed};
use crate::replica::client::position::Coordinates;
use crate::replica::store::relay::Relayed;
use crate::source::COM_BINLOG_DUMP;
use base::codec::Writer;
use sql_types::Result;

/// The dump ends at the end of the binlog.
const NON_BLOCKING: u16 = 1;
/// One reading ends with the first transaction after so many bytes.
const BYTES_AT_ONCE: usize = 64 << 20;

/// Visits the transactions after a position, without their pieces, and moves the position. Returns
/// whether it has reached the end.
pub async fn read(
    mut connection: Connection,
    position: &mut Coordinates,
    mut visit: impl FnMut(&Relayed, &mut Coordinates) + Send,
) -> Result<bool> {
    let settings = "SET @master_binlog_checksum = @@global.binlog_checksum, \
        @source_binlog_checksum = @@global.binlog_checksum, @mariadb_slave_capability = 4";
    connection.query(settings).await?;
    let has_checksum = connection.first_row("SELECT @master_binlog_checksum").await? != ["NONE"];
    let mut request = Writer::new();
    request.u32(position.offset.max(4) as u32);
    request.u16(NON_BLOCKING);
    request.u32(0);
    request.raw(position.file.as_bytes());
    connection.command(COM_BINLOG_DUMP, request.buffer()).await?;
    let mut assembler = Assembler::new(has_checksum, position.file.clone(), position.offset);
    let mut bytes = 0;
    loop {
        let packet = connection.read().await?;
        if is_end(&packet) {
            (position.file, position.offset) = (assembler.file, assembler.offset);
            return Ok(true);
        }
        bytes += packet.len();
        let mut taken = assembler.take(packet.slice(1..)).map_err(malformed)?;
        while let Some(Assembled::Piece(_)) = &taken {
            assembler.release();
            taken = assembler.resume().map_err(malformed)?;
        }
        let Some(Assembled::Transaction(relayed)) = taken else { continue };
        visit(&relayed, position);
        (position.file, position.offset) = (relayed.file, relayed.offset);
        assembler.release();
        if bytes > BYTES_AT_ONCE {
            return Ok(false);
        }
    }
}
