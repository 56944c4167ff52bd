//! The character sets gbk and gb18030: their codes, weights and cases.
//!
//! A character is one byte of ASCII, or two bytes, or in gb18030 four. The second of two bytes may
//! equal an ASCII character, among them the backslash and the backtick.
//!
//! 2,149 codes of gbk have no character. MySQL stores them all the same, so each is held as the
//! private-use code point U+100000 plus its code.

use std::sync::LazyLock;

/// The codes of four bytes are numbered from here, above those of two.
const FIRST_LONG: u32 = 0x1_0000;

/// The tables of one character set.
pub(super) struct Chinese {
    codes: LazyLock<Runs>,
    characters: LazyLock<Runs>,
    weights: LazyLock<Runs>,
    upper: LazyLock<Runs>,
    lower: LazyLock<Runs>,
    has_long_codes: bool,
}

macro_rules! runs {
    ($name:literal, $table:literal) => {
        Runs::load(include_bytes!(concat!("../../tables/", $name, "-", $table, ".bin")))
    };
}

macro_rules! chinese {
    ($own:ident, $name:literal, $has_long_codes:literal) => {
        Chinese {
            codes: LazyLock::new(|| runs!($name, "codes")),
            characters: LazyLock::new(|| $own.codes.inverse()),
            weights: LazyLock::new(|| runs!($name, "weights")),
            upper: LazyLock::new(|| runs!($name, "upper")),
            lower: LazyLock::new(|| runs!($name, "lower")),
            has_long_codes: $has_long_codes,
        }
    };
}

pub(super) static GBK: Chinese = chinese!(GBK, "gbk", false);
pub(super) static GB18030: Chinese = chinese!(GB18030, "gb18030", true);

impl Chinese {
    /// The length of the character with which `bytes` begin. It is 1 for an invalid byte.
    pub fn first_length(&self, bytes: &[u8]) -> usize {
        match bytes {
            [0x81..=0xFE, 0x40..=0x7E | 0x80..=0xFE, ..] => 2,
            [0x81..=0xFE, b'0'..=b'9', 0x81..=0xFE, b'0'..=b'9', ..] if self.has_long_codes => 4,
            _ => 1,
        }
    }

    /// The character that these bytes are.
    pub fn character(&self, bytes: &[u8]) -> Option<char> {
        let place = |at: usize, first: u8| u32::from(bytes[at] - first);
        let code = match *bytes {
            [byte] => return byte.is_ascii().then_some(byte.into()),
            [high, low] => u16::from_be_bytes([high, low]).into(),
            _ => {
                let page = place(0, 0x81) * 10 + place(1, b'0');
                FIRST_LONG + (page * 126 + place(2, 0x81)) * 10 + place(3, b'0')
            }
        };
        self.characters.get(code).and_then(char::from_u32)
    }

    /// The bytes of a character.
    pub fn bytes(&self, character: char) -> Option<impl ExactSizeIterator<Item = u8> + use<>> {
        let (bytes, length) = match character {
            '\0'..='\x7F' => ([character as u8, 0, 0, 0], 1),
            _ => match self.codes.get(character.into())? {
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

    /// The weight of a character in the collation `chinese_ci`, which has one, two or four bytes.
    pub fn weight(&self, character: char) -> Option<u32> {
        self.weights.get(character.into())
    }

    pub fn to_upper(&self, character: char) -> char {
        self.upper.get(character.into()).and_then(char::from_u32).unwrap_or(character)
    }

    pub fn to_lower(&self, character: char) -> char {
        self.lower.get(character.into()).and_then(char::from_u32).unwrap_or(character)
    }
}

/// A map of numbers, ordered by key. The README of the folder `tables` describes its file.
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
        let number = |digits: &[u8]| {
            digits.iter().rfold(0, |number, digit| number << 7 | i64::from(digit & 0x7F))
        };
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
