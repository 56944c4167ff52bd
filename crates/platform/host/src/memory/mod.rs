//! The allocator, and who gives memory back to the system.
//!
//! Rows are allocated on a node's thread and freed on a helper's, a hundred thousand at a time. The
//! system's allocator (glibc's) puts those in order in one go, tens of milliseconds of a turn; this
//! one does it page by page.
//!
//! Left to itself it also gives back what has been free for seconds, all of it at once, on whichever
//! thread happens to need a page next: after a memtable is gone those are tens of megabytes and 4 to
//! 11 ms of the processor in the middle of some turn. So it is told to wait for ever, and a thread of
//! its own gives back what is free. That is not often: what a node frees it soon needs again, and
//! pages that were given back are cleared by the system when they are touched next, in a turn.

mod reuse;

pub use reuse::reuse_on_this_thread;

use kit::cli::report::{Exit, Failed};
use std::ffi::c_long;
use std::time::Duration;

#[global_allocator]
static ALLOCATOR: reuse::Reusing = reuse::Reusing;

/// How often memory is given back.
const EVERY: Duration = Duration::from_secs(10);
/// As good as for ever; the allocator adds the time of day to it.
const NEVER_MS: c_long = c_long::MAX / 4;
/// The delay for commands. A job's tasks free large buffers faster than once a second.
const SOON_MS: c_long = 50;

/// Returns freed memory to the system promptly, for a command that is not a server.
pub fn give_back_soon() {
    give_back_after(SOON_MS);
}

/// From now on memory is given back by a thread of its own only.
pub fn look_after() -> Result<(), Failed> {
    keep();
    let thread = std::thread::Builder::new().name("memory".into()).spawn(|| {
        loop {
            std::thread::sleep(EVERY);
            give_back();
        }
    });
    thread
        .map(drop)
        .map_err(|error| Failed::new(Exit::No, format!("cannot start a thread: {error}")))
}

/// Whoever allocates gives nothing back any more.
fn keep() {
    give_back_after(NEVER_MS);
    // By default, whoever frees a block of 32 MiB or more gives it back at once.
    set(libmimalloc_sys::mi_option_arena_purge_immediate_size, c_long::MAX);
    // What was freed before is due within seconds, and would take what is freed until then with it.
    give_back();
}

/// Lets any thread give back what has been free for so many milliseconds.
fn give_back_after(delay_ms: c_long) {
    set(libmimalloc_sys::mi_option_purge_delay, delay_ms);
    set(libmimalloc_sys::mi_option_arena_purge_mult, 1);
}

#[allow(unsafe_code)]
fn set(option: libmimalloc_sys::mi_option_t, value: c_long) {
    // SAFETY: sets a word of the allocator's own options, which it only reads. An option that it does
    // not know is ignored.
    unsafe { libmimalloc_sys::mi_option_set(option, value) }
}

/// Gives back what is free.
#[allow(unsafe_code)]
fn give_back() {
    // SAFETY: may be called from any thread at any time. It tidies this thread's own heap, and claims
    // free pages of all before it gives them back.
    unsafe { libmimalloc_sys::mi_collect(true) }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use mimalloc::MiMalloc;
    use std::alloc::{GlobalAlloc, Layout};
    use std::sync::Mutex;
    use std::sync::atomic::AtomicPtr;

    /// Each test measures the whole process.
    static ALONE: Mutex<()> = Mutex::new(());

    /// Memory of this process, in MiB.
    fn resident_mib() -> usize {
        let status = std::fs::read_to_string("/proc/self/status").expect("a status");
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).expect("its memory");
        line.split_whitespace().nth(1).expect("a number").parse::<usize>().expect("kilobytes") >> 10
    }

    /// Allocates and frees so many blocks of `KIB` KiB, as memtables do: here and there.
    /// It calls mimalloc directly, which is not the global allocator of unit tests.
    #[allow(unsafe_code)]
    fn use_blocks<const KIB: usize>(count: usize) {
        let layout = Layout::new::<[[u8; 1 << 10]; KIB]>();
        // SAFETY: the layout is not empty, and exactly its bytes are written.
        let allocate = |at| unsafe {
            let block = MiMalloc.alloc(layout);
            assert!(!block.is_null());
            block.write_bytes(at as u8, layout.size());
            AtomicPtr::new(block)
        };
        // SAFETY: each block was allocated with this layout, and is freed once.
        let free =
            move |block: AtomicPtr<u8>| unsafe { MiMalloc.dealloc(block.into_inner(), layout) };
        let blocks: Vec<AtomicPtr<u8>> = (0..count).map(allocate).collect();
        let thread = std::thread::spawn(move || blocks.into_iter().for_each(free));
        thread.join().expect("blocks are freed");
    }

    #[test]
    fn nobody_but_its_thread_gives_memory_back() {
        const MIB: usize = 128;
        let _alone = ALONE.lock();
        keep();
        let before = resident_mib();
        use_blocks::<1>(MIB << 10);
        std::thread::sleep(Duration::from_millis(4_500)); // The allocator's own delay is 4,000.
        for _ in 0..10 {
            use_blocks::<1>(1 << 10);
        }
        let kept = resident_mib();
        assert!(
            kept > before + MIB / 2,
            "{kept} MiB after {before}: given back by whoever allocated"
        );
        give_back();
        let left = resident_mib();
        assert!(left < before + MIB / 2, "{left} MiB after {before}: not given back");
    }

    #[test]
    fn freeing_a_huge_block_does_not_give_it_back() {
        let _alone = ALONE.lock();
        keep();
        let before = resident_mib();
        use_blocks::<{ 64 << 10 }>(1);
        assert!(resident_mib() > before + 32);
        give_back();
        assert!(resident_mib() < before + 32);
    }

    /// Batches of topics have such sizes. If they share pages, the few that stay keep all of them.
    #[test]
    #[allow(unsafe_code)]
    fn large_blocks_are_given_back_although_their_neighbours_stay() {
        const MIB: usize = 128;
        let _alone = ALONE.lock();
        keep();
        let (before, layout) = (resident_mib(), Layout::new::<[u8; 256 << 10]>());
        // SAFETY: the layout is not empty, and exactly its bytes are written.
        let allocate = |_| unsafe {
            let block = MiMalloc.alloc(layout);
            assert!(!block.is_null());
            block.write_bytes(1, layout.size());
            block
        };
        // SAFETY: each block was allocated with this layout, and is freed once.
        let free = |block: &*mut u8| unsafe { MiMalloc.dealloc(*block, layout) };
        let blocks = Vec::from_iter((0..MIB * 4).map(allocate));
        blocks.chunks(8).flat_map(|eight| &eight[1..]).for_each(free);
        give_back();
        let left = resident_mib();
        blocks.iter().step_by(8).for_each(free);
        assert!(left < before + MIB / 2, "{left} MiB after {before}, for {} MiB in use", MIB / 8);
    }
}
