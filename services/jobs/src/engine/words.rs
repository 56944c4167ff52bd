//! Counting words.

use super::{Emit, Environment, Lines, split_key};
use foldhash::HashMap;
use std::io::{self, Write};
use std::ops::Range;

/// Lines are collected until there is this much text.
const BATCH_BYTES: usize = 32 << 10;
/// White space is found in blocks of this size, with a bit for each byte.
const BLOCK_BYTES: usize = 64;
/// A word of up to this length is its own key, with its length in one more byte.
const SHORT_BYTES_MAX: usize = 15;
/// What an entry costs besides a long word, also while its table grows.
const ENTRY_BYTES: usize = 80;

/// Emits words with their counts. A word comes again if the counts did not fit into memory.
pub fn count(input: &mut dyn Lines, environment: &Environment, emit: Emit) -> io::Result<()> {
    let (mut counts, mut text) = (Counts::default(), Vec::new());
    loop {
        let is_over = !input.advance()?;
        if !is_over {
            text.extend_from_slice(input.line());
            text.push(b' ');
        }
        if is_over || text.len() >= BATCH_BYTES {
            // A short word is read with the bytes that follow it.
            text.resize((text.len() + SHORT_BYTES_MAX).next_multiple_of(BLOCK_BYTES), b' ');
            for_each_word(&text, |word| {
                counts.add(&text, word);
                if counts.held > environment.memory_bytes { counts.drain(emit) } else { Ok(()) }
            })?;
            text.clear();
        }
        if is_over {
            return counts.drain(emit);
        }
    }
}

/// Adds up the counts of each word in sorted lines.
pub fn sum(input: &mut dyn Lines, emit: Emit) -> io::Result<()> {
    let (mut word, mut sum) = (Vec::new(), 0);
    while input.advance()? {
        let (key, rest) = split_key(input.line());
        if key != word {
            emit_count(&mut word, std::mem::take(&mut sum), emit)?;
            key.clone_into(&mut word);
        }
        let count = rest.get(1..).and_then(|it| str::from_utf8(it).ok()?.parse::<u64>().ok());
        sum += count.ok_or_else(|| io::Error::other("a map task's output holds no count"))?;
    }
    emit_count(&mut word, sum, emit)
}

#[derive(Default)]
struct Counts {
    short: HashMap<(u64, u64), u64>,
    long: HashMap<Box<[u8]>, u64>,
    held: usize,
}

impl Counts {
    fn add(&mut self, text: &[u8], word: Range<usize>) {
        if word.len() <= SHORT_BYTES_MAX {
            let bytes = text[word.start..].first_chunk().expect("the text is padded");
            let letters = u128::from_le_bytes(*bytes) & ((1 << (8 * word.len())) - 1);
            let key = (letters as u64, (letters >> 64) as u64 | (word.len() as u64) << 56);
            let count = self.short.entry(key).or_insert(0);
            self.held += if *count == 0 { ENTRY_BYTES } else { 0 };
            *count += 1;
        } else if let Some(count) = self.long.get_mut(&text[word.clone()]) {
            *count += 1;
        } else {
            self.held += ENTRY_BYTES + word.len();
            self.long.insert(text[word].into(), 1);
        }
    }

    fn drain(&mut self, emit: Emit) -> io::Result<()> {
        let mut line = Vec::new();
        self.held = 0;
        for ((low, high), count) in self.short.drain() {
            let bytes = (u128::from(high) << 64 | u128::from(low)).to_le_bytes();
            bytes[..usize::from(bytes[SHORT_BYTES_MAX])].clone_into(&mut line);
            emit_count(&mut line, count, emit)?;
        }
        self.long.drain().try_for_each(|(word, count)| emit_count(&mut word.into(), count, emit))
    }
}

/// Appends the count to the word and emits both, unless the count is zero.
fn emit_count(word: &mut Vec<u8>, count: u64, emit: Emit) -> io::Result<()> {
    if count == 0 { Ok(()) } else { write!(word, "\t{count}").and_then(|()| emit(word)) }
}

/// `text` is whole blocks, and ends in a space. A branch on each byte would be mispredicted once
/// for each word.
fn for_each_word(
    text: &[u8],
    mut each: impl FnMut(Range<usize>) -> io::Result<()>,
) -> io::Result<()> {
    let (mut start, mut carry) = (0, 0);
    for (number, block) in text.as_chunks().0.iter().enumerate() {
        let letters = letter_bits(block);
        let mut edges = letters ^ (letters << 1 | carry);
        carry = letters >> 63;
        while edges != 0 {
            let bit = edges.trailing_zeros() as usize;
            edges &= edges - 1;
            if letters >> bit & 1 == 1 {
                start = number * BLOCK_BYTES + bit;
            } else {
                each(start..number * BLOCK_BYTES + bit)?;
            }
        }
    }
    Ok(())
}

/// Bit N is set if byte N is not white space.
fn letter_bits(block: &[u8; BLOCK_BYTES]) -> u64 {
    let mut flags = [0; BLOCK_BYTES];
    for (flag, byte) in flags.iter_mut().zip(block) {
        *flag = u8::from(*byte != b' ') & u8::from(byte.wrapping_sub(b'\t') > b'\r' - b'\t');
    }
    // The product gathers the lowest bits of eight bytes in its highest byte.
    let gather = |eight| u64::from_le_bytes(eight).wrapping_mul(0x0102_0408_1020_4080) >> 56;
    flags.as_chunks().0.iter().rev().fold(0, |bits, eight| bits << 8 | gather(*eight))
}
