//! Text that is the same in every run.

use std::io::{self, Write};

/// There are two to the power of this many words.
const RANK_BITS: u64 = 20;

/// Writes whole lines, a little more than so many megabytes.
pub fn write(megabytes: usize, out: &mut impl Write) -> io::Result<()> {
    let (mut left, mut block, mut draws) = (megabytes * 1_000_000, Vec::new(), 0);
    let mut draw = || {
        draws += 1;
        mix(draws)
    };
    while left > 0 {
        while block.len() < left.min(1 << 20) {
            (0..4 + draw() % 16).for_each(|_| push_word(draw(), &mut block));
            block.pop();
            block.push(b'\n');
        }
        out.write_all(&block)?;
        left = left.saturating_sub(block.len());
        block.clear();
    }
    Ok(())
}

/// Each doubling of the rank is as likely as any other, as in Zipf's law. Rare words are longer.
fn push_word(random: u64, out: &mut Vec<u8>) {
    let bits = (random >> 32) % RANK_BITS;
    let spelling = mix(1 << bits | random & ((1 << bits) - 1));
    let nibbles = u128::from(spelling >> 4) << 64 | u128::from(spelling);
    let letters = (nibbles & (u128::MAX / 0x11)) + u128::from_ne_bytes([b'a'; 16]);
    let end = out.len() + (2 + bits / 3 + (spelling >> 62)) as usize;
    out.extend_from_slice(&letters.to_le_bytes());
    out.truncate(end);
    out.push(b' ');
}

/// The output function of SplitMix64.
fn mix(number: u64) -> u64 {
    let number = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ number >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ number >> 31
}
