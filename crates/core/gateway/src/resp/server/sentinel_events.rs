//! Tells Sentinel clients when their master changes, and when a replica fails or returns.
//!
//! Each client has a master of its own, so these messages do not pass through the node's channels.

use super::discovery::{self, Endpoint};
use super::shared::Server;
use crate::resp::conn::Conn;
use api::channel::{Kind, Message, Told};
use base::{Bytes, ConnId, Time};
use state::keyspace::channel::is_event_channel;
use state::keyspace::glob;

/// Tells the subscribers what has changed since they were last told.
pub fn announce(server: &mut Server, now: Time) {
    let subscribers = Vec::from_iter(subscribers(server));
    if subscribers.is_empty() || !server.directory.refresh(&server.options) {
        return;
    }
    let discovery::Directory { members, announced } = &mut server.directory;
    if members == announced || !members.iter().any(|member| member.takes_clients) {
        return;
    }
    let before = std::mem::replace(announced, members.clone());
    for id in subscribers {
        server.with(id, |server, conn| {
            let old = discovery::rank(&before, &server.options, conn);
            let new = server.directory.ranked(&server.options, conn);
            for name in &server.options.discovery.sentinel_masters {
                for (channel, text) in events(name, &old, &new) {
                    tell(conn, now, channel, text.into());
                }
            }
        });
    }
}

/// Notes whether a connection that subscribes to these names wants the events. A pattern on the Redis
/// port, such as `*`, means them only if its client has asked for the replicas.
pub fn note_subscription(server: &mut Server, conn: &mut Conn, kind: Kind, names: &[Bytes]) {
    if conn.hears_events {
        return;
    }
    conn.hears_events = match kind {
        Kind::Channel => names.iter().any(|name| is_event_channel(name)),
        Kind::Pattern => conn.is_of_sentinel || discovery::knows_replicas(&server.options, conn),
        Kind::Sharded => false,
    };
    if conn.hears_events && subscribers(server).next().is_none() {
        // What has changed while nobody listened is no event.
        server.directory.announced.clear();
        server.directory.refresh(&server.options);
    }
}

/// The connections that want the events, except one that is being worked on.
fn subscribers(server: &Server) -> impl Iterator<Item = ConnId> {
    let conns = server.conns.by_id.values().filter_map(|conn| conn.as_deref());
    conns.filter(|it| it.hears_events).map(|it| it.id)
}

/// The channels and texts that say how one ranking of the nodes has become another.
fn events(name: &str, old: &[Endpoint], new: &[Endpoint]) -> Vec<(&'static str, String)> {
    let (Some(former), Some((master, replicas))) = (old.first(), new.split_first()) else {
        return Vec::new();
    };
    let at = format!("{} {}", master.host, master.port);
    let switch = (former.id != master.id)
        .then(|| ("+switch-master", format!("{name} {} {} {at}", former.host, former.port)));
    let of_replica = |&Endpoint { id, host, port, is_up }: &Endpoint| {
        let was_up = old.iter().find(|it| it.id == id).map(|it| it.is_up);
        let channel = match (was_up, is_up) {
            (None, true) => "+slave",
            (Some(true), false) => "+sdown",
            (Some(false), true) => "-sdown",
            _ => return None,
        };
        Some((channel, format!("slave {host}:{port} {host} {port} @ {name} {at}")))
    };
    switch.into_iter().chain(replicas.iter().filter_map(of_replica)).collect()
}

fn tell(conn: &mut Conn, now: Time, channel: &'static str, text: Bytes) {
    let heard = conn.ongoing.subscriptions.iter().filter_map(|(kind, name)| match kind {
        Kind::Channel if name == channel => Some(None),
        Kind::Pattern if glob::matches(name, channel.as_bytes()) => Some(Some(name.clone())),
        _ => None,
    });
    for pattern in Vec::from_iter(heard) {
        let message = Message { sharded: false, channel: channel.into(), text: text.clone() };
        conn.push_message(now, 0, &Told { pattern, message });
    }
}
