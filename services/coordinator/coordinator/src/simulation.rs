//! Coordinators in the simulator, while calls to participants are lost, repeated, delayed and
//! reordered. `UNDERPIN_SEEDS` says in how many worlds.

use crate::coordinator::Coordinator;
use crate::driver::{Driver, Options};
use crate::error::{Error, Result};
use crate::participants::Participants;
use crate::transaction::plan::{Request, Step};
use crate::transaction::progress::{Call, Outcome, Policy};
use crate::transaction::requests::Registration;
use crate::transaction::{Protocol, Status, Transaction};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use handle::Later;
use handle::db::Database;
use sim::{Run, run_service};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SECONDS: u64 = 6;
const BRANCHES: [&str; 2] = ["01", "02"];

/// A fault that is built in on purpose, and that the checker must find.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    LostCallCountsAsSuccess,
    BarrierLetsLateActionThrough,
    BarrierUndoesWhatNeverRan,
}

/// Participants with barriers, behind a bad network. Rows and effects are (gid, branch, op).
#[derive(Clone)]
struct Banks {
    db: Database,
    bug: Option<Bug>,
    rows: Arc<Mutex<BTreeSet<[String; 3]>>>,
    effects: Arc<Mutex<Vec<[String; 3]>>>,
}

impl Banks {
    fn apply(&self, gid: &str, branch: &str, op: &str) -> Outcome {
        let key = |op: &str| [gid, branch, op].map(str::to_owned);
        let mut rows = self.rows.lock().unwrap();
        let undone = match op {
            "compensate" => Some("action"),
            "cancel" => Some("try"),
            _ => None,
        };
        let never_ran = undone.is_some_and(|undone| match self.bug {
            Some(Bug::BarrierLetsLateActionThrough) => !rows.contains(&key(undone)),
            _ => rows.insert(key(undone)),
        });
        if matches!(op, "action" | "try") && !rows.contains(&key(op)) && self.chance(15) {
            return Outcome::Failure("no money".into());
        }
        if rows.insert(key(op)) && (!never_ran || self.bug == Some(Bug::BarrierUndoesWhatNeverRan))
        {
            self.effects.lock().unwrap().push(key(op));
        }
        Outcome::Success
    }

    async fn send(&self, gid: &str, branch: &str, op: &str) -> Outcome {
        if self.chance(30) {
            let (banks, [gid, branch, op]) = (self.clone(), [gid, branch, op].map(str::to_owned));
            self.db.spawn(async move {
                banks.pause(3000).await;
                banks.apply(&gid, &branch, &op);
            });
        }
        self.pause(250).await;
        if self.chance(15) {
            let lost = Outcome::Error("the call was lost".into());
            return if self.bug == Some(Bug::LostCallCountsAsSuccess) {
                Outcome::Success
            } else {
                lost
            };
        }
        let outcome = self.apply(gid, branch, op);
        if self.chance(15) { Outcome::Error("the answer was lost".into()) } else { outcome }
    }

    fn chance(&self, percent: u64) -> bool {
        self.db.random() % 100 < percent
    }

    async fn pause(&self, ms_max: u64) {
        self.db.sleep(Duration::from_millis(self.db.random() % ms_max)).await;
    }
}

impl Participants for Banks {
    fn check(&self, _: &str, _: &str, _: Protocol) -> Result<()> {
        Ok(())
    }

    fn call<'a>(&'a self, txn: &'a Transaction, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(self.send(&txn.gid, &call.branch_id, &call.op))
    }
}

/// Runs a saga, a concurrent saga or a TCC transaction. It succeeds if the client is told so.
async fn client(node: Coordinator, banks: Banks, number: usize) -> Result<()> {
    banks.pause(SECONDS * 1000).await;
    let (gid, tcc) = (number.to_string(), number.is_multiple_of(3));
    let mut request = Request { gid: gid.clone(), timeout_to_fail: 1, ..Request::default() };
    if tcc {
        request.trans_type = "tcc".into();
        node.prepare(&request).await?;
        let urls = ["confirm", "cancel"].map(|op| (op.to_owned(), "bank".to_owned())).into();
        for branch in BRANCHES {
            node.register(&gid, &Registration::parse("tcc", branch, &Bytes::new(), &urls)?).await?;
            if banks.send(&gid, branch, "try").await != Outcome::Success {
                node.abort(&request).await?;
                return Err(Error::Conflict("a try failed".into()));
            }
        }
    } else {
        request.trans_type = "saga".into();
        request.steps = vec![Step { action: "bank".into(), compensate: Some("bank".into()) }; 2];
        request.payloads = vec![Bytes::new(); 2];
        request.custom_data = format!(r#"{{"concurrent": {}}}"#, number % 3 == 1);
        request.wait_result = true;
    }
    node.submit(&request).await
}

async fn world(dbs: Vec<Database>, bug: Option<Bug>) -> std::result::Result<(), String> {
    let db = dbs[0].clone();
    let banks = Banks { db: db.clone(), bug, rows: Arc::default(), effects: Arc::default() };
    let policy = Policy {
        timeout_ms: 1000,
        request_timeout_ms: 200,
        retry_interval_ms: 50,
        retry_interval_max_ms: 200,
        stuck_after_ms: 2000,
    };
    let (retention, scan_interval) = (Duration::from_secs(3600), Duration::from_millis(300));
    let options = Options { policy, retention, retries_per_second: 20, scan_interval };
    let node = |db| {
        let driver =
            Driver::new(db, options.clone().into(), Arc::new(banks.clone()), &Default::default());
        Coordinator::new(driver)
    };
    let nodes: Vec<Coordinator> = dbs.into_iter().map(node).collect();
    nodes.iter().for_each(Coordinator::scan);
    let start = |n: usize| db.spawn(client(nodes[n / 3 % nodes.len()].clone(), banks.clone(), n));
    let mut told = Vec::new();
    for task in (0..60).map(start).collect::<Vec<_>>() {
        told.push(task.await);
    }
    let mut statuses = Vec::new();
    while statuses.len() < told.len() {
        match nodes[0].query(&statuses.len().to_string()).await.map(|txn| txn.map(|t| t.status)) {
            Ok(status) if status.is_none_or(Status::is_final) => statuses.push(status),
            _ => db.sleep(Duration::from_millis(100)).await,
        }
    }
    // The last delayed calls arrive.
    db.sleep(Duration::from_secs(3)).await;
    let effects = banks.effects.lock().unwrap();
    for (number, (status, told)) in statuses.iter().zip(&told).enumerate() {
        let succeeded = *status == Some(Status::Succeed);
        if if succeeded { matches!(told, Err(Error::Conflict(_))) } else { told.is_ok() } {
            return Err(format!("{number} ended as {status:?}, but its client was told {told:?}"));
        }
        for branch in BRANCHES.iter().filter(|_| status.is_some()) {
            let own =
                effects.iter().filter(|[gid, id, _]| *gid == number.to_string() && id == branch);
            let ops: Vec<&str> = own.map(|[_, _, op]| op.as_str()).collect();
            let whole = match ops[..] {
                ["action"] | ["try", "confirm"] => succeeded,
                [] | ["action", "compensate"] | ["try", "cancel"] => !succeeded,
                _ => false,
            };
            if !whole {
                return Err(format!(
                    "not atomic: {number} is {status:?}, and {branch} did {ops:?}"
                ));
            }
        }
    }
    Ok(())
}

fn violation(seed: u64, bug: Option<Bug>) -> Option<String> {
    let service = |dbs| -> Later<_> { Box::pin(world(dbs, bug)) };
    run_service(Run { seconds: SECONDS, ..Run::of(seed) }, &service, None).violation
}

#[test]
fn every_transaction_is_wholly_confirmed_or_wholly_compensated() {
    explore(2);
}

#[test]
#[ignore = "deep tier"]
fn deep_every_transaction_is_wholly_confirmed_or_wholly_compensated() {
    explore(4);
}

fn explore(default_seeds: u64) {
    let seeds =
        std::env::var("UNDERPIN_SEEDS").map_or(default_seeds, |seeds| seeds.parse().unwrap());
    for seed in 1..=seeds {
        assert_eq!(violation(seed, None), None, "seed {seed}");
    }
}

#[test]
fn bugs_that_are_built_in_are_found() {
    use Bug::{BarrierLetsLateActionThrough, BarrierUndoesWhatNeverRan, LostCallCountsAsSuccess};
    for bug in [LostCallCountsAsSuccess, BarrierLetsLateActionThrough, BarrierUndoesWhatNeverRan] {
        let mut found = (1..=20).filter_map(|seed| violation(seed, Some(bug)));
        assert!(found.any(|violation| violation.contains("not atomic")), "{bug:?}");
    }
}
