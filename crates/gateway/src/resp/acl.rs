//! ACL: the users and what they may do. What changes them is `state::redis::users`; how a password gets
//! there, `access`.

use super::Resp;
use super::conn::Conn;
use super::errors::{self, SYNTAX, Wrong};
use super::local::answer;
use super::table::{self, Spec};
use base::time::MILLISECOND;
use base::{Bytes, Time};
use bytes::BytesMut;
use state::redis::args::{integer, is};
use state::users::{Category, Denied, Rules};
use wire::resp::Out;

fn write_list<T: AsRef<[u8]>>(words: &[T], out: &mut Out) {
    out.array(words.len());
    words.iter().for_each(|word| out.bulk(word.as_ref()));
}

/// ACL WHOAMI
pub(super) fn whoami(conn: &mut Conn, _: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    Out::new(buffer, conn.state.three).bulk(&conn.state.user);
}

/// ACL USERS
pub(super) fn users(conn: &mut Conn, resp: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    let names: Vec<Bytes> = resp.all_users().iter().map(|user| user.name.clone()).collect();
    write_list(&names, &mut Out::new(buffer, conn.state.three));
}

/// ACL LIST. Passwords are shown sealed, and the one that the configuration has not at all.
pub(super) fn list(conn: &mut Conn, resp: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    let closed = resp.options.password.is_some();
    let lines = resp.all_users().into_iter().map(|user| {
        let mut user = user.without_secrets();
        user.open &= !(closed && user.name == state::users::DEFAULT);
        user.line()
    });
    write_list(&lines.collect::<Vec<_>>(), &mut Out::new(buffer, conn.state.three));
}

/// ACL CAT [category]
pub(super) fn cat(conn: &mut Conn, _: &mut Resp, _: Time, args: &[Bytes], buffer: &mut BytesMut) {
    let Some(asked) = args.get(2) else {
        return write_list(
            &Category::ALL.map(Category::name),
            &mut Out::new(buffer, conn.state.three),
        );
    };
    let Some(category) = Category::named(asked) else {
        return answer(conn, buffer, Err(Wrong::quoting("ERR Unknown category '", asked, "'")));
    };
    let belongs = |spec: &&Spec| Category::of(spec.name).contains(&category);
    let names: Vec<&str> = table::COMMANDS.iter().filter(belongs).map(|spec| spec.name).collect();
    write_list(&names, &mut Out::new(buffer, conn.state.three));
}

/// ACL GENPASS [bits]
pub(super) fn genpass(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let bits = args.get(2).map_or(Ok(256), |bits| integer(bits));
    let drawn = match (bits, &resp.options.policy.book) {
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
        Ok(text) => Out::new(buffer, conn.state.three).bulk(text.as_bytes()),
        Err(wrong) => answer(conn, buffer, Err(wrong)),
    }
}

/// ACL GETUSER name
pub(super) fn getuser(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let mut out = Out::new(buffer, conn.state.three);
    let Some(user) = resp.user_named(&args[2]) else { return out.null() };
    let closed = resp.options.password.is_some() && user.name == state::users::DEFAULT;
    out.map(6);
    out.bulk(b"flags");
    let open = user.open && !closed;
    let flags = [Some(if user.on { "on" } else { "off" }), open.then_some("nopass")];
    let flags: Vec<&str> = flags.into_iter().flatten().collect();
    out.set(flags.len());
    flags.iter().for_each(|flag| out.bulk(flag.as_bytes()));
    out.bulk(b"passwords");
    write_list(&user.without_secrets().seals, &mut out);
    write_rules(&user.root, &mut out);
    out.bulk(b"selectors");
    out.array(user.selectors.len());
    for selector in &user.selectors {
        out.map(3);
        write_rules(selector, &mut out);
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
pub(super) fn tree(conn: &mut Conn, _: &mut Resp, _: Time, args: &[Bytes], buffer: &mut BytesMut) {
    let fits = args.len() == 2 || args.len() == 3 && is(&args[2], "write");
    answer(conn, buffer, if fits { Ok("OK") } else { Err(SYNTAX) });
}

/// ACL DRYRUN name command [argument ...], in the bucket that is selected.
pub(super) fn dryrun(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let Some(user) = resp.user_named(&args[2]) else {
        return answer(conn, buffer, Err(Wrong::quoting("ERR User '", &args[2], "' not found")));
    };
    let Ok(spec) = table::find(&args[3..]) else {
        return answer(conn, buffer, Err(Wrong::quoting("ERR Command '", &args[3], "' not found")));
    };
    if !spec.takes(args.len() - 3) {
        return answer(conn, buffer, Err(errors::arity(spec.name)));
    }
    let quoted = |before: &str, name: &[u8], after: &str| {
        [format!("This user has no permissions to {before} '").as_bytes(), name, after.as_bytes()]
            .concat()
    };
    let text = match user.may(spec, &args[3..], conn.state.bucket()) {
        Ok(()) => return answer(conn, buffer, Ok("OK")),
        Err(Denied::Command(name)) => quoted("run the", name.as_bytes(), "' command"),
        Err(Denied::Key(key)) => quoted("access the", &key, "' key"),
        Err(Denied::Channel(channel)) => quoted("access the", &channel, "' channel"),
        Err(Denied::Sort(option)) => quoted("use the option", option.as_bytes(), "' of SORT"),
    };
    Out::new(buffer, conn.state.three).bulk(&text);
}

/// ACL LOG [count | RESET]
pub(super) fn log(
    conn: &mut Conn,
    resp: &mut Resp,
    now: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let count = match &args[2..] {
        [word] if is(word, "reset") => {
            resp.refusals.clear();
            return answer(conn, buffer, Ok("OK"));
        }
        [] => Ok(10),
        [count] => integer(count),
        _ => Err(SYNTAX),
    };
    let count = match count {
        Ok(count) => usize::try_from(count).unwrap_or(0).min(resp.refusals.len()),
        Err(wrong) => return answer(conn, buffer, Err(wrong)),
    };
    let mut out = Out::new(buffer, conn.state.three);
    out.array(count);
    for refusal in resp.refusals.iter().take(count) {
        out.map(10);
        out.bulk(b"count");
        out.integer(refusal.count as i64);
        for (name, value) in [
            ("reason", refusal.reason.name().as_bytes()),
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
