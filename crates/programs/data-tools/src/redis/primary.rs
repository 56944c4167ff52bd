//! A Redis as its replica sees it.
//!
//! ```text
//! > PSYNC ? -1                        < +FULLRESYNC id offset
//!                                     < $length, and all keys as a file
//!                                     < SET …, INCR …: every change since then, for ever
//! > REPLCONF ACK offset               once a second: so far everything is stored
//!   (the connection breaks)
//! > PSYNC id offset+1                 < +CONTINUE, and the changes go on
//! ```

use super::source::Source;
use super::spool::Spool;
use client::Stream;
use cmdline::address::Address;
use kit::cli::report::{Exit, Failed, say};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use wire::resp::{ErrorCode, write_request};

/// How long a connection may take.
const CONNECT: Duration = Duration::from_secs(5);
/// A Redis says something every ten seconds; one that does not for so long is gone.
const SILENCE: Duration = Duration::from_secs(60);
/// How long it is tried to find a lost Redis again.
const RETURN: Duration = Duration::from_secs(300);
/// The reason that follows when what was missed can't be had any more.
pub const MISSED: &str = "it no longer has the changes that were missed";

/// A connection to a Redis.
pub struct Wire {
    stream: Stream,
}

impl Wire {
    /// Connects, and proves who one is.
    pub fn open(source: &Source) -> Result<Wire, Failed> {
        let Address { endpoint, tls, user, password, .. } = &source.address;
        let failed = |why: String| {
            Failed::new(Exit::Unavailable, format!("cannot reach the Redis at {endpoint}: {why}"))
        };
        let places = endpoint.to_socket_addrs().map_err(|error| failed(error.to_string()))?;
        let mut why = "its name has no address".to_owned();
        for place in places {
            match TcpStream::connect_timeout(&place, CONNECT) {
                Ok(stream) => {
                    let set = stream.set_read_timeout(Some(SILENCE));
                    set.map_err(|error| failed(error.to_string()))?;
                    let stream = if *tls { secure(stream, source)? } else { Stream::Plain(stream) };
                    let mut wire = Wire { stream };
                    if let Some(password) = password {
                        let user = user.as_deref();
                        let words: Vec<&str> =
                            ["AUTH"].into_iter().chain(user).chain([password.as_str()]).collect();
                        wire.ask(&words)?;
                    }
                    return Ok(wire);
                }
                Err(error) => why = error.to_string(),
            }
        }
        Err(failed(why))
    }

    fn send(&mut self, words: &[&str]) -> io::Result<()> {
        let mut bytes = Vec::new();
        write_request(words.iter(), &mut bytes);
        self.stream.write_all(&bytes).and_then(|()| self.stream.flush())
    }

    /// The next line that is not empty: a Redis that is busy sends empty ones.
    fn line(&mut self) -> io::Result<String> {
        let (mut line, mut byte) = (Vec::new(), [0]);
        loop {
            self.stream.read_exact(&mut byte)?;
            match byte[0] {
                b'\n' if line.is_empty() => {}
                b'\n' => return Ok(String::from_utf8_lossy(&line).trim_end().to_owned()),
                byte if line.len() < 1_000 => line.push(byte),
                _ => {
                    return Err(io::Error::new(
                        ErrorKind::InvalidData,
                        "this is not a Redis server",
                    ));
                }
            }
        }
    }

    /// A request's answer, if that is a line.
    fn ask(&mut self, words: &[&str]) -> Result<String, Failed> {
        let said = self.send(words).and_then(|()| self.line()).map_err(broke)?;
        let Some(error) = said.strip_prefix('-') else { return Ok(said) };
        let exit = match ErrorCode::of(error) {
            ErrorCode::WrongPass | ErrorCode::NoAuth | ErrorCode::NoPerm => Exit::Denied,
            _ => Exit::Usage,
        };
        let failed = Failed::new(exit, format!("the Redis refused {}: {error}", words[0]));
        Err(match exit {
            Exit::Denied => failed.help(
                "give redis://user@host and --source-password-file; the user must be allowed \
                     PSYNC, REPLCONF and INFO",
            ),
            _ => failed,
        })
    }

    /// A request's answer, if that is a bulk string.
    pub fn text(&mut self, words: &[&str]) -> Result<String, Failed> {
        let head = self.ask(words)?;
        self.bulk(&head)
    }

    /// A request's answer, if that is an array of bulk strings.
    pub fn list(&mut self, words: &[&str]) -> Result<Vec<String>, Failed> {
        let count = self.ask(words)?.strip_prefix('*').and_then(|it| it.parse::<usize>().ok());
        let item = |_| self.line().map_err(broke).and_then(|head| self.bulk(&head));
        (0..count.unwrap_or(0)).map(item).collect()
    }

    fn bulk(&mut self, head: &str) -> Result<String, Failed> {
        let length = head.strip_prefix('$').and_then(|length| length.parse::<u64>().ok());
        let Some(length) = length else { return Ok(String::new()) };
        let mut text = Vec::new();
        (&mut self.stream).take(length.saturating_add(2)).read_to_end(&mut text).map_err(broke)?;
        Ok(String::from_utf8_lossy(&text).trim_end().to_owned())
    }

    /// Says what this replica understands.
    fn introduce(&mut self) -> Result<(), Failed> {
        self.ask(&["REPLCONF", "capa", "psync2"])?;
        // Valkey 9 sends hashes with field TTLs only to a replica of that version. Redis refuses.
        drop(self.ask(&["REPLCONF", "version", "9.0.0"]));
        Ok(())
    }

    /// How far its changes go now.
    pub fn offset(&mut self) -> Result<u64, Failed> {
        let text = self.text(&["INFO", "replication"])?;
        let offset = text.lines().find_map(|line| line.strip_prefix("master_repl_offset:"));
        offset.and_then(|offset| offset.trim().parse().ok()).ok_or_else(|| {
            Failed::new(Exit::Usage, "INFO of this Redis does not report a replication offset")
        })
    }
}

/// Completes a TLS handshake.
fn secure(socket: TcpStream, source: &Source) -> Result<Stream, Failed> {
    let endpoint = &source.address.endpoint;
    let failed = |why: String| {
        Failed::new(Exit::Unavailable, format!("no TLS with the Redis at {endpoint}: {why}"))
            .help("--source-ca-file names its authority, --source-certificate a client certificate")
    };
    let host = endpoint.rsplit_once(':').map_or(&endpoint[..], |(host, _)| host);
    let stream =
        client::secure(socket, host, source.ca_file.as_deref(), source.certificate.as_ref());
    let mut stream = stream.map_err(failed)?;
    stream.flush().map_err(|error| failed(error.to_string()))?;
    Ok(stream)
}

fn broke(error: io::Error) -> Failed {
    let why = match error.kind() {
        ErrorKind::UnexpectedEof => "it closed the connection".to_owned(),
        ErrorKind::WouldBlock | ErrorKind::TimedOut => "it does not answer".to_owned(),
        _ => error.to_string(),
    };
    Failed::new(Exit::Unavailable, format!("the connection to Redis was lost: {why}"))
}

/// A Redis that is followed.
pub struct Primary {
    /// What it sent: a file of [`Primary::file_bytes`], then changes.
    pub spool: Arc<Spool>,
    /// How long the file is.
    pub file_bytes: u64,
    /// Where its changes begin.
    pub begins: u64,
    /// Up to where they are stored.
    pub stored: Arc<AtomicU64>,
}

/// Where in its changes a replica is.
struct Place {
    id: String,
    offset: u64,
}

impl Primary {
    /// Asks for everything, and begins to receive it.
    pub fn follow(source: &Source) -> Result<Primary, Failed> {
        let mut wire = Wire::open(source)?;
        wire.introduce()?;
        let said = wire.ask(&["PSYNC", "?", "-1"])?;
        let words: Vec<&str> = said.split(' ').collect();
        let place = match words[..] {
            ["+FULLRESYNC", id, offset] => {
                offset.parse().ok().map(|offset| Place { id: id.to_owned(), offset })
            }
            _ => None,
        };
        let odd = |said: &str| {
            Failed::new(Exit::Usage, format!("the Redis said `{said}` to its replica"))
        };
        let place = place.ok_or_else(|| odd(&said))?;
        let length = wire.line().map_err(broke)?;
        let file_bytes = length.strip_prefix('$').and_then(|length| length.parse().ok());
        let file_bytes = file_bytes.ok_or_else(|| odd(&length))?;
        let spool = Spool::new().map_err(|error| {
            let what =
                format!("cannot buffer the incoming data in {}", std::env::temp_dir().display());
            Failed::new(Exit::No, format!("{what}: {error}")).help("TMPDIR names another folder")
        })?;
        let (spool, stored) = (Arc::new(spool), Arc::new(AtomicU64::new(0)));
        let begins = place.offset;
        let receiver = Receiver {
            source: source.clone(),
            wire,
            place,
            file_left: file_bytes,
            spool: spool.clone(),
            stored: stored.clone(),
        };
        std::thread::spawn(move || receiver.run());
        Ok(Primary { spool, file_bytes, begins, stored })
    }
}

/// The thread that receives.
struct Receiver {
    source: Source,
    wire: Wire,
    place: Place,
    /// Bytes of the file that are still to come.
    file_left: u64,
    spool: Arc<Spool>,
    stored: Arc<AtomicU64>,
}

impl Receiver {
    fn run(mut self) {
        let why = loop {
            let Err(error) = self.receive();
            if error.kind() == ErrorKind::StorageFull {
                break format!("{}: {error}; TMPDIR names another", std::env::temp_dir().display());
            }
            if self.file_left > 0 {
                break format!("it was lost while it sent its keys: {error}");
            }
            say(&format!("the connection to Redis was lost ({error}); reconnecting"));
            if let Err(why) = self.find_again() {
                break why;
            }
            say("reconnected; nothing was missed");
        };
        self.spool.end(why);
    }

    /// Receives until the connection breaks.
    fn receive(&mut self) -> io::Result<std::convert::Infallible> {
        self.wire.stream.socket().set_read_timeout(Some(Duration::from_secs(1)))?;
        let (mut buffer, mut heard, mut told) = (vec![0; 256 << 10], Instant::now(), None);
        loop {
            match self.wire.stream.read(&mut buffer) {
                Ok(0) => {
                    return Err(io::Error::new(
                        ErrorKind::UnexpectedEof,
                        "it closed the connection early",
                    ));
                }
                Ok(count) => {
                    heard = Instant::now();
                    self.spool.write(&buffer[..count])?;
                    let of_file = self.file_left.min(count as u64);
                    self.file_left -= of_file;
                    self.place.offset += count as u64 - of_file;
                }
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                Err(error) => return Err(error),
            }
            if heard.elapsed() > SILENCE {
                return Err(io::Error::new(ErrorKind::TimedOut, "it sends nothing"));
            }
            let due = told.is_none_or(|told: Instant| told.elapsed() >= Duration::from_secs(1));
            if self.file_left == 0 && due {
                told = Some(Instant::now());
                let stored = self.stored.load(Relaxed).to_string();
                self.wire.send(&["REPLCONF", "ACK", &stored])?;
            }
        }
    }

    /// Connects again, and goes on behind what was received.
    fn find_again(&mut self) -> Result<(), String> {
        let begun = Instant::now();
        loop {
            std::thread::sleep(Duration::from_millis(500));
            let next = (self.place.offset + 1).to_string();
            let said = Wire::open(&self.source).and_then(|mut wire| {
                wire.introduce()?;
                let said = wire.ask(&["PSYNC", &self.place.id, &next])?;
                Ok((wire, said))
            });
            match said {
                Ok((wire, said)) if said.starts_with("+CONTINUE") => {
                    if let Some(id) = said.split(' ').nth(1) {
                        self.place.id = id.to_owned();
                    }
                    self.wire = wire;
                    return Ok(());
                }
                Ok((_, said)) if said.starts_with("+FULLRESYNC") => return Err(MISSED.to_owned()),
                Err(failed) if failed.exit == Exit::Denied => return Err(failed.what),
                Err(failed) if begun.elapsed() > RETURN => return Err(failed.what),
                _ => {}
            }
        }
    }
}
