//! Support between nodes whose clocks run apart.

use base::time::{MILLISECOND, SECOND};
use base::{Mono, NodeId, Time, Wall};
use underpin_algorithms::liveness::{Effect, Input, Liveness, Message, Options};

const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);

fn deliver(to: &mut Liveness, from: NodeId, message: Message, now: Time) -> Option<Message> {
    let mut effects = Vec::new();
    to.step(now, Input::Message { from, message }, &mut effects);
    effects.pop().map(|Effect::Send { message, .. }| message)
}

/// Messages take no time, so nothing but the margin for drift is between the two ends.
#[test]
fn with_clocks_at_the_bound_who_relies_on_support_stops_before_it_ends() {
    let Options { support_ns, drift_ppm, .. } = Options::default();
    let (slow, fast) = (1_000_000 - drift_ppm, 1_000_000 + drift_ppm);
    for (rate_a, rate_b) in [(slow, fast), (fast, slow), (slow, slow), (fast, fast)] {
        let at = |ns: u64, rate: u64| Time { mono: Mono(ns * rate / 1_000_000), wall: Wall(0) };
        let node = |me, rate| Liveness::new(Options::default(), me, 1, false, at(0, rate).mono);
        let (mut a, mut b) = (node(A, rate_a), node(B, rate_b));
        let sent = at(SECOND, rate_a);
        let heartbeat = Message::Heartbeat { sent_at: sent.mono, boot: 1, wall: sent.wall };
        let answer = deliver(&mut b, A, heartbeat, at(SECOND, rate_b)).expect("an answer");
        deliver(&mut a, B, answer, sent);

        let relies = |ns| a.supported_by(B, at(ns, rate_a).mono).is_some();
        let supports = |ns| b.supports(A, at(ns, rate_b).mono).is_some();
        let end = SECOND + support_ns;
        assert!(relies(end - 5 * MILLISECOND) && !supports(end + 5 * MILLISECOND));
        for ns in (end - 5 * MILLISECOND..end + 5 * MILLISECOND).step_by(10_000) {
            assert!(supports(ns) || !relies(ns), "at {ns} ns, clocks at {rate_a} and {rate_b} ppm");
        }
    }
}
