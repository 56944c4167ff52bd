//! Whether what clients of a coordination tree saw can be true.
//!
//! A zxid orders everything. So there is no search: each thing that a client was told says as of which
//! zxid it holds, and what others are known to have changed up to there must be in it. What has no
//! answer may have happened, and excuses what it could have caused.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};

/// Something in a client's life, in its order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seen {
    /// An answer.
    Told(Told),
    /// A watch saw that this node changed, came or went.
    Event(u64),
    /// A change of this node that was asked for, and not answered.
    Maybe(u64),
    /// It has this session from now on.
    Session(u64),
    /// This session is over.
    Expired(u64),
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    /// When it was asked for.
    pub invoked: u64,
    /// When it came.
    pub returned: u64,
    /// As of when it holds.
    pub zxid: u64,
    /// What was told.
    pub what: What,
}

/// What an answer says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    /// A node has this value now, or is gone.
    Wrote {
        /// Which.
        node: u64,
        /// Its value.
        value: Option<u64>,
    },
    /// A node's value, and the zxid that set it.
    Read {
        /// Which.
        node: u64,
        /// What was found.
        found: Option<(u64, u64)>,
        /// Whether the next change is to be told.
        watch: bool,
    },
    /// Two nodes that are only written together.
    Pair([Option<(u64, u64)>; 2]),
    /// A node got this number.
    Numbered(u64),
    /// All that was committed before is known.
    Sync,
    /// Nothing that could be wrong.
    Nothing,
}

/// How often each rule had something to say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Reads of which it is known what they must show.
    pub reads: u64,
    /// Events.
    pub events: u64,
    /// Pairs.
    pub pairs: u64,
    /// Numbers.
    pub numbers: u64,
}

/// Checks what all clients saw; `linearizable` says that reads were to see everything that was told
/// before.
pub fn check(clients: &[Vec<Seen>], linearizable: bool) -> Result<Counts, String> {
    let mut counts = Counts::default();
    let all = || {
        clients.iter().flatten().filter_map(|seen| match seen {
            Seen::Told(told) => Some(told),
            _ => None,
        })
    };
    check_order(all(), linearizable)?;
    let changes = changes(all())?;
    let maybe: BTreeSet<u64> = clients
        .iter()
        .flatten()
        .filter_map(|seen| if let Seen::Maybe(node) = seen { Some(*node) } else { None })
        .collect();
    let mut numbers: Vec<(u64, u64)> = Vec::new();
    for told in all() {
        match told.what {
            What::Read { node, found, .. } => {
                let known = changes.get(&node);
                let last = known.and_then(|known| known.range(..=told.zxid).next_back());
                let Some((at, value)) = last else { continue };
                counts.reads += 1;
                let fits = match found {
                    Some((found, set)) => set > *at || (set, Some(found)) == (*at, *value),
                    // Somebody may have deleted it, and never heard of that.
                    None => value.is_none() || maybe.contains(&node),
                };
                if !fits {
                    return Err(format!(
                        "node {node} was {found:?} at zxid {}, and {value:?} since {at}",
                        told.zxid
                    ));
                }
            }
            What::Pair([one, other]) => {
                counts.pairs += 1;
                if one != other {
                    return Err(format!(
                        "of two nodes written together one was {one:?}, the other \
                                        {other:?} at zxid {}",
                        told.zxid
                    ));
                }
            }
            What::Numbered(number) => numbers.push((told.zxid, number)),
            _ => {}
        }
    }
    numbers.sort_unstable();
    counts.numbers = numbers.len() as u64;
    if let Some(pair) = numbers.windows(2).find(|pair| pair[0].1 >= pair[1].1) {
        return Err(format!("number {} came before {} (zxid {})", pair[0].1, pair[1].1, pair[1].0));
    }
    for client in clients {
        counts.events += check_watches(client, &changes)?;
    }
    Ok(counts)
}

/// What was asked for after a change had been told comes after it.
fn check_order<'a>(all: impl Iterator<Item = &'a Told>, linearizable: bool) -> Result<(), String> {
    let mut points = Vec::new();
    for told in all {
        let changes = matches!(told.what, What::Wrote { .. } | What::Numbered(_));
        let reads = matches!(told.what, What::Read { .. } | What::Pair(_));
        if changes {
            points.push((told.invoked, false, told.zxid));
            points.push((told.returned, true, told.zxid));
        } else if told.what == What::Sync || reads && linearizable {
            // It may be as new as the last change, and need not be newer.
            points.push((told.invoked, false, told.zxid + 1));
        }
    }
    match super::out_of_order(points) {
        None => Ok(()),
        Some((at, zxid, reached)) => {
            Err(format!("zxid {zxid} was asked for at {at}, when {reached} had been told"))
        }
    }
}

/// What is known to have happened to each node, and when.
type Changes = BTreeMap<u64, BTreeMap<u64, Option<u64>>>;

fn changes<'a>(all: impl Iterator<Item = &'a Told>) -> Result<Changes, String> {
    let mut changes = Changes::new();
    for told in all {
        let (node, at, value) = match told.what {
            What::Wrote { node, value } => (node, told.zxid, value),
            What::Read { node, found: Some((value, set)), .. } => (node, set, Some(value)),
            _ => continue,
        };
        if let Some(other) = changes.entry(node).or_default().insert(at, value)
            && other != value
        {
            return Err(format!("zxid {at} made node {node} both {other:?} and {value:?}"));
        }
    }
    Ok(changes)
}

/// Nothing shows a change before its watch has told of it. How many events there were.
fn check_watches(client: &[Seen], changes: &Changes) -> Result<u64, String> {
    let mut watched: BTreeMap<u64, u64> = BTreeMap::new();
    let mut events = 0;
    for seen in client {
        match seen {
            Seen::Event(node) => {
                events += 1;
                watched.remove(node);
            }
            Seen::Expired(_) => watched.clear(),
            Seen::Told(told) => {
                for (node, since) in &watched {
                    let known = changes.get(node);
                    let missed = known.and_then(|known| {
                        known.range((Excluded(*since), Included(told.zxid))).next()
                    });
                    if let Some((at, _)) = missed {
                        return Err(format!(
                            "node {node} changed at zxid {at}; a client that watched it since {since} \
                             was told of {} first",
                            told.zxid
                        ));
                    }
                }
                if let What::Read { node, watch: true, .. } = told.what {
                    watched.entry(node).or_insert(told.zxid);
                }
            }
            Seen::Maybe(_) | Seen::Session(_) => {}
        }
    }
    Ok(events)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(time: u64, zxid: u64, what: What) -> Seen {
        Seen::Told(Told { invoked: time, returned: time + 1, zxid, what })
    }

    fn wrote(time: u64, zxid: u64, value: u64) -> Seen {
        told(time, zxid, What::Wrote { node: 1, value: Some(value) })
    }

    fn read(time: u64, zxid: u64, found: (u64, u64), watch: bool) -> Seen {
        told(time, zxid, What::Read { node: 1, found: Some(found), watch })
    }

    #[test]
    fn what_can_be_true_passes_and_is_looked_at() {
        let one = vec![wrote(1, 5, 50), wrote(10, 7, 70), told(20, 9, What::Numbered(1))];
        let other = vec![
            read(3, 5, (50, 5), true),
            read(11, 6, (50, 5), false),
            Seen::Event(1),
            read(13, 7, (70, 7), false),
            told(30, 12, What::Numbered(2)),
        ];
        let counts = check(&[one, other], true).unwrap();
        assert_eq!((counts.reads, counts.events, counts.numbers), (3, 1, 2));
    }

    #[test]
    fn each_rule_finds_what_breaks_it() {
        let stale = [vec![wrote(1, 5, 50), wrote(10, 7, 70)], vec![read(12, 8, (50, 5), false)]];
        assert!(check(&stale, false).unwrap_err().contains("since 7"));
        let order = [vec![wrote(1, 5, 50), wrote(10, 4, 70)]];
        assert!(check(&order, false).unwrap_err().contains("when 5 had been told"));
        let sync = [vec![wrote(1, 5, 50)], vec![told(10, 4, What::Sync)]];
        assert!(check(&sync, false).is_err());
        let behind = [vec![wrote(1, 5, 50)], vec![read(10, 4, (49, 3), false)]];
        assert!(check(&behind, false).is_ok() && check(&behind, true).is_err());
        let late = [
            vec![wrote(1, 5, 50), wrote(10, 7, 70)],
            vec![read(3, 5, (50, 5), true), told(12, 8, What::Nothing), Seen::Event(1)],
        ];
        assert!(check(&late, false).unwrap_err().contains("watched it since 5"));
        let torn = [vec![told(1, 5, What::Pair([Some((1, 3)), Some((2, 4))]))]];
        assert!(check(&torn, false).unwrap_err().contains("written together"));
        let reused = [vec![told(1, 5, What::Numbered(3)), told(4, 6, What::Numbered(3))]];
        assert!(check(&reused, false).unwrap_err().contains("number 3"));
        let two = [vec![wrote(1, 5, 50)], vec![read(1, 6, (51, 5), false)]];
        assert!(check(&two, false).unwrap_err().contains("both"));
    }
}
