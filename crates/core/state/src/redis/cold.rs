//! Commands on many elements of a value whose pages are not in memory.
//!
//! A command ends at the first page that is missing, and runs again from its start once that is fetched. One
//! with a thousand elements would so run a thousand times, with a read of the disk between each. So a command
//! that runs again first looks for all its elements, and what is missing for any of them is fetched together:
//! it runs about as often as its trees have levels. The first run pays nothing for this.

use super::Call;
use super::collection::Side;
use crate::executor::CommandError;
use crate::executor::btree::MISSING;
use crate::executor::collection::Collection;
use base::Bytes;

impl Collection {
    /// The command is about to `look` at each of these, which changes nothing.
    pub(super) fn prefetch<T, Found>(
        &mut self,
        on: &mut Call,
        items: impl IntoIterator<Item = T>,
        look: impl Fn(&mut Collection, &mut Call, T) -> Result<Found, CommandError>,
    ) -> Result<(), CommandError> {
        if self.is_small() || !on.executor.runs_again() {
            return Ok(());
        }
        // Any other error the command will meet for itself.
        items.into_iter().for_each(|item| drop(look(self, on, item)));
        if on.executor.lacks_rows() { Err(MISSING) } else { Ok(()) }
    }

    /// It is about to look for these names.
    pub(super) fn prefetch_names<'n>(
        &mut self,
        on: &mut Call,
        side: Side,
        names: impl IntoIterator<Item = &'n Bytes>,
    ) -> Result<(), CommandError> {
        self.prefetch(on, names, |of, on, name| of.locate(on, side, name))
    }

    /// It is about to look at these places.
    pub(super) fn prefetch_places(
        &mut self,
        on: &mut Call,
        places: &[u64],
    ) -> Result<(), CommandError> {
        self.prefetch(on, places, |of, on, at| of.get(on, Side::First, *at))
    }
}
