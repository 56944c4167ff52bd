//! The syncs and round trips that requests for keys and for the tree wait for.

use handle::Line;
use std::future::poll_fn;
use underpin_sim::Hosts;
use underpin_sim::waits::{self, Waits};
use wire::zookeeper::jute::Writer;
use wire::zookeeper::op;

const KEYS: &str = "
    SET: 1 sync + 1 trip | 1 sync + 2 trips | 1 sync + 2 trips
    GET: nothing | 1 trip | 1 trip";

const TREE: &str = "
    setData: 1 sync + 1 trip | 1 sync + 2 trips | 1 sync + 2 trips
    getData: nothing | nothing | nothing";

#[test]
fn requests_for_keys_wait_for_few_syncs_and_round_trips() {
    waits::check(KEYS, |hosts| async move {
        let mut waits = Waits::new(&hosts).await;
        for node in waits::turns() {
            let line = &mut *hosts.world().connect(node).await.unwrap();
            let set = waits.time("SET", node, exchange(line, b"SET k v\r\n".into())).await;
            let get = waits.time("GET", node, exchange(line, b"GET k\r\n".into())).await;
            assert_eq!([set, get].concat(), b"+OK\r\n$1\r\nv\r\n");
        }
        waits
    });
}

#[test]
fn requests_for_the_tree_wait_for_few_syncs_and_round_trips() {
    let set = request(op::SET_DATA, |frame| {
        frame.buffer(Some(b"value"));
        frame.int(-1);
    });
    let get = request(op::GET_DATA, |frame| frame.bool(false));
    waits::check(TREE, |hosts| {
        let requests = [("setData", set.clone()), ("getData", get.clone())];
        async move {
            let mut waits = Waits::new(&hosts).await;
            for node in waits::turns() {
                let line = &mut *open_session(&hosts, node).await;
                for (name, request) in requests.clone() {
                    let answer = waits.time(name, node, exchange(line, request)).await;
                    // The error code follows the length, the xid and the zxid.
                    assert_eq!(answer[16..20], [0; 4], "{name}");
                }
            }
            waits
        }
    });
}

async fn exchange(line: &mut dyn Line, request: Vec<u8>) -> Vec<u8> {
    line.send(request.into()).unwrap();
    poll_fn(|context| line.poll_receive(context)).await.unwrap().into()
}

async fn open_session(hosts: &Hosts, node: usize) -> Box<dyn Line> {
    let mut line = hosts.connect_to_tree(node).await.unwrap();
    // The version, the last zxid, the timeout, no session and no password.
    let connect = frame(|frame| {
        frame.int(0);
        frame.long(0);
        frame.int(30_000);
        frame.long(0);
        frame.buffer(Some(&[0; 16]));
    });
    exchange(&mut *line, connect).await;
    line
}

/// A request for the root of the tree.
fn request(op: i32, rest: impl FnOnce(&mut Writer)) -> Vec<u8> {
    frame(|frame| {
        frame.int(1);
        frame.int(op);
        frame.string("/");
        rest(frame);
    })
}

fn frame(write: impl FnOnce(&mut Writer)) -> Vec<u8> {
    let mut out = Vec::new();
    write(&mut Writer::frame(&mut out));
    out
}
