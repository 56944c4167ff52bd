//! What a primary does about a standby: it stops serving clients, for a switchover or after a seal.
//!
//! | key in the commands' own bucket | meaning |
//! | --- | --- |
//! | `switchover/ID` | no node serves clients, so the next point of this archive is the last |
//! | `sealed/ID` | its seal has fenced the cluster, and does not do so again |
//! | `lossless/ID` | the archive may have this cluster's own seal, which says that nothing is lost but the keys on the value's lines |

use super::{Switchover, Unfence, cluster};
use crate::archive::status::ids_at;
use crate::archive::store::{self, Archive};
use crate::archive::{LATEST, LocationArgs, left_out};
use crate::backup::buckets;
use client::{Client, Command, Options, Value};
use cmdline::Done;
use cmdline::session::Session;
use kit::cli::report::{Exit, Failed, put, say};
use kit::standby::State;
use std::time::Duration;
use wire::visitor::MAINTENANCE;

const SEALED: &str = "the archive is sealed; on the standby, run: underpin standby promote";
const POLL: Duration = Duration::from_millis(100);

/// The archiver's part.
pub struct Fencing<'a> {
    archive: &'a Archive,
    id: String,
    own: Client,
    session: Session,
    /// A point that is known to be no seal.
    unsealed: u64,
}

impl<'a> Fencing<'a> {
    pub fn new(archive: &'a Archive, options: &Options, id: &str) -> Result<Fencing<'a>, Failed> {
        let (own, session) = (buckets::open_own(options)?, Session::new(options.clone()));
        Ok(Fencing { archive, id: id.to_owned(), own, session, unsealed: 0 })
    }

    /// The archiver has published this point.
    pub fn note_own(&mut self, number: u64) {
        self.unsealed = number;
    }

    /// The cluster that has sealed the archive, with the last known point or the one after it.
    pub fn find_seal(&mut self, last: u64) -> Result<Option<String>, Failed> {
        if self.unsealed != last
            && let Some(sealer) = self.archive.sealed_by(last)?
        {
            return Ok(Some(sealer));
        }
        self.unsealed = last;
        self.archive.sealed_by(last + 1)
    }

    pub fn is_switching_over(&mut self) -> Result<bool, Failed> {
        has(&mut self.own, "switchover", &self.id)
    }

    /// Seals the archive behind its last point, unless the switchover has been given up.
    pub fn seal(&mut self, head: &store::State) -> Result<bool, Failed> {
        set(&mut self.own, "lossless", &self.id, &left_out::names(head).join("\n"))?;
        let last = &head.point;
        let is_sealed =
            self.is_switching_over()? && self.archive.seal(last, Some(&last.cluster))?;
        if is_sealed { self.fence().map(|()| true) } else { Ok(false) }
    }

    /// Closes the cluster, unless this seal has done so before.
    pub fn fence(&mut self) -> Done {
        if !has(&mut self.own, "sealed", &self.id)? {
            cluster::change(&self.session, (State::Open, State::Fenced))?;
            set(&mut self.own, "sealed", &self.id, "")?;
        }
        delete(&mut self.own, &format!("switchover/{}", self.id))
    }

    /// The failure with which the archiver ends.
    pub fn sealed(&self, sealer: &str) -> Failed {
        let what = format!(
            "{} was sealed by the cluster {sealer}, for a standby to take over",
            self.archive.name
        );
        Failed::new(Exit::Conflict, what)
            .help("`underpin status` says whether this cluster is fenced; if it stays in use, give it a new location")
    }
}

/// Closes the primary, and waits until its archiver has sealed the archive.
pub fn switchover(args: &Switchover) -> Done {
    let options = cluster::options(&args.connect, MAINTENANCE)?;
    let session = Session::new(options.clone());
    let was_open = cluster::state(&session)? == State::Open;
    let (ids, mut own) = (ids_at(&options, &args.location)?, buckets::open_own(&options)?);
    let mut active = None;
    for id in ids {
        if !was_open && has(&mut own, "sealed", &id)? {
            return report_seal(&mut own, &id);
        }
        active = has(&mut own, "lease", &id)?.then_some(id).or(active);
    }
    let id = active.ok_or_else(|| {
        Failed::new(Exit::Conflict, format!("no archiver writes {}", args.location))
            .help("start one: underpin archive run")
    })?;
    let unconfirmed = cluster::change(&session, (State::Open, State::Fenced))?;
    if let Some(node) = unconfirmed.first() {
        if was_open {
            cluster::change(&session, (State::Fenced, State::Open))?;
        }
        let what = format!("node {node} has not confirmed that it takes no more writes");
        return Err(
            Failed::new(Exit::Unavailable, what).help("start it or remove it, and try again")
        );
    }
    set(&mut own, "switchover", &id, "")?;
    say(
        "the primary serves no clients; waiting for its last point. To give up: underpin standby unfence",
    );
    let mut is_archiving = true;
    while has(&mut own, "switchover", &id)? {
        if is_archiving && !has(&mut own, "lease", &id)? && has(&mut own, "switchover", &id)? {
            say("warning: the archiver has gone; start it again: underpin archive run");
            is_archiving = false;
        }
        std::thread::sleep(POLL);
    }
    if !has(&mut own, "sealed", &id)? {
        return Err(Failed::new(Exit::Conflict, "the switchover was given up"));
    }
    report_seal(&mut own, &id)
}

/// Fails if the last point has left out keys, while the switchover can still be given up.
fn report_seal(own: &mut Client, id: &str) -> Done {
    let keys =
        own.call(&Command::read(["GET", &format!("lossless/{id}")])).map_err(Failed::call)?;
    let Some(keys) = keys.text().filter(|keys| !keys.is_empty()) else { return put(SEALED) };
    let what = "the archive is sealed, but has left out keys whose last writes a promotion loses";
    let failed = keys.lines().fold(Failed::new(Exit::No, what), |it, key| it.line("key", key));
    let remedy = left_out::REMEDY;
    Err(failed.help(format!("to keep them, run `underpin standby unfence`; then, {remedy}")))
}

/// Opens a fenced primary.
pub fn unfence(args: &Unfence) -> Done {
    let options = cluster::options(&args.connect, MAINTENANCE)?;
    let session = Session::new(options.clone());
    match cluster::state(&session)? {
        State::Fenced => {}
        State::Open => return put("the cluster is not fenced"),
        _ => {
            return Err(Failed::new(
                Exit::Conflict,
                "the cluster is a standby, expected a fenced primary",
            )
            .help("a standby serves clients after: underpin standby promote"));
        }
    }
    let mut own = buckets::open_own(&options)?;
    for id in ids_with(&mut own, "switchover")? {
        delete(&mut own, &format!("switchover/{id}"))?;
    }
    for id in ids_with(&mut own, "lossless")? {
        withdraw(args, (&options, &mut own), &id)?;
    }
    cluster::change(&session, (State::Fenced, State::Open))?;
    put("the cluster serves clients again; make sure that no promoted standby does too")
}

/// Keeps a standby from believing that this cluster has taken no write since its seal.
fn withdraw(args: &Unfence, (options, own): (&Options, &mut Client), id: &str) -> Done {
    let is_its = |it: &&String| ids_at(options, it).is_ok_and(|ids| ids.iter().any(|it| it == id));
    let Some(location) = args.location.as_ref().filter(is_its).cloned() else {
        return Err(Failed::new(Exit::Usage, "a switchover has sealed this cluster's archive")
            .help(
                "add its location, as its archiver was given it, so that the seal is withdrawn",
            ));
    };
    let (s3_endpoint, key_file) = (args.s3_endpoint.clone(), args.key_file.clone());
    let archive = Archive::new(&LocationArgs { location, s3_endpoint, key_file })?;
    let last = archive.find_intact(LATEST)?.point;
    let is_withdrawn = match &last.sealed_by {
        Some(sealer) => *sealer == last.cluster && archive.seal(&last, None)?,
        None => true,
    };
    if is_withdrawn {
        // The archiver must find that the last point belongs to this cluster's history.
        let note =
            Command::repeatable(["SET", &format!("last/{id}"), &(last.number + 1).to_string()]);
        own.call(&note).map_err(Failed::call)?;
        delete(own, &format!("sealed/{id}"))?;
        say("the seal is withdrawn; start the archiver and the follower again");
    } else {
        say("warning: a standby has been promoted, so this cluster needs a new archive");
    }
    delete(own, &format!("lossless/{id}"))
}

fn ids_with(own: &mut Client, what: &str) -> Result<Vec<String>, Failed> {
    let keys = own.call(&Command::read(["KEYS", &format!("{what}/*")])).map_err(Failed::call)?;
    let keys = keys.items().unwrap_or_default().iter().filter_map(Value::text);
    Ok(keys.filter_map(|key| Some(key.split_once('/')?.1.to_owned())).collect())
}

fn delete(own: &mut Client, key: &str) -> Done {
    own.call(&Command::repeatable(["DEL", key])).map(drop).map_err(Failed::call)
}

fn has(own: &mut Client, what: &str, id: &str) -> Result<bool, Failed> {
    let found = own.call(&Command::read(["EXISTS", &format!("{what}/{id}")]));
    Ok(found.map_err(Failed::call)?.integer() == Some(1))
}

fn set(own: &mut Client, what: &str, id: &str, value: &str) -> Done {
    let set = Command::repeatable(["SET", &format!("{what}/{id}"), value]);
    own.call(&set).map(drop).map_err(Failed::call)
}
