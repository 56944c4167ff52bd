//! Keeps a standby's logs equal to the series of an archive.

use super::export::Note;
use super::{Import, Page, malformed, send};
use base::Bytes;
use kit::backup::{Follower, Restorer};
use kit::cli::Session;
use kit::cli::report::Failed;
use serde_json::json;

const PATH: &str = "/v1/topic-copies";

#[derive(Debug)]
pub struct Logs;

impl Follower for Logs {
    fn store(&self, session: &dyn Session, block: Bytes) -> Result<(), Failed> {
        let page = Page::decode(block.clone()).map_err(malformed)?;
        if page.round.is_some() || page.deleted.is_some() {
            return Import::default().store(session, block);
        }
        let target = format!("{PATH}/{}", page.partition);
        send(session, "POST", &target, Some(&page.to_json())).map(drop)
    }

    fn start(&self, note: &[u8]) -> u64 {
        Note::decode(note).map_or(0, |note| note.start)
    }

    fn note(&self, session: &dyn Session, series: &[u8], note: &[u8]) -> Result<(), Failed> {
        let Note { start, settled, .. } = Note::decode(note).map_err(malformed)?;
        let partition = series.last_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes));
        let body = json!({"id": id_of(series), "start": start.min(settled), "next": settled, "batches": []});
        send(session, "POST", &format!("{PATH}/{partition}"), Some(&body)).map(drop)
    }

    /// The logs of a topic are deleted together.
    fn unit<'a>(&self, series: &'a [u8]) -> &'a [u8] {
        series.get(..size_of::<u128>()).unwrap_or(series)
    }

    fn remove(&self, session: &dyn Session, units: Option<&[Bytes]>) -> Result<(), Failed> {
        let ids = units.map(|units| Vec::from_iter(units.iter().map(|unit| id_of(unit))));
        send(session, "DELETE", PATH, Some(&json!({"ids": ids}))).map(drop)
    }
}

fn id_of(series: &[u8]) -> String {
    format!("{:032x}", series.first_chunk().map_or(0, |id| u128::from_be_bytes(*id)))
}
