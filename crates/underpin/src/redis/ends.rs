//! When keys end, while a copy follows its source.
//!
//! A Redis tells its replicas to delete a key that has ended; they never do so by themselves. If they did,
//! a key could be gone here when the command that gives it more time arrives. So the copy's keys end some
//! 70,000 years late, until the copy is the original: then [`settle`] gives them their ends.

use super::pieces::Words;
use crate::report::Failed;
use base::Bytes;
use client::{Client, Command, Error, Options, Value};
use state::redis::args::{is, natural};

/// Milliseconds that ends are put off. Scripts count exactly up to 2^53.
const LATER_MS: u64 = 1 << 51;

/// Gives the keys their ends whose ends were put off; answers how many.
const SETTLE: &str = "\
local later, count = tonumber(ARGV[1]), 0
for _, key in ipairs(KEYS) do
  local ends = redis.call('PEXPIRETIME', key)
  if ends >= later then
    redis.call('PEXPIREAT', key, string.format('%.0f', ends - later))
    count = count + 1
  end
end
return count";

/// An end that is put off.
pub fn put_off(ends_at_ms: u64) -> u64 {
    LATER_MS + ends_at_ms.min(LATER_MS - 1)
}

/// The same command with its end put off, if it has one. Redis before 7.0 counts some from now on.
pub fn rewrite(words: &[Bytes], now_ms: u64) -> Option<Words> {
    let number = |word: Option<&Bytes>| word.and_then(|word| natural(word).ok());
    let end = |unit: &str, word: Option<&Bytes>| {
        let number = number(word)?;
        let ends_at_ms = match unit {
            "ex" => now_ms.saturating_add(number.saturating_mul(1000)),
            "px" => now_ms.saturating_add(number),
            "exat" => number.saturating_mul(1000),
            _ => number,
        };
        Some(Bytes::from(put_off(ends_at_ms).to_string()))
    };
    let name = String::from_utf8_lossy(&words[0]).to_ascii_lowercase();
    match name.as_str() {
        "expire" | "pexpire" | "expireat" | "pexpireat" => {
            let unit = ["ex", "px", "exat", "pxat"];
            let names = ["expire", "pexpire", "expireat", "pexpireat"];
            let unit = names.iter().zip(unit).find(|(known, _)| **known == name);
            end(unit.map_or("", |(_, unit)| unit), words.get(2))
                .map(|end| vec!["PEXPIREAT".into(), words[1].clone(), end])
        }
        "setex" | "psetex" if words.len() == 4 => {
            let unit = if name == "setex" { "ex" } else { "px" };
            end(unit, words.get(2)).map(|end| {
                vec!["SET".into(), words[1].clone(), words[3].clone(), "PXAT".into(), end]
            })
        }
        "set" | "getex" => {
            let from = if name == "set" { 3 } else { 2 };
            let units = ["ex", "px", "exat", "pxat"];
            let found = (from..words.len())
                .find_map(|at| Some((at, *units.iter().find(|unit| is(&words[at], unit))?)));
            found.and_then(|(at, unit)| {
                let end = end(unit, words.get(at + 1))?;
                let mut words = words.to_vec();
                (words[at], words[at + 1]) = ("PXAT".into(), end);
                Some(words)
            })
        }
        "restore" if number(words.get(2)).is_some_and(|ttl| ttl > 0) => {
            let absolute = words.iter().skip(4).any(|word| is(word, "absttl"));
            end(if absolute { "pxat" } else { "px" }, words.get(2)).map(|end| {
                let mut words = words.to_vec();
                words[2] = end;
                if !absolute {
                    words.push("ABSTTL".into());
                }
                words
            })
        }
        _ => None,
    }
}

/// Gives the keys of a database the ends that were put off.
pub fn settle(options: &Options, database: u8) -> Result<u64, Failed> {
    let mut client = Client::new(Options { bucket: database, ..options.clone() });
    let (mut cursor, mut settled) = ("0".to_owned(), 0);
    loop {
        let scan = Command::read(["SCAN", &cursor, "COUNT", "1000"]);
        let answer = client.call(&scan).map_err(Failed::call)?;
        let Some([next, Value::Array(keys)]) = answer.items() else { return Ok(settled) };
        settled += settle_keys(&mut client, keys)?;
        cursor = next.text().unwrap_or("0").to_owned();
        if cursor == "0" {
            return Ok(settled);
        }
    }
}

fn settle_keys(client: &mut Client, keys: &[Value]) -> Result<u64, Failed> {
    if keys.is_empty() {
        return Ok(0);
    }
    let head = ["EVAL".into(), SETTLE.into(), keys.len().to_string().into()];
    let names = keys.iter().filter_map(Value::bytes).map(Bytes::copy_from_slice);
    let settle = Command::repeatable(head.into_iter().chain(names)).word(LATER_MS.to_string());
    match client.call(&settle) {
        Ok(count) => Ok(count.integer().and_then(|count| u64::try_from(count).ok()).unwrap_or(0)),
        // Their values are more than one script may touch.
        Err(Error::Refused { .. }) if keys.len() > 1 => {
            keys.chunks(keys.len().div_ceil(2)).map(|half| settle_keys(client, half)).sum()
        }
        Err(error) => Err(Failed::call(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_end_is_put_off() {
        let rewritten = |line: &str| {
            let words = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes()));
            let words: Words = words.collect();
            let words = rewrite(&words, 5_000).unwrap_or(words);
            words.iter().map(|word| String::from_utf8_lossy(word)).collect::<Vec<_>>().join(" ")
        };
        let end = |ms| LATER_MS + ms;
        for (line, meant) in [
            ("PEXPIREAT k 7", format!("PEXPIREAT k {}", end(7))),
            ("expire k 1", format!("PEXPIREAT k {}", end(6_000))),
            ("setex k 1 v", format!("SET k v PXAT {}", end(6_000))),
            ("SET px ex", "SET px ex".into()),
            ("SET k v KEEPTTL", "SET k v KEEPTTL".into()),
            ("SET k v NX EXAT 9", format!("SET k v NX PXAT {}", end(9_000))),
            ("RESTORE k 0 x", "RESTORE k 0 x".into()),
            ("RESTORE k 8 x ABSTTL", format!("RESTORE k {} x ABSTTL", end(8))),
            ("HSET set ex 1", "HSET set ex 1".into()),
        ] {
            assert_eq!(rewritten(line), meant);
        }
    }
}
