//! `topic://NAME?partition=P&from=OFFSET&to=OFFSET&keys`: the committed records that a topic holds
//! when the job is submitted.

use super::{Export, interrupted, pair_line};
use crate::client::{Client, persist};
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
}

impl FromStr for Selection {
    type Err = String;

    fn from_str(text: &str) -> Result<Selection, String> {
        let (name, query) = text.split_once('?').unwrap_or((text, ""));
        let (name, offsets) = (name.to_owned(), 0..u64::MAX);
        let mut selection = Selection { name, partition: None, offsets, keys: false };
        for option in query.split('&').filter(|option| !option.is_empty()) {
            match option.split_once('=').map(|(name, value)| (name, value.parse())) {
                Some(("partition", Ok(number))) => selection.partition = Some(number),
                Some(("from", Ok(offset))) => selection.offsets.start = offset,
                Some(("to", Ok(offset))) => selection.offsets.end = offset,
                None if option == "keys" => selection.keys = true,
                _ => {
                    return Err(format!(
                        "got `{option}`, expected partition=N, from=N, to=N or keys"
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
        let mut take =
            |key: Option<&[u8]>, value: &[u8]| emit(&pair_line(key, value, escapes, control));
        ranges
            .into_iter()
            .try_for_each(|(index, it)| selection.export(&client, index, it, &mut take))
    }))
}

impl Selection {
    fn export(
        &self,
        client: &Client,
        partition: u64,
        mut offsets: Range<u64>,
        take: &mut impl FnMut(Option<&[u8]>, &[u8]) -> io::Result<()>,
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
                let key = self.keys.then(|| bytes(&record["key"]));
                take(key.as_deref(), &bytes(&record["value"]))?;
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
fn bytes(data: &Value) -> Vec<u8> {
    let binary = || base::base64::decode(data["base64"].as_str()?);
    data.as_str().map(Vec::from).or_else(binary).unwrap_or_default()
}
