//! Clients of the coordination tree, by ZooKeeper's protocol: one session each, which they come back to
//! on whatever node answers, with their watches.

use super::{Histories, Outcome, Work};
use crate::check::tree::{Seen, Told, What};
use base::time::MILLISECOND;
use base::{Bytes, Random};
use wire::resp::Value;
use wire::zookeeper::jute::{Malformed, Reader, Writer};
use wire::zookeeper::op;

/// Nodes that everybody reads and writes.
const SHARED: u64 = 3;
/// Two that are only ever written together.
const PAIR: [&str; 2] = ["/p0", "/p1"];
/// Where numbered nodes are.
const QUEUE: &str = "/q";
/// So long a session may be silent.
pub const TIMEOUT_MS: u64 = 4000;

/// One of them.
pub struct TreeClient {
    number: u64,
    session: u64,
    password: Bytes,
    joined: bool,
    /// Its watches were set again.
    watches: bool,
    xid: i32,
    values: u64,
    under_way: Option<(u64, Asked)>,
    /// When the last request was sent that was answered.
    heard: u64,
    /// It asked for the end of its session, and nobody said what became of that.
    leaves: bool,
    /// The newest zxid that it was told.
    zxid: u64,
    /// Whether there may be a node of its session.
    mine: bool,
    /// The numbered node that it made last.
    numbered: Option<String>,
    /// Where it watches, and whether there was no node.
    watched: Vec<(u64, bool)>,
    seen: Vec<Seen>,
    peace: bool,
    served: bool,
    wrong: Option<String>,
}

#[derive(Clone, Debug)]
enum Asked {
    Join,
    Rewatch,
    Set(u64, u64),
    Create(u64, u64),
    Delete(u64),
    Get {
        node: u64,
        watch: bool,
    },
    SetPair(u64),
    CreatePair,
    GetPair,
    Number,
    /// Deletes the last numbered node.
    Unnumber(String),
    CreateQueue,
    Mine,
    Sync,
    Close,
}

impl TreeClient {
    /// One of the clients of a world.
    pub fn new(number: u64) -> TreeClient {
        TreeClient {
            number,
            session: 0,
            password: Bytes::from_static(&[0; 16]),
            joined: false,
            watches: true,
            xid: 0,
            values: 0,
            under_way: None,
            heard: 0,
            leaves: false,
            zxid: 0,
            mine: false,
            numbered: None,
            watched: Vec::new(),
            seen: Vec::new(),
            peace: false,
            served: false,
            wrong: None,
        }
    }

    fn choose(&mut self, random: &mut Random) -> Asked {
        if !self.joined {
            return Asked::Join;
        }
        if !self.watches {
            return Asked::Rewatch;
        }
        self.values += 1;
        let (node, value) = (random.below(SHARED), (self.number + 1) << 32 | self.values);
        match random.below(16) {
            0..4 => Asked::Set(node, value),
            4 => Asked::Delete(node),
            5..9 => Asked::Get { node, watch: random.chance(1, 2) },
            9 | 10 => Asked::SetPair(value),
            11 | 12 => Asked::GetPair,
            13 => match self.numbered.take() {
                Some(path) => Asked::Unnumber(path),
                None => Asked::Number,
            },
            14 => Asked::Mine,
            _ if random.chance(1, 20) => Asked::Close,
            _ => Asked::Sync,
        }
    }

    fn frame(&mut self, asked: &Asked) -> Bytes {
        let mut out = Vec::new();
        let mut frame = Writer::frame(&mut out);
        if let Asked::Join = asked {
            frame.int(0);
            frame.long(self.zxid as i64);
            frame.int(TIMEOUT_MS as i32);
            frame.long(self.session as i64);
            frame.buffer(Some(&self.password));
            frame.bool(false);
            drop(frame);
            return out.into();
        }
        self.xid += 1;
        frame.int(self.xid);
        frame.int(match asked {
            Asked::Join => unreachable!("dealt with above"),
            Asked::Rewatch => op::SET_WATCHES,
            Asked::Set(..) => op::SET_DATA,
            Asked::Create(..) | Asked::Number | Asked::CreateQueue | Asked::Mine => op::CREATE2,
            Asked::Delete(_) | Asked::Unnumber(_) => op::DELETE,
            Asked::Get { .. } => op::GET_DATA,
            Asked::SetPair(_) | Asked::CreatePair => op::MULTI,
            Asked::GetPair => op::MULTI_READ,
            Asked::Sync => op::SYNC,
            Asked::Close => op::CLOSE,
        });
        match asked {
            Asked::Join | Asked::Close => {}
            Asked::Rewatch => {
                frame.long(self.zxid as i64);
                for kind in [false, true] {
                    let of = self.watched.iter().filter(|(_, missing)| *missing == kind);
                    let paths: Vec<String> = of.map(|(node, _)| path(*node)).collect();
                    frame.list(&paths, |frame, path| frame.string(path));
                }
                frame.list(&[] as &[String], |frame, path| frame.string(path));
            }
            Asked::Set(node, value) => set(&mut frame, &path(*node), *value),
            Asked::Create(node, value) => create(&mut frame, &path(*node), *value, 0),
            Asked::Number => create(&mut frame, &format!("{QUEUE}/n"), 0, 2),
            Asked::CreateQueue => create(&mut frame, QUEUE, 0, 0),
            Asked::Mine => create(&mut frame, &mine(self.number), self.session, 1),
            Asked::Delete(node) => delete(&mut frame, &path(*node)),
            Asked::Unnumber(path) => delete(&mut frame, path),
            Asked::Get { node, watch } => {
                frame.string(&path(*node));
                frame.bool(*watch);
            }
            Asked::SetPair(value) => {
                item(&mut frame, op::SET_DATA);
                set(&mut frame, PAIR[0], *value);
                if value % 3 == 0 {
                    // Nothing has this version: all of it fails.
                    item(&mut frame, op::CHECK);
                    frame.string(PAIR[1]);
                    frame.int(i32::MAX);
                }
                item(&mut frame, op::SET_DATA);
                set(&mut frame, PAIR[1], *value);
                end(&mut frame);
            }
            Asked::CreatePair => {
                PAIR.iter().for_each(|path| {
                    item(&mut frame, op::CREATE);
                    create(&mut frame, path, 0, 0);
                });
                end(&mut frame);
            }
            Asked::GetPair => {
                PAIR.iter().for_each(|path| {
                    item(&mut frame, op::GET_DATA);
                    frame.string(path);
                    frame.bool(false);
                });
                end(&mut frame);
            }
            Asked::Sync => frame.string("/"),
        }
        drop(frame);
        out.into()
    }

    fn joined(&mut self, now: u64, invoked: u64, mut frame: Reader) -> Result<(), Malformed> {
        let (_version, _timeout) = (frame.int()?, frame.int()?);
        let (session, password) = (frame.long()? as u64, frame.buffer()?);
        if session == 0 {
            let silent_ms = now.saturating_sub(self.heard) / MILLISECOND;
            if silent_ms < TIMEOUT_MS * 99 / 100 && !self.leaves {
                self.wrong = Some(format!("its session expired after {silent_ms} ms of silence"));
            }
            self.seen.push(Seen::Expired(self.session));
            (self.session, self.password) = (0, Bytes::from_static(&[0; 16]));
            self.leaves = false;
            self.watched.clear();
            return Ok(());
        }
        if self.session == 0 {
            self.seen.push(Seen::Session(session));
            self.mine = false;
        }
        (self.session, self.password) = (session, password.ok_or(Malformed)?);
        (self.joined, self.watches) = (true, self.watched.is_empty());
        self.heard = invoked;
        Ok(())
    }

    fn answered(
        &mut self,
        now: u64,
        (invoked, asked): (u64, Asked),
        mut frame: Reader,
    ) -> Result<(), Malformed> {
        if let Asked::Join = asked {
            return self.joined(now, invoked, frame);
        }
        let (xid, zxid, error) = (frame.int()?, frame.long()? as u64, frame.int()?);
        if xid != self.xid {
            self.wrong = Some(format!("request {} was answered as {xid}", self.xid));
            return Ok(());
        }
        self.heard = invoked;
        self.served |= self.peace;
        const NO_NODE: i32 = -101;
        const NODE_EXISTS: i32 = -110;
        const NOT_NOW: i32 = -7;
        let what = match (&asked, error) {
            (_, NOT_NOW) => What::Nothing,
            (Asked::Rewatch, 0) => {
                self.watches = true;
                What::Nothing
            }
            (Asked::Set(node, value), 0) => What::Wrote { node: *node, value: Some(*value) },
            (Asked::Create(node, value), 0) => What::Wrote { node: *node, value: Some(*value) },
            (Asked::Delete(node), 0) => What::Wrote { node: *node, value: None },
            (Asked::Get { node, watch }, 0 | NO_NODE) => {
                let found = match error {
                    0 => {
                        let value = value(frame.buffer()?)?;
                        let (_created, set) = (frame.long()?, frame.long()? as u64);
                        Some((value, set))
                    }
                    _ => None,
                };
                // A read of data leaves its watch only where there is some.
                if *watch && found.is_some() && !self.watched.contains(&(*node, false)) {
                    self.watched.push((*node, false));
                }
                What::Read { node: *node, found, watch: *watch && found.is_some() }
            }
            (Asked::SetPair(_), 0) => What::Nothing,
            (Asked::GetPair, 0) => What::Pair(pair(&mut frame)?),
            (Asked::Number, 0) => {
                let path = frame.string()?.ok_or(Malformed)?;
                self.numbered = Some(path.clone());
                let number = path.trim_start_matches(&format!("{QUEUE}/n")).parse();
                What::Numbered(number.map_err(|_| Malformed)?)
            }
            (Asked::Sync, 0) => What::Sync,
            (Asked::Close, 0) => {
                self.seen.push(Seen::Expired(self.session));
                (self.session, self.joined) = (0, false);
                self.password = Bytes::from_static(&[0; 16]);
                self.watched.clear();
                What::Nothing
            }
            (Asked::Mine, 0) => {
                self.mine = true;
                What::Nothing
            }
            (Asked::Mine, NODE_EXISTS) if !self.mine => {
                self.wrong = Some("a node outlived the session that it belongs to".into());
                What::Nothing
            }
            (_, 0 | NO_NODE | NODE_EXISTS) => What::Nothing,
            (asked, error) => {
                self.wrong = Some(format!("{asked:?} was answered with error {error}"));
                What::Nothing
            }
        };
        if zxid < self.zxid {
            self.wrong = Some(format!("zxid {zxid} came after {}", self.zxid));
        }
        self.zxid = zxid;
        self.seen.push(Seen::Told(Told { invoked, returned: now, zxid, what }));
        Ok(())
    }
}

fn path(node: u64) -> String {
    format!("/r{node}")
}

fn mine(client: u64) -> String {
    format!("/m{client}")
}

fn set(frame: &mut Writer, path: &str, value: u64) {
    frame.string(path);
    frame.buffer(Some(value.to_string().as_bytes()));
    frame.int(-1);
}

fn delete(frame: &mut Writer, path: &str) {
    frame.string(path);
    frame.int(-1);
}

fn create(frame: &mut Writer, path: &str, value: u64, mode: i32) {
    frame.string(path);
    frame.buffer(Some(value.to_string().as_bytes()));
    frame.list(&["anyone"], |frame, id| {
        frame.int(31);
        frame.string("world");
        frame.string(id);
    });
    frame.int(mode);
}

fn item(frame: &mut Writer, code: i32) {
    frame.int(code);
    frame.bool(false);
    frame.int(-1);
}

fn end(frame: &mut Writer) {
    frame.int(-1);
    frame.bool(true);
    frame.int(-1);
}

fn value(data: Option<Bytes>) -> Result<u64, Malformed> {
    let data = data.unwrap_or_default();
    std::str::from_utf8(&data).ok().and_then(|text| text.parse().ok()).ok_or(Malformed)
}

/// Values and zxids of both, where they are there.
fn pair(frame: &mut Reader) -> Result<[Option<(u64, u64)>; 2], Malformed> {
    let mut found = [None; 2];
    for place in &mut found {
        let (code, _done, _error) = (frame.int()?, frame.bool()?, frame.int()?);
        if code == op::ERROR {
            frame.int()?;
            continue;
        }
        let value = value(frame.buffer()?)?;
        let (_created, set) = (frame.long()?, frame.long()? as u64);
        *place = Some((value, set));
        let _times = (frame.long()?, frame.long()?);
        let _versions = (frame.int()?, frame.int()?, frame.int()?);
        let _rest = (frame.long()?, frame.int()?, frame.int()?, frame.long()?);
    }
    Ok(found)
}

impl Work for TreeClient {
    fn connected(&mut self) {
        self.joined = false;
    }

    fn next(&mut self, now: u64, peace: bool, random: &mut Random) -> Option<Vec<Bytes>> {
        self.peace = peace;
        if peace && self.served {
            return None;
        }
        let asked = match self.seen.last() {
            // What it found missing it makes.
            Some(Seen::Told(Told { what: What::Read { node, found: None, .. }, .. }))
                if self.joined && self.watches =>
            {
                self.values += 1;
                Asked::Create(*node, (self.number + 1) << 32 | self.values)
            }
            Some(Seen::Told(Told { what: What::Pair([None, _]), .. }))
                if self.joined && self.watches =>
            {
                Asked::CreatePair
            }
            _ if self.joined && self.watches && self.values == 0 => {
                self.values += 1;
                Asked::CreateQueue
            }
            _ => self.choose(random),
        };
        let frame = self.frame(&asked);
        self.under_way = Some((now, asked));
        Some(vec![frame])
    }

    fn outcome(&mut self, now: u64, outcome: Outcome) {
        let under_way = self.under_way.take().expect("a request was under way");
        match outcome {
            Outcome::Reply(Value::Bulk(frame)) => {
                if self.answered(now, under_way, Reader::new(frame)).is_err() {
                    self.wrong = Some("an answer can't be read".into());
                }
            }
            _ => match under_way {
                (_, Asked::Set(node, _) | Asked::Create(node, _) | Asked::Delete(node)) => {
                    self.seen.push(Seen::Maybe(node));
                }
                (_, Asked::Mine) => self.mine = true,
                (_, Asked::Close) => self.leaves = true,
                _ => {}
            },
        }
    }

    fn told(&mut self, frame: Bytes) {
        let mut event = Reader::new(frame);
        let mut read = || {
            let _header = (event.int()?, event.long()?, event.int()?);
            let (_what, _state) = (event.int()?, event.int()?);
            event.string()?.ok_or(Malformed)
        };
        let Ok(path) = read() else {
            self.wrong = Some("an event can't be read".into());
            return;
        };
        let node = path.trim_start_matches("/r").parse().unwrap_or(u64::MAX);
        let before = self.watched.len();
        self.watched.retain(|(of, _)| *of != node);
        if before == self.watched.len() {
            self.wrong = Some(format!("an event for {path}, where it does not watch"));
        }
        self.seen.push(Seen::Event(node));
    }

    fn served(&self) -> bool {
        self.served
    }

    fn finished(&self) -> bool {
        self.under_way.is_none()
    }

    fn wrong(&mut self) -> Option<String> {
        self.wrong.take()
    }

    fn report(&mut self, histories: &mut Histories) {
        histories.trees.push(std::mem::take(&mut self.seen));
    }
}
