//! `underpin archive list` and `verify`, which need no cluster.

use super::catalog::{Change, Extent, Name, Stream};
use super::frames::{damaged, is_damage};
use super::packs::Frames;
use super::point::{self, Point};
use super::store::{Archive, State};
use super::{LATEST, List, TransactionLog, Verify, show_time, transactions};
use crate::backup::Hooks;
use crate::backup::file::Part;
use base::codec::DecodeError;
use cmdline::Done;
use cmdline::progress::Progress;
use kit::cli::report::{Exit, Failed, list as put_line, print, put, say};
use kit::cli::table::Table;
use kit::cli::units::size;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// How many of the newest points a list has by default.
const LISTED: usize = 20;
/// How many of the things that one damage affects are named.
const NAMED_MAX: usize = 20;

/// Lists the points, what one contains, or its transactions.
pub fn list(args: &List, hooks: &Hooks, log: &TransactionLog) -> Done {
    let archive = Archive::new(&args.location)?;
    if let Some(text) = &args.transactions {
        let state = archive.find(args.time.unwrap_or(LATEST))?;
        return transactions::list((&archive, log), &state, args.since, text);
    } else if let Some(time_ms) = args.time {
        return show(&archive.find(time_ms)?, hooks);
    }
    let mut numbers = archive.some_numbers()?;
    let hidden = if args.all { 0 } else { numbers.len().saturating_sub(LISTED + 1) };
    numbers.drain(1..=hidden);
    let mut table = Table::new(["POINT", "TIME", "WRITTEN", "SIZE"]);
    for number in numbers {
        let (point, bytes) = match archive.point(number) {
            Err(failed) if is_damage(&failed) => {
                say(&format!("warning: {}", failed.what));
                continue;
            }
            found => found?,
        };
        let (time, written) = (show_time(point.ended_ms), point.written_bytes + bytes);
        if args.json {
            let older = point.older.iter().map(|(what, ms)| (what.clone(), show_time(*ms).into()));
            let line = json!({
                "point": number, "began": show_time(point.began_ms), "time": time,
                "written_bytes": written, "bytes": point.stored_bytes,
                "older": serde_json::Map::from_iter(older), "newer": point.newer,
                "flags": point.flags,
            });
            put_line(&line.to_string())?;
        }
        table.row([number.to_string(), time, size(written), size(point.stored_bytes)]);
    }
    if !args.json {
        put(table.text().trim_end())?;
    }
    if hidden > 0 {
        say(&format!("{hidden} points after the first are not shown; --all shows them"));
    }
    Ok(())
}

fn show(State { point, catalog, .. }: &State, hooks: &Hooks) -> Done {
    let Point { number, cluster, version, .. } = point;
    put(&format!(
        "point {number} of {}, cluster {cluster}, version {version}",
        show_time(point.ended_ms)
    ))?;
    point.warn();
    let mut sizes = BTreeMap::<String, u64>::new();
    for (name, stream) in catalog.iter().filter(|(_, stream)| stream.stored_bytes() > 0) {
        let label = match name {
            Name::Series { kind, .. } => {
                hooks.size_label(*kind).map(|label| format!("bytes {label}"))
            }
            _ => None,
        };
        let what = label.unwrap_or_else(|| describe(name, stream, point, hooks));
        *sizes.entry(what).or_default() += stream.stored_bytes();
    }
    let mut table = Table::new(["CONTENT", "SIZE"]);
    sizes.into_iter().for_each(|(what, bytes)| table.row([what, size(bytes)]));
    put(table.text().trim_end())
}

fn describe(name: &Name, stream: &Stream, point: &Point, hooks: &Hooks) -> String {
    match name {
        Name::Keys { database, .. } | Name::Leaderless { database, .. } => {
            let Some(bucket) = point.buckets.iter().find(|it| it.number == *database) else {
                return format!("database {database}");
            };
            let whole = hooks.whole(&bucket.name).map(|whole| format!(" ({})", whole.what));
            format!("bucket {}{}", bucket.name, whole.unwrap_or_default())
        }
        Name::Series { kind, name } => match hooks.backup(*kind) {
            Some(backup) => (backup.describe_series)(name, &stream.note),
            None => format!("blocks of kind {kind}"),
        },
        Name::Part { kind, .. } => Part::describe(*kind).to_owned(),
    }
}

/// What one flaw affects.
#[derive(Default)]
struct Damage {
    contents: BTreeSet<String>,
    /// The numbers of the first and the last point.
    points: Option<(u64, u64)>,
}

struct Verifier<'a> {
    archive: &'a Archive,
    hooks: &'a Hooks,
    /// The extents that were read, each with its flaw.
    checked: BTreeMap<Extent, Option<String>>,
    /// The streams of the current point that have flaws.
    flawed: BTreeMap<Name, BTreeSet<String>>,
    /// By flaw.
    damages: BTreeMap<String, Damage>,
    progress: Progress,
}

/// Reads every frame that any point needs, once.
pub fn verify(args: &Verify, hooks: &Hooks) -> Done {
    let archive = &Archive::new(&args.location)?;
    let numbers = archive.some_numbers()?;
    let last = numbers[numbers.len() - 1];
    let expected = archive.first_kept().max(1);
    let first = numbers[0].max(expected).min(last);
    // An earlier version, or one whose location was full, has pruned without a record.
    if expected < first {
        let gone = first - 1;
        say(&format!("warning: points {expected} to {gone} are gone, and no pruning is recorded"));
    }
    let ((checked, flawed, damages), progress) =
        (Default::default(), Progress::new("checked", None).of("point"));
    let mut verifier = Verifier { archive, hooks, checked, flawed, damages, progress };
    // The flaw that keeps the current point from being read, until the next checkpoint.
    let (mut state, mut broken, mut whole) = (State::default(), None, Vec::new());
    for number in first..=last {
        match verifier.check_point(&mut state, number, broken.is_some()) {
            Ok(true) => broken = None,
            Ok(false) => {}
            Err(failed) if is_damage(&failed) => broken = Some(failed.what),
            Err(failed) => return Err(failed),
        }
        match &broken {
            Some(flaw) => verifier.note(flaw.clone(), "everything".into(), number),
            None if verifier.flawed.is_empty() => whole.push((number, state.point.ended_ms)),
            None => {
                for (name, flaws) in verifier.flawed.clone() {
                    let what = describe(&name, &state.catalog[&name], &state.point, hooks);
                    flaws.into_iter().for_each(|flaw| verifier.note(flaw, what.clone(), number));
                }
            }
        }
    }
    // The archiver may have pruned meanwhile.
    let kept = if verifier.damages.is_empty() { first } else { archive.first_kept().max(first) };
    if kept > last {
        let what = "all points that were checked have been pruned meanwhile";
        return Err(Failed::new(Exit::Unavailable, what).help("run the command again"));
    }
    verifier.damages.retain(|_, damage| damage.points.is_some_and(|(_, last)| last >= kept));
    whole.retain(|(number, _)| *number >= kept);
    verifier.report(&whole, last - kept + 1)
}

impl Verifier<'_> {
    /// Returns `false` if the point cannot be read because the one before it cannot.
    fn check_point(
        &mut self,
        state: &mut State,
        number: u64,
        is_broken: bool,
    ) -> Result<bool, Failed> {
        self.progress.add(1, 0);
        let (point, bytes) = self.archive.point(number)?;
        if point.is_checkpoint() {
            self.flawed.clear();
        } else if is_broken {
            return Ok(false);
        } else if state.point.id == 0 {
            return Err(damaged(&point::file_name(point.checkpoint), "it is missing"));
        }
        let changed = Vec::from_iter(
            point
                .changes
                .iter()
                .map(|(name, change)| (name.clone(), matches!(change, Change::Written { .. }))),
        );
        state.advance(point, bytes)?;
        for (name, exists) in changed {
            self.flawed.remove(&name);
            for extent in exists.then(|| state.catalog[&name].extents()).into_iter().flatten() {
                if let Some(flaw) = self.check_extent(&name, *extent)? {
                    self.flawed.entry(name.clone()).or_default().insert(flaw);
                }
            }
        }
        Ok(true)
    }

    fn check_extent(&mut self, name: &Name, extent: Extent) -> Result<Option<String>, Failed> {
        if let Some(flaw) = self.checked.get(&extent) {
            return Ok(flaw.clone());
        }
        let mut frames = Frames::new(self.archive, [extent]);
        let mut read = || {
            while let Some(content) = frames.next()? {
                let decoded: Result<(), DecodeError> = match *name {
                    Name::Series { kind, .. } => {
                        self.hooks.check_block(&Part::Service { kind, content }).map(drop)
                    }
                    _ => Part::decode(content).map(drop),
                };
                decoded.map_err(|why| frames.damaged(why))?;
            }
            Ok(())
        };
        let flaw = match read() {
            Ok(()) => None,
            Err(failed) if is_damage(&failed) => Some(failed.what),
            Err(failed) => return Err(failed),
        };
        self.progress.add(0, extent.length);
        Ok(self.checked.entry(extent).or_insert(flaw).clone())
    }

    fn note(&mut self, flaw: String, content: String, point: u64) {
        let damage = self.damages.entry(flaw).or_default();
        damage.contents.insert(content);
        damage.points = Some((damage.points.map_or(point, |(first, _)| first), point));
    }

    /// `whole` has the numbers and times of the points without a flaw.
    fn report(self, whole: &[(u64, u64)], count: u64) -> Done {
        self.progress.clear();
        let (name, bytes) =
            (&self.archive.name, size(self.checked.keys().map(|it| it.length).sum()));
        if self.damages.is_empty() {
            return put(&format!("{name} is whole: {count} points, {bytes}"));
        }
        for (flaw, Damage { contents, points }) in self.damages {
            let (first, last) = points.unwrap_or_default();
            let failed = Failed::new(Exit::No, flaw).line("points", format!("{first} to {last}"));
            let named = contents.into_iter().take(NAMED_MAX);
            print(&named.fold(failed, |failed, content| failed.line("lost", content)));
        }
        let what =
            format!("{} of the {count} points of {name} are damaged", count - whole.len() as u64);
        let newest =
            whole.last().map(|(number, ms)| format!("point {number} of {}", show_time(*ms)));
        Err(Failed::new(Exit::No, what)
            .line("note", format!("the newest whole one: {}", newest.as_deref().unwrap_or("none")))
            .help("if the last point is damaged, run the archiver once with --new-base"))
    }
}
