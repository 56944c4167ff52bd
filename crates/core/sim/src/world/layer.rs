//! A layer in the world: its tasks run when their time or their bytes have come, and its connections
//! suffer what those of all clients do.

use super::hosts::{Host, HostInput};
use super::{Event, World};
use crate::executor::IoRequest;
use api::{Answer, Call, Consistency, FromConn, Request};
use base::{Bytes, ConnId};
use node::{DirectRead, Input};
use std::time::Duration;
use storage::tables::Tables;

/// The client that a layer's connections belong to, also in what a run tells.
pub const LAYER: usize = 1_000;

impl World<'_> {
    /// Lets the layer's tasks run, and does what they request.
    pub(super) fn play_layer(&mut self) {
        let Some(executor) = &mut self.executor else { return };
        let up = self.hosts.iter().map(|host| host.up()).collect();
        let walls =
            self.hosts.iter().map(|host| Duration::from_nanos(host.clock.at(self.now).wall.0));
        let requests = executor.run_tasks(self.now, up, walls.collect());
        if let Some(Err(wrong)) = executor.verdict() {
            return self.violated(format!("layer: {wrong}"));
        }
        for request in requests {
            match request {
                IoRequest::Alarm(at) => self.at(at, Event::Layer),
                IoRequest::Aim(loss) => self.faults.aimed = loss,
                IoRequest::Connect(conn, host) => self.plug(conn, LAYER, host),
                IoRequest::Send(conn, bytes) => self.transmit(conn, &[bytes]),
                IoRequest::Call(conn, host, call, timeout) => self.call(conn, host, *call, timeout),
                // Behind what it has sent, which may so take effect after it gave up.
                IoRequest::Close(conn) => {
                    if let Some(at) = self.sockets.of(conn).map(|socket| socket.to_host_at) {
                        self.at(at, Event::Hangup { conn });
                    }
                }
            }
        }
    }

    /// A service calls its node. Half of the direct reads find it in use, and become requests.
    fn call(&mut self, conn: ConnId, host: usize, call: Call, timeout: Duration) {
        let Host { node, tables, clock, .. } = &mut self.hosts[host];
        let now = clock.at(self.now);
        let direct = node.as_mut().and_then(|node| {
            let read = DirectRead::of(&call, || tables.snapshot());
            read.filter(|_| self.random.network.chance(1, 2))?.admit(node, now)?.finish()
        });
        if let Some(reply) = direct {
            let answer = Answer { conn, seq: 1, more: false, result: Ok(reply) };
            return self.answer_service(host, answer);
        }
        let (deadline, consistency) = (now.mono + timeout, Consistency::Strong);
        let request = Request { conn, seq: 1, deadline, consistency, call };
        self.give(host, HostInput::Node(Input::Client(FromConn::Request(request))));
    }

    /// Bytes reach the layer, or the end of their connection does.
    pub(super) fn reach_layer(&mut self, conn: ConnId, bytes: Option<Bytes>) {
        if let Some(executor) = &mut self.executor {
            executor.receive(conn, bytes);
        }
        self.play_layer();
    }

    /// A node answers a service's call, which ends the call's connection.
    pub(super) fn answer_service(&mut self, host: usize, answer: Answer) {
        self.give(host, HostInput::Node(Input::Client(FromConn::Close(answer.conn))));
        if let Some(executor) = &mut self.executor {
            executor.answer(answer.conn, answer.result);
            self.at(self.now, Event::Layer);
        }
    }

    /// The layer, if there is one, must come to its end by then.
    pub(super) fn finish_layer(&mut self, until: u64) {
        let ended = |world: &World| world.executor.as_ref().is_none_or(|it| it.verdict().is_some());
        self.run_until(until, ended);
        if !ended(self) {
            self.violated("the layer is still unfinished since peace".into());
        }
    }
}
