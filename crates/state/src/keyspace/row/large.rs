//! The header of a collection that is too large for its key's row.
//!
//! Such a value keeps its elements in pages, which are rows of their own. The key's row starts with
//! this header, which says where the pages are.

use super::value::{Kind, Row};
use base::codec::{DecodeError, Reader, Writer};

/// How long after it became large a value is looked at, and how often from then on.
pub(crate) const LOOK_MS: u64 = 6 * 60 * 60 * 1000;

pub(crate) const LARGE: u8 = 1;

/// Where a large value has its pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Home {
    /// The slot of the key that it was made under.
    pub(crate) slot: u64,
    /// Its own number; no other value of that slot has it.
    pub(crate) id: u64,
}

impl Home {
    pub(crate) fn salted(self, salt: u64) -> Home {
        Home { id: base::checksum::hash64(&self.id.to_le_bytes(), salt), ..self }
    }
}

/// Where a large value's pages are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Large {
    /// When to look whether the key still has this value.
    pub(crate) look_ms: u64,
    pub(crate) home: Home,
    /// The number of the next new page.
    pub(crate) next: u32,
}

impl Large {
    pub(crate) fn read(reader: &mut Reader) -> Result<Large, DecodeError> {
        let look_ms = reader.u64()?;
        let home = Home { slot: reader.u64()?, id: reader.u64()? };
        let next = u32::try_from(reader.varint()?).map_err(|_| DecodeError::Invalid("page"))?;
        Ok(Large { look_ms, home, next })
    }

    /// Whether a command made it that is carried out at this time.
    pub(crate) fn is_new(&self, now_ms: u64) -> bool {
        self.look_ms == now_ms + LOOK_MS
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        out.u64(self.look_ms);
        out.u64(self.home.slot);
        out.u64(self.home.id);
        out.varint(u64::from(self.next));
    }

    /// About how many bytes its pages take.
    pub(crate) fn bytes_about(&self) -> usize {
        self.next as usize * 1500
    }

    /// Where the pages of a row's value are, if it has some.
    pub(crate) fn of(row: &Row) -> Option<Large> {
        if row.kind == Kind::String || row.value.first()? & LARGE == 0 {
            return None;
        }
        Large::read(&mut Reader::new(row.value.slice(1..))).ok()
    }

    /// The same value with its pages at another home.
    pub(crate) fn moved_to(row: &Row, home: Home) -> Row {
        let mut value = row.value.to_vec();
        value[9..17].copy_from_slice(&home.slot.to_le_bytes());
        value[17..25].copy_from_slice(&home.id.to_le_bytes());
        Row { value: value.into(), ..row.clone() }
    }

    /// The same value, to be looked at again at this time.
    pub(crate) fn look_at(row: &Row, look_ms: u64) -> Row {
        let mut value = row.value.to_vec();
        value[1..9].copy_from_slice(&look_ms.to_le_bytes());
        Row { value: value.into(), ..row.clone() }
    }
}
