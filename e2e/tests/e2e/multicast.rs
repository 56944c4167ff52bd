//! Channels over the multicast tree, on seven processes.

use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers, Setup};
use underpin_e2e::metrics::Metrics;
use underpin_e2e::resp::Conn;

const SETTINGS: &str = "\n[pubsub]\nmulticast_channels = [\"tree.*\"]\n";
const PATIENCE: Duration = Duration::from_secs(60);
const MESSAGE_BYTES: usize = 8_000;

fn subscriber(cluster: &Servers, node: usize) -> Conn {
    let mut conn = Conn::open(cluster.address(node), PATIENCE).unwrap();
    conn.call(&["PSUBSCRIBE", "*"]).unwrap();
    conn
}

fn publish(conn: &mut Conn, channel: &str, number: usize) {
    conn.accepted(&["PUBLISH", channel, &format!("{number:MESSAGE_BYTES$}")]);
}

/// The channel and the number of the next message.
fn receive(subscriber: &mut Conn) -> (String, usize) {
    let message = subscriber.receive().expect("a message arrives");
    (message.items()[2].text(), message.items()[3].text().trim().parse().unwrap())
}

/// How many copies of each message the first node sends.
fn copies_sent(cluster: &Servers, subscribers: &mut [Conn], channel: &str) -> f64 {
    let sent = || Metrics::of(cluster.http(0)).unwrap().value("underpin_peer_sent_bytes_total");
    let (mut conn, before, count) =
        (Conn::open(cluster.address(0), PATIENCE).unwrap(), sent(), 200);
    for number in 0..count {
        publish(&mut conn, channel, number);
        subscribers.iter_mut().for_each(|it| assert_eq!(receive(it), (channel.into(), number)));
    }
    (sent() - before) / (count * MESSAGE_BYTES) as f64
}

#[test]
#[ignore = "deep tier"]
fn deep_survivors_miss_nothing_and_the_publisher_sends_fewer_bytes() {
    let mut cluster = Servers::start_with(7, &Setup { settings: SETTINGS, ..Setup::default() });
    cluster::registered(&cluster);
    let mut subscribers: Vec<Conn> = (0..7).map(|node| subscriber(&cluster, node)).collect();
    let direct = copies_sent(&cluster, &mut subscribers, "direct");
    let tree = copies_sent(&cluster, &mut subscribers, "tree.warm");
    println!(
        "copies of a message that its publisher sends: {direct:.2} directly, {tree:.2} by tree"
    );
    assert!(tree < direct, "{tree} copies over the tree, {direct} directly");

    let mut publishers = [0, 3].map(|node| Conn::open(cluster.address(node), PATIENCE).unwrap());
    let (channels, count) = (["tree.a", "tree.b"], 300);
    for number in 0..count {
        match number {
            100 => cluster.kill(6),
            120 => cluster.kill(5),
            _ => {}
        }
        publishers.iter_mut().zip(channels).for_each(|(conn, it)| publish(conn, it, number));
    }
    for subscriber in &mut subscribers[..5] {
        let messages: Vec<_> = (0..2 * count).map(|_| receive(subscriber)).collect();
        for channel in channels {
            let numbers = messages.iter().filter(|(of, _)| of == channel).map(|(_, it)| *it);
            assert!(numbers.eq(0..count), "{channel}: {messages:?}");
        }
    }

    // A node that starts again publishes in a new epoch, and delivers nothing from before.
    cluster.kill(3);
    cluster.start(3);
    cluster.start(5);
    cluster.start(6);
    cluster::ready(&cluster);
    subscribers[3] = subscriber(&cluster, 3);
    publish(&mut Conn::open(cluster.address(3), PATIENCE).unwrap(), "tree.b", count);
    subscribers[..5].iter_mut().for_each(|it| assert_eq!(receive(it), ("tree.b".into(), count)));
}
