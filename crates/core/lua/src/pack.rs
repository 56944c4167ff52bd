//! `struct`: numbers and texts packed as C lays them out, by a format such as `>I2c0`.

use crate::item::{Arguments, BYTES, Fault, Item, Items};
use crate::number;

/// The widest number, in bytes; what is beyond eight of them is filled up.
const WIDEST: usize = 32;

/// One letter of a format with what it means here.
enum Field {
    /// A whole number of so many bytes.
    Whole {
        size: usize,
        signed: bool,
    },
    Float,
    Double,
    /// A byte that says nothing.
    Padding,
    /// A text of so many bytes; 0 means: as long as it is, or as the number before says.
    Text(usize),
    /// A text that ends with a zero.
    Terminated,
}

impl Field {
    fn size(&self) -> usize {
        match self {
            Field::Whole { size, .. } => *size,
            Field::Float => 4,
            Field::Double => 8,
            Field::Padding => 1,
            Field::Text(size) => *size,
            Field::Terminated => 0,
        }
    }
}

/// Goes through a format, keeping what its signs switch.
struct Format<'f> {
    rest: &'f [u8],
    big: bool,
    align: usize,
}

impl<'f> Format<'f> {
    fn new(rest: &'f [u8]) -> Format<'f> {
        // A format ends like C's texts, with a zero.
        let end = rest.iter().position(|byte| *byte == 0).unwrap_or(rest.len());
        Format { rest: &rest[..end], big: false, align: 1 }
    }

    /// The next field, with how many bytes go before it, `at` being where it would start.
    fn next(&mut self, at: usize) -> Result<Option<(Field, usize)>, Fault> {
        while let Some((letter, rest)) = self.rest.split_first() {
            self.rest = rest;
            let whole = |size| Field::Whole { size, signed: letter.is_ascii_lowercase() };
            let field = match letter {
                b'b' | b'B' => whole(1),
                b'h' | b'H' => whole(2),
                b'l' | b'L' | b'T' => whole(8),
                b'i' | b'I' => match self.count(4)? {
                    size @ 0..=WIDEST => whole(size),
                    size => {
                        return Err(Fault::Error(format!(
                            "integral size {size} is larger than limit of {WIDEST}"
                        )));
                    }
                },
                b'f' => Field::Float,
                b'd' => Field::Double,
                b'x' => Field::Padding,
                b'c' => Field::Text(self.count(1)?),
                b's' => Field::Terminated,
                b' ' => continue,
                b'>' | b'<' => {
                    self.big = *letter == b'>';
                    continue;
                }
                b'!' => {
                    self.align = self.count(8)?;
                    if !self.align.is_power_of_two() {
                        let text = format!("alignment {} is not a power of 2", self.align);
                        return Err(Fault::Error(text));
                    }
                    continue;
                }
                _ => {
                    let text = format!("invalid format option '{}'", char::from(*letter));
                    return Err(Fault::Argument(1, text));
                }
            };
            let size = field.size().min(self.align);
            let before = match field {
                Field::Text(_) => 0,
                _ if size == 0 => 0,
                _ => size.wrapping_sub(at & (size - 1)) & (size - 1),
            };
            return Ok(Some((field, before)));
        }
        Ok(None)
    }

    fn count(&mut self, otherwise: usize) -> Result<usize, Fault> {
        let digits = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (number, rest) = self.rest.split_at(digits);
        self.rest = rest;
        number
            .iter()
            .try_fold(0, |sum, digit| {
                let sum = sum * 10 + usize::from(digit - b'0');
                let fits = sum <= i32::MAX as usize;
                fits.then_some(sum).ok_or_else(|| Fault::Error("integral size overflow".into()))
            })
            .map(|number| if digits == 0 { otherwise } else { number })
    }
}

/// `struct.pack(format, value, ...)`
pub fn pack(arguments: Arguments) -> Items {
    let text = arguments.bytes(1)?;
    let mut format = Format::new(&text);
    let mut out: Vec<u8> = Vec::new();
    let mut place = 2;
    while let Some((field, before)) = format.next(out.len())? {
        out.resize(out.len() + before, 0);
        let number = || match arguments.get(place) {
            None => Err(Fault::Argument(place as i32, "number expected, got nil".into())),
            Some(_) => arguments.number(place),
        };
        let start = out.len();
        match field {
            Field::Padding => {
                out.push(0);
                continue;
            }
            Field::Whole { size, .. } => {
                let number = number()?;
                let whole =
                    if number < 0.0 { number::truncate(number) as u64 } else { number as u64 };
                let bytes = whole.to_le_bytes();
                out.extend((0..size).map(|at| bytes.get(at).copied().unwrap_or(0)));
            }
            Field::Float => out.extend((number()? as f32).to_le_bytes()),
            Field::Double => out.extend(number()?.to_le_bytes()),
            Field::Text(_) | Field::Terminated => {
                let text = match arguments.get(place) {
                    None => Err(Fault::Argument(place as i32, "string expected, got nil".into())),
                    Some(_) => arguments.bytes(place),
                }?;
                let size = if field.size() == 0 { text.len() } else { field.size() };
                let taken = text
                    .get(..size)
                    .ok_or_else(|| Fault::Argument(place as i32 + 1, "string too short".into()))?;
                if out.len() + taken.len() > BYTES {
                    return Err(Fault::too_much());
                }
                out.extend(taken);
                if matches!(field, Field::Terminated) {
                    out.push(0);
                }
                place += 1;
                continue;
            }
        }
        if format.big {
            out[start..].reverse();
        }
        place += 1;
    }
    Ok(vec![Item::text(out)])
}

/// `struct.unpack(format, data, start)`: the values, and where the next one would start.
pub fn unpack(arguments: Arguments) -> Items {
    let text = arguments.bytes(1)?;
    let data = arguments.bytes(2)?;
    let start = arguments.integer_or(3, 1)?;
    if start < 1 {
        return Err(Fault::Argument(3, "offset must be 1 or greater".into()));
    }
    let short = || Fault::Argument(2, "data string too short".into());
    let mut format = Format::new(&text);
    let mut at = start as usize - 1;
    let mut items: Vec<Item<'static>> = Vec::new();
    while let Some((field, before)) = format.next(at)? {
        at = at.saturating_add(before);
        let bytes =
            |size: usize| at.checked_add(size).and_then(|end| data.get(at..end)).ok_or_else(short);
        let taken = bytes(field.size())?;
        let ordered = || {
            let mut bytes = taken.to_vec();
            if format.big {
                bytes.reverse();
            }
            bytes.resize(bytes.len().max(8), 0);
            <[u8; 8]>::try_from(&bytes[..8]).unwrap_or_default()
        };
        let mut size = field.size();
        match field {
            Field::Padding => {}
            Field::Whole { signed, .. } => {
                items.push(Item::Number(whole(u64::from_le_bytes(ordered()), size, signed)));
            }
            Field::Float => {
                let bits = u64::from_le_bytes(ordered()) as u32;
                items.push(Item::Number(f64::from(f32::from_bits(bits))));
            }
            Field::Double => items.push(Item::Number(f64::from_le_bytes(ordered()))),
            Field::Text(0) => {
                let Some(length) = items.last().and_then(Item::number) else {
                    let text = "format 'c0' needs a previous size";
                    return Err(Fault::Error(text.into()));
                };
                size = length as usize;
                let text = Item::text(bytes(size)?);
                items.pop();
                items.push(text);
            }
            Field::Text(_) => items.push(Item::text(taken)),
            Field::Terminated => {
                let rest = &data[at..];
                let Some(length) = rest.iter().position(|byte| *byte == 0) else {
                    return Err(Fault::Error("unfinished string in data".into()));
                };
                items.push(Item::text(&rest[..length]));
                size = length + 1;
            }
        }
        at += size;
    }
    items.push(Item::Number((at + 1) as f64));
    Ok(items)
}

fn whole(bits: u64, size: usize, signed: bool) -> f64 {
    if !signed {
        return bits as f64;
    }
    let unused = 64 - 8 * size.clamp(1, 8) as u32;
    (((bits << unused) as i64) >> unused) as f64
}

/// `struct.size(format)`: how many bytes a format takes.
pub fn size(arguments: Arguments) -> Items {
    let text = arguments.bytes(1)?;
    let mut format = Format::new(&text);
    let mut at = 0usize;
    while let Some((field, before)) = format.next(at)? {
        let unknown = match field {
            Field::Terminated => "option 's' has no fixed size",
            Field::Text(0) => "option 'c0' has no fixed size",
            _ => {
                at = at.saturating_add(before + field.size());
                continue;
            }
        };
        return Err(Fault::Argument(1, unknown.into()));
    }
    Ok(vec![Item::Number(at as f64)])
}
