//! `underpin standby promote`: decides whether a standby may take over, and brings it to the last point.

use super::cluster::{self, Promotion, Record};
use super::follower::{Follower, Found, check_primary};
use super::{Promote, opening};
use crate::archive::point::Point;
use crate::archive::store::Archive;
use crate::archive::{LATEST, show_time};
use crate::backup::refusals::Refusals;
use crate::backup::{Hooks, clock, cluster_id, counters, now_ms};
use client::{Client, Options};
use cmdline::Done;
use cmdline::session::Session;
use kit::cli::report::{Exit, Failed, put, say};
use kit::cli::units::duration;
use kit::standby::State;
use std::thread::sleep;
use std::time::{Duration, Instant};
use wire::visitor::{FOLLOWER, MAINTENANCE};

/// The interval of an archiver that does not name its own.
const EVERY_MS: u64 = 15_000;
/// The archive must be without a new point for two of its intervals and this long, but no longer than
/// the second time.
const QUIET_MS: (u64, u64) = (2_000, 300_000);
const POLL: Duration = Duration::from_millis(250);
/// How long the follower may take to notice the promotion.
const HANDOVER_MAX: Duration = Duration::from_secs(120);

pub fn promote(args: &Promote, hooks: &Hooks) -> Done {
    let archive = Archive::new(&args.location)?;
    let options = cluster::options(&args.connect, MAINTENANCE)?;
    let session = Session::new(options.clone());
    let writing = Options { name: Some(FOLLOWER.into()), ..options.clone() };
    let standing = cluster::state(&session)?;
    let record =
        Record::read(&options)?.filter(|it| standing != State::Open || it.promotion.is_some());
    let Some(record) = record.filter(|_| standing != State::Fenced) else {
        let what =
            format!("the cluster is {}, expected a standby with a whole point", standing.name());
        return Err(Failed::new(Exit::Conflict, what)
            .help("if it has been promoted, nothing is left to do; otherwise check --endpoint"));
    };
    let take_over = |options, standing| {
        let mut follower = Follower::new((&archive, hooks), (options, &session), standing)?;
        follower.without_secrets = args.without_secrets;
        Ok::<_, Failed>(follower)
    };
    if standing == State::Open {
        opening::conclude(&mut take_over(&options, standing)?, &args.connect.flags())?;
        return name_stale(&record);
    }
    let mut promotion = match record.promotion {
        Some(decided) if (decided == Promotion::Drill) == args.drill => decided,
        Some(_) => {
            let what = "an interrupted promotion was begun with other flags";
            let flag = if args.drill { "without" } else { "with" };
            return Err(Failed::new(Exit::Conflict, what).help(format!("repeat it {flag} --drill")));
        }
        None => decide(args, &archive, &options, &record)?,
    };
    if standing == State::Standby {
        cluster::change(&session, (State::Standby, State::Promoting))?;
    }
    let began = Instant::now();
    let mut follower = loop {
        match take_over(&writing, State::Promoting) {
            Err(failed) if failed.exit == Exit::Conflict && began.elapsed() < HANDOVER_MAX => {}
            follower => break follower?,
        }
    };
    follower.record.promotion = Some(promotion);
    follower.save()?;
    let is_complete = standing == State::Opening || catch_up(&mut follower, args.skip_damaged)?;
    if !is_complete && promotion == Promotion::Switchover {
        promotion = Promotion::Failover;
        follower.record.promotion = Some(promotion);
        follower.save()?;
    }
    let margin = match promotion {
        Promotion::Switchover => args.margin.after_switchover(),
        Promotion::Failover | Promotion::Drill => args.margin.after_loss(),
    };
    let mut refused = Refusals::default();
    if standing != State::Opening {
        opening::store_rest(&mut follower, margin, &mut refused)?;
    }
    let Point { number, began_ms, older, .. } = opening::last_point(&mut follower)?.point;
    counters::raise_in_services(&session, State::Promoting, None, margin)?;
    follower.unpin();
    drop(follower);
    let mut follower = take_over(&options, State::Open)?;
    cluster::change(&session, (State::Opening, State::Open))?;
    opening::conclude(&mut follower, &args.connect.flags())?;
    let time = show_time(older.iter().map(|it| it.1).fold(began_ms, u64::min));
    put(&match promotion {
        Promotion::Switchover if !follower.record.stale.is_empty() || !refused.0.is_empty() => {
            format!("promoted at point {number}")
        }
        Promotion::Switchover => {
            format!("promoted at point {number}; no write is lost")
        }
        Promotion::Drill => {
            format!("opened a copy of point {number}, with the writes before {time}")
        }
        Promotion::Failover => {
            format!("promoted at point {number}; the primary's writes since {time} may be lost")
        }
    })?;
    name_stale(&follower.record)?;
    refused.report().map_err(|failed| failed.line("note", "the cluster is open"))
}

fn name_stale(record: &Record) -> Done {
    if record.stale.is_empty() {
        return Ok(());
    }
    let what =
        "the cluster is open, but the keys that the archive has left out are stale or missing";
    let failed = Failed::new(Exit::No, what);
    Err(record.stale.iter().fold(failed, |failed, key| failed.line("key", key)))
}

/// Checks that the standby may take over, and seals the archive unless this is a drill.
fn decide(
    args: &Promote,
    archive: &Archive,
    options: &Options,
    record: &Record,
) -> Result<Promotion, Failed> {
    let Some(own) = &record.point else {
        return Err(Failed::new(Exit::Conflict, "the standby has no whole point yet")
            .help("let `underpin standby follow` finish its copy"));
    };
    let numbers = archive.some_numbers()?;
    let number = numbers[numbers.len() - 1];
    let newest = archive.search(numbers, LATEST)?.unwrap_or_default();
    check_primary(record, archive, &newest.cluster)?;
    if args.drill {
        return Ok(Promotion::Drill);
    }
    let mut client = Client::new(options.clone());
    let cluster = cluster_id(&mut client)?;
    let is_primary = |sealer: Option<&String>| sealer == Some(&record.primary);
    let promotion = match &newest.sealed_by {
        sealer if is_primary(sealer.as_ref()) => Promotion::Switchover,
        Some(sealer) if *sealer == cluster => {
            let is_planned = is_primary(archive.sealed_by(newest.number - 1)?.as_ref());
            return Ok(if is_planned { Promotion::Switchover } else { Promotion::Failover });
        }
        Some(sealer) => {
            let what = format!("the cluster {sealer} has been promoted already");
            return Err(
                Failed::new(Exit::Conflict, what).help("open this one as a copy with --drill")
            );
        }
        None if !args.primary_is_lost => {
            return Err(Failed::new(
                Exit::Usage,
                "a promotion stops the primary, and loses its last writes",
            )
            .help("if the primary is out of use, add --primary-is-lost")
            .help("if it works, first run `underpin standby switchover` there, or add --drill"));
        }
        None => {
            clock::follow(&mut client)?;
            let seen_ms = if own.names(&newest) { own.seen_ms } else { now_ms() };
            await_quiet(archive, number, (seen_ms, newest.every_ms))?;
            Promotion::Failover
        }
    };
    // A damaged point may follow the newest readable one.
    if archive.seal(&Point { number, ..newest }, Some(&cluster))? {
        Ok(promotion)
    } else {
        Err(still_arriving())
    }
}

/// Fails if another point follows this one, which was seen at a time, within two of its intervals.
fn await_quiet(archive: &Archive, number: u64, (seen_ms, every_ms): (u64, u64)) -> Done {
    let every_ms = if every_ms == 0 { EVERY_MS } else { every_ms };
    let until_ms = seen_ms + (2 * every_ms + QUIET_MS.0).min(QUIET_MS.1);
    if let Some(left_ms) = until_ms.checked_sub(now_ms()) {
        say(&format!("waiting {} to see whether points still arrive", duration(left_ms)));
    }
    while now_ms() < until_ms {
        if archive
            .location
            .get(&crate::archive::point::file_name(number + 1), Some(0..1))?
            .is_some()
        {
            return Err(still_arriving());
        }
        sleep(POLL);
    }
    Ok(())
}

fn still_arriving() -> Failed {
    Failed::new(Exit::Conflict, "points still arrive, so the primary works")
        .help("run `underpin standby switchover` there, or stop its archiver first")
}

/// Applies the points that the archive has now. Returns whether it could apply all.
fn catch_up(follower: &mut Follower, skips_damaged: bool) -> Result<bool, Failed> {
    let last = follower.archive.numbers()?.pop().unwrap_or(0);
    let is_behind =
        |it: &Record| it.next.is_some() || it.point.as_ref().is_none_or(|it| it.number < last);
    while is_behind(&follower.record) {
        let flaw = match follower.advance()? {
            Found::Point => continue,
            Found::Nothing => Failed::new(Exit::No, "a point before the newest one is missing"),
            Found::Damage(flaw) => flaw,
        };
        if follower.record.next.is_some() {
            return Err(flaw.help(
                "the standby has a part of that point; restore the archive into a new cluster",
            ));
        } else if !skips_damaged {
            return Err(flaw.help("to give up the points from there on, add --skip-damaged"));
        }
        say(&format!("warning: {}; the points from there on are given up", flaw.what));
        return Ok(false);
    }
    Ok(true)
}
