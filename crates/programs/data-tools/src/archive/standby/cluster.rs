//! The state of a cluster, and the record of a standby's progress.

use crate::archive::point::Point;
use crate::backup::PATIENCE;
use crate::backup::journal::RestoreJournal;
use client::Options;
use cmdline::connect::Connect;
use cmdline::session::Session;
use kit::cli::Session as _;
use kit::cli::report::{Exit, Failed};
use kit::standby::{PATH, PROGRESS, State};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// A node waits for the others to confirm a change.
const CHANGE_MAX: Duration = Duration::from_secs(60);

/// How far a standby has come. The nodes show `location`, the point's `began_ms`, `failure`
/// and `stale`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    pub location: String,
    /// The primary's id.
    pub primary: String,
    /// The last point that is stored whole.
    pub point: Option<Mark>,
    /// The point that is being stored, how many of its steps are done, and the version that has
    /// counted them.
    pub next: Option<(Mark, usize, String)>,
    /// Set while an earlier copy is being deleted.
    pub is_clearing: bool,
    pub failure: Option<String>,
    /// The keys that the last point has [left out](crate::archive::left_out).
    pub stale: Vec<String>,
    /// By how much the time of the last point that was followed lay ahead of the standby's clocks.
    pub lead_ms: u64,
    /// Set once a promotion is decided.
    pub promotion: Option<Promotion>,
}

/// Names a point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Mark {
    pub number: u64,
    id: String,
    pub began_ms: u64,
    /// When the standby first read it, by its own clock.
    pub seen_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Promotion {
    Failover,
    Switchover,
    Drill,
}

impl Mark {
    pub fn of(point: &Point, seen_ms: u64) -> Mark {
        Mark {
            number: point.number,
            id: format!("{:032x}", point.id),
            began_ms: point.began_ms,
            seen_ms,
        }
    }

    pub fn names(&self, point: &Point) -> bool {
        self.id == format!("{:032x}", point.id)
    }
}

impl Record {
    /// The record as it is now, which a follower may still be changing.
    pub fn read(options: &Options) -> Result<Option<Record>, Failed> {
        RestoreJournal::open(options, PROGRESS, None)?.1.map(Record::of).transpose()
    }

    pub fn of(entry: Value) -> Result<Record, Failed> {
        serde_json::from_value(entry).map_err(|why| {
            Failed::new(Exit::Usage, format!("the standby's progress cannot be read: {why}"))
                .help("use the version that has written it")
        })
    }
}

/// Fails for a cluster that must not be saved, since it gets a part of its data only at its promotion.
pub fn refuse_standby(options: &Options) -> Result<(), Failed> {
    if Record::read(options)?.is_none() {
        return Ok(());
    }
    let what = "the cluster is a standby, which is complete only after `underpin standby promote`";
    Err(Failed::new(Exit::Unavailable, what).help("save the primary instead"))
}

/// The options of connections with this name.
pub fn options(connect: &Connect, name: &str) -> Result<Options, Failed> {
    let options = connect.options(0)?;
    Ok(Options { timeout: options.timeout.max(PATIENCE), name: Some(name.into()), ..options })
}

pub fn state(session: &Session) -> Result<State, Failed> {
    let answer = session.json("GET", PATH, None, Duration::ZERO)?;
    let name = if answer.status == 404 { Value::Null } else { answer.json()?["state"].take() };
    name.as_str().and_then(State::parse).ok_or_else(|| {
        Failed::new(Exit::Usage, "the node's version knows no standby").help("upgrade the cluster")
    })
}

/// Changes the state, unless that is done. Returns the nodes that have not confirmed it.
pub fn change(session: &Session, (from, to): (State, State)) -> Result<Vec<u64>, Failed> {
    let body = json!({"from": from.name(), "to": to.name()});
    let answer = session.json("PUT", PATH, Some(&body), CHANGE_MAX)?.json()?;
    Ok(answer["unconfirmed"].as_array().into_iter().flatten().filter_map(Value::as_u64).collect())
}
