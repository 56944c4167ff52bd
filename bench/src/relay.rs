//! A network with a delay, which can be cut: connections pass through this process.
//!
//! After a cut it forwards nothing any more. Nobody is told that the connection is gone, as if a
//! cable had been pulled.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::num::NonZeroU64;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// The way to one server.
pub struct Relay {
    /// Where clients connect to.
    pub address: SocketAddr,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    hold: Duration,
    cut: AtomicBool,
    done: AtomicBool,
}

/// How often an idle thread looks whether it is still wanted.
const LOOK: Duration = Duration::from_millis(250);
/// One direction of a connection holds at most so many reads of so many bytes.
const READS_MAX: usize = 64;
const READ_BYTES: usize = 256 << 10;

impl Relay {
    /// Opens a way to a server, without a delay.
    pub fn to(server: SocketAddr) -> Relay {
        Relay::open((Ipv4Addr::LOCALHOST, 0).into(), server, Duration::ZERO)
    }

    /// Opens one at an address, which holds all bytes for so long in each direction.
    pub fn open(address: SocketAddr, server: SocketAddr, hold: Duration) -> Relay {
        let listener = TcpListener::bind(address).expect("a port");
        let address = listener.local_addr().expect("its port");
        let state = Arc::new(State { hold, ..State::default() });
        let seen = Arc::clone(&state);
        thread::spawn(move || {
            // Timers are otherwise up to 50 µs late. The connections' threads inherit this.
            rustix::thread::set_current_timer_slack(NonZeroU64::new(1)).expect("exact timers");
            while !seen.done.load(Ordering::Relaxed) {
                if is_readable(&listener, LOOK)
                    && let Ok((client, _)) = listener.accept()
                {
                    join(client, server, &seen);
                }
            }
        });
        Relay { address, state }
    }

    /// Nothing passes from now on.
    pub fn cut(&self) {
        self.state.cut.store(true, Ordering::Relaxed);
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.state.done.store(true, Ordering::Relaxed);
    }
}

/// Connects both sides, with a thread for each direction.
fn join(client: TcpStream, server: SocketAddr, state: &Arc<State>) {
    let Ok(server) = TcpStream::connect(server) else { return };
    let Ok(()) = client.set_nodelay(true).and(server.set_nodelay(true)) else { return };
    let copies = client.try_clone().and_then(|a| Ok((a, server.try_clone()?)));
    let Ok((to_client, to_server)) = copies else { return };
    for (from, to) in [(client, to_server), (server, to_client)] {
        let state = Arc::clone(state);
        thread::spawn(move || pass(from, to, &state));
    }
}

fn pass(mut from: TcpStream, mut to: TcpStream, state: &State) {
    let (mut buffer, mut is_open) = (vec![0; READ_BYTES], true);
    let mut held = VecDeque::<(Instant, Vec<u8>)>::new();
    while (is_open || !held.is_empty()) && !state.done.load(Ordering::Relaxed) {
        let pause = held.front().map_or(LOOK, |(due, _)| due.duration_since(Instant::now()));
        if pause.is_zero() {
            let (_, bytes) = held.pop_front().expect("it is due");
            // What was under way when the cable was pulled is lost.
            if !state.cut.load(Ordering::Relaxed) && to.write_all(&bytes).is_err() {
                break;
            }
        } else if !is_open || held.len() == READS_MAX {
            thread::sleep(pause);
        } else if is_readable(&from, pause) {
            let due = Instant::now() + state.hold;
            match from.read(&mut buffer) {
                Ok(0) | Err(_) => is_open = false,
                Ok(count) => held.push_back((due, buffer[..count].to_vec())),
            }
        }
    }
    if !state.cut.load(Ordering::Relaxed) {
        let _ = to.shutdown(Shutdown::Both);
    }
}

/// Waits at most `pause` for something to read. A socket's own timeout is too coarse for that.
fn is_readable(socket: &impl AsFd, pause: Duration) -> bool {
    let pause = Timespec::try_from(pause).expect("a short pause");
    poll(&mut [PollFd::new(socket, PollFlags::IN)], Some(&pause)).is_ok_and(|ready| ready > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{self, ErrorKind};

    #[test]
    fn what_is_cut_is_silent_and_not_closed() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let relay = Relay::to(server.local_addr().unwrap());
        let mut client = TcpStream::connect(relay.address).unwrap();
        let (mut other, _) = server.accept().unwrap();
        let mut byte = [0];
        client.write_all(b"a").unwrap();
        other.read_exact(&mut byte).unwrap();
        assert_eq!(byte, *b"a");
        relay.cut();
        other.write_all(b"b").unwrap();
        client.set_read_timeout(Some(LOOK)).unwrap();
        let error = client.read(&mut byte).unwrap_err();
        assert!(matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "{error}");
    }

    #[test]
    fn held_bytes_arrive_late_and_before_the_end_of_their_connection() {
        let (server, hold) = (TcpListener::bind("127.0.0.1:0").unwrap(), Duration::from_millis(20));
        let any = (Ipv4Addr::LOCALHOST, 0).into();
        let relay = Relay::open(any, server.local_addr().unwrap(), hold);
        let started = Instant::now();
        TcpStream::connect(relay.address).unwrap().write_all(b"late").unwrap();
        assert_eq!(io::read_to_string(server.accept().unwrap().0).unwrap(), "late");
        assert!(started.elapsed() >= hold);
    }
}
