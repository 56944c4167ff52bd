//! An option that may change while its user runs.

use std::fmt;
use std::sync::Arc;

/// A value that is looked up at each use, such as one that follows the cluster's settings. A
/// constant becomes one with `into`. It is cheap to clone.
pub struct Live<T>(Arc<dyn Fn() -> T + Send + Sync>);

impl<T> Live<T> {
    /// The value that `read` returns. That function must not wait.
    pub fn new(read: impl Fn() -> T + Send + Sync + 'static) -> Live<T> {
        Live(Arc::new(read))
    }

    /// The value now.
    pub fn get(&self) -> T {
        self.0()
    }
}

impl<T: Clone + Send + Sync + 'static> From<T> for Live<T> {
    fn from(value: T) -> Live<T> {
        Live::new(move || value.clone())
    }
}

impl<T: Default + 'static> Default for Live<T> {
    fn default() -> Live<T> {
        Live::new(T::default)
    }
}

impl<T> Clone for Live<T> {
    fn clone(&self) -> Live<T> {
        Live(Arc::clone(&self.0))
    }
}

impl<T: fmt::Debug> fmt::Debug for Live<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}
