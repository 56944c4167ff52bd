//! ACL SETUSER, ACL DELUSER: what changes [`crate::users`].
//!
//! Passwords come sealed from the node that was asked (`#seal`, `!seal`), and commands and categories
//! exist: it has looked. So nothing here takes long, and no log has a password in it.

use super::args::is;
use super::errors::arity;
use super::{Call, CommandResult};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use crate::keyspace::row::Kind;
use crate::users::{
    self, BUCKET, DEFAULT, INCARNATIONS_KEY, Incarnations, KEY, RuleError, User, Users,
};
use base::Bytes;

fn row(on: &mut Call, key: &[u8]) -> Bytes {
    on.executor.find(BUCKET, key).map_or(Bytes::new(), |row| row.value)
}

fn known(on: &mut Call) -> Users {
    users::decode(&row(on, KEY))
}

fn keep(on: &mut Call, users: &Users) {
    on.executor.put_value(BUCKET, KEY, (Kind::String, users::encode(users)), None);
}

/// What is wrong with a rule, in Redis' words.
pub fn rule_error(word: &[u8], why: RuleError) -> CommandError {
    let word = if word.starts_with(b"accesskey:") { b"accesskey" } else { word };
    let word = if word.starts_with(b"!pbkdf2:") { users::split_verifiers(word).0 } else { word };
    let after = format!("': {}", why.text());
    CommandError::quoting("ERR Error in ACL SETUSER modifier '", word, &after)
}

/// ACL SETUSER name [rule ...]
pub(super) fn set(on: &mut Call) -> CommandResult {
    let name = on.args[2].clone();
    if name.is_empty() || name.iter().any(|byte| *byte == 0 || byte.is_ascii_whitespace()) {
        return Err("ERR Usernames can't contain spaces or null characters".into());
    }
    let mut users = known(on);
    let is_new = name != DEFAULT && !users.contains_key(&name);
    let new = || if name == DEFAULT { User::anybody() } else { User::new(&name) };
    let mut user = users.remove(&name).unwrap_or_else(new);
    let numbered = Incarnations::decode(&row(on, INCARNATIONS_KEY));
    let mut incarnations = numbered.clone();
    if is_new {
        incarnations.begin(name.clone(), &users);
    }
    for word in on.args[3..].iter().filter(|word| !incarnations.take(&name, word)) {
        if matches!(word.first(), Some(b'>' | b'<')) {
            return Err(
                "ERR passwords cannot be hashed here; use ACL SETUSER outside of MULTI and \
                 UNDERPIN.ONCE"
                    .into(),
            );
        }
        user.take(word).map_err(|why| rule_error(word, why))?;
    }
    let is_taken = |id: &&String| users.values().any(|other| other.access_keys.contains_key(*id));
    if let Some(id) = user.access_keys.keys().find(is_taken) {
        return Err(CommandError::quoting(
            "ERR another user has the access key '",
            id.as_bytes(),
            "'",
        ));
    }
    if incarnations != numbered {
        on.executor.put_value(
            BUCKET,
            INCARNATIONS_KEY,
            (Kind::String, incarnations.encode()),
            None,
        );
    }
    users.insert(name, user);
    keep(on, &users);
    Ok(Answer::Done)
}

/// ACL DELUSER name [name ...]: how many there were.
pub(super) fn delete(on: &mut Call) -> CommandResult {
    let names = &on.args[2..];
    if names.iter().any(|name| name == DEFAULT) {
        return Err("ERR The 'default' user cannot be removed".into());
    }
    let mut users = known(on);
    let before = users.len();
    names.iter().for_each(|name| drop(users.remove(name)));
    let gone = before - users.len();
    if gone > 0 {
        keep(on, &users);
    }
    Ok(super::integer(gone))
}

/// UNDERPIN.USERS [INCARNATIONS]
pub(super) fn all(on: &mut Call) -> CommandResult {
    match &on.args[1..] {
        [] => Ok(Answer::Bytes(row(on, KEY))),
        [word] if is(word, "incarnations") => Ok(Answer::Bytes(row(on, INCARNATIONS_KEY))),
        _ => Err(arity("underpin.users")),
    }
}
