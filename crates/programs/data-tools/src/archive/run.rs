//! `underpin archive run`: makes points for as long as it holds the lease.
//!
//! Only a wrong setup or a [seal](super::seal) ends it. If the cluster or the location fails later, it says so and tries again.
//! The cluster keeps nothing for it meanwhile.

use super::archiver::{Archiver, Prepared, Settings};
use super::frames::is_damage;
use super::metrics::{self, Metrics};
use super::point::Point;
use super::scrub::Scrub;
use super::secret::Secret;
use super::standby::{Fencing, refuse_standby};
use super::status::Status;
use super::store::{Archive, State};
use super::{Run, show_time};
use crate::backup::lease::Lease;
use crate::backup::mirror::Mirror;
use crate::backup::tree::{Access, upgrade};
use crate::backup::{Hooks, buckets, clock, cluster_id, now_ms, transact};
use client::{Client, Command};
use cmdline::Done;
use cmdline::signals::{self, Hangups};
use kit::cli::report::{Exit, Failed, print, put, say};
use kit::cli::units::{duration, size};
use kit::handle::locked;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// A standby takes over this long after the last renewal. Two archivers that overlap do no harm: only
/// one can create a point's file, and the other starts over.
const LEASE: Duration = Duration::from_secs(8);
/// The longest pause after a failure, and between two looks at the lease or the tree.
const RETRY_AFTER: Duration = Duration::from_secs(5);
const TICK: Duration = Duration::from_secs(1);
/// How many cuts one attempt takes at most.
const CUTS_MAX: usize = 5;
/// How often the location is listed to find files that have got lost.
const LIST_AFTER: Duration = Duration::from_secs(3_600);

struct Runner<'a> {
    args: &'a Run,
    settings: &'a Settings<'a>,
    tree: Option<Access>,
    lease: Lease,
    /// It has the commands' own bucket selected.
    client: Client,
    /// The key of the number of the last point that was taken of the cluster.
    last_key: String,
    metrics: Arc<Mutex<Metrics>>,
    status: Status,
    signals: Receiver<()>,
    /// With the term in which it is known to have the last point.
    archiver: Option<(Archiver<'a>, Option<u64>)>,
    wants_new_base: bool,
    is_pruning_due: bool,
    /// When this archiver last found all files that it builds on.
    listed_at: Option<Instant>,
    scrub: Scrub,
    has_wrong_clock: bool,
    fencing: Fencing<'a>,
    /// How the command ends, once the archive is sealed.
    end: Option<Done>,
}

/// Runs until it is told to stop.
pub fn run(args: &Run, hooks: &Hooks) -> Done {
    let (archive, options) = (Archive::new(&args.location)?, args.connect.reading_options()?);
    if archive.secret.as_ref().is_some_and(Secret::is_weak) {
        return Err(Failed::new(Exit::Usage, "the key file has little else than white space")
            .help("make one: openssl rand -hex 32 > FILE"));
    }
    let is_exposed = archive.name.starts_with("s3://") && archive.secret.is_none();
    if is_exposed && !args.unencrypted && archive.is_new()? {
        return Err(Failed::new(Exit::Usage, "a new archive in S3 needs an encryption key")
            .help("make one with `openssl rand -hex 32 > archive.key`, and add --key-file archive.key")
            .help("or add --unencrypted, if all who can read the bucket may read all of the data"));
    }
    let mut client = Client::new(options.clone());
    let cluster = cluster_id(&mut client)?;
    if buckets::system(&mut client)?.is_none() {
        return Err(Failed::new(Exit::Denied, "an archive needs a user who may read everything")
            .help("use one with `+@all ~*`"));
    }
    let mut tree = args.connect.tree(&options)?;
    // Only there can it read every znode without a password.
    if let Some(access) = tree.as_mut().filter(|_| matches!(upgrade(&options), Ok(Some(_)))) {
        access.through_http = Some(options.clone());
    }
    let id = archive.claim(&cluster)?;
    let metrics = Arc::<Mutex<Metrics>>::default();
    if let Some(address) = args.metrics {
        metrics::serve(address, &archive.name, Arc::clone(&metrics))?;
    }
    let (is_stopped, (sender, signals)) = (Arc::<AtomicBool>::default(), mpsc::channel());
    let flag = Arc::clone(&is_stopped);
    signals::watch(sender, Hangups::AsInherited, move || flag.store(true, Ordering::Relaxed))?;
    let lease = Lease::start(buckets::open_own(&options)?, &id, LEASE)?;
    let (client, last_key) = (buckets::open_own(&options)?, format!("last/{id}"));
    let status = Status::new(&id, &lease.owner, &archive.name, args);
    let (with_users, every, keep) = (!args.connect.without_users, args.every, args.keep);
    let (archive, is_stopped) = (&archive, &*is_stopped);
    let settings =
        &Settings { archive, options, hooks, cluster, with_users, every, keep, is_stopped };
    let (archiver, wants_new_base, is_pruning_due) = (None, args.new_base, true);
    let mut runner = Runner {
        args,
        settings,
        tree,
        lease,
        client,
        last_key,
        metrics,
        status,
        signals,
        archiver,
        wants_new_base,
        is_pruning_due,
        listed_at: None,
        scrub: Scrub::new(args.verify_every),
        has_wrong_clock: false,
        fencing: Fencing::new(archive, &settings.options, &id)?,
        end: None,
    };
    if args.once { runner.run_once() } else { runner.run() }?;
    runner.end.take().unwrap_or(Ok(()))
}

/// Whether the cluster's history includes a point, which it does not after a return to a snapshot
/// of its disks. If so, the number of the next point is noted in it.
fn follows(
    client: &mut Client,
    key: &str,
    last: &Point,
    next: Option<u64>,
) -> Result<bool, Failed> {
    transact(client, |txn| {
        let noted = txn.get(key)?.and_then(|it| str::from_utf8(&it).ok()?.parse::<u64>().ok());
        let follows = last.id == 0 || noted >= Some(last.number);
        if let Some(next) = next.filter(|_| follows) {
            // An archiver that has lost its lease must not take back its successor's number.
            let next = noted.filter(|_| last.id != 0).map_or(next, |noted| noted.max(next));
            txn.write(Command::write(["SET", key, &next.to_string()]));
        }
        Ok(follows)
    })
}

/// A service reports a conflict if it had to save data that is newer than the cut. The draft keeps
/// that data, so the next cut is quickly complete.
fn prepare(archiver: &mut Archiver, is_needed: bool) -> Result<Prepared, Failed> {
    for _ in 1..CUTS_MAX {
        match archiver.prepare(is_needed) {
            Err(failed) if failed.exit == Exit::Conflict => {}
            prepared => return prepared,
        }
    }
    archiver.prepare(is_needed)
}

impl Runner<'_> {
    fn run_once(&mut self) -> Done {
        let until = Instant::now() + 2 * LEASE;
        while Instant::now() < until && !self.is_stopped() {
            if let Some(term) = self.lease.term() {
                self.store_status();
                return self.attempt(term);
            }
            self.wait(Instant::now() + TICK);
        }
        Err(Failed::new(Exit::Conflict, "another `underpin archive run` is writing this archive"))
    }

    fn run(&mut self) -> Done {
        let (mut was_active, mut last_failure) = (None, None);
        let mut has_begun = false;
        while !self.is_stopped() {
            let (began, term) = (Instant::now(), self.lease.term());
            locked(&self.metrics).is_active = term.is_some();
            if was_active.replace(term.is_some()) != Some(term.is_some()) {
                say(&match term {
                    Some(_) => format!("archiving to {}", self.settings.archive.name),
                    None => {
                        "standing by: another archiver is active, or the cluster is down".into()
                    }
                });
                self.store_status();
            }
            let next = match term.map(|term| self.attempt(term)) {
                None => began + TICK,
                Some(Ok(())) => {
                    (has_begun, last_failure) = (true, None);
                    began + self.args.every
                }
                // A wrong key or a foreign archive does not go away.
                Some(Err(failed))
                    if !has_begun
                        && self.archiver.is_none()
                        && failed.exit != Exit::Unavailable =>
                {
                    return Err(failed);
                }
                Some(Err(failed)) => {
                    locked(&self.metrics).failures += 1;
                    if last_failure.replace(failed.what.clone()).as_ref() != Some(&failed.what) {
                        // Other advice is to run the command again, which is not needed.
                        let is_denied = failed.exit == Exit::Denied;
                        let lines = failed.lines.into_iter();
                        let lines = lines.filter(|line| is_denied || line.0 != "help");
                        let failed = Failed { lines: lines.collect(), ..failed };
                        print(&failed.line("note", "the archive falls behind until this is over"));
                    }
                    Instant::now() + self.args.every.min(RETRY_AFTER)
                }
            };
            self.wait(next);
        }
        Ok(())
    }

    fn is_stopped(&self) -> bool {
        self.end.is_some() || self.settings.is_stopped.load(Ordering::Relaxed)
    }

    /// Verifies files meanwhile, and returns early if one is damaged.
    fn wait(&mut self, until: Instant) {
        while !self.is_stopped() {
            let archiver = self.archiver.as_mut().filter(|it| it.1 == self.lease.term());
            let due =
                archiver.as_ref().filter(|it| it.0.head.point.id != 0).map(|_| self.scrub.due());
            let head = archiver.map(|(archiver, _)| &archiver.head);
            if let Some(flaw) = head.and_then(|head| self.scrub.step(self.settings.archive, head)) {
                return self.give_up_base(&flaw);
            }
            let Some(left) = until.checked_duration_since(Instant::now()) else { return };
            let pause = due.map_or(TICK, |due| due.saturating_duration_since(Instant::now()));
            if self.signals.recv_timeout(left.min(pause).min(TICK)).is_ok() {
                return;
            }
            // The primary serves nobody while it waits for its last point.
            if !pause.is_zero() && self.fencing.is_switching_over().unwrap_or(false) {
                return;
            }
            let tree = self.archiver.as_mut().and_then(|(archiver, _)| archiver.tree.as_mut());
            tree.into_iter().filter(|_| !pause.is_zero()).for_each(Mirror::keep);
        }
    }

    /// The next point will need no earlier file.
    fn give_up_base(&mut self, flaw: &str) {
        (self.archiver, self.wants_new_base) = (None, true);
        locked(&self.metrics).failures += 1;
        say(&format!("warning: {flaw}, so earlier points are damaged; everything is copied again"));
        self.status.set_damage(flaw);
        self.store_status();
    }

    /// Points have the cluster's time, whatever this machine's clock says.
    fn follow_clock(&mut self) -> Done {
        let ahead_ms = clock::follow(&mut self.client)?;
        if !std::mem::replace(&mut self.has_wrong_clock, ahead_ms != 0) && ahead_ms != 0 {
            let by = duration(ahead_ms.unsigned_abs());
            say(&format!("warning: this machine's clock differs from the cluster's by {by}"));
        }
        Ok(())
    }

    /// Takes a step, and tells the cluster how it went.
    fn attempt(&mut self, term: u64) -> Done {
        let done = self.step(term);
        // A step that a signal has interrupted is no failure.
        if done.is_ok() || !self.is_stopped() {
            self.status.set_failure(done.as_ref().err().map(|failed| &*failed.what));
            self.store_status();
        }
        done
    }

    /// A standby must not replace the status of the active archiver.
    fn store_status(&mut self) {
        if self.lease.term().is_some() {
            self.status.store(&mut self.client);
        }
    }

    /// Makes a point if anything has changed, and prunes.
    fn step(&mut self, term: u64) -> Done {
        refuse_standby(&self.settings.options)?;
        self.follow_clock()?;
        self.take_over(term)?;
        let head = &self.archiver.as_ref().expect("it has just taken over").0.head.point;
        if let Some(sealer) = self.fencing.find_seal(head.number)? {
            self.fencing.fence()?;
            self.end = Some(Err(self.fencing.sealed(&sealer)));
            return Ok(());
        }
        let is_last = self.fencing.is_switching_over()?;
        // A standby tells an idle primary from a lost one by its points.
        let is_needed = is_last || self.settings.archive.pinned()?.is_some();
        if !follows(&mut self.client, &self.last_key, head, None)? {
            say("warning: the cluster is older than the last point; everything is copied again");
            (self.archiver, self.wants_new_base) = (None, true);
            self.take_over(term)?;
        }
        let (archiver, known_in) = self.archiver.as_mut().expect("it has just taken over");
        if is_last {
            archiver.end_rests();
        }
        let prepared = prepare(archiver, is_needed)?;
        let is_thorough = self.listed_at.is_none_or(|at| at.elapsed() > LIST_AFTER);
        if let Some(name) = archiver.find_missing(is_thorough)? {
            return self.start_over(term, &name);
        }
        self.listed_at = is_thorough.then(Instant::now).or(self.listed_at);
        if let Some(point) = prepared.point {
            let lost = || Failed::new(Exit::Unavailable, "another archiver may have taken over");
            let Point { number, ended_ms, written_bytes, .. } = point;
            self.is_pruning_due |= point.is_checkpoint();
            if !follows(&mut self.client, &self.last_key, &archiver.head.point, Some(number))? {
                return Err(Failed::new(Exit::Unavailable, "the cluster has gone back in time"));
            }
            // A busy cluster may let the lease lapse during every attempt. That does no harm unless
            // another archiver has written meanwhile.
            let term = self.lease.term().ok_or_else(lost)?;
            // If publishing fails, the point may exist all the same.
            if known_in.take() != Some(term)
                && self.settings.archive.numbers()?.pop().unwrap_or(0) + 1 != number
            {
                return Err(lost());
            }
            let bytes = written_bytes + archiver.publish(point)?.ok_or_else(lost)?;
            (*known_in, self.wants_new_base) = (Some(term), false);
            self.fencing.note_own(number);
            let mut metrics = locked(&self.metrics);
            metrics.points += 1;
            metrics.bases += prepared.bases as u64;
            metrics.written_bytes += bytes;
            drop(metrics);
            let (time, bytes, bases) = (show_time(ended_ms), size(bytes), prepared.bases);
            put(&format!(
                "point {number} of {time}: {bytes} written, {bases} shards copied whole"
            ))?;
        } else if self.args.once {
            put(&format!("point {} is up to date", archiver.head.point.number))?;
        }
        let newest = &archiver.head.point;
        self.status.advance(newest.number, newest.ended_ms, prepared.began_ms);
        let mut metrics = locked(&self.metrics);
        (metrics.current_ms, metrics.oldest_ms) = (prepared.began_ms, prepared.oldest_ms);
        metrics.pause_ms_max = metrics.pause_ms_max.max(prepared.pause_ms);
        drop(metrics);
        if is_last && newest.older.is_empty() && self.fencing.seal(&archiver.head)? {
            self.end = Some(put("the archive is sealed for a switchover"));
            return Ok(());
        }
        self.prune()
    }

    /// Makes a point that needs no earlier file, because one is missing.
    fn start_over(&mut self, term: u64, missing: &str) -> Done {
        let was_base = self.archiver.take().is_none_or(|it| it.0.head.point.id == 0);
        self.wants_new_base = true;
        if was_base {
            let what = format!("{missing} has disappeared since it was written");
            return Err(Failed::new(Exit::Unavailable, what));
        }
        self.give_up_base(&format!("{missing} is missing"));
        self.step(term)
    }

    fn prune(&mut self) -> Done {
        let Some(keep) = self.args.keep.filter(|_| self.is_pruning_due) else { return Ok(()) };
        // A point goes only if it is old both by the cluster's clocks and by this machine's.
        self.settings
            .archive
            .prune(now_ms().min(clock::own_ms()).saturating_sub(keep.as_millis() as u64))?;
        self.is_pruning_due = false;
        Ok(())
    }

    /// Makes sure that the archiver builds on the last point.
    fn take_over(&mut self, term: u64) -> Done {
        let archive = self.settings.archive;
        if self.archiver.as_ref().is_some_and(|(_, known_in)| *known_in == Some(term)) {
            return Ok(());
        }
        let last = archive.numbers()?.pop().unwrap_or(0);
        if let Some((archiver, known_in)) = &mut self.archiver
            && archiver.head.point.number == last
        {
            *known_in = Some(term);
            return Ok(());
        }
        let after = |ended_ms| State {
            point: Point { number: last, ended_ms, ..Point::default() },
            ..State::default()
        };
        let head = match (last > 0).then(|| archive.state(last)) {
            None => after(0),
            Some(Ok(head)) => {
                archive.check_cluster(&head.point.cluster, &self.settings.cluster)?;
                locked(&self.metrics).current_ms = head.point.began_ms;
                if self.wants_new_base { after(head.point.ended_ms) } else { head }
            }
            Some(Err(failed)) if is_damage(&failed) => {
                // A wrong key must not begin a second archive in the same place.
                archive
                    .find(super::LATEST)
                    .map(drop)
                    .or_else(|it| if is_damage(&it) { Ok(()) } else { Err(it) })?;
                say(&format!("warning: {}; everything is copied again", failed.what));
                self.status.set_damage(&failed.what);
                after(0)
            }
            Some(Err(failed)) => return Err(failed),
        };
        let archiver = Archiver::new(self.settings, head, self.tree.clone().map(Mirror::new));
        // Nodes keep few changes, so they are fetched all the time. The thread ends with the archiver.
        let tracker = Arc::downgrade(&archiver.tracker);
        std::thread::spawn(move || {
            while let Some(pause) = tracker.upgrade().map(|tracker| locked(&tracker).poll()) {
                std::thread::sleep(pause);
            }
        });
        (self.archiver, self.listed_at) = (Some((archiver, Some(term))), None);
        Ok(())
    }
}
