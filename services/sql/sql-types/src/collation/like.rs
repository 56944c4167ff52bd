//! LIKE, which compares character by character.
//!
//! The `%` of a pattern cut it into *segments*. The first must begin the text and the last must end
//! it, and each of the others takes its leftmost match. That takes linear time, except for a long
//! segment between two `%` that has a `_`. Its cost is at most the product of the lengths.

use super::Collation;
use crate::Result;
use crate::work::{Meter, spend};

/// A segment of up to so many characters is simply tried at each place.
const SHORT_SEGMENT: usize = 16;
const CHARACTER_WORK: usize = 5;
/// The longest pattern and the longest text that are matched by plain backtracking.
const SHORT_PATTERN: usize = 32;
const SHORT_TEXT: usize = 256;

enum Token<'a> {
    Many,
    One,
    Character(&'a [u8]),
}

/// The rest of a pattern.
#[derive(Clone, Copy)]
struct Pattern<'a> {
    collation: Collation,
    rest: &'a [u8],
    escape: &'a [u8],
}

/// The tokens up to the next `%`.
struct Segment<'a> {
    tokens: Pattern<'a>,
    length: usize,
    has_wildcard: bool,
    is_last: bool,
}

impl Collation {
    /// Whether `text` matches a pattern of LIKE. Fails if the statement must end.
    pub fn like(self, text: &[u8], pattern: &[u8], escape: Option<char>) -> Result<bool> {
        let mut buffer = [0; 4];
        let escape = escape.map_or(&[][..], |escape| escape.encode_utf8(&mut buffer).as_bytes());
        // As in MySQL, the kind of kana does not count here.
        let collation =
            if self == Collation::Utf8mb4JaAsCsKs { Collation::Utf8mb4JaAsCs } else { self };
        let mut pattern = Pattern { collation, rest: pattern, escape };
        let first = pattern.segment()?;
        let Some(mut rest) = first.strip(text)? else { return Ok(false) };
        if first.is_last {
            return Ok(rest.is_empty());
        }
        loop {
            let segment = pattern.segment()?;
            if segment.is_last {
                return segment.ends(rest);
            }
            let Some(after) = segment.find(rest)? else { return Ok(false) };
            rest = after;
        }
    }

    /// The same for a short text and a short pattern without the escape character, if each of their
    /// bytes has one weight.
    pub(crate) fn like_ascii(self, text: &[u8], pattern: &[u8], escape: &[u8]) -> Option<bool> {
        let scheme = Some(self.scheme()).filter(|it| it.levels() == 1)?;
        let (mut found, mut wanted) = ([0; SHORT_TEXT], [0; SHORT_PATTERN]);
        let wanted = scheme.weigh_ascii(pattern, 0, &mut wanted)?;
        let found = scheme.weigh_ascii(text, 0, &mut found)?;
        if pattern.iter().any(|byte| escape.contains(byte)) {
            return None;
        }
        // `retry` is what follows the last `%`, and where in the text that was last tried.
        let (mut at, mut next, mut retry) = (0, 0, None);
        while at < text.len() {
            match pattern.get(next) {
                Some(b'%') if next + 1 == pattern.len() => return Some(true),
                Some(b'%') => (next, retry) = (next + 1, Some((next + 1, at))),
                Some(byte) if *byte == b'_' || wanted[next] == found[at] => {
                    (at, next) = (at + 1, next + 1);
                }
                _ => {
                    let Some((first, tried)) = retry else { return Some(false) };
                    (at, next, retry) = (tried + 1, first, Some((first, tried + 1)));
                }
            }
        }
        Some(pattern[next..].iter().all(|byte| *byte == b'%'))
    }

    fn is_same_character(self, a: &[u8], b: &[u8]) -> Result<bool> {
        let scheme = self.scheme();
        match (scheme.ascii(a[0]), scheme.ascii(b[0])) {
            (Some(x), Some(y)) if x != y || scheme.levels() == 1 => Ok(x == y),
            _ if self.try_compare(a, b)?.is_ne() => Ok(false),
            _ if a == b || scheme.space().is_none() => Ok(true),
            // Padding makes a character without a weight equal to a space, unless another follows.
            _ => Ok(self.try_compare(&[a, b"x"].concat(), &[b, b"x"].concat())?.is_eq()),
        }
    }
}

impl<'a> Pattern<'a> {
    fn token(&mut self) -> Option<Token<'a>> {
        Some(match self.collation.take(&mut self.rest)? {
            b"%" => Token::Many,
            character if character == self.escape => {
                Token::Character(self.collation.take(&mut self.rest).unwrap_or(character))
            }
            b"_" => Token::One,
            character => Token::Character(character),
        })
    }

    /// Reads a segment and the `%` after it.
    fn segment(&mut self) -> Result<Segment<'a>> {
        let mut segment = Segment { tokens: *self, length: 0, has_wildcard: false, is_last: true };
        while let Some(token) = self.token() {
            spend(CHARACTER_WORK)?;
            if let Token::Many = token {
                segment.is_last = false;
                break;
            }
            segment.length += 1;
            segment.has_wildcard |= matches!(token, Token::One);
        }
        Ok(segment)
    }
}

impl Segment<'_> {
    /// What follows the segment, if the text begins with it.
    fn strip<'t>(&self, mut text: &'t [u8]) -> Result<Option<&'t [u8]>> {
        let (mut tokens, collation) = (self.tokens, self.tokens.collation);
        for _ in 0..self.length {
            spend(CHARACTER_WORK)?;
            let Some(character) = collation.take(&mut text) else { return Ok(None) };
            if let Some(Token::Character(wanted)) = tokens.token()
                && !collation.is_same_character(wanted, character)?
            {
                return Ok(None);
            }
        }
        Ok(Some(text))
    }

    fn ends(&self, text: &[u8]) -> Result<bool> {
        if self.length == 0 {
            return Ok(true);
        }
        let collation = self.tokens.collation;
        let Some(skipped) = collation.count(text).checked_sub(self.length) else {
            return Ok(false);
        };
        Ok(self.strip(&text[collation.offset(text, skipped)..])?.is_some())
    }

    /// What follows the first match of the segment.
    fn find<'t>(&self, mut text: &'t [u8]) -> Result<Option<&'t [u8]>> {
        if self.length > SHORT_SEGMENT && self.length <= text.len() && !self.has_wildcard {
            return self.find_literal(text);
        }
        while self.length <= text.len() {
            if let Some(rest) = self.strip(text)? {
                return Ok(Some(rest));
            }
            self.tokens.collation.take(&mut text);
        }
        Ok(None)
    }

    /// The same by the algorithm of Knuth, Morris and Pratt.
    fn find_literal<'t>(&self, mut text: &'t [u8]) -> Result<Option<&'t [u8]>> {
        /// A character, and the longest proper prefix of the segment that ends with it.
        type Step<'a> = (&'a [u8], usize);
        let (mut tokens, collation) = (self.tokens, self.tokens.collation);
        let advance = |steps: &[Step], mut matched: usize, character: &[u8]| -> Result<usize> {
            loop {
                spend(CHARACTER_WORK)?;
                if collation.is_same_character(steps[matched].0, character)? {
                    return Ok(matched + 1);
                } else if matched == 0 {
                    return Ok(0);
                }
                matched = steps[matched - 1].1;
            }
        };
        let _meter = Meter::holding(self.length * size_of::<Step>())?;
        let mut steps: Vec<Step> = Vec::with_capacity(self.length);
        while let Some(Token::Character(character)) = tokens.token() {
            let border = steps.last().map_or(Ok(0), |last| advance(&steps, last.1, character))?;
            steps.push((character, border));
        }
        let mut matched = 0;
        while let Some(character) = collation.take(&mut text) {
            matched = advance(&steps, matched, character)?;
            if matched == steps.len() {
                return Ok(Some(text));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::random::Random;

    /// The definition of LIKE.
    fn matches(text: &[char], pattern: &[char]) -> bool {
        match (pattern, text) {
            ([], _) => text.is_empty(),
            (['%', rest @ ..], _) => (0..=text.len()).any(|at| matches(&text[at..], rest)),
            (_, []) => false,
            ([wanted, rest @ ..], [found, after @ ..]) => {
                (*wanted == '_' || (*wanted == 'b') == (*found == 'b')) && matches(after, rest)
            }
        }
    }

    #[test]
    fn long_and_short_segments_match_by_the_definition() {
        let (mut random, mut found) = (Random::new(3), 0);
        for _ in 0..2000 {
            let letters = ['a', 'a', 'a', 'a', 'a', 'A', 'á', 'b'];
            let text: Vec<char> = (0..60).map(|_| *random.pick(&letters).unwrap()).collect();
            let start = random.between(0, 30) as usize;
            let mut pattern = text[start..start + random.between(1, 30) as usize].to_vec();
            for _ in 0..random.between(0, 2) {
                let at = random.between(0, pattern.len() as u64 - 1) as usize;
                pattern[at] = *random.pick(&['%', '_', 'a', 'b']).unwrap();
            }
            pattern.extend(random.chance(3, 4).then_some('%'));
            pattern.splice(..0, random.chance(3, 4).then_some('%'));
            let expected = matches(&text, &pattern);
            let (text, pattern) = (String::from_iter(text), String::from_iter(pattern));
            let result = Collation::DEFAULT.like(text.as_bytes(), pattern.as_bytes(), None);
            assert_eq!(result, Ok(expected), "{text} LIKE {pattern}");
            let (text, pattern) = (text.replace('á', "a"), pattern.replace('á', "a"));
            let quick = Collation::DEFAULT.like_ascii(text.as_bytes(), pattern.as_bytes(), b"\\");
            assert_eq!(quick, Some(expected), "{text} LIKE {pattern}");
            found += usize::from(expected);
        }
        assert!((500..1500).contains(&found));
    }
}
