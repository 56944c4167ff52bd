//! Buffers that a request borrows from its thread: it allocates none, and an idle connection holds none.

use std::cell::RefCell;
use std::ops::{Deref, DerefMut};

/// Bytes that a buffer has room for at least.
pub const ROOM: usize = 16 << 10;
/// Buffers that a thread keeps.
const SPARE_MAX: usize = 128;

thread_local! {
    static SPARE: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// Goes back to the thread that drops it.
#[derive(Debug)]
pub struct Buffer(Vec<u8>);

impl Buffer {
    /// One without bytes.
    pub fn empty() -> Buffer {
        Buffer(SPARE.with_borrow_mut(Vec::pop).unwrap_or_else(|| Vec::with_capacity(ROOM)))
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        self.0.clear();
        // A thread that is ending needs none.
        let _ = SPARE.try_with(|spare| {
            let mut spare = spare.borrow_mut();
            if spare.len() < SPARE_MAX && self.0.capacity() <= 2 * ROOM {
                spare.push(std::mem::take(&mut self.0));
            }
        });
    }
}

impl Deref for Buffer {
    type Target = Vec<u8>;

    fn deref(&self) -> &Vec<u8> {
        &self.0
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        &mut self.0
    }
}
