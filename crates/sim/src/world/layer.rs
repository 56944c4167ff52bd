//! A layer in the world: its tasks run when their time or their bytes have come, and its connections
//! suffer what those of all clients do.

use super::{Event, World};
use crate::stage::Wish;
use base::{Bytes, ConnId};

/// The client that a layer's connections belong to, also in what a run tells.
pub const LAYER: usize = 1_000;

impl World<'_> {
    /// Lets the layer's tasks run, and does what they wish.
    pub(super) fn play_layer(&mut self) {
        let Some(stage) = &mut self.stage else { return };
        let wishes = stage.play(self.now, self.hosts.iter().map(|host| host.up()).collect());
        if let Some(Err(wrong)) = stage.verdict() {
            return self.violated(format!("layer: {wrong}"));
        }
        for wish in wishes {
            match wish {
                Wish::Alarm(at) => self.at(at, Event::Layer),
                Wish::Connect(conn, host) => self.plug(conn, LAYER, host),
                Wish::Send(conn, bytes) => self.transmit(conn, &[bytes]),
                // Behind what it has sent, which may so take effect after it gave up.
                Wish::Close(conn) => {
                    if let Some(at) = self.sockets.of(conn).map(|socket| socket.to_host_at) {
                        self.at(at, Event::Hangup { conn });
                    }
                }
            }
        }
    }

    /// Bytes reach the layer, or the end of their connection does.
    pub(super) fn reach_layer(&mut self, conn: ConnId, bytes: Option<Bytes>) {
        if let Some(stage) = &mut self.stage {
            stage.hear(conn, bytes);
        }
        self.play_layer();
    }

    /// The layer, if there is one, must come to its end by then.
    pub(super) fn finish_layer(&mut self, until: u64) {
        let ended = |world: &World| world.stage.as_ref().is_none_or(|it| it.verdict().is_some());
        self.run_until(until, ended);
        if !ended(self) {
            self.violated("the layer is still unfinished since peace".into());
        }
    }
}
