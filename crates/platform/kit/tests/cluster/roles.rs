//! Roles on a cluster in memory, on a paused clock.

use handle::Later;
use handle::db::election::Election;
use handle::db::{Error, Transaction};
use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use underpin_kit::role::{PERIOD, Work};
use underpin_kit::testing::Cluster;
use underpin_kit::{Role, Service};

const SERVICE: Service = Service { name: "test", ..Service::EMPTY };
const SECOND: Duration = Duration::from_secs(1);

type Events = Arc<Mutex<Vec<String>>>;

struct Noted {
    node: u64,
    events: Events,
    is_stuck: Arc<AtomicBool>,
}

impl Work for Noted {
    fn begin(&self) {
        self.events.lock().unwrap().push(format!("begin {}", self.node));
    }

    fn check(&self) -> Later<bool> {
        Box::pin(ready(!self.is_stuck.load(SeqCst)))
    }

    fn finish(&self) -> Later<()> {
        self.events.lock().unwrap().push(format!("finish {}", self.node));
        Box::pin(ready(()))
    }
}

/// Three nodes that keep asking for the holder, which is node 1.
struct Scene {
    cluster: Cluster,
    events: Events,
    roles: Vec<(Role, Arc<AtomicBool>)>,
}

impl Scene {
    async fn new() -> Scene {
        let mut scene = Scene { cluster: Cluster::new(3), events: Arc::default(), roles: vec![] };
        for node in 1..=3 {
            scene.roles.push(scene.join(node));
            sleep(SECOND).await;
        }
        assert_eq!(scene.events(), ["begin 1"]);
        scene
    }

    fn join(&self, node: u64) -> (Role, Arc<AtomicBool>) {
        let (context, is_stuck) = (self.cluster.context(&SERVICE, node), Arc::<_>::default());
        let work = Noted { node, events: self.events.clone(), is_stuck: Arc::clone(&is_stuck) };
        let role = Role::new("test", context.database(), &context.peers(), PERIOD, work);
        context.add_role(&role);
        let (asking, db) = (role.clone(), context.database().clone());
        context.database().spawn(async move {
            loop {
                drop(asking.holder().await);
                db.sleep(SECOND / 10).await;
            }
        });
        (role, is_stuck)
    }

    /// What has happened since the last call.
    fn events(&self) -> Vec<String> {
        std::mem::take(&mut self.events.lock().unwrap())
    }

    /// How long it takes until another node than the first holds the role.
    async fn time_to_successor(&self) -> Duration {
        let began = Instant::now();
        while self.roles[1..].iter().all(|(role, _)| role.lease().is_none()) {
            assert!(began.elapsed() < 60 * SECOND, "nobody takes the role");
            sleep(SECOND / 100).await;
        }
        began.elapsed()
    }
}

#[tokio::test(start_paused = true)]
async fn a_planned_stop_runs_the_hooks_and_then_hands_over() {
    let scene = Scene::new().await;
    let (context, events) = (scene.cluster.context(&SERVICE, 1), scene.events.clone());
    context.before_stop(move || {
        events.lock().unwrap().push("hook".into());
        ready(())
    });
    scene.cluster.stop_in_order(1).await;
    assert_eq!(scene.events(), ["hook", "finish 1", "begin 2"]);
}

#[tokio::test(start_paused = true)]
async fn a_hook_that_hangs_does_not_prevent_the_handover() {
    let scene = Scene::new().await;
    scene.cluster.context(&SERVICE, 1).before_stop(std::future::pending);
    scene.cluster.stop_in_order(1).await;
    assert_eq!(scene.events(), ["finish 1", "begin 2"]);
}

#[tokio::test(start_paused = true)]
async fn a_dead_holder_is_replaced_before_its_lease_ends_and_is_fenced() {
    let scene = Scene::new().await;
    let old = &scene.roles[0].0.lease().unwrap();
    scene.cluster.stop(1);
    assert!(scene.time_to_successor().await < SECOND);
    let write = |txn: Transaction| async move { old.fence(&txn).await };
    assert_eq!(scene.cluster.database().transact(write).await, Err(Error::Conflict));
    sleep(10 * SECOND).await;
    assert_eq!(scene.events().len(), 1, "exactly one successor begins");
}

#[tokio::test(start_paused = true)]
async fn a_restarted_holder_does_not_wait_for_its_own_lease() {
    let scene = Scene::new().await;
    scene.cluster.start(1);
    let (role, _) = scene.join(1);
    sleep(SECOND / 10).await;
    assert_eq!(role.lease().map(|lease| lease.epoch()), Some(2));
}

#[tokio::test(start_paused = true)]
async fn slow_and_lost_calls_do_not_move_the_role() {
    let scene = Scene::new().await;
    scene.cluster.network().set_faults(3 * SECOND, 30);
    sleep(300 * SECOND).await;
    assert_eq!(scene.events(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_holder_without_progress_is_replaced_but_a_short_stall_is_forgiven() {
    let scene = Scene::new().await;
    let is_stuck = &scene.roles[0].1;
    is_stuck.store(true, SeqCst);
    sleep(2 * SECOND).await;
    is_stuck.store(false, SeqCst);
    sleep(10 * SECOND).await;
    assert_eq!(scene.events(), [""; 0]);
    is_stuck.store(true, SeqCst);
    assert!(scene.time_to_successor().await < 6 * SECOND);
    sleep(10 * SECOND).await;
    assert!(scene.events().contains(&"finish 1".into()) && scene.roles[0].0.lease().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_draining_node_hands_over_only_to_one_that_stays() {
    let scene = Scene::new().await;
    (1..=3).for_each(|node| scene.cluster.network().update(node, |it| it.draining = true));
    sleep(10 * SECOND).await;
    assert_eq!(scene.events(), [""; 0]);
    scene.cluster.network().update(3, |node| node.draining = false);
    sleep(10 * SECOND).await;
    assert_eq!(scene.events(), ["finish 1", "begin 3"]);
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_knows_only_the_election_keeps_the_role_while_it_lives() {
    let mut scene = Scene { cluster: Cluster::new(3), events: Arc::default(), roles: vec![] };
    let old = Election::new(scene.cluster.context(&SERVICE, 1).database(), "test", 1);
    let lease = old.lead().await;
    scene.roles = vec![scene.join(2), scene.join(3)];
    sleep(60 * SECOND).await;
    assert!(lease.is_valid() && scene.events().is_empty());
    old.resign().await.unwrap();
    sleep(SECOND).await;
    assert_eq!(old.leader().await, scene.roles[0].0.holder().await);
    assert_eq!(scene.events().len(), 1);
}
