//! Groups the events of a dump into transactions, and follows their positions.
//!
//! It keeps only the first and the latest events of a large transaction, and passes on those in
//! between as [pieces](crate::replica::store::pieces).

use super::annotation::AnnotatedUpdate;
use crate::binlog::compression::{self, Payload};
use crate::binlog::event::{self, Event};
use crate::binlog::query::Query;
use crate::binlog::{Decoded, text};
use crate::gtid::{self, Uuid};
use crate::replica::store::pieces::{PIECE_BYTES, Pieces};
use crate::replica::store::relay::{Gtid, Relayed};
use crate::replica::store::xa;
use base::codec::{DecodeError, Reader};
use bytes::Bytes;
use kit::resources::memory::Charge;
use sql_store::EVENT_BYTES_MAX;

/// A MariaDB transaction of one statement, which no COMMIT follows.
const MARIADB_STANDALONE: u8 = 1;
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
    /// Whether Underpin has written the binlog.
    pub is_from_cluster: bool,
    /// Where the last event outside a transaction, or the last transaction, ended.
    pub file: String,
    pub offset: u64,
    open: Option<Open>,
    /// The rest of a compressed transaction.
    payload: Option<Payload>,
    /// For the plain form of compressed events, on the request in which it was made.
    charge: Charge,
}

pub enum Assembled {
    /// A transaction that has ended. If it has pieces, they are those since the last first one.
    Transaction(Relayed),
    Piece(Piece),
}

/// Some events of a large transaction, which may never end.
pub struct Piece {
    pub is_first: bool,
    pub events: Vec<Event>,
}

#[derive(Default)]
struct Open {
    transaction: Relayed,
    /// Whether it goes on until a commit, rather than ending with its first statement.
    has_begun: bool,
    /// Whether its events have no effect.
    is_void: bool,
    /// What MariaDB has shown of the statement of the next rows.
    update: Option<AnnotatedUpdate>,
    has_rollback: bool,
    /// The size of all its events, and of those that are kept for the next piece.
    bytes: usize,
    latest_bytes: usize,
    /// The number and the size of the events that stay with it, once there are enough.
    first: Option<(usize, usize)>,
}

impl Open {
    /// Ends the first events or a piece, if there are enough for that.
    fn cut(&mut self) -> Option<Piece> {
        if self.latest_bytes < PIECE_BYTES {
            return None;
        }
        let Relayed { events, pieces, .. } = &mut self.transaction;
        let bytes = std::mem::take(&mut self.latest_bytes);
        let Some((at, _)) = self.first else {
            self.first = Some((events.len(), bytes));
            return None;
        };
        let is_first = pieces.replace(Pieces { at, ..Pieces::default() }).is_none();
        Some(Piece { is_first, events: events.split_off(at) })
    }

    fn kept_bytes(&self) -> usize {
        self.first.map_or(0, |(_, bytes)| bytes) + self.latest_bytes
    }
}

impl Assembler {
    pub fn new(has_checksum: bool, file: String, offset: u64) -> Assembler {
        Assembler {
            has_checksum,
            is_from_cluster: false,
            file,
            offset,
            open: None,
            payload: None,
            charge: Charge::default(),
        }
    }

    /// How much memory the compressed events have taken since [`Assembler::release`].
    pub fn charged_bytes(&self) -> usize {
        self.charge.bytes()
    }

    /// Call this when the transactions and pieces that it has returned are no longer in memory.
    pub fn release(&mut self) {
        let kept = self.open.as_ref().map_or(0, |open| compression::COPIES * open.kept_bytes());
        self.charge.shrink(self.charge.bytes().saturating_sub(kept));
    }

    /// Whether [`Assembler::resume`] must be called before the next event is taken.
    pub fn is_unpacking(&self) -> bool {
        self.payload.is_some()
    }

    /// Goes on with a compressed transaction that has yielded a piece, if there is one.
    pub fn resume(&mut self) -> Decoded<Option<Assembled>> {
        let Some(mut payload) = self.payload.take() else { return Ok(None) };
        while let Some(event) = payload.next_event(&mut self.charge)? {
            let Some(assembled) = self.take_event(event)? else { continue };
            if let Assembled::Piece(_) = assembled {
                self.payload = Some(payload);
            } else if payload.next_event(&mut self.charge)?.is_some() {
                return Err(DecodeError::Invalid("payload: it has several transactions"));
            }
            return Ok(Some(assembled));
        }
        Ok(None)
    }

    /// Takes one event, and returns what it completes.
    pub fn take(&mut self, bytes: Bytes) -> Decoded<Option<Assembled>> {
        assert!(!self.is_unpacking(), "an event arrives within a compressed transaction");
        if bytes.get(4) == Some(&event::FORMAT_DESCRIPTION) {
            if bytes.len() < FORMAT_BYTES_MIN || bytes[event::HEADER_BYTES..][..2] != [4, 0] {
                return Err(DecodeError::Invalid("format description"));
            }
            // It names its checksum in the byte before the four that it always has for one.
            self.has_checksum = bytes[bytes.len() - 5] != 0;
            let version = &bytes[event::HEADER_BYTES + 2..];
            self.is_from_cluster = version.starts_with(event::SERVER_VERSION.as_bytes());
        }
        let mut input = Reader::new(bytes);
        let event = Event::read(&mut input, self.has_checksum)?;
        input.end()?;
        self.take_event(event)
    }

    fn take_event(&mut self, event: Event) -> Decoded<Option<Assembled>> {
        let (mut body, end) = (event.reader(), u64::from(event.end));
        match event.kind {
            event::ROTATE => {
                self.move_to(body.u64()?);
                self.file = text(&body.rest());
            }
            // This is how MySQL tells that it has skipped transactions whose GTIDs are known.
            event::HEARTBEAT if self.open.is_none() && event.body == self.file.as_bytes() => {
                self.offset = self.offset.max(end);
            }
            event::HEARTBEAT | event::HEARTBEAT_V2 => {}
            event::FORMAT_DESCRIPTION
            | event::STOP
            | event::PREVIOUS_GTIDS
            | event::MARIADB_CHECKPOINT
            | event::MARIADB_GTID_LIST => self.move_to(self.offset.max(end)),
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
                    open.is_void = extra & MARIADB_UNFINISHED_ALTER != 0;
                }
            }
            event::TRANSACTION_PAYLOAD => {
                self.payload = Some(Payload::open(&event)?);
                return self.resume();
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

    /// Follows an event that lies outside of transactions. The pieces of one that is still open
    /// belong to the earlier position, so it can no longer end.
    fn move_to(&mut self, offset: u64) {
        self.open.take_if(|open| open.transaction.pieces.is_some());
        self.offset = offset;
    }

    /// A transaction that is still open was cut short on the source, and never committed there.
    fn begin(&mut self, event: &Event, gtid: Gtid, has_begun: bool) {
        let transaction = Relayed { gtid, server_id: event.server_id, ..Relayed::default() };
        self.open = Some(Open { transaction, has_begun, ..Open::default() });
    }

    fn add(&mut self, mut event: Event) -> Decoded<Option<Assembled>> {
        let outside = DecodeError::Invalid("position: no transaction begins there");
        let (open, end) = (self.open.as_mut().ok_or(outside)?, event.end);
        let query =
            (event.kind == event::QUERY).then(|| Query::from_event(&event, false)).transpose()?;
        let (keeps, ends) = match (event.kind, query.as_ref().map(|(query, _)| &query.text[..])) {
            (_, Some(b"BEGIN")) => (false, false),
            (event::XID, _) | (_, Some(b"COMMIT")) => (false, true),
            (event::XA_PREPARE, _) | (_, Some(b"ROLLBACK")) => (true, true),
            (_, Some(text)) if xa::outcome(text).is_some() => (true, true),
            // A definition that uses these values has its table copied, and others do not need them.
            (event::RAND | event::INTVAR | event::USER_VARIABLE, _) if !open.has_begun => {
                (false, false)
            }
            (_, Some(text)) => (true, !open.has_begun && !text.starts_with(b"XA START")),
            _ => (true, false),
        };
        // Only an engine with transactions commits by XID.
        let is_commit = query.as_ref().is_some_and(|(query, _)| query.text == "COMMIT");
        let mark = if is_commit { event::NO_TRANSACTIONS } else { 0 };
        if open.has_begun && query.is_some() {
            event.flags |= event::INSIDE_TRANSACTION;
        }
        if self.is_from_cluster {
            event.flags |= event::FROM_CLUSTER;
        }
        if let Some(update) = open.update.take() {
            open.update = update.mark(&mut event)?;
        }
        open.has_begun |= query.is_some();
        open.has_rollback |= query.is_some_and(|(query, _)| query.text.starts_with(b"ROLLBACK"));
        open.bytes += event.size();
        // The source's positions have 32 bits too.
        if open.bytes > EVENT_BYTES_MAX {
            return Err(DecodeError::Invalid("transaction: its events reach the limit of 3 GiB"));
        }
        let mut piece = None;
        if keeps && !open.is_void {
            // The last two events stay together, since they say what an XA transaction is.
            piece = if ends { None } else { open.cut() };
            open.latest_bytes += event.size();
            open.transaction.events.push(event);
        }
        let Some(Open { mut transaction, has_rollback, .. }) = self.open.take_if(|_| ends) else {
            return Ok(piece.map(Assembled::Piece));
        };
        transaction.events.iter_mut().for_each(|event| event.flags |= mark);
        transaction.pieces =
            transaction.pieces.map(|it| Pieces { marks: mark, has_rollback, ..it });
        self.offset = end.into();
        (transaction.file, transaction.offset) = (self.file.clone(), self.offset);
        Ok(Some(Assembled::Transaction(transaction)))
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
            let last = stream.iter().try_fold(None, |_, event| assembler.take(event.clone()));
            last.map(
                |last| if let Some(Assembled::Transaction(it)) = last { Some(it) } else { None },
            )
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

    #[test]
    fn a_large_transaction_comes_in_pieces_and_one_that_is_cut_short_adds_nothing_to_the_next() {
        let rows = |number: u8| Event::new(event::WRITE_ROWS, |out| out.raw(&[number; 200_000]));
        let transaction = |number: u64, count: u8| {
            let gtid = Event::gtid((Uuid([1; 16]), number), number, 0, 0);
            [gtid, Query::control("BEGIN").to_event()].into_iter().chain((0..count).map(rows))
        };
        let stream = transaction(7, 10).chain(transaction(8, 20));
        let (mut assembler, mut stored) = (Assembler::new(true, String::new(), 0), Vec::new());
        for event in stream {
            if let Some(Assembled::Piece(piece)) = assembler.take(event.encode()).unwrap() {
                stored.retain(|_| !piece.is_first);
                stored.extend(piece.events);
            }
            assert!(assembler.open.as_ref().unwrap().kept_bytes() < 3 * PIECE_BYTES);
        }
        let last = assembler.take(Query::control("COMMIT").to_event().encode());
        let Ok(Some(Assembled::Transaction(ended))) = last else { panic!("it has not ended") };
        let Pieces { at, marks, .. } = ended.pieces.unwrap();
        let all = ended.events[..at].iter().chain(&stored).chain(&ended.events[at..]);
        assert_eq!(Vec::from_iter(all.map(|event| event.body[0])), Vec::from_iter(0..20));
        assert_eq!(marks, event::NO_TRANSACTIONS);
    }
}
