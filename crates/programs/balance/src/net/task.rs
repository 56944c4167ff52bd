//! A task that ends with its owner.

use tokio::task::AbortHandle;

/// Aborts its task when it is dropped.
#[derive(Debug)]
pub struct Task(Option<AbortHandle>);

impl Task {
    /// Starts `work`.
    pub fn spawn(work: impl Future<Output = ()> + Send + 'static) -> Task {
        Task(Some(tokio::spawn(work).abort_handle()))
    }

    /// Lets the task run to its end.
    pub fn detach(mut self) {
        self.0 = None;
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        if let Some(task) = &self.0 {
            task.abort();
        }
    }
}
