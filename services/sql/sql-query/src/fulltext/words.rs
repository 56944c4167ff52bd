//! Splits a text into tokens, and says which of them an index holds.

use std::collections::HashSet;
use std::sync::OnceLock;

use sql_types::Collation;

use super::letters::is_word_character;
use crate::schema::TextParser;

/// `innodb_ft_min_token_size` and `innodb_ft_max_token_size`, in characters.
pub(crate) const TOKEN_MIN: usize = 3;
pub(crate) const TOKEN_MAX: usize = 84;

/// InnoDB's default list.
const STOPWORDS: &str = "a about an are as at be by com de en for from how i in is it la of on or \
                         that the this to und was what when where who will with www";

pub(crate) struct Tokenizer {
    pub parser: TextParser,
    collation: Collation,
    stopwords: OnceLock<HashSet<Vec<u8>>>,
}

impl Tokenizer {
    pub fn new(parser: TextParser, collation: Collation) -> Tokenizer {
        Tokenizer { parser, collation, stopwords: OnceLock::new() }
    }

    pub fn is_letter(&self, character: char) -> bool {
        is_word_character(character, self.collation.charset())
    }

    /// Returns the runs of letters and digits.
    pub fn words<'a>(&'a self, text: &'a str) -> impl Iterator<Item = &'a str> {
        text.split(|character| !self.is_letter(character)).filter(|word| !word.is_empty())
    }

    /// Returns all tokens in their order, also those that are not indexed.
    pub fn tokens<'a>(&'a self, text: &'a str) -> Box<dyn Iterator<Item = &'a str> + Send + 'a> {
        match self.parser {
            TextParser::Words => Box::new(self.words(text)),
            TextParser::Ngram => {
                let runs = text.split(|it: char| it.is_ascii() && !self.is_letter(it));
                Box::new(runs.flat_map(bigrams))
            }
        }
    }

    /// Returns bytes that are equal for equal tokens. No key begins with another.
    pub fn key(&self, token: &str) -> Vec<u8> {
        let token = beginning(token, TOKEN_MAX + 1);
        // Only the binary collations keep the case.
        if self.collation.is_exact() { self.sort_key(token) } else { self.lower_key(token) }
    }

    pub fn has_indexed_size(&self, token: &str) -> bool {
        let size = token.chars().take(TOKEN_MAX + 1).count();
        match self.parser {
            TextParser::Words => (TOKEN_MIN..=TOKEN_MAX).contains(&size),
            TextParser::Ngram => size == 2,
        }
    }

    /// `key` is that of the token.
    pub fn is_indexed(&self, token: &str, key: &[u8]) -> bool {
        self.has_indexed_size(token) && !self.has_stopword(token, key)
    }

    /// An ngram is left out even if only one of its characters is a stopword.
    pub fn has_stopword(&self, token: &str, key: &[u8]) -> bool {
        let keys = || STOPWORDS.split(' ').map(|word| self.sort_key(word)).collect();
        let stopwords = self.stopwords.get_or_init(keys);
        let is_listed = |word: &str| stopwords.contains(&self.lower_key(word));
        stopwords.contains(key)
            || self.collation.is_exact() && is_listed(token)
            || self.parser == TextParser::Ngram && token.split_inclusive(|_| true).any(is_listed)
    }

    /// Returns the bytes with which the keys of all words begin that have this prefix.
    pub fn stem(&self, prefix: &str) -> Vec<u8> {
        let prefix = &prefix[..self.collation.steady_beginning(prefix.as_bytes()).len()];
        let mut stem = self.key(prefix);
        for ending in ['z', '\u{4e00}', '\u{fffd}'] {
            let other = self.key(&format!("{prefix}{ending}"));
            stem.truncate(stem.iter().zip(&other).take_while(|(a, b)| a == b).count());
        }
        stem
    }

    /// Returns whether words with one stem can have different prefixes.
    pub fn blurs_prefixes(&self) -> bool {
        self.collation.blurs_beginnings()
    }

    /// Returns whether a word that has the stem of a prefix has the prefix too.
    pub fn confirms_prefix(&self, word: &str, prefix: &str) -> bool {
        !self.blurs_prefixes()
            || self.key(beginning(word, prefix.chars().count())) == self.key(prefix)
    }

    fn lower_key(&self, token: &str) -> Vec<u8> {
        if token.bytes().all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase()) {
            return self.sort_key(token);
        }
        self.sort_key(&String::from_iter(token.chars().map(|it| self.collation.to_lower(it))))
    }

    fn sort_key(&self, token: &str) -> Vec<u8> {
        let mut key = Vec::with_capacity(2 * token.len() + 3);
        self.collation.sort_key(token.as_bytes(), &mut key);
        key
    }
}

/// Returns each pair of neighbouring characters.
pub(crate) fn bigrams(run: &str) -> impl Iterator<Item = &str> {
    let ends = run.char_indices().skip(1).map(|(at, second)| at + second.len_utf8());
    run.char_indices().zip(ends).map(|((start, _), end)| &run[start..end])
}

fn beginning(text: &str, characters: usize) -> &str {
    text.char_indices().nth(characters).map_or(text, |(end, _)| &text[..end])
}
