//! Serves the binlog to a replica or a change-capture tool.
//!
//! Every transaction has a GTID of this cluster, also one that was replicated from elsewhere. A
//! replica that already has such a transaction under its original GTID gets an empty one in its
//! place. That is what lets a former source follow this cluster after a switchover.

use super::files::end_of;
use super::{Origin, Position, replicas};
use crate::binlog::event::{self, ARTIFICIAL, CHECKSUM_BYTES, Event, FILE_HEADER_BYTES};
use crate::binlog::query::Query;
use crate::binlog::{Decoded, ReadExt, collations, text};
use crate::{GtidSet, Identity};
use base::codec::{DecodeError, Reader};
use bytes::Bytes;
use sql_query::store_error;
use sql_store::{FeedEntry, Isolation, Store};
use sql_types::{Error, Result};
use std::time::Duration;
use tokio::sync::watch;

/// The command that asks for the binlog from a file and a position on.
pub const COM_BINLOG_DUMP: u8 = 0x12;
/// The command that asks for all transactions but a set of them.
pub const COM_BINLOG_DUMP_GTID: u8 = 0x1e;
const NON_BLOCKING: u16 = 1;
const WAIT_WITHOUT_HEARTBEATS: Duration = Duration::from_secs(3600);

/// What the client has said about itself before it asked, and what the cluster has.
pub struct DumpSettings {
    /// Where it has connected from.
    pub host: String,
    /// `@source_heartbeat_period`, unless it is 0.
    pub heartbeat: Option<Duration>,
    /// `@source_binlog_checksum`.
    pub checksum: Option<String>,
    /// Whether a MySQL or MariaDB server executes the events. Other clients get the
    /// [assertions](super::Recorder::assertion) as events that they skip.
    pub runs_assertions: bool,
    /// `gtid_executed`, as of an instant after the request was made.
    pub executed: GtidSet,
}

/// A stream of events.
pub struct Dump {
    store: Store,
    identity: Identity,
    heartbeat: Option<Duration>,
    is_blocking: bool,
    runs_assertions: bool,
    client_id: u32,
    /// What the client already has, if it asked by GTIDs.
    known: Option<GtidSet>,
    next_sequence: u64,
    /// Events before this offset of the feed are left out.
    first_offset: u64,
    /// Where the client is.
    position: Position,
    /// A large transaction, whose next part is read when the client has taken the last.
    unfinished: Option<Sending>,
    ready: Vec<Bytes>,
    /// Takes the first transaction that the client has not got, if it follows the binlog.
    tracker: Option<watch::Sender<u64>>,
}

/// A transaction that is being sent.
struct Sending {
    /// It has lost the events that have been sent.
    entry: FeedEntry,
    /// Whether the client gets an empty transaction in its place.
    is_known: bool,
    server_id: u32,
    /// How many more bytes precede the position that the client has asked for.
    left_out: u64,
    /// Where it ends in its file.
    end: u64,
}

struct Request {
    flags: u16,
    server_id: u32,
    file: String,
    offset: u64,
    known: Option<GtidSet>,
}

impl Dump {
    /// Takes a dump command, without its first byte.
    pub async fn begin(
        store: &Store,
        identity: Identity,
        (command, payload): (u8, Bytes),
        settings: DumpSettings,
    ) -> Result<Dump> {
        let request = Request::read(command, payload);
        let request =
            request.map_err(|error| fatal(format!("The request is malformed: {error}")))?;
        let Some(checksum) = settings.checksum else {
            return Err(fatal("Events have checksums; set @source_binlog_checksum to accept them"));
        };
        let is_blocking = request.flags & NON_BLOCKING == 0 && request.server_id != 0;
        let (next_sequence, position) = match &request.known {
            Some(known) => start_after(store, &identity, known, &settings.executed).await?,
            None => start_at(store, &request, is_blocking).await?,
        };
        let record = replicas::Record {
            server_id: request.server_id,
            host: settings.host,
            next: next_sequence,
            seen: Duration::ZERO,
            source_id: identity.server_id,
        };
        let mut dump = Dump {
            tracker: is_blocking.then(|| replicas::track(store.database(), record)),
            store: store.clone(),
            identity,
            heartbeat: settings.heartbeat,
            is_blocking,
            runs_assertions: settings.runs_assertions,
            client_id: request.server_id,
            known: request.known,
            next_sequence,
            first_offset: position.feed_offset(),
            position,
            unfinished: None,
            ready: Vec::new(),
        };
        dump.rotate(position);
        if !checksum.eq_ignore_ascii_case("CRC32") {
            // The client expects checksums only after the format description.
            let size = dump.ready[0].len() - CHECKSUM_BYTES;
            let mut plain = dump.ready[0][..size].to_vec();
            plain[9..13].copy_from_slice(&(size as u32).to_le_bytes());
            dump.ready[0] = plain.into();
        }
        Ok(dump)
    }

    /// The next events, or `None` at the end of the binlog if the client does not want to wait.
    pub async fn next(&mut self) -> Result<Option<Vec<Bytes>>> {
        while self.ready.is_empty() {
            if let Some(tracker) = &self.tracker {
                let next = self.next_sequence - u64::from(self.unfinished.is_some());
                tracker.send_if_modified(|told| std::mem::replace(told, next) != next);
            }
            if let Some(sending) = &mut self.unfinished {
                sending.entry.read_on(self.store.database()).await.map_err(of_feed)?;
            }
            if let Some(sending) = self.unfinished.take() {
                self.send_part(sending)?;
                continue;
            }
            let wait = self.heartbeat.unwrap_or(WAIT_WITHOUT_HEARTBEATS);
            let wait = if self.is_blocking { wait } else { Duration::ZERO };
            let entries = self.store.read_feed(self.next_sequence, wait).await.map_err(of_feed)?;
            if entries.is_empty() && !self.is_blocking {
                return Ok(None);
            } else if entries.is_empty() && self.heartbeat.is_some() {
                let name = self.position.file_name();
                self.send(Event::new(event::HEARTBEAT, |out| out.raw(name.as_bytes())));
            }
            for entry in entries {
                self.next_sequence = entry.sequence + 1;
                self.send_entry(entry)?;
                if self.unfinished.is_some() {
                    break;
                }
            }
        }
        Ok(Some(std::mem::take(&mut self.ready)))
    }

    /// How far it is, for the process list.
    pub fn progress(&self) -> String {
        let (file, offset) = (self.position.file_name(), self.position.offset);
        format!("Sent up to {file}:{offset} to server {}", self.client_id)
    }

    fn send_entry(&mut self, mut entry: FeedEntry) -> Result<()> {
        let (sequence, micros) = (entry.sequence, entry.time.as_micros());
        let (uuid, number) = self.identity.gtid(sequence);
        if self.known.as_ref().is_some_and(|known| known.contains(uuid, number)) {
            return Ok(());
        }
        let first = take_event(&mut entry)?;
        let origin = Origin::from_event(&first).map_err(|error| damaged(sequence, error))?;
        let (is_known, mut bytes) = (self.is_known(origin)?, entry.length);
        if is_known {
            let empty = ["BEGIN", "COMMIT"].map(|text| Query::control(text).to_event().encode());
            entry.events = empty.concat().into();
            bytes = (first.size() + entry.events.len()) as u64;
        }
        let start = Position::of(entry.offset);
        let left_out = self.first_offset.saturating_sub(entry.offset);
        if left_out == 0 && start != self.position {
            self.rotate(start);
        } else if !self.position.is_in_file_of(start) {
            return Err(no_event());
        }
        let (server_id, end) =
            (if is_known { 0 } else { origin.server_id }, start.offset + entry.length);
        let mut sending = Sending { entry, is_known, server_id, left_out, end };
        self.send_event(&mut sending, Event::gtid((uuid, number), sequence, micros as u64, bytes))?;
        self.send_part(sending)
    }

    /// Sends the events of a transaction that have been read.
    fn send_part(&mut self, mut sending: Sending) -> Result<()> {
        while !sending.is_finished() {
            if sending.has_more() && !Event::is_whole(&sending.entry.events) {
                self.unfinished = Some(sending);
                return Ok(());
            }
            let event = take_event(&mut sending.entry)?;
            self.send_event(&mut sending, event)?;
        }
        // An idle client must be at the position that SHOW BINARY LOG STATUS shows.
        let next = Position::of(self.position.feed_offset());
        if next != self.position {
            self.rotate(next);
        }
        Ok(())
    }

    fn send_event(&mut self, sending: &mut Sending, mut event: Event) -> Result<()> {
        let size = event.size() as u64;
        if sending.left_out > 0 {
            sending.left_out = sending.left_out.checked_sub(size).ok_or_else(no_event)?;
            return Ok(());
        }
        // An empty transaction ends where the real one does.
        let next = sending.end.min(self.position.offset + size);
        self.position.offset = if sending.is_finished() { sending.end } else { next };
        if event.kind == event::XID {
            event = Event::xid(sending.entry.sequence);
        } else if event.kind == event::TABLE_MAP {
            event = collations::with_mysql_form(&event).unwrap_or(event);
        } else if self.runs_assertions {
            event = event.assertion().unwrap_or(event);
        }
        if event.time == 0 {
            event.time = sending.entry.time.as_secs() as u32;
        }
        self.send(Event { server_id: sending.server_id, ..event });
        Ok(())
    }

    /// Whether the client has a transaction under the GTIDs of its origin, or is that origin.
    fn is_known(&self, origin: Origin) -> Result<bool> {
        let Some((known, (uuid, first, last))) = self.known.as_ref().zip(origin.gtids) else {
            let is_origin = origin.server_id != 0 && origin.server_id == self.client_id;
            return Ok(self.known.is_some() && is_origin);
        };
        match known.count(uuid, first, last) {
            0 => Ok(false),
            count if count > last - first => Ok(true),
            _ => Err(fatal(format!(
                "The replica has a part of {uuid}:{first}-{last}, which this source applied as one \
                 transaction. Let it get the rest from their origin, or copy the data again"
            ))),
        }
    }

    fn rotate(&mut self, to: Position) {
        let server_id = self.identity.server_id;
        let is_at_start = to.offset == FILE_HEADER_BYTES;
        let rotate = Event::rotate(&to.file_name(), if is_at_start { 4 } else { to.offset });
        // A format description without a position does not move the client.
        let end = if is_at_start { FILE_HEADER_BYTES as u32 } else { 0 };
        self.ready.push(Event { server_id, flags: ARTIFICIAL, ..rotate }.encode());
        self.ready.push(Event { server_id, end, ..Event::format_description() }.encode());
        self.position = to;
    }

    fn send(&mut self, event: Event) {
        let server_id =
            if event.server_id == 0 { self.identity.server_id } else { event.server_id };
        self.ready.push(Event { server_id, end: self.position.offset as u32, ..event }.encode());
    }
}

impl Sending {
    fn has_more(&self) -> bool {
        !self.is_known && self.entry.has_more()
    }

    fn is_finished(&self) -> bool {
        self.entry.events.is_empty() && !self.has_more()
    }
}

impl Request {
    fn read(command: u8, payload: Bytes) -> Decoded<Request> {
        let mut input = Reader::new(payload);
        if command == COM_BINLOG_DUMP {
            let (offset, flags, server_id) = (input.little(4)?, input.u16()?, input.u32()?);
            return Ok(Request {
                flags,
                server_id,
                file: text(&input.rest()),
                offset,
                known: None,
            });
        }
        let (flags, server_id) = (input.u16()?, input.u32()?);
        let (file, offset) = (text(&input.bytes()?), input.u64()?);
        let set = if input.left() > 0 { input.bytes()? } else { Bytes::new() };
        let known = match set.is_empty() {
            true => GtidSet::default(),
            false => GtidSet::read(&mut Reader::new(set))?,
        };
        Ok(Request { flags, server_id, file, offset, known: Some(known) })
    }
}

async fn start_after(
    store: &Store,
    identity: &Identity,
    known: &GtidSet,
    executed: &GtidSet,
) -> Result<(u64, Position)> {
    let txn = store.begin(Isolation::RepeatableRead);
    let newest = txn.snapshot().await.map_err(store_error)?;
    if let Some(uuid) = identity.uuids().find(|uuid| known.last(*uuid) > executed.last(*uuid)) {
        return Err(fatal(format!(
            "Replica has more GTIDs than the source has: {uuid}:{} against {}. The source may \
             have been restored from a backup; copy its data to the replica again",
            known.last(uuid),
            executed.last(uuid)
        )));
    }
    let sequence = identity.first_missing(known);
    if sequence > newest.feed_sequence {
        return Ok((sequence, Position::of(newest.feed_bytes)));
    }
    let entries = store.read_feed(sequence, Duration::ZERO).await.map_err(of_feed)?;
    Ok((sequence, Position::of(entries[0].offset)))
}

async fn start_at(store: &Store, request: &Request, is_blocking: bool) -> Result<(u64, Position)> {
    let oldest = store.seek_feed(0).await.map_err(store_error)?;
    if request.file.is_empty() {
        return Ok((oldest.0, Position::of(oldest.1)));
    }
    let no_file = || fatal("Could not find first log file name in binary log index file");
    let wanted = Position::parse(&request.file, request.offset).ok_or_else(no_file)?;
    let (sequence, found) = store.seek_feed(wanted.feed_offset()).await.map_err(store_error)?;
    let is_file_start = wanted.offset == FILE_HEADER_BYTES;
    if found < wanted.feed_offset() {
        let beyond =
            || fatal("Client requested source to start replication from position > file size");
        return Err(if is_file_start { no_file() } else { beyond() });
    }
    // Transactions expire one by one. Who only reads a file may see what is left of it.
    let reads_rest =
        is_file_start && !is_blocking && Position::of(found).file_name() == request.file;
    if wanted.feed_offset() < oldest.1 && !reads_rest {
        return Err(purged());
    }
    if found > wanted.feed_offset() && sequence > oldest.0 {
        let end = end_of(store, sequence - 1).await?;
        if wanted.feed_offset() > end {
            return Err(fatal(
                "The source was restored from a backup that ends before the requested position. \
                 Copy its data to the replica again",
            ));
        } else if wanted.feed_offset() == end {
            return Ok((sequence, wanted));
        }
    }
    Ok(match found == wanted.feed_offset() {
        true => (sequence, wanted),
        false if is_file_start => (sequence, Position::of(found)),
        false => (sequence - 1, wanted),
    })
}

/// Removes the first event of an entry.
fn take_event(entry: &mut FeedEntry) -> Result<Event> {
    let mut input = Reader::new(entry.events.clone());
    let event = Event::read(&mut input, true).map_err(|error| damaged(entry.sequence, error))?;
    entry.events = input.rest();
    Ok(event)
}

fn damaged(sequence: u64, error: DecodeError) -> Error {
    fatal(format!("Transaction {sequence} is damaged: {error}"))
}

fn no_event() -> Error {
    fatal("No event begins at the requested position")
}

fn of_feed(error: sql_store::Error) -> Error {
    if let sql_store::Error::Trimmed { .. } = error { purged() } else { store_error(error) }
}

fn purged() -> Error {
    fatal(
        "Cannot replicate because the source purged required binary logs. Copy its data to the \
         replica again, and consider raising sql.binlog_retention_hours or sql.binlog_bytes_max",
    )
}

/// The error after which a replica does not try again.
fn fatal(message: impl Into<String>) -> Error {
    Error::new(1236, message)
}
