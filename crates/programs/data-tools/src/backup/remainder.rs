//! Completes a large collection that an interrupted restore has begun.
//!
//! Clients may have written to it since, so nothing is deleted. The commands that fill a set, a hash
//! or a sorted set only add what is missing, and are all sent again. A list or a stream is continued
//! if what it has is the beginning of the saved one. Otherwise it stays as its clients have left it.

use super::Writing;
use super::keys::client_of;
use crate::redis::pieces::Words;
use base::Bytes;
use client::{Client, Command, Value};
use kit::cli::report::Failed;

/// What the cluster has of one collection.
#[derive(Default)]
pub struct Remainder {
    /// Its length when this restore came to it, and how many of those elements have been passed.
    present: usize,
    passed: usize,
}

impl Remainder {
    /// Returns `None` if the key is a client's. `length` is the command that counts its elements.
    pub fn find(
        writing: &mut Writing,
        (database, key): (u32, &Bytes),
        length: &Command,
    ) -> Result<Option<Remainder>, Failed> {
        let is_begun = writing.begun.remove(key);
        let client = client_of(writing, database)?;
        if read(client, Command::read(["EXISTS"]).word(key))?.integer() == Some(0) {
            return Ok(Some(Remainder::default()));
        }
        let present = if is_begun { super::absent::count(client, length)? } else { None };
        // Groups come last. Storing them again would take back their clients' acknowledgements.
        if present.is_some() && length.words()[0] == "XLEN" {
            let groups = read(client, Command::read(["XINFO", "GROUPS"]).word(key))?;
            if groups.items().is_some_and(|groups| !groups.is_empty()) {
                return Ok(None);
            }
        }
        Ok(present.map(|present| Remainder { present, passed: 0 }))
    }

    /// Takes the next commands that make the collection, and returns those that are still needed, or
    /// `None` if the cluster has other elements. It adds the elements that it skips to `stored`.
    pub fn of(
        &mut self,
        client: &mut Client,
        commands: impl Iterator<Item = Words>,
        stored: &mut usize,
    ) -> Result<Option<Vec<Words>>, Failed> {
        let mut needed = Vec::new();
        for mut words in commands {
            let (first, left) = (self.passed, self.present - self.passed);
            let is_same = match words[0].clone().as_ref() {
                b"RPUSH" if left > 0 => {
                    let saved = Vec::from_iter(words.drain(2..words.len().min(2 + left)));
                    self.passed += saved.len();
                    let range = [first, self.passed - 1].map(|at| at.to_string());
                    let ask = Command::read(["LRANGE"]).word(&words[1]);
                    let own = read(client, range.into_iter().fold(ask, Command::word))?;
                    needed.extend((words.len() > 2).then_some(words));
                    let own = own.items().unwrap_or_default().iter().map(Value::bytes);
                    own.eq(saved.iter().map(|element| Some(&element[..])))
                }
                b"XADD" if left > 0 => {
                    self.passed += 1;
                    left > 1 || ends_with(client, &words[1], &words[2])?
                }
                // A client may have set the field since, to keep it.
                b"HPEXPIREAT" if self.present > 0 => false,
                _ => {
                    needed.push(words);
                    true
                }
            };
            if !is_same {
                return Ok(None);
            }
            *stored += self.passed - first;
        }
        Ok(Some(needed))
    }
}

/// Whether a stream's last entry has this ID.
fn ends_with(client: &mut Client, key: &Bytes, id: &Bytes) -> Result<bool, Failed> {
    let ask = Command::read(["XREVRANGE"]).word(key);
    let entries = read(client, ["+", "-", "COUNT", "1"].into_iter().fold(ask, Command::word))?;
    let last = || entries.items()?.first()?.items()?.first()?.bytes();
    Ok(last() == Some(&id[..]))
}

fn read(client: &mut Client, command: Command) -> Result<Value, Failed> {
    client.call(&command).map_err(Failed::call)
}
