//! Counts the characters of a string, and finds one string in another.

use super::Collation;
use super::weights::Scheme;
use crate::Result;
use crate::store::without_padding;
use crate::work::spend;
use memchr::memmem;

impl Collation {
    /// The offset at which LOCATE finds `needle`. As in MySQL, a match is equal to it and takes as
    /// many bytes in the character set, so in UTF-8 `é` matches `è` and `ß` matches `ss`, but `é`
    /// does not match `e`. The cost is at most the product of the lengths.
    pub(crate) fn find(self, text: &[u8], needle: &[u8]) -> Result<Option<usize>> {
        if self.is_exact() || needle.is_empty() {
            return Ok(memmem::find(text, needle));
        }
        let is_printable = needle.iter().all(|byte| matches!(byte, b' '..=b'~'));
        // In gbk, `~` equals `Y`, and in Turkish, `I` does not equal `i`.
        let folds_only_case = self.name().ends_with("_ci")
            && !matches!(self.scheme(), Scheme::Coded(_) | Scheme::Tailored(..));
        if is_printable && text.is_ascii() && folds_only_case {
            return Ok(memmem::find(&text.to_ascii_lowercase(), &needle.to_ascii_lowercase()));
        }
        let is_boundary = |at: usize| text.get(at).is_none_or(|byte| byte & 0xC0 != 0x80);
        let spaces = |text: &[u8]| text.len() - without_padding(text).len();
        let (characters, needle_spaces) = (self.count(needle), spaces(needle));
        for start in (0..text.len()).filter(|&start| is_boundary(start)) {
            spend(10 + needle.len())?;
            let end = match self.charset().is_recoded() {
                true => start + self.offset(&text[start..], characters),
                false => start + needle.len(),
            };
            let Some(part) = text.get(start..end) else { break };
            if is_boundary(end)
                && spaces(part) == needle_spaces
                && self.try_compare(part, needle)?.is_eq()
            {
                return Ok(Some(start));
            }
        }
        Ok(None)
    }

    /// The characters of `text`, or its bytes under the binary collation.
    pub(crate) fn characters(self, mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
        std::iter::from_fn(move || self.take(&mut text))
    }

    /// The number of characters in `text`.
    pub(crate) fn count(self, text: &[u8]) -> usize {
        if self == Collation::Binary || text.is_ascii() {
            return text.len();
        }
        self.characters(text).count()
    }

    /// The number of bytes in the first `count` characters of `text`.
    pub(crate) fn offset(self, text: &[u8], count: usize) -> usize {
        if self == Collation::Binary || count >= text.len() || text[..count].is_ascii() {
            return count.min(text.len());
        }
        self.characters(text).take(count).map(<[u8]>::len).sum()
    }

    /// Removes the first character of a text.
    pub(super) fn take<'a>(self, text: &mut &'a [u8]) -> Option<&'a [u8]> {
        let length = (!text.is_empty()).then(|| self.first_length(text))?;
        text.split_off(..length)
    }

    pub(super) fn first_length(self, text: &[u8]) -> usize {
        let wide = self != Collation::Binary && text[0] >= 0xC0;
        if wide { (text[0].leading_ones() as usize).min(text.len()) } else { 1 }
    }
}
