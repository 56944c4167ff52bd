//! ULIDs as text: 128 bits, the first 48 of them milliseconds since 1970, in 26 letters that sort as the
//! numbers do (ULID specification; Crockford's base 32, which has no I, L, O and U).

const LETTERS: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";
const LENGTH: usize = 26;

/// The text of 128 bits.
pub fn encode(bits: u128) -> String {
    let letter = |at: usize| LETTERS[(bits >> (5 * (LENGTH - 1 - at)) & 31) as usize] as char;
    (0..LENGTH).map(letter).collect()
}

/// The inverse of [`encode`], of small letters too; `None` if `text` is none.
pub fn decode(text: &str) -> Option<u128> {
    if text.len() != LENGTH || text.as_bytes()[0] > b'7' {
        return None;
    }
    text.bytes().try_fold(0, |bits: u128, letter| {
        let value = LETTERS.iter().position(|known| *known == letter.to_ascii_uppercase())?;
        Some(bits << 5 | value as u128)
    })
}
