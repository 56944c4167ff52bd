//! The outcomes that the client reports when a server fails at awkward moments.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::Duration;
use underpin_client::{Client, Command, Error, Ids, Options, Value};

/// What the server does with the next request of a connection.
#[derive(Clone, Copy)]
enum Act {
    /// Reads it and sends this.
    Reply(&'static str),
    /// Reads it and sends this after [`LATE`].
    Late(&'static str),
    /// Reads it and closes.
    Close,
    /// Reads it, sends this much of a reply, and closes.
    Part(&'static str),
    /// Reads it and never answers.
    Silence,
}
use Act::{Close, Late, Part, Reply, Silence};

const LATE: Duration = Duration::from_millis(1_200);

/// A server whose connections follow a script each; past the last script it closes at once. What it
/// was asked is kept as one line per request.
struct Server {
    address: String,
    asked: Arc<Mutex<Vec<String>>>,
}

impl Server {
    fn start(connections: &[&[Act]]) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let asked = Arc::new(Mutex::new(Vec::new()));
        let scripts: Vec<Vec<Act>> = connections.iter().map(|acts| acts.to_vec()).collect();
        let seen = asked.clone();
        spawn(move || {
            for script in scripts {
                let (stream, _) = listener.accept().unwrap();
                let seen = seen.clone();
                spawn(move || follow(stream, &script, &seen));
            }
        });
        Server { address, asked }
    }

    fn client(&self) -> Client {
        Client::new(options([self.address.clone()]))
    }

    fn asked(&self) -> Vec<String> {
        self.asked.lock().unwrap().clone()
    }
}

fn options<const N: usize>(endpoints: [String; N]) -> Options {
    Options { timeout: Duration::from_millis(400), ..Options::new(endpoints) }
}

fn follow(mut stream: TcpStream, script: &[Act], seen: &Mutex<Vec<String>>) {
    for act in script {
        let Some(request) = read_request(&mut stream) else { return };
        seen.lock().unwrap().push(request);
        match act {
            Reply(reply) => stream.write_all(reply.as_bytes()).unwrap(),
            Late(reply) => {
                sleep(LATE);
                drop(stream.write_all(reply.as_bytes()));
            }
            Part(reply) => return stream.write_all(reply.as_bytes()).unwrap(),
            Close => return,
            Silence => sleep(Duration::from_secs(2)),
        }
    }
}

fn read_request(stream: &mut TcpStream) -> Option<String> {
    let mut words = Vec::new();
    let count: usize = read_line(stream)?.strip_prefix('*')?.parse().ok()?;
    for _ in 0..count {
        let length: usize = read_line(stream)?.strip_prefix('$')?.parse().ok()?;
        let mut word = vec![0; length + 2];
        stream.read_exact(&mut word).ok()?;
        words.push(String::from_utf8_lossy(&word[..length]).into_owned());
    }
    Some(words.join(" "))
}

fn read_line(stream: &mut TcpStream) -> Option<String> {
    let mut line = Vec::new();
    while !line.ends_with(b"\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).ok()?;
        line.push(byte[0]);
    }
    line.truncate(line.len() - 2);
    String::from_utf8(line).ok()
}

fn incr() -> Command {
    Command::write(["INCR", "visits"])
}

fn is_unknown(result: Result<Value, Error>) -> bool {
    matches!(result, Err(Error::Unknown { .. }))
}

#[test]
fn an_answer_is_an_answer() {
    let server =
        Server::start(&[&[Reply(":1\r\n"), Reply("$-1\r\n"), Reply("*1\r\n$2\r\nhi\r\n")]]);
    let mut client = server.client();
    assert_eq!(client.call(&incr()), Ok(Value::Integer(1)));
    assert_eq!(client.call(&Command::read(["GET", "gone"])), Ok(Value::Null));
    let list = client.call(&Command::read(["KEYS", "*"])).unwrap();
    assert_eq!(list.items().unwrap()[0].text(), Some("hi"));
}

#[test]
fn a_write_that_left_and_was_not_answered_is_unknown_and_not_sent_again() {
    for act in [Close, Part(":"), Part(":1"), Part(":1\r"), Silence] {
        let server = Server::start(&[&[act], &[Reply(":1\r\n")]]);
        assert!(is_unknown(server.client().call(&incr())));
        assert_eq!(server.asked(), ["INCR visits"]);
    }
}

#[test]
fn a_read_is_sent_again_until_it_is_answered() {
    let server = Server::start(&[&[Close], &[Part("$2\r\nh")], &[Reply("$2\r\nhi\r\n")]]);
    let answer = server.client().call(&Command::read(["GET", "k"]));
    assert_eq!(answer.unwrap().text(), Some("hi"));
}

#[test]
fn a_read_without_an_answer_is_not_done_rather_than_unknown() {
    for act in [Silence, Reply("-UNKNOWN the leader was lost\r\n")] {
        let server = Server::start(&[&[act; 50]]);
        let answer = server.client().call(&Command::read(["GET", "k"]));
        let Err(Error::NotDone { tried, timeout: true }) = answer else { panic!("{answer:?}") };
        assert_eq!(tried.len(), 1, "and says where it was asked and why nothing came");
    }
}

#[test]
fn a_write_that_the_cluster_did_not_take_is_sent_again() {
    let server = Server::start(&[
        &[Reply("-TRYAGAIN the leader changed\r\n"), Reply("-CLUSTERDOWN no quorum\r\n")],
        &[Reply(":1\r\n")],
    ]);
    assert_eq!(server.client().call(&incr()), Ok(Value::Integer(1)));
    assert_eq!(server.asked().len(), 3);
}

#[test]
fn the_next_endpoint_takes_over_and_the_error_names_them_all() {
    // Nothing can listen on the port of a connection's near end while that is open.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = [0, 1].map(|_| TcpStream::connect(listener.local_addr().unwrap()).unwrap());
    let dead = taken.each_ref().map(|stream| stream.local_addr().unwrap().to_string());
    let server = Server::start(&[&[Reply(":1\r\n")]]);
    let mut client = Client::new(options([dead[0].clone(), server.address.clone()]));
    assert_eq!(client.call(&incr()), Ok(Value::Integer(1)));

    let mut client = Client::new(options(dead));
    let Err(Error::NotDone { tried, timeout }) = client.call(&incr()) else { panic!() };
    assert!(!timeout, "every endpoint refused, so there was nothing to wait for");
    assert_eq!(tried.len(), 2);
    assert!(tried.iter().all(|attempt| attempt.reason == "connection refused"), "{tried:?}");
}

#[test]
fn unknown_from_the_cluster_is_unknown() {
    let server = Server::start(&[&[Reply("-UNKNOWN the leader was lost\r\n")]]);
    assert!(is_unknown(server.client().call(&incr())));
}

#[test]
fn once_unknown_a_later_not_done_does_not_make_it_known() {
    let down = "-CLUSTERDOWN no quorum\r\n";
    let server = Server::start(&[&[Close], &[Reply(down)], &[Reply(down)], &[Reply(down)]]);
    let mut client = server.client();
    assert!(is_unknown(client.call(&Command::repeatable(["SET", "k", "v"]))));
    assert!(server.asked().len() > 1, "a repeatable write is repeated");
}

#[test]
fn a_session_repeats_an_unknown_write_under_its_number() {
    let server = Server::start(&[
        &[Reply(":7\r\n"), Reply(":1\r\n"), Close],
        &[Reply("-UNKNOWN\r\n"), Reply("-TRYAGAIN\r\n"), Reply(":2\r\n"), Reply("$1\r\n2\r\n")],
    ]);
    let mut client = server.client();
    client.open_session(Duration::from_secs(60)).unwrap();
    assert_eq!(client.call(&incr()), Ok(Value::Integer(1)));
    assert_eq!(client.call(&incr()), Ok(Value::Integer(2)));
    assert_eq!(client.call(&Command::read(["GET", "visits"])).unwrap().integer(), Some(2));
    assert_eq!(
        server.asked(),
        [
            "UNDERPIN.SESSION OPEN 60000",
            "UNDERPIN.ONCE 7 1 INCR visits",
            "UNDERPIN.ONCE 7 2 INCR visits",
            "UNDERPIN.ONCE 7 2 INCR visits",
            "UNDERPIN.ONCE 7 2 INCR visits",
            "UNDERPIN.ONCE 7 2 INCR visits",
            "GET visits",
        ]
    );
}

#[test]
fn a_session_that_ended_in_between_leaves_the_write_unknown() {
    let gone = "-NOSESSION the session is not open\r\n";
    let server = Server::start(&[&[Reply(":7\r\n"), Close], &[Reply(gone)]]);
    let mut client = server.client();
    client.open_session(Duration::from_secs(60)).unwrap();
    assert!(is_unknown(client.call(&incr())));
}

#[test]
fn a_refusal_is_final() {
    let server = Server::start(&[&[Reply("-WRONGTYPE not a number\r\n")]]);
    let Err(Error::Refused { code, message }) = server.client().call(&incr()) else { panic!() };
    assert_eq!((code.as_str(), message.as_str()), ("WRONGTYPE", "not a number"));
}

#[test]
fn a_wrong_password_is_told_apart() {
    let server = Server::start(&[&[Reply("-WRONGPASS invalid username-password pair\r\n")]]);
    let with_password = Options { password: Some("x".into()), ..options([server.address.clone()]) };
    assert!(matches!(Client::new(with_password).call(&incr()), Err(Error::Denied { .. })));

    let none =
        Reply("-ERR AUTH <password> called without any password configured for the user\r\n");
    let server = Server::start(&[&[none, Reply(":1\r\n")]]);
    let with_password = Options { password: Some("x".into()), ..options([server.address.clone()]) };
    assert_eq!(Client::new(with_password).call(&incr()), Ok(Value::Integer(1)), "it needs none");

    let server = Server::start(&[&[Reply("-NOAUTH Authentication required.\r\n")]]);
    assert!(matches!(server.client().call(&incr()), Err(Error::Denied { .. })));
}

#[test]
fn something_that_is_not_resp_is_named_as_such() {
    let server = Server::start(&[&[Reply("HTTP/1.1 400 Bad Request\r\n\r\n")]]);
    let Err(Error::Unknown { reason, .. }) = server.client().call(&incr()) else { panic!() };
    assert!(reason.starts_with("not a RESP server"), "{reason}");
}

#[test]
fn a_pipeline_that_breaks_is_known_up_to_the_break() {
    let server = Server::start(&[&[Reply(":1\r\n"), Close]]);
    let mut client = server.client();
    let results = client.pipeline(&[incr(), incr(), incr()]);
    assert_eq!(results[0], Ok(Value::Integer(1)));
    assert!(results[1..].iter().all(|result| is_unknown(result.clone())));
}

#[test]
fn a_pipeline_of_repeatable_writes_is_completed() {
    let ok = Reply("+OK\r\n");
    let server = Server::start(&[&[ok, Close], &[ok, ok]]);
    let set = |key: &'static str| Command::repeatable(["SET", key, "v"]);
    let results = server.client().pipeline(&[set("a"), set("b"), set("c")]);
    assert!(results.iter().all(|result| result.is_ok()), "{results:?}");
    assert_eq!(server.asked(), ["SET a v", "SET b v", "SET b v", "SET c v"]);
}

#[test]
fn ids_go_on_while_there_are_numbers_and_then_say_that_nothing_was_done() {
    let server = Server::start(&[&[
        Reply("*2\r\n:1\r\n:1000\r\n"),
        Reply("*2\r\n:5001\r\n:6000\r\n"),
        Close,
    ]]);
    let mut ids = Ids::new(options([server.address.clone()]), "numbers");
    let first = ids.batch(2_000).unwrap();
    assert!(first.into_iter().eq((1..=1_000).chain(5_001..=6_000)));
    let error = ids.next_id().unwrap_err();
    assert!(matches!(error, Error::NotDone { .. }), "{error}");
    let asked = server.asked();
    assert_eq!(asked[..2], ["ID.SUPPLY numbers 1000", "ID.SUPPLY numbers 1000"], "{asked:?}");
}

#[test]
fn where_the_clusters_order_counts_each_number_is_asked_for() {
    let server = Server::start(&[
        &[Reply("+STRICT\r\n")],
        &[Reply("*2\r\n:7\r\n:7\r\n"), Reply("*2\r\n:9\r\n:11\r\n")],
    ]);
    let mut ids = Ids::new(options([server.address.clone()]), "orders");
    assert_eq!((ids.next_id(), ids.batch(3)), (Ok(7), Ok(vec![9, 10, 11])));
    assert_eq!(server.asked()[1..], ["ID.RANGE orders 1", "ID.RANGE orders 3"]);
}

/// A password, the default connect timeout, and a timeout that no test reaches.
fn patient(server: &Server) -> Options {
    let options = Options::new([server.address.clone()]);
    assert!(options.connect_timeout < LATE);
    Options { password: Some("secret".into()), timeout: Duration::from_secs(60), ..options }
}

#[test]
fn a_login_may_take_longer_than_the_connect_timeout() {
    let server = Server::start(&[&[Late("+OK\r\n"), Reply(":1\r\n")]]);
    assert_eq!(Client::new(patient(&server)).call(&incr()), Ok(Value::Integer(1)));
    assert_eq!(server.asked(), ["AUTH secret", "INCR visits"]);
}

#[test]
fn the_async_client_waits_for_a_slow_login_too() {
    let server = Server::start(&[&[Late("+OK\r\n"), Reply(":1\r\n")]]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let call = async { underpin_client::connect(patient(&server)).call(&incr()).await };
    assert_eq!(runtime.block_on(call), Ok(Value::Integer(1)));
}

#[test]
fn an_endpoint_that_hangs_in_the_login_leaves_time_for_the_next() {
    // The system completes connections to it, but nothing reads them.
    let hanging = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = Server::start(&[&[Reply("+OK\r\n"), Reply(":1\r\n")]]);
    let endpoints = vec![hanging.local_addr().unwrap().to_string(), server.address.clone()];
    let options = Options { endpoints, timeout: Duration::from_secs(10), ..patient(&server) };
    assert_eq!(Client::new(options).call(&incr()), Ok(Value::Integer(1)));
}
