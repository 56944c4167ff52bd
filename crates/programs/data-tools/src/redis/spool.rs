//! What a Redis sends and nobody has read yet, in a file without a name.
//!
//! A Redis gives up a replica that takes its bytes too slowly, and storing takes longer than sending. So
//! one thread only receives, and what it received waits here. Once all was read the file is empty again.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Duration;

/// Bytes between one thread that writes and one that reads.
#[derive(Debug)]
pub struct Spool {
    file: File,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Where the next byte is written and read.
    written: u64,
    read: u64,
    /// Nothing more comes, since this happened.
    ended: Option<String>,
}

impl Spool {
    /// An empty one, in the folder for temporary files.
    pub fn new() -> io::Result<Spool> {
        let path = std::env::temp_dir().join(format!("underpin-import-{}", uuid::Uuid::new_v4()));
        let file =
            File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        std::fs::remove_file(&path)?;
        Ok(Spool { file, state: Mutex::default(), changed: Condvar::new() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nobody panics with it")
    }

    /// These came.
    pub fn write(&self, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.state();
        self.file.write_all_at(bytes, state.written)?;
        state.written += bytes.len() as u64;
        self.changed.notify_one();
        Ok(())
    }

    /// Nothing more comes.
    pub fn end(&self, why: String) {
        self.state().ended.get_or_insert(why);
        self.changed.notify_one();
    }

    /// Why nothing more comes.
    pub fn ended(&self) -> Option<String> {
        self.state().ended.clone()
    }

    /// Bytes that wait.
    pub fn waiting(&self) -> u64 {
        let state = self.state();
        state.written - state.read
    }

    /// The next bytes, as soon as there are any; none if there are none for so long, or no more.
    pub fn read(&self, buffer: &mut [u8], patience: Duration) -> io::Result<usize> {
        let state = self.state();
        let empty = |state: &mut State| state.read == state.written && state.ended.is_none();
        let (mut state, _) =
            self.changed.wait_timeout_while(state, patience, empty).expect("nobody panics with it");
        let count = buffer.len().min((state.written - state.read) as usize);
        self.file.read_exact_at(&mut buffer[..count], state.read)?;
        state.read += count as u64;
        if state.read == state.written && state.read > 0 {
            (state.read, state.written) = (0, 0);
            self.file.set_len(0)?;
        }
        Ok(count)
    }
}

/// As long as more may come, it waits.
impl Read for &Spool {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = Spool::read(self, buffer, Duration::from_secs(1))?;
            if count > 0 || buffer.is_empty() || self.ended().is_some() {
                return Ok(count);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_come_out_in_order_and_leave_nothing_behind() {
        let spool = Spool::new().unwrap();
        let sent: Vec<u8> = (0..200_000u32).map(|n| n as u8).collect();
        let received = std::thread::scope(|scope| {
            scope.spawn(|| {
                sent.chunks(777).for_each(|chunk| spool.write(chunk).unwrap());
                spool.end("done".into());
            });
            let mut received = Vec::new();
            (&spool).read_to_end(&mut received).unwrap();
            received
        });
        assert!(received == sent);
        assert_eq!((spool.waiting(), spool.file.metadata().unwrap().len()), (0, 0));
    }
}
