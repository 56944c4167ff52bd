//! Producers that send some messages at once and wait until all are acknowledged. Their requests
//! are encoded beforehand, so they cost the load generator little more than a write and a read.

use crate::closed_loop::Client;
use crate::wire::nats::{Nats, SUBJECT};
use crate::wire::{Answer, Wire};
use bytes::{Buf, BufMut};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use underpin_e2e::wait;

const TOPIC: &str = "bench";
const PRODUCE: (i16, i16) = (0, 3);
const METADATA: (i16, i16) = (3, 1);

fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    Ok(stream)
}

/// Publishes `count` messages to JetStream without waiting in between.
pub fn nats(address: SocketAddr, count: usize, value: &[u8]) -> io::Result<Client<'static>> {
    let (mut stream, mut wire, mut out) = (connect(address)?, Nats::default(), Vec::new());
    wire.open(&mut out)?;
    let (mut request, subject) = (Vec::new(), format!("{SUBJECT}.messages"));
    (0..count as u32).for_each(|ticket| wire.publish(ticket, &subject, value, &mut request));
    let (mut input, mut buffer) = (Vec::new(), vec![0; 64 << 10]);
    Ok(Box::new(move || {
        stream.write_all(&std::mem::take(&mut out))?;
        stream.write_all(&request)?;
        let mut answers = Vec::new();
        while answers.len() < count {
            match stream.read(&mut buffer)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => input.extend_from_slice(&buffer[..read]),
            }
            input.drain(..wire.receive(&input, &mut out, &mut answers)?);
        }
        match answers.iter().all(|(_, answer)| *answer == Answer::Fine) {
            true => Ok(()),
            false => Err(io::Error::other("JetStream refused a message")),
        }
    }))
}

/// Produces `count` messages as one batch to the first partition, with `acks=all`.
pub fn kafka(address: SocketAddr, count: usize, value: &[u8]) -> io::Result<Client<'static>> {
    kafka_pipelined(address, count, value, 1)
}

/// The same with so many batches in flight. Each call waits for the oldest of them.
pub fn kafka_pipelined(
    address: SocketAddr,
    count: usize,
    value: &[u8],
    in_flight: usize,
) -> io::Result<Client<'static>> {
    let (batch, mut body) = (record_batch(count, value), Vec::new());
    // No transactional id, all replicas, a timeout, and one topic with the partition 0.
    [-1, -1].into_iter().for_each(|word| body.put_i16(word));
    [30_000, 1].into_iter().for_each(|word| body.put_i32(word));
    put_string(&mut body, TOPIC);
    [1, 0, batch.len() as i32].into_iter().for_each(|word| body.put_i32(word));
    body.put_slice(&batch);
    let (mut stream, request) = (connect(address)?, frame(PRODUCE, &body));
    (1..in_flight).try_for_each(|_| stream.write_all(&request))?;
    Ok(Box::new(move || {
        let response = exchange(&mut stream, &request)?;
        match (&response[4 + 2 + TOPIC.len() + 8..]).get_i16() {
            0 => Ok(()),
            code => Err(io::Error::other(format!("a batch was refused with error {code}"))),
        }
    }))
}

/// The broker that a client would send to. The first request creates the topic.
pub fn kafka_leader(bootstrap: SocketAddr) -> SocketAddr {
    let mut body = 1_i32.to_be_bytes().to_vec();
    put_string(&mut body, TOPIC);
    let request = frame(METADATA, &body);
    wait::until("the topic's leader", wait::READY, || {
        let response = exchange(&mut connect(bootstrap).ok()?, &request).ok()?;
        let r = &mut &response[..];
        let broker = |r: &mut &[u8]| {
            let (id, _host, port, _rack) =
                (r.get_i32(), skip_string(r), r.get_i32(), skip_string(r));
            (id, port as u16)
        };
        let brokers: Vec<(i32, u16)> = (0..r.get_i32()).map(|_| broker(r)).collect();
        // The controller, the number of topics and the topic's error; later its flag "internal".
        r.advance(10);
        skip_string(r);
        r.advance(1);
        let (_error, _index, leader) =
            (r.get_i32() > 0).then(|| (r.get_i16(), r.get_i32(), r.get_i32()))?;
        let (_, port) = brokers.into_iter().find(|(id, _)| *id == leader)?;
        Some(SocketAddr::new(bootstrap.ip(), port))
    })
}

fn record_batch(count: usize, value: &[u8]) -> Vec<u8> {
    let mut checked = Vec::new();
    // No compression, the last offset, the first and largest timestamp, and no producer.
    checked.put_i16(0);
    checked.put_i32(count as i32 - 1);
    [1_800_000_000_000, 1_800_000_000_000, -1].into_iter().for_each(|it| checked.put_i64(it));
    checked.put_i16(-1);
    [-1, count as i32].into_iter().for_each(|word| checked.put_i32(word));
    for offset in 0..count as i64 {
        let mut record = vec![0];
        [0, offset, -1, value.len() as i64].into_iter().for_each(|it| put_varint(&mut record, it));
        record.put_slice(value);
        put_varint(&mut record, 0);
        put_varint(&mut checked, record.len() as i64);
        checked.put_slice(&record);
    }
    let mut batch = 0_i64.to_be_bytes().to_vec();
    [checked.len() as i32 + 9, -1].into_iter().for_each(|word| batch.put_i32(word));
    batch.put_u8(2);
    batch.put_u32(crc32c::crc32c(&checked));
    [batch, checked].concat()
}

fn frame((key, version): (i16, i16), body: &[u8]) -> Vec<u8> {
    let mut head = Vec::new();
    [key, version, 0, 0].into_iter().for_each(|word| head.put_i16(word));
    put_string(&mut head, "bench");
    [&((head.len() + body.len()) as u32).to_be_bytes()[..], &head, body].concat()
}

/// Returns the response without its length and correlation id.
fn exchange(stream: &mut TcpStream, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut head = [0; 8];
    stream.write_all(request)?;
    stream.read_exact(&mut head)?;
    let mut response = vec![0; (&head[..]).get_u32() as usize - 4];
    stream.read_exact(&mut response)?;
    Ok(response)
}

fn put_string(out: &mut Vec<u8>, text: &str) {
    out.put_i16(text.len() as i16);
    out.put_slice(text.as_bytes());
}

fn skip_string(r: &mut &[u8]) -> usize {
    let length = r.get_i16().max(0) as usize;
    r.advance(length);
    length
}

fn put_varint(out: &mut Vec<u8>, number: i64) {
    let mut zigzag = ((number << 1) ^ (number >> 63)) as u64;
    while zigzag >= 0x80 {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
}
