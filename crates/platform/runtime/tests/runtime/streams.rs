//! Connections that another thread hands to the node, as the TLS listeners do.

use crate::common::{Client, Trio, until};
use base::{Bytes, NodeId};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener};
use std::thread::JoinHandle;
use underpin_runtime::Limits;
use wire::visitor::Visitor;

const NODE: NodeId = NodeId(1);

/// A client whose socket is served by a thread of its own, which ends with the connection.
fn handed_over(trio: &Trio, user: Option<&'static str>) -> (Client, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let local = listener.local_addr().unwrap();
    let (client, node) = (Client::connect(local), trio.servers[&NODE].cluster());
    let (socket, from) = listener.accept().unwrap();
    socket.set_nonblocking(true).unwrap();
    let serve = async move {
        let visitor = Visitor { user: user.map(Bytes::from), ..Visitor::at(from) };
        let socket = tokio::net::TcpStream::from_std(socket).unwrap();
        // A client that does not close its side gets a timeout, which is no fault.
        drop(node.serve_stream(0, visitor, local, socket).await);
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    (client, std::thread::spawn(move || runtime.block_on(serve)))
}

#[test]
fn the_gateway_learns_the_name_and_the_address_and_a_half_closed_client_gets_its_answers() {
    let trio = Trio::start("streams-values");
    let (mut client, thread) = handed_over(&trio, Some("alice"));
    assert_eq!(client.line(), format!("alice at {}", client.stream.local_addr().unwrap()));
    client.ask_until("set k v", "[Done]");
    client.send("get k");
    client.stream.shutdown(Shutdown::Write).unwrap();
    assert_eq!([client.line(), client.line()], ["v", ""]);
    thread.join().unwrap();
    until("the connection's end", || trio.servers[&NODE].metrics().connections.get() == 0);
}

#[test]
fn they_count_towards_the_same_limit_as_sockets() {
    let trio =
        Trio::start_with("streams-limit", Limits { connections_max: 2, ..Limits::default() });
    let (mut first, mut second) = (trio.client(NODE), handed_over(&trio, None).0);
    assert_eq!([first.ask("echo a"), second.ask("echo b")], ["a", "b"]);
    assert_eq!(handed_over(&trio, None).0.line(), "");
    assert_eq!(trio.client(NODE).line(), "");
    let metrics = trio.servers[&NODE].metrics();
    assert_eq!(metrics.connections_refused.get(), 2);
    drop(second);
    until("a free place", || metrics.connections.get() == 1);
    assert_eq!(handed_over(&trio, None).0.ask("echo c"), "c");
}

#[test]
fn a_client_that_reads_nothing_is_held_back_and_then_closed() {
    const REPLY_BYTES: u64 = 1 << 20;
    let trio = Trio::start_with("streams-unread", Limits { unread_ms: 500, ..Limits::default() });
    let (mut client, _) = handed_over(&trio, None);
    client.stream.write_all(format!("flood {REPLY_BYTES}\n").repeat(200).as_bytes()).unwrap();
    let metrics = trio.servers[&NODE].metrics();
    until("the connection to be closed", || metrics.connections_stalled.get() == 1);
    // Only the buffers of the pipe and of the two sockets were filled.
    assert!(metrics.client_bytes_sent.get() < 50 * REPLY_BYTES);
}

#[test]
fn the_last_answer_arrives_whole_although_the_client_goes_on_sending() {
    const REPLY_BYTES: usize = 200_000;
    let trio = Trio::start("streams-linger");
    let (mut client, thread) = handed_over(&trio, None);
    client.send(&format!("flood {REPLY_BYTES}\nquit"));
    client.stream.write_all(&vec![b'\n'; 1 << 20]).unwrap();
    let mut answer = Vec::new();
    client.stream.read_to_end(&mut answer).unwrap();
    assert_eq!(answer.len(), REPLY_BYTES + 1);
    thread.join().unwrap();
}
