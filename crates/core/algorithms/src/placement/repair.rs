//! Adds the replicas that a shard lacks, and moves or drops those that are misplaced.

use super::projection::Projection;
use super::{Move, Options, Planned, Why};
use std::cmp::Reverse;

/// What a shard needs.
struct Need {
    /// A replica to drop.
    from: Option<usize>,
    /// Whether a new one must be made first.
    makes: bool,
    /// How many replicas the new one's zone may have at most.
    beside: usize,
    why: Why,
}

/// Plans them, those of the shards with the fewest replicas first. Tells whether some wait for their turn.
pub(super) fn repair(
    projection: &mut Projection,
    options: &Options,
    plan: &mut Vec<Planned>,
) -> bool {
    let constraints = Constraints::new(projection, options);
    let mut needs: Vec<(usize, Reverse<u64>, usize, Need)> = Vec::new();
    for (place, shard) in projection.shards.iter().enumerate().filter(|(_, shard)| !shard.busy) {
        if let Some((urgency, need)) = constraints.need(projection, place) {
            needs.push((urgency, Reverse(shard.bytes), place, need));
        }
    }
    needs.sort_by_key(|(urgency, bytes, place, _)| (*urgency, *bytes, *place));
    let mut waiting = false;
    for (_, _, place, need) in needs {
        let to = match need.makes.then(|| target(projection, place, &need, options)) {
            None => None,
            Some(Target::Host(host)) => Some(host),
            Some(Target::Later) => {
                waiting = true;
                continue;
            }
            Some(Target::Nowhere) => continue,
        };
        let [from, to] = [need.from, to].map(|host| host.map(|host| projection.hosts[host].node));
        let step = Move::Copy { shard: projection.shards[place].id, from, to };
        projection.order(&step);
        plan.push(Planned { step, why: need.why });
    }
    waiting
}

/// What is the same for all shards.
struct Constraints {
    /// How many it can have, on machines that stay.
    possible: usize,
    /// For each zone with room, a machine in it.
    open: Vec<usize>,
}

impl Constraints {
    fn new(projection: &Projection, options: &Options) -> Constraints {
        let mut open: Vec<usize> = Vec::new();
        for (host, _) in projection.takers(&[]) {
            if projection.has_room(host, options.replicas.floor)
                && projection.neighbours(&open, host) == 0
            {
                open.push(host);
            }
        }
        let staying = projection.hosts.iter().filter(|host| !host.leaving).count();
        Constraints { possible: projection.wanted.min(staying), open }
    }

    /// What a shard needs, and how urgently: less is more.
    fn need(&self, projection: &Projection, place: usize) -> Option<(usize, Need)> {
        let replicas = projection.replicas(place);
        let leaving = replicas.iter().copied().find(|host| projection.hosts[*host].leaving);
        let staying = replicas.iter().filter(|host| !projection.hosts[**host].leaving).count();
        let anywhere = usize::MAX;
        if let Some(from) = leaving {
            // With too few machines, the others' replicas must do.
            let makes = staying < self.possible.max(1);
            let why = Why::Leaving(projection.hosts[from].node);
            return Some((staying, Need { from: Some(from), makes, beside: anywhere, why }));
        }
        if staying < self.possible {
            let why = Why::Missing(staying);
            return Some((staying, Need { from: None, makes: true, beside: anywhere, why }));
        }
        let (crowd, from) = self.crowded(projection, place)?;
        if staying > projection.wanted {
            let silent = replicas.iter().copied().find(|host| !projection.hosts[*host].takes);
            let (from, why) = (silent.unwrap_or(from), Why::Spare(staying));
            return Some((staying, Need { from: Some(from), makes: false, beside: 0, why }));
        }
        let better = |host: &usize| projection.neighbours(replicas, *host) + 2 <= crowd;
        if crowd < 2 || !self.open.iter().any(better) {
            return None;
        }
        let why = Why::Zone(projection.hosts[from].zone.clone());
        let need = Need { from: Some(from), makes: true, beside: crowd - 2, why };
        Some((usize::MAX, need))
    }

    /// Of a shard's replicas the one with the most others in its zone, itself included, that is best missed.
    fn crowded(&self, projection: &Projection, place: usize) -> Option<(usize, usize)> {
        let replicas = projection.replicas(place);
        let leader = projection.shards[place].leader;
        let may = replicas.iter().copied().filter(|host| projection.hosts[*host].takes);
        let rank = |host: usize| (projection.neighbours(replicas, host), leader != Some(host));
        let ranked = may.map(|host| (rank(host), projection.bytes.fullness(host), host));
        ranked.max().map(|((crowd, _), _, host)| (crowd, host))
    }
}

/// Where a new replica goes.
enum Target {
    Host(usize),
    /// The machines that could take it, or send it, have enough to do.
    Later,
    Nowhere,
}

/// Of the machines with room those whose zone has the fewest replicas, and of these the free one that lacks most: it
/// will take longest to fill.
fn target(projection: &Projection, place: usize, need: &Need, options: &Options) -> Target {
    let shard = &projection.shards[place];
    let busy = |count: usize| count >= options.replicas.at_once;
    if shard.leader.is_some_and(|leader| busy(projection.hosts[leader].sending)) {
        return Target::Later;
    }
    let replicas = projection.replicas(place);
    let stays: Vec<usize> =
        replicas.iter().copied().filter(|host| need.from != Some(*host)).collect();
    let fits = |(host, beside): &(usize, usize)| {
        *beside <= need.beside
            && need.from != Some(*host)
            && projection.has_room(*host, shard.bytes)
    };
    let lack = |host| (Reverse(projection.bytes.lack(host)), projection.bytes.fullness(host));
    let rank = |(host, beside): (usize, usize)| {
        (
            beside,
            busy(projection.hosts[host].receiving),
            projection.hosts[host].is_strained,
            lack(host),
            host,
        )
    };
    match projection.takers(&stays).filter(fits).map(rank).min() {
        None => Target::Nowhere,
        Some((_, true, ..)) => Target::Later,
        Some((.., host)) => Target::Host(host),
    }
}
