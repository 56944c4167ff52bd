use super::*;
use crate::keyspace::{Expiry, When};
use std::collections::BTreeMap;

const BUCKET: Bucket = Bucket(crate::keyspace::bucket::LEADERLESS);

/// One node's replicas.
struct Node {
    actor: u64,
    now: u64,
    rows: BTreeMap<RowKey, Bytes>,
}

struct Table<'a>(&'a BTreeMap<RowKey, Bytes>);

impl Rows for Table<'_> {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        self.0.get(key).cloned()
    }
}

impl Node {
    fn new(actor: u64) -> Node {
        Node { actor, now: 1_700_000_000_000_000_000 + actor, rows: BTreeMap::new() }
    }

    fn step(&mut self, step: &Step) -> Vec<Answer> {
        self.now += 1_000_000;
        let read = Step::decode(&mut Reader::new({
            let mut out = Writer::new();
            step.encode(&mut out);
            out.finish()
        }));
        assert_eq!(read.as_ref(), Ok(step));
        let mut changes = Changes::new();
        let reply = apply(Stamp(self.now), step, &Table(&self.rows), &mut changes);
        for change in changes {
            match change {
                Change::Put(place, row) => drop(self.rows.insert(place, row)),
                Change::Delete(place) => drop(self.rows.remove(&place)),
                Change::Reset(_) => panic!("no space is emptied"),
            }
        }
        match reply {
            Outcome::Answers(answers) => answers,
            other => panic!("{other:?}"),
        }
    }

    fn op(&mut self, op: Op) -> Answer {
        if op.writes() {
            let (node, seen, batch) = (self.actor, Bytes::new(), Batch::one(BUCKET, op));
            return self.step(&Step::Do { node, seen, batch }).swap_remove(0);
        }
        let key = parts::key_of(&op).unwrap().clone();
        read(&op, &self.held(&key), self.now / 1_000_000)
    }

    fn says(&mut self, words: &str) -> Answer {
        self.op(Op::Command(words.split(' ').map(|word| Bytes::from(word.to_owned())).collect()))
    }

    fn held(&self, key: &[u8]) -> Versions {
        let place = row::place(BUCKET, key);
        let row = self.rows.get(&place).map(|row| Row::of_table(&place, row.clone()).value);
        let held = row.map(|value| StoredReplica::read(value).unwrap().versions);
        held.map(|held| Versions::decode(held).unwrap()).unwrap_or_default()
    }

    fn hears(&mut self, other: &Node, key: &'static str) {
        let (node, bucket) = (self.actor, BUCKET);
        let versions = other.held(key.as_bytes()).encode();
        self.step(&Step::Merge { node, bucket, key: key.into(), versions });
    }
}

fn set(key: &'static str, value: &'static str) -> Op {
    let (expiry, when, old) = (Expiry::Never, When::Always, false);
    Op::Set { key: key.into(), value: value.into(), expiry, when, old }
}

fn meet(a: &mut Node, b: &mut Node, key: &'static str) {
    b.hears(a, key);
    a.hears(b, key);
    assert_eq!(a.held(key.as_bytes()), b.held(key.as_bytes()));
}

#[test]
fn increments_on_both_sides_all_count() {
    let (mut a, mut b) = (Node::new(1), Node::new(2));
    a.op(set("n", "10"));
    meet(&mut a, &mut b, "n");
    for _ in 0..3 {
        a.op(Op::Add("n".into(), 1));
        b.op(Op::Add("n".into(), 5));
    }
    meet(&mut a, &mut b, "n");
    assert_eq!(a.op(Op::Get("n".into())), Answer::Bytes("28".into()));
    assert_eq!(b.op(Op::Add("n".into(), -28)), Answer::Integer(0));
}

#[test]
fn whoever_adds_a_member_wins_against_who_removes_it_at_the_same_time() {
    let (mut a, mut b) = (Node::new(1), Node::new(2));
    assert_eq!(a.says("SADD cart milk eggs"), Answer::Integer(2));
    meet(&mut a, &mut b, "cart");
    assert_eq!(a.says("SREM cart milk eggs"), Answer::Integer(2));
    assert_eq!(b.says("SADD cart milk bread"), Answer::Integer(1));
    meet(&mut a, &mut b, "cart");
    let left = ["bread", "milk"].map(|member| Answer::Bytes(member.into()));
    assert_eq!(a.says("SMEMBERS cart"), Answer::Set(left.to_vec()));
}

#[test]
fn fields_of_a_hash_are_written_side_by_side() {
    let (mut a, mut b) = (Node::new(1), Node::new(2));
    a.says("HSET user name ann age 30");
    meet(&mut a, &mut b, "user");
    a.says("HSET user age 31");
    b.says("HSET user town Ulm");
    b.says("HDEL user name");
    meet(&mut a, &mut b, "user");
    let all = ["age", "31", "town", "Ulm"].map(|word| Answer::Bytes(word.into()));
    assert_eq!(a.says("HGETALL user"), Answer::Map(all.to_vec()));
    assert!(matches!(a.says("SADD user x"), Answer::Error(_)), "it is of another type");
}

#[test]
fn values_that_have_not_seen_each_other_are_shown_and_joined_with_their_context() {
    let (mut a, mut b) = (Node::new(1), Node::new(2));
    a.op(set("k", "left"));
    b.op(set("k", "right"));
    meet(&mut a, &mut b, "k");
    assert_eq!(a.op(Op::Get("k".into())), Answer::Bytes("right".into()), "the newest");
    let Answer::List(shown) = a.says("UNDERPIN.VERSIONS k") else { panic!() };
    let both = ["left", "right"].map(|word| Answer::Bytes(word.into()));
    assert_eq!(shown[1], Answer::List(both.to_vec()));
    let Answer::Bytes(context) = &shown[0] else { panic!() };
    let put = |context: &Bytes| {
        Op::Command(vec!["underpin.put".into(), "k".into(), "both".into(), context.clone()])
    };
    assert!(matches!(b.op(put(context)), Answer::Bytes(_)));
    meet(&mut a, &mut b, "k");
    let Answer::List(shown) = a.says("UNDERPIN.VERSIONS k") else { panic!() };
    assert_eq!(shown[1], Answer::List(vec![Answer::Bytes("both".into())]));
    assert!(matches!(b.op(put(&context.slice(1..))), Answer::Error(_)), "a damaged context");
}

#[test]
fn sums_follow_what_copies_hold_and_not_how_they_came_to_it() {
    let (mut a, mut b) = (Node::new(1), Node::new(2));
    for key in ["a", "b", "c"] {
        a.op(set(key, "1"));
        a.op(set(key, "2"));
    }
    ["c", "a", "b"].into_iter().for_each(|key| b.hears(&a, key));
    let sums = |node: &Node| {
        let of = |part| row::place(merkle::BUCKET, &merkle::part_name(BUCKET, part));
        let read = |place: RowKey| {
            let row = node.rows.get(&place).map(|row| Row::of_table(&place, row.clone()).value);
            merkle::Sum::read(row)
        };
        (0..merkle::PARTS).map(|part| read(of(part))).collect::<Vec<_>>()
    };
    assert_eq!(sums(&a), sums(&b));
    assert_eq!(sums(&a).iter().map(|sum| sum.count).sum::<u64>(), 3);
    let held = a.held(b"b").encode();
    let forget = |sum| Step::Forget { bucket: BUCKET, key: "b".into(), sum };
    a.step(&forget(7));
    assert_eq!(sums(&a), sums(&b), "another copy is not forgotten");
    a.step(&forget(merkle::of(b"b", &held)));
    assert_eq!(sums(&a).iter().map(|sum| sum.count).sum::<u64>(), 2);
}

/// What stood in for another node was moved to its owner and forgotten; then it stands in once more.
#[test]
fn a_copy_that_starts_over_does_not_take_what_it_wrote_before_for_seen() {
    let (mut home, mut other) = (Node::new(1), Node::new(2));
    other.says("SADD s first");
    home.hears(&other, "s");
    let sum = merkle::of(b"s", &other.held(b"s").encode());
    other.step(&Step::Forget { bucket: BUCKET, key: "s".into(), sum });
    assert_eq!(other.held(b"s"), Versions::default());
    other.says("SADD s second");
    home.hears(&other, "s");
    assert_eq!(home.says("SCARD s"), Answer::Integer(2));
}

#[test]
fn a_value_ends_when_it_was_to() {
    let mut a = Node::new(1);
    let (key, value, when) = (Bytes::from("s"), Bytes::from("v"), When::Always);
    let expiry = Expiry::InMs(5);
    a.op(Op::Set { key: key.clone(), value, expiry, when, old: false });
    assert_eq!(a.op(Op::Get(key.clone())), Answer::Bytes("v".into()));
    a.now += 5_000_000;
    assert_eq!(a.op(Op::Get(key.clone())), Answer::Nil);
    assert_eq!(a.op(Op::Add(key, 1)), Answer::Integer(1));
}

#[test]
fn what_needs_agreement_is_refused_and_lists_of_keys_come_apart() {
    let set_absent = Op::SetMany { pairs: vec![("a".into(), "1".into())], absent: true };
    assert!(Parts::of(set_absent).is_err());
    assert!(Parts::of(Op::Command(vec!["lpush".into(), "l".into(), "1".into()])).is_err());
    let parts = Parts::of(Op::GetMany(vec!["a".into(), "b".into()])).unwrap();
    assert_eq!((parts.ops.len(), parts.join, parts.writes), (2, Join::List, false));
}

#[test]
fn what_two_sides_wrote_meets_though_it_is_too_large_for_one_write() {
    let (mut a, mut b) = (Node::new(1), Node::new(2));
    let large = |letter: &str| {
        let (key, value) = ("k".into(), letter.repeat(BYTES_MAX * 2 / 3).into());
        Op::Set { key, value, expiry: Expiry::Never, when: When::Always, old: false }
    };
    assert_eq!(a.op(large("a")), Answer::Done);
    assert_eq!(b.op(large("b")), Answer::Done);
    meet(&mut a, &mut b, "k");
    assert!(a.held(b"k").encode().len() > BYTES_MAX);
    assert_eq!(a.op(Op::Delete(vec!["k".into()])), Answer::Integer(1));
}

#[test]
fn a_number_ends_with_all_that_was_added_to_it() {
    let (mut a, mut b) = (Node::new(1), Node::new(2));
    let add = |node: &mut Node| node.op(Op::Add("k".into(), 1));
    for _ in 0..2 {
        assert_eq!(add(&mut a), Answer::Integer(1));
        assert_eq!(a.op(Op::TimeToLive("k".into())), Answer::Integer(-1));
        b.hears(&a, "k");
        let expire = Op::Expire("k".into(), Expiry::InMs(5_000), Default::default());
        assert_eq!((a.op(expire), add(&mut b)), (Answer::Integer(1), Answer::Integer(2)));
        a.hears(&b, "k");
        assert_eq!(add(&mut a), Answer::Integer(3));
        assert_eq!(a.op(Op::TimeToLive("k".into())), Answer::Integer(4_998));
        a.now += 5_000_000_000;
        b.now = a.now;
        assert_eq!(a.op(Op::Get("k".into())), Answer::Nil);
        assert!(value::ends_ms(&a.held(b"k")).is_some(), "it will be forgotten");
    }
    a.says("underpin.put k new ");
    assert_eq!(a.op(Op::Get("k".into())), Answer::Bytes("new".into()));
}

#[test]
fn the_context_of_a_write_covers_nothing_that_its_client_has_not_seen() {
    let mut node = Node::new(1);
    node.says("underpin.put k ann ");
    let Answer::Bytes(context) = node.says("underpin.put k bob ") else { panic!("no context") };
    node.says(&format!("underpin.put k again {}", context.escape_ascii()));
    assert!(format!("{:?}", node.says("underpin.versions k")).contains("ann"));
}

#[test]
fn of_a_key_that_is_set_twice_at_once_the_last_value_holds() {
    let pairs = vec![("k".into(), "1".into()), ("k".into(), "2".into())];
    let ops = Parts::of(Op::SetMany { pairs, absent: false }).unwrap().ops;
    assert!(matches!(&ops[..], [(_, Op::Set { value, .. })] if value == "2"), "{ops:?}");
}
