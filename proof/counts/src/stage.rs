//! The stages of a request. Each is a function of its own and stays one, so that callgrind can say
//! what was done in it.

use api::{Answer, FromConn, Gateway};
use base::{ConnId, Time};
use bytes::BytesMut;
use gateway::resp::Resp;
use node::{Effect, Input, Node};
use std::hint::black_box;
use storage::wal::Wal;
use storage::wal::queue::WriteQueue;

/// The stages by the names of their functions, with what they are.
pub const STAGES: [(&str, &str); 6] = [
    ("bytes_in", "bytes to requests, and reads that are answered at once"),
    ("leader", "the leader's turns"),
    ("follower", "the turns of both followers"),
    ("log", "three logs, in memory"),
    ("answer", "answers to bytes"),
    ("bytes_out", "bytes to the socket"),
];

/// A client's bytes become requests.
#[inline(never)]
pub fn bytes_in(
    (gateway, node): (&mut Resp, &mut Node),
    now: Time,
    conn: ConnId,
    bytes: &[u8],
    out: &mut Vec<FromConn>,
) -> usize {
    gateway.receive_with(now, conn, (bytes, None), &mut node.as_leader(now), out)
}

/// A turn of the node that leads.
#[inline(never)]
pub fn leader(node: &mut Node, now: Time, inbox: &mut Vec<Input>, effects: &mut Vec<Effect>) {
    turn(node, now, inbox, effects);
    black_box("the linker makes one of two functions that do the same");
}

/// A turn of one that follows.
#[inline(never)]
pub fn follower(node: &mut Node, now: Time, inbox: &mut Vec<Input>, effects: &mut Vec<Effect>) {
    turn(node, now, inbox, effects);
}

fn turn(node: &mut Node, now: Time, inbox: &mut Vec<Input>, effects: &mut Vec<Effect>) {
    inbox.drain(..).for_each(|input| node.step(now, input, effects));
    node.turn(now, effects);
}

/// What waits goes into the log and is synced; the last ticket that is durable then.
#[inline(never)]
pub fn log(line: &mut WriteQueue, wal: &mut Wal, now: Time) -> Option<u64> {
    // The loads use no topics.
    let [ticket, _] = line.write(wal, now.mono).expect("a log in memory takes everything");
    if wal.needs_sync() {
        wal.sync().expect("so do its syncs");
    }
    ticket
}

/// An answer becomes a client's bytes.
#[inline(never)]
pub fn answer(gateway: &mut Resp, now: Time, answer: Answer, out: &mut Vec<FromConn>) {
    gateway.answer(now, answer, out);
}

/// What a socket would take now.
#[inline(never)]
pub fn bytes_out(gateway: &mut Resp, conn: ConnId) -> Option<BytesMut> {
    gateway.output(conn).filter(|output| !output.is_empty()).map(BytesMut::split)
}
