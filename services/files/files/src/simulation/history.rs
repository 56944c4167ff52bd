//! What the clients of one bucket have asked and been told, and whether that can be right.
//!
//! The requests must be linearizable: some order of them, in which each takes effect between its
//! beginning and its end, gives the same answers in the [model](super::model). A request without an
//! answer takes effect at any later time, or never. The search is that of Wing and Gong, with
//! Lowe's memory of the states that it has tried.
//!
//! A listing is no snapshot. One of objects counts as a read of each key. One of versions must have
//! every version that existed all the while, and none that was deleted before it began.

use super::model::{Answer, Request, Settings, State, Version};
use std::collections::BTreeMap;

/// The search gives up after so many states.
const STATES_MAX: usize = 100_000;

#[derive(Debug)]
pub struct Operation {
    pub request: Request,
    pub settings: Settings,
    pub began: u64,
    /// With the moment at which it came.
    pub answer: Option<(u64, Answer)>,
}

#[derive(Debug)]
pub struct VersionListing {
    pub began: u64,
    pub ended: u64,
    /// Each with its key.
    pub versions: Vec<(usize, Version)>,
}

#[derive(Debug, Default)]
pub struct History {
    pub operations: Vec<Operation>,
    pub listings: Vec<VersionListing>,
    clock: u64,
}

/// A set of operations, by their indexes.
type Set = u128;

struct Search<'a> {
    operations: &'a [Operation],
    answered: Set,
    /// For the answered operations that have led to a state, the others that did so with them.
    tried: BTreeMap<(Set, State), Vec<Set>>,
    states: usize,
    /// The latest end of an operation that the search had to explain next, and its index.
    furthest: (u64, usize),
}

impl History {
    /// A moment after all earlier ones.
    pub fn now(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// Notes a request whose answer has just come.
    pub fn add(&mut self, request: Request, settings: Settings, began: u64, answer: Answer) {
        let answer = Some((self.now(), answer));
        self.operations.push(Operation { request, settings, began, answer });
    }

    pub fn unanswered(&self) -> usize {
        self.operations.iter().filter(|it| it.answer.is_none()).count()
    }

    /// Returns whether the search came to an end.
    pub fn check(&self) -> Result<bool, String> {
        self.check_listings()?;
        let operations = &self.operations[..];
        assert!(operations.len() <= Set::BITS as usize, "the history is too long");
        let answered = operations.iter().enumerate().filter(|(_, it)| it.answer.is_some());
        let answered = answered.map(|(index, _)| 1 << index).sum();
        let mut search =
            Search { operations, answered, tried: BTreeMap::new(), states: 0, furthest: (0, 0) };
        if search.finishes(0, State::default()) {
            return Ok(true);
        }
        if search.states > STATES_MAX {
            return Ok(false);
        }
        let (end, index) = search.furthest;
        let earlier = operations.iter().filter(|it| it.began < end).map(|it| format!("\n{it:?}"));
        let earlier: String = earlier.collect();
        Err(format!("no order of the requests explains {:?}{earlier}", operations[index]))
    }

    fn check_listings(&self) -> Result<(), String> {
        // For each version, a moment by which it existed and one after which it still did.
        let (mut lives, mut deaths) = (BTreeMap::new(), BTreeMap::new());
        let mut saw = |key: usize, version: &Version, began: u64, ended: u64| {
            let life = lives.entry((key, version.sequence)).or_insert((ended, began));
            *life = (ended.min(life.0), began.max(life.1));
        };
        for Operation { request, began, answer, .. } in &self.operations {
            let (Some((ended, answer)), Some(key)) = (*answer, request.key()) else { continue };
            if let Request::Remaining(_, versions) = request {
                versions.iter().for_each(|version| saw(key, version, *began, ended));
            } else if let Ok(Some(version)) = answer {
                saw(key, &version, *began, ended);
                if matches!(request, Request::Delete((_, Some(_)), _)) {
                    deaths.insert((key, version.sequence), ended);
                }
            }
        }
        for VersionListing { began, ended, versions } in &self.listings {
            versions.iter().for_each(|(key, version)| saw(*key, version, *began, *ended));
        }
        for listing @ VersionListing { began, ended, versions } in &self.listings {
            let has = |id| versions.iter().any(|(key, version)| (*key, version.sequence) == id);
            let mut lasting = lives.iter().filter(|(_, life)| life.0 < *began && *ended < life.1);
            if let Some((id, _)) = lasting.find(|(id, _)| !has(**id)) {
                return Err(format!("a listing lacks the version {id:?}: {listing:?}"));
            }
            if let Some((id, _)) = deaths.iter().find(|(id, at)| *at < began && has(**id)) {
                return Err(format!("a listing has the deleted version {id:?}: {listing:?}"));
            }
        }
        Ok(())
    }
}

impl Operation {
    fn after(&self, state: &State) -> Vec<State> {
        state.after(&self.request, self.answer.map(|(_, answer)| answer), self.settings)
    }

    fn ended(&self) -> u64 {
        self.answer.map_or(u64::MAX, |(ended, _)| ended)
    }

    fn only_reads(&self) -> bool {
        matches!(self.request, Request::Read(_) | Request::List(_))
            || matches!(self.answer, Some((_, Err(_))))
    }
}

impl Search<'_> {
    /// Whether the operations that are not `done` can follow `state` in some order.
    fn finishes(&mut self, done: Set, state: State) -> bool {
        if done & self.answered == self.answered {
            return true;
        }
        // An unanswered operation that has not been used can still be, so fewer of them are better.
        let (used, operations) = (done & !self.answered, self.operations);
        let tried = self.tried.entry((done & self.answered, state.clone())).or_default();
        if self.states > STATES_MAX || tried.iter().any(|other| other & !used == 0) {
            return false;
        }
        tried.push(used);
        self.states += 1;

        let mut next = Vec::from_iter((0..operations.len()).filter(|at| done & (1 << at) == 0));
        next.sort_by_key(|at| operations[*at].ended());
        let deadline = operations[next[0]].ended();
        self.furthest = self.furthest.max((deadline, next[0]));
        next.retain(|at| operations[*at].began < deadline);
        // A read that fits now loses nothing by coming first.
        let fits = |it: &Operation| it.only_reads() && it.after(&state).contains(&state);
        if let Some(at) = next.iter().find(|at| fits(&operations[**at])) {
            return self.finishes(done | (1 << at), state);
        }
        next.into_iter().any(|at| {
            operations[at].after(&state).into_iter().any(|it| self.finishes(done | (1 << at), it))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namespace::Versioning;
    use crate::simulation::model::{Content, Guard};

    fn version(size: u64) -> Version {
        let content = Some(Content { size, expires: false, upload: None });
        Version { sequence: Some(size), is_null: true, content, ..Version::default() }
    }

    fn create(key: usize, size: u64) -> Request {
        Request::Put { key, content: version(size).content.unwrap(), guard: Guard::Absent }
    }

    /// When an answer came, and the size of the object in it.
    type Ending = Option<(u64, Option<u64>)>;

    fn is_right(requests: Vec<(Request, u64, Ending)>) -> bool {
        let settings = Settings { versioning: Versioning::NeverEnabled, has_rules: false };
        let operations = requests.into_iter().map(|(request, began, answer)| {
            let answer = answer.map(|(ended, size)| (ended, Ok(size.map(version))));
            Operation { request, settings, began, answer }
        });
        History { operations: operations.collect(), ..History::default() }.check() == Ok(true)
    }

    #[test]
    fn only_one_of_two_conditional_creates_may_win() {
        let first = || (create(0, 1), 1, Some((3, Some(1))));
        assert!(is_right(vec![first(), (create(0, 2), 2, None)]));
        assert!(!is_right(vec![first(), (create(0, 2), 2, Some((4, Some(2))))]));
    }

    #[test]
    fn an_unanswered_rename_may_come_late_but_not_in_parts() {
        let history = |last_read| {
            let pairs = vec![(0, 2), (1, 3)];
            is_right(vec![
                (create(0, 1), 1, Some((2, Some(1)))),
                (create(1, 2), 3, Some((4, Some(2)))),
                (Request::Rename { pairs, guard: Guard::None, token: None }, 5, None),
                (Request::List(0), 6, Some((7, Some(1)))),
                (Request::List(0), 8, Some((9, None))),
                (Request::List(1), 10, Some((11, last_read))),
            ])
        };
        assert!(history(None) && !history(Some(2)));
    }
}
