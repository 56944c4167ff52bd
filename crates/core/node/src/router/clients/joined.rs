//! Connections whose only request is a [lone write](crate::node::joint), which shares a request with others.

use super::{Clients, InFlight};
use api::Request;
use base::{ConnId, Stamp};

impl Clients {
    /// Whether a connection has nothing under way, and may be joined. It then waits for one write.
    pub fn join(&mut self, conn: ConnId) -> bool {
        let client = self.clients.entry(conn).or_default();
        let is_idle = client.queue.is_empty() && client.in_flight.is_empty() && !client.is_joined;
        if !is_idle || client.has_pipelined {
            return false;
        }
        client.is_joined = true;
        self.waiting += 1;
        true
    }

    /// Its write is over, and has seen the databases up to `at`. Returns whether it is still open.
    pub fn leave(&mut self, conn: ConnId, at: Stamp) -> bool {
        let Some(client) = self.clients.get_mut(&conn) else { return false };
        (client.is_joined, client.seen.wrote) = (false, at.max(client.seen.wrote));
        self.waiting -= 1;
        if !client.queue.is_empty() {
            self.ready.push_back(conn);
        }
        true
    }

    /// Its write has found no others, and is in flight like any request, if the connection is still open.
    pub fn take_alone(&mut self, request: &Request) -> bool {
        let Some(client) = self.clients.get_mut(&request.conn) else { return false };
        client.in_flight.push_back(InFlight::new(request));
        self.waiting += 1;
        self.leave(request.conn, Stamp(0))
    }
}
