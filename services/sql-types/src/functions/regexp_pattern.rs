//! A compiled regular expression that finds the matches that ICU finds, or refuses the text.

use super::regexp_folding::expands;
use super::regexp_syntax::{FINAL_BREAK, Flags, LINE_START, RARE_BREAKS};
use super::regexp_syntax::{Translation, is_break, translate};
use crate::{Error, Result};
use regex::{Regex, RegexBuilder};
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
        Ok(Compiled { regex, translation, groups, final_breaks, line_starts })
    }

    pub fn is_match(&self, text: &str) -> Result<bool> {
        if self.line_starts.is_empty() {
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
    pub fn matches(&self, text: &str, start: usize) -> impl Iterator<Item = Result<Groups>> {
        let (mut next, mut locations) = (Some(start), self.regex.capture_locations());
        std::iter::from_fn(move || {
            let whole = self.regex.captures_read_at(&mut locations, text, next.take()?)?;
            let is_at_end = |at: &usize| locations.get(*at).is_some_and(|it| it.0 == text.len());
            if !text.is_empty() && self.line_starts.iter().any(is_at_end) {
                let may_match = self.translation.has_choices || !whole.is_empty();
                let what = "this use of ^ for lines, in a text that ends with a line break";
                return may_match.then(|| Err(Error::unsupported(what)));
            }
            let line_break = self.final_breaks.iter().find_map(|at| locations.get(*at));
            let end = line_break.map_or(whole.end(), |(start, _)| start);
            next = match text[end..].chars().next() {
                _ if whole.start() < end => Some(end),
                following => following.map(|character| end + character.len_utf8()),
            };
            let range = |(from, to): (usize, usize)| from.min(end)..to.min(end);
            Some(Ok(self.groups.iter().map(|at| locations.get(*at).map_or(0..0, range)).collect()))
        })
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
