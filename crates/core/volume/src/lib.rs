//! Shares a volume between small writes and bulk work.
//!
//! A disk serves what it is given in order. On a network volume of 125 MiB/s, a commit whose sync
//! finds 8 MiB of a merge before it waits for 64 ms. So all bulk work of a process goes through one
//! [`Volume`] for each device:
//!
//! - A bulk writer syncs whenever it has written a *piece*, which is what the volume writes in a few
//!   milliseconds. The size follows from the observed times; see `piece.rs`.
//! - The bulk syncs that are under way have at most one piece together. Others wait in the order of
//!   their arrival, so none is starved. Small ones run side by side.
//! - The write-ahead log never waits here. It therefore finds at most one piece before it.

mod piece;

use piece::{PIECE_BYTES_MIN, PieceSize};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// The scheduler of one device.
#[derive(Debug, Default)]
pub struct Volume {
    state: Mutex<State>,
    admitted: Condvar,
}

#[derive(Debug, Default)]
struct State {
    size: PieceSize,
    running_bytes: u64,
    /// The bytes of those who wait, in order.
    waiting: VecDeque<u64>,
    /// How many have left that queue so far.
    admitted: u64,
}

/// The right to use the volume for some bytes, until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Turn<'a> {
    volume: &'a Volume,
    bytes: u64,
    /// Nothing else was running when it began, so its time says how fast the volume is.
    is_first: bool,
}

impl Volume {
    /// The volume that holds a path, or that will hold it once it is created.
    pub fn of(path: &Path) -> Arc<Volume> {
        static BY_DEVICE: Mutex<BTreeMap<Option<u64>, Arc<Volume>>> = Mutex::new(BTreeMap::new());
        let found = path.ancestors().chain([Path::new(".")]).find_map(|it| it.metadata().ok());
        Arc::clone(locked(&BY_DEVICE).entry(found.map(|it| it.dev())).or_default())
    }

    /// How many bytes a bulk writer may write before it syncs. It asks again for each piece.
    pub fn piece_bytes(&self) -> u64 {
        locked(&self.state).size.next()
    }

    /// Runs the sync of so many bytes of bulk work when it is their turn.
    pub fn sync_bulk(&self, bytes: u64, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.wait_for_turn(bytes).time(sync)
    }

    /// Runs a sync of the write-ahead log at once. If it is large, bulk work waits for it.
    pub fn sync_now(&self, bytes: u64, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if bytes < PIECE_BYTES_MIN {
            let started = Instant::now();
            sync()?;
            locked(&self.state).size.observe_small(started.elapsed());
            return Ok(());
        }
        let mut state = locked(&self.state);
        state.running_bytes += bytes;
        let turn = Turn { volume: self, bytes, is_first: state.running_bytes == bytes };
        drop(state);
        turn.time(sync)
    }

    /// Waits until it is the turn of so many bytes. This is for work whose time says nothing about
    /// the volume, such as reads that the page cache may answer.
    pub fn wait_for_turn(&self, bytes: u64) -> Turn<'_> {
        let mut state = locked(&self.state);
        let number = state.admitted + state.waiting.len() as u64;
        state.waiting.push_back(bytes);
        state.admit();
        let state = self.admitted.wait_while(state, |state| state.admitted <= number);
        let running_bytes = state.unwrap_or_else(PoisonError::into_inner).running_bytes;
        Turn { volume: self, bytes, is_first: running_bytes == bytes }
    }
}

impl State {
    /// Admits those at the front of the queue that fit, and returns whether there were any.
    fn admit(&mut self) -> bool {
        let before = self.admitted;
        while let Some(bytes) = self.waiting.pop_front_if(|bytes| {
            self.running_bytes == 0 || self.running_bytes + *bytes <= self.size.usual()
        }) {
            self.running_bytes += bytes;
            self.admitted += 1;
        }
        self.admitted > before
    }
}

impl Turn<'_> {
    fn time(self, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let started = Instant::now();
        sync()?;
        if self.is_first {
            locked(&self.volume.state).size.observe(self.bytes, started.elapsed());
        }
        Ok(())
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut state = locked(&self.volume.state);
        state.running_bytes -= self.bytes;
        // The next one is admitted here, or a log that is always busy would overtake it for ever.
        if state.admit() {
            self.volume.admitted.notify_all();
        }
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[test]
    fn the_log_passes_and_bulk_work_goes_in_order_a_piece_at_a_time() {
        let (volume, order) = (Volume::default(), Mutex::new(Vec::new()));
        let piece = volume.piece_bytes();
        let (first, second) = (volume.wait_for_turn(piece / 2), volume.wait_for_turn(piece / 2));
        thread::scope(|scope| {
            for (at, bytes) in [piece, 1, 3 * piece].into_iter().enumerate() {
                let (volume, order) = (&volume, &order);
                scope.spawn(move || {
                    let _turn = volume.wait_for_turn(bytes);
                    assert_eq!(locked(&volume.state).running_bytes, bytes);
                    locked(order).push(bytes);
                });
                while locked(&volume.state).waiting.len() <= at {
                    thread::yield_now();
                }
            }
            volume.sync_now(piece, || Ok(())).unwrap();
            drop(first);
            assert_eq!(locked(&volume.state).waiting.len(), 3, "half a piece is still running");
            drop(second);
        });
        assert_eq!(*locked(&order), [piece, 1, 3 * piece]);
    }

    #[test]
    fn a_failed_sync_gives_up_its_turn() {
        let volume = Volume::default();
        volume.sync_bulk(u64::MAX / 2, || Err(io::Error::other("broken"))).unwrap_err();
        assert_eq!(locked(&volume.state).running_bytes, 0);
    }

    #[test]
    fn a_directory_that_is_still_to_be_made_has_the_volume_of_its_parent() {
        let parent = Path::new(env!("CARGO_MANIFEST_DIR"));
        assert!(Arc::ptr_eq(&Volume::of(parent), &Volume::of(&parent.join("not/yet"))));
    }
}
