//! The weights of characters, and the sort keys that are made of them.

use super::charset::latin1_byte;
use super::tailoring::Tailoring;
use super::{Charset, Collation};
use crate::Result;
use crate::work::{Meter, PIECE_BYTES, pieces, pieces_of, spend};
use std::cell::OnceCell;
use std::cmp::Ordering;
use std::sync::LazyLock;

/// The weight in latin1's collations of a character that latin1 lacks. No column holds one, but the
/// literals of old definitions may, and they must not match `?`.
const BEYOND_LATIN1: u16 = 0x100;

/// The same for ascii and utf8mb3, where `é` must not match `e`, nor an emoji U+FFFD.
const BEYOND_CHARSET: [u16; 2] = [0xFFFF; 2];

/// `WEIGHT_STRING` has this level only for a text with kana.
const KANA_LEVEL: usize = 3;

const WEIGHING_WORK: usize = 8;
/// A comparison weighs so many bytes at a time, since it mostly ends early.
const COMPARED_BYTES: usize = 64;

/// How a collation weighs characters.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Scheme {
    Bytes,
    PaddedBytes,
    Latin1Bytes,
    /// The default collation of a character set that has [codes of its own](super::coded).
    Coded(Charset),
    CodedBytes,
    General,
    Swedish,
    Latin1General,
    Uca400,
    Uca520,
    /// With this many levels: letters, then accents, then case.
    Uca900(usize),
    /// With this many levels too.
    Tailored(&'static Tailoring, usize),
}

impl Scheme {
    /// The weight of a space, if the scheme pads.
    pub fn space(self) -> Option<u16> {
        match self {
            Scheme::Bytes | Scheme::Uca900(_) => None,
            Scheme::Uca400 => Some(0x0209),
            Scheme::Uca520 => Some(0x020A),
            Scheme::Tailored(tailoring, _) => tailoring.base.space(),
            _ => Some(0x20),
        }
    }

    /// The scheme whose weights this one changes, or else itself.
    pub fn base(self) -> Scheme {
        if let Scheme::Tailored(tailoring, _) = self { tailoring.base } else { self }
    }

    /// Its tailoring, if the weights of a character may depend on its neighbours.
    pub fn contractions(self) -> Option<&'static Tailoring> {
        let Scheme::Tailored(tailoring, _) = self else { return None };
        tailoring.has_contractions().then_some(tailoring)
    }

    /// Cuts a text into pieces of about so many bytes, which can be weighed one by one.
    fn pieces(self, mut text: &[u8], bytes: usize) -> impl Iterator<Item = &[u8]> {
        let contractions = self.contractions();
        std::iter::from_fn(move || {
            let mut length = pieces_of(text, bytes).next()?.len();
            if let Some(tailoring) = contractions {
                let least = std::mem::take(&mut length);
                while length < least {
                    length += tailoring.first_length(&text[length..]);
                }
            }
            text.split_off(..length)
        })
    }

    pub fn compare(self, a: &[u8], b: &[u8], charset: Charset, meter: &Meter) -> Result<Ordering> {
        if self == Scheme::Bytes {
            return meter.spend(a.len().min(b.len()) / 8).map(|()| a.cmp(b));
        }
        // Without contractions, a common beginning decides nothing.
        let common = a.iter().zip(b).take_while(|(a, b)| a == b && a.is_ascii());
        let common = if self.contractions().is_some() { 0 } else { common.count() };
        let (a, b) = (&a[common..], &b[common..]);
        meter.spend(common + 10)?;
        if let Some(order) = self.compare_ascii(a, b) {
            return Ok(order);
        }
        for level in 0..self.levels() {
            let weigh = |piece| self.weights(piece, level, charset);
            let mut a = Weights::new(self.pieces(a, COMPARED_BYTES).map(weigh));
            let mut b = Weights::new(self.pieces(b, COMPARED_BYTES).map(weigh));
            loop {
                let (x, y) = match (a.next(meter)?, b.next(meter)?) {
                    (None, None) => break,
                    (x, y) => (x.or(self.space()), y.or(self.space())),
                };
                if x != y {
                    return Ok(x.cmp(&y));
                }
            }
        }
        Ok(Ordering::Equal)
    }

    /// The order of two strings, if a short beginning of plain ASCII decides it.
    fn compare_ascii(self, a: &[u8], b: &[u8]) -> Option<Ordering> {
        let (weights, length) = (self.ascii_weights(0)?, a.len().max(b.len()));
        let weigh = |byte: Option<&u8>| match byte {
            Some(byte) => weights.get(usize::from(*byte))?.map(Some),
            None => Some(self.space()),
        };
        for at in 0..length.min(COMPARED_BYTES) {
            let order = weigh(a.get(at))?.cmp(&weigh(b.get(at))?);
            if order.is_ne() {
                return Some(order);
            }
        }
        (length <= COMPARED_BYTES && self.levels() == 1).then_some(Ordering::Equal)
    }

    /// Without padding, a key ends with zeros. With padding, its end must sort like endless spaces:
    /// above `"a\t"` and below `"a b"`. So each space is followed by a byte that says whether the
    /// next other weight is lower (1) or higher (3), and the end is a space followed by 2.
    pub fn sort_key(
        self,
        text: &[u8],
        charset: Charset,
        out: &mut Vec<u8>,
        meter: &Meter,
    ) -> Result<()> {
        if self == Scheme::Bytes {
            for piece in pieces(text) {
                let start = out.len();
                for &byte in piece {
                    out.push(byte);
                    if byte == 0 {
                        out.push(1);
                    }
                }
                meter.add(out.len() - start)?;
            }
            out.extend([0, 0]);
            return Ok(());
        }
        let (padding, mut spaces) = (self.space(), 0);
        for level in 0..self.levels() {
            for piece in self.pieces(text, PIECE_BYTES) {
                if spaces == 0 && self.put_ascii(piece, level, out, meter)? {
                    continue;
                }
                let (mut buffer, long) = ([0; COMPARED_BYTES], OnceCell::new());
                let weights = self.weigh_ascii(piece, level, &mut buffer).unwrap_or_else(|| {
                    long.get_or_init(|| self.weights(piece, level, charset)).as_slice()
                });
                meter.spend(WEIGHING_WORK * piece.len())?;
                meter.add(if padding.is_some() { 3 } else { 2 } * weights.len())?;
                out.reserve(2 * weights.len() + 3);
                for &weight in weights {
                    match padding {
                        Some(space) if weight == space => spaces += 1,
                        Some(space) => {
                            for _ in 0..std::mem::take(&mut spaces) {
                                self.put(space, out);
                                out.push(if weight < space { 1 } else { 3 });
                            }
                            self.put(weight, out);
                        }
                        None => self.put(weight, out),
                    }
                }
            }
            match padding {
                Some(space) => {
                    self.put(space, out);
                    out.push(2);
                }
                None => out.extend([0, 0]),
            }
        }
        Ok(())
    }

    /// Appends the key of a piece in one pass, if each of its characters is ASCII with one weight and
    /// no space needs the byte for padding. Otherwise it appends nothing, and returns false.
    fn put_ascii(
        self,
        piece: &[u8],
        level: usize,
        out: &mut Vec<u8>,
        meter: &Meter,
    ) -> Result<bool> {
        let (Some(weights), true) = (self.ascii_weights(level), piece.is_ascii()) else {
            return Ok(false);
        };
        let (start, space) = (out.len(), self.space());
        let weigh = |byte: &u8| weights[usize::from(byte & 0x7F)].filter(|it| Some(*it) != space);
        let is_complete = if self.has_wide_weights() {
            out.resize(start + 2 * piece.len(), 0);
            let mut pairs = out[start..].as_chunks_mut().0.iter_mut().zip(piece);
            pairs.all(|(key, byte)| weigh(byte).map(|it| *key = it.to_be_bytes()).is_some())
        } else {
            out.resize(start + piece.len(), 0);
            let mut pairs = out[start..].iter_mut().zip(piece);
            pairs.all(|(key, byte)| weigh(byte).map(|it| *key = it as u8).is_some())
        };
        if !is_complete {
            out.truncate(start);
            return Ok(false);
        }
        meter.spend(WEIGHING_WORK * piece.len())?;
        meter.add(if space.is_some() { 3 } else { 2 } * piece.len()).map(|()| true)
    }

    /// The first-level weight of an ASCII character, if it has exactly one.
    pub fn ascii(self, byte: u8) -> Option<u16> {
        match self.table(0) {
            _ if !byte.is_ascii() => None,
            None if let Scheme::Coded(charset) = self => {
                charset.coded()?.weight(byte.into()).map(|weight| weight as u16)
            }
            None if let Scheme::Tailored(tailoring, _) = self => {
                tailoring.ascii(0)[usize::from(byte)]
            }
            None => Some(byte.into()),
            Some(table) => table.ascii[usize::from(byte)],
        }
    }

    /// The weight of each ASCII character that has exactly one at a level.
    pub fn ascii_weights(self, level: usize) -> Option<&'static [Option<u16>; 128]> {
        static CODES: LazyLock<[Option<u16>; 128]> =
            LazyLock::new(|| std::array::from_fn(|code| Some(code as u16)));
        match self {
            Scheme::Bytes | Scheme::PaddedBytes | Scheme::Latin1Bytes => Some(&CODES),
            Scheme::Tailored(tailoring, _) => Some(tailoring.ascii(level)),
            _ => Some(&self.table(level)?.ascii),
        }
    }

    /// The weights of a text of such characters, if they fit into `buffer`.
    pub fn weigh_ascii<'b>(
        self,
        text: &[u8],
        level: usize,
        buffer: &'b mut [u16],
    ) -> Option<&'b [u16]> {
        let (weights, buffer) = (self.ascii_weights(level)?, buffer.get_mut(..text.len())?);
        for (weight, byte) in buffer.iter_mut().zip(text) {
            *weight = (*weights.get(usize::from(*byte))?)?;
        }
        Some(buffer)
    }

    fn table(self, level: usize) -> Option<&'static Table> {
        Some(match self {
            Scheme::Bytes | Scheme::PaddedBytes | Scheme::Latin1Bytes => return None,
            Scheme::Coded(_) | Scheme::CodedBytes | Scheme::Tailored(..) => return None,
            Scheme::General => &GENERAL,
            Scheme::Swedish => &SWEDISH,
            Scheme::Latin1General => &LATIN1_GENERAL,
            Scheme::Uca400 => &UCA_400,
            Scheme::Uca520 => &UCA_520,
            Scheme::Uca900(_) => &UCA_900[level],
        })
    }

    pub fn levels(self) -> usize {
        if let Scheme::Uca900(levels) | Scheme::Tailored(_, levels) = self { levels } else { 1 }
    }

    /// Whether a key has two bytes for each weight.
    fn has_wide_weights(self) -> bool {
        matches!(
            self.base(),
            Scheme::General
                | Scheme::Coded(_)
                | Scheme::Uca400
                | Scheme::Uca520
                | Scheme::Uca900(_)
        )
    }

    fn put(self, weight: u16, out: &mut Vec<u8>) {
        if self.has_wide_weights() {
            out.push((weight >> 8) as u8);
        } else if weight == BEYOND_LATIN1 {
            // These keys have one byte for each weight, so only a run of the highest sorts last.
            return out.extend([u8::MAX; 8]);
        }
        out.push(weight as u8);
    }

    fn weights(self, text: &[u8], level: usize, charset: Charset) -> Vec<u16> {
        if self == Scheme::Latin1Bytes {
            let weight = |it| latin1_byte(it).map_or(BEYOND_LATIN1, u16::from);
            return String::from_utf8_lossy(text).chars().map(weight).collect();
        }
        if matches!(self, Scheme::Coded(_) | Scheme::CodedBytes) {
            return self.coded_weights(text, charset);
        }
        if let Scheme::Tailored(tailoring, _) = self {
            return tailoring.weights(text, level, charset);
        }
        let mut out = Vec::with_capacity(text.len());
        self.put_weights(text, level, charset, &mut out);
        out
    }

    /// Appends the weights that a table gives a text, or else its bytes.
    pub fn put_weights(self, text: &[u8], level: usize, charset: Charset, out: &mut Vec<u16>) {
        let Some(table) = self.table(level) else {
            return out.extend(text.iter().map(|&byte| u16::from(byte)));
        };
        let start = out.len();
        out.extend(text.iter().map_while(|byte| table.ascii.get(usize::from(*byte)).copied()?));
        for character in String::from_utf8_lossy(&text[out.len() - start..]).chars() {
            match table.get(character as u32) {
                _ if charset != Charset::Latin1 && !charset.contains(character) => {
                    out.extend(BEYOND_CHARSET);
                }
                Some(weights) => out.extend_from_slice(weights),
                None => self.implicit(character as u32, table, level, out),
            }
        }
    }

    /// A weight of four bytes counts as two. Its first half is above all shorter weights.
    fn coded_weights(self, text: &[u8], charset: Charset) -> Vec<u16> {
        let (coded, mut out) = (charset.coded(), Vec::with_capacity(text.len()));
        for character in String::from_utf8_lossy(text).chars() {
            if self == Scheme::CodedBytes {
                match coded.and_then(|it| it.bytes(character)) {
                    Some(bytes) => out.extend(bytes.map(u16::from)),
                    None => out.push(BEYOND_LATIN1),
                }
                continue;
            }
            match coded.and_then(|it| it.weight(character)) {
                // Its half-width kana sort among the codes of two bytes.
                Some(weight @ 0x80..0x100) if charset == Charset::Cp932 => {
                    out.push((weight as u16) << 8);
                }
                Some(weight @ ..0x1_0000) => out.push(weight as u16),
                Some(weight) => out.extend([(weight >> 16) as u16, weight as u16]),
                None => out.extend(BEYOND_CHARSET),
            }
        }
        out
    }

    /// The weights of a character that its table lacks (Unicode Technical Standard 10, 10.1).
    fn implicit(self, point: u32, table: &Table, level: usize, out: &mut Vec<u16>) {
        let modern = matches!(self, Scheme::Uca900(_));
        let base = match (self, point) {
            (Scheme::Swedish | Scheme::Latin1General, _) => return out.push(BEYOND_LATIN1),
            (Scheme::General, _) | (Scheme::Uca400, 0x10000..) => return out.push(0xFFFD),
            (_, 0xAC00..=0xD7AF) if modern => {
                let index = point - 0xAC00;
                let jamo = [0x1100 + index / 588, 0x1161 + index % 588 / 28, 0x11A7 + index % 28];
                for part in jamo.into_iter().filter(|&part| part != 0x11A7) {
                    // From U+D700 on, MySQL tells a syllable from its letters at the third level.
                    let rise = u16::from(level == 2 && point >= 0xD700);
                    out.extend(
                        table.get(part).unwrap_or_default().iter().map(|weight| weight + rise),
                    );
                }
                return;
            }
            _ if level > 0 => return out.push(if level == 1 { 0x20 } else { 0x02 }),
            (_, 0x17000..=0x18AFF) if modern => {
                return out.extend([0xFB00, (point - 0x17000) as u16 | 0x8000]);
            }
            (_, 0x4E00..=0x9FA5) => 0xFB40,
            (_, 0x9FA6..=0x9FD5) if modern => 0xFB40,
            (_, 0x3400..=0x4DB5) => 0xFB80,
            (_, 0x20000..=0x2A6D6 | 0x2A700..=0x2B734 | 0x2B740..=0x2B81D | 0x2B820..=0x2CEA1)
                if modern =>
            {
                0xFB80
            }
            _ => 0xFBC0,
        };
        out.extend([base + (point >> 15) as u16, point as u16 | 0x8000]);
    }
}

/// The weights of a text, which are computed for one piece of it at a time.
struct Weights<I> {
    pieces: I,
    current: std::vec::IntoIter<u16>,
}

impl<I: Iterator<Item = Vec<u16>>> Weights<I> {
    fn new(pieces: I) -> Weights<I> {
        Weights { pieces, current: Default::default() }
    }

    #[inline]
    fn next(&mut self, meter: &Meter) -> Result<Option<u16>> {
        while self.current.len() == 0 {
            let Some(weights) = self.pieces.next() else { break };
            // A piece of characters without weights has taken work too.
            meter.spend(
                WEIGHING_WORK * if weights.is_empty() { COMPARED_BYTES } else { weights.len() },
            )?;
            self.current = weights.into_iter();
        }
        Ok(self.current.next())
    }
}

impl Collation {
    /// The result of `WEIGHT_STRING` for a short text.
    pub fn weight_string(self, text: &[u8]) -> Vec<u8> {
        let levels = (0..self.scheme().levels()).map(|level| self.weight_bytes(text, level));
        let mut levels = Vec::from_iter(levels);
        levels.truncate(KANA_LEVEL + usize::from(levels.last().is_some_and(|it| !it.is_empty())));
        levels.join(&[0, 0][..])
    }

    /// The same for any text. It is passed to `put` in parts.
    pub(crate) fn put_weights(
        self,
        text: &[u8],
        mut put: impl FnMut(&[u8]) -> Result<()>,
    ) -> Result<()> {
        for level in 0..self.scheme().levels() {
            let mut separator: &[u8] = if level == KANA_LEVEL { &[0, 0] } else { &[] };
            if (1..KANA_LEVEL).contains(&level) {
                put(&[0, 0])?;
            }
            for piece in self.scheme().pieces(text, PIECE_BYTES) {
                spend(WEIGHING_WORK * piece.len())?;
                let weights = self.weight_bytes(piece, level);
                if !weights.is_empty() {
                    put(std::mem::take(&mut separator))?;
                    put(&weights)?;
                }
            }
        }
        Ok(())
    }

    fn weight_bytes(self, text: &[u8], level: usize) -> Vec<u8> {
        let (scheme, mut out) = (self.scheme(), Vec::new());
        match self {
            Collation::AsciiGeneralCi => return text.to_ascii_uppercase(),
            Collation::Utf8mb4Bin | Collation::Utf8mb3Bin => {
                let skipped = if self == Collation::Utf8mb4Bin { 1 } else { 2 };
                for character in String::from_utf8_lossy(text).chars() {
                    out.extend_from_slice(&(character as u32).to_be_bytes()[skipped..]);
                }
            }
            _ if matches!(scheme, Scheme::Coded(_)) => {
                let weight = |character| self.charset().coded()?.weight(character);
                for weight in String::from_utf8_lossy(text).chars().filter_map(weight) {
                    let skipped = (weight.leading_zeros() as usize / 8).min(3);
                    out.extend_from_slice(&weight.to_be_bytes()[skipped..]);
                }
            }
            _ => {
                let weights = scheme.weights(text, level, self.charset());
                weights.into_iter().for_each(|weight| scheme.put(weight, &mut out));
            }
        }
        out
    }
}

/// A table of the folder `tables`, whose README describes the format.
struct Table {
    /// For each code point: 0 if it is absent, else `(offset + 1) << 4 | count` in `weights`.
    entries: Vec<u32>,
    weights: Vec<u16>,
    /// The weight of each ASCII character that has exactly one.
    ascii: [Option<u16>; 128],
}

impl Table {
    fn load(mut bytes: &[u8]) -> Table {
        let mut table = Table { entries: Vec::new(), weights: Vec::new(), ascii: [None; 128] };
        while let [a, b, c, d, high, low, step, length, rest @ ..] = bytes {
            let first = u32::from_be_bytes([*a, *b, *c, *d]) as usize;
            let (weights, rest) = rest.split_at(usize::from(*length) * 2);
            table.entries.resize(first, 0);
            for index in 0..u16::from_be_bytes([*high, *low]) {
                table.entries.push((table.weights.len() as u32 + 1) << 4 | u32::from(*length));
                for (at, pair) in weights.chunks(2).enumerate() {
                    let rise = if at == 0 { index * u16::from(*step) } else { 0 };
                    table.weights.push(u16::from_be_bytes([pair[0], pair[1]]) + rise);
                }
            }
            bytes = rest;
        }
        let only =
            |point: usize| table.get(point as u32).filter(|it| it.len() == 1).map(|it| it[0]);
        table.ascii = std::array::from_fn(only);
        table
    }

    fn get(&self, point: u32) -> Option<&[u16]> {
        let entry = *self.entries.get(point as usize)? as usize;
        let start = (entry >> 4).checked_sub(1)?;
        Some(&self.weights[start..start + (entry & 15)])
    }
}

macro_rules! table {
    ($name:literal) => {
        LazyLock::new(|| Table::load(include_bytes!(concat!("../../tables/", $name, ".bin"))))
    };
}

static GENERAL: LazyLock<Table> = table!("general");
static SWEDISH: LazyLock<Table> = table!("latin1-swedish");
static LATIN1_GENERAL: LazyLock<Table> = table!("latin1-general");
static UCA_400: LazyLock<Table> = table!("uca-4.0.0");
static UCA_520: LazyLock<Table> = table!("uca-5.2.0");
static UCA_900: [LazyLock<Table>; 3] =
    [table!("uca-9.0.0-level-1"), table!("uca-9.0.0-level-2"), table!("uca-9.0.0-level-3")];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_of_ascii_is_made_of_the_same_weights_as_any_other() {
        let printable = Vec::from_iter(b'!'..=b'~');
        let singles = Vec::from_iter((0..128).map(|byte| vec![b'a', byte, b'h']));
        let mut short_ways = 0;
        for (collation, text) in Collation::ALL.iter().flat_map(|collation| {
            singles.iter().chain([&printable]).map(move |text| (collation, text))
        }) {
            let scheme = collation.scheme();
            for level in (0..scheme.levels()).filter(|_| scheme != Scheme::Bytes) {
                let (mut short, mut usual) = (vec![7], vec![7]);
                let mut is_short = false;
                Meter::lenient(|meter| {
                    scheme.put_ascii(text, level, &mut short, meter).map(|it| is_short = it)
                });
                let weights = scheme.weights(text, level, collation.charset());
                weights.into_iter().filter(|_| is_short).for_each(|it| scheme.put(it, &mut usual));
                assert_eq!(short, usual, "{collation:?}, {text:?}");
                short_ways += usize::from(is_short);
            }
        }
        assert!(short_ways > 50 * Collation::ALL.len());
    }
}
