//! The example service on nodes in memory, and in a simulated cluster with faults.

use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use kit::handle::Later;
use kit::handle::db::Database;
use kit::testing::{Cluster, connection};
use sim::{Run, run_service};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tower_service::Service as _;
use underpin_seats::{SERVICE, take_seat};

/// For how long a simulated cluster has faults.
const FAULT_SECONDS: u64 = 6;
const GUESTS: usize = 15;

fn routes(cluster: &Cluster, node: u64) -> Router {
    (SERVICE.start)(&cluster.context(&SERVICE, node)).unwrap().http
}

async fn book(node: &mut Router, login: Option<&str>, seat: &str) -> StatusCode {
    let mut request = Request::put(format!("/v1/seats/{seat}")).extension(connection());
    if let Some(login) = login {
        request = request.header(header::AUTHORIZATION, format!("Bearer {login}"));
    }
    node.call(request.body(Body::empty()).unwrap()).await.unwrap().status()
}

#[tokio::test]
async fn a_room_has_ten_seats_on_whichever_node_they_are_booked() {
    let cluster = Cluster::new(2);
    let (mut first, mut second) = (routes(&cluster, 1), routes(&cluster, 2));
    for guest in 0..10 {
        assert_eq!(book(&mut first, None, &format!("7/{guest}")).await, StatusCode::NO_CONTENT);
    }
    assert_eq!(book(&mut second, None, "7/late").await, StatusCode::CONFLICT);
    assert_eq!(book(&mut second, None, "7/3").await, StatusCode::NO_CONTENT, "a repeated booking");
    assert_eq!(book(&mut second, None, "70/late").await, StatusCode::NO_CONTENT);
}

#[tokio::test]
async fn a_user_books_only_where_a_rule_allows_it() {
    let cluster = Cluster::new(1);
    cluster.users().add("ann", "secret", &["seats:book:7"]);
    let node = &mut routes(&cluster, 1);
    assert_eq!(book(node, Some("ann:secret"), "7/ann").await, StatusCode::NO_CONTENT);
    assert_eq!(book(node, Some("ann:secret"), "8/ann").await, StatusCode::FORBIDDEN);
    assert_eq!(book(node, Some("ann:wrong"), "7/bob").await, StatusCode::UNAUTHORIZED);
}

/// Repeats a booking until it is answered, through one node after another.
async fn guest(nodes: Vec<Database>, room: u32, number: usize, failures: Arc<AtomicU64>) -> bool {
    let mut node = number;
    loop {
        let db = nodes[node % nodes.len()].with_timeout(Duration::from_secs(1));
        match take_seat(&db, room, &number.to_string()).await {
            Ok(seated) => return seated,
            Err(_) => failures.fetch_add(1, Relaxed),
        };
        db.sleep(Duration::from_millis(50)).await;
        node += 1;
    }
}

/// Lets too many guests into one room after another, for as long as the faults last.
async fn fill_rooms(nodes: Vec<Database>, failures: Arc<AtomicU64>) -> Result<(), String> {
    let mut room = 0;
    while nodes[0].now().as_secs() < FAULT_SECONDS {
        let arrive = |number| nodes[0].spawn(guest(nodes.clone(), room, number, failures.clone()));
        let guests: Vec<_> = (0..GUESTS).map(arrive).collect();
        let mut seated = 0;
        for guest in guests {
            seated += usize::from(guest.await);
        }
        if seated != 10 {
            return Err(format!("{seated} of {GUESTS} guests have a seat in room {room}"));
        }
        room += 1;
    }
    Ok(())
}

#[test]
fn exactly_ten_guests_get_a_seat_despite_crashes_and_network_partitions() {
    let failures = Arc::new(AtomicU64::new(0));
    let service =
        |nodes| -> Later<Result<(), String>> { Box::pin(fill_rooms(nodes, Arc::clone(&failures))) };
    for seed in 1..=4 {
        let run = Run { seconds: FAULT_SECONDS, ..Run::of(seed) };
        assert_eq!(run_service(run, &service, None).violation, None, "seed {seed}");
    }
    assert!(failures.load(Relaxed) > 0, "no fault reached the service");
}

#[test]
fn the_page_shows_this_source() {
    let page = include_str!("../../../docs/writing-a-service.md");
    let source = format!("```rust\n{}```", include_str!("../src/lib.rs"));
    assert!(page.contains(&source), "copy src/lib.rs into docs/writing-a-service.md");
}
