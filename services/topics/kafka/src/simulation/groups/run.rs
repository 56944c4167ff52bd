//! One run: the group's members, the faults that strike them, and the wait for the group to converge.

use super::cluster::{BROKERS, Cluster};
use super::link::Link;
use super::member::{Config, Kind, Member};
use super::{GROUP, PARTITIONS, TOPIC, offsets};
use crate::groups::Group;
use handle::World;
use sim::process::{Fault, Process};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use topics::Topics;

/// How long the group may take to converge after the faults.
const PATIENCE: Duration = Duration::from_secs(40);
/// Kafka's default. It is longer than our patience, so a group that waits for it counts as stuck.
const REBALANCE_TIMEOUT_MS: i32 = 300_000;

struct Run {
    cluster: Arc<Cluster>,
    topic_id: u128,
    /// Each new process speaks one of these.
    kinds: &'static [Kind],
    assignor: &'static str,
    rebalance_timeout_ms: i32,
    processes: AtomicU64,
    /// The generation and the partitions of each member that has committed them all in its last poll.
    settled: Mutex<BTreeMap<u64, (i32, BTreeSet<i32>)>>,
}

pub async fn run(cluster: Arc<Cluster>) -> Result<(), String> {
    use Kind::{Consumer, Cooperative, Eager};
    let (db, topics) = (&cluster.db, Topics::new(&cluster.db));
    let topic = loop {
        match topics.catalog().get_or_create(TOPIC, PARTITIONS as u32, Default::default()).await {
            Ok(topic) => break topic,
            Err(_) => cluster.pause(200).await,
        }
    };
    let kinds: [&[Kind]; 6] = [
        &[Eager],
        &[Cooperative],
        &[Consumer],
        &[Consumer],
        &[Eager, Consumer],
        &[Cooperative, Cooperative, Consumer],
    ];
    let short_timeout_ms = 2 * cluster.session.as_millis() as i32;
    let run = Arc::new(Run {
        cluster: cluster.clone(),
        topic_id: topic.id,
        kinds: kinds[cluster.draw(6) as usize],
        assignor: ["uniform", "range"][cluster.draw(2) as usize],
        rebalance_timeout_ms: [short_timeout_ms, REBALANCE_TIMEOUT_MS][cluster.draw(2) as usize],
        processes: AtomicU64::new(0),
        settled: Mutex::default(),
    });
    (1..=BROKERS).for_each(|node| cluster.restart(node));
    let members = 2 + cluster.draw(3);
    for slot in 0..members {
        db.spawn(run.clone().keep_member(slot));
    }
    db.spawn(audit(cluster.clone()));
    for faults in Vec::from_iter(
        (0..[0, 1, 2, 2][cluster.draw(4) as usize])
            .map(|_| db.spawn(cluster.clone().strike_until_calm())),
    ) {
        faults.await;
    }
    db.sleep(cluster.calm_at.saturating_sub(db.now())).await;
    run.settled.lock().unwrap().clear();
    let converged = db.within(PATIENCE, run.converge(members as usize)).await;
    cluster.history.check()?;
    converged
        .ok_or_else(|| format!("the group does not converge: {:?}", run.settled.lock().unwrap()))
}

impl Run {
    /// Waits until all members are in one generation, and have committed each partition once.
    async fn converge(&self, members: usize) {
        loop {
            self.cluster.pause(200).await;
            let settled = self.settled.lock().unwrap();
            let generations =
                BTreeSet::from_iter(settled.values().map(|(generation, _)| generation));
            let mut owned = Vec::from_iter(settled.values().flat_map(|(_, own)| own).copied());
            owned.sort_unstable();
            if settled.len() == members
                && generations.len() == 1
                && owned.into_iter().eq(0..PARTITIONS)
            {
                return;
            }
        }
    }

    /// Starts one process after the other for one of the application's instances, and strikes them.
    async fn keep_member(self: Arc<Self>, slot: u64) {
        let cluster = &self.cluster;
        // A static member that dies before it has joined again would leave its cooperative rebalance
        // unfinished, in Kafka too.
        let is_static = !self.kinds.contains(&Kind::Cooperative) && cluster.draw(2) == 0;
        let is_transactional = cluster.draw(2) == 0;
        loop {
            let config = Config {
                kind: self.kinds[cluster.draw(self.kinds.len() as u64) as usize],
                process: self.processes.fetch_add(1, Relaxed),
                topic_id: self.topic_id,
                instance: is_static.then(|| format!("instance-{slot}")),
                transactional_id: is_transactional.then(|| format!("producer-{slot}")),
                assignor: self.assignor,
                rebalance_timeout_ms: self.rebalance_timeout_ms,
                is_replaced: Arc::default(),
            };
            let (process, is_replaced) =
                (Process::new(cluster.world.clone()), config.is_replaced.clone());
            process.spawn(Box::pin(self.clone().live(slot, config, process.clone())));
            self.strike(&process).await;
            is_replaced.store(true, Relaxed);
            self.settled.lock().unwrap().remove(&slot);
            cluster.pause(if cluster.fails(3) { 2_000 } else { 100 }).await;
        }
    }

    /// Returns when the process is dead, or is taken for dead although it only pauses.
    async fn strike(&self, process: &Process) {
        let cluster = &self.cluster;
        while !process.is_dead() {
            cluster.pause(400).await;
            if cluster.fails(30) {
                process.strike(Fault::Death).await;
            } else if cluster.fails(15) {
                let time_ms = cluster.draw(2 * cluster.session.as_millis() as u64);
                process.strike(Fault::Pause(Duration::from_millis(time_ms))).await;
                if cluster.fails(3) {
                    return;
                }
            }
        }
    }

    async fn live(self: Arc<Self>, slot: u64, config: Config, process: Process) {
        let (cluster, is_replaced) = (&self.cluster, config.is_replaced.clone());
        let mut member = Member::new(cluster, config);
        while let Ok(standing) = member.poll().await {
            if !is_replaced.load(Relaxed) {
                let mut settled = self.settled.lock().unwrap();
                settled.remove(&slot);
                settled.extend(standing.map(|standing| (slot, standing)));
            } else if cluster.is_calm() || cluster.fails(8) {
                break;
            }
            if cluster.fails(25) {
                member.leave().await;
                break;
            }
            cluster.pause(250).await;
        }
        process.kill();
    }
}

/// Keeps reading all offsets, and the group's row.
async fn audit(cluster: Arc<Cluster>) {
    let (history, topics) = (&cluster.history, Topics::new(&cluster.db));
    let (mut link, mut last) = (Link::to_group(&cluster), topics::Group::default());
    loop {
        cluster.pause(250).await;
        offsets::fetch(&cluster, &mut link, None, (0..PARTITIONS).collect()).await;
        let Ok(Some((row, _))) = topics.groups().get(GROUP).await else { continue };
        history.stored(Group::restore(&row, Duration::ZERO, Duration::ZERO).unwrap().generation());
        if last.owner.is_some() && last.owner.map(|it| it.node) != row.owner.map(|it| it.node) {
            history.count("changes of owner");
        }
        if last.members > 0 && last.kind != row.kind {
            history.count("changes of protocol");
        }
        last = row;
    }
}
