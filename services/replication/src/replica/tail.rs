//! Reads the end of a server's binlog, without becoming its replica.

use super::assembler::{Assembled, Assembler};
use super::connection::{Connection, Flavor, is_end, malformed};
use super::relay::Relayed;
use super::state::Coordinates;
use super::{Source, inventory};
use crate::binlog::event::{self, Event};
use crate::binlog::query::Query;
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
    connection: Connection,
    position: &mut Coordinates,
    visit: impl FnMut(&Relayed, &mut Coordinates) + Send,
) -> Result<bool> {
    read_events(connection, position, visit, |_| {}).await
}

/// Whether such a statement, or an unreadable one, comes after a position.
pub async fn has_statement(
    source: &Source,
    mut position: Coordinates,
    is_such: impl Fn(&Query) -> bool + Send + Sync,
) -> Result<bool> {
    let (mut found, mut has_ended) = (false, false);
    while !found && !has_ended {
        let connection = inventory::connect(source).await?;
        let is_mariadb = matches!(connection.flavor, Flavor::MariaDb);
        let search = |event: &Event| {
            found |= event.kind == event::QUERY
                && !Query::from_event(event, is_mariadb).is_ok_and(|(query, _)| !is_such(&query));
        };
        has_ended = read_events(connection, &mut position, |_, _| {}, search).await?;
    }
    Ok(found)
}

/// As [`read`]. `visit_event` gets all events, those of a transaction's pieces first.
async fn read_events(
    mut connection: Connection,
    position: &mut Coordinates,
    mut visit: impl FnMut(&Relayed, &mut Coordinates) + Send,
    mut visit_event: impl FnMut(&Event) + Send,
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
        while let Some(Assembled::Piece(piece)) = &taken {
            piece.events.iter().for_each(&mut visit_event);
            assembler.release();
            taken = assembler.resume().map_err(malformed)?;
        }
        let Some(Assembled::Transaction(relayed)) = taken else { continue };
        relayed.events.iter().for_each(&mut visit_event);
        visit(&relayed, position);
        (position.file, position.offset) = (relayed.file, relayed.offset);
        assembler.release();
        if bytes > BYTES_AT_ONCE {
            return Ok(false);
        }
    }
}
