use super::spread::{Simulated, spread};
use super::*;

const SECOND: Micros = 1_000_000;

/// A balancer of `a`, `b`, … with these weights.
fn balancer(algorithm: Algorithm, weights: &[u32]) -> (Balancer, Vec<Server>) {
    let names = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];
    let servers: Vec<Server> =
        names.iter().zip(weights).map(|(name, &weight)| Server::new(name, weight)).collect();
    let mut balancer = Balancer::new(algorithm, 7);
    balancer.set(0, &servers);
    (balancer, servers)
}

/// The next `count` picks as letters; each request ends before the next one.
fn picks(balancer: &mut Balancer, count: u64) -> String {
    (0..count)
        .map(|client| {
            let at = balancer.pick(0, hash::mix(client), &[]).expect("a server is open");
            let key = balancer.backends[at].server.key;
            balancer.ended(0, key, Outcome::Unseen);
            char::from(b'a' + at as u8)
        })
        .collect()
}

fn counts(picks: &str, servers: usize) -> Vec<usize> {
    (0..servers).map(|at| picks.matches(char::from(b'a' + at as u8)).count()).collect()
}

#[test]
fn names_lead_back_to_algorithms() {
    for algorithm in Algorithm::ALL {
        assert_eq!(Algorithm::named(algorithm.name()), Some(algorithm));
    }
    assert_eq!(Algorithm::named("fair"), None);
}

#[test]
fn round_robin_goes_round() {
    let (mut balancer, _) = balancer(Algorithm::RoundRobin, &[5, 1, 1]);
    assert_eq!(picks(&mut balancer, 7), "abcabca");
}

#[test]
fn weighted_round_robin_spreads_the_heavy_server_over_the_round() {
    let (mut balancer, _) = balancer(Algorithm::WeightedRoundRobin, &[5, 1, 1]);
    assert_eq!(picks(&mut balancer, 14), "aabacaaaabacaa");
}

#[test]
fn least_connections_fills_the_emptiest() {
    let (mut balancer, servers) = balancer(Algorithm::LeastConnections, &[1, 1, 1]);
    let held: Vec<_> = (0..6).filter_map(|_| balancer.pick(0, 0, &[])).collect();
    assert_eq!(held, [0, 1, 2, 0, 1, 2]);
    balancer.ended(0, servers[1].key, Outcome::Answered(9));
    assert_eq!(balancer.pick(0, 0, &[]), Some(1));
}

#[test]
fn weighted_least_connections_holds_requests_by_weight() {
    let (mut balancer, servers) = balancer(Algorithm::WeightedLeastConnections, &[3, 2, 1]);
    for _ in 0..60 {
        balancer.pick(0, 0, &[]);
    }
    let held: Vec<_> = servers.iter().map(|server| balancer.in_flight(server.key)).collect();
    assert_eq!(held, [30, 20, 10]);
}

#[test]
fn chance_and_hashes_come_close_to_the_weights() {
    for (algorithm, off_permille) in [
        (Algorithm::Random, 20),
        (Algorithm::PowerOfTwo, 20),
        (Algorithm::SourceHash, 20),
        (Algorithm::Maglev, 20),
        // 160 points for each unit of weight: a standard deviation of 8 % for the lightest.
        (Algorithm::ConsistentHash, 200),
        (Algorithm::BoundedHash, 200),
    ] {
        let (mut balancer, _) = balancer(algorithm, &[2, 1, 1]);
        let counts = counts(&picks(&mut balancer, 40_000), 3);
        for (count, fair) in counts.iter().zip([20_000, 10_000, 10_000]) {
            let off = 1_000 * count.abs_diff(fair) / fair;
            assert!(off <= off_permille, "{algorithm:?}: {counts:?}, off by {off} permille");
        }
    }
}

#[test]
fn a_client_keeps_its_server_and_a_closed_one_takes_only_its_own_clients_along() {
    for algorithm in [Algorithm::ConsistentHash, Algorithm::BoundedHash, Algorithm::Maglev] {
        let (mut balancer, mut servers) = balancer(algorithm, &[1; 5]);
        let before = picks(&mut balancer, 5_000);
        assert_eq!(before, picks(&mut balancer, 5_000), "{algorithm:?}");
        servers[2].open = 0;
        balancer.set(0, &servers);
        let closed = picks(&mut balancer, 5_000);
        assert!(!closed.contains('c'));
        let moved = before.chars().zip(closed.chars()).filter(|(b, a)| *b != 'c' && a != b).count();
        let limit = if algorithm == Algorithm::Maglev { 200 } else { 0 };
        assert!(moved <= limit, "{algorithm:?}: {moved} clients of others moved");
        servers[2].open = 100;
        balancer.set(0, &servers);
        assert_eq!(before, picks(&mut balancer, 5_000), "{algorithm:?}: back as before");
    }
}

#[test]
fn the_order_of_the_list_does_not_move_clients() {
    for algorithm in [Algorithm::ConsistentHash, Algorithm::Maglev] {
        let (mut one, mut servers) = balancer(algorithm, &[1; 4]);
        let mut other = one.clone();
        servers.rotate_left(1);
        other.set(0, &servers);
        let same = (0..2_000).map(hash::mix).filter(|&client| {
            one.pick(0, client, &[]) == other.pick(0, client, &[]).map(|at| (at + 1) % 4)
        });
        // Maglev's servers fill the table in turns, so that a few slots depend on who begins.
        assert!(same.count() >= 1_900, "{algorithm:?}");
    }
}

#[test]
fn a_popular_client_overloads_nobody_on_a_bounded_ring() {
    let (mut balancer, servers) = balancer(Algorithm::BoundedHash, &[1; 4]);
    for _ in 0..100 {
        balancer.pick(0, 42, &[]);
    }
    let held = servers.iter().map(|server| balancer.in_flight(server.key));
    assert_eq!(held.max(), Some(32), "5/4 of 25, rounded up");
}

#[test]
fn what_was_tried_is_avoided_and_nobody_is_left_in_the_end() {
    for algorithm in Algorithm::ALL {
        let (mut balancer, _) = balancer(algorithm, &[1, 2, 3]);
        let mut tried = Vec::new();
        while let Some(at) = balancer.pick(0, 11, &tried) {
            assert!(!tried.contains(&at), "{algorithm:?} chose {at} again after {tried:?}");
            tried.push(at);
        }
        assert_eq!(tried.len(), 3, "{algorithm:?}");
    }
}

#[test]
fn closed_servers_get_nothing_and_no_server_no_panic() {
    for algorithm in Algorithm::ALL {
        let (mut balancer, mut servers) = balancer(algorithm, &[1, 1]);
        servers[0].open = 0;
        balancer.set(0, &servers);
        assert_eq!(counts(&picks(&mut balancer, 100), 2), [0, 100], "{algorithm:?}");
        servers[1].open = 0;
        balancer.set(0, &servers);
        assert_eq!(balancer.pick(0, 3, &[]), None, "{algorithm:?}");
        balancer.set(0, &[]);
        assert_eq!(balancer.pick(0, 3, &[]), None, "{algorithm:?}");
    }
}

#[test]
fn a_server_that_warms_up_gets_its_percentage() {
    let (mut balancer, mut servers) = balancer(Algorithm::RoundRobin, &[1, 1]);
    servers[1].open = 25;
    balancer.set(0, &servers);
    assert_eq!(counts(&picks(&mut balancer, 100), 2), [80, 20]);
}

#[test]
fn a_slow_server_gets_less_and_is_tried_again() {
    let (mut balancer, servers) = balancer(Algorithm::PeakEwma, &[1, 1]);
    let mut slow = Vec::new();
    for n in 0..6_000 {
        let now = n * SECOND / 100;
        let at = balancer.pick(now, 0, &[]).expect("both are open");
        let took = if at == 0 { SECOND } else { 1_000 };
        balancer.ended(now, servers[at].key, Outcome::Answered(took));
        if at == 0 {
            slow.push(now / SECOND);
        }
    }
    assert!((2..=6).contains(&slow.len()), "tried at seconds {slow:?}");
    assert!(slow.last() > Some(&20), "tried again after a while: {slow:?}");
}

#[test]
fn a_server_that_fails_fast_is_not_taken_for_a_fast_one() {
    for algorithm in [Algorithm::PeakEwma, Algorithm::Prequal] {
        let (mut balancer, servers) = balancer(algorithm, &[1, 1, 1]);
        let mut failed = 0;
        for now in 0..1_000 {
            let at = balancer.pick(now, 0, &[]).expect("all are open");
            failed += u32::from(at == 0);
            let outcome = if at == 0 { Outcome::Failed } else { Outcome::Answered(20_000) };
            balancer.ended(now, servers[at].key, outcome);
        }
        assert!(failed <= 2, "{algorithm:?}: {failed} of 1000");
    }
}

#[test]
fn those_that_look_at_load_keep_a_slow_server_from_hurting() {
    let server = |name: &str, slow| Simulated { name: name.to_owned(), weight: 1, slow };
    let servers = [server("a", 1), server("b", 1), server("c", 1), server("d", 10)];
    let p99 = |algorithm| spread(algorithm, &servers, 20_000, 1_000, 1).p99;
    let blind = p99(Algorithm::RoundRobin);
    for algorithm in [
        Algorithm::LeastConnections,
        Algorithm::PowerOfTwo,
        Algorithm::PeakEwma,
        Algorithm::Prequal,
    ] {
        assert!(p99(algorithm) * 10 < blind, "{algorithm:?}: {} of {blind}", p99(algorithm));
    }
}

#[test]
fn a_leaving_server_moves_most_clients_of_a_modulo_and_few_of_a_ring() {
    let server = |name: &&str| Simulated { name: (*name).to_owned(), weight: 1, slow: 1 };
    let servers: Vec<_> = ["a", "b", "c", "d", "e"].iter().map(server).collect();
    let moved = |algorithm| spread(algorithm, &servers, 10, 10_000, 1).moved;
    assert!(moved(Algorithm::SourceHash) > Some(700));
    assert_eq!(moved(Algorithm::ConsistentHash), Some(0));
    assert!(moved(Algorithm::Maglev) < Some(50));
    assert_eq!(moved(Algorithm::Random), None);
}

#[test]
fn the_same_seed_gives_the_same_picks() {
    for algorithm in Algorithm::ALL {
        let run = || picks(&mut balancer(algorithm, &[3, 2, 1]).0, 200);
        assert_eq!(run(), run());
    }
}
