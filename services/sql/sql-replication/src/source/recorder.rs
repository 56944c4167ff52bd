//! Records the changes of a transaction for the binlog.
//!
//! Each change becomes two pieces among the transaction's events: a heading, and its data. So a
//! rollback to a savepoint takes back exactly its own changes. At the commit, [`assemble`] joins
//! rows with equal headings, and makes a feed entry that has the events of the binlog with their
//! final lengths. Only what the commit decides is left for the dump to fill in: times, positions
//! and the GTID. Until then, the GTID event holds the transaction's [`Origin`].

use crate::binlog::collations::Form;
use crate::binlog::event::{self, Event};
use crate::binlog::query::Query;
use crate::binlog::{Decoded, table};
use crate::gtid::Uuid;
use base::ClusterVersion;
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_query::schema::{Table, TableName};
use sql_query::store_error;
use sql_store::{EncodedEvents, Events, Transaction};
use sql_types::{Result, SqlMode, Value};
use std::collections::BTreeSet;
use std::iter::Peekable;
use std::sync::Arc;

/// The headings of pieces that are not rows. That of rows begins with the kind of their event, and
/// with 1 if it is to be wrapped, or with [`KEYLESS`].
const ORIGIN: Bytes = Bytes::from_static(&[event::GTID]);
const DEFINITION: Bytes = Bytes::from_static(&[event::QUERY]);
const STATEMENT: Bytes = Bytes::from_static(&[event::QUERY, 0]);
const WRAPPED: Bytes = Bytes::from_static(&[event::WRAPPER]);
/// Begins the statement with which an earlier version has named the tables of a cascade, whose
/// rows it did not record.
const CASCADE_NOTE: &str = "SAVEPOINT `cascade` /* ";
/// An event takes further rows until it has this size.
const ROWS_EVENT_BYTES: usize = 64 << 10;
/// Marks updates of a table without a key. Their data begins with the length of the old row.
const KEYLESS: u8 = 2;
const HEADINGS_KEPT: usize = 12;

/// One for each session.
#[derive(Default)]
pub struct Recorder {
    /// The latest headings, with the table and the kind of change.
    headings: Vec<(Arc<Table>, u8, RowSettings, Bytes)>,
}

/// The settings of a session that a replica needs to apply its rows, and who is to read them.
#[derive(Clone, PartialEq, Eq)]
pub struct RowSettings {
    /// `foreign_key_checks`.
    pub foreign_key_checks: bool,
    /// `time_zone` and `sql_mode`, if the table's stored generated columns depend on them. A MySQL
    /// replica computes those again, whatever values the event has.
    pub generated_under: Option<(String, SqlMode)>,
    /// Who reads the rows.
    pub audience: Audience,
    /// The changefeeds of this version must be able to read the table map.
    pub cluster_version: ClusterVersion,
}

/// Who reads a change of a row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// Replicas and changefeeds.
    All,
    /// Replicas skip it, because they make it themselves, as they do the cascade of a foreign key.
    Changefeeds,
}

/// What a definition does to the rows under a name. Only changefeeds read it.
#[derive(Serialize, Deserialize)]
pub enum Notice {
    /// The rows are gone.
    Emptied(TableName),
    /// There are new or changed rows that the binlog lacks.
    Unrecorded(TableName),
}

/// Where a replicated transaction came from. The applier may join several into one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    /// 0 for a transaction of this cluster.
    pub server_id: u32,
    /// The UUID and the first and last number of its GTIDs there.
    pub gtids: Option<(Uuid, u64, u64)>,
}

impl Recorder {
    /// Records an insert, an update or a delete.
    pub fn row_changed(
        &mut self,
        txn: &Transaction,
        table: &Arc<Table>,
        (before, after): (Option<&[Value]>, Option<&[Value]>),
        settings: RowSettings,
    ) -> Result<()> {
        let kind = match (before, after) {
            (None, _) => event::WRITE_ROWS,
            (_, None) => event::DELETE_ROWS,
            _ => event::UPDATE_ROWS,
        };
        let mut images = Writer::new();
        before.map(|row| table::write_image(table, row, &mut images)).transpose()?;
        let (heading, old_bytes) = (self.heading(table, kind, settings), images.len() as u32);
        after.map(|row| table::write_image(table, row, &mut images)).transpose()?;
        let mut data = images.finish();
        if heading[1] == KEYLESS {
            data = [&old_bytes.to_le_bytes()[..], &data[..]].concat().into();
        }
        append(txn, heading, data)
    }

    /// Records a statement that changes a definition. If the transaction has rows for replicas
    /// too, it must be a `CREATE TABLE` that ends with `START TRANSACTION`.
    pub fn definition(txn: &Transaction, query: &Query) -> Result<()> {
        append(txn, DEFINITION, query.to_event().encode())
    }

    /// Records a statement that changes rows. Those must have been recorded for changefeeds only.
    pub fn statement(txn: &Transaction, query: &Query) -> Result<()> {
        append(txn, STATEMENT, query.to_event().encode())
    }

    /// Records a statement that changes nothing, and fails on a MySQL server whose rows differ.
    /// Only such servers [get it as a statement](super::DumpSettings::runs_assertions).
    pub fn assertion(
        txn: &Transaction,
        database: &str,
        text: String,
        (zone, mode): (String, SqlMode),
    ) -> Result<()> {
        let (text, database, time_zone) = (text.into(), Some(database.into()), Some(zone));
        let query = Query { text, database, time_zone, mode, ..Query::control("") };
        append(txn, WRAPPED, query.to_event().wrap().encode())
    }

    /// Records an effect of the transaction's definition.
    pub fn notice(txn: &Transaction, notice: &Notice) -> Result<()> {
        let event = Event::new(event::WRAPPER, |out| out.raw(&crate::encode(notice)));
        append(txn, WRAPPED, event.wrap().encode())
    }

    /// Notes that whatever the transaction records was replicated from elsewhere.
    pub fn origin(txn: &Transaction, origin: &[u8]) -> Result<()> {
        append(txn, ORIGIN, Bytes::copy_from_slice(origin))
    }

    fn heading(&mut self, table: &Arc<Table>, kind: u8, settings: RowSettings) -> Bytes {
        let mut known = self.headings.iter();
        if let Some(found) =
            known.find(|it| Arc::ptr_eq(&it.0, table) && (it.1, &it.2) == (kind, &settings))
        {
            return found.3.clone();
        }
        let mut out = Writer::new();
        out.u8(kind);
        let is_wrapped = settings.audience == Audience::Changefeeds;
        let is_keyless = kind == event::UPDATE_ROWS && table::row_key(table).is_none();
        out.u8(if is_keyless && !is_wrapped { KEYLESS } else { is_wrapped.into() });
        // Only a statement can carry settings, and this one has no other effect.
        let carrier = settings.generated_under.clone().map(|(zone, mode)| {
            let query = Query::control("SAVEPOINT `time_zone`");
            Query { time_zone: Some(zone), mode, ..query }.to_event().encode()
        });
        let map = table::table_map(table, Form::readable_in(settings.cluster_version));
        let map = if is_wrapped { map.wrap() } else { map };
        out.bytes(&[carrier.unwrap_or_default(), map.encode()].concat());
        out.raw(table::begin_rows(table, kind, settings.foreign_key_checks).buffer());
        let heading = out.finish();
        self.headings.truncate(HEADINGS_KEPT - 1);
        self.headings.insert(0, (Arc::clone(table), kind, settings, heading.clone()));
        heading
    }
}

impl Origin {
    /// Notes the origin of whatever the transaction records.
    pub fn record(self, txn: &Transaction) -> Result<()> {
        append(txn, ORIGIN, self.to_event().encode())
    }

    pub fn from_event(event: &Event) -> Decoded<Origin> {
        let mut input = event.reader();
        if (event.kind, input.u8()?) != (event::GTID, crate::FORMAT) {
            return Err(DecodeError::Invalid("format of a feed entry"));
        }
        let gtids = input.option(|input| Ok((Uuid::read(input)?, input.u64()?, input.u64()?)))?;
        Ok(Origin { server_id: event.server_id, gtids })
    }

    pub fn to_event(self) -> Event {
        let event = Event::new(event::GTID, |out| {
            out.u8(crate::FORMAT);
            out.option(self.gtids, |out, (uuid, first, last)| {
                out.raw(&uuid.0);
                out.u64(first);
                out.u64(last);
            });
            out.buffer().resize(Event::gtid((Uuid::default(), 1), 1, 0, 0).body.len(), 0);
        });
        Event { server_id: self.server_id, ..event }
    }
}

/// The tables that a statement of this cluster's binlog names as those of a cascade.
pub(crate) fn cascaded_tables(query: &Query) -> Option<Vec<TableName>> {
    let json = query.text.strip_prefix(CASCADE_NOTE.as_bytes())?.strip_suffix(b" */")?;
    serde_json::from_slice(json).ok()
}

fn append(txn: &Transaction, heading: Bytes, data: Bytes) -> Result<()> {
    txn.encode_events_with(assemble);
    let savepoint = txn.savepoint();
    let appended = txn.append_event(heading).and_then(|()| txn.append_event(data));
    appended.inspect_err(|_| txn.rollback_to(savepoint)).map_err(store_error)
}

/// The old row of a [`KEYLESS`] update or else nothing, and the remaining images.
fn split_old_row<'a>(heading: &[u8], data: &'a [u8]) -> (&'a [u8], &'a [u8]) {
    match data.split_first_chunk().filter(|_| heading[1] == KEYLESS) {
        Some((length, images)) => images.split_at(u32::from_le_bytes(*length) as usize),
        None => (&[], data),
    }
}

/// The headings of a transaction's changes, each with its data.
#[derive(Clone)]
struct Changes(Events);

impl Iterator for Changes {
    type Item = sql_store::Result<(Bytes, Bytes)>;

    fn next(&mut self) -> Option<Self::Item> {
        let (heading, data) = (self.0.next()?, self.0.next()?);
        Some(heading.and_then(|heading| Ok((heading, data?))))
    }
}

/// The events before and after those of the changes.
fn frame(changes: Changes) -> sql_store::Result<(Vec<Bytes>, Option<Bytes>)> {
    let (mut origin, mut definition, mut has_rows, mut is_empty) = (None, None, false, true);
    for change in changes {
        let (heading, data) = change?;
        is_empty &= heading == ORIGIN;
        if heading == ORIGIN {
            origin = Some(data);
        } else if heading == DEFINITION {
            definition = Some(data);
        } else {
            has_rows |= heading == STATEMENT || heading != WRAPPED && heading[1] != 1;
        }
    }
    let origin =
        (!is_empty).then(|| origin.unwrap_or_else(|| Origin::default().to_event().encode()));
    let mut before = Vec::from_iter(origin);
    // A definition without rows ends its transaction.
    if !has_rows {
        return Ok((before, definition));
    }
    before.push(Query::control("BEGIN").to_event().encode());
    before.extend(definition);
    Ok((before, Some(Event::xid(0).encode())))
}

/// The table map of some rows, and an event with them and with those that may join them.
fn join_rows(heading: &Bytes, data: Bytes, later: &mut Peekable<Changes>) -> [Bytes; 2] {
    let (mut input, is_wrapped) = (Reader::new(heading.slice(2..)), heading[1] == 1);
    let map = input.bytes().expect("a heading has a table map");
    let rows = Event::new(heading[0], |out| {
        out.raw(&input.rest());
        // MySQL finds an event's rows in one scan if their table has no key. It would miss the
        // update of a row that an earlier update in the event has produced.
        let (mut produced, mut current) = (BTreeSet::new(), Some(data));
        while let Some(data) = current {
            let (old, rest) = split_old_row(heading, &data);
            out.raw(old);
            out.raw(rest);
            produced.extend((!old.is_empty()).then(|| data.slice_ref(rest)));
            let joins = |(next, data): &(Bytes, Bytes)| {
                next == heading
                    && out.len() < ROWS_EVENT_BYTES
                    && !produced.contains(split_old_row(next, data).0)
            };
            let next = later.next_if(|change| change.as_ref().is_ok_and(joins));
            current = next.and_then(|change| Some(change.ok()?.1));
        }
    });
    [map, if is_wrapped { rows.wrap() } else { rows }.encode()]
}

fn assemble(pieces: Events) -> EncodedEvents {
    let (before, after) = match frame(Changes(pieces.clone())) {
        Ok(frame) => frame,
        Err(error) => return Box::new([Err(error)].into_iter()),
    };
    let (mut changes, mut rows) = (Changes(pieces).peekable(), None);
    let between = std::iter::from_fn(move || {
        while rows.is_none() {
            match changes.next()? {
                Err(error) => return Some(Err(error)),
                Ok((heading, _)) if heading == ORIGIN || heading == DEFINITION => {}
                Ok((heading, data)) if heading == WRAPPED || heading == STATEMENT => {
                    return Some(Ok(data));
                }
                Ok((heading, data)) => {
                    let [map, event] = join_rows(&heading, data, &mut changes);
                    rows = Some(event);
                    return Some(Ok(map));
                }
            }
        }
        rows.take().map(Ok)
    });
    Box::new(before.into_iter().map(Ok).chain(between).chain(after.map(Ok)))
}
