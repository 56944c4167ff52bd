//! A compiled regular expression that finds the matches that ICU finds, or refuses the text.

use super::regexp_backtrack::{Program, Search, Slots, has_empty_loop, has_transparent};
use super::regexp_folding::expands;
use super::regexp_stepwise::{Automata, Scan, Stepwise};
use super::regexp_syntax::{FINAL_BREAK, Flags, LINE_START, RARE_BREAKS};
use super::regexp_syntax::{Translation, is_break, too_large, translate};
use crate::work::{Meter, each_piece, spend};
use crate::{Error, Result};
use regex_automata::meta::Regex;
use regex_automata::{Anchored, Input, PatternID};
use regex_syntax::hir::{Hir, HirKind};
use resources::compute;
use resources::memory::{self, Charge};
use std::ops::Range;
use std::sync::OnceLock;

/// The most memory of a compiled pattern.
const PATTERN_BYTES_MAX: usize = 4 << 20;
/// The most memory for the states that `regex` keeps from one search to the next.
const CACHE_BYTES_MAX: usize = 256 << 10;
/// The most memory for the offsets of groups in a search that cannot be interrupted.
const SLOT_BYTES_MAX: usize = 1 << 20;
/// The most work that such a search may take in the worst case.
const SEARCH_WORK_MAX: usize = 5_000_000;
/// The work and the memory of compiling one byte of a pattern, and one of its large classes.
const BYTE_COST: usize = 400;
const CLASS_WORK: usize = 500_000;
const CLASS_BYTES: usize = 256 << 10;

/// A match, as the ranges of its groups. The first is the whole.
pub(super) type Groups = Vec<Range<usize>>;

#[derive(Debug)]
pub(super) struct Pattern {
    text: String,
    flags: Flags,
    plain: Compiled,
    /// For the texts that need it. See [`translate`].
    thorough: OnceLock<Compiled>,
}

#[derive(Debug)]
pub(super) struct Compiled {
    regex: Regex,
    translation: Translation,
    /// The numbers of the pattern's own groups, and of those that stand for `$` and `^`.
    groups: Vec<usize>,
    final_breaks: Vec<usize>,
    line_starts: Vec<usize>,
    has_empty_loop: bool,
    has_word_boundary: bool,
    /// Only a pattern that has one of these two needs it.
    backtracker: Program,
    /// The most work of `regex` for one byte of a text.
    byte_work: usize,
    /// For the texts that are too long for `regex`.
    automata: OnceLock<Automata>,
    _charge: Charge,
}

/// The state of the searches in one text.
struct Searches<'a> {
    text: &'a str,
    backtracking: Search<'a>,
    stepwise: Option<Stepwise<'a>>,
}

impl Pattern {
    pub fn new(text: String, flags: Flags) -> Result<Pattern> {
        let plain = Compiled::new(translate(&text, flags, false)?)?;
        Ok(Pattern { text, flags, plain, thorough: OnceLock::new() })
    }

    /// The form with which `text` is searched.
    pub fn for_text(&self, text: &str) -> Result<&Compiled> {
        let Translation { has_line_anchors, reads_past_end, .. } = self.plain.translation;
        let (mut has_rare_break, mut is_plain) = (false, true);
        each_piece(text.as_bytes(), 5, |piece| {
            for it in String::from_utf8_lossy(piece).chars() {
                has_rare_break |= has_line_anchors && RARE_BREAKS.contains(&it);
                is_plain &= (it == '\n' || !is_break(it)) && !expands(it);
            }
        })?;
        if has_rare_break {
            return Err(Error::unsupported("^ and $ for lines that end with other than CR or LF"));
        } else if reads_past_end && text.ends_with(is_break) {
            return Err(Error::unsupported("matching a text's last line break after a $"));
        } else if is_plain {
            return Ok(&self.plain);
        }
        once(&self.thorough, || Compiled::new(translate(&self.text, self.flags, true)?))
    }
}

impl Compiled {
    fn new(translation: Translation) -> Result<Compiled> {
        let config = Regex::config().nfa_size_limit(Some(PATTERN_BYTES_MAX));
        let config = config.hybrid_cache_capacity(CACHE_BYTES_MAX).dfa(false);
        let (regex, tree) = compile(&translation, |tree| {
            let regex = Regex::builder().configure(config).build_from_hir(&tree);
            Ok((regex.map_err(|_| too_large())?, tree))
        })?;
        let [mut groups, mut final_breaks, mut line_starts] = <[Vec<usize>; 3]>::default();
        for (number, name) in regex.group_info().pattern_names(PatternID::ZERO).enumerate() {
            match name.unwrap_or_default() {
                name if name.starts_with(FINAL_BREAK) => final_breaks.push(number),
                name if name.starts_with(LINE_START) => line_starts.push(number),
                _ => groups.push(number),
            }
        }
        let has_empty_loop = has_empty_loop(&tree);
        let has_word_boundary = tree.properties().look_set().contains_word();
        let backtracker = match has_empty_loop || has_word_boundary {
            true => Program::new(&tree, regex.captures_len()),
            false => Program::default(),
        };
        // The NFA has a state for every few bytes, and a search has the groups' offsets for each.
        let (bytes, group_count) = (regex.memory_usage(), regex.captures_len());
        let byte_work = match bytes * group_count > SLOT_BYTES_MAX {
            true => SEARCH_WORK_MAX + 1,
            false => positions(&tree) * (10 + group_count),
        };
        Ok(Compiled {
            regex,
            translation,
            groups,
            final_breaks,
            line_starts,
            has_empty_loop,
            has_word_boundary,
            backtracker,
            byte_work,
            automata: OnceLock::new(),
            _charge: memory::charge(3 * bytes)?,
        })
    }

    pub fn is_match(&self, text: &str) -> Result<bool> {
        if self.line_starts.is_empty() && !self.has_other_boundaries(text) {
            if self.admits(text.len())? {
                return Ok(self.regex.is_match(text));
            }
            match self.automata()?.search(text).end(0, true)? {
                Scan::Found(_) => return Ok(true),
                Scan::Nothing => return Ok(false),
                Scan::GaveUp => {}
            }
        }
        Ok(self.find(text, 0, 0)?.is_some())
    }

    /// The match after `skipped` others, from the offset `start` on.
    pub fn find(&self, text: &str, start: usize, skipped: usize) -> Result<Option<Groups>> {
        let mut matches = self.matches(text, start);
        matches.by_ref().take(skipped).try_for_each(|found| found.map(drop))?;
        matches.next().transpose()
    }

    /// The matches from the offset `start` on. As in ICU, an empty one may directly follow another.
    pub fn matches<'a>(
        &'a self,
        text: &'a str,
        start: usize,
    ) -> impl Iterator<Item = Result<Groups>> {
        let (mut next, only_backtracks) = (Some(start), self.has_other_boundaries(text));
        let backtracking = self.backtracker.search(text);
        let mut searches = Searches { text, backtracking, stepwise: None };
        std::iter::from_fn(move || {
            let found = match only_backtracks {
                true => searches.backtracking.find(next.take()?),
                false => self.search(&mut searches, next.take()?),
            };
            let slots = match found.transpose()? {
                Ok(slots) => slots,
                Err(error) => return Some(Err(error)),
            };
            let group = |at: &usize| slots[2 * at].zip(slots[2 * at + 1]);
            let whole = group(&0)?;
            let is_at_end = |at: &usize| group(at).is_some_and(|it| it.0 == text.len());
            if !text.is_empty() && self.line_starts.iter().any(is_at_end) {
                let may_match = self.translation.has_choices || whole.0 < whole.1;
                let what = "this use of ^ for lines, in a text that ends with a line break";
                return may_match.then(|| Err(Error::unsupported(what)));
            }
            let end = self.final_breaks.iter().find_map(group).map_or(whole.1, |(start, _)| start);
            next = match text[end..].chars().next() {
                _ if whole.0 < end => Some(end),
                following => following.map(|character| end + character.len_utf8()),
            };
            let range = |(from, to): (usize, usize)| from.min(end)..to.min(end);
            Some(Ok(self.groups.iter().map(|at| group(at).map_or(0..0, range)).collect()))
        })
    }

    /// Whether ICU finds other word boundaries in the text than the `regex` crate.
    fn has_other_boundaries(&self, text: &str) -> bool {
        self.has_word_boundary && has_transparent(text)
    }

    /// The next match. A loop over an empty text changes its groups and its end, but not its start.
    fn search<'a>(&'a self, searches: &mut Searches<'a>, start: usize) -> Result<Option<Slots>> {
        let found = match self.admits(searches.text.len() - start)? {
            true => self.captures(&Input::new(searches.text).range(start..)),
            false => self.search_stepwise(searches, start)?,
        };
        match found {
            Some(slots) if self.has_empty_loop => {
                searches.backtracking.find(slots[0].unwrap_or(start))
            }
            found => Ok(found),
        }
    }

    fn search_stepwise<'a>(
        &'a self,
        searches: &mut Searches<'a>,
        start: usize,
    ) -> Result<Option<Slots>> {
        let (automata, text) = (self.automata()?, searches.text);
        let stepwise = searches.stepwise.get_or_insert_with(|| automata.search(text));
        match stepwise.find(start)? {
            Scan::Nothing => Ok(None),
            Scan::GaveUp => stepwise.simulate(start),
            Scan::Found(whole) if self.regex.captures_len() == 1 => {
                Ok(Some(vec![Some(whole.start), Some(whole.end)]))
            }
            Scan::Found(whole) if self.admits(whole.len())? => {
                Ok(self.captures(&Input::new(text).range(whole).anchored(Anchored::Yes)))
            }
            Scan::Found(whole) => stepwise.simulate(whole.start),
        }
    }

    fn captures(&self, input: &Input) -> Option<Slots> {
        let mut slots = vec![None; 2 * self.regex.captures_len()];
        self.regex.search_slots(input, &mut slots)?;
        Some(slots.into_iter().map(|offset| offset.map(|it| it.get())).collect())
    }

    /// Whether `regex` may search so many bytes. If so, that work is reported.
    fn admits(&self, bytes: usize) -> Result<bool> {
        let work = self.byte_work.saturating_mul(bytes + 1);
        let admits = work <= SEARCH_WORK_MAX;
        spend(100 + if admits { work } else { 0 }).map(|()| admits)
    }

    fn automata(&self) -> Result<&Automata> {
        once(&self.automata, || compile(&self.translation, |tree| Automata::new(&tree)))
    }
}

/// Parses a pattern and builds something from it, neither of which can be interrupted.
fn compile<T>(translation: &Translation, build: impl FnOnce(Hir) -> Result<T>) -> Result<T> {
    let Translation { source, large_classes, .. } = translation;
    // A count in braces can make a short pattern as large as any.
    let expansion = if source.contains('{') { PATTERN_BYTES_MAX } else { 0 };
    let cost = BYTE_COST * source.len();
    let _meter = Meter::holding(
        cost + (expansion + CLASS_BYTES * large_classes).min(3 * PATTERN_BYTES_MAX),
    )?;
    compute::run(cost + CLASS_WORK * large_classes, || {
        build(regex_syntax::parse(source).map_err(|error| refusal(&error.to_string()))?)
    })?
}

/// A failure is not kept, since it may be an interruption.
fn once<T>(cell: &OnceLock<T>, make: impl FnOnce() -> Result<T>) -> Result<&T> {
    match cell.get() {
        Some(made) => Ok(made),
        None => make().map(|made| cell.get_or_init(|| made)),
    }
}

/// At how many places of the pattern a search can be at once.
fn positions(pattern: &Hir) -> usize {
    let inner: usize = pattern.kind().subs().iter().map(positions).sum();
    match pattern.kind() {
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Repetition(it) => 1 + inner * it.max.unwrap_or(it.min).max(1) as usize,
        _ => 1 + inner,
    }
}

fn refusal(error: &str) -> Error {
    let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
    match reason {
        _ if reason.contains("not supported") => {
            Error::unsupported("look-around and back-references in regular expressions")
        }
        _ if reason.contains("group") => {
            Error::new(3691, "Mismatched parenthesis in regular expression.")
        }
        "unclosed character class" => {
            Error::new(3696, "The regular expression contains an unclosed bracket expression.")
        }
        _ => Error::new(3688, format!("Syntax error in regular expression: {reason}")),
    }
}
