//! The large batches of topics, which are written once: to their [place](topic_log::Place) in a
//! segment file, while the write-ahead log gets a [reference](storage::wal::Record::Placed).
//!
//! Such a batch is the last command of its entry. Raft holds and sends the entry whole.

use crate::core::Core;
use base::codec::Reader;
use base::{ClusterVersion, Entry, EntryKind};
use state::Command;
use storage::segments::Owner;
use storage::wal::Body;

/// The size of a command's body, if the leader should name a place for it. Entries that are logged in
/// parts get none.
pub(super) fn bytes_to_place(core: &Core, command: &Command) -> Option<usize> {
    let Command::Log(None, write) = command else { return None };
    let bytes = write.body()?.len();
    (core.version >= ClusterVersion::V0_5
        && bytes >= core.options.placed_bytes_min
        && command.bytes_about() <= core.options.entry_whole_bytes_max)
        .then_some(bytes)
}

/// If an entry of a `log` shard has a body with a place, has it written there.
pub(super) fn write(core: &mut Core, owner: Owner, entry: &Entry) -> Option<Body> {
    if entry.kind != EntryKind::Command {
        return None;
    }
    // An entry that cannot be read is reported when it is applied.
    let mut reader = Reader::new(entry.data.clone());
    let last = (0..reader.u32().ok()?).map_while(|_| reader.bytes().ok()).last()?;
    let Command::Log(Some(place), write) = Command::decode(last).ok()? else { return None };
    let body = write.body()?;
    let range = entry.data.subslice_range(body).expect("a command shares its entry's memory");
    core.files.write_body(owner, place, body.clone(), &mut core.effects);
    Some(Body { replica: owner.1, place, range: range.into() })
}
