//! Reads the source's binlog into the relay log.

use super::assembler::{Assembled, Assembler, Piece};
use crate::binlog::compression;
use crate::replica::client::connection::{Connection, is_end, lost};
use crate::replica::client::environment::Environment;
use crate::replica::client::options::Source;
use crate::replica::client::position::Coordinates;
use crate::replica::client::{coverage, login};
use crate::replica::sql_text::subject::Subject;
use crate::replica::store::handle::Replica;
use crate::replica::store::pieces::PieceWriter;
use crate::replica::store::relay::{self, Gtid, Relayed};
use crate::replica::store::state::{self, Applied, BUCKET, Config, RECEIVED, Received};
use crate::source::{COM_BINLOG_DUMP, COM_BINLOG_DUMP_GTID};
use crate::{GtidSet, Identity, Uuid, database_error};
use base::codec::Writer;
use bytes::Bytes;
use sql_query::store_error;
use sql_store::{Isolation, View};
use sql_types::{Error, Result};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The longest heartbeat period of a source that is watched for a failover.
pub const HEARTBEAT_MS_MAX: u64 = 250;
const COM_REGISTER_SLAVE: u8 = 0x15;
const THROUGH_GTID: u16 = 4;
/// Asks for the statement of each group of row events.
const MARIADB_ANNOTATIONS: u16 = 2;
/// A segment takes further transactions that have already arrived until it has this size.
const SEGMENT_BYTES: usize = 512 << 10;
/// How often a source that logs only its own changes is asked whether it replicates others.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(20);
/// The errors after which connecting again does not help.
pub const FATAL: [u16; 3] = [SOURCE_REFUSES, SOURCE_UNFIT, DAMAGED_EVENT];
const SOURCE_REFUSES: u16 = 13114;
const SOURCE_UNFIT: u16 = 13117;
const DAMAGED_EVENT: u16 = 13122;
const OUT_OF_RESOURCES: u16 = 1041;

/// Whether MySQL has ended the connection because another has come with the same server id.
pub fn is_eviction(error: &Error) -> bool {
    error.code == SOURCE_REFUSES && error.message.contains("with the same server_uuid/server_id")
}

/// Follows the source over one connection, until something fails.
pub async fn receive(replica: &Replica, config: &Config) -> Result<()> {
    let (identity, source) = (Identity::load(&replica.store).await?, &config.source);
    let txn = replica.store.begin(Isolation::RepeatableRead);
    let applied = Applied::read(&txn, View::Snapshot).await?.within(config).coordinates;
    let mut known = applied.gtids.clone();
    known.extend(&identity.gtids(txn.snapshot().await.map_err(store_error)?.feed_sequence));
    drop(txn);
    let stored: Option<Received> = state::read(&replica.db, RECEIVED).await?;
    let mut end = stored.filter(|it| it.epoch == config.epoch).unwrap_or_else(|| {
        let coordinates = Coordinates { gtids: GtidSet::default(), ..applied };
        Received { epoch: config.epoch, next_segment: 0, coordinates }
    });
    known.extend(&end.coordinates.gtids);

    let mut connection = login::connect(source, 0).await?;
    let (source_id, source_uuid, has_checksum) =
        introduce(&mut connection, source, &identity).await?;
    // A promotion also fences a server that has refused its binlog.
    let met = replica.control.report(config.receiver.run, |config| {
        if config.source_id == 0 {
            (config.source_id, config.source_uuid) = (source_id, source_uuid);
            config.is_untried = true;
        }
    });
    met.await?;
    let has_filter = !config.filter().is_empty();
    let env = Environment::ask(&mut connection, has_filter, None).await?;
    let may_become_unfit = coverage::logs_only_own_changes(&mut connection).await?;
    if may_become_unfit {
        check_coverage(replica, config, &mut connection).await?;
    }
    let mut asked_at = replica.db.now();
    request_dump(&mut connection, source, &identity, &end.coordinates, &known).await?;
    connection.timeout = login::TIMEOUT.max(Duration::from_millis(3 * source.heartbeat_ms));
    let Coordinates { file, offset, .. } = end.coordinates.clone();
    let (mut assembler, mut is_connected) = (Assembler::new(has_checksum, file, offset), false);
    let mut writer: Option<PieceWriter> = None;
    loop {
        let (mut segment, piece) = read_segment(&mut connection, &mut assembler).await?;
        replica.packets.fetch_add(1, Ordering::Relaxed);
        if !std::mem::replace(&mut is_connected, true) {
            tracing::info!(host = source.host, port = source.port, "following the SQL source");
            let connected = replica.control.report(config.receiver.run, |config| {
                (config.source_id, config.source_uuid) = (source_id, source_uuid);
                (config.is_connected, config.receiver.fault) = (true, None);
                config.is_untried = false;
                config.env.update(&env);
            });
            connected.await?;
        }
        if may_become_unfit && replica.db.now() >= asked_at + ASK_AGAIN_AFTER {
            // A source that takes no further connection is asked again later.
            if let Ok(mut second) = login::connect(source, 0).await {
                check_coverage(replica, config, &mut second).await?;
                second.quit().await;
            }
            asked_at = replica.db.now();
        }
        if segment.iter().any(|it| Environment::may_change_with(&it.events)) {
            let mut second = login::connect(source, 0).await?;
            let env = Environment::ask(&mut second, has_filter, Some(&env)).await?;
            second.quit().await;
            replica.control.report(config.receiver.run, |config| config.env.update(&env)).await?;
        }
        let subjects = segment.iter().filter_map(|it| Subject::of_definition(&it.events));
        let subjects = Vec::from_iter(subjects.filter(|it| Environment::is_about(it, has_filter)));
        if !subjects.is_empty() {
            let noted = replica.control.report(config.receiver.run, |config| {
                subjects.iter().for_each(|subject| config.env.note(subject, has_filter));
            });
            noted.await?;
        }
        let parts = segment.iter().map(|it| &it.events).chain(piece.iter().map(|it| &it.events));
        if parts.flatten().any(Environment::creates_temporary_table) {
            let run = config.receiver.run;
            replica.control.report(run, |config| config.env.logs_temporary_tables = true).await?;
        }
        for relayed in &mut segment {
            if let Some(pieces) = &mut relayed.pieces {
                writer.take().expect("pieces come before their transaction").finish(pieces);
            }
            let gtid = if let Gtid::MySql(uuid, n) = relayed.gtid { Some((uuid, n)) } else { None };
            // It has come back in a circle.
            if identity.has_made(relayed.server_id, gtid) {
                (relayed.events, relayed.pieces) = (Vec::new(), None);
            }
        }
        let last = segment.last().map(|it| (&it.file, it.offset));
        let last = last.unwrap_or((&end.coordinates.file, end.coordinates.offset));
        if last != (&assembler.file, assembler.offset) {
            let (file, offset) = (assembler.file.clone(), assembler.offset);
            segment.push(Relayed { file, offset, ..Relayed::default() });
        }
        if !segment.is_empty() {
            end = relay::append(&replica.db, config.receiver.run, &end, &segment).await?;
            replica.received.notify_one();
        }
        if let Some(Piece { is_first, events }) = piece {
            if is_first {
                writer = Some(PieceWriter::begin(&replica.db, config.receiver.run, &end).await?);
            }
            for (key, chunk) in writer.as_mut().expect("a piece was the first").rows(&events) {
                replica.db.set(&BUCKET, key, chunk).await.map_err(database_error)?;
            }
        }
        assembler.release();
    }
}

/// Fails if a source that logs only its own changes may have applied others.
async fn check_coverage(
    replica: &Replica,
    config: &Config,
    connection: &mut Connection,
) -> Result<()> {
    let position = coverage::replicated_position(connection).await;
    let first = replica.control.config().await?.and_then(|config| config.unlogged_position);
    if first.is_none() && position.is_some() {
        let run = config.receiver.run;
        replica
            .control
            .report(run, |config| config.unlogged_position.clone_from(&position))
            .await?;
    }
    let has_moved = first.zip(position).is_some_and(|(first, now)| first != now);
    if has_moved || coverage::has_unlogged_changes(connection).await? {
        let message = format!("The source cannot be followed: {}", coverage::UNLOGGED_CHANGES);
        return Err(Error::new(SOURCE_UNFIT, message));
    }
    Ok(())
}

/// Waits for an event, and returns the transactions that end with it or have arrived behind it. A
/// piece of the next transaction ends them.
async fn read_segment(
    connection: &mut Connection,
    assembler: &mut Assembler,
) -> Result<(Vec<Relayed>, Option<Piece>)> {
    let (mut segment, mut bytes) = (Vec::new(), 0);
    loop {
        let taken = if assembler.is_unpacking() {
            assembler.resume()
        } else {
            let event = read_event(connection).await?;
            bytes += event.len();
            assembler.take(event)
        };
        let assembled = taken.map_err(|error| {
            let Assembler { file, offset, .. } = &*assembler;
            Error::new(
                if error == compression::NO_RESOURCES { OUT_OF_RESOURCES } else { DAMAGED_EVENT },
                format!("Cannot read an event after {file}:{offset}: {error}"),
            )
        })?;
        match assembled {
            Some(Assembled::Transaction(relayed)) => segment.push(relayed),
            Some(Assembled::Piece(piece)) => return Ok((segment, Some(piece))),
            None => {}
        }
        if bytes + assembler.charged_bytes() >= SEGMENT_BYTES || !connection.has_packet() {
            return Ok((segment, None));
        }
    }
}

async fn read_event(connection: &mut Connection) -> Result<Bytes> {
    let packet = connection.read().await.map_err(|error| match error.code {
        1236 => {
            let message = format!("Got fatal error 1236 from source: '{}'", error.message);
            Error::new(SOURCE_REFUSES, message)
        }
        _ => error,
    })?;
    if is_end(&packet) { Err(lost("it ended the binlog stream")) } else { Ok(packet.slice(1..)) }
}

/// Returns the source's server id and UUID, and whether its first event will have a checksum.
async fn introduce(
    connection: &mut Connection,
    source: &Source,
    identity: &Identity,
) -> Result<(u32, Option<Uuid>, bool)> {
    let limit_ms = if source.auto_promote_seconds > 0 { HEARTBEAT_MS_MAX } else { u64::MAX };
    let (nanos, own) = (source.heartbeat_ms.min(limit_ms) * 1_000_000, identity.uuid);
    let settings = format!(
        "SET @master_heartbeat_period = {nanos}, @source_heartbeat_period = {nanos}, \
         @master_binlog_checksum = @@global.binlog_checksum, \
         @source_binlog_checksum = @@global.binlog_checksum, \
         @slave_uuid = '{own}', @replica_uuid = '{own}', @mariadb_slave_capability = 4"
    );
    connection.query(&settings).await?;
    let more =
        if connection.is_mariadb() { "'', 'ON'" } else { "@@server_uuid, @@global.gtid_mode" };
    let question = format!("SELECT @@server_id, @master_binlog_checksum, {more}");
    let [server_id, checksum, uuid, gtid_mode] = &connection.first_row(&question).await?;
    let unfit = |why: &str| Error::new(SOURCE_UNFIT, why);
    let (server_id, uuid) = (server_id.parse().unwrap_or(0), Uuid::parse(uuid));
    if server_id == identity.server_id || uuid == Some(own) {
        return Err(unfit("The source is this cluster, or a copy of it with the same identity"));
    } else if source.auto_position && gtid_mode != "ON" {
        return Err(unfit("SOURCE_AUTO_POSITION = 1 needs a source with GTID_MODE = ON"));
    }
    let mut out = Writer::new();
    out.u32(identity.server_id);
    // No host, user, password, port, rank or source.
    out.raw(&[0; 13]);
    connection.command(COM_REGISTER_SLAVE, out.buffer()).await?;
    connection.read().await.map(|_| (server_id, uuid, checksum != "NONE"))
}

async fn request_dump(
    connection: &mut Connection,
    source: &Source,
    identity: &Identity,
    from: &Coordinates,
    known: &GtidSet,
) -> Result<()> {
    let mut out = Writer::new();
    if source.auto_position && !connection.is_mariadb() {
        out.u16(THROUGH_GTID);
        out.u32(identity.server_id);
        out.bytes(b"");
        out.u64(4);
        out.nested(|out| known.write(out));
        return connection.command(COM_BINLOG_DUMP_GTID, out.buffer()).await;
    }
    if source.auto_position {
        connection.query(&format!("SET @slave_connect_state = '{}'", from.domains_text())).await?;
    }
    out.u32(from.offset.max(4) as u32);
    out.u16(if connection.is_mariadb() { MARIADB_ANNOTATIONS } else { 0 });
    out.u32(identity.server_id);
    out.raw(from.file.as_bytes());
    connection.command(COM_BINLOG_DUMP, out.buffer()).await
}
