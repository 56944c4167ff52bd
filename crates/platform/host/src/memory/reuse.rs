//! Hands the most recently freed block to the next allocation of its size, on threads that ask for it.
//!
//! mimalloc reuses a freed block only after all other free blocks of its page. Short-lived
//! allocations therefore wander through megabytes, and miss the processor's cache. A stack of freed
//! blocks for each size keeps them in a few cache lines. Measured with callgrind, this saves 1.3 to
//! 2.7 % of a request's instructions, and 3 to 10 % of its misses in the first-level cache.
//!
//! In unit tests the system allocator takes the place of mimalloc, because valgrind cannot see
//! mimalloc's blocks. `cargo xtask deep memcheck` runs the tests below under valgrind.

#![allow(unsafe_code)]

#[cfg(not(test))]
use mimalloc::MiMalloc as Backing;
#[cfg(test)]
use std::alloc::System as Backing;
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
                unsafe { Backing.dealloc(block, class_layout(class)) }
            }
            stack_of(class).room.set(0);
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

/// The calling thread's stack of a class. `LocalKey::with` is inlined only with a trivial closure.
#[inline(always)]
fn stack_of<'thread>(class: usize) -> &'thread Stack {
    // SAFETY: the stacks have no destructor, so they last as long as their thread. A `Stack` is not
    // `Sync`, so the reference stays on that thread.
    unsafe { &(*STACKS.with(ptr::from_ref))[class] }
}

#[inline(always)]
fn pop(class: usize) -> Option<*mut u8> {
    let stack = stack_of(class);
    let block = Some(stack.top.get()).filter(|block| !block.is_null())?;
    // SAFETY: the stack owns the block, and `dealloc` has written a pointer at its aligned start.
    stack.top.set(unsafe { block.cast::<*mut u8>().read() });
    stack.room.set(stack.room.get() + 1);
    // A block deep in the stack has left the processor's cache, and the next `pop` reads it.
    #[cfg(target_arch = "x86_64")]
    // SAFETY: a prefetch never faults, whatever the address.
    unsafe {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        _mm_prefetch::<_MM_HINT_T0>(stack.top.get().cast());
    }
    Some(block)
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
            .unwrap_or_else(|| unsafe { Backing.alloc(class.map_or(layout, class_layout)) })
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let class = class_of(layout.size(), layout.align());
        // SAFETY: neither layout has the size zero.
        unsafe { Backing.alloc_zeroed(class.map_or(layout, class_layout)) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let Some(class) = class_of(layout.size(), layout.align()) else {
            // SAFETY: it was allocated by mimalloc with this layout.
            return unsafe { Backing.dealloc(block, layout) };
        };
        let stack = stack_of(class);
        match stack.room.get() {
            // SAFETY: it was allocated by mimalloc with the layout of its class.
            0 => unsafe { Backing.dealloc(block, class_layout(class)) },
            room => {
                // SAFETY: the caller gives up the block, which has at least 16 aligned bytes.
                unsafe { block.cast::<*mut u8>().write(stack.top.replace(block)) };
                stack.room.set(room - 1);
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        match (class_of(layout.size(), layout.align()), class_of(size, layout.align())) {
            // SAFETY: mimalloc has allocated it with this layout, and the caller vouches for the size.
            (None, None) => unsafe { Backing.realloc(block, layout, size) },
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

    /// A block in which every byte is written, so that valgrind notices if it is too small.
    struct Block(*mut u8, Layout);

    impl Block {
        fn new(size: usize, align: usize, is_zeroed: bool) -> Block {
            let layout = Layout::from_size_align(size, align).unwrap();
            // SAFETY: no test asks for the size zero.
            let start = unsafe {
                if is_zeroed { Reusing.alloc_zeroed(layout) } else { Reusing.alloc(layout) }
            };
            let block = Block(start, layout);
            block.check_and_fill(if is_zeroed { size } else { 0 }, 0);
            block
        }

        fn resize(&mut self, size: usize) {
            let kept = size.min(self.1.size());
            // SAFETY: the block has this layout, and no test asks for the size zero.
            self.0 = unsafe { Reusing.realloc(self.0, self.1, size) };
            self.1 = Layout::from_size_align(size, self.1.align()).unwrap();
            self.check_and_fill(kept, FILL);
        }

        /// Checks that the first `count` bytes are `expected`, and then overwrites all bytes.
        fn check_and_fill(&self, count: usize, expected: u8) {
            assert!(!self.0.is_null() && self.0.addr().is_multiple_of(self.1.align()));
            // SAFETY: the block has its layout's size, and its first `count` bytes are initialized.
            unsafe {
                assert_eq!(std::slice::from_raw_parts(self.0, count), vec![expected; count]);
                self.0.write_bytes(FILL, self.1.size());
            }
        }
    }

    impl Drop for Block {
        fn drop(&mut self) {
            // SAFETY: the block has this layout, and is not used again.
            unsafe { Reusing.dealloc(self.0, self.1) }
        }
    }

    const FILL: u8 = 0xa5;

    /// Runs a test on a thread with stacks, and waits until the thread has emptied them.
    fn with_stacks(test: fn()) {
        let thread = std::thread::spawn(move || {
            reuse_on_this_thread();
            test();
        });
        thread.join().unwrap();
    }

    #[test]
    fn a_block_fits_every_request_that_reuses_or_resizes_it() {
        with_stacks(|| {
            // The smallest and the largest size of each class, and the first size without a class.
            let largest = (0..CLASSES).map(|class| class_layout(class).size());
            let sizes: Vec<usize> =
                [1].into_iter().chain(largest.flat_map(|it| [it, it + 1])).collect();
            for align in [1, ALIGN, 2 * ALIGN] {
                for &from in &sizes {
                    for &to in &sizes {
                        Block::new(from, align, to % 2 == 0).resize(to);
                    }
                }
            }
        });
    }

    #[test]
    fn a_stack_returns_the_newest_block_first_and_keeps_no_more_than_its_limit() {
        with_stacks(|| {
            let (class, limit) = (CLASSES - 1, KEPT_BYTES / BYTES_MAX);
            let blocks: Vec<Block> =
                (0..2 * limit).map(|_| Block::new(BYTES_MAX, 1, false)).collect();
            let starts: Vec<*mut u8> = blocks.iter().map(|block| block.0).collect();
            drop(blocks);
            for start in starts[..limit].iter().rev() {
                assert_eq!(pop(class), Some(*start));
                // SAFETY: the stack has given up this block of its class.
                unsafe { Backing.dealloc(*start, class_layout(class)) }
            }
            assert_eq!(pop(class), None);
        });
    }

    /// A block that stayed on a stack would be lost with its thread, which valgrind reports.
    #[test]
    fn blocks_may_be_freed_while_their_thread_ends() {
        thread_local! {
            static BEFORE: Cell<Option<Block>> = const { Cell::new(None) };
            static AFTER: Cell<Option<Block>> = const { Cell::new(None) };
        }
        // In whichever order destructors run, one of the two runs after the guard's.
        let thread = std::thread::spawn(|| {
            BEFORE.set(Some(Block::new(100, 1, false)));
            reuse_on_this_thread();
            AFTER.set(Some(Block::new(100, 1, false)));
        });
        thread.join().unwrap();
        // The next thread takes over the memory of this one, with any pointer that was left there.
        with_stacks(|| ());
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
