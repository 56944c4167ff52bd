//! Groups the events of a dump into transactions, and follows their positions.

use super::annotation::AnnotatedUpdate;
use super::relay::{Gtid, Relayed};
use super::xa;
use crate::binlog::event::{self, Event};
use crate::binlog::query::Query;
use crate::binlog::{Decoded, compression, text};
use crate::gtid::{self, Uuid};
use base::codec::{DecodeError, Reader};
use bytes::Bytes;
use kit::resources::memory::Charge;
use sql_store::TRANSACTION_BYTES_MAX;

/// A MariaDB transaction of one statement, which no COMMIT follows.
const MARIADB_STANDALONE: u8 = 1;
/// A MariaDB transaction that has changed only tables that have transactions.
const MARIADB_TRANSACTIONAL: u8 = 4;
/// A MariaDB transaction whose GTID event has the number of its group commit.
const MARIADB_COMMIT_ID: u8 = 2;
/// One whose GTID event has an XID.
const MARIADB_XA: u8 = 64 | 128;
/// Among the extra flags: the start or the failure of an ALTER TABLE that is logged in two phases.
const MARIADB_UNFINISHED_ALTER: u8 = 2 | 8;
/// A format description without the lengths of the kinds of events.
const FORMAT_BYTES_MIN: usize = 81;

pub struct Assembler {
    has_checksum: bool,
    /// Where the last event outside a transaction, or the last transaction, ended.
    pub file: String,
    pub offset: u64,
    open: Option<Open>,
    /// For the plain form of compressed events, on the request in which it was made.
    charge: Charge,
}

#[derive(Default)]
struct Open {
    transaction: Relayed,
    /// Whether it goes on until a commit, rather than ending with its first statement.
    has_begun: bool,
    /// Whether MariaDB says that it could not be rolled back completely.
    is_irrevocable: bool,
    /// Whether its events have no effect.
    is_void: bool,
    /// What MariaDB has shown of the statement of the next rows.
    update: Option<AnnotatedUpdate>,
    bytes: usize,
}

impl Assembler {
    pub fn new(has_checksum: bool, file: String, offset: u64) -> Assembler {
        Assembler { has_checksum, file, offset, open: None, charge: Charge::default() }
    }

    /// How much memory the compressed events have taken since [`Assembler::release`].
    pub fn charged_bytes(&self) -> usize {
        self.charge.bytes()
    }

    /// Call this when the transactions that it has returned are no longer in memory.
    pub fn release(&mut self) {
        let kept = self.open.as_ref().map_or(0, |open| compression::COPIES * open.bytes);
        self.charge.shrink(self.charge.bytes().saturating_sub(kept));
    }

    /// Takes one event, and returns the transaction that it completes.
    pub fn take(&mut self, bytes: Bytes) -> Decoded<Option<Relayed>> {
        if bytes.get(4) == Some(&event::FORMAT_DESCRIPTION) {
            if bytes.len() < FORMAT_BYTES_MIN || bytes[event::HEADER_BYTES..][..2] != [4, 0] {
                return Err(DecodeError::Invalid("format description"));
            }
            // It names its checksum in the byte before the four that it always has for one.
            self.has_checksum = bytes[bytes.len() - 5] != 0;
        }
        let mut input = Reader::new(bytes);
        let event = Event::read(&mut input, self.has_checksum)?;
        input.end()?;
        self.take_event(event)
    }

    fn take_event(&mut self, event: Event) -> Decoded<Option<Relayed>> {
        let (mut body, end) = (event.reader(), u64::from(event.end));
        match event.kind {
            event::ROTATE => (self.offset, self.file) = (body.u64()?, text(&body.rest())),
            // This is how MySQL tells that it has skipped transactions whose GTIDs are known.
            event::HEARTBEAT if self.open.is_none() && event.body == self.file.as_bytes() => {
                self.offset = self.offset.max(end);
            }
            event::HEARTBEAT | event::HEARTBEAT_V2 => {}
            event::FORMAT_DESCRIPTION
            | event::STOP
            | event::PREVIOUS_GTIDS
            | event::MARIADB_CHECKPOINT
            | event::MARIADB_GTID_LIST => self.offset = self.offset.max(end),
            event::ROWS_QUERY => {}
            event::MARIADB_ANNOTATE_ROWS => {
                if let Some(open) = &mut self.open {
                    open.update = AnnotatedUpdate::of(&event.body);
                }
            }
            event::GTID => {
                let (_flags, uuid) = (body.u8()?, Uuid::read(&mut body)?);
                self.begin(&event, Gtid::MySql(uuid, gtid::number(body.u64()?)?), false);
            }
            event::ANONYMOUS_GTID => self.begin(&event, Gtid::None, false),
            event::TAGGED_GTID => return Err(DecodeError::Invalid("event: it has a tagged GTID")),
            event::MARIADB_GTID => {
                let (number, domain, flags) = (body.u64()?, body.u32()?, body.u8()?);
                self.begin(
                    &event,
                    Gtid::MariaDb { domain, number },
                    flags & MARIADB_STANDALONE == 0,
                );
                body.raw(if flags & MARIADB_COMMIT_ID == 0 { 0 } else { 8 })?;
                let extra = if flags & MARIADB_XA == 0 { body.u8().unwrap_or(0) } else { 0 };
                if let Some(open) = &mut self.open {
                    open.is_irrevocable = flags & MARIADB_TRANSACTIONAL == 0;
                    open.is_void = extra & MARIADB_UNFINISHED_ALTER != 0;
                }
            }
            event::TRANSACTION_PAYLOAD => {
                let mut inner =
                    compression::unpack_transaction(&event, &mut self.charge)?.into_iter();
                return inner.try_fold(None, |ended, event| match ended {
                    Some(_) => Err(DecodeError::Invalid("payload: it has several transactions")),
                    None => self.take_event(event),
                });
            }
            event::MARIADB_COMPRESSED_FIRST..=event::MARIADB_COMPRESSED_LAST => {
                let plain = compression::unpack_event(event, &mut self.charge)?;
                return self.add(plain);
            }
            _ if event.flags & event::IGNORABLE != 0 => {}
            _ => return self.add(event),
        }
        Ok(None)
    }

    /// A transaction that is still open was cut short on the source, and never committed there.
    fn begin(&mut self, event: &Event, gtid: Gtid, has_begun: bool) {
        let transaction = Relayed { gtid, server_id: event.server_id, ..Relayed::default() };
        self.open = Some(Open { transaction, has_begun, ..Open::default() });
    }

    fn add(&mut self, mut event: Event) -> Decoded<Option<Relayed>> {
        let outside = DecodeError::Invalid("position: no transaction begins there");
        let (open, end) = (self.open.as_mut().ok_or(outside)?, event.end);
        let query =
            (event.kind == event::QUERY).then(|| Query::from_event(&event, false)).transpose()?;
        let (keeps, ends) = match (event.kind, query.as_ref().map(|(query, _)| &query.text[..])) {
            (_, Some(b"BEGIN")) => (false, false),
            (event::XID, _) | (_, Some(b"COMMIT")) => (false, true),
            (event::XA_PREPARE, _) | (_, Some(b"ROLLBACK")) => (true, true),
            (_, Some(text)) if xa::outcome(text).is_some() => (true, true),
            // MariaDB may give a definition the seeds of an earlier statement's RAND().
            (event::RAND, _) if !open.has_begun => (false, false),
            (_, Some(text)) => (true, !open.has_begun && !text.starts_with(b"XA START")),
            _ => (true, false),
        };
        // Only an engine with transactions commits by XID.
        let mark = match query.as_ref().map(|(query, _)| &query.text[..]) {
            Some(b"COMMIT") => event::NO_TRANSACTIONS,
            None if event.kind == event::XID && open.is_irrevocable => event::MIXED_ENGINES,
            _ => 0,
        };
        if open.has_begun && query.is_some() {
            event.flags |= event::INSIDE_TRANSACTION;
        }
        if let Some(update) = open.update.take() {
            open.update = update.mark(&mut event)?;
        }
        open.has_begun |= query.is_some();
        open.bytes += event.size();
        if open.bytes > TRANSACTION_BYTES_MAX {
            return Err(DecodeError::Invalid("transaction: it is larger than 1 GiB"));
        }
        open.transaction.events.extend((keeps && !open.is_void).then_some(event));
        let Some(mut open) = self.open.take_if(|_| ends) else { return Ok(None) };
        open.transaction.events.iter_mut().for_each(|event| event.flags |= mark);
        self.offset = end.into();
        Ok(Some(Relayed { file: self.file.clone(), offset: self.offset, ..open.transaction }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::binlog::fuzz::damage;

    #[test]
    fn a_damaged_stream_is_refused_or_yields_the_same_transaction() {
        let stream = [
            Event::rotate("bin.000002", 4),
            Event::format_description(),
            Event::gtid((Uuid([1; 16]), 7), 7, 0, 0),
            Query::control("BEGIN").to_event(),
            Event::new(event::TABLE_MAP, |out| out.u64(0)),
            Event { end: 999, ..Event::xid(1) },
        ];
        let stream = stream.map(|event| event.encode());
        let read = |stream: &[Bytes]| {
            let mut assembler = Assembler::new(true, String::new(), 0);
            stream.iter().try_fold(None, |_, event| assembler.take(event.clone()))
        };
        let whole = read(&stream).unwrap().unwrap();
        assert_eq!((&*whole.file, whole.offset, whole.events.len()), ("bin.000002", 999, 1));
        let random = &mut base::Random::new(1);
        for round in 0..10_000 {
            let mut damaged = stream.clone();
            damaged[round % stream.len()] = damage(&stream[round % stream.len()], random);
            // Nothing protects the byte that turns checksums off.
            let has_checksums = damaged[1].iter().nth_back(4) != Some(&0);
            assert!(!has_checksums || !read(&damaged).is_ok_and(|it| it.as_ref() != Some(&whole)));
        }
    }
}
