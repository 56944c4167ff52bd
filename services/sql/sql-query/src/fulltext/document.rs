//! Finds the words and phrases of a query in the text of a row.

use std::collections::{BTreeMap, HashMap};

use resources::memory::Charge;
use sql_types::work::spend;
use sql_types::{Result, Value};

use super::WORD_WORK;
use super::query::{Evidence, Phrase, Query, WordId};
use super::words::Tokenizer;

pub(crate) struct Document {
    counts: Vec<(WordId, u32)>,
    /// If the query has phrases: its words in the order of the text.
    occurrences: Vec<Occurrence>,
    _charge: Charge,
}

struct Occurrence {
    word: WordId,
    column: usize,
    /// How many tokens precede it, in this column and the earlier ones.
    position: usize,
}

impl Document {
    pub fn read(texts: &[Value], query: &Query, tokenizer: &Tokenizer) -> Result<Document> {
        let prefixes = query.words.iter().enumerate();
        let prefixes = prefixes.filter_map(|(id, it)| Some((id, &it.key, it.prefix.as_ref()?)));
        let prefixes = Vec::from_iter(prefixes);
        // As in InnoDB, a prefix counts as often as the first of its words in the index's order.
        let mut firsts = HashMap::<WordId, (Vec<u8>, u32)>::new();
        let (mut counts, mut occurrences) = (BTreeMap::<WordId, u32>::new(), Vec::new());
        let mut charge = Charge::default();
        let tokens = texts.iter().enumerate().flat_map(|(column, text)| {
            tokenizer.tokens(text.as_str().unwrap_or_default()).map(move |token| (column, token))
        });
        for (position, (column, token)) in tokens.enumerate() {
            spend(WORD_WORK + token.len() + prefixes.len())?;
            let key = tokenizer.key(token);
            if let Some(&word) = query.ids.get(&key) {
                if tokenizer.is_indexed(token, &key) {
                    *counts.entry(word).or_default() += 1;
                }
                if query.has_phrases {
                    occurrences.push(Occurrence { word, column, position });
                    if occurrences.len() % 1024 == 0 {
                        charge.grow(2048 * size_of::<Occurrence>())?;
                    }
                }
            }
            for (id, _, prefix) in prefixes.iter().filter(|(_, stem, _)| key.starts_with(stem)) {
                if tokenizer.is_indexed(token, &key) && tokenizer.confirms_prefix(token, prefix) {
                    let first = firsts.entry(*id).or_insert_with(|| (key.clone(), 0));
                    if key < first.0 {
                        *first = (key.clone(), 0);
                    }
                    first.1 += u32::from(key == first.0);
                }
            }
        }
        counts.extend(firsts.into_iter().map(|(id, (_, count))| (id, count)));
        Ok(Document { counts: counts.into_iter().collect(), occurrences, _charge: charge })
    }

    fn has_sequence(&self, sequence: &[WordId]) -> Result<bool> {
        for window in self.occurrences.windows(sequence.len()) {
            let (first, last) = (&window[0], &window[window.len() - 1]);
            let same = window.iter().zip(sequence).take_while(|(it, word)| it.word == **word);
            let same = same.count();
            spend(1 + same)?;
            if same == sequence.len()
                && first.column == last.column
                && last.position - first.position + 1 == same
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn has_passage(&self, words: &[WordId], length_max: usize) -> Result<bool> {
        let mut latest = vec![None; words.len()];
        for Occurrence { word, position, .. } in &self.occurrences {
            spend(1 + words.len())?;
            let Ok(at) = words.binary_search(word) else { continue };
            latest[at] = Some(*position);
            if latest.iter().all(|seen| seen.is_some_and(|seen| position - seen < length_max)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl Evidence for Document {
    fn counts(&self) -> &[(WordId, u32)] {
        &self.counts
    }

    fn has_phrase(&self, phrase: &Phrase, _: bool) -> Result<bool> {
        match phrase.distance {
            Some(distance) => self.has_passage(&phrase.indexed, distance),
            None => self.has_sequence(&phrase.sequence),
        }
    }
}
