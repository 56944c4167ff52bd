//! Guesses which rows a script's loop will read next.
//!
//! A script cannot wait for a row that is on disk or on another shard. It runs again from its start
//! once the row is there, so a loop that discovers one key per iteration would take quadratic time.
//! A run that has missed a row is discarded anyway, so it is free to speculate: it finds where the
//! missing key came from, and repeats the same calls for the elements that follow.
//!
//! ```text
//! ZRANGE index 0 -1   -> a b c d
//! HGET job:a owner    -> u7
//! GET user:u7         missing; "u7" came from the HGET, and its "a" from the ZRANGE
//!                     so it tries HGET job:b owner, GET user:<that answer>, and so on
//! ```
//!
//! Each guess covers twice as many elements as the script has made calls, so the number of runs
//! grows with the logarithm of the loop's length. A wrong guess only fetches a row in vain.

use super::Call;
use super::call::changes_elements;
use crate::keyspace::Answer;
use crate::keyspace::number::parse_integer;
use base::Bytes;

/// Calls that are remembered. The newest half always is; of the others, those with long answers.
const CALLS_MAX: usize = 32;
/// Calls between a list and the key that is derived from one of its elements.
const CHAIN_MAX: usize = 3;
/// Elements that a guess covers at least.
const GUESSES_MIN: usize = 16;

/// The recent calls of a script, oldest first.
#[derive(Debug, Default)]
pub(super) struct Prefetcher {
    calls: Vec<Past>,
    count: usize,
    has_guessed: bool,
}

#[derive(Debug)]
struct Past {
    args: Vec<Bytes>,
    /// The strings of its answer.
    words: Vec<Bytes>,
}

/// A call's arguments contain this word of an earlier call's answer.
#[derive(Clone, Copy, Debug)]
struct Source {
    call: usize,
    word: usize,
}

impl Prefetcher {
    /// Notes a call that the script made, and guesses if it is the first to miss a row.
    pub(super) fn called(&mut self, on: &mut Call, args: &[Bytes], answer: &Answer) {
        // Most scripts run once, and pay nothing for this.
        if self.has_guessed || !on.executor.runs_again() {
            return;
        }
        if self.calls.is_empty() {
            self.calls.push(Past { args: Vec::new(), words: on.args[2..].to_vec() });
        }
        self.count += 1;
        if on.executor.lacks_rows() {
            self.has_guessed = true;
            return self.guess(on, args);
        }
        self.calls.push(Past { args: args.to_vec(), words: words_of(answer) });
        if self.calls.len() > CALLS_MAX {
            let shortest = (0..CALLS_MAX / 2).min_by_key(|at| self.calls[*at].words.len());
            self.calls.remove(shortest.unwrap_or(0));
        }
    }

    fn guess(&self, on: &mut Call, missed: &[Bytes]) {
        let count = GUESSES_MIN.max(2 * self.count);
        let mut chain = Vec::new();
        let (mut args, mut before) = (missed, self.calls.len());
        while chain.len() < CHAIN_MAX
            && let Some(source) = self.source_of(args, before)
        {
            chain.push(source);
            (args, before) = (&self.calls[source.call].args, source.call);
        }
        // The loop goes over the longest answer on the way.
        let longest = (0..chain.len()).max_by_key(|at| self.calls[chain[*at].call].words.len());
        if let Some(at) = longest {
            let Source { call, word } = chain[at];
            for element in self.calls[call].words[word + 1..].iter().take(count) {
                self.replay(on, &chain[..=at], element.clone(), missed);
            }
        }
        // Or it takes its elements one by one, as with LPOP.
        let pops = |source: &Source| {
            (on.lookup)(&self.calls[source.call].args)
                .is_some_and(|spec| changes_elements(spec.name))
        };
        let has_args = |source: &Source| !self.calls[source.call].args.is_empty();
        if let Some(at) = chain.iter().position(|source| has_args(source) && pops(source)) {
            for _ in 0..count {
                let Some(element) = self.word_of(on, &self.calls[chain[at].call].args, chain[at])
                else {
                    break;
                };
                self.replay(on, &chain[..=at], element, missed);
            }
        }
        // Or it counts.
        if let Some((digits, number)) = self.counter_in(missed) {
            for next in (number..).skip(1).take(count) {
                on.call(&replaced(missed, &digits, next.to_string().as_bytes()));
            }
        }
    }

    /// The longest word in `args` that one of the first `before` calls answered.
    fn source_of(&self, args: &[Bytes], before: usize) -> Option<Source> {
        let (mut best, mut length) = (None, 1);
        for (call, past) in self.calls[..before].iter().enumerate() {
            for (word, text) in past.words.iter().enumerate().rev() {
                if text.len() >= length && names(args).any(|arg| find(arg, text).is_some()) {
                    (best, length) = (Some(Source { call, word }), text.len());
                }
            }
        }
        best
    }

    /// The last number in the key of `args`, if an earlier call had the number before it there.
    fn counter_in(&self, args: &[Bytes]) -> Option<(Bytes, u64)> {
        let key = args.get(1)?;
        let end = key.iter().rposition(u8::is_ascii_digit)? + 1;
        let start = key[..end].iter().rposition(|it| !it.is_ascii_digit()).map_or(0, |at| at + 1);
        let digits = key.slice(start..end);
        let number = u64::try_from(parse_integer(&digits)?).ok()?;
        let previous = replaced(args, &digits, number.checked_sub(1)?.to_string().as_bytes());
        let counts = self.calls.iter().any(|past| past.args.get(..2) == previous.get(..2));
        counts.then_some((digits, number))
    }

    /// Makes the calls that lead from the last source in `chain` to `missed`, for another element.
    fn replay(&self, on: &mut Call, chain: &[Source], mut element: Bytes, missed: &[Bytes]) {
        let word = |source: Source| &self.calls[source.call].words[source.word];
        for pair in chain.windows(2).rev() {
            let args = replaced(&self.calls[pair[0].call].args, word(pair[1]), &element);
            let Some(next) = self.word_of(on, &args, pair[0]) else { return };
            element = next;
        }
        on.call(&replaced(missed, word(chain[0]), &element));
    }

    /// Makes a call, and returns the word of its answer that stands where that of `source` did.
    fn word_of(&self, on: &mut Call, args: &[Bytes], source: Source) -> Option<Bytes> {
        words_of(&on.call(args)).into_iter().nth(source.word)
    }
}

fn words_of(answer: &Answer) -> Vec<Bytes> {
    match answer {
        Answer::Bytes(word) => vec![word.clone()],
        answer => answer.items().iter().flat_map(words_of).collect(),
    }
}

/// The arguments that decide which rows a call reads: its key, and a field or member.
fn names(args: &[Bytes]) -> impl Iterator<Item = &Bytes> {
    args.iter().skip(1).take(3).filter(|arg| arg.len() <= 512)
}

fn find(text: &[u8], word: &[u8]) -> Option<usize> {
    text.windows(word.len()).rposition(|part| part == word)
}

/// Replaces the last `old` in each argument after the command's name.
fn replaced(args: &[Bytes], old: &[u8], new: &[u8]) -> Vec<Bytes> {
    let replace = |(place, arg): (usize, &Bytes)| match find(arg, old).filter(|_| place > 0) {
        Some(at) => [&arg[..at], new, &arg[at + old.len()..]].concat().into(),
        None => arg.clone(),
    };
    args.iter().enumerate().map(replace).collect()
}
