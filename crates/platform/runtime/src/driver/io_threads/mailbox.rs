//! The queue that carries batches from one thread to another.
//!
//! The receiver leaves a waker only when it is about to sleep, and takes it away when it looks for
//! batches again. Posting to a thread that is busy therefore costs a lock and no system call.

use api::parsed::Parsed;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};
use std::task::{Poll, Waker};

/// A batch with this many bytes is posted at once, so that no buffer grows by copying much.
const BATCH_BYTES: usize = 256 << 10;

/// Messages about many connections, whose bytes share one buffer.
pub(in crate::driver) struct Batch<T> {
    pub messages: VecDeque<T>,
    pub bytes: Vec<u8>,
    /// The requests that were found in received bytes.
    pub parsed: Parsed,
}

impl<T> Default for Batch<T> {
    fn default() -> Batch<T> {
        Batch { messages: VecDeque::new(), bytes: Vec::new(), parsed: Parsed::default() }
    }
}

impl<T> Batch<T> {
    /// Copies bytes into the batch, and returns where they are.
    pub fn store(&mut self, bytes: &[u8]) -> Range<usize> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        start..self.bytes.len()
    }

    pub fn is_full(&self) -> bool {
        self.bytes.len() >= BATCH_BYTES
    }
}

pub(super) struct Mailbox<T>(Mutex<State<T>>);

struct State<T> {
    batches: VecDeque<Batch<T>>,
    /// The receiver must not sleep before it has looked.
    is_urgent: bool,
    sleeper: Option<Waker>,
}

impl<T> Default for Mailbox<T> {
    fn default() -> Mailbox<T> {
        Mailbox(Mutex::new(State { batches: VecDeque::new(), is_urgent: false, sleeper: None }))
    }
}

impl<T> Mailbox<T> {
    /// Posts what `batch` holds and leaves it empty. Unless this is urgent, the receiver sleeps on,
    /// and finds the batch when something else has woken it.
    pub fn post(&self, batch: &mut Batch<T>, is_urgent: bool) {
        if batch.messages.is_empty() && !is_urgent {
            return;
        }
        let mut state = self.lock();
        if !batch.messages.is_empty() {
            state.batches.push_back(std::mem::take(batch));
        }
        state.is_urgent |= is_urgent;
        let sleeper = state.sleeper.take_if(|_| is_urgent);
        drop(state);
        if let Some(sleeper) = sleeper {
            sleeper.wake();
        }
    }

    /// Moves all batches to the end of `into`. The receiver counts as awake from now on.
    pub fn take(&self, into: &mut VecDeque<Batch<T>>) {
        let mut state = self.lock();
        (state.is_urgent, state.sleeper) = (false, None);
        into.append(&mut state.batches);
    }

    pub fn is_urgent(&self) -> bool {
        self.lock().is_urgent
    }

    /// Ready if something urgent waits. Otherwise the receiver may sleep until `waker` is woken.
    pub fn poll_urgent(&self, waker: &Waker) -> Poll<()> {
        let mut state = self.lock();
        if state.is_urgent {
            return Poll::Ready(());
        }
        state.sleeper = Some(waker.clone());
        Poll::Pending
    }

    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.0.lock().expect("nobody panics with a mailbox")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn only_a_sleeping_receiver_is_woken_and_only_once_for_what_is_urgent() {
        let (mailbox, wakes) = (Mailbox::default(), Arc::new(Wakes::default()));
        let (waker, mut taken) = (Waker::from(Arc::clone(&wakes)), VecDeque::new());
        let post = |message: u8, is_urgent| {
            mailbox.post(&mut Batch { messages: [message].into(), ..Batch::default() }, is_urgent);
            wakes.0.load(Ordering::Relaxed)
        };
        assert!(mailbox.poll_urgent(&waker).is_pending());
        assert_eq!([post(1, false), post(2, true), post(3, true)], [0, 1, 1]);
        mailbox.take(&mut taken);

        assert!(mailbox.poll_urgent(&waker).is_pending());
        mailbox.take(&mut taken); // Something else has woken it.
        assert_eq!(post(4, true), 1);
        assert!(mailbox.poll_urgent(&waker).is_ready());
        mailbox.take(&mut taken);
        let messages: Vec<u8> = taken.into_iter().flat_map(|batch| batch.messages).collect();
        assert_eq!(messages, [1, 2, 3, 4]);
    }
}
