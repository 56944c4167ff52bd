//! `underpin archive restore`: reads a point as if it were a backup.
//!
//! A key in the cluster says how far the restore has come, so it can be continued from any machine.

use super::catalog::{Name, Stream};
use super::frames::is_damage;
use super::layers::Merge;
use super::packs::Frames;
use super::store::{Archive, State};
use super::{LATEST, Restore, show_time};
use crate::backup::file::{Part, SLICE, TOMBSTONE, UNREADABLE, USERS};
use crate::backup::keys::{Block, Saved};
use crate::backup::rows::SystemBuckets;
use crate::backup::target::{Contents, Item, Mode, Source, Stage, Target, compare};
use crate::backup::{Hooks, StartNode, buckets};
use base::Bytes;
use client::{Client, Command, Options};
use cmdline::Done;
use kit::backup::Rows;
use kit::cli::report::{Exit, Failed, put};
use serde_json::{Value, json};
use std::collections::btree_map;
use std::sync::Arc;
use std::time::{Duration, Instant};

const JOURNAL: &str = "restore";
/// How often the position is saved.
const SAVE_AFTER: Duration = Duration::from_secs(1);

/// How many streams are stored, and how many parts of the next one.
type Position = (u64, u64);
const FINISHING: Position = (u64::MAX, 0);

/// The parts of a point.
pub struct PointSource<'a> {
    archive: &'a Archive,
    state: &'a State,
    hooks: &'a Hooks,
    /// The head and the buckets.
    first: std::vec::IntoIter<Part>,
    streams: btree_map::Iter<'a, Name, Arc<Stream>>,
    current: Option<(&'a Name, &'a Stream, Reading<'a>)>,
    /// The size of the streams before the current one.
    bytes: u64,
    /// That after the last part, and the last one at which a restore can continue.
    position: Position,
    resumable: Position,
    /// Where an interrupted restore has stopped.
    stopped_at: Position,
    journal: Option<Journal>,
    left_out: Vec<Bytes>,
}

#[expect(clippy::large_enum_variant, reason = "there is one at a time")]
enum Reading<'a> {
    Keys(u32, Merge<'a>),
    Frames(Frames<'a>),
}

/// The key that says how far a restore has come.
struct Journal {
    options: Options,
    client: Option<(Client, Instant)>,
}

/// Restores a point, or one thing of it.
pub fn restore(args: &Restore, hooks: &Hooks, start_node: StartNode) -> Done {
    let (archive, options) = (Archive::new(&args.location)?, args.connect.options()?);
    let (state, stopped_at) = match args.only.is_given() {
        true => (archive.find(args.time)?, None),
        false => choose(&archive, args.time, &options)?,
    };
    let verb = if stopped_at.is_some() { "continuing with" } else { "using" };
    put(&format!("{verb} point {} of {}", state.point.number, show_time(state.point.ended_ms)))?;
    let size = Some(state.catalog.values().map(|stream| stream.bytes()).sum());
    let mut source = PointSource::new(&archive, &state, hooks);
    if args.only.is_given() {
        args.only.restore(&mut source, size, (&args.connect, hooks), start_node)?;
        return Saved { left_out: source.left_out }.whole();
    }
    let mode = match stopped_at {
        None => Mode::Empty,
        Some(FINISHING) => Mode::Resume(Stage::Finishing),
        Some(_) => Mode::Resume(Stage::Stored),
    };
    let rest = (args.connect.tree(&options)?, !args.connect.without_users);
    let with_own_help = |failed: Failed| match failed.exit {
        Exit::Conflict if mentions_merge(&failed) => Failed { lines: Vec::new(), ..failed }
            .help("restore into a new cluster, or bring one thing back with --only"),
        _ => failed,
    };
    let (target, mut comparison) =
        Target::open(options.clone(), hooks, rest, mode).map_err(with_own_help)?;
    if comparison.is_needed() {
        compare(&mut comparison, &mut PointSource::new(&archive, &state, hooks))
            .map_err(with_own_help)?;
    }
    let mut buckets = state.point.buckets.clone();
    buckets.retain(|bucket| !hooks.leaves_out(&bucket.name));
    let has_users = state.catalog.keys().any(|name| matches!(name, Name::Part { kind: USERS, .. }));
    source.stopped_at = stopped_at.unwrap_or_default();
    source.journal = Some(Journal { options, client: None });
    let contents = Contents { buckets, has_users, size };
    target.load(&mut source, &contents, comparison.finish()).map_err(with_own_help)?;
    Saved { left_out: source.left_out }.whole()
}

/// Whether the advice is about a flag that only the restore of a file has.
fn mentions_merge(failed: &Failed) -> bool {
    failed.lines.iter().any(|(_, text)| text.contains("--merge"))
}

/// The point to restore, with the position of an interrupted restore in this cluster.
fn choose(
    archive: &Archive,
    time_ms: u64,
    options: &Options,
) -> Result<(State, Option<Position>), Failed> {
    let get =
        |mut client: Client| client.call(&Command::read(["GET", JOURNAL])).map_err(Failed::call);
    let journal = SystemBuckets::list(options)?.open(buckets::OWN).map(get).transpose()?;
    let journal = journal.and_then(|it| serde_json::from_slice::<Value>(it.bytes()?).ok());
    let Some(journal) = journal else { return Ok((archive.find(time_ms)?, None)) };
    let number = |name: &str| journal[name].as_u64().unwrap_or(0);
    // `latest` may mean a later point by now.
    let state = match archive.find(if time_ms == LATEST { number("time_ms") } else { time_ms }) {
        Err(failed) if !is_damage(&failed) || time_ms != LATEST => return Err(failed),
        found => found.ok().filter(|state| journal["point"] == format!("{:032x}", state.point.id)),
    };
    let state = state.ok_or_else(|| {
        let time = show_time(number("time_ms"));
        Failed::new(Exit::Conflict, "the cluster has the unfinished restore of another point")
            .help(format!("continue it with its archive and --time {time}, or use a new cluster"))
    })?;
    // Another version may cut the keys into other parts.
    let parts = if journal["version"] == env!("CARGO_PKG_VERSION") { number("parts") } else { 0 };
    Ok((state, Some((number("streams"), parts))))
}

impl<'a> PointSource<'a> {
    pub fn new(archive: &'a Archive, state: &'a State, hooks: &'a Hooks) -> PointSource<'a> {
        let point = &state.point;
        let (cluster, version) = (point.cluster.clone(), point.version.clone());
        let mut first = vec![Part::Head { cluster, version, unix_ms: point.ended_ms }];
        first.extend(point.buckets.iter().cloned().map(Part::Bucket));
        PointSource {
            archive,
            state,
            hooks,
            first: first.into_iter(),
            streams: state.catalog.iter(),
            current: None,
            bytes: 0,
            position: (0, 0),
            resumable: (0, 0),
            stopped_at: (0, 0),
            journal: None,
            left_out: Vec::new(),
        }
    }

    /// Begins to read a stream, unless it is not needed.
    fn open(
        &self,
        name: &Name,
        stream: &Stream,
        is_wanted: &dyn Fn(Item) -> bool,
    ) -> Option<Reading<'a>> {
        let is_stored = self.position.0 < self.stopped_at.0;
        let frames = || Reading::Frames(Frames::new(self.archive, stream.extents().copied()));
        match *name {
            Name::Keys { database, .. } => {
                let bucket = self.state.point.buckets.iter().find(|it| it.number == database);
                let is_index = bucket.is_some_and(|it| {
                    matches!(self.hooks.rows(&it.name), Some(Rows::Index { .. }))
                });
                // A restore holds some rows of services back until its end, so it needs them again.
                let is_needed = !is_stored || bucket.is_some_and(|bucket| bucket.is_system());
                (is_needed && !is_index && is_wanted(Item::Keys(database))).then(|| {
                    Reading::Keys(database, Merge::new(self.archive, database, &stream.segments))
                })
            }
            Name::Leaderless { database, .. } => {
                (!is_stored && is_wanted(Item::Keys(database))).then(frames)
            }
            Name::Series { kind, ref name } => {
                (!is_stored && is_wanted(Item::Series(kind, name))).then(frames)
            }
            Name::Part { .. } => is_wanted(Item::Rest).then(frames),
        }
    }

    /// The next part of the current stream.
    fn read(&mut self) -> Result<Option<Part>, Failed> {
        let Some((name, stream, reading)) = &mut self.current else { return Ok(None) };
        let frames = match reading {
            Reading::Frames(frames) => frames,
            Reading::Keys(database, merge) => {
                let (mut block, database) = (Block::default(), *database);
                while let Some(key) = merge.next()? {
                    if key.kind == UNREADABLE {
                        self.left_out.push(key.key);
                    } else if key.kind != TOMBSTONE
                        && let Some(keys) = block.push(key)
                    {
                        return Ok(Some(Part::Keys { database, keys }));
                    }
                }
                return Ok(block.take().map(|keys| Part::Keys { database, keys }));
            }
        };
        let Some(body) = frames.next()? else { return Ok(None) };
        let part = match **name {
            Name::Series { kind, .. } => {
                let backup =
                    self.hooks.backup(kind).ok_or_else(|| frames.damaged("unknown blocks"))?;
                (backup.amend_block)(&stream.note, body)
                    .map(|content| Part::Service { kind, content })
            }
            _ => Part::decode(body),
        };
        part.map(Some).map_err(|why| frames.damaged(why))
    }
}

impl Source for PointSource<'_> {
    fn next(&mut self, is_wanted: &dyn Fn(Item) -> bool) -> Result<Option<Part>, Failed> {
        if let Some(part) = self.first.next() {
            return Ok(Some(part));
        }
        loop {
            let help = "`underpin archive verify` shows which points are whole";
            if let Some(part) =
                self.read().map_err(|it| if is_damage(&it) { it.help(help) } else { it })?
            {
                self.position.1 += 1;
                // A series, and a collection in slices, can only be stored from their beginning.
                match &part {
                    Part::Keys { keys, .. } if keys.last().is_some_and(|key| key.kind != SLICE) => {
                        self.resumable = self.position;
                    }
                    _ => self.resumable = self.resumable.max((self.position.0, 0)),
                }
                return Ok(Some(part));
            }
            self.bytes += self.current.take().map_or(0, |(_, stream, _)| stream.bytes());
            let Some((name, stream)) = self.streams.next() else { return Ok(None) };
            self.position = (self.position.0 + 1, 0);
            match self.open(name, stream, is_wanted) {
                Some(reading) => self.current = Some((name, stream, reading)),
                None => self.bytes += stream.bytes(),
            }
        }
    }

    fn bytes(&self) -> u64 {
        match &self.current {
            Some((_, _, Reading::Keys(_, merge))) => self.bytes + merge.bytes,
            _ => self.bytes,
        }
    }

    fn is_repeated(&self) -> bool {
        self.position <= self.stopped_at
    }

    fn reach(&mut self, stage: Stage) -> Done {
        let Some(Journal { options, client }) = &mut self.journal else { return Ok(()) };
        let (client, saved_at) = match client {
            Some((_, at)) if stage == Stage::Stored && at.elapsed() < SAVE_AFTER => return Ok(()),
            Some(open) => open,
            None => client.insert((buckets::open_own(options)?, Instant::now())),
        };
        let position = if stage == Stage::Stored { self.resumable } else { FINISHING };
        let ((streams, parts), point) = (position.max(self.stopped_at), &self.state.point);
        let journal = json!({
            "point": format!("{:032x}", point.id), "time_ms": point.ended_ms,
            "version": env!("CARGO_PKG_VERSION"), "streams": streams, "parts": parts,
        });
        let command = match stage {
            Stage::Finished => Command::repeatable(["DEL", JOURNAL]),
            _ => Command::repeatable(["SET", JOURNAL, &journal.to_string()]),
        };
        *saved_at = Instant::now();
        client.call(&command).map(drop).map_err(Failed::call)
    }
}
