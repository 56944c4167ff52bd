//! Tells the driver that a long command is still making progress.
//!
//! A command runs to its end within one turn of the node, and a large one can take seconds. A node
//! that sent no heartbeats for that long would lose its leadership, and the command with it. So the
//! loops over elements and rows call [`note`], and the driver sends heartbeats from there. A node
//! that hangs makes no progress, and is replaced as quickly as ever.

use std::cell::{Cell, RefCell};

/// Steps between two calls of the observer: well under a millisecond of work.
const STEPS: u32 = 256;

thread_local! {
    static COUNT: Cell<u32> = const { Cell::new(0) };
    static OBSERVER: RefCell<Option<Box<dyn Fn()>>> = const { RefCell::new(None) };
}

/// Has `observer` called regularly while this thread executes commands. It cannot affect them.
pub fn observe(observer: Box<dyn Fn()>) {
    OBSERVER.set(Some(observer));
}

/// Counts one small step of work.
#[inline]
pub fn note() {
    let count = COUNT.get().wrapping_add(1);
    COUNT.set(count);
    if count.is_multiple_of(STEPS) {
        report();
    }
}

#[cold]
fn report() {
    OBSERVER.with_borrow(|observer| observer.iter().for_each(|observer| observer()));
}
