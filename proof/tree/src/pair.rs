//! A client of both, who says the same to each.

use crate::show::Sessions;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use wire::zookeeper::jute::{Malformed, Reader, Writer};
use wire::zookeeper::op;

/// ZooKeeper and a cluster, and all who are connected to both.
pub struct Pair {
    sides: [Side; 2],
    conns: u64,
}

/// One of the two.
pub struct Side {
    /// Where its servers are. Connections go to one after the other.
    addresses: Vec<SocketAddr>,
    streams: BTreeMap<u64, TcpStream>,
    sessions: Sessions,
    passwords: Vec<Vec<u8>>,
}

/// What the two do not agree on.
pub type Difference = String;

/// The number of requests by which one sees that everything before them has come.
const MARK: i32 = i32::MAX;

impl Side {
    pub fn new(addresses: Vec<SocketAddr>) -> Side {
        let (streams, sessions) = (BTreeMap::new(), Sessions::default());
        Side { addresses, streams, sessions, passwords: Vec::new() }
    }

    /// Connects; what the server says of the session: its protocol and time, and whether there is one.
    fn connect(
        &mut self,
        conn: u64,
        back_to: Option<usize>,
    ) -> Result<(i32, i32, bool), Malformed> {
        let address = self.addresses[conn as usize % self.addresses.len()];
        let mut stream = TcpStream::connect(address).expect("somebody listens");
        stream.set_nodelay(true).expect("a socket has this");
        stream.set_read_timeout(Some(Duration::from_secs(10))).expect("a socket has this");
        let mut hello = Vec::new();
        let mut frame = Writer::frame(&mut hello);
        frame.int(0);
        frame.long(0);
        frame.int(30_000);
        frame.long(back_to.map_or(0, |place| self.sessions.0[place]));
        frame.buffer(Some(back_to.map_or(&[0; 16][..], |place| &self.passwords[place])));
        frame.bool(false);
        drop(frame);
        stream.write_all(&hello).expect("it reads");
        let mut answer = Reader::new(read_frame(&mut stream).unwrap_or_default().into());
        let (version, timeout_ms) = (answer.int()?, answer.int()?);
        let (session, password) = (answer.long()?, answer.buffer()?);
        if back_to.is_none() {
            self.sessions.0.push(session);
            self.passwords.push(password.unwrap_or_default().to_vec());
        }
        self.streams.insert(conn, stream);
        self.settle();
        Ok((version, timeout_ms, session != 0))
    }

    /// Everything that a connection is told up to the answer with this number, and whether it ends
    /// there.
    fn told(&mut self, conn: u64, until: i32) -> (Vec<Vec<u8>>, bool) {
        let stream = self.streams.get_mut(&conn).expect("it is connected");
        let mut told = Vec::new();
        while let Some(frame) = read_frame(stream) {
            let xid = frame.first_chunk::<4>().map(|xid| i32::from_be_bytes(*xid));
            if xid == Some(MARK) {
                return (told, false);
            }
            told.push(frame);
            if xid == Some(until) {
                return (told, false);
            }
        }
        self.streams.remove(&conn);
        (told, true)
    }

    /// Sends a request of a connection; all that every connection is told then.
    fn ask(&mut self, conn: u64, frame: &[u8], xid: i32) -> BTreeMap<u64, (Vec<Vec<u8>>, bool)> {
        let stream = self.streams.get_mut(&conn).expect("whoever asks has connected");
        // Who has closed the connection does not read.
        let _ = stream.write_all(frame);
        let mut first = self.told(conn, xid);
        // Who has asked for something unknown is sent away, which may take a moment.
        if first.0.last().is_some_and(|answer| answer.get(4..16) == Some(&UNKNOWN)) {
            first.1 = self.told(conn, xid).1;
        }
        let mut told = BTreeMap::from([(conn, first)]);
        for (other, (mut more, ends)) in self.settle() {
            let of = told.entry(other).or_default();
            of.0.append(&mut more);
            of.1 |= ends;
        }
        told
    }

    /// Waits until every connection's server has what is committed; what each is told before that.
    fn settle(&mut self) -> BTreeMap<u64, (Vec<Vec<u8>>, bool)> {
        let mut mark = Vec::new();
        let mut frame = Writer::frame(&mut mark);
        frame.int(MARK);
        frame.int(op::SYNC);
        frame.string("/");
        drop(frame);
        let others: Vec<u64> = self.streams.keys().copied().collect();
        for other in &others {
            let _ = self.streams.get_mut(other).expect("just listed").write_all(&mark);
        }
        others.into_iter().map(|other| (other, self.told(other, MARK))).collect()
    }
}

impl Pair {
    /// ZooKeeper comes first.
    pub fn new(sides: [Side; 2]) -> Pair {
        Pair { sides, conns: 0 }
    }

    /// Connects, and opens a session or comes back to one.
    pub fn connect(&mut self, back_to: Option<usize>) -> Result<u64, Difference> {
        self.conns += 1;
        let conn = self.conns;
        let [theirs, ours] = self.sides.each_mut().map(|side| side.connect(conn, back_to));
        match theirs == ours {
            true => Ok(conn),
            false => Err(format!("connected: ZooKeeper {theirs:?}, ours {ours:?}")),
        }
    }

    /// The number of the newest session.
    pub fn newest_session(&self) -> usize {
        self.sides[0].passwords.len() - 1
    }

    /// Sends a request, whose frame begins with its length, and compares all that comes of it, for
    /// this client and others. Those whose connections have ended, and the answer's error; and what
    /// the first connection was told by its watches.
    pub fn ask(&mut self, conn: u64, code: i32, frame: &[u8]) -> Result<Outcome, Difference> {
        let xid = match code {
            op::PING => -2,
            _ => i32::from_be_bytes(*frame[4..].first_chunk().expect("a request has a number")),
        };
        let [theirs, ours] = self.sides.each_mut().map(|side| side.ask(conn, frame, xid));
        let mut outcome = Outcome::default();
        for (other, (told, ends)) in &ours {
            let empty = Default::default();
            let (their_told, they_end) = theirs.get(other).unwrap_or(&empty);
            let show = |side: usize, frames: &[Vec<u8>]| -> Vec<String> {
                let sessions = &self.sides[side].sessions;
                let mut shown: Vec<String> =
                    frames.iter().map(|frame| sessions.show(code, frame)).collect();
                // The nodes of a session go at once, in the order of a hash table.
                if code == op::CLOSE {
                    shown.sort();
                }
                shown
            };
            let (shown, their_shown) = (show(1, told), show(0, their_told));
            if ends != they_end || shown != their_shown && !is_explained(code, &their_shown, &shown)
            {
                let to = if *other == conn { "itself".into() } else { format!("client {other}") };
                return Err(format!(
                    "to {to}\n  ZooKeeper {their_shown:#?} ends {they_end}\n  ours      {shown:#?} \
                     ends {ends}"
                ));
            }
            if *ends {
                outcome.ended.push(*other);
            }
            if *other == conn
                && let Some(last) = told.last()
                && let Some(error) = last.get(12..16)
            {
                outcome.answered = true;
                outcome.error = i32::from_be_bytes(error.try_into().expect("four bytes"));
            }
            outcome.events.extend(told.iter().filter_map(|frame| event(*other, frame)));
        }
        Ok(outcome)
    }
}

/// What came of a request.
#[derive(Default)]
pub struct Outcome {
    pub answered: bool,
    pub error: i32,
    /// Connections that are over.
    pub ended: Vec<u64>,
    /// To whom, what and where.
    pub events: Vec<(u64, i32, String)>,
}

fn event(conn: u64, frame: &[u8]) -> Option<(u64, i32, String)> {
    let mut reader = Reader::new(frame.to_vec().into());
    let (xid, _zxid, _error) = (reader.int().ok()?, reader.long().ok()?, reader.int().ok()?);
    let (what, _state) = (reader.int().ok()?, reader.int().ok()?);
    (xid == -1).then_some((conn, what, reader.string().ok()??))
}

/// Where ZooKeeper 3.8 does what nobody can want; `docs/compat/zookeeper.md` names the families.
fn is_explained(code: i32, theirs: &[String], ours: &[String]) -> bool {
    let ([theirs], [ours]) = (theirs, ours) else { return false };
    match code {
        // It tells of anybody's watches there, not only of the client's (mended in 3.9).
        op::CHECK_WATCHES => *theirs == ours.replace("error -121", "error 0"),
        // A mode with a time to live, where the request has none, makes the whole unreadable.
        op::MULTI => theirs.ends_with("error -5") && ours.contains("[-1 false -8]"),
        _ => false,
    }
}

/// Zxid −1 and error −6, of an operation that there is not.
const UNKNOWN: [u8; 12] = [255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 250];

/// The next frame; `None` if the connection has ended, or nothing comes.
fn read_frame(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let mut bytes = [0; 4];
    stream.read_exact(&mut bytes).ok()?;
    let mut frame = vec![0; u32::from_be_bytes(bytes) as usize];
    stream.read_exact(&mut frame).ok()?;
    Some(frame)
}
