//! Stores what stands in a file of Redis.

use super::ends;
use super::ordered::{Complaints, Ordered};
use super::pieces::commands;
use crate::backup::DATABASES;
use crate::report::Failed;
use base::Bytes;
use client::{Client, Command, Error, Options};
use state::redis::rdb::Value;
use state::redis::rdb::file::{Key, Part};
use std::collections::BTreeMap;

/// Values in a file come in slices of about so many bytes.
pub const SLICE_BYTES: usize = 1 << 20;
/// A window is sent when it holds so many keys or so many bytes, whichever comes first.
const WINDOW_KEYS: usize = 1_000;
const WINDOW_BYTES: usize = 1 << 20;

/// Keys on their way into a cluster.
#[derive(Debug)]
pub struct Store {
    options: Options,
    /// The only database that is wanted.
    pub only: Option<u64>,
    /// Ends are put off: see [`ends`].
    later: bool,
    clients: BTreeMap<u8, Client>,
    window: Window,
    /// The key whose value is still coming.
    open: Option<Open>,
    /// What goes in order.
    pub ordered: Ordered,
    /// What could not be stored.
    pub complaints: Complaints,
    /// Keys so far.
    pub keys: u64,
    /// Whether some key's end was put off.
    pub put_off: bool,
    /// The database in which changes behind the file begin: a Redis that is itself a replica sends no SELECT.
    pub selected: u64,
}

/// Keys of one database that are sent together.
#[derive(Debug, Default)]
struct Window {
    database: u8,
    commands: Vec<Command>,
    bytes: usize,
}

/// A key that is made of slices.
#[derive(Debug)]
struct Open {
    /// `None`: it is read past.
    database: Option<u8>,
    name: Bytes,
    ends_at_ms: Option<u64>,
}

impl Store {
    /// Nothing is stored yet.
    pub fn new(options: Options, only: Option<u64>, later: bool) -> Store {
        Store {
            ordered: Ordered::new(options.clone()),
            options,
            only,
            later,
            clients: BTreeMap::new(),
            window: Window::default(),
            open: None,
            complaints: Complaints::default(),
            keys: 0,
            put_off: false,
            selected: 0,
        }
    }

    /// One more part of a file. `goes_on`: the value of its last key does.
    pub fn part(&mut self, part: Part, goes_on: bool) -> Result<(), Failed> {
        match part {
            Part::Key(key) => self.key(key, goes_on),
            Part::More(value) => {
                let Some(open) = self.open.take() else { return Ok(()) };
                self.slice(open, value, goes_on)
            }
            Part::Functions(source) => {
                let load = ["FUNCTION".into(), "LOAD".into(), "REPLACE".into(), source];
                self.ordered.put(0, load.to_vec(), &mut self.complaints)
            }
            // Redis up to 6 keeps scripts for its replicas.
            Part::About(name, source) if name == "lua" => {
                let load = vec!["SCRIPT".into(), "LOAD".into(), source];
                self.ordered.put(0, load, &mut self.complaints)
            }
            Part::About(name, number) if name == "repl-stream-db" => {
                self.selected = state::redis::args::natural(&number).unwrap_or_default();
                Ok(())
            }
            Part::About(..) => Ok(()),
            Part::Foreign(key) => {
                self.complaints.add(format!("{}: a module's value", shown(&key)));
                Ok(())
            }
        }
    }

    /// Where a database's keys go, if they are wanted.
    pub fn place(&mut self, database: u64, what: &str) -> Option<u8> {
        if self.only.is_some_and(|only| only != database) {
            return None;
        }
        let place = u8::try_from(database).ok().filter(|place| *place < DATABASES);
        if place.is_none() {
            self.complaints.add(format!("{what}: database {database}, and there are {DATABASES}"));
        }
        place
    }

    fn key(&mut self, key: Key, goes_on: bool) -> Result<(), Failed> {
        let Key { database, name, ends_at_ms, value } = key;
        let database = self.place(database, &shown(&name));
        if database.is_some() {
            self.keys += 1;
            self.put_off |= self.later && ends_at_ms.is_some();
        }
        let ends_at_ms = ends_at_ms.map(|end| if self.later { ends::put_off(end) } else { end });
        match (database, goes_on) {
            (Some(database), false) if !value.is_empty() => {
                let end = ends_at_ms.map(|end| Bytes::from(end.to_string()));
                let command = match &value {
                    Value::String(text) => {
                        let set = Command::repeatable(["SET".into(), name.clone(), text.clone()]);
                        end.into_iter().fold(set, |set, end| set.word("PXAT").word(end))
                    }
                    _ => {
                        let payload = value.dump();
                        if payload.len() > SLICE_BYTES {
                            return self.large(
                                Open { database: Some(database), name, ends_at_ms },
                                value,
                                goes_on,
                            );
                        }
                        let end = end.unwrap_or_else(|| "0".into());
                        Command::repeatable(["RESTORE".into(), name, end, payload])
                            .word("REPLACE")
                            .word("ABSTTL")
                    }
                };
                self.put(database, command)
            }
            // Old versions of Redis left some behind.
            (_, false) => Ok(()),
            _ => self.large(Open { database, name, ends_at_ms }, value, goes_on),
        }
    }

    fn put(&mut self, database: u8, command: Command) -> Result<(), Failed> {
        if database != self.window.database {
            self.flush()?;
            self.window.database = database;
        }
        self.window.bytes += command.words().iter().map(Bytes::len).sum::<usize>();
        self.window.commands.push(command);
        match self.window.commands.len() >= WINDOW_KEYS || self.window.bytes >= WINDOW_BYTES {
            true => self.flush(),
            false => Ok(()),
        }
    }

    /// A value begins that is too large for one command.
    fn large(&mut self, open: Open, value: Value, goes_on: bool) -> Result<(), Failed> {
        if let Some(database) = open.database {
            let delete = vec!["DEL".into(), open.name.clone()];
            self.ordered.put(database, delete, &mut self.complaints)?;
        }
        self.slice(open, value, goes_on)
    }

    fn slice(&mut self, open: Open, value: Value, goes_on: bool) -> Result<(), Failed> {
        if let Some(database) = open.database {
            let mut all = commands(&open.name, value, !goes_on);
            if let (Some(end), false) = (open.ends_at_ms, goes_on) {
                all.push(vec!["PEXPIREAT".into(), open.name.clone(), end.to_string().into()]);
            }
            for words in all {
                self.ordered.put(database, words, &mut self.complaints)?;
            }
        }
        self.open = goes_on.then_some(open);
        Ok(())
    }

    /// Sends all that was put, and waits until it is done.
    pub fn flush(&mut self) -> Result<(), Failed> {
        self.ordered.flush(&mut self.complaints)?;
        let Window { database, commands, .. } = std::mem::take(&mut self.window);
        self.window.database = database;
        let options = || Options { bucket: database, ..self.options.clone() };
        let client = self.clients.entry(database).or_insert_with(|| Client::new(options()));
        for (command, result) in commands.iter().zip(client.pipeline(&commands)) {
            match result {
                Err(Error::Refused { code, message }) => {
                    let key = shown(&command.words()[1]);
                    self.complaints.add(format!("{key}: {code} {message}"));
                    self.keys -= 1;
                }
                result => drop(result.map_err(Failed::call)?),
            }
        }
        Ok(())
    }
}

/// A key in a message.
pub fn shown(key: &[u8]) -> String {
    key[..key.len().min(100)].escape_ascii().to_string()
}
