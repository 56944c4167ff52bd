//! FULLTEXT indexes and `MATCH … AGAINST`, with InnoDB's rules.
//!
//! ```text
//! document  t | table id | index id | 0 | primary key         ->  nothing
//! posting   t | table id | index id | 1 | word | primary key  ->  format 1 | count | length | text
//! ```
//!
//! A word is stored as its sort key, of which `length` is the size. `count` says how often the row
//! has it. `text` is there only for collations whose keys do not show which words begin alike.
//! Every key contains the primary key, so writers of different rows never meet, and whoever holds
//! a row's lock may write its postings.
//!
//! The relevance of a row depends only on its own text and on one weight for each word of the
//! query. The executor reads the postings of those words, which give the weights and the rows that
//! may match. Those rows are then checked like any others, so phrases need no stored positions, and
//! a locking read judges the version that it has locked.
//!
//! | module | what it does |
//! | --- | --- |
//! | `letters`, `words` | split a text into words |
//! | `query` | holds a parsed query, and ranks a row |
//! | `syntax`, `ngram_syntax` | parse the text after AGAINST |
//! | `document` | finds a query's words and phrases in a row |

pub(crate) mod document;
mod letters;
mod ngram_syntax;
pub(crate) mod query;
pub(crate) mod syntax;
mod words;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use resources::memory::Charge;
use sql_types::work::spend;
use sql_types::{Error, Result, Value};

use crate::schema::{INDEX_PREFIX_BYTES, Index, IndexId, IndexState, Table, TableId, index_prefix};
use crate::syntax::tree::SearchMode;
use words::Tokenizer;

pub(crate) const DOCUMENT: u8 = 0;
pub(crate) const POSTING: u8 = 1;
const POSTING_FORMAT: u8 = 1;
/// What a word takes in a map beyond its key.
pub(crate) const WORD_BYTES: usize = 160;
/// The work of finding a word and computing its key.
pub(crate) const WORD_WORK: usize = 100;

/// A FULLTEXT index that names its columns by position.
pub(crate) struct TextIndex {
    pub table: TableId,
    pub id: IndexId,
    pub name: String,
    pub columns: Vec<usize>,
    pub state: IndexState,
    pub tokenizer: Tokenizer,
}

/// A `MATCH … AGAINST`. The arguments of its expression are the query, and then the index's columns.
pub(crate) struct Match {
    pub index: Arc<TextIndex>,
    pub mode: SearchMode,
    pub table: Arc<Table>,
    /// The number of rows that the statistics give.
    pub table_rows: u64,
}

/// The keys and values that one row has in one index.
#[derive(Default)]
pub(crate) struct Postings {
    pub entries: BTreeMap<Bytes, Bytes>,
    _charge: Charge,
}

/// One word of one row.
pub(crate) struct Posting<'a> {
    pub primary_key: &'a [u8],
    pub count: u32,
    /// Empty unless the tokenizer needs it to recognize prefixes.
    pub text: &'a str,
}

impl TextIndex {
    /// Returns `None` for another kind of index.
    pub fn new(table: &Table, index: &Index) -> Option<TextIndex> {
        let parser = index.fulltext?;
        let columns = Vec::from_iter(index.parts.iter().map(|part| table.position(part.column)));
        let tokenizer = Tokenizer::new(parser, table.columns[columns[0]].ty.collation);
        let Index { id, state, .. } = *index;
        Some(TextIndex { table: table.id, id, name: index.name.clone(), columns, state, tokenizer })
    }

    /// Returns whether two versions of a row have the same text.
    pub fn has_same_text(&self, a: &[Value], b: &[Value]) -> bool {
        self.columns.iter().all(|&at| a[at] == b[at])
    }

    pub fn postings(&self, row_key: &[u8], row: &[Value]) -> Result<Postings> {
        let primary_key = &row_key[INDEX_PREFIX_BYTES..];
        let (mut words, mut charge) = (BTreeMap::<Vec<u8>, (u32, &str)>::new(), Charge::default());
        let texts = self.columns.iter().filter_map(|&at| row[at].as_str());
        for token in texts.flat_map(|text| self.tokenizer.tokens(text)) {
            spend(WORD_WORK + token.len())?;
            let key = self.tokenizer.key(token);
            if let Some((count, _)) = words.get_mut(&key) {
                *count += u32::from(self.tokenizer.has_indexed_size(token));
            } else if self.tokenizer.is_indexed(token, &key) {
                charge.grow(WORD_BYTES + 2 * key.len() + primary_key.len())?;
                words.insert(key, (1, token));
            }
        }
        let mut entries = BTreeMap::from([(self.key(DOCUMENT, primary_key, &[]), Bytes::new())]);
        for (word, (count, text)) in words {
            let text = if self.tokenizer.blurs_prefixes() { text.as_bytes() } else { &[] };
            let (count, length) = (count.to_be_bytes(), (word.len() as u16).to_be_bytes());
            let value = [&[POSTING_FORMAT][..], &count, &length, text].concat();
            entries.insert(self.key(POSTING, &word, primary_key), value.into());
        }
        Ok(Postings { entries, _charge: charge })
    }

    pub fn key(&self, kind: u8, first: &[u8], second: &[u8]) -> Bytes {
        [&index_prefix(self.table, self.id)[..], &[kind], first, second].concat().into()
    }

    pub fn decode<'a>(&self, key: &'a [u8], value: &'a [u8]) -> Result<Posting<'a>> {
        if let [POSTING_FORMAT, a, b, c, d, high, low, ref text @ ..] = *value
            && let start = INDEX_PREFIX_BYTES + 1 + usize::from(u16::from_be_bytes([high, low]))
            && let (Some(primary_key), Ok(text)) = (key.get(start..), str::from_utf8(text))
        {
            return Ok(Posting { primary_key, count: u32::from_be_bytes([a, b, c, d]), text });
        }
        Err(Error::new(1712, format!("Index '{}' is corrupted; run CHECK TABLE", self.name)))
    }
}
