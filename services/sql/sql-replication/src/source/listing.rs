//! The events of one file of the binlog, as SHOW BINLOG EVENTS lists them.

use super::dump::{COM_BINLOG_DUMP, Dump, DumpSettings};
use super::files::files;
use crate::binlog::event::{self, Event};
use crate::binlog::table::TableMap;
use crate::binlog::{Decoded, ReadExt, text};
use crate::{Identity, Query, Uuid};
use base::codec::Reader;
use sql_store::Store;
use sql_types::{Error, Result};

/// Reads one file from a position on.
pub struct EventListing {
    /// The name of the file.
    pub file: String,
    dump: Dump,
    has_ended: bool,
}

/// One event.
pub struct ListedEvent {
    /// Where it begins in its file.
    pub start: u64,
    /// Where it ends.
    pub end: u64,
    /// MySQL's name for its type.
    pub kind: &'static str,
    /// The server on which it was first logged.
    pub server_id: u32,
    /// What it says, in short.
    pub info: String,
}

impl EventListing {
    /// Without a name, it reads the oldest file.
    pub async fn begin(
        store: &Store,
        identity: Identity,
        file: Option<&str>,
        offset: u32,
    ) -> Result<EventListing> {
        let names = Vec::from_iter(files(store).await?.into_iter().map(|end| end.file_name()));
        let file = names.into_iter().find(|name| file.is_none_or(|wanted| wanted == name));
        let file = file.ok_or_else(|| failure("Could not find target log"))?;
        // The request has no flags, and the server id 0 of a client that does not wait.
        let request = [&offset.max(4).to_le_bytes()[..], &[0; 6], file.as_bytes()].concat();
        let settings = DumpSettings {
            host: String::new(),
            heartbeat: None,
            checksum: Some("CRC32".into()),
            runs_assertions: true,
            executed: crate::GtidSet::default(),
        };
        let dump = Dump::begin(store, identity, (COM_BINLOG_DUMP, request.into()), settings).await;
        Ok(EventListing { file, dump: dump.map_err(of_dump)?, has_ended: false })
    }

    /// The next events, or `None` at the end of the file.
    pub async fn read(&mut self) -> Result<Option<Vec<ListedEvent>>> {
        if self.has_ended {
            return Ok(None);
        }
        let Some(events) = self.dump.next().await.map_err(of_dump)? else { return Ok(None) };
        let mut listed = Vec::new();
        for bytes in events {
            let event = Event::read(&mut Reader::new(bytes), true).map_err(failure)?;
            if event.kind == event::ROTATE && !event.body.ends_with(self.file.as_bytes()) {
                self.has_ended = true;
                break;
            }
            // An event without a position is not in the file.
            if event.end > 0 {
                let (kind, info) = describe(&event).map_err(failure)?;
                let (end, server_id) = (u64::from(event.end), event.server_id);
                let start = end.saturating_sub(event.size() as u64);
                listed.push(ListedEvent { start, end, kind, server_id, info });
            }
        }
        Ok(Some(listed))
    }
}

fn describe(event: &Event) -> Decoded<(&'static str, String)> {
    let mut input = event.reader();
    let rows = || -> Decoded<String> { Ok(format!("table_id: {}", event.reader().little(6)?)) };
    Ok(match event.kind {
        event::FORMAT_DESCRIPTION => {
            let (format, version) = (input.u16()?, text(&input.raw(50)?));
            let version = version.trim_end_matches('\0');
            ("Format_desc", format!("Server ver: {version}, Binlog ver: {format}"))
        }
        event::GTID => {
            let (_flags, uuid, number) = (input.u8()?, Uuid::read(&mut input)?, input.u64()?);
            ("Gtid", format!("SET @@SESSION.GTID_NEXT= '{uuid}:{number}'"))
        }
        event::QUERY => {
            let (query, _) = Query::from_event(event, false)?;
            let database =
                query.used_database().map(|it| format!("use `{}`; ", it.replace('`', "``")));
            ("Query", database.unwrap_or_default() + &text(&query.text))
        }
        event::TABLE_MAP => {
            let TableMap { id, name, .. } = TableMap::from_event(event)?;
            ("Table_map", format!("table_id: {id} ({}.{})", name.database, name.name))
        }
        event::WRITE_ROWS => ("Write_rows", rows()?),
        event::UPDATE_ROWS => ("Update_rows", rows()?),
        event::DELETE_ROWS => ("Delete_rows", rows()?),
        event::XID => ("Xid", format!("COMMIT /* xid={} */", input.u64()?)),
        _ => ("Ignorable", String::new()),
    })
}

fn of_dump(error: Error) -> Error {
    if error.code == 1236 { failure(error.message) } else { error }
}

fn failure(why: impl std::fmt::Display) -> Error {
    Error::new(1220, format!("Error when executing command SHOW BINLOG EVENTS: {why}"))
}
