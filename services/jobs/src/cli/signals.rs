//! Ctrl-C and SIGTERM.

use kit::cli::report::{Exit, Failed};
use std::io;
use tokio::signal::unix::{SignalKind, signal};

/// Runs `action` on a thread of its own at the first signal. The second one ends the process.
pub fn on_first(action: impl FnOnce() + Send + 'static) -> Result<(), Failed> {
    let watch = || -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let entered = runtime.enter();
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        drop(entered);
        let mut next = move || {
            runtime.block_on(async {
                tokio::select! {
                    _ = interrupt.recv() => {}
                    _ = terminate.recv() => {}
                }
            });
        };
        let thread = std::thread::Builder::new().name("signals".into()).spawn(move || {
            next();
            std::thread::spawn(action);
            next();
            std::process::exit(130)
        });
        thread.map(drop)
    };
    watch().map_err(|error| Failed::new(Exit::No, format!("cannot watch for signals: {error}")))
}
