//! Chooses the node that a client in Sentinel or Cluster mode takes for its master.
//!
//! Any node serves any key, so any live node is a correct answer. The choice is a rendezvous hash of
//! the client's IP address. That spreads the clients, and every node gives one client the same answer
//! until its node fails, which matters because clients drop their connections when the answer changes.
//!
//! A client that has been given the other nodes as replicas expects them to say so. But one that knows a
//! single address does not write to a replica. So a node is a replica only to clients of the first kind,
//! which it knows by their IP address and their library. A user without a rule for SENTINEL changes
//! only what its own clients see, so it cannot stop the writes of another user at the same address.

use super::shared::Server;
use crate::resp::conn::Conn;
use crate::resp::options::Options;
use crate::resp::reply::role::Role;
use crate::resp::surroundings::{Addresses, Member};
use base::checksum::hash64;
use std::net::SocketAddr;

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
    pub(super) members: Vec<Member>,
    /// What the subscribers of Sentinel's events know.
    pub(super) announced: Vec<Member>,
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
    pub fn ranked(&self, options: &Options, conn: &Conn) -> Vec<Endpoint<'_>> {
        rank(&self.members, options, conn)
    }

    /// The live nodes, at the kind of port at which this client has found a Sentinel.
    pub fn sentinels(&self, options: &Options, conn: &Conn) -> Vec<Endpoint<'_>> {
        let has_tls = has_tls(options, conn);
        let sentinels = self.members.iter().filter_map(|it| {
            endpoint(it, if conn.is_of_sentinel { &it.sentinel } else { &it.resp }, has_tls)
        });
        sentinels.filter(|it| it.is_up).collect()
    }
}

/// What this node is to a client.
pub fn role(server: &Server, conn: &Conn) -> Role {
    if !has_role(&server.options, conn) {
        return Role::Master;
    }
    let nodes = server.directory.ranked(&server.options, conn);
    let master = nodes.first().filter(|master| master.is_up);
    let address = master.map(|it| (it.host.to_owned(), it.port));
    match address {
        _ if conn.is_of_sentinel => Role::Sentinel { master: address, nodes: nodes.len() },
        Some((host, port)) if nodes[0].id != server.options.node.0 => Role::Replica { host, port },
        _ => Role::Master,
    }
}

/// Whether that depends on the other nodes.
pub fn has_role(options: &Options, conn: &Conn) -> bool {
    conn.is_of_sentinel || options.discovery.shows_replicas_to_all || knows_replicas(options, conn)
}

/// Whether a client has lately asked any node for the replicas.
pub fn knows_replicas(options: &Options, conn: &Conn) -> bool {
    let ids = [false, true].map(|is_for_all_users| client_id(conn, is_for_all_users));
    options.surroundings.as_ref().is_some_and(|it| ids.iter().any(|id| it.is_replica_client(*id)))
}

/// Notes that a client asks for the replicas. Returns false until the other nodes know that.
pub fn asks_for_replicas(options: &Options, conn: &Conn, has_rule: bool) -> bool {
    options.surroundings.as_ref().is_none_or(|it| it.add_replica_client(client_id(conn, has_rule)))
}

/// Whether a client came through a listener with TLS.
pub fn has_tls(options: &Options, conn: &Conn) -> bool {
    came_through(conn, [options.tls_address, options.tls_sentinel_address])
}

/// Whether a client came through a listener that is only a Sentinel.
pub fn is_of_sentinel(options: &Options, conn: &Conn) -> bool {
    came_through(conn, [options.sentinel_address, options.tls_sentinel_address])
}

/// Whether a stopping node should close this connection instead of answering `TRYAGAIN`. Sentinel
/// clients pass that error to the application, but look for another node if the connection closes.
pub fn must_close_at_stop(options: &Options, conn: &Conn) -> bool {
    let has_socket = !conn.local.is_empty();
    has_socket && options.surroundings.as_ref().is_some_and(|it| it.has_discovering_clients())
}

pub(super) fn rank<'a>(members: &'a [Member], options: &Options, conn: &Conn) -> Vec<Endpoint<'a>> {
    // Do not change this hash: during an upgrade, the Sentinels of two releases must name one master.
    let name = options.discovery.sentinel_masters.iter().min().map_or("", String::as_str);
    let (has_tls, client) = (has_tls(options, conn), hash64(name.as_bytes(), ip_hash(conn)));
    let mut endpoints =
        Vec::from_iter(members.iter().filter_map(|it| endpoint(it, &it.resp, has_tls)));
    endpoints.sort_by_key(|it| (!it.is_up, hash64(&it.id.to_le_bytes(), client)));
    endpoints
}

fn endpoint<'a>(member: &Member, at: &'a Addresses, has_tls: bool) -> Option<Endpoint<'a>> {
    let (host, port) = if has_tls { &at.tls } else { &at.plain }.as_ref()?;
    Some(Endpoint { id: member.id, host, port: *port, is_up: member.takes_clients })
}

fn came_through(conn: &Conn, listeners: [Option<SocketAddr>; 2]) -> bool {
    listeners.into_iter().flatten().any(|bound| {
        conn.local.parse::<SocketAddr>().is_ok_and(|local| {
            bound.port() == local.port()
                && (bound.ip().is_unspecified() || bound.ip() == local.ip())
        })
    })
}

fn ip_hash(conn: &Conn) -> u64 {
    let ip = conn.address.rsplit_once(':').map_or(&conn.address[..], |(ip, _)| ip);
    hash64(ip.as_bytes(), 0)
}

fn client_id(conn: &Conn, is_for_all_users: bool) -> u64 {
    let id = hash64(&conn.state.lib_name, ip_hash(conn));
    if is_for_all_users { id } else { hash64(&conn.state.user, id) }
}
