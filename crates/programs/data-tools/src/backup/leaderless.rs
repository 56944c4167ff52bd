//! Stores keys in a leaderless bucket, and notices what clients write to them meanwhile.
//!
//! Such a bucket has no conditional writes, and a client may write between the look for a key and
//! its restore. So a key is stored with commands whose answers show what it held. A client's string
//! is put back. A set or a hash keeps the client's elements beside the backup's, except for a field
//! that both have. A write that the restore's node has not seen yet stays as a sibling.

use super::file::{Key, STRING, VERSIONS};
use super::keys;
use algorithms::versions::Versions;
use base::Bytes;
use client::{Client, Command, Error, Value};
use kit::cli::report::Failed;
use state::leaderless::Holds;

/// Stores keys that did not exist a moment ago. Returns those to which clients have written.
pub fn load(client: &mut Client, rows: Vec<Key>) -> Result<Vec<Bytes>, Failed> {
    let (mut saved, mut commands) = (Vec::new(), Vec::new());
    for row in rows {
        let Some(holds) = holds(&row) else {
            // The cluster or `store` says what is wrong with it.
            client.call(&keys::store(row)?).map_err(Failed::call)?;
            continue;
        };
        if let Some(command) = first_write(&row.key, &holds) {
            commands.push(command);
            saved.push((row, holds));
        }
    }
    let mut taken = Vec::new();
    for ((row, holds), answer) in saved.into_iter().zip(client.pipeline(&commands)) {
        let is_alone = match answer {
            Err(Error::Refused { code, .. }) if code == "WRONGTYPE" => false,
            answer => finish(client, &row, &holds, &answer.map_err(Failed::call)?)?,
        };
        taken.extend((!is_alone).then_some(row.key));
    }
    Ok(taken)
}

/// Whether an existing key has the saved value. Of siblings, only the newest is compared.
pub fn has_value(client: &mut Client, row: &Key) -> Result<bool, Failed> {
    let (verb, mut saved) = match holds(row) {
        Some(Holds::Texts(all)) => ("GET", Vec::from_iter(all.last().map(|it| vec![it.0.clone()]))),
        Some(Holds::Set(all)) => ("SMEMBERS", all.into_iter().map(|it| vec![it]).collect()),
        Some(Holds::Hash(all)) => ("HGETALL", all.into_iter().map(|it| vec![it.0, it.1]).collect()),
        _ => return Ok(false),
    };
    let own = match client.call(&Command::read([verb]).word(&row.key)) {
        Err(Error::Refused { .. }) => return Ok(false),
        own => own.map_err(Failed::call)?,
    };
    let own =
        Vec::from_iter(own.items().unwrap_or(std::slice::from_ref(&own)).iter().filter_map(text));
    let mut own = Vec::from_iter(own.chunks(saved.first().map_or(1, Vec::len)));
    own.sort();
    saved.sort();
    Ok(own == saved)
}

/// What a saved key holds now, with a number as its text.
fn holds(row: &Key) -> Option<Holds> {
    let holds = match row.kind {
        STRING => Holds::Texts(vec![(row.value.clone(), row.ends_at_ms)]),
        VERSIONS => Holds::of(&Versions::decode(row.value.clone()).ok()?, super::now_ms()),
        _ => return None,
    };
    Some(match holds {
        Holds::Number(sum, end) => Holds::Texts(vec![(sum.to_string().into(), end)]),
        other => other,
    })
}

/// All of a set or a hash, or the oldest of a string's siblings.
fn first_write(key: &Bytes, holds: &Holds) -> Option<Command> {
    let command = |verb: &str| Command::repeatable([verb]).word(key);
    Some(match holds {
        Holds::Texts(all) => {
            let (value, end) = all.first()?;
            expiring(command("SET").word(value).word("GET"), *end)
        }
        Holds::Set(all) => all.iter().fold(command("SADD"), |add, member| add.word(member)),
        Holds::Hash(all) => all.iter().fold(command("HSET"), |set, it| set.word(it.0).word(it.1)),
        Holds::Nothing | Holds::Number(..) => return None,
    })
}

/// Goes on after the answer to the first write. Returns whether the key has only the backup's data.
fn finish(client: &mut Client, row: &Key, holds: &Holds, answer: &Value) -> Result<bool, Failed> {
    let mut call = |command: Command| client.call(&command).map_err(Failed::call);
    let (length, count) = match holds {
        Holds::Set(all) => ("SCARD", all.len()),
        Holds::Hash(all) => ("HLEN", all.len()),
        Holds::Texts(all) => {
            let (mut written, mut found) = (all[0].0.clone(), text(answer));
            let is_alone = found.as_ref().is_none_or(|found| *found == written);
            // Putting it back may in turn replace a newer write.
            while let Some(theirs) = found.take().filter(|_| !is_alone) {
                let set = Command::repeatable(["SET"]).word(&row.key).word(&theirs).word("GET");
                found = text(&call(set)?).filter(|it| *it != written && *it != theirs);
                written = theirs;
            }
            let siblings = if is_alone { &all[1..] } else { &[] };
            for (value, end) in siblings {
                let put = Command::repeatable(["UNDERPIN.PUT"]).word(&row.key).word(value);
                call(expiring(put.word(""), *end))?;
            }
            return Ok(is_alone);
        }
        Holds::Nothing | Holds::Number(..) => return Ok(true),
    };
    let expected = Some(count as i64);
    // Only a field can replace a value of a client.
    Ok((matches!(holds, Holds::Set(_)) || answer.integer() == expected)
        && match client.call(&Command::read([length]).word(&row.key)) {
            Err(Error::Refused { .. }) => false,
            found => found.map_err(Failed::call)?.integer() == expected,
        })
}

fn expiring(write: Command, end: Option<u64>) -> Command {
    end.iter().fold(write, |write, end| write.word("PXAT").word(end.to_string()))
}

fn text(answer: &Value) -> Option<Bytes> {
    answer.bytes().map(Bytes::copy_from_slice)
}
