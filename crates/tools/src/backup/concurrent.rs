//! Stores a service's rows without overwriting those that clients have created since the
//! [comparison](super::merge).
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

/// The units that clients have begun during the restore, by what their services call them.
#[derive(Default)]
pub struct Begun(BTreeMap<&'static str, BTreeSet<Vec<u8>>>);

impl Begun {
    /// Stores rows that the comparison has not found in the cluster. Returns those that are not
    /// strings, to which no rule applies.
    pub fn store(
        &mut self,
        client: &mut Client,
        conflicts: Conflicts,
        rows: Vec<Key>,
    ) -> Result<Vec<Key>, Failed> {
        let (mut rows, others): (Vec<Key>, _) = rows.into_iter().partition(|it| it.kind == STRING);
        let (units, unit) = (self.0.entry(conflicts.what).or_default(), conflicts.unit);
        // Looking first keeps a unit from getting some rows of each side.
        let linked = Vec::from_iter(rows.iter().filter(|row| unit(&row.key).is_some()));
        let found = differing(client, linked, |row| Ok(Command::read(["GET"]).word(&row.key)))?;
        units.extend(found.iter().filter_map(|row| unit(&row.key)).map(<[u8]>::to_vec));
        rows.retain(|row| !unit(&row.key).is_some_and(|unit| units.contains(unit)));

        let set_if_absent = |row: &Key| Ok(store(row.clone())?.word("NX").word("GET"));
        for row in differing(client, rows.iter().collect(), set_if_absent)? {
            match unit(&row.key) {
                Some(unit) => drop(units.insert(unit.to_vec())),
                None => combine(client, conflicts, row)?,
            }
        }
        Ok(others)
    }

    /// What the restore reports at its end.
    pub fn failures(&self) -> impl Iterator<Item = Failed> {
        self.0.iter().filter(|(_, units)| !units.is_empty()).map(|(what, _)| {
            let what = format!(
                "the backup's state of {what} was not restored, because clients created their own \
                 during the restore"
            );
            let help =
                "if you need it, restore into a new cluster, and start its clients afterwards";
            Failed::new(Exit::Conflict, what).help(help)
        })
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
