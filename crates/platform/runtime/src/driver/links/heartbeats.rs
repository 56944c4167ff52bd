//! Sends heartbeats in the middle of a long turn.
//!
//! A script cannot be interrupted, and may run longer than the other nodes' support lasts. They
//! would elect another leader, the script's result would be lost, and its client would retry on the
//! next leader in vain. A running script checks its time limit often, and each check sends the
//! heartbeats that are due. A node that is stopped or hangs makes no such checks, so it is replaced
//! as quickly as ever. Other large commands report their progress ([`state::progress`]) for the
//! same purpose.

use super::Link;
use crate::clock::thread_cpu;
use crate::driver::{Core, Shared};
use base::Mono;
use node::Heartbeats;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use wire::peer::LinkKind;

/// What is needed for that while the node is at work, and can't be asked.
#[derive(Default)]
pub(in crate::driver) struct MidTurnHeartbeats {
    links: RefCell<Vec<Rc<Link>>>,
    /// When the turn began, or its last heartbeat went.
    since: Cell<Mono>,
    /// The thread's processor time at that heartbeat.
    cpu: Cell<Option<Duration>>,
    /// Processor time between heartbeats of long turns, so that no script is ended for its machine's pause.
    worked: Cell<Duration>,
}

impl MidTurnHeartbeats {
    pub fn turn_begins(&self, now: Mono) {
        self.since.set(now);
        self.cpu.set(None);
    }

    /// Whether the last turn needed it.
    pub fn has_beaten(&self) -> bool {
        self.cpu.get().is_some()
    }

    pub(super) fn relink(&self, core: &Core) {
        let normal = core.links.values().filter(|link| link.kind == LinkKind::Normal);
        self.links.replace(normal.cloned().collect());
    }
}

impl Shared {
    /// Gives the scripts of this thread their stopwatch, and observes the progress of commands.
    pub(in crate::driver) fn time_scripts(self: &Rc<Self>) {
        let (shared, heartbeats) =
            (Rc::downgrade(self), self.core.borrow().node.lock().heartbeats());
        let observed = shared.clone();
        state::progress::observe(Box::new(move || {
            observed.upgrade().iter().for_each(|shared| shared.beat(heartbeats));
        }));
        state::redis::time_scripts_by(Box::new(move || {
            let Some(shared) = shared.upgrade() else { return Duration::ZERO };
            shared.beat(heartbeats);
            shared.mid_turn.worked.get()
        }));
    }

    fn beat(&self, heartbeats: Heartbeats) {
        let (mid_turn, now) = (&self.mid_turn, self.now());
        if now.mono < mid_turn.since.get() + heartbeats.period {
            return;
        }
        mid_turn.since.set(now.mono);
        let cpu = thread_cpu();
        let before = mid_turn.cpu.replace(Some(cpu)).unwrap_or(cpu);
        mid_turn.worked.update(|worked| worked + cpu.saturating_sub(before));
        for link in mid_turn.links.borrow().iter().filter(|link| link.writer.borrow().is_some()) {
            if link.queue.borrow_mut().message(heartbeats.at(now)) {
                self.flush_or_end(link);
            }
        }
    }
}
