//! The command table: every command's name, arity, flags, keys and handler, and the lookup by name.
//!
//! It joins the commands on keys, from `state::redis`, with the gateway's own (`rows`). COMMAND
//! shows the same table. To add a command, see `rows`.

mod handler;
mod rows;

use base::time::MILLISECOND;
use base::{Bytes, Time};
use rows::ROWS;
use state::keyspace::spec;
use state::kv::Bucket;
use state::redis::errors::quotable;
use state::redis::table::{COMMANDS as KEYED, place};
use state::redis::{self, CommandError};

pub use handler::{CallCommand, FlowCommand, LocalCommand, Run, Spec};
pub use rows::NONE;
pub use state::keyspace::spec::{BLOCKING, NO_AUTH, PUBSUB, READ, WRITE};

/// What a command's meaning may depend on.
pub struct Context {
    pub now: Time,
    pub db: Bucket,
    pub spec: &'static Spec,
}

impl Context {
    /// The same for commands on keys.
    pub fn of_keys(&self) -> redis::Context {
        let now_ms = (self.now.wall.0 / MILLISECOND) as i64;
        redis::Context { now_ms, db: self.db, name: self.spec.name }
    }
}

/// The command of that name, in letters of any case.
pub fn command(name: &[u8]) -> Option<&'static Spec> {
    let mut at = place(name);
    while let Some(number) = PLACES[at].checked_sub(1) {
        let spec = &COMMANDS[number as usize];
        if name.eq_ignore_ascii_case(spec.name.as_bytes()) && !spec.has(CHILD) {
            return Some(spec);
        }
        at = (at + 1) % PLACES.len();
    }
    None
}

/// Where a command stands in [`COMMANDS`]; beyond their end if it is none of them.
pub fn number(spec: &Spec) -> usize {
    std::ptr::from_ref(spec).addr().wrapping_sub(COMMANDS.as_ptr().addr()) / size_of::<Spec>()
}

/// The commands by the hashes of their names: each one's number and one, at its [`place`] or the next
/// free one.
static PLACES: [u16; 1024] = {
    let mut places = [0; 1024];
    let mut number = 0;
    while number < ALL.len() {
        let mut at = place(ALL[number].name.as_bytes());
        while places[at] != 0 {
            at = (at + 1) % places.len();
        }
        number += 1;
        places[at] = number as u16;
    }
    places
};

/// It has subcommands, which stand behind it.
const FAMILY: u32 = 1 << 31;
/// It is a subcommand.
const CHILD: u32 = 1 << 30;

/// All commands, in order of their names.
pub static COMMANDS: &[Spec] = &ALL;

static ALL: [Spec; ROWS.len() + KEYED.len()] = {
    let mut all = [NONE; ROWS.len() + KEYED.len()];
    let mut count = 0;
    while count < all.len() {
        let spec =
            if count < ROWS.len() { ROWS[count] } else { of_keys(&KEYED[count - ROWS.len()]) };
        let mut at = count;
        while at > 0 && is_before(spec.name.as_bytes(), all[at - 1].name.as_bytes()) {
            all[at] = all[at - 1];
            at -= 1;
        }
        all[at] = spec;
        count += 1;
    }
    let (mut family, mut at) = (0, 1);
    while at < all.len() {
        if is_child(all[at].name.as_bytes(), all[family].name.as_bytes()) {
            all[family].flags |= FAMILY;
            all[at].flags |= CHILD;
        } else {
            family = at;
        }
        at += 1;
    }
    all
};

const fn of_keys(spec: &spec::Spec<redis::Run>) -> Spec {
    let run = match spec.run {
        redis::Run::Plain(plan) => Run::Op(plan),
        redis::Run::Data(_) => Run::Data,
    };
    Spec {
        name: spec.name,
        arity: spec.arity,
        flags: spec.flags,
        keys: spec.keys,
        group: spec.group,
        since: spec.since,
        summary: spec.summary,
        run,
    }
}

const fn is_before(a: &[u8], b: &[u8]) -> bool {
    let mut at = 0;
    while at < a.len() && at < b.len() && a[at] == b[at] {
        at += 1;
    }
    at < b.len() && (at == a.len() || a[at] < b[at])
}

/// Whether `child` is `family`, a bar, and something.
const fn is_child(child: &[u8], family: &[u8]) -> bool {
    let mut at = 0;
    while at < family.len() {
        if at >= child.len() || child[at] != family[at] {
            return false;
        }
        at += 1;
    }
    at < child.len() && child[at] == b'|'
}

/// The command's subcommands.
pub fn children(family: &Spec) -> &'static [Spec] {
    if !family.has(FAMILY) {
        return &[];
    }
    let start = COMMANDS.partition_point(|spec| spec.name <= family.name);
    let behind = &COMMANDS[start..];
    let is_child = |spec: &&Spec| is_child(spec.name.as_bytes(), family.name.as_bytes());
    &behind[..behind.iter().take_while(is_child).count()]
}

/// The subcommand of that name.
pub fn child(family: &Spec, name: &[u8]) -> Option<&'static Spec> {
    let of_family = family.name.len() + 1;
    children(family)
        .iter()
        .find(|child| name.eq_ignore_ascii_case(&child.name.as_bytes()[of_family..]))
}

/// The commands without subcommands.
pub fn families() -> impl Iterator<Item = &'static Spec> {
    COMMANDS.iter().filter(|spec| !spec.has(CHILD))
}

/// The command or subcommand that a request asks for.
pub fn find(args: &[Bytes]) -> Result<&'static Spec, CommandError> {
    let name = args.first().map(|name| &name[..]).unwrap_or_default();
    let Some(spec) = command(name) else { return Err(unknown(args)) };
    match args.get(1) {
        Some(name) if spec.has(FAMILY) => child(spec, name).ok_or_else(|| {
            let after = format!("'. Try {} HELP.", spec.name.to_ascii_uppercase());
            CommandError::quoting("ERR unknown subcommand '", name, &after)
        }),
        _ => Ok(spec),
    }
}

/// `ERR unknown command 'x', with args beginning with: 'a' 'b' `, and not more than 128 bytes of
/// either.
pub fn unknown(args: &[Bytes]) -> CommandError {
    let name = args.first().map(|name| quotable(name, 128)).unwrap_or_default();
    let mut shown: Vec<u8> = Vec::new();
    for arg in args.iter().skip(1) {
        if shown.len() >= 128 {
            break;
        }
        let part = quotable(arg, 128 - shown.len());
        shown.extend([b"'", part, b"' "].concat());
    }
    let head = [b"ERR unknown command '", name, b"', with args beginning with: "].concat();
    [head, shown].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_found_by_its_name_in_any_case() {
        for spec in families() {
            let name = spec.name.to_ascii_uppercase();
            assert_eq!(command(name.as_bytes()).map(|found| found.name), Some(spec.name));
            for of_family in children(spec) {
                let name = of_family.name.split('|').nth(1).unwrap_or_default();
                let found = child(spec, name.as_bytes());
                assert_eq!(found.map(|found| found.name), Some(of_family.name));
            }
        }
        assert!(command(b"").is_none() && command(&[b'x'; 1000]).is_none());
    }

    #[test]
    fn every_command_declares_its_acl_categories() {
        let is_missing = |name: &&str| state::users::Category::declared_for(name).is_none();
        let missing: Vec<&str> = COMMANDS.iter().map(|spec| spec.name).filter(is_missing).collect();
        assert!(missing.is_empty(), "add {missing:?} to state/src/users/category.rs");
    }

    #[test]
    fn keys_are_where_the_table_says() {
        let keys = |line: &str| -> Vec<String> {
            let args: Vec<Bytes> =
                line.split(' ').map(|arg| Bytes::copy_from_slice(arg.as_bytes())).collect();
            let spec = find(&args).expect("a command");
            spec.keys_of(&args).map(|key| String::from_utf8_lossy(key).into_owned()).collect()
        };
        assert_eq!(keys("GET a"), ["a"]);
        assert_eq!(keys("GET"), Vec::<String>::new());
        assert_eq!(keys("DEL a b c"), ["a", "b", "c"]);
        assert_eq!(keys("MSET a 1 b 2"), ["a", "b"]);
        assert_eq!(keys("OBJECT ENCODING a"), ["a"]);
        assert_eq!(keys("PING a"), Vec::<String>::new());
    }
}
