use super::simulate::{Method, Scenario, simulate};
use super::*;
use base::Random;
use base::codec::{Reader, Writer};

#[test]
fn ten_thousand_nodes_settle_and_survive_the_loss_of_30_percent() {
    let scenario =
        Scenario { nodes: 10_000, messages: 4, payload_bytes: 1024, fail_percent: 30, seed: 1 };
    let [settled, failed] = simulate(Method::Tree, scenario);
    assert_eq!(settled.delivered, 4 * 9_999);
    assert!(settled.payloads * 100 < settled.delivered * 105, "{settled:?}");
    assert_eq!(failed.delivered, 4 * 6_999, "{failed:?}");
}

#[test]
fn the_tree_sends_less_than_flooding_and_spares_the_publisher() {
    let scenario =
        Scenario { nodes: 200, messages: 10, payload_bytes: 1024, fail_percent: 0, seed: 2 };
    let [direct, flooding, tree] =
        [Method::Direct, Method::Flooding, Method::Tree].map(|it| simulate(it, scenario)[0]);
    assert_eq!([direct.delivered, flooding.delivered, tree.delivered], [1_990; 3]);
    assert!(flooding.payloads > 4 * tree.payloads);
    assert!(direct.publisher_bytes > 30 * tree.publisher_bytes);
}

#[test]
fn the_overlay_is_symmetric_and_changes_little_when_a_member_leaves() {
    let members: Vec<NodeId> = (1..=100).map(NodeId).collect();
    let (before, after) = (Overlay::new(&members, 3), Overlay::new(&members[1..], 3));
    for &node in &members[1..] {
        let neighbors = before.neighbors(node);
        assert!(neighbors.iter().all(|other| before.neighbors(*other).contains(&node)));
        assert_eq!(neighbors != after.neighbors(node), neighbors.contains(&members[0]));
    }
    assert_eq!(Overlay::new(&members[..1], 3).neighbors(members[0]), []);
}

/// A few nodes on a network that loses, repeats and reorders messages.
struct Cluster {
    now: u64,
    random: Random,
    nodes: Vec<Plumtree>,
    network: Vec<(NodeId, NodeId, Bytes)>,
    /// For each node and origin, the last sequence number that was delivered or reported as lost.
    seen: BTreeMap<(NodeId, Origin), u64>,
    skipped: u64,
}

impl Cluster {
    fn new(count: u64, options: Options, seed: u64) -> Cluster {
        let members: Vec<NodeId> = (0..count).map(NodeId).collect();
        let nodes = members.iter().map(|&node| Plumtree::new(options, Origin { node, epoch: 1 }));
        let (network, seen) = Default::default();
        let random = Random::new(seed);
        let mut cluster =
            Cluster { now: 0, random, nodes: nodes.collect(), network, seen, skipped: 0 };
        let overlay = Overlay::new(&members, 2);
        members.iter().for_each(|it| cluster.step(*it, Input::Neighbors(overlay.neighbors(*it))));
        cluster
    }

    fn step(&mut self, id: NodeId, input: Input) {
        let mut effects = Vec::new();
        let node = &mut self.nodes[id.0 as usize];
        node.step(Time { mono: Mono(self.now), ..Time::default() }, input, &mut effects);
        assert!(node.bytes() <= node.options.retain_bytes_max + node.options.reorder_bytes_max);
        for effect in effects {
            let (first, count) = match effect {
                Effect::Send { to, message } => {
                    let mut out = Writer::new();
                    message.encode(&mut out);
                    self.network.push((id, to, out.finish()));
                    continue;
                }
                Effect::Deliver { id, .. } => (id, 1),
                Effect::Gap { first, count } => {
                    self.skipped += count;
                    (first, count)
                }
            };
            let seen = self.seen.entry((id, first.origin)).or_default();
            assert!(count > 0 && first.sequence == *seen + 1, "{id} got {first:?} after {seen}");
            *seen += count;
        }
    }

    /// Lets 50 ms pass, in which `loss_percent` of the messages are lost.
    fn advance(&mut self, loss_percent: u64) {
        self.now += 50 * MILLISECOND;
        for _ in 0..self.network.len() {
            let at = self.random.below(self.network.len() as u64) as usize;
            let (from, to, bytes) = self.network.swap_remove(at);
            if self.random.chance(loss_percent, 100) {
                continue;
            }
            if self.random.chance(1, 20) {
                self.network.push((from, to, bytes.clone()));
            }
            let message = Message::decode(&mut Reader::new(bytes)).unwrap();
            self.step(to, Input::Message { from, message });
        }
        (0..self.nodes.len() as u64).for_each(|id| self.step(NodeId(id), Input::Tick));
    }

    /// Three nodes publish 30 equal payloads each, and all nodes must reach the last one.
    fn publish_under_loss(&mut self) {
        for _ in 0..30 {
            (0..3).for_each(|id| self.step(NodeId(id), Input::Publish("same".into())));
            self.advance(30);
        }
        (0..800).for_each(|_| self.advance(0));
        assert_eq!(self.seen.values().collect::<Vec<_>>(), vec![&30; 3 * self.nodes.len()]);
    }
}

#[test]
fn delivery_is_complete_and_in_order_on_a_bad_network_and_then_everything_is_freed() {
    for seed in 0..30 {
        let mut cluster = Cluster::new(12, Options::default(), seed);
        cluster.publish_under_loss();
        assert_eq!(cluster.skipped, 0, "seed {seed}");
        assert!(cluster.nodes.iter().all(|node| node.bytes() == 0 && node.deadline().is_none()));
    }
}

#[test]
fn with_little_memory_what_is_lost_is_reported() {
    let options = Options { retain_bytes_max: 1_000, reorder_bytes_max: 300, ..Options::default() };
    for seed in 0..30 {
        let mut cluster = Cluster::new(12, options, seed);
        cluster.publish_under_loss();
        assert!(cluster.skipped > 0, "seed {seed}");
    }
}

#[test]
fn a_restarted_publisher_is_not_taken_for_a_duplicate() {
    let mut cluster = Cluster::new(2, Options::default(), 1);
    for epoch in [1, 2] {
        let origin = Origin { node: NodeId(0), epoch };
        cluster.nodes[0] = Plumtree::new(Options::default(), origin);
        cluster.step(NodeId(0), Input::Neighbors(vec![NodeId(1)]));
        cluster.step(NodeId(0), Input::Publish("hello".into()));
        (0..50).for_each(|_| cluster.advance(0));
        assert_eq!(cluster.seen[&(NodeId(1), origin)], 1);
    }
}

#[test]
fn arbitrary_bytes_are_refused_or_handled() {
    let mut random = Random::new(1);
    let mut node = Plumtree::new(Options::default(), Origin { node: NodeId(0), epoch: 1 });
    node.step(Time::default(), Input::Neighbors(vec![NodeId(1), NodeId(2)]), &mut Vec::new());
    let mut delivered = BTreeSet::new();
    for round in 0..50_000 {
        let now = Time { mono: Mono(round * MILLISECOND), ..Time::default() };
        let byte = |_| if random.chance(1, 9) { 0xff } else { random.below(5) as u8 };
        let bytes: Vec<u8> = (0..12).map(byte).collect();
        let input = match Message::decode(&mut Reader::new(bytes.into())) {
            Ok(message) => Input::Message { from: NodeId(1 + round % 3), message },
            Err(_) if round % 2 == 0 => Input::Publish("own".into()),
            Err(_) => Input::Tick,
        };
        let mut effects = Vec::new();
        node.step(now, input, &mut effects);
        for effect in effects {
            if let Effect::Deliver { id, .. } = effect {
                assert!(delivered.insert(id), "{id:?} was delivered twice");
            }
        }
    }
    assert!(delivered.iter().any(|id| id.origin.node != NodeId(0)));
}
