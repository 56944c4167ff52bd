//! `topic://NAME?partition=P&from=OFFSET&to=OFFSET&keys&nulls=mark`: the committed records that a
//! topic holds when the job is submitted.

use super::{Export, interrupted, pair_line, push_field};
use crate::client::{Client, persist};
use crate::warnings::NULL_FIELDS;
use kit::cli::escape;
use kit::cli::report::{Exit, Failed};
use serde_json::Value;
use std::io;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

#[derive(Clone, Debug)]
pub struct Selection {
    name: String,
    partition: Option<u64>,
    offsets: Range<u64>,
    keys: bool,
    nulls: Option<Nulls>,
}

/// How a null key or value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Nulls {
    Empty,
    /// As `\N`. Backslashes are doubled then, as for a table.
    Mark,
}

/// Notices when keys or values that differ would give the same line.
#[derive(Default)]
struct Column {
    has_null: bool,
    has_empty: bool,
}

impl FromStr for Selection {
    type Err = String;

    fn from_str(text: &str) -> Result<Selection, String> {
        let (name, query) = text.split_once('?').unwrap_or((text, ""));
        let (name, offsets) = (name.to_owned(), 0..u64::MAX);
        let mut selection = Selection { name, partition: None, offsets, keys: false, nulls: None };
        for option in query.split('&').filter(|option| !option.is_empty()) {
            match option.split_once('=').map(|(name, value)| (name, value.parse())) {
                Some(("partition", Ok(number))) => selection.partition = Some(number),
                Some(("from", Ok(offset))) => selection.offsets.start = offset,
                Some(("to", Ok(offset))) => selection.offsets.end = offset,
                None if option == "keys" => selection.keys = true,
                _ if option == "nulls=empty" => selection.nulls = Some(Nulls::Empty),
                _ if option == "nulls=mark" => selection.nulls = Some(Nulls::Mark),
                _ => {
                    return Err(format!(
                        "got `{option}`, expected partition=N, from=N, to=N, keys, nulls=mark or \
                         nulls=empty"
                    ));
                }
            }
        }
        if selection.name.is_empty() { Err("expected topic://NAME".into()) } else { Ok(selection) }
    }
}

pub fn open(client: &Client, selection: &Selection, escapes: bool) -> Result<Export, Failed> {
    let topic = get(client, &format!("/v1/topics/{}", escape(&selection.name)))?;
    let wanted = |log: &Value| {
        let partition = log["partition"].as_u64()?;
        let start = log["start"].as_u64()?.max(selection.offsets.start);
        let offsets = start..log["stable"].as_u64()?.min(selection.offsets.end);
        selection.partition.is_none_or(|it| it == partition).then_some((partition, offsets))
    };
    let ranges: Vec<_> =
        topic["logs"].as_array().into_iter().flatten().filter_map(wanted).collect();
    if ranges.iter().all(|(_, offsets)| offsets.is_empty()) {
        let what = format!("the input topic://{} matches no record", selection.name);
        return Err(Failed::new(Exit::No, what));
    }
    let (client, selection) = (client.clone(), selection.clone());
    Ok(Box::new(move |emit, control| {
        let mut columns: [Column; 2] = Default::default();
        let mut take = |record: &Value| {
            let fields = ["key", "value"].map(|name| (name, bytes(&record[name])));
            let fields = &fields[usize::from(!selection.keys)..];
            if selection.nulls == Some(Nulls::Mark) {
                return emit(&marked_line(fields));
            }
            for ((name, field), column) in fields.iter().zip(&mut columns) {
                if selection.nulls.is_none() {
                    column.check(&selection.name, name, field.as_deref())?;
                    if field.is_none() {
                        control.count(NULL_FIELDS, 1);
                    }
                }
            }
            let mut fields = fields.iter().map(|(_, field)| field.as_deref().unwrap_or_default());
            let value = fields.next_back().unwrap_or_default();
            emit(&pair_line(fields.next(), value, escapes, control))
        };
        ranges
            .into_iter()
            .try_for_each(|(index, it)| selection.export(&client, index, it, &mut take))
    }))
}

impl Column {
    fn check(&mut self, topic: &str, name: &str, field: Option<&[u8]>) -> io::Result<()> {
        self.has_null |= field.is_none();
        self.has_empty |= field.is_some_and(<[u8]>::is_empty);
        if !(self.has_null && self.has_empty) {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "topic://{topic} has both null and empty {name}s, which would be read alike; add the \
             option nulls=mark to its URL to read null as \\N, or nulls=empty to accept that"
        )))
    }
}

/// The value, or the key, a tab and the value.
fn marked_line(fields: &[(&str, Option<Vec<u8>>)]) -> Vec<u8> {
    let mut line = Vec::new();
    for (name, field) in fields {
        let is_key = *name == "key";
        match field {
            Some(field) => push_field(&mut line, field, &b"\t\n\\"[usize::from(!is_key)..]),
            None => line.extend(b"\\N"),
        }
        line.extend(is_key.then_some(b'\t'));
    }
    line
}

impl Selection {
    fn export(
        &self,
        client: &Client,
        partition: u64,
        mut offsets: Range<u64>,
        take: &mut impl FnMut(&Value) -> io::Result<()>,
    ) -> io::Result<()> {
        let path = format!("/v1/topics/{}/partitions/{partition}/records", escape(&self.name));
        while !offsets.is_empty() {
            let target = format!("{path}?offset={}&limit=10000&wait_ms=1000", offsets.start);
            let page = persist(|| get(client, &target)).map_err(interrupted)?;
            let first = page["records"][0]["offset"].as_u64().or(page["next"].as_u64());
            if first > Some(offsets.start) {
                self.check_retained(client, partition, offsets.start)?;
            }
            let inside =
                |it: &&Value| it["offset"].as_u64().is_some_and(|at| offsets.contains(&at));
            for record in page["records"].as_array().into_iter().flatten().filter(inside) {
                take(record)?;
            }
            let next = page["next"].as_u64().filter(|next| *next > offsets.start);
            let stuck = || io::Error::other(format!("{target} returned no further offset"));
            offsets.start = next.ok_or_else(stuck)?;
        }
        Ok(())
    }

    /// A read skips what compaction and transactions leave out, but also what has been deleted.
    fn check_retained(&self, client: &Client, partition: u64, offset: u64) -> io::Result<()> {
        let target = format!("/v1/topics/{}", escape(&self.name));
        let topic = persist(|| get(client, &target)).map_err(interrupted)?;
        let log =
            topic["logs"].as_array().into_iter().flatten().find(|it| it["partition"] == partition);
        match log.and_then(|log| log["start"].as_u64()) {
            Some(start) if start > offset => Err(io::Error::other(format!(
                "partition {partition} of {} lost its offsets {offset} to {} before they were \
                 read; raise its retention, or begin later with ?from=OFFSET",
                self.name,
                start - 1
            ))),
            _ => Ok(()),
        }
    }
}

fn get(client: &Client, target: &str) -> Result<Value, Failed> {
    client.session.json("GET", target, None, Duration::from_secs(30))?.json()
}

/// A text, `{"base64": …}` or null.
fn bytes(data: &Value) -> Option<Vec<u8>> {
    let binary = || base::base64::decode(data["base64"].as_str()?);
    data.as_str().map(Vec::from).or_else(binary)
}
