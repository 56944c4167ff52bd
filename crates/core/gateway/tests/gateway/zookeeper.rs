//! Bytes of ZooKeeper's clients, and what becomes of them, without a node.

use api::tree::{Call, Facts, Reply, Told};
use api::{Answer, FromConn, Gateway, Push};
use base::{ConnId, Failure, Mono, Time, Wall};
use state::tree::{self, Command, Done, Op};
use underpin_gateway::zookeeper::{Options, ZooKeeper};
use wire::zookeeper::jute::{Reader, Writer};
use wire::zookeeper::op;

const CONN: ConnId = ConnId(9);
const NOW: Time = Time { mono: Mono(0), wall: Wall(0) };

/// A client with its gateway, and what that asked of the node.
struct Client {
    gateway: ZooKeeper,
    asked: Vec<(u64, Call)>,
    answered: usize,
}

impl Client {
    fn new(options: Options) -> Client {
        let mut gateway = ZooKeeper::new(options);
        gateway.open(NOW, CONN, "[::ffff:10.0.0.7]:4000".into());
        Client { gateway, asked: Vec::new(), answered: 0 }
    }

    /// One that has a session.
    fn joined(options: Options) -> Client {
        let mut client = Client::new(options);
        client.frame(|frame| {
            frame.int(0);
            frame.long(0);
            frame.int(10_000);
            frame.long(0);
            frame.buffer(Some(&[0; 16]));
        });
        let result = Ok(Done::Joined { session: 7, at: 7 });
        client.reply(Reply::Did(tree::Answer { zxid: 1, result }));
        client.told();
        client
    }

    fn says(&mut self, bytes: &[u8]) {
        let mut out = Vec::new();
        self.gateway.receive(NOW, CONN, bytes, &mut out);
        for from in out {
            let FromConn::Request(request) = from else { continue };
            let api::Call::Tree(call) = request.call else { panic!("{request:?}") };
            self.asked.push((request.seq, *call));
        }
    }

    fn frame(&mut self, write: impl FnOnce(&mut Writer)) {
        let mut out = Vec::new();
        write(&mut Writer::frame(&mut out));
        self.says(&out);
    }

    /// Answers the next of its requests.
    fn reply(&mut self, reply: Reply) {
        self.answer(Ok(api::Reply::Tree(Box::new(reply))));
    }

    fn answer(&mut self, result: Result<api::Reply, Failure>) {
        let seq = self.asked[self.answered].0;
        self.answered += 1;
        let answer = Answer { conn: CONN, seq, more: false, result };
        self.gateway.answer(NOW, answer, &mut Vec::new());
    }

    /// What it was sent since this was last asked.
    fn told(&mut self) -> Vec<u8> {
        self.gateway.output(CONN).map(|out| out.split().to_vec()).unwrap_or_default()
    }

    fn create(&mut self, path: &str, owners: usize) {
        self.frame(|frame| {
            frame.int(1);
            frame.int(op::CREATE);
            frame.string(path);
            frame.buffer(None);
            let perms: Vec<i32> = (1..=owners as i32).collect();
            frame.list(&perms, |frame, perms| {
                frame.int(*perms);
                frame.string("auth");
                frame.string("");
            });
            frame.int(0);
        });
    }

    fn proves(&mut self, user: &str) {
        self.frame(|frame| {
            frame.int(-4);
            frame.int(op::AUTH);
            frame.int(0);
            frame.string("digest");
            frame.buffer(Some(format!("{user}:secret").as_bytes()));
        });
    }

    /// The error of its next request, as the client gets it once that has its place in the log.
    fn refused(&mut self) -> i32 {
        while self.answered < self.asked.len() {
            let skipped = matches!(self.asked[self.answered].1, Call::Command(Command::Skip));
            let result = Err(tree::Error::Marshalling);
            self.reply(match skipped {
                true => Reply::Did(tree::Answer { zxid: 2, result }),
                false => Reply::At(2),
            });
        }
        let mut told = Reader::new(self.told().into());
        let (_bytes, _xid, _zxid) =
            (told.int().unwrap(), told.int().unwrap(), told.long().unwrap());
        told.int().unwrap()
    }
}

/// A path is a key of the store's tables, and those end a node that is given a longer one.
#[test]
fn a_path_that_the_store_can_not_keep_does_not_reach_the_log() {
    let mut client = Client::joined(Options::default());
    client.create(&format!("/{}", "x".repeat(70_000)), 1);
    assert!(matches!(client.asked[1].1, Call::Command(Command::Skip)));
    assert_eq!(client.refused(), tree::Error::BadArguments as i32);
}

/// Each change is logged with them.
#[test]
fn a_connection_proves_to_be_only_so_many() {
    let mut client = Client::joined(Options::default());
    for user in 0..50 {
        client.proves(&format!("{user}{}", "x".repeat(50)));
    }
    assert_eq!(client.refused(), 0);
    assert!(!client.gateway.closing(CONN));
    client.create("/a", 5_000);
    assert_eq!(client.refused(), tree::Error::InvalidAcl as i32);
    client.proves(&"x".repeat(10_000));
    client.refused();
    assert!(client.gateway.closing(CONN));
}

#[test]
fn requests_may_be_as_long_as_is_set() {
    for (frame_bytes_max, taken) in [(1 << 20, false), (2 << 20, true)] {
        let mut client = Client::joined(Options { frame_bytes_max, ..Options::default() });
        client.create(&"x".repeat(1_500_000), 1);
        assert_eq!(client.asked.len() == 2, taken);
        assert_eq!(client.gateway.closing(CONN), !taken);
    }
}

/// Who does not wait for answers waits for room instead.
#[test]
fn a_connection_has_only_so_many_bytes_under_way() {
    let mut client = Client::joined(Options::default());
    let path = format!("/{}", "x".repeat(1_000_000));
    (0..100).for_each(|_| client.create(&path, 1));
    assert_eq!(client.asked.len(), 1 + 17);
    client.refused();
    client.create(&path, 1);
    assert_eq!(client.asked.len(), 1 + 17 + 1);
}

#[test]
fn hard_quotas_bind_only_where_that_is_set() {
    for quotas_bind in [false, true] {
        let mut client = Client::joined(Options { quotas_bind, ..Options::default() });
        client.create("/a", 1);
        let Call::Command(Command::One(by, Op::Create { .. })) = &client.asked[1].1 else {
            panic!("{:?}", client.asked)
        };
        assert_eq!(by.exceeds, !quotas_bind);
    }
}

#[test]
fn what_makes_no_sense_ends_a_connection_and_nothing_else() {
    let mut client = Client::joined(Options::default());
    client.create("/a", 1);
    client.answer(Ok(api::Reply::Done));
    assert!(client.gateway.closing(CONN));
    let told = api::Told::Tree(Told::Over);
    client.gateway.push(NOW, Push { conn: ConnId(1), position: 1, told });
}

#[test]
fn without_a_quorum_the_process_is_there_and_says_that_it_serves_nobody() {
    let words = vec!["*".to_owned()];
    for (word, served, alone) in [
        ("ruok", "imok", "imok"),
        ("isro", "rw", "null"),
        ("mntr", "zk_uptime\t5000", "not currently serving requests"),
        ("srvr", "Mode: follower", "not currently serving requests"),
        ("envi", "zookeeper.version=3.8.0", "zookeeper.version=3.8.0"),
    ] {
        for (serving, expected) in [(true, served), (false, alone)] {
            let mut client = Client::new(Options { words: words.clone(), ..Options::default() });
            client.says(word.as_bytes());
            let facts = Facts { serving, uptime_ms: 5_000, mode: "follower", ..Facts::default() };
            client.reply(Reply::Facts(Box::new(facts)));
            let told = String::from_utf8(client.told()).unwrap();
            assert!(told.contains(expected), "{word}: {told}");
        }
    }
}

#[test]
fn a_listener_for_both_kinds_of_address_knows_a_client_by_its_own() {
    let mut client = Client::joined(Options::default());
    client.create("/a", 1);
    let asked = format!("{:?}", client.asked);
    assert!(asked.contains("10.0.0.7") && !asked.contains("ffff"), "{asked}");
}
