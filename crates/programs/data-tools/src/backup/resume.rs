//! Pauses the work of a backup that [acts on other systems](kit::paused), and `underpin resume`.

use super::file::Key;
use super::rows::SystemBuckets;
use super::{Hooks, buckets};
use base::Bytes;
use client::{Client, Command, Options, Value};
use cmdline::Done;
use cmdline::connect::Connect;
use kit::cli::report::{Exit, Failed, put};
use kit::paused::{BUCKET, PREFIX, RESUME, name_in};

/// How many marks one request has.
const BATCH: usize = 500;

/// Let a restored cluster act on other systems again
///
/// A restore pauses replication from an SQL source, the calls of unfinished global transactions and
/// the check-back of half messages, because the original cluster may still be doing the same. Run
/// this command once the restored cluster has taken the original's place. It needs an administrator.
#[derive(Debug, clap::Args)]
pub struct Resume {
    #[command(flatten)]
    connect: Connect,
}

/// Deletes all marks.
pub fn resume(args: &Resume) -> Done {
    let options = args.connect.options(0)?;
    if buckets::system(&mut Client::new(options.clone()))?.is_none() {
        return Err(Failed::new(Exit::Denied, "only an administrator may resume a cluster")
            .help("use a user with `+@all ~*`"));
    }
    let Some(mut marks) = Marks::read(&options)? else { return put("nothing is paused") };
    let kinds = marks.kinds()?;
    for some in marks.keys.chunks(BATCH) {
        let delete = some.iter().fold(Command::repeatable(["DEL"]), |all, key| all.word(key));
        marks.client.call(&delete).map_err(Failed::call)?;
    }
    kinds.iter().try_for_each(|what| put(&format!("resumed {what}")))
}

/// Marks the work that some rows of a bucket set off. The rows must be stored afterwards.
pub(crate) fn pause(options: &Options, hooks: &Hooks, bucket: &str, rows: &[Key]) -> Done {
    let mut sets = Vec::new();
    for work in hooks.paused_in(bucket) {
        let pieces = rows.iter().filter_map(|row| (work.piece)(&row.key, &row.value));
        let set = |piece| Command::repeatable(["SET"]).word(work.mark(piece)).word(work.what);
        sets.extend(pieces.map(set));
    }
    if sets.is_empty() {
        return Ok(());
    }
    let bucket = buckets::of_service(BUCKET.name());
    buckets::make(&mut Client::new(options.clone()), &bucket)?;
    let mut client = Client::new(buckets::selected(options, &bucket));
    for some in sets.chunks(BATCH) {
        client.pipeline(some).into_iter().try_for_each(|it| it.map(drop)).map_err(Failed::call)?;
    }
    Ok(())
}

/// The lines that tell the user what is paused, given the flags that reach the cluster.
pub(crate) fn advice(options: &Options, flags: &str) -> Result<Vec<String>, Failed> {
    let mut lines = Vec::from_iter(paused(options)?.iter().map(|what| format!("paused: {what}")));
    if !lines.is_empty() {
        lines.push(format!("once the original cluster is out of use, run: {RESUME}{flags}"));
    }
    Ok(lines)
}

/// Says what is paused, with one text for each kind of work.
fn paused(options: &Options) -> Result<Vec<String>, Failed> {
    Marks::read(options)?.map_or(Ok(Vec::new()), |mut marks| marks.kinds())
}

/// The marks of a cluster that has some.
struct Marks {
    client: Client,
    /// In order.
    keys: Vec<Bytes>,
}

impl Marks {
    fn read(options: &Options) -> Result<Option<Marks>, Failed> {
        let Some(mut client) = SystemBuckets::list(options)?.open(BUCKET.name()) else {
            return Ok(None);
        };
        let found = client.call(&Command::read(["KEYS", &format!("{PREFIX}*")]));
        let found = found.map_err(Failed::call)?;
        let keys = found.items().unwrap_or_default().iter().filter_map(Value::bytes);
        let mut keys = Vec::from_iter(keys.map(Bytes::copy_from_slice));
        keys.sort();
        Ok((!keys.is_empty()).then_some(Marks { client, keys }))
    }

    fn kinds(&mut self) -> Result<Vec<String>, Failed> {
        let mut kinds = Vec::new();
        for same in self.keys.chunk_by(|a, b| name_in(a) == name_in(b)) {
            let what = self.client.call(&Command::read(["GET"]).word(&same[0]));
            kinds.extend(what.map_err(Failed::call)?.text().map(str::to_owned));
        }
        Ok(kinds)
    }
}
