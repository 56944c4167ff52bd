//! Parses the text after AGAINST for an index of ngrams.
//!
//! In natural language mode, every ngram is an optional word. In boolean mode, each word is the
//! phrase of its ngrams. An operator counts only after a space, there is no `@`, and no text is a
//! syntax error: one with unbalanced parentheses finds nothing.

use sql_types::Result;

use super::query::{Operand, Operator, Query, Step, check_depth};
use super::words::{Tokenizer, bigrams};

struct Parser<'a> {
    rest: &'a str,
    follows_space: bool,
    is_balanced: bool,
    tokenizer: &'a Tokenizer,
    query: Query,
}

pub(crate) fn parse(text: &str, is_boolean: bool, tokenizer: &Tokenizer) -> Result<Query> {
    let mut query = Query::default();
    if !is_boolean {
        for token in tokenizer.tokens(text) {
            let word = query.word(token, tokenizer)?;
            query.steps.push((Operator::Optional, Operand::Word(word)));
        }
        return Ok(query);
    }
    let mut parser =
        Parser { rest: text, follows_space: true, is_balanced: true, tokenizer, query };
    parser.query.steps = parser.list(0)?;
    Ok(if parser.is_balanced { parser.query } else { Query::default() })
}

impl Parser<'_> {
    /// Reads up to the end of a group, and returns its steps in the order in which they apply.
    fn list(&mut self, depth: usize) -> Result<Vec<Step>> {
        check_depth(depth)?;
        let (mut steps, mut operator) = (Vec::new(), Operator::Optional);
        let is_closed = loop {
            sql_types::work::spend(20)?;
            let Some(first) = self.rest.chars().next() else { break false };
            let operand = if self.tokenizer.is_letter(first) {
                Some(self.word()?)
            } else {
                self.rest = &self.rest[first.len_utf8()..];
                match (first, Operator::written(first)) {
                    (')', _) => break true,
                    ('(', _) => Some(Operand::Group(self.list(depth + 1)?)),
                    ('"', _) => Some(self.quoted()?),
                    (_, Some(written)) if self.follows_space => {
                        if written.pass() > 0 || operator.pass() == 0 {
                            operator = written;
                        }
                        continue;
                    }
                    _ => {
                        self.follows_space = first == ' ';
                        None
                    }
                }
            };
            steps.extend(operand.map(|operand| (operator, operand)));
            operator = Operator::Optional;
        };
        self.is_balanced &= is_closed == (depth > 0);
        steps.sort_by_key(|(operator, _)| operator.pass());
        Ok(steps)
    }

    fn word(&mut self) -> Result<Operand> {
        let end = self.rest.find(|it| !self.tokenizer.is_letter(it)).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        (self.rest, self.follows_space) = (rest.strip_prefix('*').unwrap_or(rest), false);
        if rest.starts_with('*') && bigrams(word).next().is_none() {
            return self.query.prefix(word, self.tokenizer).map(Operand::Word);
        }
        self.phrase(word)
    }

    fn quoted(&mut self) -> Result<Operand> {
        let (text, rest) = self.rest.split_once('"').unwrap_or((self.rest, ""));
        (self.rest, self.follows_space) = (rest, false);
        self.phrase(text)
    }

    /// A word of one character is a token that no row has.
    fn phrase(&mut self, text: &str) -> Result<Operand> {
        let tokenizer = self.tokenizer;
        let is_single = |word: &str| word.chars().nth(1).is_none();
        let words = tokenizer.words(text);
        let tokens = words.flat_map(|it| bigrams(it).chain(is_single(it).then_some(it)));
        let counts = |token: &str| !tokenizer.has_stopword(token, &tokenizer.key(token));
        self.query.phrase(tokens, None, tokenizer, counts)
    }
}
