//! Stores a service's rows without overwriting those that clients have created since the
//! [comparison](super::merge), and reports all that a restore has left to clients.
//!
//! A row that the cluster did not have then is written only if it is still absent. Otherwise a single
//! row is compared again. A unit stays the cluster's, and the restore fails at its end, because the
//! backup's state of that unit is lost to the cluster.

use super::file::{Key, STRING};
use super::keys::store;
use super::merge::combine;
use base::Bytes;
use client::{Client, Command};
use kit::cli::report::{Exit, Failed};
use kit::restore::Conflicts;
use std::collections::{BTreeMap, BTreeSet};

/// How many names the report has.
const NAMES_MAX: usize = 20;
pub const HELP: &str =
    "if you need it, restore into a new cluster, and start its clients afterwards";

/// What clients have begun during the restore, although the backup has it too.
#[derive(Default)]
pub struct Begun {
    /// By what their services call them.
    units: BTreeMap<&'static str, BTreeSet<Vec<u8>>>,
    /// The first keys, znodes and single rows.
    names: Vec<String>,
    count: u64,
}

impl Begun {
    /// Stores rows that the comparison has not found in the cluster. Returns those that are not
    /// strings, to which no rule applies. `may_replace` tells the keys whose values may be lost.
    pub fn store(
        &mut self,
        client: &mut Client,
        (bucket, conflicts): (&str, Conflicts),
        rows: Vec<Key>,
        may_replace: impl Fn(&[u8]) -> bool,
    ) -> Result<Vec<Key>, Failed> {
        let (mut rows, others): (Vec<Key>, _) = rows.into_iter().partition(|it| it.kind == STRING);
        let (units, unit) = (self.units.entry(conflicts.what).or_default(), conflicts.unit);
        // Looking first keeps a unit from getting some rows of each side.
        let linked = Vec::from_iter(rows.iter().filter(|row| unit(&row.key).is_some()));
        let found = differing(client, linked, |row| Ok(Command::read(["GET"]).word(&row.key)))?;
        units.extend(found.iter().filter_map(|row| unit(&row.key)).map(<[u8]>::to_vec));
        rows.retain(|row| !unit(&row.key).is_some_and(|unit| units.contains(unit)));

        let set_if_absent = |row: &Key| Ok(store(row.clone())?.word("NX").word("GET"));
        let mut taken = Vec::new();
        for row in differing(client, rows.iter().collect(), set_if_absent)? {
            match unit(&row.key) {
                Some(unit) => drop(units.insert(unit.to_vec())),
                None if combine(client, conflicts, row, may_replace(&row.key))? => {}
                None => taken.push(row.key.clone()),
            }
        }
        self.note_keys(&format!("bucket {bucket}"), &taken);
        Ok(others)
    }

    /// Notes keys of a database or bucket that keep what clients have written.
    pub fn note_keys(&mut self, place: &str, keys: &[Bytes]) {
        for key in keys {
            self.note(format!("key `{}` in {place}", key.escape_ascii()));
        }
    }

    /// Notes anything else that does.
    pub fn note(&mut self, name: String) {
        self.count += 1;
        if self.names.len() < NAMES_MAX {
            self.names.push(name);
        }
    }

    /// What the restore reports at its end.
    pub fn failures(&self) -> impl Iterator<Item = Failed> {
        let units = self.units.iter().filter(|(_, units)| !units.is_empty()).map(|(what, _)| {
            let what = format!(
                "the backup's state of {what} was not restored, because clients created their own \
                 during the restore"
            );
            Failed::new(Exit::Conflict, what).help(HELP)
        });
        units.chain((self.count > 0).then(|| self.failure_of_names()))
    }

    fn failure_of_names(&self) -> Failed {
        let what = "some of the backup's data was not restored, because clients wrote to the same \
                    names during the restore";
        let more = self.count - self.names.len() as u64;
        let names = self.names.iter().cloned().chain((more > 0).then(|| format!("{more} more")));
        let add = |failed: Failed, name| failed.line("kept", name);
        names.fold(Failed::new(Exit::Conflict, what), add).help(HELP)
    }
}

/// Sends a command for each row, and returns the rows for which it has answered with another value.
fn differing<'a>(
    client: &mut Client,
    rows: Vec<&'a Key>,
    command: impl Fn(&Key) -> Result<Command, Failed>,
) -> Result<Vec<&'a Key>, Failed> {
    let mut found = Vec::new();
    for some in rows.chunks(1_000) {
        let commands: Vec<Command> =
            some.iter().map(|row| command(row)).collect::<Result<_, _>>()?;
        for (row, answer) in some.iter().zip(client.pipeline(&commands)) {
            let own = answer.map_err(Failed::call)?.bytes().map(Bytes::copy_from_slice);
            found.extend(own.filter(|own| *own != row.value).map(|_| *row));
        }
    }
    Ok(found)
}
