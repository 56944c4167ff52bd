//! What `/proc` tells about the threads that send requests.

use std::collections::BTreeSet;

/// The ids of processes. Those that the mount cannot see all have the id 0.
pub type Processes = BTreeSet<u32>;

/// The process of a thread.
pub fn of(thread: u32) -> u32 {
    Status::read(thread).and_then(|status| status.id("Tgid")).unwrap_or(0)
}

/// A process and its ancestors. It may have inherited their open files, or lock a file for them, as
/// the command `flock` does for a shell.
pub fn lineage(process: u32) -> Processes {
    let parent = |child: &u32| Status::read(*child)?.id("PPid").filter(|parent| *parent > 0);
    std::iter::successors(Some(process), parent).take(100).collect()
}

/// Whether a signal waits for a thread, or `None` if the mount cannot see it. The FUSE library does
/// not pass on the kernel's interrupts, and not even `SIGKILL` ends a request that has no answer.
pub fn is_signalled(thread: u32) -> Option<bool> {
    let status = Status::read(thread)?;
    let mask = |name| u128::from_str_radix(status.field(name)?, 16).ok();
    // The kernel gives a signal for the process to its first thread, unless that blocks it.
    let shared = if status.id("Tgid")? == thread { mask("ShdPnd")? } else { 0 };
    Some((mask("SigPnd")? | shared) & !mask("SigBlk")? != 0)
}

struct Status(String);

impl Status {
    fn read(thread: u32) -> Option<Status> {
        let bytes = std::fs::read(format!("/proc/{thread}/status")).ok()?;
        Some(Status(String::from_utf8_lossy(&bytes).into_owned()))
    }

    fn field(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::trim)
    }

    fn id(&self, name: &str) -> Option<u32> {
        self.field(name)?.parse().ok()
    }
}
