//! The failures that a restore or a promotion reports only at its end.

use cmdline::Done;
use kit::cli::report::{Exit, Failed, print};

/// What cannot be merged, and shows only while it is stored: a namespace of another kind, other
/// records at the same offsets, or what clients have written meanwhile. No repeat would get past it,
/// and the claims must end. So the restore goes on, and fails at its end.
#[derive(Default)]
pub struct Refusals(pub Vec<Failed>);

impl Refusals {
    /// Keeps a failure with this exit code for the end, and returns any other.
    pub fn defer(&mut self, exit: Exit, result: Done) -> Done {
        match result {
            Err(failed) if failed.exit == exit => {
                if self.0.iter().all(|known| known.what != failed.what) {
                    self.0.push(failed);
                }
                Ok(())
            }
            result => result,
        }
    }

    pub fn report(mut self) -> Done {
        let Some(last) = self.0.pop() else { return Ok(()) };
        Err(last.line("note", "the other data was restored"))
    }
}

/// Prints those that were not returned, also if another failure has ended the restore.
impl Drop for Refusals {
    fn drop(&mut self) {
        self.0.iter().for_each(print);
    }
}
