//! `underpin standby follow`: takes a standby from point to point.
//!
//! A point is read whole before any of it is written, and recorded after its last write. So a standby
//! either has one point, or can finish the next.

use super::Follow;
use super::cluster::{self, Mark, Record};
use super::plan::{self, Step};
use super::writer::Writer;
use crate::archive::catalog::Name;
use crate::archive::frames::{damaged, is_damage};
use crate::archive::point::{self, Point};
use crate::archive::restore::PointSource;
use crate::archive::store::{Archive, State};
use crate::archive::{LATEST, left_out, show_time};
use crate::backup::file::USERS;
use crate::backup::journal::RestoreJournal;
use crate::backup::secrets::Secrets;
use crate::backup::target::{Origin, check_empty};
use crate::backup::{Hooks, buckets, clock, cluster_id, now_ms, tree};
use client::{Client, Options};
use cmdline::Done;
use cmdline::session::Session;
use kit::cli::report::{Exit, Failed, print, put, say};
use kit::standby::{PROGRESS, State as Standing};
use serde_json::json;
use std::thread::sleep;
use std::time::{Duration, Instant};
use wire::visitor::FOLLOWER;

/// How often the next point is looked for.
const POLL: Duration = Duration::from_millis(500);
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// Damage that shows so often in a row does not pass.
const DAMAGE_TRIES: usize = 3;
const PIN_AGAIN_AFTER: Duration = Duration::from_secs(3_600);
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The one process that writes to a standby.
pub struct Follower<'a> {
    pub archive: &'a Archive,
    pub hooks: &'a Hooks,
    pub options: &'a Options,
    pub session: &'a Session,
    /// It works only while the cluster is in this state.
    standing: Standing,
    pub journal: RestoreJournal,
    pub record: Record,
    /// The recorded point, once it has been read.
    state: Option<State>,
    /// The standby's id.
    cluster: String,
    /// The pinned checkpoint, and when that was tried.
    pin: Option<(u64, Instant)>,
    /// Whether even a first copy is verified before it is written.
    is_wary: bool,
    /// Whether access keys are left out.
    pub without_secrets: bool,
}

/// What [`Follower::advance`] has found.
pub enum Found {
    Point,
    Nothing,
    /// The next point cannot be read, and nothing of it was written now.
    Damage(Failed),
}

/// Runs until the standby is promoted.
pub fn follow(args: &Follow, hooks: &Hooks) -> Done {
    let (archive, options) =
        (Archive::new(&args.location)?, cluster::options(&args.connect, FOLLOWER)?);
    let session = Session::new(options.clone());
    let standing = cluster::state(&session)?;
    let newest = archive.search(archive.some_numbers()?, LATEST)?;
    let primary = newest.ok_or_else(|| damaged(&archive.name, "no point can be read"))?.cluster;
    match standing {
        Standing::Standby => {}
        Standing::Open => begin(&Options { name: None, ..options.clone() }, hooks, &primary)?,
        other => {
            let what =
                format!("the cluster is {}, expected a standby or an empty one", other.name());
            return Err(Failed::new(Exit::Conflict, what).help("`underpin status` says what to do"));
        }
    }
    let mut follower = Follower::new((&archive, hooks), (&options, &session), Standing::Standby)?;
    follower.check_primary(&primary)?;
    (follower.record.primary, follower.record.location) = (primary, archive.name.clone());
    say(&format!("following {}", archive.name));
    follower.run()
}

/// Closes an empty cluster.
fn begin(options: &Options, hooks: &Hooks, primary: &str) -> Done {
    let mut client = Client::new(options.clone());
    if cluster_id(&mut client)? == primary {
        return Err(Failed::new(Exit::Conflict, "this is the cluster that writes the archive")
            .help("give the standby's address with --endpoint"));
    }
    check_empty(options, Some(&mut tree::Access::over_http(options).open()?), Origin::Standby)?;
    let existing = buckets::with_system(&mut client)?;
    buckets::check_free(options, hooks, &existing, (false, Origin::Standby))?;
    // A promotion that was interrupted at its very end has left this.
    RestoreJournal::open(options, PROGRESS, None)?.0.remove()?;
    let session = Session::new(options.clone());
    cluster::change(&session, (Standing::Open, Standing::Standby)).map(drop)
}

impl<'a> Follower<'a> {
    /// Fails if another one is at work.
    pub fn new(
        (archive, hooks): (&'a Archive, &'a Hooks),
        (options, session): (&'a Options, &'a Session),
        standing: Standing,
    ) -> Result<Follower<'a>, Failed> {
        let (journal, entry) = RestoreJournal::open_whole(options, PROGRESS, None)?;
        let record = entry.map(Record::of).transpose()?.unwrap_or_default();
        let mut client = Client::new(options.clone());
        clock::follow(&mut client)?;
        let (cluster, state, pin, is_wary) = (cluster_id(&mut client)?, None, None, false);
        Ok(Follower {
            archive,
            hooks,
            options,
            session,
            standing,
            journal,
            record,
            state,
            cluster,
            pin,
            is_wary,
            without_secrets: false,
        })
    }

    pub fn check_primary(&self, owner: &str) -> Done {
        check_primary(&self.record, self.archive, owner)
    }

    fn run(&mut self) -> Done {
        let (mut damages, mut hopeless) = (0, None);
        loop {
            let failed = match self.advance() {
                Ok(Found::Damage(flaw)) if damages + 1 < DAMAGE_TRIES => {
                    damages += 1;
                    flaw
                }
                Ok(Found::Damage(flaw)) => match self.start_over(flaw, &mut hopeless) {
                    Ok(()) => continue,
                    Err(failed) => failed,
                },
                Ok(found) => {
                    damages = 0;
                    let sealer = self.state.as_ref().and_then(|it| it.point.sealed_by.as_ref());
                    if let (Some(sealer), Found::Nothing) = (sealer, &found) {
                        return self.end_at_seal(sealer);
                    }
                    match self.rest(matches!(found, Found::Nothing)) {
                        Ok(()) => continue,
                        Err(failed) => failed,
                    }
                }
                Err(failed) => failed,
            };
            if cluster::state(self.session).is_ok_and(|it| it != Standing::Standby) {
                return put("the standby is being promoted");
            } else if self.journal.is_taken() {
                return Err(failed);
            }
            self.is_wary |= is_damage(&failed);
            if self.record.failure.replace(failed.what.clone()).as_ref() != Some(&failed.what) {
                print(&failed.line("note", "the standby falls behind until this is over"));
                // The cluster may be what has failed.
                drop(self.save());
            }
            sleep(RETRY_AFTER);
        }
    }

    fn rest(&mut self, is_idle: bool) -> Done {
        sleep(if is_idle { POLL } else { Duration::ZERO });
        if self.record.failure.take().is_some() { self.save() } else { self.check() }
    }

    fn end_at_seal(&self, sealer: &str) -> Done {
        if sealer == self.record.primary {
            return put("the primary has switched over; now run: underpin standby promote");
        } else if sealer == self.cluster {
            return put("the standby is being promoted");
        }
        let what = format!("the cluster {sealer} has been promoted, so this archive has ended");
        Err(Failed::new(Exit::Conflict, what).help("let a new cluster follow that one's archive"))
    }

    /// The point that the standby has whole.
    pub fn point(&mut self) -> Result<Option<&State>, Failed> {
        if self.state.is_none() {
            self.state = self.record.point.as_ref().map(|it| self.read(it)).transpose()?;
        }
        Ok(self.state.as_ref())
    }

    fn read(&self, mark: &Mark) -> Result<State, Failed> {
        let state = self.archive.state(mark.number)?;
        let replaced = || damaged(&point::file_name(mark.number), "another point has its number");
        if mark.names(&state.point) { Ok(state) } else { Err(replaced()) }
    }

    /// Stores the next point, if there is one.
    pub fn advance(&mut self) -> Result<Found, Failed> {
        if self.record.is_clearing {
            self.writer(&Point::default()).clear()?;
            self.record.is_clearing = false;
            self.save()?;
        }
        let new = match self.find_next() {
            Ok(Some(new)) => new,
            Ok(None) => return Ok(Found::Nothing),
            Err(failed) if is_damage(&failed) => return Ok(Found::Damage(failed)),
            Err(failed) => return Err(failed),
        };
        let old = self.state.take().unwrap_or_default();
        let found = self.store(&old, &new);
        match found {
            Ok(Found::Point) => self.state = Some(new),
            _ => self.state = self.record.point.is_some().then_some(old),
        }
        found
    }

    fn find_next(&mut self) -> Result<Option<State>, Failed> {
        self.point()?;
        let Some(State { point: last, .. }) = &self.state else {
            return match &self.record.next {
                Some((mark, ..)) => self.read(mark).map(Some),
                None => self.archive.find_intact(LATEST).map(Some),
            };
        };
        let exists = |number| {
            let found = self.archive.location.get(&point::file_name(number), Some(0..1));
            found.map(|it| it.is_some())
        };
        let seen_ms = self.record.point.as_ref().map_or(0, |it| it.seen_ms);
        // The order matters: a point may be published between two looks.
        let has_gap = now_ms() > seen_ms + 2 * last.every_ms
            && (exists(last.number + 2)? || !exists(last.number)?);
        if !has_gap && self.record.next.is_none() && !exists(last.number + 1)? {
            return Ok(None);
        }
        let (point, bytes) = self.archive.point(last.number + 1)?;
        self.check_primary(&point.cluster)?;
        if self.record.next.as_ref().is_some_and(|(mark, ..)| !mark.names(&point)) {
            return Err(damaged(&point::file_name(point.number), "another point has its number"));
        }
        let mut next = self.state.clone().unwrap_or_default();
        next.advance(point, bytes).map(|()| Some(next))
    }

    fn store(&mut self, old: &State, new: &State) -> Result<Found, Failed> {
        let is_first = self.record.point.is_none();
        let checkpoint = if is_first { new.point.checkpoint } else { old.point.checkpoint };
        self.keep(checkpoint);
        let (mark, done) = match self.record.next.clone() {
            Some((mark, done, version)) => (mark, if version == VERSION { done } else { 0 }),
            None => (Mark::of(&new.point, now_ms()), 0),
        };
        let steps = plan::steps(self.hooks, &old.catalog, &new.catalog);
        let mut steps = Vec::from_iter(steps.iter().enumerate().skip(done));
        let verified = match is_first && !self.is_wary {
            true => Ok(()),
            false => self.verify(&mut steps),
        };
        match verified.and_then(|()| self.check_secrets(old, new)) {
            Err(failed) if is_damage(&failed) => return Ok(Found::Damage(failed)),
            verified => verified?,
        }
        let time = show_time(new.point.ended_ms);
        if is_first {
            say(&format!("copying point {} of {time}", new.point.number));
            new.point.warn();
        }
        self.record.next = Some((mark.clone(), done, VERSION.into()));
        self.save()?;
        let mut writer = self.writer(&new.point);
        writer.left_out = left_out::of_point(new);
        if done == 0 {
            writer.change_buckets(&old.point.buckets, &new.point.buckets)?;
        }
        for (number, step) in steps {
            self.record.next = Some((mark.clone(), number, VERSION.into()));
            writer.run(step, &mut || {
                self.keep(checkpoint);
                self.check()
            })?;
        }
        if self.standing == Standing::Standby && new.point.sealed_by.is_none() {
            self.record.lead_ms = new.point.ended_ms.saturating_sub(mark.seen_ms);
        }
        let before = self.record.clone();
        self.record.stale = left_out::names(new);
        for key in self.record.stale.iter().filter(|key| !before.stale.contains(key)) {
            let remedy = left_out::REMEDY;
            say(&format!("warning: the archive has left out {key}, so it is stale here; {remedy}"));
        }
        (self.record.point, self.record.next) = (Some(mark), None);
        self.save().inspect_err(|_| self.record = before)?;
        put(&format!("point {} of {time} is applied", new.point.number)).map(|()| Found::Point)
    }

    /// Leaves only the steps that have something to write.
    fn verify(&mut self, steps: &mut Vec<(usize, &Step)>) -> Done {
        for (number, step) in std::mem::take(steps) {
            self.check()?;
            steps.extend(step.verify(self.archive)?.then_some((number, step)));
        }
        Ok(())
    }

    /// A missing key must not show only at the promotion.
    fn check_secrets(&self, old: &State, new: &State) -> Done {
        let is_users = |name: &&Name| matches!(name, Name::Part { kind: USERS, .. });
        let is_known = |name: &Name| old.catalog.contains_key(name);
        if self.without_secrets || new.catalog.keys().filter(is_users).all(is_known) {
            return Ok(());
        }
        let mut secrets = Secrets::new(self.hooks, true);
        secrets.note_all(&mut PointSource::new(self.archive, new, self.hooks))?;
        secrets.check(self.session).map_err(|failed| match failed.exit {
            Exit::Denied => Failed::new(Exit::Denied, failed.what).help(
                "append the primary's `secrets.key_file` to that of every node, and restart them; \
                 if it is lost, promote the standby with --without-secrets",
            ),
            _ => failed,
        })
    }

    /// Gives up the copy if the newest point is whole, and so can take its place. `hopeless` is the
    /// checkpoint with which that was last tried in vain.
    fn start_over(&mut self, flaw: Failed, hopeless: &mut Option<u64>) -> Done {
        let newest = self.archive.find_intact(LATEST)?;
        self.check_primary(&newest.point.cluster)?;
        let is_older = |own: &Mark| newest.point.began_ms < own.began_ms;
        if *hopeless == Some(newest.point.checkpoint)
            || self.record.point.as_ref().is_some_and(is_older)
        {
            return Err(flaw);
        }
        self.keep(newest.point.checkpoint);
        let none = State::default();
        let steps = plan::steps(self.hooks, &none.catalog, &newest.catalog);
        if let Err(failed) = self.verify(&mut Vec::from_iter(steps.iter().enumerate())) {
            *hopeless = is_damage(&failed).then_some(newest.point.checkpoint);
            return Err(failed);
        }
        say(
            "warning: the archive does not lead on from the standby's point, so everything is copied again",
        );
        say(&format!("note: {}", flaw.what));
        let next = Some((Mark::of(&newest.point, now_ms()), 0, VERSION.into()));
        (self.record.point, self.record.next, self.record.is_clearing) = (None, next, true);
        (self.state, self.is_wary) = (None, false);
        self.save()
    }

    pub fn writer(&self, point: &Point) -> Writer<'a> {
        Writer::new((self.archive, self.hooks), (self.options, self.session), &point.buckets)
    }

    /// Keeps pruning from a checkpoint. A standby that may only read the archive works without that.
    fn keep(&mut self, checkpoint: u64) {
        let is_kept =
            |(pinned, at): (u64, Instant)| pinned == checkpoint && at.elapsed() < PIN_AGAIN_AFTER;
        if self.standing != Standing::Standby || self.pin.is_some_and(is_kept) {
            return;
        }
        self.pin = Some((checkpoint, Instant::now()));
        if let Err(failed) = self.archive.pin(&self.cluster, Some(checkpoint)) {
            say(&format!("warning: pruning may overtake this standby: {}", failed.what));
        }
    }

    /// The archive keeps nothing for this standby any more, or not for longer than a day.
    pub fn unpin(&self) {
        drop(self.archive.pin(&self.cluster, None));
    }

    /// Saves the progress from time to time, and fails if this process must stop writing.
    fn check(&mut self) -> Done {
        if !self.journal.is_due() {
            return Ok(());
        }
        match cluster::state(self.session)? {
            standing if standing == self.standing => self.save(),
            other => {
                Err(Failed::new(Exit::Conflict, format!("the cluster is {} now", other.name())))
            }
        }
    }

    pub fn save(&mut self) -> Done {
        self.journal.save(&json!(self.record))
    }
}

pub fn check_primary(record: &Record, archive: &Archive, owner: &str) -> Done {
    if record.primary.is_empty() || record.primary == owner {
        return Ok(());
    }
    let Record { primary, location, .. } = record;
    let what = format!("{} is the archive of cluster {owner}, expected {primary}", archive.name);
    Err(Failed::new(Exit::Conflict, what).help(format!("this standby follows {location}")))
}
