//! What the table `redis` offers besides calling commands, and `math.random`.

use crate::host::{Host, Mode};
use crate::item::{Arguments, Fault, Item, Items};
use crate::json;
use crate::library::LibraryFunction;
use crate::number;
use base::Bytes;

/// What a script may switch while it runs, and what runs hand on to each other.
#[derive(Clone, Debug, Default)]
pub struct Session {
    /// How commands are carried out.
    pub mode: Mode,
    /// `cjson`'s settings.
    pub json: json::Settings,
    /// `math.random`'s next numbers.
    pub random: Random,
    /// The functions of the library that is being loaded.
    pub registered: Vec<LibraryFunction>,
}

/// Redis' own generator, C's `lrand48`, so that a script sees the same numbers here as there:
/// the same ones after each start, and others in each run.
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Default for Random {
    fn default() -> Random {
        Random(0x1234_abcd_330e)
    }
}

impl Random {
    fn next(&mut self) -> u32 {
        self.0 = (self.0.wrapping_mul(0x5_deec_e66d) + 0xb) & 0xffff_ffff_ffff;
        (self.0 >> 17) as u32
    }

    fn seed(&mut self, seed: u32) {
        self.0 = (u64::from(seed) << 16) | 0x330e;
    }
}

/// `math.random(m, n)`
pub fn random(session: &mut Session, arguments: Arguments) -> Items {
    let most = i32::MAX as u32;
    let fraction = f64::from(session.random.next() % most) / f64::from(most);
    let int = |place| arguments.integer(place).map(|number| f64::from(number as i32));
    let (low, high) = match arguments.0.len() {
        0 => return Ok(vec![Item::Number(fraction)]),
        1 => (1.0, int(1)?),
        2 => (int(1)?, int(2)?),
        _ => return Err(Fault::Error("wrong number of arguments".into())),
    };
    if low > high {
        return Err(Fault::Argument(arguments.0.len() as i32, "interval is empty".into()));
    }
    Ok(vec![Item::Number((fraction * (high - low + 1.0)).floor() + low)])
}

/// `math.randomseed(seed)`
pub fn randomseed(session: &mut Session, arguments: Arguments) -> Items {
    session.random.seed(arguments.integer(1)? as u32);
    Ok(Vec::new())
}

/// `redis.setresp(version)`
pub fn setresp(session: &mut Session, arguments: Arguments) -> Items {
    let [version] = arguments.0 else {
        return Err(Fault::Redis("redis.setresp() requires one argument.".into()));
    };
    match version.number() {
        Some(2.0) => session.mode.resp3 = false,
        Some(3.0) => session.mode.resp3 = true,
        _ => return Err(Fault::Redis("RESP version must be 2 or 3.".into())),
    }
    Ok(Vec::new())
}

/// `os.clock()`: seconds since some earlier moment, for scripts that time themselves.
pub fn clock(_: &mut Session, host: &mut dyn Host, _: Arguments) -> Items {
    Ok(vec![Item::Number(host.now_ms() as f64 / 1000.0)])
}

/// `redis.log(level, text, ...)`
pub fn log(_: &mut Session, host: &mut dyn Host, arguments: Arguments) -> Items {
    let [level, texts @ ..] = arguments.0 else {
        return Err(Fault::Redis("redis.log() requires two arguments or more.".into()));
    };
    if texts.is_empty() {
        return Err(Fault::Redis("redis.log() requires two arguments or more.".into()));
    }
    let Some(level) = level.number() else {
        return Err(Fault::Redis("First argument must be a number (log level).".into()));
    };
    let level = match number::truncate(level) {
        level @ 0..=3 => level as u8,
        _ => return Err(Fault::Redis("Invalid debug level.".into())),
    };
    let texts: Vec<_> = texts.iter().filter_map(Item::bytes).collect();
    host.log(level, &texts.join(&b' '));
    Ok(Vec::new())
}

/// `redis.acl_check_cmd(command, ...)`
pub fn acl_check_cmd(_: &mut Session, host: &mut dyn Host, arguments: Arguments) -> Items {
    if arguments.0.is_empty() {
        return Err(Fault::Redis(NO_ARGUMENTS.into()));
    }
    let words: Option<Vec<Bytes>> = arguments.0.iter().map(word).collect();
    let words = words.ok_or_else(|| Fault::Redis(MISTYPED.into()))?;
    match host.may(&words) {
        Some(may) => Ok(vec![Item::Boolean(may)]),
        None => Err(Fault::Redis("Invalid command passed to redis.acl_check_cmd()".into())),
    }
}

/// What `redis.call()` without a command is told.
pub const NO_ARGUMENTS: &str = "Please specify at least one argument for this redis lib call";
/// What it is told when an argument is no text.
pub const MISTYPED: &str = "Lua redis lib command arguments must be strings or integers";

fn word(item: &Item) -> Option<Bytes> {
    match item {
        Item::Number(number) => Some(Bytes::from(number::general(*number, number::ALL_DIGITS))),
        _ => item.bytes().map(|text| Bytes::copy_from_slice(&text)),
    }
}

/// `redis.sha1hex(text)`
pub fn sha1hex(arguments: Arguments) -> Items {
    let [item] = arguments.0 else {
        return Err(Fault::Redis("wrong number of arguments".into()));
    };
    Ok(vec![Item::text(sha1(&item.bytes().unwrap_or_default()))])
}

/// The SHA-1 of some bytes in 40 small hexadecimal digits, which is how Redis names scripts.
pub fn sha1(bytes: &[u8]) -> String {
    sha1_smol::Sha1::from(bytes).digest().to_string()
}

/// `redis.status_reply(text)`
pub fn status_reply(arguments: Arguments) -> Items {
    let text = single(arguments)?;
    Ok(vec![Item::Table(vec![(Item::text("ok"), Item::text(text))])])
}

/// `redis.error_reply(text)`
pub fn error_reply(arguments: Arguments) -> Items {
    let text = single(arguments)?;
    Ok(vec![Item::Table(vec![(Item::text("err"), Item::text(coded(text)))])])
}

fn single<'a>(arguments: Arguments<'a>) -> Result<&'a [u8], Fault> {
    match arguments.0 {
        [Item::Text(text)] => Ok(text),
        _ => Err(Fault::Answer("wrong number or type of arguments".into())),
    }
}

/// The text of a failure as it is kept: without the protocol's `-`, and with a code before it if
/// it is a single word.
fn coded(text: &[u8]) -> Vec<u8> {
    let text = text.strip_prefix(b"-").unwrap_or(text);
    let mut text = text;
    while let [start @ .., b'\r' | b'\n'] = text {
        text = start;
    }
    if text.contains(&b' ') { text.to_vec() } else { [b"ERR ", text].concat() }
}

/// `redis.replicate_commands()`: what a script did is always what is replicated.
pub fn replicate_commands(_: Arguments) -> Items {
    Ok(vec![Item::Boolean(true)])
}

/// `redis.set_repl(flags)`: checked and without effect, since nothing may be left out of the log.
pub fn set_repl(arguments: Arguments) -> Items {
    let [flags] = arguments.0 else {
        return Err(Fault::Redis("redis.set_repl() requires two arguments.".into()));
    };
    match flags.number().map(number::truncate) {
        Some(0..=3) => Ok(Vec::new()),
        None => Ok(Vec::new()),
        Some(_) => {
            let text =
                "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.";
            Err(Fault::Redis(text.into()))
        }
    }
}

/// `redis.breakpoint()`: there is no debugger.
pub fn breakpoint(_: Arguments) -> Items {
    Ok(vec![Item::Boolean(false)])
}

/// `redis.debug(...)`: nobody reads it.
pub fn debug(_: Arguments) -> Items {
    Ok(Vec::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_random_numbers_are_those_of_a_fresh_redis() {
        let mut session = Session::default();
        let mut next = || match random(&mut session, Arguments(&[])).as_deref() {
            Ok([item]) => String::from_utf8(item.bytes().unwrap().into()).unwrap(),
            other => panic!("{other:?}"),
        };
        assert_eq!(next(), "0.39646477363839");
        assert_eq!(next(), "0.84048536971234");
        assert_eq!(next(), "0.35333609737146");
    }
}
