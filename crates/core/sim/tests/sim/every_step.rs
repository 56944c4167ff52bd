//! A drop, a split and a move each run once for every message that they need, and that message's sender
//! or receiver loses its power. Afterwards every replica must have all other keys, and no dropped one.

#![allow(clippy::print_stdout)]

use base::{Bytes, KeyRange};
use handle::Later;
use handle::db::{Bucket, Database, Error, Range};
use std::time::Duration;
use underpin_sim::marks::Mark;
use underpin_sim::{Hosts, Operator, PlacedShard, PowerLoss, Run, run_hosted};

const DATA: Bucket = Bucket::system("_data");
const KEYS: u64 = 120;
/// The shard between the boundaries lies inside the dropped keys.
const BOUNDARIES: [u64; 2] = [30, 60];
const DROPPED: std::ops::Range<u64> = 26..64;
const PAGE_KEYS: usize = 3;
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Operation {
    Drop,
    Split,
    Move,
}

fn key(number: u64) -> Bytes {
    format!("key/{number:04}").into()
}

struct Test {
    hosts: Hosts,
    db: Database,
    operator: Operator,
}

impl Test {
    async fn run(self, operation: Operation, loss: PowerLoss) -> Result<(), String> {
        while self.fill().await.is_err() {
            self.db.sleep(PAUSE).await;
        }
        for (before, at) in BOUNDARIES.into_iter().enumerate() {
            self.split(at, before + 2).await;
        }
        if operation != Operation::Drop {
            self.drop_keys().await;
        }
        self.db.sleep(5 * PAUSE).await;
        self.hosts.aim(Some(loss));
        match operation {
            Operation::Drop => self.drop_keys().await,
            Operation::Split => self.split(90, 4).await,
            Operation::Move => self.move_replica().await,
        }
        self.hosts.aim(None);
        for replica in 0..3 {
            for (shard, nodes) in self.shards().await {
                while !self.operator.transfer(shard, nodes[replica]).await {
                    self.db.sleep(PAUSE).await;
                    if !self.shards().await.contains(&(shard, nodes.clone())) {
                        break;
                    }
                }
            }
            self.check().await?;
        }
        Ok(())
    }

    /// Only one attempt takes effect, however late the others arrive.
    async fn fill(&self) -> Result<(), Error> {
        let fill = |txn: handle::db::Transaction| async move {
            if txn.get(&DATA, key(0)).await?.is_none() {
                (0..KEYS).for_each(|number| txn.set(&DATA, key(number), key(number)));
            }
            Ok(())
        };
        self.db.transact(fill).await
    }

    async fn shards(&self) -> Vec<PlacedShard> {
        loop {
            match self.operator.settled_shards().await {
                shards if shards.is_empty() => self.db.sleep(PAUSE).await,
                shards => return shards,
            }
        }
    }

    /// Splits the last shard, so that there are `count` of them.
    async fn split(&self, at: u64, count: usize) {
        while let shards = self.shards().await
            && shards.len() < count
        {
            self.operator.split(shards[shards.len() - 1].0, key(at)).await;
            self.db.sleep(PAUSE).await;
        }
    }

    async fn move_replica(&self) {
        let before = self.shards().await.pop().expect("there are shards");
        while self.shards().await.contains(&before) {
            self.operator.move_replica(before.clone()).await;
            self.db.sleep(PAUSE).await;
        }
    }

    async fn drop_keys(&self) {
        let mut rest = Some(KeyRange { start: key(DROPPED.start), end: Some(key(DROPPED.end)) });
        while let Some(keys) = rest.clone() {
            match self.db.drop_part(&DATA, keys, PAGE_KEYS).await {
                Ok(next) => rest = next,
                Err(_) => self.db.sleep(PAUSE).await,
            }
        }
    }

    async fn check(&self) -> Result<(), String> {
        let kept = (0..KEYS).filter(|number| !DROPPED.contains(number));
        let expected = Vec::from_iter(kept.map(|number| (key(number), key(number))));
        loop {
            self.db.sleep(PAUSE).await;
            match self.db.range(&DATA, &Range::prefix("")).await {
                Ok(found) if found == expected => return Ok(()),
                Ok(found) => return Err(format!("there are {found:?}")),
                Err(_) => {}
            }
        }
    }
}

/// Aims at every `stride`th message, until the operation ends before its power loss.
fn explore(operation: Operation, seed: u64, stride: usize) {
    let mut runs = 0;
    for after_messages in (0..).step_by(stride) {
        for hits_sender in [true, false] {
            let loss = PowerLoss { after_messages, hits_sender };
            let test = |hosts: Hosts| -> Later<Result<(), String>> {
                let (db, operator) = (hosts.database(0, hosts.world()), hosts.operator("_data"));
                Box::pin(Test { hosts, db, operator }.run(operation, loss))
            };
            let report = run_hosted(Run { nodes: 4, seconds: 0, ..Run::of(seed) }, &test, None);
            assert_eq!(report.violation, None, "{operation:?}, seed {seed}, {loss:?}");
            if report.totals.marks.count(Mark::Ambushed) == 0 {
                assert!(after_messages >= 20, "{operation:?} needs too few messages");
                return println!("{operation:?}, seed {seed}: {runs} power losses");
            }
            runs += 1;
        }
    }
}

/// The zoo's hunts leave no message out.
fn stride() -> usize {
    if std::env::var_os("UNDERPIN_ZOO").is_some() { 1 } else { 13 }
}

#[test]
fn a_drop_survives_a_power_loss() {
    explore(Operation::Drop, 1, stride());
}

#[test]
fn a_split_survives_a_power_loss() {
    explore(Operation::Split, 1, stride());
}

#[test]
fn a_move_survives_a_power_loss() {
    explore(Operation::Move, 1, stride());
}

#[test]
#[ignore = "deep tier"]
fn deep_drops_splits_and_moves_survive_a_power_loss_at_every_message() {
    for operation in [Operation::Drop, Operation::Split, Operation::Move] {
        (1..=3).for_each(|seed| explore(operation, seed, 1));
    }
}
