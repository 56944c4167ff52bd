//! Threads, memory, connections and tasks, as a service uses them.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};
use underpin_resources::connections::Pool;
use underpin_resources::{Interrupt, Request, Resources, compute, memory, tasks};

const MIB: usize = 1 << 20;

fn request(node: &Resources, listener: &'static str, user: Option<&str>) -> Request {
    let request = node.client(listener, ([127, 0, 0, 1], 1).into()).begin("a request");
    user.into_iter().for_each(|user| request.set_user(user.as_bytes()));
    request
}

async fn spin(request: Request) -> Interrupt {
    let work = async { std::iter::repeat(10).find_map(|work| compute::spend(work).err()).unwrap() };
    request.scope(pin!(work)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn endless_loops_leave_the_only_serving_thread_and_can_be_killed() {
    let node = Resources::default();
    let loops: Vec<_> =
        (0..8).map(|_| tokio::spawn(spin(request(&node, "sql", Some("app"))))).collect();
    let killer = tokio::spawn(async move {
        while node.running().iter().any(|it| it.busy.is_zero()) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        for running in node.running() {
            assert_eq!(node.kill(running.id, Some(b"other")), None);
            assert!(node.kill(running.id, Some(b"app")).is_some());
        }
        node
    });
    let node = killer.await.unwrap();
    for task in loops {
        assert_eq!(task.await.unwrap(), Interrupt::Killed);
    }
    assert_eq!(node.running(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_long_call_does_not_hold_up_other_tasks() {
    let (request, (wake, woken)) =
        (request(&Resources::default(), "sql", None), std::sync::mpsc::channel());
    let call = async move {
        tokio::spawn(async move { wake.send(7) });
        compute::run(1 << 30, || woken.recv())
    };
    let result = tokio::spawn(async move { request.scope(pin!(call)).await }).await;
    assert_eq!(result.unwrap(), Ok(Ok(7)));
}

#[tokio::test]
async fn long_work_ends_at_its_deadline_and_with_its_client() {
    let late = request(&Resources::default(), "sql", None);
    late.set_deadline(Instant::now());
    assert_eq!(spin(late).await, Interrupt::TimedOut);

    let abandoned = underpin_resources::Client::default().watched_by(|| true).begin("");
    abandoned.end_with_client();
    assert_eq!(spin(abandoned).await, Interrupt::Disconnected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_call_that_was_not_made_shows_in_the_next_report_of_work() {
    let late = request(&Resources::default(), "kafka", Some("app"));
    late.set_deadline(Instant::now());
    let work = async { [compute::run(1 << 30, || ()), compute::spend(0)] };
    assert_eq!(late.scope(pin!(work)).await, [Err(Interrupt::TimedOut); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_listener_keeps_its_floor_while_another_has_all_the_rest() {
    let node = Resources::new(800 * MIB, 2);
    let of_user = |n| request(&node, "sql", Some(&format!("user{n}"))).charge();
    let mut held: Vec<_> = (0..70).map(of_user).collect();
    held.iter_mut().for_each(|charge| charge.grow(10 * MIB).unwrap());
    let mut one_more = request(&node, "sql", Some("app")).charge();
    assert_eq!(one_more.grow_async(10 * MIB).await, Err(Interrupt::OutOfMemory));

    let mut other = request(&node, "kafka", Some("app")).charge();
    assert_eq!(other.grow(100 * MIB), Ok(()));
    assert_eq!(other.grow(10 * MIB), Err(Interrupt::OutOfMemory));
    drop((held, other));
    assert_eq!(node.usage().held_bytes.values().sum::<usize>(), 0);
    assert_eq!(node.usage().out_of_memory, 2);
}

#[tokio::test(start_paused = true)]
async fn a_large_request_gives_way_to_a_small_one() {
    let node = Resources::new(800 * MIB, 1);
    let large = request(&node, "sql", Some("app"));
    let mut charge = large.charge();
    charge.grow(800 * MIB).unwrap();
    let holder = tokio::spawn(async move { (large.interrupted().await, drop(charge)).0 });
    let mut small = request(&node, "sql", Some("app")).charge();
    assert_eq!(small.grow_async(MIB).await, Ok(()));
    assert_eq!(holder.await.unwrap(), Interrupt::OutOfMemory);
}

#[tokio::test(start_paused = true)]
async fn large_charges_wait_only_while_their_sum_is_small() {
    let node = Resources::new(800 * MIB, 1);
    let charge = || request(&node, "http", Some("app")).charge();
    let of_user = |n| request(&node, "http", Some(&format!("user{n}"))).charge();
    let mut held: [_; 8] = std::array::from_fn(of_user);
    held.iter_mut().for_each(|charge| charge.grow(100 * MIB).unwrap());
    let wait = |mut charge: memory::Charge| async move { charge.grow_async(100 * MIB).await };
    let waiters = [(); 5].map(|()| tokio::spawn(wait(charge())));
    tokio::time::sleep(Duration::from_millis(100)).await;
    drop(held);
    let mut granted = 0;
    for waiter in waiters {
        granted += usize::from(waiter.await.unwrap().is_ok());
    }
    assert_eq!(granted, 4);
}

#[tokio::test(start_paused = true)]
async fn a_session_gives_way_for_what_its_finished_requests_have_left() {
    let node = Resources::new(800 * MIB, 1);
    let client = node.client("sql", ([127, 0, 0, 1], 1).into());
    let (account, mut small) = (client.unlisted(), request(&node, "sql", Some("app")).charge());
    account.set_user(b"app");
    let running = client.of_session(&account);
    let mut large = running.charge();
    large.grow(800 * MIB).unwrap();
    assert!(small.grow_async(MIB).await.is_err());
    assert_eq!((running.interruption().is_some(), account.interruption()), (true, None));
    drop((large, running));

    let mut kept: Vec<_> = (0..800).map(|_| client.of_session(&account).charge()).collect();
    kept.iter_mut().for_each(|charge| charge.grow(MIB).unwrap());
    assert!(small.grow_async(MIB).await.is_err());
    assert_eq!(account.interruption(), Some(Interrupt::OutOfMemory));
}

#[tokio::test]
async fn anonymous_clients_share_a_small_budget_until_they_log_in() {
    let node = Resources::new(800 * MIB, 1);
    let (first, second) = (request(&node, "s3", None), request(&node, "s3", None));
    let mut charge = first.charge();
    charge.grow(70 * MIB).unwrap();
    let more = || async { second.scope(pin!(async { memory::charge(70 * MIB) })).await.map(drop) };
    assert_eq!(more().await, Err(Interrupt::OutOfMemory));
    first.set_user(b"app");
    assert_eq!(more().await, Ok(()));
    assert_eq!(node.running()[0].memory_bytes, 70 * MIB);
}

#[test]
fn anonymous_clients_of_one_listener_leave_room_for_those_of_another() {
    let node = Resources::new(800 * MIB, 2);
    let mut forms = request(&node, "s3", None).charge();
    forms.grow(128 * MIB).unwrap();
    assert!(request(&node, "http", None).charge().grow(MIB).is_ok());
    assert!(request(&node, "s3", None).charge().grow(MIB).is_err());
}

#[test]
fn a_listener_keeps_its_reserve_while_another_has_all_the_rest() {
    let pool = Pool::new(1_000, 2);
    let (kafka, http) = (pool.share(10_000), pool.share(100));
    let many: Vec<_> = std::iter::from_fn(|| kafka.admit()).collect();
    let few: Vec<_> = std::iter::from_fn(|| http.admit()).collect();
    assert_eq!((many.len(), few.len()), (936, 64));
    drop((many, few));
    assert_eq!(std::iter::from_fn(|| http.admit()).collect::<Vec<_>>().len(), 100);
}

#[tokio::test(start_paused = true)]
async fn an_extra_connection_displaces_the_oldest_that_is_not_an_administrators() {
    let share = Pool::new(1_000, 1).share(0);
    let slots: Vec<_> = (0..64).map(|_| share.admit_extra().unwrap()).collect();
    let keep = |slot| underpin_resources::Client::default().in_slot(slot).keep_over_limit();
    keep(&slots[0]);
    let newest = share.admit_extra().unwrap();
    for (index, slot) in slots.iter().enumerate() {
        let displaced = tokio::time::timeout(std::time::Duration::ZERO, slot.displaced());
        assert_eq!(displaced.await.is_ok(), index == 1);
    }
    slots.iter().chain([&newest]).for_each(keep);
    assert!(share.admit_extra().is_none());
    assert_eq!(share.counts().extra, 64);
}

#[tokio::test(start_paused = true)]
async fn a_supervised_task_is_restarted_after_each_panic() {
    tasks::catch_panics();
    let starts = Arc::new(AtomicUsize::new(0));
    tasks::supervise("test", || async { assert!(starts.fetch_add(1, SeqCst) == 2) }).await;
    assert_eq!((starts.load(SeqCst), tasks::panics()), (3, 2));
}
