//! A compiled regular expression that finds the matches that ICU finds, or refuses the text.

use super::regexp_backtrack::{Program, Search, Slots, has_empty_loop, has_transparent};
use super::regexp_folding::expands;
use super::regexp_syntax::{FINAL_BREAK, Flags, LINE_START, RARE_BREAKS};
use super::regexp_syntax::{Translation, is_break, translate};
use crate::{Error, Result};
use regex::{CaptureLocations, Regex, RegexBuilder};
use std::ops::Range;
use std::sync::OnceLock;

/// The most memory of a compiled pattern.
const PATTERN_BYTES_MAX: usize = 4 << 20;

/// A match, as the ranges of its groups. The first is the whole.
pub(super) type Groups = Vec<Range<usize>>;

#[derive(Debug)]
pub(super) struct Pattern {
    text: String,
    flags: Flags,
    plain: Compiled,
    /// For the texts that need it. See [`translate`].
    thorough: OnceLock<Result<Compiled>>,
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
}

impl Pattern {
    pub fn new(text: String, flags: Flags) -> Result<Pattern> {
        let plain = Compiled::new(translate(&text, flags, false)?)?;
        Ok(Pattern { text, flags, plain, thorough: OnceLock::new() })
    }

    /// The form with which `text` is searched.
    pub fn for_text(&self, text: &str) -> Result<&Compiled> {
        let Translation { has_line_anchors, reads_past_end, .. } = self.plain.translation;
        if has_line_anchors && text.contains(RARE_BREAKS) {
            return Err(Error::unsupported("^ and $ for lines that end with other than CR or LF"));
        } else if reads_past_end && text.ends_with(is_break) {
            return Err(Error::unsupported("matching a text's last line break after a $"));
        }
        if !text.contains(|it| (it != '\n' && is_break(it)) || expands(it)) {
            return Ok(&self.plain);
        }
        let compile = || Compiled::new(translate(&self.text, self.flags, true)?);
        self.thorough.get_or_init(compile).as_ref().map_err(Error::clone)
    }
}

impl Compiled {
    fn new(translation: Translation) -> Result<Compiled> {
        let regex = RegexBuilder::new(&translation.source).size_limit(PATTERN_BYTES_MAX).build();
        let regex = regex.map_err(|error| refusal(&error.to_string()))?;
        let [mut groups, mut final_breaks, mut line_starts] = <[Vec<usize>; 3]>::default();
        for (number, name) in regex.capture_names().enumerate() {
            match name.unwrap_or_default() {
                name if name.starts_with(FINAL_BREAK) => final_breaks.push(number),
                name if name.starts_with(LINE_START) => line_starts.push(number),
                _ => groups.push(number),
            }
        }
        let tree =
            regex_syntax::parse(&translation.source).map_err(|it| refusal(&it.to_string()))?;
        let has_empty_loop = has_empty_loop(&tree);
        let has_word_boundary = tree.properties().look_set().contains_word();
        let backtracker = match has_empty_loop || has_word_boundary {
            true => Program::new(&tree, regex.captures_len()),
            false => Program::default(),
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
        })
    }

    pub fn is_match(&self, text: &str) -> Result<bool> {
        if self.line_starts.is_empty() && !self.has_other_boundaries(text) {
            return Ok(self.regex.is_match(text));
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
        let (mut next, mut locations) = (Some(start), self.regex.capture_locations());
        let (mut search, only_backtracks) =
            (self.backtracker.search(text), self.has_other_boundaries(text));
        std::iter::from_fn(move || {
            let found = match only_backtracks {
                true => search.find(next.take()?),
                false => self.search(text, next.take()?, &mut locations, &mut search),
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
    fn search(
        &self,
        text: &str,
        start: usize,
        locations: &mut CaptureLocations,
        backtracking: &mut Search,
    ) -> Result<Option<Slots>> {
        let Some(whole) = self.regex.captures_read_at(locations, text, start) else {
            return Ok(None);
        };
        if self.has_empty_loop {
            return backtracking.find(whole.start());
        }
        let groups = (0..locations.len()).map(|at| locations.get(at).unzip());
        Ok(Some(groups.flat_map(|(from, to)| [from, to]).collect()))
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
