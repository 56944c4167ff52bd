//! One client's connection.

use super::access::Identity;
use super::quota::Usage;
use super::reply;
use super::request::{self, Unread};
use super::words::WORDS;
use super::{IDS_BYTES_MAX, OUTPUT_BYTES_MAX, SLOTS_MAX, Shared, digest, sasl};
use api::trace::{Begin, Protocol};
use api::tree::{Call, Client, Reply, Traffic};
use api::{Consistency, FromConn, Request};
use base::time::MILLISECOND;
use base::{Bytes, ConnId, Failure, Mono};
use bytes::BytesMut;
use state::tree::acl::Id;
use state::tree::path;
use state::tree::query::{Notice, Query};
use state::tree::{Answer, By, Command, Done, Error, Op};
use std::collections::VecDeque;
use std::time::Duration;
use wire::visitor::Visitor;
use wire::zookeeper::jute::{Malformed, Reader};
use wire::zookeeper::{Connect, op, word_disabled};

/// How long a client waits until it has a session, and may take to ask for one (ZooKeeper's
/// sessionlessCnxnTimeout).
const JOIN_MS: u32 = 10_000;

/// A connection with what it waits for.
pub(super) struct Conn {
    id: ConnId,
    pub(super) who: Identity,
    pub(super) usage: Usage,
    opened: Mono,
    by: By,
    stage: Stage,
    /// It was asked for a password's proof, with this nonce.
    nonce: Option<String>,
    /// Answers that take longer are worth nothing to it.
    timeout_ms: u32,
    /// Answers that are still to be written, oldest first.
    slots: VecDeque<Slot>,
    /// The number of the first of them.
    first: u64,
    /// Bytes of the requests that they answer.
    bytes_in_flight: usize,
    /// Events, each with the request that was carried out before it.
    events: VecDeque<(u64, Vec<u8>)>,
    output: BytesMut,
    traffic: Traffic,
}

/// How far a connection is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Nothing came yet: it may be a four letter word.
    New,
    /// It waits for its session.
    Joining,
    /// It has one.
    Open,
    /// Its next request waits for the users to be read, or for a password to be hashed.
    Waiting,
    /// Nothing more is read; it ends when all is written.
    Ending,
}

struct Slot {
    came: Mono,
    /// Of the request.
    bytes: usize,
    /// The name of its operation.
    name: &'static str,
    /// Written when its turn has come.
    answer: Option<Vec<u8>>,
    format: Format,
}

/// How a reply becomes an answer.
enum Format {
    /// The session, with so many milliseconds and this password.
    Session(Connect, u32, [u8; 16]),
    /// Of request `xid`.
    Plain(i32),
    /// The same, for a transaction of operations with these codes.
    Multi(i32, Vec<i32>),
    /// The same, and there is a number after it.
    Watch(i32),
    /// It says the path again.
    Sync(i32, String),
    /// It is refused, whatever is replied.
    Refused(i32, Error),
    WhoAmI(i32),
    /// Nothing is written: it only makes the next read see what is committed, or has the node know who
    /// this is.
    Silent,
    /// The connection ends with it.
    Close(i32),
    Word(&'static str),
}

impl Format {
    /// Whether a client's program has asked for it within a session.
    fn is_request(&self) -> bool {
        !matches!(
            self,
            Format::Session(..) | Format::Plain(PING) | Format::Silent | Format::Word(_)
        )
    }
}

impl Conn {
    pub(super) fn new(id: ConnId, opened: Mono, address: String) -> Conn {
        let ip = address
            .parse()
            .map_or(address.clone(), |at: std::net::SocketAddr| at.ip().to_canonical().to_string());
        let ids = [Id::new("ip", &ip)].into();
        Conn {
            id,
            who: Identity::at(address),
            usage: Usage::default(),
            opened,
            by: By { ids, ..By::default() },
            stage: Stage::New,
            nonce: None,
            timeout_ms: JOIN_MS,
            slots: VecDeque::new(),
            first: 1,
            bytes_in_flight: 0,
            events: VecDeque::new(),
            output: BytesMut::new(),
            traffic: Traffic::default(),
        }
    }

    /// Notes who the client is.
    pub(super) fn introduce(&mut self, visitor: Visitor) {
        let ip = Id::new("ip", &visitor.address.ip().to_canonical().to_string());
        self.by.ids = visitor.is_address_known.then_some(ip).into_iter().collect();
        self.who = Identity::of(visitor);
    }

    /// What is told of it.
    pub(super) fn client(&self) -> Client {
        Client {
            conn: self.id,
            address: self.who.address.clone(),
            session: self.by.session,
            timeout_ms: self.timeout_ms,
            waiting: self.slots.len(),
            traffic: self.traffic.clone(),
        }
    }

    /// Its oldest request without an answer.
    pub(super) fn unanswered(&self, shared: &Shared, now: Mono) -> Option<api::Unanswered> {
        let slot = self.slots.iter().find(|slot| slot.answer.is_none())?;
        Some(api::Unanswered {
            conn: self.id,
            listener: "zookeeper",
            address: self.who.address.clone(),
            user: self.who.user(&shared.guard).map(|user| user.name.clone()),
            text: slot.name.to_owned(),
            age: Duration::from_nanos(now.since(slot.came)),
            memory_bytes: self.bytes_in_flight + self.output.len(),
        })
    }

    /// What went to and fro so far does not count.
    pub(super) fn reset_counters(&mut self) {
        self.traffic = Traffic::default();
    }

    pub(super) fn output(&mut self) -> &mut BytesMut {
        &mut self.output
    }

    pub(super) fn has_output(&self) -> bool {
        !self.output.is_empty()
    }

    pub(super) fn closing(&self) -> bool {
        self.stage == Stage::Ending && self.slots.is_empty()
    }

    /// Whether it has been open for long and never said what it wants.
    pub(super) fn is_handshake_overdue(&self, now: Mono) -> bool {
        self.stage == Stage::New && now.since(self.opened) > u64::from(JOIN_MS) * MILLISECOND
    }

    /// Nobody is answered any more.
    pub(super) fn end(&mut self) {
        self.stage = Stage::Ending;
        self.slots.clear();
        self.bytes_in_flight = 0;
    }

    /// Takes up the frames that are whole; how many bytes that was.
    pub(super) fn receive(
        &mut self,
        shared: &mut Shared,
        now: Mono,
        bytes: &[u8],
        out: &mut Vec<FromConn>,
    ) -> usize {
        let mut left = bytes;
        while matches!(self.stage, Stage::New | Stage::Open)
            && !self.is_full()
            && let Some((head, rest)) = left.split_first_chunk::<4>()
        {
            if self.stage == Stage::New
                && let Some(word) = WORDS.iter().find(|word| word.as_bytes() == head)
            {
                self.ask_word(shared, now, word, out);
                break;
            }
            // Our own word, with which `backup` and `restore` check whose port this is.
            if self.stage == Stage::New && head == b"clid" {
                self.stage = Stage::Ending;
                self.output.extend_from_slice(format!("{}\n", shared.options.cluster).as_bytes());
                break;
            }
            let length = u32::from_be_bytes(*head) as usize;
            // Over HTTP, a closed cluster admits only administrators.
            let is_barred = shared.options.policy.is_closed() && !self.who.http;
            if length > shared.options.frame_bytes_max || is_barred {
                self.end();
                break;
            }
            let Some((frame, after)) = rest.split_at_checked(length) else { break };
            if self.stage == Stage::Open && !self.is_within_quota(shared, now, frame, out) {
                break;
            }
            let code = frame.get(4..).and_then(<[u8]>::first_chunk).copied();
            let name = match (self.stage, code) {
                (Stage::Open, Some(code)) => op::name(i32::from_be_bytes(code)),
                _ => "connect",
            };
            let frame = Reader::new(Bytes::copy_from_slice(frame));
            let read = match self.stage {
                Stage::New => self.join(shared, now, frame, out),
                _ => self.request(shared, now, frame, out),
            };
            if self.stage == Stage::Waiting {
                break; // The frame is offered again.
            }
            left = after;
            shared.traffic.received += 1;
            self.traffic.received += 1;
            if read.is_err() {
                self.end();
            } else if let Some(slot) = self.slots.back_mut() {
                (slot.bytes, slot.name) = (length, name);
                self.bytes_in_flight += length;
            }
        }
        self.write(shared, now);
        // Who is told nothing more says nothing more.
        if self.stage == Stage::Ending { bytes.len() } else { bytes.len() - left.len() }
    }

    /// Whether a request may run now. If not, the connection waits or ends.
    fn is_within_quota(
        &mut self,
        shared: &Shared,
        now: Mono,
        frame: &[u8],
        out: &mut Vec<FromConn>,
    ) -> bool {
        let Some(incarnation) = self.who.counted_incarnation(&shared.guard) else { return true };
        match self.usage.delay_ms(shared, now, (incarnation, self.timeout_ms), frame) {
            Ok(None) => return true,
            Ok(Some(ms)) => {
                self.stage = Stage::Waiting;
                self.send(now, Format::Silent, crate::guard::sleep(ms), out);
            }
            Err(_) => self.end(),
        }
        false
    }

    fn is_full(&self) -> bool {
        self.slots.len() >= SLOTS_MAX
            || self.bytes_in_flight >= api::BYTES_IN_FLIGHT_MAX
            || self.output.len() >= OUTPUT_BYTES_MAX
    }

    /// Takes a slot, and asks the node for what is to be written there.
    fn ask(&mut self, now: Mono, format: Format, call: Call, out: &mut Vec<FromConn>) {
        self.send(now, format, api::Call::Tree(Box::new(call)), out);
    }

    fn send(&mut self, now: Mono, format: Format, call: api::Call, out: &mut Vec<FromConn>) {
        let seq = self.first + self.slots.len() as u64;
        self.slots.push_back(Slot { came: now, bytes: 0, name: "wait", answer: None, format });
        out.push(FromConn::Request(Request {
            conn: self.id,
            seq,
            deadline: now + Duration::from_millis(self.timeout_ms.into()),
            consistency: Consistency::Strong,
            call,
        }));
    }

    /// Takes a slot whose answer is known.
    fn know(&mut self, now: Mono, xid: i32, zxid: i64, error: i32, body: Option<&[u8]>) {
        let mut answer = Vec::new();
        let mut frame = reply::header(&mut answer, xid, zxid, error);
        if let Some(body) = body {
            frame.raw(body);
        }
        drop(frame);
        let format = Format::Plain(xid);
        self.slots.push_back(Slot {
            came: now,
            bytes: 0,
            name: "wait",
            answer: Some(answer),
            format,
        });
    }

    fn ask_word(
        &mut self,
        shared: &Shared,
        now: Mono,
        word: &'static str,
        out: &mut Vec<FromConn>,
    ) {
        self.stage = Stage::Ending;
        if shared.options.words.iter().any(|known| known == word || known == "*") {
            return self.ask(now, Format::Word(word), Call::Facts, out);
        }
        self.output.extend_from_slice(word_disabled(word).as_bytes());
    }

    fn join(
        &mut self,
        shared: &mut Shared,
        now: Mono,
        mut frame: Reader,
        out: &mut Vec<FromConn>,
    ) -> Result<(), Malformed> {
        let connect = Connect::read(&mut frame)?;
        self.by.exceeds = !shared.options.quotas_bind;
        let tick_ms = shared.options.tick_ms;
        let timeout_ms = u32::try_from(connect.timeout_ms).unwrap_or(0);
        let timeout_ms = timeout_ms.clamp(2 * tick_ms, 20 * tick_ms);
        let mut password = [0; 16];
        let command = match connect.session {
            0 => {
                for half in password.chunks_mut(8) {
                    half.copy_from_slice(&shared.random.u64().to_le_bytes());
                }
                Command::Open { timeout_ms, password }
            }
            session => {
                // No session has a password of another length, or one of zeros.
                password = connect.password[..].try_into().unwrap_or_default();
                Command::Join { session, password, timeout_ms }
            }
        };
        let seen = u64::try_from(connect.last_zxid).unwrap_or(0);
        self.stage = Stage::Joining;
        let format = Format::Session(connect, timeout_ms, password);
        self.ask(now, format, Call::Join { command, seen }, out);
        Ok(())
    }

    fn request(
        &mut self,
        shared: &mut Shared,
        now: Mono,
        mut frame: Reader,
        out: &mut Vec<FromConn>,
    ) -> Result<(), Malformed> {
        let (xid, code) = (frame.int()?, frame.int()?);
        let (by, session, at) = (self.by.clone(), self.by.session, self.by.at);
        let here = Call::Ping;
        let asked = request::read(code, frame.rest());
        if let Ok(asked) = &asked {
            if !self.who.is_ready(shared, self.id, asked, self.nonce.as_deref()) {
                self.stage = Stage::Waiting;
                self.send(now, Format::Silent, shared.guard.pause(self.id), out);
                return Ok(());
            }
            if !self.who.may(shared, op::name(code), asked) {
                self.ask(now, Format::Refused(xid, Error::NoAuth), here, out);
                return Ok(());
            }
        }
        if let Some(error) = asked.as_ref().ok().and_then(|asked| self.refusal(shared, asked)) {
            self.ask(now, Format::Refused(xid, error), Call::Command(Command::Skip), out);
            return Ok(());
        }
        let (format, call) = match asked {
            Ok(request::Request::One(op)) => {
                (Format::Plain(xid), Call::Command(Command::One(by, op)))
            }
            Ok(request::Request::Multi(ops)) => {
                let codes = ops.iter().map(reply::code).collect();
                (Format::Multi(xid, codes), Call::Command(Command::Multi(by, ops)))
            }
            Ok(request::Request::Ask(query)) => {
                let adds = matches!(query, Query::Watch { .. });
                let format = if adds { Format::Watch(xid) } else { Format::Plain(xid) };
                if shared.options.linearizable {
                    self.ask(now, Format::Silent, Call::Sync, out);
                }
                (format, Call::Query(by, query))
            }
            Ok(request::Request::Sync(path)) => (Format::Sync(xid, path), Call::Sync),
            Ok(request::Request::Ping) => (Format::Plain(PING), here),
            Ok(request::Request::WhoAmI) => (Format::WhoAmI(xid), here),
            Ok(request::Request::Close) => {
                self.stage = Stage::Ending;
                (Format::Close(xid), Call::Command(Command::Close { session, at }))
            }
            Ok(request::Request::RaiseZxid(least)) if self.who.may_raise_zxid(&shared.guard) => {
                (Format::Plain(xid), Call::Command(Command::RaiseZxid(least)))
            }
            Ok(request::Request::RaiseZxid(_)) => (Format::Refused(xid, Error::NoAuth), here),
            Ok(request::Request::Reconfig) => {
                (Format::Refused(xid, Error::ReconfigDisabled), Call::Command(Command::Skip))
            }
            Ok(request::Request::Sasl(token)) => {
                self.sasl(shared, now, xid, &token, out);
                return Ok(());
            }
            Ok(request::Request::Auth { scheme, proof }) => {
                let proven = self.prove(shared, &scheme, &proof);
                self.ask(now, Format::Silent, Call::Proven(self.by.clone()), out);
                self.know(now, xid, 0, proven.err().map_or(0, |error| error as i32), None);
                if proven.is_err() {
                    self.stage = Stage::Ending;
                }
                return Ok(());
            }
            Err(Unread::Malformed) => (Format::Refused(xid, Error::Marshalling), here),
            Err(Unread::MalformedWrite) => {
                (Format::Refused(xid, Error::Marshalling), Call::Command(Command::Skip))
            }
            Err(Unread::MalformedProof) => return Err(Malformed),
            Err(Unread::Unknown) => {
                self.know(now, xid, -1, Error::Unimplemented as i32, None);
                self.stage = Stage::Ending;
                return Ok(());
            }
        };
        if code != op::PING
            && let Some(context) = shared.sampler.draw()
        {
            let seq = self.first + self.slots.len() as u64;
            let command = Bytes::from_static(op::name(code).as_bytes());
            let (conn, protocol) = (self.id, Protocol::ZooKeeper);
            let begin = Begin { conn, seq, context, protocol, command, came: now };
            out.push(FromConn::Trace(Box::new(begin)));
        }
        self.ask(now, format, call, out);
        Ok(())
    }

    fn prove(&mut self, shared: &Shared, scheme: &str, proof: &Bytes) -> Result<(), Error> {
        let ids = match scheme {
            // The address is known already.
            "ip" => vec![],
            "underpin-administrator" if self.who.is_administrator_over_http(&shared.guard) => {
                self.who.only_reads = true;
                vec![Id::new("super", "")]
            }
            "digest" => {
                let id = digest(proof);
                let is_super = shared.options.super_digest.as_deref() == Some(&id);
                self.who.audit_super(shared, proof);
                if !is_super && !self.who.digest(shared, proof) {
                    return Err(Error::AuthFailed);
                }
                self.who.above |= is_super;
                let above = is_super.then(|| Id::new("super", ""));
                above.into_iter().chain([Id::new("digest", &id)]).collect()
            }
            _ => return Err(Error::AuthFailed),
        };
        ids.into_iter().try_for_each(|id| self.is_also(id))
    }

    /// It is this too, unless it is too many by now.
    fn is_also(&mut self, id: Id) -> Result<(), Error> {
        if !self.by.ids.contains(&id) {
            self.by.ids = self.by.ids.iter().cloned().chain([id]).collect();
        }
        if self.by.bytes() > IDS_BYTES_MAX { Err(Error::AuthFailed) } else { Ok(()) }
    }

    /// Why a change must not get into the log: what it makes is more than the store can keep.
    fn refusal(&self, shared: &Shared, asked: &request::Request) -> Option<Error> {
        let ops = match asked {
            request::Request::One(op) => std::slice::from_ref(op),
            request::Request::Multi(ops) => ops,
            _ => return None,
        };
        let is_long =
            |op: &Op| matches!(op, Op::Create { path, .. } if path.len() > path::BYTES_MAX);
        if ops.iter().any(is_long) {
            return Some(Error::BadArguments);
        }
        // An entry for whoever asks becomes one for each of its ids.
        let entries = |op: &Op| match op {
            Op::Create { acls, .. } | Op::SetAcl { acls, .. } => {
                acls.iter().filter(|acl| acl.id.scheme == "auth").count()
            }
            _ => 0,
        };
        let own = ops.iter().map(entries).sum::<usize>();
        (own * self.by.bytes() > shared.options.frame_bytes_max).then_some(Error::InvalidAcl)
    }

    /// A step of SASL: first the client is asked, and then it has answered.
    fn sasl(
        &mut self,
        shared: &mut Shared,
        now: Mono,
        xid: i32,
        token: &[u8],
        out: &mut Vec<FromConn>,
    ) {
        let (random, passwords) = (&mut shared.random, &shared.options.passwords);
        let told = match self.nonce.take() {
            // No mechanism is set up, which an empty token says.
            None if passwords.is_empty() => Some(String::new()),
            None => {
                let nonce = format!("{:016x}{:016x}", random.u64(), random.u64());
                let challenge = sasl::challenge(&nonce);
                self.nonce = Some(nonce);
                Some(challenge)
            }
            Some(nonce) => {
                let proven = sasl::verify(&nonce, token, passwords)
                    .filter(|(name, _)| self.is_also(Id::new("sasl", name)).is_ok());
                let name = sasl::claimed_name(token);
                let admitted = self.who.sasl(shared, name.as_bytes(), proven.is_some());
                proven.filter(|_| admitted).map(|(_, proof)| proof)
            }
        };
        self.ask(now, Format::Silent, Call::Proven(self.by.clone()), out);
        // A token is its length and its bytes; none has the length -1.
        let text = told.as_deref().filter(|text| !text.is_empty());
        let length = text.map_or(-1, |text| text.len() as i32);
        let token = [&length.to_be_bytes()[..], text.unwrap_or_default().as_bytes()].concat();
        let error = if told.is_some() { 0 } else { Error::AuthFailed as i32 };
        self.know(now, xid, 0, error, Some(&token));
        if told.is_none() {
            self.stage = Stage::Ending;
        }
    }

    pub(super) fn answer(
        &mut self,
        shared: &mut Shared,
        now: Mono,
        seq: u64,
        result: Result<Reply, Failure>,
    ) {
        let Some(slot) = self.slot(seq).and_then(|place| self.slots.get_mut(place)) else { return };
        // What became of it nobody knows, or somebody else can say: the client asks again.
        let Ok(reply) = result else {
            shared.options.observer.iter().for_each(|observer| observer.failed());
            return self.end();
        };
        let mut answer = Vec::new();
        match (&slot.format, reply) {
            (Format::Session(connect, timeout_ms, password), Reply::Did(did)) => {
                let joined = match did.result {
                    Ok(Done::Joined { session, at }) => Some((session, at)),
                    _ => None,
                };
                let session = joined.map(|(session, _)| (session, *timeout_ms, *password));
                connect.answer(session, &mut answer);
                (self.by.session, self.by.at) = joined.unwrap_or_default();
                self.stage = if joined.is_some() { Stage::Open } else { Stage::Ending };
                self.timeout_ms = *timeout_ms;
            }
            (format, reply) => {
                if write(format, &reply, &self.by.ids, &mut answer).is_err() {
                    return self.end();
                }
            }
        }
        slot.answer = Some(answer);
        self.write(shared, now);
    }

    /// The delay in this slot is over.
    pub(super) fn wake(&mut self, shared: &mut Shared, now: Mono, seq: u64) {
        if self.stage == Stage::Waiting {
            self.stage = Stage::Open;
        }
        self.write_word(shared, now, seq, Vec::new());
    }

    fn slot(&self, seq: u64) -> Option<usize> {
        seq.checked_sub(self.first).map(|place| place as usize)
    }

    /// The word that is to be answered in this slot, if that is what it is for.
    pub(super) fn word(&self, seq: u64) -> Option<&'static str> {
        match self.slots.get(self.slot(seq)?)?.format {
            Format::Word(word) => Some(word),
            _ => None,
        }
    }

    /// These bytes are a slot's answer.
    pub(super) fn write_word(&mut self, shared: &mut Shared, now: Mono, seq: u64, bytes: Vec<u8>) {
        if let Some(slot) = self.slot(seq).and_then(|place| self.slots.get_mut(place)) {
            slot.answer = Some(bytes);
        }
        self.write(shared, now);
    }

    pub(super) fn push(&mut self, after: u64, notice: &Notice) {
        let mut event = Vec::new();
        reply::event(&mut event, notice);
        self.events.push_back((after, event));
        self.write_events();
    }

    /// Writes what has its turn.
    fn write(&mut self, shared: &mut Shared, now: Mono) {
        self.write_events();
        while let Some(answer) = self.slots.front_mut().and_then(|slot| slot.answer.take()) {
            self.output.extend_from_slice(&answer);
            let slot = self.slots.pop_front().expect("it has just answered");
            self.bytes_in_flight -= slot.bytes;
            if !matches!(slot.format, Format::Silent) {
                let took_ms = now.since(slot.came) / MILLISECOND;
                self.traffic.answered(took_ms);
                shared.traffic.answered(took_ms);
            }
            if let Some(observer) = &shared.options.observer
                && slot.format.is_request()
            {
                let took = Duration::from_nanos(now.since(slot.came));
                observer.answered(took, reply::is_error(&answer));
            }
            self.first += 1;
            self.write_events();
        }
    }

    fn write_events(&mut self) {
        while let Some((_, event)) = self.events.pop_front_if(|(after, _)| *after < self.first) {
            self.output.extend_from_slice(&event);
        }
    }
}

/// The number of a ping's answer, whatever the ping's was.
const PING: i32 = -2;

/// A node's reply as a client gets it; an error if it is none to what was asked.
fn write(format: &Format, of: &Reply, ids: &[Id], out: &mut Vec<u8>) -> Result<(), Malformed> {
    let code = |error: Option<Error>| error.map_or(0, |error| error as i32);
    let zxid = match of {
        Reply::Did(answer) => answer.zxid,
        Reply::Found(zxid, _) | Reply::At(zxid) => *zxid,
        Reply::Facts(_) | Reply::Logged { .. } => return Err(Malformed),
    } as i64;
    match (format, of) {
        (Format::Refused(xid, error), _) => drop(reply::header(out, *xid, zxid, *error as i32)),
        (Format::Plain(xid), Reply::Did(answer)) => {
            let mut frame =
                reply::header(out, *xid, zxid, code(answer.result.as_ref().err().copied()));
            answer.result.iter().for_each(|done| reply::done(&mut frame, done));
        }
        (Format::Multi(xid, codes), Reply::Did(answer)) => match &answer.result {
            Ok(Done::Multi(results)) => {
                reply::multi(&mut reply::header(out, *xid, zxid, 0), codes, results);
            }
            Ok(_) => return Err(Malformed),
            Err(error) => drop(reply::header(out, *xid, zxid, *error as i32)),
        },
        (Format::Plain(xid) | Format::Watch(xid), Reply::Found(_, found)) => {
            let mut frame = reply::header(out, *xid, zxid, code(found.as_ref().err().copied()));
            found.iter().for_each(|found| reply::found(&mut frame, found));
            if let Format::Watch(_) = format {
                frame.int(0);
            }
        }
        (Format::Silent, Reply::At(_)) => {}
        (Format::Sync(xid, path), Reply::At(_)) => reply::header(out, *xid, zxid, 0).string(path),
        (Format::WhoAmI(xid), Reply::At(_)) => {
            reply::ids(&mut reply::header(out, *xid, zxid, 0), ids)
        }
        // There is no word for a session that did not end for now. It ends when its time has come.
        (Format::Close(_), Reply::Did(Answer { result: Err(Error::Timeout), .. })) => {
            return Err(Malformed);
        }
        (Format::Plain(xid), Reply::At(_)) | (Format::Close(xid), Reply::Did(_)) => {
            drop(reply::header(out, *xid, zxid, 0));
        }
        _ => return Err(Malformed),
    }
    Ok(())
}
