//! Translates what Redis and Valkey replicate into commands that the cluster has.
//!
//! Every expiry time becomes absolute milliseconds in one of `SET … PXAT`, `PEXPIREAT`,
//! `HPEXPIREAT` and `RESTORE … ABSTTL`. A source replicates a conditional write only if it took
//! place, so conditions on the whole command are dropped. A command that is malformed or has no
//! equivalent passes unchanged, and the cluster's refusal is reported.

use super::pieces::Words;
use base::Bytes;
use state::redis::args::{integer, is};
use state::redis::replicated::drop_conditions;

/// Returns the commands that have the effect of `words`.
pub fn translate(mut words: Words, now_ms: u64) -> Vec<Words> {
    drop_conditions(&mut words);
    let name = words[0].to_ascii_lowercase();
    let time = |unit: &str| absolute(unit.as_bytes(), words.get(2)?, now_ms);
    let expire = |unit| Some(vec![vec!["PEXPIREAT".into(), words.get(1)?.clone(), time(unit)?]]);
    let set_for = |unit| {
        let [_, key, _, value] = &words[..] else { return None };
        Some(vec![vec!["SET".into(), key.clone(), value.clone(), "PXAT".into(), time(unit)?]])
    };
    let translated = match &name[..] {
        b"expire" => expire("ex"),
        b"pexpire" => expire("px"),
        b"expireat" => expire("exat"),
        b"pexpireat" => expire("pxat"),
        b"setex" => set_for("ex"),
        b"psetex" => set_for("px"),
        b"set" if words.len() > 3 => set(&words[1..3], &words[3..], now_ms),
        b"msetex" => set_many(&words, now_ms),
        b"restore" | b"restore-asking" => restore(&words, now_ms),
        b"hsetex" => set_fields(&words, now_ms),
        b"hgetdel" => words.get(4..).map(|fields| vec![command("HDEL", &words[1..2], fields)]),
        b"hpexpireat" => expire_fields(&words),
        _ => None,
    };
    translated.unwrap_or_else(|| vec![words])
}

fn command(name: &'static str, head: &[Bytes], tail: &[Bytes]) -> Words {
    [&[name.into()], head, tail].concat()
}

/// Converts the number after `EX`, `PX`, `EXAT` or `PXAT`.
fn absolute(unit: &[u8], number: &[u8], now_ms: u64) -> Option<Bytes> {
    let (number, now_ms) = (integer(number).ok()?, i64::try_from(now_ms).ok()?);
    let at_ms = match &unit.to_ascii_lowercase()[..] {
        b"ex" => now_ms.saturating_add(number.saturating_mul(1000)),
        b"px" => now_ms.saturating_add(number),
        b"exat" => number.saturating_mul(1000),
        b"pxat" => number,
        _ => return None,
    };
    Some(at_ms.max(1).to_string().into())
}

/// Reduces the options of a write to `PXAT time`, `KEEPTTL` or nothing.
fn ttl_option(options: &[Bytes], now_ms: u64) -> Option<Words> {
    let (mut options, mut ttl) = (options.iter(), Vec::new());
    while let Some(option) = options.next() {
        match &option.to_ascii_lowercase()[..] {
            b"nx" | b"xx" | b"fnx" | b"fxx" | b"get" => {}
            b"ifeq" | b"ifne" | b"ifdeq" | b"ifdne" => drop(options.next()?),
            b"keepttl" => ttl = vec!["KEEPTTL".into()],
            unit => ttl = vec!["PXAT".into(), absolute(unit, options.next()?, now_ms)?],
        }
    }
    Some(ttl)
}

fn set(pairs: &[Bytes], options: &[Bytes], now_ms: u64) -> Option<Vec<Words>> {
    let ttl = ttl_option(options, now_ms)?;
    Some(pairs.as_chunks::<2>().0.iter().map(|pair| command("SET", pair, &ttl)).collect())
}

/// `MSETEX count key value … options`
fn set_many(words: &[Bytes], now_ms: u64) -> Option<Vec<Words>> {
    let count = usize::try_from(integer(words.get(1)?).ok()?).ok()?;
    let (pairs, options) = words[2..].split_at_checked(count.checked_mul(2)?)?;
    set(pairs, options, now_ms)
}

/// `RESTORE key ttl payload options`
fn restore(words: &[Bytes], now_ms: u64) -> Option<Vec<Words>> {
    let [_, key, ttl, payload, options @ ..] = words else { return None };
    let unit = if options.iter().any(|word| is(word, "absttl")) { "pxat" } else { "px" };
    let at = if &ttl[..] == b"0" { ttl.clone() } else { absolute(unit.as_bytes(), ttl, now_ms)? };
    let head = [key.clone(), at, payload.clone()];
    Some(vec![command("RESTORE", &head, &["REPLACE".into(), "ABSTTL".into()])])
}

/// Splits the arguments of a hash command into its options, `FIELDS count`, and the fields, each of
/// which has `width` words. Redis 8 accepts and replicates options on either side of the fields.
fn split_fields(words: &[Bytes], width: usize) -> Option<(Words, &[Bytes], &[Bytes])> {
    let at = (2..words.len()).find(|at| is(&words[*at], "fields"))?;
    let (count, rest) = words[at..].split_at_checked(2)?;
    let length = usize::try_from(integer(&count[1]).ok()?).ok()?.checked_mul(width)?;
    let (fields, after) = rest.split_at_checked(length)?;
    Some(([&words[2..at], after].concat(), count, fields))
}

/// `HSETEX key options FIELDS count field value …`
fn set_fields(words: &[Bytes], now_ms: u64) -> Option<Vec<Words>> {
    let (options, count, pairs) = split_fields(words, 2)?;
    let key = &words[1..2];
    Some(match &ttl_option(&options, now_ms)?[..] {
        [] => vec![command("HSET", key, pairs)],
        [_, time] => {
            let fields: Words = pairs.iter().step_by(2).cloned().collect();
            let head = [key, std::slice::from_ref(time), count].concat();
            vec![command("HSET", key, pairs), command("HPEXPIREAT", &head, &fields)]
        }
        keep => vec![command("HSETEX", &[key, keep, count].concat(), pairs)],
    })
}

/// `HPEXPIREAT key time [condition] FIELDS count field …`, with its arguments in this order.
fn expire_fields(words: &[Bytes]) -> Option<Vec<Words>> {
    let (options, count, fields) = split_fields(words, 1)?;
    Some(vec![command("HPEXPIREAT", &[&words[1..2], &options, count].concat(), fields)])
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Splits a command at its spaces.
    pub fn words(line: &str) -> Words {
        line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
    }

    /// The inverse of [`words`].
    pub fn line(words: &Words) -> String {
        words.iter().map(|word| String::from_utf8_lossy(word)).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn replicated_commands_become_ones_that_the_cluster_has() {
        for (replicated, expected) in [
            ("expire k 1", "PEXPIREAT k 6000"),
            ("PEXPIREAT k 7 GT", "PEXPIREAT k 7"),
            ("setex k 1 v", "SET k v PXAT 6000"),
            ("SET px ex", "SET px ex"),
            ("SET k v IFNE px EXAT 9", "SET k v PXAT 9000"),
            ("MSETEX 2 a 1 b 2 NX KEEPTTL", "SET a 1 KEEPTTL; SET b 2 KEEPTTL"),
            ("MSETEX 9 a 1", "MSETEX 9 a 1"),
            ("RESTORE-ASKING k 8 x", "RESTORE k 5008 x REPLACE ABSTTL"),
            ("RESTORE k 0 x", "RESTORE k 0 x REPLACE ABSTTL"),
            ("HSETEX h FNX PXAT 9 FIELDS 1 f v", "HSET h f v; HPEXPIREAT h 9 FIELDS 1 f"),
            ("HSETEX h FXX KEEPTTL FIELDS 1 f v", "HSETEX h KEEPTTL FIELDS 1 f v"),
            ("HSETEX h FIELDS 1 f v PXAT 9", "HSET h f v; HPEXPIREAT h 9 FIELDS 1 f"),
            ("HPEXPIREAT h 9 FIELDS 1 f NX", "HPEXPIREAT h 9 NX FIELDS 1 f"),
            ("HSETEX h FIELDS", "HSETEX h FIELDS"),
            ("HGETDEL h FIELDS 2 f g", "HDEL h f g"),
            ("XADD x ACKED MAXLEN = 5 IDMP p i 1-1 a 1", "XADD x ACKED MAXLEN = 5 1-1 a 1"),
        ] {
            let lines: Vec<String> = translate(words(replicated), 5_000).iter().map(line).collect();
            assert_eq!(lines.join("; "), expected);
        }
    }
}
