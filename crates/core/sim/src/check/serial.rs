//! Whether transactions are serializable, and strictly so: as if each had happened at one moment between
//! its request and its answer.
//!
//! A transaction reads lists and appends its own number, which nobody else has, to some. So a list says who
//! wrote it and in which order, and whoever reads it says whom it has seen:
//!
//! ```text
//! k = [3, 7, 4]     3 before 7 before 4 (they wrote)
//! 9 read [3, 7]     7 before 9 (it saw 7's), 9 before 4 (it did not see 4's)
//! ```
//!
//! An answer that came before another transaction began puts these two in order as well. If the
//! transactions fit into one order, these arrows form no circle; a circle is what to tell (Adya's
//! anomalies; Kingsbury and Alvaro, "Elle", VLDB 2020). A range of keys is read as all keys that could be
//! in it, those that are not there being empty.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write;

/// What became of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It took place, and was answered at this time.
    Done(u64),
    /// It did not.
    Aborted,
    /// Nobody was told.
    Unknown,
}

/// One transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// Its number, which it appended.
    pub id: u64,
    /// When it was begun.
    pub began: u64,
    /// What became of it.
    pub end: End,
    /// Lists that it read, as they were before it appended anything.
    pub reads: Vec<(String, Vec<u64>)>,
    /// Lists that it appended its number to.
    pub appends: Vec<String>,
}

/// Why one is before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Why {
    /// Its number stands before the other's.
    Wrote,
    /// The other saw it.
    Seen,
    /// It did not see the other.
    Missed,
    /// It was answered before the other began.
    Time,
}

/// Of so many circles the shortest is told.
const SHORTEST_OF: usize = 100;

/// Arrows between transactions, by their places, and places that stand for many: moments, and those
/// whose numbers nobody read.
#[derive(Default)]
struct Graph(Vec<Vec<(usize, Why)>>);

impl Graph {
    fn place(&mut self) -> usize {
        self.0.push(Vec::new());
        self.0.len() - 1
    }

    fn arrow(&mut self, from: usize, to: usize, why: Why) {
        if from != to {
            self.0[from].push((to, why));
        }
    }
}

/// How many transactions took place, or what can't be.
pub fn check(all: &[Transaction]) -> Result<u64, String> {
    let mut places = BTreeMap::new();
    for (place, it) in all.iter().enumerate() {
        if places.insert(it.id, place).is_some() {
            return Err(format!("two transactions have the number {}", it.id));
        }
    }
    let orders = orders(all, &places)?;
    let seen: BTreeSet<u64> = orders.values().flat_map(|order| order.iter().copied()).collect();
    let took_place = |it: &Transaction| matches!(it.end, End::Done(_)) || seen.contains(&it.id);
    let mut graph = Graph(vec![Vec::new(); all.len()]);
    // Whoever appended what nobody read did so behind all that was: a place that stands for them, and who.
    let mut unread: BTreeMap<&str, (usize, Vec<usize>)> = BTreeMap::new();
    for (place, it) in all.iter().enumerate().filter(|(_, it)| matches!(it.end, End::Done(_))) {
        for key in &it.appends {
            if !orders.get(&key[..]).is_some_and(|order| order.contains(&it.id)) {
                let behind = unread.entry(key).or_insert_with(|| (graph.place(), Vec::new()));
                graph.arrow(behind.0, place, Why::Wrote);
                behind.1.push(place);
            }
        }
    }
    for (key, order) in &orders {
        for pair in order.windows(2) {
            graph.arrow(places[&pair[0]], places[&pair[1]], Why::Wrote);
        }
        if let (Some(last), Some((behind, _))) = (order.last(), unread.get(key)) {
            graph.arrow(places[last], *behind, Why::Wrote);
        }
    }
    for (place, it) in all.iter().enumerate().filter(|(_, it)| took_place(it)) {
        for (key, list) in &it.reads {
            if let Some(last) = list.last() {
                graph.arrow(places[last], place, Why::Seen);
            }
            let next = orders.get(&key[..]).and_then(|order| order.get(list.len()));
            match (next, unread.get(&key[..])) {
                (Some(next), _) => graph.arrow(place, places[next], Why::Missed),
                (None, Some((_, who))) if who.contains(&place) => {
                    who.iter().for_each(|other| graph.arrow(place, *other, Why::Missed));
                }
                (None, Some((behind, _))) => graph.arrow(place, *behind, Why::Missed),
                (None, None) => {}
            }
        }
    }
    in_time(all, took_place, &mut graph);
    match circle(&graph, all.len()) {
        Some(circle) => Err(describe(all, &circle)),
        None => Ok(all.iter().filter(|it| took_place(it)).count() as u64),
    }
}

/// The longest list that anybody read of each key; all others must begin it.
fn orders<'a>(
    all: &'a [Transaction],
    places: &BTreeMap<u64, usize>,
) -> Result<BTreeMap<&'a str, &'a [u64]>, String> {
    let mut orders: BTreeMap<&str, &[u64]> = BTreeMap::new();
    let reads = || all.iter().flat_map(|it| it.reads.iter().map(move |read| (it, read)));
    for (_, (key, list)) in reads() {
        let longest = orders.entry(key).or_default();
        if list.len() > longest.len() {
            *longest = list;
        }
    }
    for (reader, (key, list)) in reads() {
        if !orders[&key[..]].starts_with(list) {
            let other = orders[&key[..]];
            return Err(format!("{} read {key} as {list:?}, and another as {other:?}", reader.id));
        }
    }
    for (key, order) in &orders {
        let mut once = BTreeSet::new();
        for id in *order {
            let writer = places.get(id).map(|place| &all[*place]);
            if !writer.is_some_and(|it| it.appends.iter().any(|appended| appended == key)) {
                return Err(format!("{key} holds {id}, which nobody appended"));
            }
            if writer.is_some_and(|it| it.end == End::Aborted) {
                return Err(format!("{key} holds {id}, whose transaction did not take place"));
            }
            if !once.insert(id) {
                return Err(format!("{key} holds {id} twice"));
            }
        }
    }
    Ok(orders)
}

/// Arrows from each answer to all that began later, by way of moments that follow each other.
fn in_time(all: &[Transaction], took_place: impl Fn(&Transaction) -> bool, graph: &mut Graph) {
    let ended = |(place, it): (usize, &Transaction)| match it.end {
        End::Done(at) => Some((at, place)),
        _ => None,
    };
    let mut ends: Vec<(u64, usize)> = all.iter().enumerate().filter_map(ended).collect();
    ends.sort_unstable();
    let first = graph.0.len();
    for (number, (_, place)) in ends.iter().enumerate() {
        let point = graph.place();
        graph.arrow(*place, point, Why::Time);
        if number > 0 {
            graph.arrow(point - 1, point, Why::Time);
        }
    }
    for (place, it) in all.iter().enumerate().filter(|(_, it)| took_place(it)) {
        let before = ends.partition_point(|(at, _)| *at < it.began);
        if before > 0 {
            graph.arrow(first + before - 1, place, Why::Time);
        }
    }
}

/// A short circle, if there is one: each place with why it is before the next.
fn circle(graph: &Graph, transactions: usize) -> Option<Vec<(usize, Why)>> {
    // What nothing leads to is in no circle; without it the same may hold for others.
    let mut leads_here = vec![0usize; graph.0.len()];
    graph.0.iter().flatten().for_each(|(to, _)| leads_here[*to] += 1);
    let mut free: Vec<usize> = (0..graph.0.len()).filter(|place| leads_here[*place] == 0).collect();
    while let Some(place) = free.pop() {
        for (to, _) in &graph.0[place] {
            leads_here[*to] -= 1;
            if leads_here[*to] == 0 {
                free.push(*to);
            }
        }
    }
    // What is left is in a circle or behind one. The first that is found need not be the shortest.
    let left = (0..transactions).filter(|place| leads_here[*place] > 0);
    let circles = left.filter_map(|start| circle_of(graph, start));
    circles.take(SHORTEST_OF).min_by_key(Vec::len)
}

/// The shortest circle through this place.
fn circle_of(graph: &Graph, start: usize) -> Option<Vec<(usize, Why)>> {
    let mut from: BTreeMap<usize, (usize, Why)> = BTreeMap::new();
    let mut next = VecDeque::from([start]);
    while let Some(place) = next.pop_front() {
        for (to, why) in &graph.0[place] {
            if from.contains_key(to) {
                continue;
            }
            from.insert(*to, (place, *why));
            if *to == start {
                let mut circle = vec![from[&start]];
                while circle.last().is_some_and(|(place, _)| *place != start) {
                    let (place, _) = circle.last().expect("it has one");
                    circle.push(from[place]);
                }
                circle.reverse();
                return Some(circle);
            }
            next.push_back(*to);
        }
    }
    None
}

/// The circle in words, without the places that stand for many.
fn describe(all: &[Transaction], circle: &[(usize, Why)]) -> String {
    let mut text = "transactions fit into no order:".to_string();
    for (place, why) in circle {
        let Some(it) = all.get(*place) else { continue };
        let why = match why {
            Why::Wrote => "wrote before",
            Why::Seen => "was seen by",
            Why::Missed => "did not see",
            Why::Time => "was answered before",
        };
        let _ = write!(text, "\n    {it:?}\n  {why}");
    }
    text + " the first"
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `number: a[1 2] +b` read a and appended to b.
    fn transaction(id: u64, began: u64, end: End, words: &str) -> Transaction {
        let (mut reads, mut appends) = (Vec::new(), Vec::new());
        for word in words.split_inclusive([']', ';']).map(|word| word.trim_end_matches([']', ';']))
        {
            let word = word.trim();
            if let Some(key) = word.strip_prefix('+') {
                appends.push(key.to_string());
            } else if let Some((key, list)) = word.split_once('[') {
                let list = list.split_whitespace().map(|id| id.parse().unwrap()).collect();
                reads.push((key.to_string(), list));
            }
        }
        Transaction { id, began, end, reads, appends }
    }

    /// All at the same time.
    fn together(words: &[&str]) -> Vec<Transaction> {
        let one = |(id, words): (usize, &&str)| transaction(id as u64, 0, End::Done(100), words);
        words.iter().enumerate().map(one).collect()
    }

    fn wrong(all: &[Transaction], says: &str) {
        let text = check(all).unwrap_err();
        assert!(text.contains(says), "{text}");
    }

    #[test]
    fn an_order_is_found_whoever_was_answered_first() {
        assert_eq!(check(&together(&["+a;+b", "a[0]b[0]+a", "a[0 1]b[0]", "a[]b[]"])), Ok(4));
        assert_eq!(check(&[]), Ok(0));
    }

    #[test]
    fn two_that_each_miss_the_other_are_a_write_skew() {
        let skew = together(&["a[]b[]+a", "a[]b[]+b", "a[0]b[1]"]);
        wrong(&skew, "did not see");
        // Also if nobody reads what they did.
        wrong(&skew[..2], "did not see");
    }

    #[test]
    fn a_new_key_in_a_range_that_was_read_is_a_phantom() {
        wrong(&together(&["r1[]r2[]+r1", "r1[]r2[]+r2"]), "did not see");
        assert_eq!(check(&together(&["r1[]r2[]+r1", "r1[0]r2[]+r2"])), Ok(2));
    }

    #[test]
    fn half_of_a_transaction_is_never_seen() {
        wrong(&together(&["+a;+b", "a[0]b[]"]), "was seen by");
    }

    #[test]
    fn an_update_that_is_lost_shows_in_the_lists() {
        wrong(&together(&["+a", "+a", "a[0 1]", "a[1]"]), "and another as");
        wrong(&together(&["a[]+a", "a[]+a", "a[0 1]"]), "did not see");
        wrong(&together(&["+a", "a[0 0]"]), "twice");
        wrong(&together(&["+a", "a[7]"]), "nobody appended");
    }

    #[test]
    fn what_was_answered_is_seen_by_all_that_begin_later() {
        let wrote = transaction(1, 0, End::Done(10), "+a");
        wrong(&[wrote.clone(), transaction(2, 11, End::Done(20), "a[]")], "was answered before");
        assert_eq!(check(&[wrote, transaction(2, 9, End::Done(20), "a[]")]), Ok(2));
    }

    #[test]
    fn what_nobody_was_told_of_may_have_taken_place_and_what_was_refused_may_not() {
        let of = |end| [transaction(1, 0, end, "b[]+a"), transaction(2, 50, End::Done(60), "a[1]")];
        assert_eq!(check(&of(End::Unknown)), Ok(2));
        wrong(&of(End::Aborted), "did not take place");
        let unseen = transaction(1, 0, End::Unknown, "a[]+a");
        assert_eq!(check(&[unseen, transaction(2, 50, End::Done(60), "a[]")]), Ok(1));
    }
}
