//! `bit`: operations on 32 bits, which come back as signed numbers.

use crate::item::{Arguments, Fault, Item, Items};

/// The 32 bits of a number: rounded to a whole one, and wrapped around.
fn bits(arguments: Arguments, place: usize) -> Result<u32, Fault> {
    // Added to a number, this leaves its lowest whole bits at the end of the mantissa.
    const SHIFT: f64 = 6_755_399_441_055_744.0;
    Ok((arguments.number(place)? + SHIFT).to_bits() as u32)
}

fn signed(bits: u32) -> Items {
    Ok(vec![Item::Number(f64::from(bits as i32))])
}

fn fold(arguments: Arguments, operation: fn(u32, u32) -> u32) -> Items {
    let mut result = bits(arguments, 1)?;
    for place in 2..=arguments.0.len() {
        result = operation(result, bits(arguments, place)?);
    }
    signed(result)
}

fn shift(arguments: Arguments, operation: fn(u32, u32) -> u32) -> Items {
    signed(operation(bits(arguments, 1)?, bits(arguments, 2)? & 31))
}

pub fn tobit(arguments: Arguments) -> Items {
    signed(bits(arguments, 1)?)
}

pub fn bnot(arguments: Arguments) -> Items {
    signed(!bits(arguments, 1)?)
}

pub fn band(arguments: Arguments) -> Items {
    fold(arguments, |left, right| left & right)
}

pub fn bor(arguments: Arguments) -> Items {
    fold(arguments, |left, right| left | right)
}

pub fn bxor(arguments: Arguments) -> Items {
    fold(arguments, |left, right| left ^ right)
}

pub fn lshift(arguments: Arguments) -> Items {
    shift(arguments, |bits, by| bits << by)
}

pub fn rshift(arguments: Arguments) -> Items {
    shift(arguments, |bits, by| bits >> by)
}

pub fn arshift(arguments: Arguments) -> Items {
    shift(arguments, |bits, by| ((bits as i32) >> by) as u32)
}

pub fn rol(arguments: Arguments) -> Items {
    shift(arguments, u32::rotate_left)
}

pub fn ror(arguments: Arguments) -> Items {
    shift(arguments, u32::rotate_right)
}

pub fn bswap(arguments: Arguments) -> Items {
    signed(bits(arguments, 1)?.swap_bytes())
}

/// So many hexadecimal digits, 8 at most; a negative count asks for large letters.
pub fn tohex(arguments: Arguments) -> Items {
    let bits = bits(arguments, 1)?;
    let count = if arguments.0.len() < 2 { 8 } else { self::bits(arguments, 2)? as i32 };
    let digits = count.unsigned_abs().min(8) as usize;
    let text = if count < 0 { format!("{bits:08X}") } else { format!("{bits:08x}") };
    Ok(vec![Item::text(&text[8 - digits..])])
}
