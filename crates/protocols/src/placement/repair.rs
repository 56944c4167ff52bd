//! Copies that a shard lacks, or that are where they should not be.

use super::books::Books;
use super::{Move, Options, Planned, Why};
use std::cmp::Reverse;

/// What a shard needs.
struct Need {
    /// A copy to drop.
    from: Option<usize>,
    /// Whether a new one must be made first.
    makes: bool,
    /// How many copies the new one's zone may have at most.
    beside: usize,
    why: Why,
}

/// Plans them, those of the shards with the fewest copies first. Tells whether some wait for their turn.
pub(super) fn repair(books: &mut Books, options: &Options, plan: &mut Vec<Planned>) -> bool {
    let ward = Ward::new(books, options);
    let mut needs: Vec<(usize, Reverse<u64>, usize, Need)> = Vec::new();
    for (place, shard) in books.shards.iter().enumerate().filter(|(_, shard)| !shard.busy) {
        if let Some((urgency, need)) = ward.need(books, place) {
            needs.push((urgency, Reverse(shard.bytes), place, need));
        }
    }
    needs.sort_by_key(|(urgency, bytes, place, _)| (*urgency, *bytes, *place));
    let mut waiting = false;
    for (_, _, place, need) in needs {
        let to = match need.makes.then(|| target(books, place, &need, options)) {
            None => None,
            Some(Target::Home(home)) => Some(home),
            Some(Target::Later) => {
                waiting = true;
                continue;
            }
            Some(Target::Nowhere) => continue,
        };
        let [from, to] = [need.from, to].map(|home| home.map(|home| books.homes[home].node));
        let step = Move::Copy { shard: books.shards[place].id, from, to };
        books.order(&step);
        plan.push(Planned { step, why: need.why });
    }
    waiting
}

/// What is the same for all shards.
struct Ward {
    /// How many it can have, on machines that stay.
    possible: usize,
    /// For each zone with room, a machine in it.
    open: Vec<usize>,
}

impl Ward {
    fn new(books: &Books, options: &Options) -> Ward {
        let mut open: Vec<usize> = Vec::new();
        for (home, _) in books.takers(&[]) {
            if books.has_room(home, options.copies.floor) && books.neighbours(&open, home) == 0 {
                open.push(home);
            }
        }
        let staying = books.homes.iter().filter(|home| !home.leaving).count();
        Ward { possible: books.wanted.min(staying), open }
    }

    /// What a shard needs, and how urgently: less is more.
    fn need(&self, books: &Books, place: usize) -> Option<(usize, Need)> {
        let copies = books.copies(place);
        let leaving = copies.iter().copied().find(|home| books.homes[*home].leaving);
        let staying = copies.iter().filter(|home| !books.homes[**home].leaving).count();
        let anywhere = usize::MAX;
        if let Some(from) = leaving {
            // With too few machines, the others' copies must do.
            let makes = staying < self.possible.max(1);
            let why = Why::Leaving(books.homes[from].node);
            return Some((staying, Need { from: Some(from), makes, beside: anywhere, why }));
        }
        if staying < self.possible {
            let why = Why::Missing(staying);
            return Some((staying, Need { from: None, makes: true, beside: anywhere, why }));
        }
        let (crowd, from) = self.crowded(books, place)?;
        if staying > books.wanted {
            let why = Why::Spare(staying);
            return Some((staying, Need { from: Some(from), makes: false, beside: 0, why }));
        }
        let better = |home: &usize| books.neighbours(copies, *home) + 2 <= crowd;
        if crowd < 2 || !self.open.iter().any(better) {
            return None;
        }
        let why = Why::Zone(books.homes[from].zone.clone());
        let need = Need { from: Some(from), makes: true, beside: crowd - 2, why };
        Some((usize::MAX, need))
    }

    /// Of a shard's copies the one with the most others in its zone, itself included, that is best missed.
    fn crowded(&self, books: &Books, place: usize) -> Option<(usize, usize)> {
        let copies = books.copies(place);
        let leader = books.shards[place].leader;
        let may = copies.iter().copied().filter(|home| books.homes[*home].takes);
        let rank = |home: usize| (books.neighbours(copies, home), leader != Some(home));
        let ranked = may.map(|home| (rank(home), books.bytes.fullness(home), home));
        ranked.max().map(|((crowd, _), _, home)| (crowd, home))
    }
}

/// Where a new copy goes.
enum Target {
    Home(usize),
    /// The machines that could take it, or send it, have enough to do.
    Later,
    Nowhere,
}

/// Of the machines with room those whose zone has the fewest copies, and of these the free one that lacks most: it
/// will take longest to fill.
fn target(books: &Books, place: usize, need: &Need, options: &Options) -> Target {
    let shard = &books.shards[place];
    let busy = |count: usize| count >= options.copies.at_once;
    if shard.leader.is_some_and(|leader| busy(books.homes[leader].sending)) {
        return Target::Later;
    }
    let copies = books.copies(place);
    let stays: Vec<usize> =
        copies.iter().copied().filter(|home| need.from != Some(*home)).collect();
    let fits = |(home, beside): &(usize, usize)| {
        *beside <= need.beside && need.from != Some(*home) && books.has_room(*home, shard.bytes)
    };
    let lack = |home| (Reverse(books.bytes.lack(home)), books.bytes.fullness(home));
    let rank = |(home, beside): (usize, usize)| {
        (beside, busy(books.homes[home].receiving), books.homes[home].is_strained, lack(home), home)
    };
    match books.takers(&stays).filter(fits).map(rank).min() {
        None => Target::Nowhere,
        Some((_, true, ..)) => Target::Later,
        Some((.., home)) => Target::Home(home),
    }
}
