//! Parsing on an I/O thread changes no reply, wherever the reads begin and end.

use api::Gateway;
use api::parsed::Parsed;
use base::{ConnId, Mono, Time, Wall};
use underpin_gateway::resp::{Options, Resp};

const CONN: ConnId = ConnId(1);
const NOW: Time = Time { mono: Mono(1), wall: Wall(1) };

fn request(words: &[&str]) -> String {
    let args = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len()));
    format!("*{}\r\n{}", words.len(), String::from_iter(args))
}

/// The replies to reads that were all parsed before the first is received, and the number of
/// requests that were found in them.
fn replies(options: Options, reads: &[&str]) -> (String, usize) {
    let mut gateway = Resp::new(Options { has_io_threads: true, ..options });
    gateway.open(NOW, CONN, "127.0.0.1:1".into());
    let (mut parse, mut parsed) = (gateway.parse_ahead().unwrap(), Parsed::default());
    let counts = Vec::from_iter(reads.iter().map(|read| {
        let before = parsed.count();
        parse(read.as_bytes(), &mut parsed);
        parsed.count() - before
    }));
    for (read, count) in reads.iter().zip(&counts) {
        let (bytes, ahead) = (read.as_bytes(), parsed.next_read(*count));
        let (input, node) = ((bytes, Some(ahead)), &mut api::leader::Absent);
        assert_eq!(gateway.receive_with(NOW, CONN, input, node, &mut Vec::new()), bytes.len());
    }
    assert_eq!(parsed.count(), 0);
    (String::from_utf8(gateway.output(CONN).unwrap().to_vec()).unwrap(), counts.iter().sum())
}

#[test]
fn a_value_that_looks_like_requests_stays_a_value() {
    let value = request(&["QUIT"]).repeat(2);
    let parts = [request(&["ECHO", &value]), request(&["PING"]), "ECHO a\r\n".into()];
    let input = parts.concat() + &request(&["ECHO", "b"]);
    let expected = format!("$28\r\n{value}\r\n+PONG\r\n$1\r\na\r\n$1\r\nb\r\n");
    assert_eq!(replies(Options::default(), &[&input]), (expected.clone(), 2));
    for second in 0..input.len() {
        for first in 0..second {
            let reads = [&input[..first], &input[first..second], &input[second..]];
            assert_eq!(replies(Options::default(), &reads).0, expected, "{reads:?}");
        }
    }
}

#[test]
fn the_limits_before_a_login_hold() {
    let options = Options { password: Some("secret".into()), ..Options::default() };
    let refusal = "-ERR Protocol error: unauthenticated multibulk length\r\n";
    assert_eq!(replies(options, &[&request(&["MGET"; 11])]), (refusal.into(), 1));
}
