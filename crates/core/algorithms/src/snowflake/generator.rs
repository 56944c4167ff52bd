//! One worker: hands out places of its window, as far as the clock and the policy let it.

use super::Layout;

/// What a worker may use: these ticks, and no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Window {
    /// The worker's number as it stands in ids.
    pub worker: u32,
    /// The first tick.
    pub from: u64,
    /// The first tick that it may not use: its ceiling.
    pub until: u64,
}

/// What to do when the next id's tick lies ahead of the clock: because the clock went back, or since
/// all ids of the present tick are handed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Policy {
    /// Wait for the clock, if that takes no longer than so many milliseconds.
    Wait {
        /// Milliseconds.
        max_ms: u64,
    },
    /// Use ticks to come, so many milliseconds ahead at most.
    Borrow {
        /// Milliseconds.
        max_ms: u64,
    },
    /// Refuse if the clock went back; the next tick is waited for.
    Fail,
}

/// Places in a row, each of which is an id ([`Layout::id`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Places {
    /// The first.
    pub first: u64,
    /// How many; at least one, and none of another tick.
    pub count: u64,
}

/// Why there is no id now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// Ask again after so many milliseconds.
    Wait {
        /// Milliseconds, at least 1.
        ms: u64,
    },
    /// The clock is behind the last id by more than the policy allows.
    ClockBack {
        /// By how many milliseconds.
        ms: u64,
    },
    /// The window is used up, or the clock is past it: another one is needed.
    Window,
}

/// A worker's state. Time is an argument, so it can run on any clock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Generator {
    layout: Layout,
    policy: Policy,
    window: Window,
    /// The first place that was not handed out.
    next: u64,
    /// The latest tick that the clock has shown.
    clock: u64,
}

impl Generator {
    /// A worker with a window. The layout must be a [checked](Layout::check) one.
    pub fn new(layout: Layout, policy: Policy, window: Window) -> Generator {
        let next = window.from << layout.sequence_bits;
        Generator { layout, policy, window, next, clock: 0 }
    }

    /// Its layout.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Its window.
    pub fn window(&self) -> Window {
        self.window
    }

    /// It may use ticks before `until` now. An earlier ceiling than the one it has changes nothing.
    pub fn extend(&mut self, until: u64) {
        self.window.until = self.window.until.max(until);
    }

    /// It has another window, which may be another worker's number. Its ids go on growing in time, since
    /// it uses no tick before the last one's.
    pub fn replace(&mut self, window: Window) {
        let tick = self.next >> self.layout.sequence_bits;
        let next = match window.worker == self.window.worker {
            true => self.next,
            // The same tick would do, if the new worker's number were the larger one.
            false => (tick + 1) << self.layout.sequence_bits,
        };
        self.next = next.max(window.from << self.layout.sequence_bits);
        self.window = window;
    }

    /// Whether half of what is left of the window has passed, so that more should be asked for.
    pub fn wants_more(&self, unix_ms: u64, ahead_ms: u64) -> bool {
        let tick = self.layout.tick(unix_ms).max(self.next >> self.layout.sequence_bits);
        tick + ahead_ms / 2 / self.layout.tick_ms >= self.window.until
    }

    /// Up to `count` places of one tick, at a time in milliseconds since the Unix epoch.
    pub fn take(&mut self, unix_ms: u64, count: u64) -> Result<Places, Refused> {
        let Layout { sequence_bits, tick_ms, .. } = self.layout;
        let until = self.window.until;
        let shown = self.layout.tick(unix_ms);
        self.clock = self.clock.max(shown);
        // A clock beyond the ceiling is not believed.
        let now = shown.min(until.saturating_sub(1));
        let first = self.next.max(now << sequence_bits);
        let tick = first >> sequence_bits;
        if tick >= until {
            return Err(Refused::Window);
        }
        let ahead_ms = (tick - now) * tick_ms;
        if ahead_ms > 0 {
            self.allow(ahead_ms, shown < self.clock)?;
        }
        let count = count.clamp(1, ((tick + 1) << sequence_bits) - first);
        self.next = first + count;
        Ok(Places { first, count })
    }

    /// Whether a tick so far ahead of the clock may be used.
    fn allow(&self, ahead_ms: u64, went_back: bool) -> Result<(), Refused> {
        match self.policy {
            Policy::Borrow { max_ms } if ahead_ms <= max_ms => Ok(()),
            Policy::Borrow { .. } | Policy::Fail if went_back => {
                Err(Refused::ClockBack { ms: ahead_ms })
            }
            Policy::Borrow { .. } | Policy::Fail => Err(Refused::Wait { ms: self.layout.tick_ms }),
            Policy::Wait { max_ms } if ahead_ms > max_ms.max(self.layout.tick_ms) => {
                Err(Refused::ClockBack { ms: ahead_ms })
            }
            Policy::Wait { .. } => Err(Refused::Wait { ms: ahead_ms }),
        }
    }

    /// Whether the window ended before this time. Ids that are made of what is left of it are unique, but
    /// older than they look; whoever can get more should do that first.
    pub fn is_over(&self, unix_ms: u64) -> bool {
        self.layout.tick(unix_ms) >= self.window.until
    }

    /// How many milliseconds the last id lies ahead of the clock.
    pub fn borrowed_ms(&self, unix_ms: u64) -> u64 {
        let last = self.next.saturating_sub(1) >> self.layout.sequence_bits;
        last.saturating_sub(self.layout.tick(unix_ms)) * self.layout.tick_ms
    }
}
