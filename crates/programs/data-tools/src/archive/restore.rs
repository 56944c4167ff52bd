//! `underpin archive restore`: reads a point as if it were a backup.
//!
//! A key in the cluster says how far the restore has come, so it can be continued from any machine.

use super::catalog::{Name, Stream};
use super::frames::is_damage;
use super::layers::Merge;
use super::packs::{self, Frames};
use super::store::{Archive, State};
use super::transactions::Replay;
use super::{LATEST, Restore, TransactionLog, show_time};
use crate::backup::file::{Part, SETTINGS, SLICE, TOMBSTONE, UNREADABLE, USERS};
use crate::backup::journal::RestoreJournal;
use crate::backup::keys::{Block, Saved};
use crate::backup::secrets::Secrets;
use crate::backup::target::{Contents, Item, Mode, Origin, Source, Stage, Target, compare};
use crate::backup::{Hooks, StartNode};
use base::Bytes;
use client::Options;
use cmdline::Done;
use cmdline::session::Session;
use kit::backup::Rows;
use kit::cli::report::{Exit, Failed, put};
use kit::extract::TemporaryNode;
use serde_json::{Value, json};
use std::collections::btree_map;
use std::sync::Arc;

const JOURNAL: &str = "restore";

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
    journal: Option<RestoreJournal>,
    left_out: Vec<Bytes>,
}

#[expect(clippy::large_enum_variant, reason = "there is one at a time")]
enum Reading<'a> {
    Keys(u32, Merge<'a>),
    Frames(Frames<'a>),
}

/// Restores a point, or one thing of it.
pub fn restore(args: &Restore, hooks: &Hooks, start_node: StartNode, log: &TransactionLog) -> Done {
    let (archive, options) = (Archive::new(&args.location)?, args.connect.options()?);
    if args.only.is_given() {
        return restore_one(args, (&archive, &options), hooks, start_node, log);
    }
    let (journal, entry) = RestoreJournal::open_whole(&options, JOURNAL, None)?;
    let (state, stopped_at) = choose(&archive, args.time.unwrap_or(LATEST), hooks, entry)?;
    announce(if stopped_at.is_some() { "continuing with" } else { "using" }, &state)?;
    let mode = match stopped_at {
        None => Mode::Empty,
        Some(FINISHING) => Mode::Resume(Stage::Finishing),
        Some(_) => Mode::Resume(Stage::Stored),
    };
    let (point, without_secrets) =
        (|| PointSource::new(&archive, &state, hooks), args.without_secrets);
    if !without_secrets {
        let mut secrets = Secrets::new(hooks, !args.connect.without_users);
        secrets.note_all(&mut point())?;
        secrets.check(&Session::new(options.clone()))?;
    }
    let rest = (args.connect.tree(&options)?, !args.connect.without_users);
    let (mut target, comparison) = Target::open(options, hooks, rest, (mode, Origin::Archive))?;
    let kept = target.prepare(comparison, &mut |it| compare(it, &mut point()))?;
    let mut buckets = state.point.buckets.clone();
    buckets.retain(|bucket| !hooks.leaves_out(&bucket.name));
    let has_users = state.catalog.keys().any(|name| matches!(name, Name::Part { kind: USERS, .. }));
    let mut source = point();
    (source.stopped_at, source.journal) = (stopped_at.unwrap_or_default(), Some(journal));
    let (size, flags, margin) = (size(&state), args.connect.flags(), args.margin.after_loss());
    let contents =
        Contents { buckets, has_users, size, is_temporary: false, without_secrets, flags, margin };
    target.load(&mut source, &contents, kept)?;
    Saved::except(source.left_out).whole()
}

fn restore_one(
    args: &Restore,
    (archive, options): (&Archive, &Options),
    hooks: &Hooks,
    start_node: StartNode,
    log: &TransactionLog,
) -> Done {
    if args.before.is_some() && !args.only.is_of(log.kind) {
        let what = format!("--before needs --only {}:…", log.kind);
        return Err(Failed::new(Exit::Usage, what).help("restore anything else with --time"));
    }
    let (mut attempt, time_ms) = (args.only.attempt(options)?, args.time.unwrap_or(LATEST));
    let (state, replay) = if let Some(number) = args.before {
        // Any point whose log has the transaction leads to the same rows.
        let (base, rest) = Replay::before((archive, log), archive.find(time_ms)?, number.get())?;
        rest.check_complete(&base, args.only.name())?;
        (base, Some(rest))
    } else if let Some((cluster, time)) = attempt.interrupted().filter(|_| time_ms == LATEST)
        // `latest` may mean a later point by now.
        && let Some(state) = archive.try_find(time)?
        && (state.point.cluster.as_str(), state.point.ended_ms) == (cluster, time)
    {
        (state, None)
    } else {
        (archive.find_intact(time_ms)?, None)
    };
    announce("using", &state)?;
    attempt.choose(&state.point.cluster, state.point.ended_ms)?;
    let amend = |node: &TemporaryNode, options: Options| {
        replay.as_ref().map_or(Ok(()), |replay| replay.run(&state, args.only.name(), node, options))
    };
    let (mut source, cluster) = (PointSource::new(archive, &state, hooks), (&args.connect, hooks));
    let node = (start_node, args.margin.after_loss());
    args.only.restore((&mut source, size(&state)), attempt, cluster, node, &amend)?;
    Saved::except(source.left_out).whole()
}

fn announce(verb: &str, State { point, .. }: &State) -> Done {
    put(&format!("{verb} point {} of {}", point.number, show_time(point.ended_ms)))?;
    point.warn();
    Ok(())
}

fn size(state: &State) -> Option<u64> {
    Some(state.catalog.values().map(|stream| stream.bytes()).sum())
}

/// The point to restore, with the position of the interrupted restore whose journal this is.
fn choose(
    archive: &Archive,
    time_ms: u64,
    hooks: &Hooks,
    journal: Option<Value>,
) -> Result<(State, Option<Position>), Failed> {
    let Some(journal) = journal else { return Ok((archive.find_intact(time_ms)?, None)) };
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
    // What other flags have left out is not stored.
    if !journal["flags"].is_null() && journal["flags"] != json!(hooks.set_flags()) {
        return Ok((state, Some((0, 0))));
    }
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
            Name::Part { kind: SETTINGS, .. } => is_wanted(Item::Settings).then(frames),
            Name::Part { .. } => is_wanted(Item::Rest).then(frames),
        }
    }

    /// Names the last point that was made before the pack of which a failure tells.
    fn with_advice(&self, failed: Failed) -> Failed {
        let extents = self.current.iter().flat_map(|(_, stream, _)| stream.extents());
        let mut used = extents.map(|extent| extent.pack);
        let damaged = used.find(|pack| failed.what.starts_with(&packs::file_name(*pack)));
        self.archive.with_advice(failed, damaged.map_or(0, |pack| pack.point.saturating_sub(1)))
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
            if let Some(part) = self.read().map_err(|failed| self.with_advice(failed))? {
                self.position.1 += 1;
                // A collection in slices can only be stored from its beginning.
                match &part {
                    Part::Service { .. } => self.resumable = self.position,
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
            // A merged layer's size leaves out the pieces of collections that it has taken over.
            Some((_, stream, Reading::Keys(_, merge))) => {
                self.bytes + merge.bytes.min(stream.bytes())
            }
            _ => self.bytes,
        }
    }

    fn is_repeated(&self) -> bool {
        self.position <= self.stopped_at
    }

    fn reach(&mut self, stage: Stage) -> Done {
        let Some(journal) = &mut self.journal else { return Ok(()) };
        let position = match stage {
            Stage::Stored if !journal.is_due() => return Ok(()),
            Stage::Stored => self.resumable,
            Stage::Finishing => FINISHING,
            Stage::Finished => return journal.remove(),
        };
        let ((streams, parts), point) = (position.max(self.stopped_at), &self.state.point);
        journal.save(&json!({
            "point": format!("{:032x}", point.id), "time_ms": point.ended_ms,
            "version": env!("CARGO_PKG_VERSION"), "flags": self.hooks.set_flags(),
            "streams": streams, "parts": parts,
        }))
    }
}
