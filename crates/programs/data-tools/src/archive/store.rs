//! An archive at its location: finding, reading, publishing and pruning points.

use super::catalog::{self, Catalog, Pack};
use super::frames::{check_key, damaged, is_damage};
use super::location::{Directory, Location};
use super::point::{self, FORMAT, Point};
use super::s3::S3;
use super::secret::Secret;
use super::{LocationArgs, packs, pins, show_time};
use kit::cli::report::{Exit, Failed, say};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Mutex;

/// Says whose archive it is. Only a writer needs it.
const LABEL: &str = "archive.json";
/// Begins the name of an empty file among the packs. It names the checkpoint before which all points
/// are given up, since pruning may be interrupted, or go on while the archive is verified.
const PRUNED: &str = "pruned-";

pub struct Archive {
    pub location: Box<dyn Location>,
    pub secret: Option<Secret>,
    /// The location as the user has named it.
    pub name: String,
    pub bookmarks: Mutex<super::layers::Bookmarks>,
}

/// A point with all its streams.
#[derive(Clone, Default)]
pub struct State {
    /// Without its changes.
    pub point: Point,
    pub catalog: Catalog,
    /// The time of its checkpoint.
    pub checkpoint_ms: u64,
    /// The size of that checkpoint's file, and of the points' files since.
    pub checkpoint_bytes: u64,
    pub later_bytes: u64,
}

impl State {
    /// Goes on to the next point, whose file has this size.
    pub fn advance(&mut self, mut point: Point, bytes: u64) -> Result<(), Failed> {
        let name = point::file_name(point.number);
        if point.is_checkpoint() {
            let (checkpoint_ms, checkpoint_bytes) = (point.ended_ms, bytes);
            *self = State { checkpoint_ms, checkpoint_bytes, ..State::default() };
        } else if point.parent != self.point.id {
            return Err(damaged(&name, "it does not follow the point before it"));
        } else {
            self.later_bytes += bytes;
        }
        let applied = catalog::apply(&mut self.catalog, &std::mem::take(&mut point.changes));
        self.point = point;
        applied.map_err(|why| damaged(&name, &why.to_string()))
    }
}

impl Archive {
    /// It writes nothing yet.
    pub fn new(args: &LocationArgs) -> Result<Archive, Failed> {
        let name = args.location.clone();
        let location: Box<dyn Location> = match name.split_once("://") {
            Some(("s3", place)) => Box::new(S3::new(place, args.s3_endpoint.clone())?),
            None if !name.is_empty() => Box::new(Directory(name.clone().into())),
            _ => {
                let what = format!("got `{name}`, expected a directory or s3://BUCKET[/PREFIX]");
                return Err(Failed::new(Exit::Usage, what));
            }
        };
        let secret = args.key_file.as_deref().map(Secret::read).transpose()?;
        let mut archive = Archive { location, secret, name, bookmarks: Mutex::default() };
        // An archive keeps the key that it was begun with, since its points share their files.
        if let Some(verbatim) = archive.secret.as_ref().and_then(Secret::verbatim)
            && archive.has_another_key()?
        {
            archive.secret = Some(verbatim);
        }
        Ok(archive)
    }

    /// Whether the newest point that is not damaged refuses the key.
    fn has_another_key(&self) -> Result<bool, Failed> {
        let numbers = match self.numbers() {
            // A new archive has neither folders nor a label.
            Err(_) if self.location.get(LABEL, Some(0..1))?.is_none() => return Ok(false),
            numbers => numbers?,
        };
        for number in numbers.into_iter().rev() {
            match self.point(number) {
                Ok(_) => break,
                Err(failed) if failed.exit == Exit::Denied => return Ok(true),
                Err(failed) if is_damage(&failed) => {}
                Err(failed) => return Err(failed),
            }
        }
        Ok(false)
    }

    /// Whether no archiver has written to the location yet.
    pub fn is_new(&self) -> Result<bool, Failed> {
        Ok(self.location.get(LABEL, None)?.is_none() && self.numbers()?.is_empty())
    }

    /// Creates the archive for a cluster, or checks that it is that cluster's. Returns its id.
    pub fn claim(&self, cluster: &str) -> Result<String, Failed> {
        self.location.prepare(&[point::FOLDER, packs::FOLDER, pins::FOLDER])?;
        let (id, is_encrypted) = (uuid::Uuid::new_v4().to_string(), self.secret.is_some());
        let label =
            json!({"format": FORMAT, "id": id, "cluster": cluster, "encrypted": is_encrypted});
        self.location.create(LABEL, format!("{label:#}\n").as_bytes())?;
        let label = self.location.get(LABEL, None)?.unwrap_or_default();
        let label: Value = serde_json::from_slice(&label).unwrap_or_default();
        let (Some(format), Some(id), Some(owner)) =
            (label["format"].as_u64(), label["id"].as_str(), label["cluster"].as_str())
        else {
            return Err(
                damaged(LABEL, "it lacks a field").help("delete it, and it is written again")
            );
        };
        if format > FORMAT {
            return Err(point::too_new(&self.name, format));
        }
        check_key(label["encrypted"] == true, is_encrypted)?;
        self.check_cluster(owner, cluster).map(|()| id.to_owned())
    }

    pub fn check_cluster(&self, owner: &str, cluster: &str) -> Result<(), Failed> {
        if owner == cluster {
            return Ok(());
        }
        let what = format!("{} is the archive of cluster {owner}, not of {cluster}", self.name);
        Err(Failed::new(Exit::Conflict, what)
            .help("a new or restored cluster needs a new location"))
    }

    /// The numbers of the points, in ascending order.
    pub fn numbers(&self) -> Result<Vec<u64>, Failed> {
        let names = self.location.list(point::FOLDER)?;
        let numbers = BTreeSet::from_iter(names.iter().filter_map(|name| name.parse().ok()));
        Ok(numbers.into_iter().collect())
    }

    /// The same, if there are any.
    pub fn some_numbers(&self) -> Result<Vec<u64>, Failed> {
        let none = || Failed::new(Exit::No, format!("{} has no restore point", self.name));
        Some(self.numbers()?).filter(|numbers| !numbers.is_empty()).ok_or_else(none)
    }

    /// A point with the size of its file.
    pub fn point(&self, number: u64) -> Result<(Point, u64), Failed> {
        let name = point::file_name(number);
        let file =
            self.location.get(&name, None)?.ok_or_else(|| damaged(&name, "it is missing"))?;
        Ok((Point::of_file(number, &file, self.secret.as_ref())?, file.len() as u64))
    }

    /// Reads a point and those since its checkpoint.
    pub fn state(&self, number: u64) -> Result<State, Failed> {
        let ((last, bytes), mut state) = (self.point(number)?, State::default());
        for number in last.checkpoint..number {
            let (point, bytes) = self.point(number)?;
            state.advance(point, bytes)?;
        }
        state.advance(last, bytes).map(|()| state)
    }

    /// The last of these points at or before a time. It warns of damaged ones that it passes over.
    pub(super) fn search(
        &self,
        mut numbers: Vec<u64>,
        time_ms: u64,
    ) -> Result<Option<Point>, Failed> {
        let mut found = None;
        while !numbers.is_empty() {
            let middle =
                if time_ms == super::LATEST { numbers.len() - 1 } else { numbers.len() / 2 };
            match self.point(numbers[middle]) {
                Ok((point, _)) if point.ended_ms <= time_ms => {
                    found = Some(point);
                    numbers.drain(..=middle);
                }
                Ok(_) => numbers.truncate(middle),
                Err(failed) if is_damage(&failed) => {
                    say(&format!("warning: {}", failed.what));
                    numbers.remove(middle);
                }
                Err(failed) => return Err(failed),
            }
        }
        Ok(found)
    }

    /// The last point at or before a time.
    pub fn find(&self, time_ms: u64) -> Result<State, Failed> {
        let Some(state) = self.try_find(time_ms)? else {
            let oldest = show_time(self.point(self.some_numbers()?[0])?.0.ended_ms);
            let what = format!("the oldest point is of {oldest}, after {}", show_time(time_ms));
            return Err(Failed::new(Exit::No, what));
        };
        Ok(state)
    }

    /// The same, unless all points are later.
    pub fn try_find(&self, time_ms: u64) -> Result<Option<State>, Failed> {
        let point = self.search(self.some_numbers()?, time_ms)?;
        point.map(|point| self.state(point.number)).transpose()
    }

    /// Returns the size of the point's file, or `None` if another point has its number.
    pub fn publish(&self, point: &Point) -> Result<Option<u64>, Failed> {
        let file = point.to_file(self.secret.as_ref());
        let is_ours = self.location.create(&point::file_name(point.number), &file)?;
        Ok(is_ours.then_some(file.len() as u64))
    }

    /// Deletes the files that no restore to this time or a later one needs, and no standby. Returns
    /// how many.
    ///
    /// A point can only use the packs of the point before it, and its own. So a pack that is older
    /// than a checkpoint, and not in it, is used by no later point, whoever writes that.
    pub fn prune(&self, time_ms: u64) -> Result<usize, Failed> {
        let numbers = self.numbers()?;
        let Some(oldest) = self.search(numbers.clone(), time_ms)? else { return Ok(0) };
        let pinned = self.pinned()?.filter(|pinned| numbers.contains(pinned));
        let first = pinned.map_or(oldest.checkpoint, |pinned| pinned.min(oldest.checkpoint));
        let State { point, catalog, .. } = match self.state(first) {
            Err(failed) if is_damage(&failed) => {
                say(&format!("warning: {}; pruning waits for a later checkpoint", failed.what));
                return Ok(0);
            }
            state => state?,
        };
        // Newest first, so that those which an interruption leaves can still be restored.
        let points = numbers.into_iter().rev().filter(|number| *number < point.number);
        let mut names = Vec::from_iter(points.map(point::file_name));
        let used =
            BTreeSet::from_iter(catalog.values().flat_map(|it| it.extents()).map(|it| it.pack));
        if !names.is_empty() {
            let name = format!("{}/{PRUNED}{:012}-{:032x}", packs::FOLDER, point.number, point.id);
            // A full location must be pruned all the same.
            drop(self.location.create(&name, b""));
        }
        let files = self.location.list(packs::FOLDER)?;
        let marks = files.iter().filter(|it| mark(it).is_some_and(|it| it.point < point.number));
        names.extend(marks.map(|name| format!("{}/{name}", packs::FOLDER)));
        let packs = files.iter().filter_map(|name| packs::parse(name));
        let unused = packs.filter(|pack| pack.point <= point.number && !used.contains(pack));
        names.extend(unused.map(packs::file_name));
        names.iter().try_for_each(|name| self.location.delete(name))?;
        Ok(names.len())
    }

    /// The number of the first point that pruning has not given up, or 0.
    pub fn first_kept(&self) -> u64 {
        let files = self.location.list(packs::FOLDER).unwrap_or_default();
        // An archive that has lost all its points uses their numbers again.
        let is_valid = |mark: &Pack| self.point(mark.point).is_ok_and(|it| it.0.id == mark.id);
        let marks = files.iter().filter_map(|name| mark(name)).filter(is_valid);
        marks.map(|mark| mark.point).max().unwrap_or(0)
    }

    /// A file that is gone, although the point after `last` needs it for this catalog.
    ///
    /// Unless it `is_thorough`, it only asks for the oldest point and the oldest pack, which go first
    /// when a folder is lost or files expire. A location that cannot be listed is a failure.
    pub fn find_missing(
        &self,
        last: &Point,
        catalog: &Catalog,
        is_thorough: bool,
    ) -> Result<Option<String>, Failed> {
        let chain = || (last.checkpoint..=last.number).filter(|_| last.id != 0);
        let used = || catalog.values().flat_map(|it| it.extents()).map(|it| it.pack);
        let first_missing = |names: Vec<String>| -> Result<Option<String>, Failed> {
            for name in names {
                if self.location.get(&name, Some(0..1))?.is_none() {
                    return Ok(Some(name));
                }
            }
            Ok(None)
        };
        let oldest = [chain().next().map(point::file_name), used().min().map(packs::file_name)];
        if !is_thorough && first_missing(oldest.into_iter().flatten().collect())?.is_none() {
            return Ok(None);
        }
        let (numbers, files) = (self.numbers()?, self.location.list(packs::FOLDER)?);
        let stored = BTreeSet::from_iter(files.iter().filter_map(|name| packs::parse(name)));
        let points = chain().filter(|it| numbers.binary_search(it).is_err()).map(point::file_name);
        let unlisted = BTreeSet::from_iter(used().filter(|pack| !stored.contains(pack)));
        // The lists of some servers lag behind.
        first_missing(points.chain(unlisted.into_iter().map(packs::file_name)).collect())
    }
}

/// The number and the id of the checkpoint, if this is the name of a [mark](PRUNED).
fn mark(name: &str) -> Option<Pack> {
    packs::parse(name.strip_prefix(PRUNED)?)
}
