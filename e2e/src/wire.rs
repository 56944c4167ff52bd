//! A way to a server that a test can break.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

/// Passes connections on to a server. While it is broken, they stay open and no byte passes, as when
/// a network loses all packets.
pub struct Wire {
    address: SocketAddr,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    is_broken: AtomicBool,
    is_gone: AtomicBool,
}

impl Wire {
    /// Listens on a free port.
    pub fn to(server: SocketAddr) -> Wire {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let wire =
            Wire { address: listener.local_addr().expect("its address"), state: Arc::default() };
        let state = Arc::clone(&wire.state);
        thread::spawn(move || {
            for near in listener.incoming().flatten().take_while(|_| !state.is_gone.load(Relaxed)) {
                let state = Arc::clone(&state);
                thread::spawn(move || {
                    state.wait_until_whole();
                    let Ok(far) = TcpStream::connect(server) else { return };
                    thread::scope(|scope| {
                        scope.spawn(|| state.copy(&near, &far));
                        state.copy(&far, &near);
                    });
                });
            }
        });
        wire
    }

    /// Where clients connect.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Breaks or repairs it.
    pub fn set_broken(&self, is_broken: bool) {
        self.state.is_broken.store(is_broken, Relaxed);
    }
}

impl State {
    fn wait_until_whole(&self) {
        while self.is_broken.load(Relaxed) {
            thread::sleep(Duration::from_millis(20));
        }
    }

    fn copy(&self, mut from: &TcpStream, mut to: &TcpStream) {
        let mut buffer = [0; 16 << 10];
        let _ = to.set_nodelay(true);
        loop {
            let count = from.read(&mut buffer).unwrap_or(0);
            self.wait_until_whole();
            if count == 0 || to.write_all(&buffer[..count]).is_err() {
                let _ = to.shutdown(Shutdown::Write);
                return;
            }
        }
    }
}

impl Drop for Wire {
    fn drop(&mut self) {
        self.state.is_gone.store(true, Relaxed);
        self.set_broken(false);
        let _ = TcpStream::connect(self.address); // Wakes the listener.
    }
}
