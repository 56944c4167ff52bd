//! Which node `SENTINEL` names, and what a stopping node does with such clients.

use crate::host::Host;
use api::Gateway;
use base::{ConnId, Failure, NotDone};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use underpin_gateway::resp::{Addresses, KeyCount, Member, Options, ProcessUsage, Surroundings};

const CONN: ConnId = ConnId(1);

/// Three nodes, of which these are up.
#[derive(Debug)]
struct Up(Mutex<&'static [u64]>);

impl Surroundings for Up {
    fn nodes(&self) -> Option<Vec<Member>> {
        let plain = |id| Some((format!("db{id}"), 6379));
        Some(Vec::from_iter((1..=3).map(|id| Member {
            id,
            takes_clients: self.0.lock().unwrap().contains(&id),
            resp: Addresses { plain: plain(id), tls: None },
            sentinel: Addresses::default(),
        })))
    }

    fn has_discovering_clients(&self) -> bool {
        true
    }

    fn add_replica_client(&self, _: u64) -> bool {
        true
    }

    fn is_replica_client(&self, _: u64) -> bool {
        false
    }

    fn key_counts(&self, _: Duration) -> Option<Vec<KeyCount>> {
        Some(Vec::new())
    }

    fn usage(&self) -> ProcessUsage {
        ProcessUsage::default()
    }
}

fn connected(up: &'static [u64], address: &str) -> Host {
    connected_among(Arc::new(Up(Mutex::new(up))), address)
}

fn connected_among(nodes: Arc<Up>, address: &str) -> Host {
    let mut host = Host::new(Options { surroundings: Some(nodes), ..Options::default() });
    host.open(CONN);
    host.resp.open(host.now, CONN, address.to_owned()); // The same from another address.
    host.resp.connected_to(CONN, "10.0.0.1:6379".to_owned());
    host
}

fn replies(host: &mut Host, commands: &str) -> String {
    host.send(CONN, format!("{}\r\n", commands.replace("; ", "\r\n")).as_bytes());
    host.work();
    String::from_utf8_lossy(&host.received(CONN)).replace("\r\n", "|")
}

fn master(up: &'static [u64], address: &str) -> String {
    replies(&mut connected(up, address), "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")
}

#[test]
fn clients_are_spread_and_move_only_when_their_node_fails() {
    let mut masters = BTreeSet::new();
    for ip in (0..30).map(|number| format!("10.1.0.{number}")) {
        let before = master(&[1, 2, 3], &format!("{ip}:5000"));
        let after = master(&[1, 3], &format!("{ip}:5001"));
        assert!(
            !after.contains("db2") && (after == before || before.contains("db2")),
            "{before} {after}"
        );
        masters.insert(before);
    }
    assert_eq!(masters, (1..=3).map(|id| format!("*2|$3|db{id}|$4|6379|")).collect());
}

#[test]
fn no_master_is_named_if_none_is_up_or_the_name_is_unknown() {
    assert_eq!(master(&[], "10.1.0.1:5000"), "*-1|");
    let host = &mut connected(&[], "10.1.0.1:5000");
    assert!(replies(host, "SENTINEL MASTERS").contains("s_down,master"));
    assert_eq!(replies(host, "SENTINEL GET-MASTER-ADDR-BY-NAME other"), "*-1|");
    let error = replies(host, "SENTINEL MASTER other");
    assert!(error.starts_with("-ERR No such master with that name") && error.contains("mymaster"));
}

#[test]
fn a_subscriber_hears_only_what_changes_after_it_has_subscribed() {
    let nodes = Arc::new(Up(Mutex::new(&[1])));
    let host = &mut connected_among(Arc::clone(&nodes), "10.1.0.1:5000");
    replies(host, "SENTINEL MASTERS");
    let mut heard_after = |up, commands| {
        *nodes.0.lock().unwrap() = up;
        replies(host, commands);
        host.tend();
        String::from_utf8(host.received(CONN).to_vec()).unwrap()
    };
    assert_eq!(heard_after(&[2], "SUBSCRIBE +switch-master"), "");
    assert!(heard_after(&[3], "PING").ends_with("mymaster db2 6379 db3 6379\r\n"));
}

#[test]
fn a_stopping_node_closes_the_connection_after_what_it_has_done() {
    let host = &mut connected(&[2, 3], "10.1.0.1:5000");
    host.failure = Some(Failure::NotDone(NotDone::Stopping));
    assert_eq!(replies(host, "PING; SET a 1; PING; SET b 1"), "+PONG|");
    assert!(host.resp.closing(CONN));
}
