//! HyperLogLog: how many different things there were, in 12 KiB at most.
//!
//! The value is a string in Redis' own format, so it can be read with GET, copied, and moved to a
//! Redis and back:
//!
//! ```text
//! "HYLL" | 0 dense, 1 sparse | 3 zeros | cached count u64, its highest bit set: not valid | registers
//! dense     16384 registers of 6 bits, the lowest bits first
//! sparse    00nnnnnn: n+1 zeros | 01nnnnnn nnnnnnnn: n+1 zeros | 1vvvvvnn: n+1 times v+1
//! ```
//!
//! An element's hash chooses a register; the register keeps the longest run of zeros that was seen in
//! the rest of the hash. The estimate is the improved one of Ertl, "New cardinality estimation
//! algorithms for HyperLogLog sketches" (2017), as in Redis.

use super::{Call, CommandResult};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use base::Bytes;

const REGISTERS: usize = 1 << 14;
const HEAD: usize = 16;
/// Zeros that a run can have, and one.
const RANK_MAX: usize = 51;
/// Bytes of registers from which on they are kept dense.
const SPARSE_BYTES_MAX: usize = 3000;
/// The highest rank that the sparse form has.
const SPARSE_RANK_MAX: u8 = 32;

const NO_HLL: CommandError =
    CommandError::of("WRONGTYPE Key is not a valid HyperLogLog string value.");
const CORRUPT: CommandError = CommandError::of("INVALIDOBJ Corrupted HLL object detected");

struct Sketch {
    ranks: Vec<u8>,
    dense: bool,
}

impl Sketch {
    fn new() -> Sketch {
        Sketch { ranks: vec![0; REGISTERS], dense: false }
    }

    fn read(value: &[u8]) -> Result<Sketch, CommandError> {
        let mut sketch = Sketch::new();
        if value.len() < HEAD || &value[..4] != b"HYLL" {
            return Err(NO_HLL);
        }
        let registers = &value[HEAD..];
        match value[4] {
            0 if registers.len() == REGISTERS * 6 / 8 => sketch.read_dense(registers),
            1 => sketch.read_sparse(registers)?,
            _ => return Err(NO_HLL),
        }
        Ok(sketch)
    }

    fn read_dense(&mut self, registers: &[u8]) {
        self.dense = true;
        for (at, rank) in self.ranks.iter_mut().enumerate() {
            let (byte, bit) = (at * 6 / 8, at * 6 % 8);
            let high = registers.get(byte + 1).copied().unwrap_or(0);
            *rank = (u16::from_le_bytes([registers[byte], high]) >> bit) as u8 & 63;
        }
    }

    fn read_sparse(&mut self, registers: &[u8]) -> Result<(), CommandError> {
        let (mut at, mut rest) = (0, registers.iter());
        while let Some(&code) = rest.next() {
            let (count, rank) = match code >> 6 {
                0 => (usize::from(code & 63) + 1, 0),
                1 => {
                    let low = *rest.next().ok_or(CORRUPT)?;
                    (usize::from(code & 63) << 8 | usize::from(low), 0)
                }
                _ => (usize::from(code & 3) + 1, (code >> 2 & 31) + 1),
            };
            let count = if code >> 6 == 1 { count + 1 } else { count };
            self.ranks.get_mut(at..at + count).ok_or(CORRUPT)?.fill(rank);
            at += count;
        }
        if at == REGISTERS { Ok(()) } else { Err(CORRUPT) }
    }

    /// The value; its cached count is not valid.
    fn write(&self) -> Vec<u8> {
        let mut value = b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80".to_vec();
        let sparse = if self.dense { None } else { self.sparse() };
        match sparse {
            Some(registers) => value.extend(registers),
            None => {
                value[4] = 0;
                let mut registers = vec![0u8; REGISTERS * 6 / 8 + 1];
                for (at, rank) in self.ranks.iter().enumerate() {
                    let (byte, bit) = (at * 6 / 8, at * 6 % 8);
                    let bits = (u16::from(*rank) << bit).to_le_bytes();
                    registers[byte] |= bits[0];
                    registers[byte + 1] |= bits[1];
                }
                registers.pop();
                value.extend(registers);
            }
        }
        value
    }

    fn sparse(&self) -> Option<Vec<u8>> {
        let (mut out, mut at) = (Vec::new(), 0);
        while at < REGISTERS {
            let rank = self.ranks[at];
            let run = self.ranks[at..].iter().take_while(|other| **other == rank).count();
            at += run;
            match rank {
                0 if run <= 64 => out.push(run as u8 - 1),
                0 => out.extend([0x40 | ((run - 1) >> 8) as u8, (run - 1) as u8]),
                1..=SPARSE_RANK_MAX => {
                    let value = 0x80 | (rank - 1) << 2;
                    out.extend(std::iter::repeat_n(value | 3, run / 4));
                    if run % 4 > 0 {
                        out.push(value | (run % 4 - 1) as u8);
                    }
                }
                _ => return None,
            }
        }
        (out.len() <= SPARSE_BYTES_MAX).then_some(out)
    }

    /// Whether it changed anything.
    fn add(&mut self, element: &[u8]) -> bool {
        let hash = murmur(element, 0xadc8_3b19);
        let register = hash as usize & (REGISTERS - 1);
        let rest = hash >> 14 | 1 << 50;
        let rank = rest.trailing_zeros() as u8 + 1;
        let more = rank > self.ranks[register];
        self.ranks[register] = self.ranks[register].max(rank);
        more
    }

    fn merge(&mut self, other: &Sketch) {
        self.dense |= other.dense;
        self.ranks.iter_mut().zip(&other.ranks).for_each(|(a, b)| *a = (*a).max(*b));
    }

    fn count(&self) -> i64 {
        let mut times = [0u32; RANK_MAX + 13];
        self.ranks.iter().for_each(|rank| times[usize::from(*rank)] += 1);
        let all = REGISTERS as f64;
        let mut sum = all * tau((all - f64::from(times[RANK_MAX])) / all);
        for rank in (1..RANK_MAX).rev() {
            sum = (sum + f64::from(times[rank])) * 0.5;
        }
        sum += all * sigma(f64::from(times[0]) / all);
        (0.5 / std::f64::consts::LN_2 * all * all / sum).round() as i64
    }
}

fn sigma(mut x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let (mut y, mut z) = (1.0, x);
    loop {
        let before = z;
        x *= x;
        z += x * y;
        y += y;
        if z == before {
            return z;
        }
    }
}

fn tau(mut x: f64) -> f64 {
    if x == 0.0 || x == 1.0 {
        return 0.0;
    }
    let (mut y, mut z) = (1.0, 1.0 - x);
    loop {
        let before = z;
        x = x.sqrt();
        y *= 0.5;
        z -= (1.0 - x) * (1.0 - x) * y;
        if z == before {
            return z / 3.0;
        }
    }
}

/// MurmurHash64A, by Austin Appleby.
fn murmur(bytes: &[u8], seed: u64) -> u64 {
    const M: u64 = 0xc6a4_a793_5bd1_e995;
    let mut hash = seed ^ (bytes.len() as u64).wrapping_mul(M);
    let (words, rest) = bytes.as_chunks();
    for word in words {
        let word = u64::from_le_bytes(*word).wrapping_mul(M);
        hash = (hash ^ (word ^ word >> 47).wrapping_mul(M)).wrapping_mul(M);
    }
    if !rest.is_empty() {
        let rest = rest.iter().rev().fold(0, |all, byte| all << 8 | u64::from(*byte));
        hash = (hash ^ rest).wrapping_mul(M);
    }
    hash = (hash ^ hash >> 47).wrapping_mul(M);
    hash ^ hash >> 47
}

impl Call<'_, '_> {
    fn sketch(&mut self, key: &Bytes) -> Result<Option<Sketch>, CommandError> {
        self.string(key)?.map(|value| Sketch::read(&value)).transpose()
    }
}

/// PFADD key [element ...]
pub(super) fn pfadd(on: &mut Call) -> CommandResult {
    let before = on.sketch(&on.args[1])?;
    let mut changed = before.is_none();
    let mut sketch = before.unwrap_or_else(Sketch::new);
    for element in &on.args[2..] {
        changed |= sketch.add(element);
    }
    if changed {
        on.keep_string(&on.args[1], sketch.write());
    }
    Ok(Answer::Integer(i64::from(changed)))
}

/// PFCOUNT key [key ...]
pub(super) fn pfcount(on: &mut Call) -> CommandResult {
    let mut all = Sketch::new();
    for key in &on.args[1..] {
        if let Some(sketch) = on.sketch(key)? {
            all.merge(&sketch);
        }
    }
    Ok(Answer::Integer(all.count()))
}

/// PFMERGE target [key ...]
pub(super) fn pfmerge(on: &mut Call) -> CommandResult {
    let mut all = Sketch::new();
    for key in &on.args[1..] {
        if let Some(sketch) = on.sketch(key)? {
            all.merge(&sketch);
        }
    }
    on.keep_string(&on.args[1], all.write());
    Ok(Answer::Done)
}
