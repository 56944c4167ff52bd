//! Reads the postings of a query, which give the weights of its words and the rows that may match.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::future::try_join_all;
use sql_store::{Direction, Isolation, KeyRange, View};
use sql_types::work::{self, spend};
use sql_types::{Result, Value};

use super::memory::Reservation;
use super::run::Run;
use crate::errors::store_error;
use crate::fulltext::document::Document;
use crate::fulltext::query::{Evidence, Operand, Operator, Phrase, Query, WordId, sum};
use crate::fulltext::{DOCUMENT, Match, POSTING, TextIndex, WORD_BYTES, WORD_WORK, syntax};
use crate::layout::Decoder;
use crate::schema::{IndexId, TableId, index_prefix};
use crate::syntax::tree::SearchMode;

/// A table is counted up to this size. The statistics give the size of a larger one.
const COUNTED_ROWS_MAX: usize = 1000;
const WORDS_AT_ONCE: usize = 32;
const PAGE_ROWS: usize = 256;
/// What a row that may match takes, here and in its scan, beyond its key.
const ROW_BYTES: usize = 250;
const USER: &str = "a full-text search";

/// The searches of one running statement.
#[derive(Default)]
pub(crate) struct Searches(HashMap<SearchKey, Vec<Arc<Search>>>);

/// An index, a mode and the text of a query.
type SearchKey = (TableId, IndexId, SearchMode, Vec<u8>);

pub(crate) struct Search {
    index: Arc<TextIndex>,
    query: Query,
    is_plain: bool,
    weights: Vec<f64>,
    /// The keys of the rows that may match, with their relevance as far as postings show it.
    ranks: HashMap<Bytes, f32>,
    /// Whether it has read the newest postings, and not those of the snapshot.
    is_newest: bool,
    /// Whether `ranks` is right for all rows of the snapshot.
    is_exact: bool,
    /// The last text whose relevance is known. A statement often asks for it several times.
    last: Mutex<(Vec<Value>, f32)>,
    reservation: Reservation,
}

/// The words that postings show in a row.
struct Counts(Vec<(WordId, u32)>);

impl Evidence for Counts {
    fn counts(&self) -> &[(WordId, u32)] {
        &self.0
    }

    /// The answer that keeps the row among the candidates.
    fn has_phrase(&self, _: &Phrase, is_wanted: bool) -> Result<bool> {
        Ok(is_wanted)
    }
}

impl Run<'_> {
    /// Returns the search for a text, and runs it if this statement has not. A scan names the
    /// view that it reads. For a relevance alone, a search of either will do.
    pub async fn search(
        &mut self,
        of: &Match,
        text: &Value,
        view: Option<View>,
    ) -> Result<Arc<Search>> {
        let mut text = if text.is_null() { Vec::new() } else { text.to_bytes(self.cx).to_vec() };
        spend(text.len())?;
        // As in MySQL, a query ends at a NUL byte.
        text.truncate(text.iter().position(|byte| *byte == 0).unwrap_or(text.len()));
        let (key, is_newest) =
            ((of.index.table, of.index.id, of.mode, text), view == Some(View::Newest));
        let mut known = self.searches.0.get(&key).into_iter().flatten();
        if let Some(known) = known.find(|it| view.is_none() || it.is_newest == is_newest) {
            return Ok(known.clone());
        }
        self.session.count_index_read(of.index.table, of.index.id);
        let text = String::from_utf8_lossy(&key.3);
        let search = Arc::new(Box::pin(Search::run(of, &text, is_newest, self)).await?);
        self.searches.0.entry(key).or_default().push(search.clone());
        Ok(search)
    }
}

impl Search {
    /// Returns the keys of the rows that may match, the most relevant first.
    pub fn candidates(&self) -> Result<Vec<Bytes>> {
        let mut rows = Vec::from_iter(self.ranks.iter());
        work::sort_by(&mut rows, |a, b| b.1.total_cmp(a.1).then_with(|| a.0.cmp(b.0)))?;
        Ok(rows.into_iter().map(|(key, _)| key.clone()).collect())
    }

    /// Learns the columns of a candidate, which spares [`Search::rank`] reading their words.
    pub fn recognize(&self, key: &Bytes, row: &[Value]) {
        if let Some(rank) = self.ranks.get(key).filter(|_| self.is_exact) {
            *self.last() = (self.index.columns.iter().map(|&at| row[at].clone()).collect(), *rank);
        }
    }

    /// Returns the relevance of the values of the index's columns, which is 0 unless they match.
    pub fn rank(&self, texts: &[Value]) -> Result<f32> {
        spend(texts.iter().map(Value::string_bytes).sum::<usize>() / 16)?;
        if let (known, rank) = &*self.last()
            && known == texts
        {
            return Ok(*rank);
        }
        let document = Document::read(texts, &self.query, &self.index.tokenizer)?;
        let rank = self.relevance(&document)?.unwrap_or(0.0);
        *self.last() = (texts.to_vec(), rank);
        Ok(rank)
    }

    async fn run(of: &Match, text: &str, is_newest: bool, run: &mut Run<'_>) -> Result<Search> {
        let query = syntax::parse(text, of.mode, &of.index.tokenizer)?;
        let mut search = Search {
            index: of.index.clone(),
            is_plain: query.is_plain(),
            // Own writes can hide rows of the snapshot without hiding all their postings.
            is_exact: !is_newest && !query.has_phrases && !run.transaction.has_writes(),
            query,
            weights: Vec::new(),
            ranks: HashMap::new(),
            is_newest,
            last: Mutex::default(),
            reservation: run.memory.reserve(),
        };
        let mut rows = HashMap::new();
        let mut frequencies = search.read_postings(0, &mut rows, run).await?;
        if of.mode == SearchMode::QueryExpansion {
            search.expand(of, &rows, run).await?;
            frequencies.extend(search.read_postings(frequencies.len(), &mut rows, run).await?);
        }
        let total = search.table_rows(of, rows.len(), run).await?;
        search.weights = frequencies.into_iter().map(|rows| weight(rows, total)).collect();
        for (key, counts) in rows {
            if let Some(rank) = search.relevance(&counts)? {
                search.ranks.insert(key, rank);
            }
            run.pause().await?;
        }
        Ok(search)
    }

    fn relevance(&self, row: &dyn Evidence) -> Result<Option<f32>> {
        if !self.is_plain {
            return self.query.rank(row, &self.weights);
        }
        let counts = row.counts();
        Ok((!counts.is_empty()).then(|| sum(0.0, counts.iter().copied(), &self.weights)))
    }

    /// Adds the postings of the words from `first` on to `rows`, and returns how many each has.
    async fn read_postings(
        &mut self,
        first: WordId,
        rows: &mut HashMap<Bytes, Counts>,
        run: &mut Run<'_>,
    ) -> Result<Vec<usize>> {
        let (index, view, transaction) = (&*self.index, self.view(), run.transaction);
        let rows_prefix = index_prefix(index.table, IndexId::PRIMARY);
        let mut frequencies = Vec::new();
        for words in self.query.words[first..].chunks(WORDS_AT_ONCE) {
            let opened = words.iter().map(|word| {
                let range = KeyRange::of_prefix(&index.key(POSTING, &word.key, &[]));
                let mut scan =
                    transaction.scan(range, Direction::Forward, view).expecting(PAGE_ROWS);
                async move { Ok((scan.next_page().await?, scan)) }
            });
            let opened = try_join_all(Vec::from_iter(opened)).await.map_err(store_error)?;
            for (word, (mut page, mut scan)) in words.iter().zip(opened) {
                let (id, mut frequency) = (first + frequencies.len(), 0);
                while !page.is_empty() {
                    for (key, value) in &page {
                        run.pause().await?;
                        let (posting, prefix) = (index.decode(key, value)?, word.prefix.as_ref());
                        if prefix
                            .is_some_and(|it| !index.tokenizer.confirms_prefix(posting.text, it))
                        {
                            continue;
                        }
                        frequency += 1;
                        let key = Bytes::from([&rows_prefix[..], posting.primary_key].concat());
                        let bytes = ROW_BYTES + key.len();
                        let Counts(counts) = rows.entry(key).or_insert(Counts(Vec::new()));
                        self.reservation
                            .require(if counts.is_empty() { bytes } else { 32 }, USER)?;
                        if counts.last().is_none_or(|(last, _)| *last != id) {
                            counts.push((id, posting.count));
                        }
                    }
                    page = scan.next_page().await.map_err(store_error)?;
                }
                frequencies.push(frequency);
            }
        }
        Ok(frequencies)
    }

    /// Adds the words of the rows that match to the query.
    async fn expand(
        &mut self,
        of: &Match,
        rows: &HashMap<Bytes, Counts>,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let (index, known) = (&*of.index, self.query.words.len());
        let decoder = Decoder::new(&of.table, |at| index.columns.contains(&at));
        let (mut keys, mut words) = (Vec::from_iter(rows.keys().cloned()), Vec::new());
        work::sort_by(&mut keys, |a, b| a.cmp(b))?;
        self.weights = vec![1.0; known];
        let (mut row, mut seen) = (vec![Value::Null; of.table.columns.len()], HashSet::new());
        for keys in keys.chunks(WORDS_AT_ONCE) {
            let stored = run.transaction.get_many(keys, self.view()).await.map_err(store_error)?;
            for data in stored.into_iter().flatten() {
                run.pause().await?;
                decoder.decode(&data, &mut row)?;
                let texts = Vec::from_iter(index.columns.iter().map(|&at| row[at].clone()));
                if self
                    .relevance(&Document::read(&texts, &self.query, &index.tokenizer)?)?
                    .is_none()
                {
                    continue;
                }
                let texts = texts.iter().filter_map(Value::as_str);
                for token in texts.flat_map(|text| index.tokenizer.tokens(text)) {
                    spend(WORD_WORK + token.len())?;
                    let key = index.tokenizer.key(token);
                    if index.tokenizer.is_indexed(token, &key) && seen.insert(key.clone()) {
                        self.reservation.require(WORD_BYTES + 4 * key.len(), USER)?;
                        words.push(key);
                    }
                }
            }
        }
        for key in words {
            let word = self.query.intern(key);
            self.query
                .steps
                .extend((word >= known).then_some((Operator::Optional, Operand::Word(word))));
        }
        Ok(())
    }

    /// `found` rows are known to exist.
    async fn table_rows(&self, of: &Match, found: usize, run: &mut Run<'_>) -> Result<usize> {
        let known = found.max(of.table_rows as usize);
        if known >= COUNTED_ROWS_MAX {
            return Ok(known);
        }
        // A serializable read of the snapshot would keep all writers out of the range.
        let is_serializable = run.transaction.isolation() == Isolation::Serializable;
        let view = if is_serializable { View::Newest } else { self.view() };
        let range = KeyRange::of_prefix(&self.index.key(DOCUMENT, &[], &[]));
        let scan = run.transaction.scan(range, Direction::Forward, view);
        let (mut scan, mut count) = (scan.expecting(COUNTED_ROWS_MAX), 0);
        while count < COUNTED_ROWS_MAX && scan.next().await.map_err(store_error)?.is_some() {
            count += 1;
        }
        Ok(count.max(found))
    }

    fn view(&self) -> View {
        if self.is_newest { View::Newest } else { View::Snapshot }
    }

    fn last(&self) -> MutexGuard<'_, (Vec<Value>, f32)> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The square of the inverse document frequency. A word that all rows have still counts a little.
fn weight(rows: usize, total: usize) -> f64 {
    let (rows, total) = (rows.max(1), total.max(1));
    let ratio = if rows == total { 1.0001 } else { total as f64 / rows as f64 };
    ratio.log10().powi(2)
}
