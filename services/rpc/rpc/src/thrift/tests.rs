//! The codec against bytes that thriftpy2 wrote, against hostile input, and against random input.

use super::parser::Parser;
use super::transcode::to_protobuf;
use super::value::{Dialect, Header, Message, MessageKind, Protocol, Type, Value};
use super::writer::write;
use crate::proto::METHODS;
use base::Random;
use bytes::BytesMut;

/// The call of [`sample`], as thriftpy2 0.7.1 writes it.
const SAMPLES: [(Protocol, &str); 2] = [
    (
        Protocol::Binary,
        "80010001000000034765740000012c0c000102000101020002000a00288000000000000000000f00020b\
         000000020000000161000000000f000302000000020100080004fffffed400",
    ),
    (
        Protocol::Compact,
        "8221ac02034765741c11120650ffffffffffffffffff010019280161001921010215d70400",
    ),
];

/// A map of lists, a set of doubles, a byte, an empty map, and the number 9 in field 5.
const UNUSED_TYPES: [&str; 2] = [
    "80010001000000034765740000012c0d00010b0f00000001000000016b0600000002000100020e0002040000\
     00013ff8000000000000030003070d00040808000000000800050000000900",
    "8221ac02034765741b0189016b2402041a17000000000000f83f13071b00151200",
];

fn sample() -> Message {
    let inner = vec![(1, Value::Bool(true)), (2, Value::Bool(false)), (40, Value::I64(i64::MIN))];
    let fields = vec![
        (1, Value::Struct(inner)),
        (2, Value::List(Type::Binary, vec![Value::text("a"), Value::text("")])),
        (3, Value::List(Type::Bool, vec![Value::Bool(true), Value::Bool(false)])),
        (4, Value::I32(-300)),
    ];
    Message {
        header: Header { name: "Get".into(), kind: MessageKind::Call, sequence: 300 },
        fields,
    }
}

fn hex(text: &str) -> Vec<u8> {
    hex_simd::decode_to_vec(text).unwrap()
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&(message.len() as u32).to_be_bytes(), message].concat()
}

/// The messages in a stream that arrives in pieces of a given size, and the error that ended it.
fn parse(stream: &[u8], piece_bytes: usize) -> (Vec<Message>, Option<String>) {
    let (mut parser, mut input, mut messages) = (Parser::default(), BytesMut::new(), Vec::new());
    for piece in stream.chunks(piece_bytes) {
        input.extend_from_slice(piece);
        loop {
            match parser.parse(&mut input) {
                Ok(Some(message)) => messages.push(message),
                Ok(None) => break,
                Err(why) => return (messages, Some(why)),
            }
        }
    }
    (messages, None)
}

#[test]
fn all_four_dialects_match_another_implementation() {
    for (protocol, text) in SAMPLES {
        for (is_framed, bytes) in [(false, hex(text)), (true, framed(&hex(text)))] {
            assert_eq!(write(Dialect { protocol, framed: is_framed }, &sample()), bytes);
            for piece_bytes in [1, 7, 1000] {
                assert_eq!(parse(&bytes.repeat(2), piece_bytes), (vec![sample(), sample()], None));
            }
        }
    }
}

#[test]
fn a_binary_message_may_leave_out_the_version() {
    let bytes = [b"\0\0\0\x03Get\x01\0\0\x01\x2c", &hex(SAMPLES[0].1)[15..]].concat();
    assert_eq!(parse(&bytes, 1), (vec![sample()], None));
    assert_eq!(parse(&framed(&bytes), 1), (vec![sample()], None));
}

#[test]
fn types_that_the_api_does_not_use_are_skipped() {
    for text in UNUSED_TYPES {
        let (messages, error) = parse(&hex(text), 1);
        assert_eq!(error, None);
        assert_eq!(messages[0].fields.last(), Some(&(5, Value::I32(9))));
    }
}

#[test]
fn hostile_sizes_and_nesting_are_refused_without_waiting_for_more() {
    let call = |body: &[u8]| [b"\x82\x21\x01\x03Get", body].concat();
    for (bytes, expected) in [
        (call(&[0x1c; 40]), "nested more than 32 deep"),
        (call(b"\x18\xff\xff\xff\x7f"), "a size is 268435455"),
        (call(b"\x19\xf1\x80\x80\x40"), "more than 100000 values"),
        (call(&[0x11; 100_001]), "more than 100000 values"),
        (call(&[0x16, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]), "varint"),
        (call(b"\x1f"), "15 is not a type"),
        ([b"\x7f\xff\xff\xff", &call(b"")[..]].concat(), "more than 9437184 bytes"),
        (framed(&call(b"\0\0")), "shorter than its frame"),
        (framed(&call(b"\x18\x05ab")), "longer than its frame"),
        (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "a size is"),
    ] {
        let why = parse(&bytes, 64).1.unwrap_or_default();
        assert!(why.contains(expected), "expected {expected:?}, got {why:?}");
    }
}

#[test]
fn mutated_messages_are_read_consistently() {
    fuzz(20_000);
}

#[test]
#[ignore = "deep tier: cargo xtask deep"]
fn deep_mutated_messages_are_read_consistently() {
    fuzz(2_000_000);
}

/// Nothing panics, the size of the pieces does not matter, and what was read can be written again.
fn fuzz(runs: u64) {
    let plain = SAMPLES.map(|(_, text)| text).into_iter().chain(UNUSED_TYPES).map(hex);
    let corpus: Vec<Vec<u8>> = plain.flat_map(|bytes| [framed(&bytes), bytes]).collect();
    let mut accepted = 0;
    for seed in 0..runs {
        let mut random = Random::new(seed);
        let mut below = |bound: usize| (random.u64() % bound as u64) as usize;
        let mut bytes = corpus[below(corpus.len())].clone();
        for _ in 0..=below(4) {
            let (at, byte) = (below(bytes.len()), [below(256), below(17)][below(2)] as u8);
            match below(4) {
                0 => bytes.insert(at, byte),
                1 => drop(bytes.remove(at)),
                _ => bytes[at] = byte,
            }
        }
        let whole = parse(&bytes, bytes.len());
        assert_eq!(parse(&bytes, 1 + below(5)), whole, "seed {seed}");
        for message in whole.0 {
            accepted += 1;
            let request = METHODS[below(METHODS.len())].descriptor.input();
            let _either_way = to_protobuf(request, message.fields.clone());
            if format!("{message:?}").contains("Skipped") || message.header.name.len() > 256 {
                continue;
            }
            let protocol = [Protocol::Binary, Protocol::Compact][below(2)];
            let again = write(Dialect { protocol, framed: below(2) == 0 }, &message);
            assert_eq!(parse(&again, again.len()), (vec![message], None), "seed {seed}");
        }
    }
    assert!(accepted > runs / 10, "only {accepted} of {runs} inputs got past the parser");
}
