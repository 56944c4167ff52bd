//! Clients whose sockets I/O threads serve. The limits on clients are tested in `hostile.rs`, with
//! these threads and without.

use crate::common::{Client, Trio, until};
use base::NodeId;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::time::Duration;
use underpin_runtime::{Exit, Limits};

const NODE: NodeId = NodeId(1);
/// More than the buffers of two sockets hold.
const LARGE: usize = 32 << 20;

fn start(name: &str) -> Trio {
    Trio::start_with(name, Limits { io_threads: 2, ..Limits::default() })
}

fn until_connections(trio: &Trio, count: u64) {
    until("connections to end", || trio.servers[&NODE].metrics().connections.get() == count);
}

/// Waits until the node has begun to send, and has sent nothing more for a while.
fn until_output_stalls(trio: &Trio) -> u64 {
    let sent = || trio.servers[&NODE].metrics().client_bytes_sent.get();
    until("the socket to be full", || {
        let before = sent();
        std::thread::sleep(Duration::from_millis(50));
        before > 1_000 && sent() == before
    });
    sent()
}

#[test]
fn pipelines_of_many_connections_are_answered_in_order() {
    let trio = start("io-pipelines");
    for key in 0..10 {
        trio.client(NODE).ask_until(&format!("set k{key} v{key}"), "[Done]");
    }
    let mut clients: Vec<Client> = (0..100).map(|_| trio.client(NODE)).collect();
    for round in 0..3 {
        let keys = |client: usize| (0..20).map(move |at| (client + round + at * 3) % 10);
        for (number, client) in clients.iter_mut().enumerate() {
            let lines: Vec<String> = keys(number).map(|key| format!("get k{key}")).collect();
            client.send(&lines.join("\n"));
        }
        for (number, client) in clients.iter_mut().enumerate() {
            keys(number).for_each(|key| assert_eq!(client.line(), format!("v{key}")));
        }
    }
    drop(clients);
    until_connections(&trio, 0);
}

#[test]
fn a_long_stream_of_requests_of_all_sizes_comes_back_unchanged() {
    let trio = start("io-stream");
    let text = |number: usize| format!("{number},").repeat(1 + number.pow(3) % 40_009);
    let mut client = trio.client(NODE);
    let mut writer = client.stream.try_clone().unwrap();
    let writer = std::thread::spawn(move || {
        for number in 0..200 {
            writer.write_all(format!("echo {}\n", text(number)).as_bytes()).unwrap();
        }
    });
    for number in 0..200 {
        assert!(client.line() == text(number), "reply {number} differs");
    }
    writer.join().unwrap();
    assert_eq!(client.ask(&format!("size {}", "y".repeat(2 << 20))), (2 << 20).to_string());
}

#[test]
fn a_slow_reader_is_waited_for_while_others_are_served() {
    let trio = start("io-slow");
    let mut slow = trio.client(NODE);
    slow.send(&format!("flood {LARGE}\necho last"));
    assert!(until_output_stalls(&trio) < LARGE as u64, "the reply has left the gateway");
    // One of two connections shares the slow one's thread.
    for mut other in [trio.client(NODE), trio.client(NODE)] {
        assert_eq!(other.ask("echo a"), "a");
    }
    assert_eq!((slow.line().len(), slow.line()), (LARGE, "last".into()));
}

#[test]
fn a_connection_that_ends_in_order_gets_all_of_its_output() {
    let trio = start("io-last");
    for bytes in [1, 100_000, 3 << 20, LARGE] {
        for quits in [false, true] {
            let mut client = trio.client(NODE);
            if quits {
                client.stream.write_all(format!("flood {bytes}\n").as_bytes()).unwrap();
                client.send("quit");
            } else {
                client.send(&format!("flood {bytes}"));
                client.stream.shutdown(Shutdown::Write).unwrap();
            }
            std::thread::sleep(Duration::from_millis(20)); // The socket fills up.
            let mut all = Vec::new();
            client.stream.read_to_end(&mut all).unwrap();
            assert_eq!(all.len(), bytes + 1);
        }
    }
    until_connections(&trio, 0);
}

#[test]
fn a_killed_client_is_closed_although_it_reads_nothing() {
    let trio = start("io-kill");
    let mut victim = trio.client(NODE);
    victim.send(&format!("flood {LARGE}"));
    until_output_stalls(&trio);
    assert_eq!(trio.client(NODE).ask("kill others"), "killed");
    until_connections(&trio, 0);
    assert!(victim.line().len() < LARGE);
    assert_eq!(victim.line(), "");
}

#[test]
fn clients_that_leave_in_the_middle_leave_nothing_behind() {
    let trio = start("io-leave");
    let mut stays = trio.client(NODE);
    stays.ask_until("set k v", "[Done]");
    let unfinished = format!("size {}", "y".repeat(200_000));
    for _ in 0..10 {
        for sent in ["", "get k\nget k\n", "flood 8000000\n", &unfinished] {
            let mut leaves = trio.client(NODE);
            leaves.stream.write_all(sent.as_bytes()).unwrap();
            if sent.starts_with("flood") {
                leaves.stream.read_exact(&mut [0; 10]).unwrap();
            }
        }
        assert_eq!(stays.ask("get k"), "v");
    }
    let metrics = trio.servers[&NODE].metrics();
    until("all to be accepted", || metrics.connections_accepted.get() == 41);
    until_connections(&trio, 1);
    assert_eq!(metrics.client_bytes_held.get(), 0);
}

#[test]
fn a_node_that_ends_closes_the_sockets_of_its_threads() {
    let trio = start("io-stop");
    let [mut stopped, mut killed] = [NODE, NodeId(2)].map(|node| trio.client(node));
    assert_eq!([stopped.ask("echo a"), killed.ask("echo b")], ["a", "b"]);
    assert_eq!(trio.servers[&NODE].metrics().io_threads.get(), 2);
    #[cfg(target_os = "linux")]
    until("the threads' names", || {
        let threads = std::fs::read_dir("/proc/self/task").unwrap().flatten();
        let mut names = threads.flat_map(|it| std::fs::read_to_string(it.path().join("comm")));
        names.any(|name| name.trim_end() == format!("io-{NODE}-2"))
    });
    assert_eq!(trio.servers[&NODE].stop(), Exit::Stopped);
    trio.servers[&NodeId(2)].kill();
    assert_eq!([stopped.line(), killed.line()], ["", ""]);
}
