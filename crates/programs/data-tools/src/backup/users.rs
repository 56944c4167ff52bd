//! Users, with their rules and the hashes of their passwords.
//!
//! Each is a line `user NAME RULE…`. One more line has their [`Incarnations`], to which grants are
//! bound. It is a single word.

use super::file::Part;
use base::{Bytes, base64};
use client::{Client, Command, Error};
use kit::cli::report::{Failed, say};
use state::users::{DEFAULT, Incarnations, Users, decode, words};

const INCARNATIONS: &str = "incarnations=";

/// Reads all users that were created or changed.
fn all(client: &mut Client) -> Result<Users, Error> {
    let row = client.call(&Command::read(["UNDERPIN.USERS"]))?;
    Ok(decode(&Bytes::copy_from_slice(row.bytes().unwrap_or_default())))
}

/// The users, if there are any and the user who makes the backup may read them.
pub fn save(client: &mut Client) -> Result<Option<Part>, Failed> {
    let users = match all(client) {
        Err(Error::Denied { .. }) => {
            say("warning: users are left out, because only an administrator may read them");
            return Ok(None);
        }
        users => users.map_err(Failed::call)?,
    };
    let mut lines = Vec::from_iter(users.values().map(|user| Bytes::from(user.line())));
    let row = client.call(&Command::read(["UNDERPIN.USERS", "INCARNATIONS"]));
    let row = base64::encode(row.map_err(Failed::call)?.bytes().unwrap_or_default());
    lines.push(format!("{INCARNATIONS}{row}").into());
    Ok((!users.is_empty()).then_some(Part::Users(lines)))
}

/// How many users these lines have.
pub fn count(lines: &[Bytes]) -> usize {
    lines.iter().filter(|line| !line.starts_with(INCARNATIONS.as_bytes())).count()
}

fn incarnations(line: &Bytes) -> Option<Incarnations> {
    let row = base64::decode(str::from_utf8(line).ok()?.strip_prefix(INCARNATIONS)?)?;
    Some(Incarnations::decode(&row))
}

/// Fails unless the user who restores may manage users.
pub fn check_allowed(client: &mut Client) -> Result<(), Failed> {
    all(client).map(drop).map_err(|error| {
        Failed::call(error).help("the backup has users; --without-users leaves them out")
    })
}

/// Restores users. An existing user of the same name stays unless `replaces` is set.
///
/// This is the last step of a restore, and `own` comes last in it, because its password and
/// permissions may change.
pub fn load(
    client: &mut Client,
    lines: &[Bytes],
    own: Option<&str>,
    replaces: bool,
) -> Result<(), Failed> {
    let existing = all(client).map_err(Failed::call)?;
    let incarnations = lines.iter().find_map(incarnations);
    let mut users: Vec<Vec<&[u8]>> = lines.iter().map(|line| words(line)).collect();
    users.retain(|words| words.len() > 1);
    users.sort_by_key(|words| words[1] == own.map_or(DEFAULT, str::as_bytes));
    for words in users {
        let (name, rules) = (words[1], &words[2..]);
        if let Some(own) = existing.get(name).filter(|_| !replaces) {
            // An interrupted restore may have created it.
            if state::users::words(&Bytes::from(own.line())) != words {
                let name = name.escape_ascii();
                say(&format!("user {name} exists and is not changed; --merge would replace it"));
            }
            continue;
        }
        let head = [&b"ACL"[..], b"SETUSER", name, b"reset"];
        // This rule also tells the node to take misspelled rules, which earlier releases stored.
        let number = incarnations.as_ref().filter(|_| name != DEFAULT).map(|it| it.rule(name));
        let number =
            number.or_else(|| (name == DEFAULT).then(|| Incarnations::default().rule(name)));
        let words = head.iter().chain(rules).map(|word| Bytes::copy_from_slice(word));
        let command = Command::repeatable(words.chain(number.map(Bytes::from)));
        client.call(&command).map_err(Failed::call)?;
    }
    Ok(())
}
