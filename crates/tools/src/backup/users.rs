//! Users, with their rules and the hashes of their passwords.

use super::file::Part;
use base::Bytes;
use client::{Client, Command, Error};
use kit::cli::report::{Failed, say};
use state::users::{DEFAULT, Users, decode, words};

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
    let lines = users.values().map(|user| user.line().into()).collect();
    Ok((!users.is_empty()).then_some(Part::Users(lines)))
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
    // A line is `user NAME RULE…`.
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
        let command = head.iter().chain(rules).map(|word| Bytes::copy_from_slice(word));
        client.call(&Command::repeatable(command)).map_err(Failed::call)?;
    }
    Ok(())
}
