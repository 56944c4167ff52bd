//! Chooses the node that a client in Sentinel or Cluster mode takes for its master.
//!
//! Any node serves any key, so any live node is a correct answer. The choice is a rendezvous hash of
//! the client's IP address. That spreads the clients, and every node gives one client the same answer
//! until its node fails, which matters because clients drop their connections when the answer changes.

use super::shared::Server;
use crate::resp::conn::Conn;
use crate::resp::options::Options;
use crate::resp::surroundings::Member;
use api::channel::{Kind, Message, Told};
use base::checksum::hash64;
use base::{Bytes, ConnId, Time};
use std::net::SocketAddr;

/// The channel on which a Sentinel announces a new master.
const SWITCH_MASTER: Bytes = Bytes::from_static(b"+switch-master");

/// A node at the address that one client can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint<'a> {
    pub id: u64,
    pub host: &'a str,
    pub port: u16,
    pub is_up: bool,
}

impl Endpoint<'_> {
    /// The 40 hexadecimal digits by which Sentinel and Cluster name a server.
    pub fn name(&self) -> String {
        format!("{:040x}", self.id)
    }
}

/// The nodes as they were last known.
#[derive(Debug, Default)]
pub struct Directory {
    members: Vec<Member>,
    /// What the subscribers of `+switch-master` know.
    announced: Vec<Member>,
}

impl Directory {
    /// Takes over the host's list. Returns false if that is not current, and will be in a moment.
    pub fn refresh(&mut self, options: &Options) -> bool {
        let Some(surroundings) = &options.surroundings else { return true };
        let Some(members) = surroundings.nodes() else { return false };
        if self.announced.is_empty() {
            self.announced.clone_from(&members);
        }
        self.members = members;
        true
    }

    /// The nodes in the order in which this client should use them. Those that are down come last.
    pub fn ranked(&self, options: &Options, conn: &Conn, name: &[u8]) -> Vec<Endpoint<'_>> {
        rank(&self.members, options, conn, name)
    }
}

/// Whether a client came through the listener with TLS.
pub fn has_tls(options: &Options, conn: &Conn) -> bool {
    options.tls_address.zip(conn.local.parse::<SocketAddr>().ok()).is_some_and(|(tls, local)| {
        tls.port() == local.port() && (tls.ip().is_unspecified() || tls.ip() == local.ip())
    })
}

/// Tells each subscriber of `+switch-master` if its master has changed.
pub fn announce_switches(server: &mut Server, now: Time) {
    let conns = server.conns.by_id.values().filter_map(|conn| conn.as_deref());
    let listens = |conn: &&Conn| {
        conn.subscriber.is_subscribed()
            && conn.ongoing.subscriptions.contains(&(Kind::Channel, SWITCH_MASTER))
    };
    let subscribers: Vec<ConnId> = conns.filter(listens).map(|conn| conn.id).collect();
    if subscribers.is_empty() {
        return server.directory.announced.clear();
    }
    if !server.directory.refresh(&server.options) {
        return;
    }
    let Directory { members, announced } = &mut server.directory;
    if members == announced || !members.iter().any(|member| member.takes_clients) {
        return;
    }
    let before = std::mem::replace(announced, members.clone());
    for id in subscribers {
        server.with(id, |server, conn| {
            for name in &server.options.discovery.sentinel_masters {
                let [old, new] = [&before, &server.directory.members]
                    .map(|it| rank(it, &server.options, conn, name.as_bytes()).first().copied());
                if let Some((old, new)) = old.zip(new).filter(|(old, new)| old.id != new.id) {
                    conn.push_message(now, 0, &switch_message(name, old, new));
                }
            }
        });
    }
}

/// Whether a stopping node should close this connection instead of answering `TRYAGAIN`. Sentinel
/// clients pass that error to the application, but look for another node if the connection closes.
pub fn must_close_at_stop(options: &Options, conn: &Conn) -> bool {
    let has_socket = !conn.local.is_empty();
    has_socket && options.surroundings.as_ref().is_some_and(|it| it.has_discovering_clients())
}

fn rank<'a>(
    members: &'a [Member],
    options: &Options,
    conn: &Conn,
    name: &[u8],
) -> Vec<Endpoint<'a>> {
    let has_tls = has_tls(options, conn);
    let endpoint = |member: &'a Member| {
        let (host, port) = if has_tls { member.tls.as_ref() } else { member.plain.as_ref() }?;
        Some(Endpoint { id: member.id, host, port: *port, is_up: member.takes_clients })
    };
    let ip = conn.address.rsplit_once(':').map_or(&conn.address[..], |(ip, _)| ip);
    let client = hash64(name, hash64(ip.as_bytes(), 0));
    let mut endpoints: Vec<Endpoint> = members.iter().filter_map(endpoint).collect();
    endpoints.sort_by_key(|it| (!it.is_up, hash64(&it.id.to_le_bytes(), client)));
    endpoints
}

fn switch_message(name: &str, old: Endpoint, new: Endpoint) -> Told {
    let text = format!("{name} {} {} {} {}", old.host, old.port, new.host, new.port).into();
    Told { pattern: None, message: Message { sharded: false, channel: SWITCH_MASTER, text } }
}
