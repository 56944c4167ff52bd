//! A layer in the world: its tasks run when their time or their bytes have come, and its connections
//! suffer what those of all clients do.

use super::hosts::HostInput;
use super::{Event, World};
use crate::executor::IoRequest;
use api::{Answer, Consistency, FromConn, Request};
use base::{Bytes, ConnId};
use node::Input;
use std::time::Duration;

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
                IoRequest::Call(conn, host, call, timeout) => {
                    let deadline = self.hosts[host].clock.at(self.now).mono + timeout;
                    let consistency = Consistency::Strong;
                    let request = Request { conn, seq: 1, deadline, consistency, call: *call };
                    self.give(host, HostInput::Node(Input::Client(FromConn::Request(request))));
                }
                // Behind what it has sent, which may so take effect after it gave up.
                IoRequest::Close(conn) => {
                    if let Some(at) = self.sockets.of(conn).map(|socket| socket.to_host_at) {
                        self.at(at, Event::Hangup { conn });
                    }
                }
            }
        }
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
