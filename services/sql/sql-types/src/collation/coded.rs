//! The character sets that have codes of their own, such as cp1251 and gbk, with the weights and the
//! cases of their default collations.
//!
//! A character is one byte or two, or in gb18030 also four. The second of two bytes may equal an
//! ASCII character, among them the backslash and the backtick.
//!
//! Some codes have no character, or share it with another code. MySQL stores them all the same, so
//! each is held as the private-use code point U+100000 plus its code.

use super::Charset;
use std::sync::OnceLock;

/// The codes of four bytes are numbered from here, above those of two.
const FIRST_LONG: u32 = 0x1_0000;

/// The tables of one character set.
pub(super) struct Coded {
    charset: Charset,
    /// The README of the folder `tables` describes it.
    file: &'static [u8],
    /// The file's codes, weights, upper and lower cases, and then the characters of the codes.
    tables: [OnceLock<Runs>; 5],
}

const CODES: usize = 0;
const WEIGHTS: usize = 1;
const UPPER: usize = 2;
const LOWER: usize = 3;
const CHARACTERS: usize = 4;

impl Coded {
    pub const fn new(charset: Charset, file: &'static [u8]) -> Coded {
        Coded { charset, file, tables: [const { OnceLock::new() }; 5] }
    }

    /// The length of the character with which `bytes` begin. It is 1 for an invalid byte.
    pub fn first_length(&self, bytes: &[u8]) -> usize {
        match (self.charset, bytes) {
            (Charset::Gb18030, [0x81..=0xFE, b'0'..=b'9', 0x81..=0xFE, b'0'..=b'9', ..]) => 4,
            (Charset::Gbk | Charset::Gb18030, [0x81..=0xFE, 0x40..=0x7E | 0x80..=0xFE, ..]) => 2,
            (_, [0x81..=0xFE, _, ..]) if self.character(&bytes[..2]).is_some() => 2,
            _ => 1,
        }
    }

    /// The character that these bytes are.
    pub fn character(&self, bytes: &[u8]) -> Option<char> {
        let place = |at: usize, first: u8| u32::from(bytes[at] - first);
        let code = match *bytes {
            [byte @ ..0x80] => return Some(byte.into()),
            [byte] => byte.into(),
            [high, low] => u16::from_be_bytes([high, low]).into(),
            _ => {
                let page = place(0, 0x81) * 10 + place(1, b'0');
                FIRST_LONG + (page * 126 + place(2, 0x81)) * 10 + place(3, b'0')
            }
        };
        self.table(CHARACTERS).get(code).and_then(char::from_u32)
    }

    /// The bytes of a character.
    pub fn bytes(&self, character: char) -> Option<impl ExactSizeIterator<Item = u8> + use<>> {
        let (bytes, length) = match character {
            '\0'..='\x7F' => ([character as u8, 0, 0, 0], 1),
            _ => match self.table(CODES).get(character.into())? {
                code @ ..0x100 => ([code as u8, 0, 0, 0], 1),
                code @ ..FIRST_LONG => ([(code >> 8) as u8, code as u8, 0, 0], 2),
                code => {
                    let number = code - FIRST_LONG;
                    let (page, row) = (number / 1260, (number / 10 % 126) as u8);
                    let (first, second) = ((page / 10) as u8, (page % 10) as u8);
                    ([0x81 + first, b'0' + second, 0x81 + row, b'0' + (number % 10) as u8], 4)
                }
            },
        };
        Some(bytes.into_iter().take(length))
    }

    /// The weight of a character in the default collation, which has one, two or four bytes.
    pub fn weight(&self, character: char) -> Option<u32> {
        [WEIGHTS, CODES].into_iter().find_map(|it| self.table(it).get(character.into()))
    }

    pub fn to_upper(&self, character: char) -> char {
        self.table(UPPER).get(character.into()).and_then(char::from_u32).unwrap_or(character)
    }

    pub fn to_lower(&self, character: char) -> char {
        self.table(LOWER).get(character.into()).and_then(char::from_u32).unwrap_or(character)
    }

    fn table(&self, which: usize) -> &Runs {
        self.tables[which].get_or_init(|| {
            if which == CHARACTERS {
                return self.table(CODES).inverse();
            }
            let mut rest = self.file;
            let mut parts = std::iter::from_fn(|| {
                let length = rest.split_off(..=rest.iter().position(|byte| *byte < 0x80)?)?;
                rest.split_off(..number(length) as usize)
            });
            Runs::load(parts.nth(which).expect("the file has four tables"))
        })
    }
}

/// Reads a variable-length integer.
fn number(digits: &[u8]) -> i64 {
    digits.iter().rfold(0, |number, digit| number << 7 | i64::from(digit & 0x7F))
}

/// A map of numbers, ordered by key.
struct Runs(Vec<Run>);

/// Consecutive keys with consecutive values.
#[derive(Clone, Copy)]
struct Run {
    key: u32,
    count: u32,
    value: u32,
}

impl Runs {
    fn load(bytes: &[u8]) -> Runs {
        let numbers = Vec::from_iter(bytes.split_inclusive(|byte| *byte < 0x80).map(number));
        let (mut runs, mut end, mut value) = (Vec::new(), 0, 0);
        for &[gap, count, step] in numbers.as_chunks().0 {
            value += if step % 2 == 0 { step / 2 } else { -(step / 2) };
            runs.push(Run { key: (end + gap) as u32, count: count as u32, value: value as u32 });
            end += gap + count;
        }
        Runs(runs)
    }

    fn inverse(&self) -> Runs {
        let turn = |run: &Run| Run { key: run.value, count: run.count, value: run.key };
        let mut runs = Vec::from_iter(self.0.iter().map(turn));
        runs.sort_unstable_by_key(|run| run.key);
        Runs(runs)
    }

    fn get(&self, key: u32) -> Option<u32> {
        let run = self.0[self.0.partition_point(|run| run.key <= key).checked_sub(1)?];
        (key - run.key < run.count).then(|| run.value + (key - run.key))
    }
}
