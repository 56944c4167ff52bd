//! The order of requests that are sent again.

use super::*;
use api::Consistency;
use state::kv::{Batch, Bucket, Op};

const CONN: ConnId = ConnId(1);
const ME: NodeId = NodeId(1);
const NEW: Option<NodeId> = Some(NodeId(3));
const NOW: Mono = Mono(1);
const OLD: Place = Place::Sent { to: NodeId(2), shard: ShardId(2), writes: true, since: Mono(0) };

fn request(seq: u64) -> Request {
    let call = Call::Kv(Batch::one(Bucket(0), Op::Add("k".into(), 1)));
    Request { conn: CONN, seq, deadline: Mono(9), consistency: Consistency::Strong, call }
}

fn read(seq: u64) -> Request {
    Request { call: Call::Kv(Batch::one(Bucket(0), Op::Get("k".into()))), ..request(seq) }
}

/// Requests 4 to 7 went to the old leader; 4 is done, 5 and 6 came back.
fn changing() -> Clients {
    let mut clients = Clients::default();
    (4..8).for_each(|seq| clients.enqueue(request(seq)));
    assert_eq!(clients.take(16, &mut Vec::new()), 4);
    (4..8).for_each(|seq| clients.went(&request(seq), OLD));
    assert!(clients.answered(CONN, 4, false, Stamp(0)));
    assert!(clients.undo(CONN, 6, NOW) && clients.undo(CONN, 5, NOW));
    assert_eq!(clients.take_undone(), (vec![], vec![]), "7 may be done yet");
    clients
}

#[test]
fn what_comes_back_goes_again_in_its_order_and_takes_later_requests_along() {
    let mut clients = changing();
    clients.enqueue(request(8));
    clients.take(16, &mut Vec::new());
    assert!(clients.follows(&request(8), ShardId(2), NEW, ME));
    assert!(clients.undo(CONN, 7, NOW));
    assert_eq!(clients.take_undone(), ((5..9).map(request).collect(), vec![]));
    assert_eq!(clients.take_undone(), (vec![], vec![]));
    assert!(!clients.follows(&request(9), ShardId(2), NEW, ME));
}

#[test]
fn what_would_follow_a_later_request_is_not_done() {
    let mut clients = changing();
    assert!(clients.answered(CONN, 7, false, Stamp(0)));
    assert_eq!(clients.take_undone(), (vec![], vec![(CONN, 5), (CONN, 6)]));
    assert!(!clients.undo(CONN, 5, NOW));
}

#[test]
fn who_asks_for_another_leader_within_a_pipeline_loses_nothing_of_it() {
    let mut clients = changing();
    let call = Call::Transfer { shard: ShardId(2), to: None };
    clients.went(&Request { call, ..request(7) }, OLD);
    assert!(clients.answered(CONN, 7, false, Stamp(0)));
    assert_eq!(clients.take_undone(), (vec![request(5), request(6)], vec![]));
}

#[test]
fn what_was_done_on_another_shard_is_in_nobodys_way() {
    let mut clients = changing();
    let shard = ShardId(9);
    clients.went(&request(7), Place::Sent { to: NodeId(3), shard, writes: true, since: NOW });
    assert!(clients.answered(CONN, 7, false, Stamp(0)));
    assert_eq!(clients.take_undone(), (vec![request(5), request(6)], vec![]));
    clients.went(&request(5), OLD);
    clients.went(&request(6), Place::Logged(None));
    assert!(clients.answered(CONN, 6, false, Stamp(0)));
    assert!(!clients.undo(CONN, 5, NOW), "6 may have been about any shard");
}

#[test]
fn what_comes_while_a_former_leader_has_others_overtakes_none() {
    let mut clients = Clients::default();
    (4..6).for_each(|seq| clients.enqueue(request(seq)));
    clients.take(16, &mut Vec::new());
    clients.went(&request(4), OLD);
    let strays = clients.strays(|_| Some(NodeId(3)), NodeId(1));
    clients.note_strays(strays);
    assert!(!clients.follows(&request(5), ShardId(9), NEW, ME), "another shard has its own order");
    assert!(clients.follows(&request(5), ShardId(2), NEW, ME));
    assert!(clients.undo(CONN, 4, NOW));
    assert_eq!(clients.take_undone(), (vec![request(4), request(5)], vec![]));
    let strays = clients.strays(|_| Some(NodeId(3)), NodeId(1));
    assert!(strays.is_empty(), "all have come back");
}

#[test]
fn the_strays_of_other_connections_hold_up_no_pipeline() {
    let shard = ShardId(2);
    for (place, leader) in [(OLD, NodeId(2)), (Place::Reading { shard, as_leader: true }, ME)] {
        let mut clients = read_behind(&read(1));
        clients.went(&read(1), place);
        clients.note_strays([shard].into());
        assert!(!clients.follows(&read(2), shard, Some(leader), ME));
        assert!(clients.follows(&read(2), shard, NEW, ME));
    }
}

#[test]
fn a_read_counts_as_one_also_if_it_goes_through_the_log() {
    let mut batch = Batch::one(Bucket(0), Op::Get("k".into()));
    batch.ops.push((Bucket(0), Op::Delete(Vec::new())));
    let logged = Request { call: Call::Kv(batch), ..request(1) };
    for (first, read) in [(logged, Stamp(7)), (request(1), Stamp(0))] {
        let mut clients = read_behind(&first);
        assert!(clients.answered(CONN, 1, false, Stamp(7)));
        assert_eq!(clients.seen(CONN), Seen { read, wrote: Stamp(7) });
    }
}

#[test]
fn a_connection_reads_from_a_new_replica_once_that_has_what_the_leader_showed() {
    let mut clients = Clients::default();
    (1..3).for_each(|seq| clients.enqueue(read(seq)));
    clients.take(16, &mut Vec::new());
    clients.read_without_replica(CONN);
    assert!(!clients.has_replica_caught_up(&read(2), Stamp(7)), "1 may see anything");
    assert!(clients.answered(CONN, 1, false, Stamp(9)));
    assert!(!clients.has_replica_caught_up(&read(2), Stamp(7)));
    assert!(clients.has_replica_caught_up(&read(2), Stamp(9)));
}

/// Request 1 and the read 2 are at the leader.
fn read_behind(first: &Request) -> Clients {
    let mut clients = Clients::default();
    for request in [first, &read(2)] {
        let writes = request.call.describe().writes();
        clients.enqueue(request.clone());
        clients.take(16, &mut Vec::new());
        clients.went(request, Place::Sent { to: NodeId(2), shard: ShardId(2), writes, since: NOW });
    }
    clients
}

#[test]
fn a_read_behind_a_refused_request_goes_again_with_it() {
    for first in [read(1), request(1)] {
        let mut clients = read_behind(&first);
        assert!(clients.undo(CONN, 1, NOW) && clients.repeats_read(CONN, 2, NOW));
        assert_eq!(clients.take_undone(), (vec![first, read(2)], vec![]));
    }
}

#[test]
fn a_request_does_not_go_again_once_a_later_read_is_answered() {
    for first in [read(1), request(1)] {
        let mut clients = read_behind(&first);
        assert!(!clients.repeats_read(CONN, 2, NOW));
        assert!(clients.answered(CONN, 2, false, Stamp(0)));
        assert!(!clients.undo(CONN, 1, NOW));

        let mut clients = read_behind(&first);
        assert!(clients.undo(CONN, 1, NOW));
        assert!(!clients.repeats_read(CONN, 2, Mono(9)), "its time is up");
        assert!(clients.answered(CONN, 2, false, Stamp(0)));
        assert_eq!(clients.take_undone(), (vec![], vec![(CONN, 1)]));
    }
}

#[test]
fn what_comes_back_when_nobody_waits_any_more_is_not_done() {
    let mut clients = changing();
    assert!(!clients.undo(CONN, 7, Mono(9)));
    let overdue = clients.overdue(Mono(9));
    let not_done = Failure::NotDone(NotDone::Deadline);
    assert_eq!(overdue[0], (CONN, 5, not_done.clone()));
    assert_eq!(overdue[2], (CONN, 7, Failure::Unknown));
}
