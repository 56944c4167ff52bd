//! The ACL commands that read users and permissions. Those that change users run on the leader
//! (`state::redis::users`), after `server/access.rs` has hashed their passwords.

use crate::guard::Guard;
use crate::resp::conn::settings::State;
use crate::resp::options::Options;
use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::{self, CommandError, SYNTAX};
use crate::resp::server::acl_log::AclLog;
use crate::resp::server::sentinel_access::is_discovery;
use crate::resp::table::{self, Spec};
use base::time::MILLISECOND;
use base::{Bytes, Time};
use state::redis::args::{integer, is};
use state::users::{Category, Denied, Rules};
use wire::resp::Out;

fn write_list<T: AsRef<[u8]>>(words: &[T], out: &mut Out) {
    out.array(words.len());
    words.iter().for_each(|word| out.bulk(word.as_ref()));
}

/// ACL WHOAMI
pub fn whoami(state: &State, out: &mut Out) {
    out.bulk(&state.user);
}

/// ACL USERS
pub fn users(guard: &Guard, out: &mut Out) {
    let names: Vec<Bytes> = guard.users().map(|user| user.name.clone()).collect();
    write_list(&names, out);
}

/// ACL LIST. Passwords are shown sealed, and the one that the configuration has not at all.
pub fn list(options: &Options, guard: &Guard, out: &mut Out) {
    let closed = options.password.is_some();
    let lines = guard.users().map(|user| {
        let mut user = user.without_secrets();
        user.open &= !(closed && user.name == state::users::DEFAULT);
        user.line()
    });
    write_list(&lines.collect::<Vec<_>>(), out);
}

/// ACL CAT [category]
pub fn cat(args: &[Bytes], out: &mut Out) {
    let Some(asked) = args.get(2) else {
        return write_list(&Category::ALL.map(Category::name), out);
    };
    let Some(category) = Category::named(asked) else {
        return write_status(out, Err(CommandError::quoting("ERR Unknown category '", asked, "'")));
    };
    let belongs = |spec: &&Spec| Category::of(spec.name).contains(&category);
    let names: Vec<&str> = table::COMMANDS.iter().filter(belongs).map(|spec| spec.name).collect();
    write_list(&names, out);
}

/// ACL GENPASS [bits]
pub fn genpass(options: &Options, args: &[Bytes], out: &mut Out) {
    let bits = args.get(2).map_or(Ok(256), |bits| integer(bits));
    let drawn = match (bits, &options.policy.book) {
        (Ok(bits @ 1..=4096), Some(book)) => Ok(book.draw((bits as usize).div_ceil(4))),
        (Ok(_), Some(_)) => {
            Err("ERR ACL GENPASS argument must be the number of bits for the output \
                                 password, a positive number up to 4096"
                .into())
        }
        (Ok(_), None) => Err("ERR this node has no users".into()),
        (Err(wrong), _) => Err(wrong),
    };
    match drawn {
        Ok(text) => out.bulk(text.as_bytes()),
        Err(wrong) => write_status(out, Err(wrong)),
    }
}

/// ACL GETUSER name
pub fn getuser(options: &Options, guard: &Guard, args: &[Bytes], out: &mut Out) {
    let Some(user) = guard.user(&args[2]) else { return out.null() };
    let closed = options.password.is_some() && user.name == state::users::DEFAULT;
    out.map(6 + user.quota.rules().count());
    out.bulk(b"flags");
    let open = user.open && !closed;
    let flags = [Some(if user.on { "on" } else { "off" }), open.then_some("nopass")];
    let flags: Vec<&str> = flags.into_iter().flatten().collect();
    out.set(flags.len());
    flags.iter().for_each(|flag| out.bulk(flag.as_bytes()));
    out.bulk(b"passwords");
    write_list(&user.without_secrets().seals, out);
    write_rules(&user.root, out);
    out.bulk(b"selectors");
    out.array(user.selectors.len());
    for selector in &user.selectors {
        out.map(3);
        write_rules(selector, out);
    }
    for (name, value) in user.quota.rules() {
        out.bulk(name.as_bytes());
        out.integer(value as i64);
    }
}

fn write_rules(rules: &Rules, out: &mut Out) {
    out.bulk(b"commands");
    out.bulk(rules.command_text().as_bytes());
    out.bulk(b"keys");
    out.bulk(&rules.key_text());
    out.bulk(b"channels");
    out.bulk(&rules.channel_text());
}

/// UNDERPIN.TREE path [WRITE]: whoever gets here may.
pub fn tree(args: &[Bytes], out: &mut Out) {
    let fits = args.len() == 2 || args.len() == 3 && is(&args[2], "write");
    write_status(out, if fits { Ok("OK") } else { Err(SYNTAX) });
}

/// ACL DRYRUN name command [argument ...], in the bucket that is selected.
pub fn dryrun(state: &State, guard: &Guard, args: &[Bytes], out: &mut Out) {
    let Some(user) = guard.user(&args[2]) else {
        return write_status(
            out,
            Err(CommandError::quoting("ERR User '", &args[2], "' not found")),
        );
    };
    let Ok(spec) = table::find(&args[3..]) else {
        return write_status(
            out,
            Err(CommandError::quoting("ERR Command '", &args[3], "' not found")),
        );
    };
    if !spec.takes(args.len() - 3) {
        return write_status(out, Err(errors::arity(spec.name)));
    }
    let quoted = |before: &str, name: &[u8], after: &str| {
        [format!("This user has no permissions to {before} '").as_bytes(), name, after.as_bytes()]
            .concat()
    };
    let text = match user.may(spec, &args[3..], state.bucket()) {
        Ok(()) => return write_status(out, Ok("OK")),
        Err(_) if is_discovery(spec, &args[3..]) => return write_status(out, Ok("OK")),
        Err(Denied::Command(name)) => quoted("run the", name.as_bytes(), "' command"),
        Err(Denied::Key(key)) => quoted("access the", &key, "' key"),
        Err(Denied::Channel(channel)) => quoted("access the", &channel, "' channel"),
        Err(Denied::Sort(option)) => quoted("use the option", option.as_bytes(), "' of SORT"),
    };
    out.bulk(&text);
}

/// ACL LOG [count | RESET]
pub fn log(acl_log: &mut AclLog, now: Time, args: &[Bytes], out: &mut Out) {
    let count = match &args[2..] {
        [word] if is(word, "reset") => {
            acl_log.clear();
            return write_status(out, Ok("OK"));
        }
        [] => Ok(10),
        [count] => integer(count),
        _ => Err(SYNTAX),
    };
    let count = match count {
        Ok(count) => usize::try_from(count).unwrap_or(0).min(acl_log.len()),
        Err(wrong) => return write_status(out, Err(wrong)),
    };
    out.array(count);
    for refusal in acl_log.iter().take(count) {
        out.map(10);
        out.bulk(b"count");
        out.integer(refusal.count as i64);
        for (name, value) in [
            ("reason", refusal.reason.as_bytes()),
            ("context", refusal.context.as_bytes()),
            ("object", &refusal.object),
            ("username", &refusal.user),
        ] {
            out.bulk(name.as_bytes());
            out.bulk(value);
        }
        out.bulk(b"age-seconds");
        let age_ms = now.mono.since(refusal.at) / MILLISECOND;
        out.double_text(format!("{}.{:03}", age_ms / 1000, age_ms % 1000).as_bytes());
        out.bulk(b"client-info");
        out.bulk(refusal.client.as_bytes());
        for (name, number) in [
            ("entry-id", refusal.id),
            ("timestamp-created", refusal.created_ms),
            ("timestamp-last-updated", refusal.updated_ms),
        ] {
            out.bulk(name.as_bytes());
            out.integer(number as i64);
        }
    }
}
