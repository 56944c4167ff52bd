//! Hands the most recently freed block to the next allocation of its size, on threads that ask for it.
//!
//! mimalloc reuses a freed block only after all other free blocks of its page. Short-lived
//! allocations therefore wander through megabytes, and miss the processor's cache. A stack of freed
//! blocks for each size keeps them in a few cache lines.

#![allow(unsafe_code)]

use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr;

/// Larger blocks, and those with a stricter alignment, go straight to mimalloc.
const BYTES_MAX: usize = 2_048;
const ALIGN: usize = 16;
/// Size classes: eight in steps of 16 bytes, then four for each doubling, as mimalloc has them.
const CLASSES: usize = 24;
/// Bytes that a thread keeps in each class.
const KEPT_BYTES: usize = 64 << 10;

/// mimalloc with a stack of freed blocks in front of it.
pub struct Reusing;

/// Freed blocks of one class. Each begins with a pointer to the next.
struct Stack {
    top: Cell<*mut u8>,
    /// How many more it takes. Zero on threads that have not asked.
    room: Cell<usize>,
}

/// Empties its thread's stacks when the thread ends.
struct Guard;

thread_local! {
    // These have no destructor, so they can be used at any time without allocating.
    static STACKS: [Stack; CLASSES] =
        const { [const { Stack { top: Cell::new(ptr::null_mut()), room: Cell::new(0) } }; CLASSES] };
    static GUARD: Guard = {
        STACKS.with(|stacks| {
            for (class, stack) in stacks.iter().enumerate() {
                stack.room.set(KEPT_BYTES / class_layout(class).size());
            }
        });
        Guard
    };
}

/// Lets the calling thread reuse the blocks that it frees. It keeps at most 1.5 MiB.
pub fn reuse_on_this_thread() {
    GUARD.with(|_| ());
}

impl Drop for Guard {
    fn drop(&mut self) {
        for class in 0..CLASSES {
            while let Some(block) = pop(class) {
                // SAFETY: a stack holds only blocks that mimalloc gave out with its class's layout.
                unsafe { MiMalloc.dealloc(block, class_layout(class)) }
            }
            STACKS.with(|stacks| stacks[class].room.set(0));
        }
    }
}

#[inline(always)]
fn class_of(size: usize, align: usize) -> Option<usize> {
    let last = size.wrapping_sub(1);
    match last {
        _ if align > ALIGN => None,
        ..128 => Some(last >> 4),
        128..BYTES_MAX => {
            let shift = last.ilog2() as usize - 2;
            Some(4 * shift + (last >> shift) - 16)
        }
        _ => None,
    }
}

#[inline(always)]
fn class_layout(class: usize) -> Layout {
    let size = if class < 8 { (class + 1) << 4 } else { (5 + class % 4) << (3 + class / 4) };
    // SAFETY: the alignment is a power of two, and the size is at most `BYTES_MAX`.
    unsafe { Layout::from_size_align_unchecked(size, ALIGN) }
}

#[inline(always)]
fn pop(class: usize) -> Option<*mut u8> {
    STACKS.with(|stacks| {
        let stack = &stacks[class];
        let block = Some(stack.top.get()).filter(|block| !block.is_null())?;
        // SAFETY: the stack owns the block, and `dealloc` has written a pointer at its aligned start.
        stack.top.set(unsafe { block.cast::<*mut u8>().read() });
        stack.room.set(stack.room.get() + 1);
        Some(block)
    })
}

// SAFETY: on every thread, a layout that has a class is allocated with the layout of that class,
// which is at least as large and as aligned. So any block of a class fits any request of it,
// whichever thread allocated it. A stack belongs to one thread and holds only freed blocks.
unsafe impl GlobalAlloc for Reusing {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let class = class_of(layout.size(), layout.align());
        // SAFETY: neither layout has the size zero.
        class
            .and_then(pop)
            .unwrap_or_else(|| unsafe { MiMalloc.alloc(class.map_or(layout, class_layout)) })
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let class = class_of(layout.size(), layout.align());
        // SAFETY: neither layout has the size zero.
        unsafe { MiMalloc.alloc_zeroed(class.map_or(layout, class_layout)) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let Some(class) = class_of(layout.size(), layout.align()) else {
            // SAFETY: it was allocated by mimalloc with this layout.
            return unsafe { MiMalloc.dealloc(block, layout) };
        };
        STACKS.with(|stacks| match (&stacks[class], stacks[class].room.get()) {
            // SAFETY: it was allocated by mimalloc with the layout of its class.
            (_, 0) => unsafe { MiMalloc.dealloc(block, class_layout(class)) },
            (stack, room) => {
                // SAFETY: the caller gives up the block, which has at least 16 aligned bytes.
                unsafe { block.cast::<*mut u8>().write(stack.top.replace(block)) };
                stack.room.set(room - 1);
            }
        });
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        match (class_of(layout.size(), layout.align()), class_of(size, layout.align())) {
            // SAFETY: mimalloc has allocated it with this layout, and the caller vouches for the size.
            (None, None) => unsafe { MiMalloc.realloc(block, layout, size) },
            (before, after) if before == after => block,
            // SAFETY: the caller vouches for the block and the size. The new block is another one,
            // and both hold the bytes that are copied.
            _ => unsafe {
                let new = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
                if !new.is_null() {
                    ptr::copy_nonoverlapping(block, new, size.min(layout.size()));
                    self.dealloc(block, layout);
                }
                new
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;

    #[test]
    fn each_size_gets_the_smallest_class_that_holds_it() {
        for size in 1..=BYTES_MAX {
            let class = class_of(size, 8).unwrap();
            assert!(class < CLASSES && size <= class_layout(class).size(), "{size}");
            assert!(class == 0 || class_layout(class - 1).size() < size, "{size}");
        }
        assert_eq!([class_of(BYTES_MAX + 1, 8), class_of(64, 2 * ALIGN)], [None, None]);
    }

    /// `Reusing` is the allocator of these tests too.
    #[test]
    fn blocks_keep_their_bytes_while_they_grow_shrink_and_change_threads() {
        let mut blocks: Vec<(u8, Vec<u8>)> = vec![(0, Vec::new()); 500];
        for seed in 0..8 {
            let churn = move || {
                if seed % 3 > 0 {
                    reuse_on_this_thread();
                }
                let mut random = Random::new(seed);
                for _ in 0..3_000 {
                    let (fill, block) = &mut blocks[random.below(500) as usize];
                    assert_eq!(*block, vec![*fill; block.len()]);
                    if random.chance(1, 3) {
                        (*fill, *block) = (random.below(256) as u8, Vec::new());
                    }
                    let most = 1 << random.below(13);
                    block.resize(random.below(most) as usize, *fill);
                    block.shrink_to_fit();
                }
                blocks
            };
            blocks = std::thread::spawn(churn).join().unwrap();
        }
    }
}
