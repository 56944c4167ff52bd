//! Searches long texts in steps that can be interrupted.
//!
//! A search of the `regex` crate cannot be stopped, and its time can be the product of the lengths
//! of the pattern and the text. So for a long text, its automata are driven from here. A lazy DFA
//! finds the end of the match, and one for the reversed pattern finds the start. A simulation of the
//! NFA (Pike's VM) finds the groups of a long match. It also takes over where the DFA gives up,
//! which is at `\b` in a text that is not ASCII.

use super::regexp_backtrack::Slots;
use super::regexp_syntax::too_large;
use crate::Result;
use crate::work::{Meter, spend};
use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{self, NFA, State, WhichCaptures};
use regex_automata::util::prefilter::Prefilter;
use regex_automata::util::primitives::StateID;
use regex_automata::{Anchored, Input, MatchKind};
use regex_syntax::hir::Hir;
use std::ops::Range;
use std::rc::Rc;

const BYTE_WORK: usize = 3;
const STATE_WORK: usize = 10;

#[derive(Debug)]
pub(super) struct Automata {
    forward: DFA,
    backward: DFA,
    /// Finds the literals with which every match begins.
    prefilter: Option<Prefilter>,
}

/// The searches in one text.
pub(super) struct Stepwise<'a> {
    automata: &'a Automata,
    text: &'a str,
    forward: Cache,
    backward: Cache,
    meter: Meter,
}

/// What a DFA has found.
pub(super) enum Scan<T> {
    Found(T),
    Nothing,
    GaveUp,
}

/// A path through the NFA, with the offsets of its groups.
type Thread = (StateID, Rc<Slots>);

impl Automata {
    pub fn new(pattern: &Hir) -> Result<Automata> {
        let build = |nfa: thompson::Config, kind| {
            let nfa = NFA::compiler().configure(nfa).build_from_hir(pattern).ok()?;
            let config = DFA::config().match_kind(kind).unicode_word_boundary(true);
            DFA::builder()
                .configure(config.skip_cache_capacity_check(true))
                .build_from_nfa(nfa)
                .ok()
        };
        let reversed = NFA::config().reverse(true).which_captures(WhichCaptures::None);
        let prefilter = Prefilter::from_hir_prefix(MatchKind::LeftmostFirst, pattern);
        Ok(Automata {
            forward: build(NFA::config(), MatchKind::LeftmostFirst).ok_or_else(too_large)?,
            backward: build(reversed, MatchKind::All).ok_or_else(too_large)?,
            prefilter: prefilter.filter(Prefilter::is_fast),
        })
    }

    pub fn search<'a>(&'a self, text: &'a str) -> Stepwise<'a> {
        let (forward, backward) = (self.forward.create_cache(), self.backward.create_cache());
        Stepwise { automata: self, text, forward, backward, meter: Meter::default() }
    }
}

impl Stepwise<'_> {
    /// The end of the first match from `start` on. With `is_any`, it may be that of any match.
    pub fn end(&mut self, mut start: usize, is_any: bool) -> Result<Scan<usize>> {
        let (dfa, text) = (&self.automata.forward, self.text.as_bytes());
        if let Some(prefilter) = &self.automata.prefilter {
            let Some(first) = prefilter.find(text, (start..text.len()).into()) else {
                return Ok(Scan::Nothing);
            };
            start = first.start;
        }
        let first = dfa.start_state_forward(&mut self.forward, &Input::new(text).range(start..));
        // A DFA reports a match one byte late, so it reads a byte beyond, or the end of the text.
        let steps = (start..=text.len()).map(|at| (at, text.get(at).copied()));
        scan(dfa, &mut self.forward, first.ok(), steps, is_any, &self.meter)
    }

    /// The first match from `start` on.
    pub fn find(&mut self, start: usize) -> Result<Scan<Range<usize>>> {
        let end = match self.end(start, false)? {
            Scan::Found(end) => end,
            Scan::Nothing => return Ok(Scan::Nothing),
            Scan::GaveUp => return Ok(Scan::GaveUp),
        };
        let (dfa, text) = (&self.automata.backward, self.text.as_bytes());
        let input = Input::new(text).range(start..end).anchored(Anchored::Yes);
        let first = dfa.start_state_reverse(&mut self.backward, &input);
        let steps = (start..=end).rev().map(|at| (at, text[..at].last().copied()));
        Ok(match scan(dfa, &mut self.backward, first.ok(), steps, false, &self.meter)? {
            Scan::Found(start) => Scan::Found(start..end),
            Scan::Nothing | Scan::GaveUp => Scan::GaveUp,
        })
    }

    /// The groups of the first match from `start` on.
    pub fn simulate(&self, start: usize) -> Result<Option<Slots>> {
        let (nfa, text) = (self.automata.forward.get_nfa(), self.text.as_bytes());
        let unset = Rc::new(vec![None; nfa.group_info().slot_len()]);
        let (slot_bytes, meter) = (size_of_val(&unset[..]), Meter::default());
        // The offset at which each state was last visited. Its first visitor has priority.
        let mut visited = vec![usize::MAX; nfa.states().len()];
        spend(visited.len())?;
        let (mut threads, mut next, mut found) = (Vec::<Thread>::new(), Vec::new(), None);
        for at in start..=text.len() {
            if found.is_none() && self.text.is_char_boundary(at) {
                threads.push((nfa.start_anchored(), unset.clone()));
            } else if found.is_some() && threads.is_empty() {
                break;
            }
            threads.reverse();
            let byte = text.get(at).copied();
            while let Some((state, mut slots)) = threads.pop() {
                spend(STATE_WORK)?;
                if std::mem::replace(&mut visited[state.as_usize()], at) == at {
                    continue;
                }
                let target = match nfa.state(state) {
                    State::ByteRange { trans } => {
                        byte.filter(|&byte| trans.matches_byte(byte)).map(|_| trans.next)
                    }
                    State::Sparse(all) => byte.and_then(|byte| all.matches_byte(byte)),
                    State::Dense(all) => byte.and_then(|byte| all.matches_byte(byte)),
                    State::Look { look, next } => {
                        let holds = nfa.look_matcher().matches(*look, text, at);
                        threads.extend(holds.then_some((*next, slots)));
                        continue;
                    }
                    State::Union { alternates } => {
                        threads.extend(alternates.iter().rev().map(|&it| (it, slots.clone())));
                        continue;
                    }
                    State::BinaryUnion { alt1, alt2 } => {
                        threads.extend([(*alt2, slots.clone()), (*alt1, slots)]);
                        continue;
                    }
                    State::Capture { next: target, slot, .. } => {
                        spend(slot_bytes)?;
                        meter.hold(slot_bytes * (threads.len() + next.len()))?;
                        Rc::make_mut(&mut slots)[slot.as_usize()] = Some(at);
                        threads.push((*target, slots));
                        continue;
                    }
                    State::Match { .. } => {
                        found = Some(slots);
                        threads.clear();
                        continue;
                    }
                    State::Fail => None,
                };
                next.extend(target.map(|target| (target, slots)));
            }
            std::mem::swap(&mut threads, &mut next);
        }
        Ok(found.map(Rc::unwrap_or_clone))
    }
}

/// Feeds a DFA bytes, each with the offset of the match that it may report. Returns the last such
/// offset, or the first if `is_any`.
fn scan(
    dfa: &DFA,
    cache: &mut Cache,
    first: Option<LazyStateID>,
    steps: impl Iterator<Item = (usize, Option<u8>)>,
    is_any: bool,
    meter: &Meter,
) -> Result<Scan<usize>> {
    let (Some(mut state), mut found) = (first, Scan::Nothing) else { return Ok(Scan::GaveUp) };
    for (at, byte) in steps {
        spend(BYTE_WORK)?;
        let known = byte.filter(|_| !state.is_tagged());
        let known = known.map(|byte| dfa.next_state_untagged(cache, state, byte));
        state = match known.filter(|next| !next.is_unknown()) {
            Some(next) => next,
            None => {
                // A new state costs up to a step for each state of the NFA.
                spend(STATE_WORK * dfa.get_nfa().states().len())?;
                meter.hold(2 * cache.memory_usage())?;
                let next = match byte {
                    Some(byte) => dfa.next_state(cache, state, byte),
                    None => dfa.next_eoi_state(cache, state),
                };
                let Ok(next) = next else { return Ok(Scan::GaveUp) };
                next
            }
        };
        if state.is_quit() {
            return Ok(Scan::GaveUp);
        } else if state.is_match() {
            found = Scan::Found(at);
        }
        if state.is_dead() || is_any && state.is_match() {
            break;
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::random::Random;

    #[test]
    fn the_matches_are_those_of_the_regex_crate() {
        let mut random = Random::new(4);
        let parts = r"a b é . a* .*? (a|ab) (b+) (?:a|(é))+ (a?){2} \b \B ^ $ (?m:^) (?m:$) | [^a]";
        let parts: Vec<&str> = parts.split(' ').collect();
        for _ in 0..300 {
            let pattern: String = (0..3).map(|_| *random.pick(&parts).unwrap()).collect();
            let regex = regex::Regex::new(&pattern).unwrap();
            let automata = Automata::new(&regex_syntax::parse(&pattern).unwrap()).unwrap();
            for _ in 0..10 {
                let letters = ['a', 'a', 'b', 'b', ' ', '\n', 'é'];
                let text: String = (0..6).map(|_| *random.pick(&letters).unwrap()).collect();
                let start = text.floor_char_boundary(random.between(0, 6) as usize);
                let (mut groups, mut search) = (regex.capture_locations(), automata.search(&text));
                let whole = regex.captures_read_at(&mut groups, &text, start).map(|it| it.range());
                let slots = (0..groups.len()).map(|at| groups.get(at).unzip());
                let slots = whole.as_ref().map(|_| slots.flat_map(|(a, b)| [a, b]).collect());
                let case = format!("{pattern} in {text:?} from {start}");
                assert_eq!(search.simulate(start).unwrap(), slots, "{case}");
                match search.find(start).unwrap() {
                    Scan::Found(range) => assert_eq!(Some(range), whole, "{case}"),
                    Scan::Nothing => assert_eq!(None, whole, "{case}"),
                    Scan::GaveUp => assert!(!text.is_ascii(), "{case}"),
                }
            }
        }
    }
}
