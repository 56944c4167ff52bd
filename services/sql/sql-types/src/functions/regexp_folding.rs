//! Full case folding, by which ICU's literals `ss` and `ß` match each other.

use crate::work::spend;
use crate::{Error, Result};
use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// The longest chain of overlapping foldings, as in `sss`. Its pattern grows exponentially.
const CHAIN_MAX: usize = 10;

/// The characters that fold to several, each with its folding.
static EXPANDING: LazyLock<Vec<(char, Vec<char>)>> = LazyLock::new(|| {
    const BLOCKS: [RangeInclusive<char>; 3] = ['ß'..='և', 'ẖ'..='ῼ', 'ﬀ'..='ﬗ'];
    let all = BLOCKS.into_iter().flatten().map(|letter| (letter, fold(letter).collect::<Vec<_>>()));
    all.filter(|(_, folded)| folded.len() > 1).collect()
});

/// Whether a character folds to several.
pub(super) fn expands(character: char) -> bool {
    !character.is_ascii() && EXPANDING.binary_search_by_key(&character, |it| it.0).is_ok()
}

pub(super) fn fold(character: char) -> impl Iterator<Item = char> {
    // The dotless i has a capital, but folds to itself.
    let keep = move |folded| if character == 'ı' { character } else { folded };
    character.to_lowercase().flat_map(char::to_uppercase).flat_map(char::to_lowercase).map(keep)
}

/// Appends a pattern for the texts that fold to `folded`. It needs the flag `i`.
pub(super) fn spellings(mut folded: &[char], out: &mut String) -> Result<()> {
    while !folded.is_empty() {
        spend(500)?;
        let (mut at, mut length) = (0, 1);
        while at < length && length <= CHAIN_MAX {
            length = starting(&folded[at..]).map(|it| at + it.1.len()).fold(length, usize::max);
            at += 1;
        }
        if length > CHAIN_MAX {
            return Err(Error::unsupported("so long a chain of letters such as ss, ignoring case"));
        }
        let chain;
        (chain, folded) = folded.split_at(length);
        *out += "(?:";
        push_literal(chain[0], out);
        spellings(&chain[1..], out)?;
        for (letter, folding) in starting(chain) {
            out.extend(['|', *letter]);
            spellings(&chain[folding.len()..], out)?;
        }
        out.push(')');
    }
    Ok(())
}

pub(super) fn push_literal(character: char, out: &mut String) {
    *out += &regex::escape(character.encode_utf8(&mut [0; 4]));
}

/// The characters with whose folding `folded` begins.
fn starting(folded: &[char]) -> impl Iterator<Item = &'static (char, Vec<char>)> {
    EXPANDING.iter().filter(move |(_, folding)| folded.starts_with(folding))
}
