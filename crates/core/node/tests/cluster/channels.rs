//! What is published at one node is heard at all.

use crate::world::*;
use api::channel::{self, Ask, Heard, Kind, Message};
use api::{Call, Reply, Told};
use base::NodeId;
use base::time::MILLISECOND;
use state::keyspace::events::Events;
use state::kv::{Answer, Batch, Bucket, Op, Outcome};
use underpin_node::{Input, Options};

impl Cluster {
    /// Asks at a cluster that may still be gathering its versions.
    fn channels(&mut self, node: u64, call: channel::Call) -> channel::Reply {
        for _ in 0..100 {
            match self.call(node, Call::Channel(Box::new(call.clone()))) {
                Ok(Reply::Channel(reply)) => return *reply,
                Err(base::Failure::NotDone(_)) => self.run_until(self.now + 50 * MILLISECOND),
                other => panic!("{call:?}: {other:?}"),
            }
        }
        panic!("{call:?}: not done for five seconds");
    }

    fn subscribe(&mut self, node: u64, kind: Kind, name: &str) {
        self.channels(node, channel::Call::Subscribe(kind, vec![text(name)]));
    }

    /// How many hear it.
    fn publish(&mut self, node: u64, channel: &str, said: &str) -> u64 {
        let message = Message { sharded: false, channel: text(channel), text: text(said) };
        match self.channels(node, channel::Call::Ask(Ask::Publish(message))) {
            channel::Reply::Heard(Heard::By(count)) => count,
            other => panic!("{other:?}"),
        }
    }

    /// What was heard by now, and at which nodes.
    fn hears(&mut self) -> Vec<(u64, String)> {
        self.run_until(self.now + 10 * MILLISECOND);
        let told = self.pushes.drain(..).map(|(node, push)| match push.told {
            Told::Channel(told) => {
                (node.0, String::from_utf8_lossy(&told.message.text).into_owned())
            }
            other => panic!("{other:?}"),
        });
        let mut told: Vec<_> = told.collect();
        told.sort();
        told
    }
}

fn heard(at: &[(u64, &str)]) -> Vec<(u64, String)> {
    at.iter().map(|(node, said)| (*node, (*said).to_owned())).collect()
}

#[test]
fn what_is_published_at_one_node_is_heard_and_counted_at_all() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.subscribe(1, Kind::Channel, "news");
    cluster.subscribe(3, Kind::Channel, "news");
    cluster.subscribe(3, Kind::Pattern, "n*");
    assert_eq!(cluster.publish(2, "news", "x"), 3);
    assert_eq!(cluster.hears(), heard(&[(1, "x"), (3, "x"), (3, "x")]));
    let ask = Ask::Counts(Kind::Channel, vec![text("news"), text("other")]);
    let counts = cluster.channels(2, channel::Call::Ask(ask));
    assert_eq!(counts, channel::Reply::Heard(Heard::Counts(vec![2, 0])));
    let names = cluster.channels(2, channel::Call::Ask(Ask::Names(Kind::Pattern, None)));
    assert_eq!(names, channel::Reply::Heard(Heard::Names([text("n*")].into())));
}

#[test]
fn a_node_that_does_not_answer_counts_nothing_and_holds_nobody_up_for_long() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.subscribe(1, Kind::Channel, "c");
    cluster.subscribe(2, Kind::Channel, "c");
    assert_eq!(cluster.publish(3, "c", "all"), 2);
    cluster.cut.insert(NodeId(2));
    let before = cluster.now;
    assert_eq!(cluster.publish(3, "c", "some"), 1);
    assert!(cluster.now - before < 500 * MILLISECOND);
    // Nor at all once it was not heard of for a while, or its link is down.
    cluster.send(cluster.now, NodeId(3), Input::PeerDown(NodeId(2)));
    let before = cluster.now;
    assert_eq!(cluster.publish(3, "c", "fewer"), 1);
    assert!(cluster.now - before < 20 * MILLISECOND);
    assert_eq!(cluster.hears(), heard(&[(1, "all"), (1, "fewer"), (1, "some"), (2, "all")]));
}

#[test]
fn a_transaction_says_what_it_publishes_once_and_only_if_it_takes_place() {
    let mut cluster = Cluster::new(3, &Options::default());
    (1..=3).for_each(|node| cluster.subscribe(node, Kind::Channel, "c"));
    cluster.publish(1, "c", "warm");
    cluster.run_until(cluster.now + 500 * MILLISECOND);
    cluster.hears();
    let command = |line: &str| (Bucket(0), Op::Command(line.split(' ').map(text).collect()));
    let batch = |version| Batch {
        conditions: vec![state::kv::Condition { bucket: Bucket(0), key: text("k"), version }],
        ops: vec![command("PUBLISH c first"), command("HSET k a 1"), command("PUBLISH c second")],
    };
    let answers = [Answer::Integer(3), Answer::Integer(1), Answer::Integer(3)];
    let done = cluster.call(2, Call::Kv(batch(0)));
    assert_eq!(done, Ok(Reply::Kv(Outcome::Answers(answers.into()))));
    let said = |node| [(node, "first"), (node, "second")];
    assert_eq!(cluster.hears(), heard(&[said(1), said(2), said(3)].concat()));
    // The key is there by now.
    assert_eq!(cluster.call(2, Call::Kv(batch(0))), Ok(Reply::Kv(Outcome::Aborted)));
    assert_eq!(cluster.hears(), []);
}

#[test]
fn a_script_that_publishes_counts_the_subscribers_of_all_nodes() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.subscribe(1, Kind::Channel, "news");
    cluster.subscribe(2, Kind::Pattern, "n*");
    cluster.subscribe(3, Kind::Sharded, "news");
    cluster.publish(1, "other", "warm");
    let count = |cluster: &mut Cluster, command: &str| {
        cluster.run_until(cluster.now + 500 * MILLISECOND);
        let script = format!("return redis.call('{command}', 'news', 'x')");
        cluster.kv(1, Op::Command(vec![text("EVAL"), text(&script), text("0")]))
    };
    assert_eq!(count(&mut cluster, "PUBLISH"), Answer::Integer(2));
    assert_eq!(count(&mut cluster, "SPUBLISH"), Answer::Integer(1));
    cluster.channels(2, channel::Call::Unsubscribe(Kind::Pattern, Vec::new()));
    assert_eq!(count(&mut cluster, "PUBLISH"), Answer::Integer(1));
    cluster.channels(1, channel::Call::Leave);
    assert_eq!(count(&mut cluster, "PUBLISH"), Answer::Integer(0));
}

#[test]
fn every_node_says_what_happens_to_keys_once_if_that_is_asked_for() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.subscribe(2, Kind::Pattern, "__key*");
    cluster.set(1, "before", "1");
    let events = Events::of(b"KEA").expect("letters");
    cluster.channels(3, channel::Call::Events(Some(events)));
    let mut does = |line: &str| -> Vec<String> {
        let command = Op::Command(line.split(' ').map(text).collect());
        let done = cluster.call(1, Call::Kv(Batch::one(Bucket(0), command)));
        assert!(done.is_ok(), "{line}: {done:?}");
        cluster.run_until(cluster.now + 10 * MILLISECOND);
        let said = cluster.pushes.drain(..).map(|(_, push)| match push.told {
            Told::Channel(told) => {
                let word = |word: &base::Bytes| String::from_utf8_lossy(word).into_owned();
                format!("{} {}", word(&told.message.channel), word(&told.message.text))
            }
            other => panic!("{other:?}"),
        });
        said.collect()
    };
    assert_eq!(does("HSET h a 1"), ["__keyspace@0__:h hset", "__keyevent@0__:hset h"]);
    assert_eq!(does("HGET h a"), [""; 0]);
    let gone = does("HDEL h a");
    assert_eq!(gone[0], "__keyspace@0__:h hdel");
    assert_eq!(gone[2..], ["__keyspace@0__:h del", "__keyevent@0__:del h"]);
    assert_eq!(does("XADD s MAXLEN 1 1 f v").len(), 2);
    assert_eq!(
        does("XADD s MAXLEN 1 2 f v")[2..],
        ["__keyspace@0__:s xtrim", "__keyevent@0__:xtrim s"]
    );
    // An operation that every replica applies by itself, whoever leads.
    let set = does("SET k v PX 100");
    assert_eq!(set[0], "__keyspace@0__:k set");
    assert_eq!(set[3], "__keyevent@0__:expire k");
    let plain = Op::Delete(vec![text("k"), text("absent")]);
    assert_eq!(cluster.kv(2, plain), Answer::Integer(1));
    cluster.run_until(cluster.now + 10 * MILLISECOND);
    assert_eq!(cluster.pushes.len(), 2);
    cluster.pushes.clear();
    // What nobody deletes ends by itself.
    let soon = state::kv::Expiry::InMs(50);
    let (key, value, when) = (text("e"), text("v"), state::kv::When::Always);
    cluster.kv(2, Op::Set { key, value, expiry: soon, when, old: false });
    cluster.run_until(cluster.now + 3_000 * MILLISECOND);
    let last = cluster.pushes.pop().expect("it ended").1;
    let Told::Channel(told) = last.told else { panic!("{last:?}") };
    assert_eq!(told.message.channel, text("__keyevent@0__:expired"));
    assert_eq!(cluster.pushes.len(), 5);
}
