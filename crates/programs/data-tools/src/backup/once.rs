//! Sends the writes that store keys.
//!
//! A write whose answer is lost is normally sent again. In a cluster that is in use, that could take
//! back what a client has done to the stored key meanwhile. So there a database gets numbered
//! requests, which it carries out once. A bucket has none. Its keys are looked at instead, and the
//! restore stops unless they have the saved values.

use super::file::Key;
use super::keys::{DATABASES, client_of};
use super::{Writing, absent};
use client::{Client, Command, Error, Options, Value};
use kit::cli::report::{Exit, Failed};
use state::keyspace::session::WINDOW;
use std::time::{Duration, Instant};

/// How long a session lasts after its last use. It is replaced at half of this age.
const SESSION: Duration = Duration::from_secs(3_600);

/// A command, with the keys that it stores.
pub type Write<'a> = (Command, &'a [Key]);

/// What a restore into a cluster that is in use writes with.
#[derive(Default)]
pub struct InUse {
    /// A database, its client, and when that has asked for a session.
    session: Option<(u8, Client, Instant)>,
}

/// Returns the answer to each write.
pub fn send(
    writing: &mut Writing,
    database: u32,
    writes: Vec<Write>,
) -> Result<Vec<Result<Value, Error>>, Failed> {
    let (commands, keys): (Vec<_>, Vec<_>) = writes.into_iter().unzip();
    let Some(in_use) = writing.in_use.as_mut().filter(|_| !commands.is_empty()) else {
        return Ok(client_of(writing, database)?.pipeline(&commands));
    };
    let client = match u8::try_from(database).ok().filter(|it| *it < DATABASES) {
        Some(database) => in_use.client(&writing.options, database)?,
        None => client_of(writing, database)?,
    };
    let (mut answers, window) = (Vec::new(), WINDOW as usize / 2);
    for (commands, keys) in commands.chunks(window).zip(keys.chunks(window)) {
        let once = commands.iter().map(|command| Command::write(command.words().to_vec()));
        for (answer, keys) in client.pipeline(&Vec::from_iter(once)).into_iter().zip(keys) {
            answers.push(match answer {
                Err(Error::Unknown { .. }) => Ok(confirm(client, keys)?),
                Err(error @ Error::NotDone { .. }) => return Err(Failed::call(error)),
                answer => answer,
            });
        }
    }
    Ok(answers)
}

impl InUse {
    /// It has a session, unless the user may not open one.
    fn client(&mut self, options: &Options, bucket: u8) -> Result<&mut Client, Failed> {
        if self.session.as_ref().is_none_or(|it| it.0 != bucket || it.2.elapsed() > SESSION / 2) {
            let mut client = Client::new(Options { bucket, ..options.clone() });
            match client.open_session(SESSION) {
                Ok(()) | Err(Error::Refused { .. } | Error::Denied { .. }) => {}
                Err(error) => return Err(Failed::call(error)),
            }
            self.session = Some((bucket, client, Instant::now()));
        }
        Ok(&mut self.session.as_mut().expect("it was just opened").1)
    }
}

/// Stands in for a lost answer if all keys have their saved values.
fn confirm(client: &mut Client, keys: &[Key]) -> Result<Value, Failed> {
    let dumps = Vec::from_iter(keys.iter().map(|row| Command::read(["DUMP"]).word(&row.key)));
    for (row, own) in keys.iter().zip(client.pipeline(&dumps)) {
        if matches!(own, Ok(Value::Null)) || !absent::has_value(row, own)? {
            let what = format!(
                "the answer to a write was lost, and `{}` does not have the saved value: it was \
                 not stored, or a client has changed it since",
                row.key.escape_ascii()
            );
            return Err(Failed::new(Exit::Unknown, what)
                .help("repeat the restore, which stores its last block of keys again"));
        }
    }
    Ok(Value::Integer(1))
}
