//! A parsed query, and the relevance that it gives a row.
//!
//! InnoDB applies the terms of a query one after the other to a set of rows. Whether one row ends up
//! in the set does not depend on the others, so the same steps are applied to a single row here.

use std::collections::HashMap;

use sql_types::work::spend;
use sql_types::{Error, Result};

use super::WORD_WORK;
use super::words::Tokenizer;

/// InnoDB's limit on nested parentheses.
const DEPTH_MAX: usize = 32;
/// The most words that the text of a query may have.
const WORDS_MAX: usize = 10_000;

/// A position in [`Query::words`].
pub(crate) type WordId = usize;

#[derive(Default)]
pub(crate) struct Query {
    pub words: Vec<Word>,
    /// The words that are not prefixes, by their keys.
    pub ids: HashMap<Vec<u8>, WordId>,
    pub steps: Vec<Step>,
    pub has_phrases: bool,
    /// How many words the text has, with repetitions.
    size: usize,
}

pub(crate) struct Word {
    /// Its key, or the stem of a prefix.
    pub key: Vec<u8>,
    pub prefix: Option<String>,
}

pub(crate) type Step = (Operator, Operand);

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Operator {
    Optional,
    /// `+`
    Required,
    /// `-`
    Excluded,
    /// `>`
    Raised,
    /// `<`
    Lowered,
    /// `~`
    Negated,
}

pub(crate) enum Operand {
    Word(WordId),
    Phrase(Phrase),
    Group(Vec<Step>),
}

pub(crate) struct Phrase {
    /// All its tokens from the first that is indexed.
    pub sequence: Vec<WordId>,
    /// Those that are indexed, sorted and once each.
    pub indexed: Vec<WordId>,
    /// For `@n`: the most words that a passage with all of `indexed` may have.
    pub distance: Option<usize>,
}

/// What is known about a row.
pub(crate) trait Evidence {
    /// The query's words that it has, each with how often, sorted by id.
    fn counts(&self) -> &[(WordId, u32)];

    /// Whether it has a phrase whose words it has. `is_wanted` is false where that would exclude it.
    fn has_phrase(&self, phrase: &Phrase, is_wanted: bool) -> Result<bool>;

    fn count(&self, word: WordId) -> u32 {
        let counts = self.counts();
        counts.binary_search_by_key(&word, |(id, _)| *id).map_or(0, |at| counts[at].1)
    }
}

/// A row that is in the set.
#[derive(Default)]
struct Hit {
    /// What `>`, `<` and `~` have added, between -1 and 1.
    bonus: f32,
    words: Vec<WordId>,
}

impl Operator {
    pub fn written(sign: char) -> Option<Operator> {
        Some(match sign {
            '+' => Operator::Required,
            '-' => Operator::Excluded,
            '>' => Operator::Raised,
            '<' => Operator::Lowered,
            '~' => Operator::Negated,
            _ => return None,
        })
    }

    /// Steps are applied in the order of this number.
    pub fn pass(self) -> u8 {
        match self {
            Operator::Required => 1,
            Operator::Excluded => 2,
            _ => 0,
        }
    }
}

impl Query {
    pub fn word(&mut self, token: &str, tokenizer: &Tokenizer) -> Result<WordId> {
        self.grow()?;
        Ok(self.intern(tokenizer.key(token)))
    }

    pub fn prefix(&mut self, token: &str, tokenizer: &Tokenizer) -> Result<WordId> {
        self.grow()?;
        self.words.push(Word { key: tokenizer.stem(token), prefix: Some(token.to_owned()) });
        Ok(self.words.len() - 1)
    }

    pub fn intern(&mut self, key: Vec<u8>) -> WordId {
        *self.ids.entry(key).or_insert_with_key(|key| {
            self.words.push(Word { key: key.clone(), prefix: None });
            self.words.len() - 1
        })
    }

    /// `counts` says of a token whether a row must have it in the index.
    pub fn phrase<'t>(
        &mut self,
        tokens: impl Iterator<Item = &'t str>,
        distance: Option<usize>,
        tokenizer: &Tokenizer,
        counts: impl Fn(&str) -> bool,
    ) -> Result<Operand> {
        let (mut sequence, mut indexed) = (Vec::new(), Vec::new());
        for token in tokens {
            let word = self.word(token, tokenizer)?;
            indexed.extend(counts(token).then_some(word));
            sequence.extend((!indexed.is_empty()).then_some(word));
        }
        indexed.sort_unstable();
        indexed.dedup();
        Ok(match sequence[..] {
            [] => Operand::Group(Vec::new()),
            [word] => Operand::Word(word),
            _ => {
                self.has_phrases = true;
                Operand::Phrase(Phrase { sequence, indexed, distance })
            }
        })
    }

    /// Returns whether a row matches exactly if it has any of the words.
    pub fn is_plain(&self) -> bool {
        !self.has_phrases
            && self.steps.iter().all(|it| matches!(it, (Operator::Optional, Operand::Word(_))))
    }

    /// Returns the relevance of a row that matches. `weights` has one for each word.
    pub fn rank(&self, row: &dyn Evidence, weights: &[f64]) -> Result<Option<f32>> {
        let Some(Hit { bonus, mut words }) = apply(&self.steps, row, true)? else {
            return Ok(None);
        };
        words.sort_unstable();
        words.dedup();
        Ok(Some(sum(bonus, words.into_iter().map(|word| (word, row.count(word))), weights)))
    }

    fn grow(&mut self) -> Result<()> {
        self.size += 1;
        if self.size > WORDS_MAX {
            let message = format!("A full-text query may have at most {WORDS_MAX} words");
            return Err(Error::new(1210, message));
        }
        spend(WORD_WORK)
    }
}

/// Adds up in single precision, as InnoDB does.
pub(crate) fn sum(bonus: f32, counts: impl Iterator<Item = (WordId, u32)>, weights: &[f64]) -> f32 {
    counts.fold(bonus, |rank, (word, count)| rank + (f64::from(count) * weights[word]) as f32)
}

pub(crate) fn check_depth(depth: usize) -> Result<()> {
    if depth > DEPTH_MAX {
        let message = format!("A full-text query may nest at most {DEPTH_MAX} parentheses");
        return Err(Error::new(1210, message));
    }
    Ok(())
}

fn apply(steps: &[Step], row: &dyn Evidence, is_wanted: bool) -> Result<Option<Hit>> {
    spend(10 * steps.len())?;
    let (mut hit, mut has_required) = (None::<Hit>, false);
    for (operator, operand) in steps {
        let found = find(operand, row, is_wanted != (*operator == Operator::Excluded))?;
        hit = match (operator, hit, found) {
            (Operator::Required, _, None) | (Operator::Excluded, _, Some(_)) => None,
            (Operator::Required, None, _) if has_required => None,
            (Operator::Negated, None, _) => None,
            (_, hit, None) => hit,
            (_, hit, Some(found)) => Some(merge(*operator, hit, found)),
        };
        has_required |= *operator == Operator::Required;
    }
    Ok(hit)
}

fn find(operand: &Operand, row: &dyn Evidence, is_wanted: bool) -> Result<Option<Hit>> {
    let words = match operand {
        Operand::Group(steps) => return apply(steps, row, is_wanted),
        Operand::Word(word) => (row.count(*word) > 0).then(|| vec![*word]),
        Operand::Phrase(phrase) => {
            let has_words = phrase.indexed.iter().all(|word| row.count(*word) > 0);
            (has_words && row.has_phrase(phrase, is_wanted)?).then(|| phrase.indexed.clone())
        }
    };
    Ok(words.map(|words| Hit { bonus: 0.0, words }))
}

fn merge(operator: Operator, hit: Option<Hit>, found: Hit) -> Hit {
    let inherited = if hit.is_none() || operator == Operator::Required { found.bonus } else { 0.0 };
    let change = match operator {
        Operator::Raised => 1.0,
        Operator::Lowered | Operator::Negated => -1.0,
        _ => 0.0,
    };
    let mut hit = hit.unwrap_or_default();
    hit.bonus = (hit.bonus + inherited + change).clamp(-1.0, 1.0);
    hit.words.extend(found.words);
    hit
}
