//! The header of a collection that is too large for its key's row.
//!
//! Such a value keeps its elements in pages, which are rows of their own. The key's row starts with
//! this header, which says where the pages are.

use super::value::{Kind, Row};
use base::codec::{DecodeError, Reader, Writer};

/// How long after it became large a value is looked at, and how often from then on.
pub(crate) const ORPHAN_CHECK_MS: u64 = 6 * 60 * 60 * 1000;

pub(crate) const LARGE: u8 = 1;

/// The ID under which a large value stores its pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ValueId {
    /// The slot of the key that it was made under.
    pub(crate) slot: u64,
    /// Its own number; no other value of that slot has it.
    pub(crate) id: u64,
}

impl ValueId {
    pub(crate) fn salted(self, salt: u64) -> ValueId {
        ValueId { id: base::checksum::hash64(&self.id.to_le_bytes(), salt), ..self }
    }
}

/// Where a large value's pages are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LargeValue {
    /// When to look whether the key still has this value.
    pub(crate) check_ms: u64,
    pub(crate) value_id: ValueId,
    /// The number of the next new page.
    pub(crate) next: u32,
}

impl LargeValue {
    pub(crate) fn read(reader: &mut Reader) -> Result<LargeValue, DecodeError> {
        let check_ms = reader.u64()?;
        let value_id = ValueId { slot: reader.u64()?, id: reader.u64()? };
        let next = u32::try_from(reader.varint()?).map_err(|_| DecodeError::Invalid("page"))?;
        Ok(LargeValue { check_ms, value_id, next })
    }

    /// Whether a command made it that is carried out at this time.
    pub(crate) fn is_new(&self, now_ms: u64) -> bool {
        self.check_ms == now_ms + ORPHAN_CHECK_MS
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        out.u64(self.check_ms);
        out.u64(self.value_id.slot);
        out.u64(self.value_id.id);
        out.varint(u64::from(self.next));
    }

    /// About how many bytes its pages take.
    pub(crate) fn bytes_about(&self) -> usize {
        self.next as usize * 1500
    }

    /// Where the pages of a row's value are, if it has some.
    pub(crate) fn of(row: &Row) -> Option<LargeValue> {
        if row.kind == Kind::String || row.value.first()? & LARGE == 0 {
            return None;
        }
        LargeValue::read(&mut Reader::new(row.value.slice(1..))).ok()
    }

    /// The same value with its pages under another ID.
    pub(crate) fn moved_to(row: &Row, value_id: ValueId) -> Row {
        let mut value = row.value.to_vec();
        value[9..17].copy_from_slice(&value_id.slot.to_le_bytes());
        value[17..25].copy_from_slice(&value_id.id.to_le_bytes());
        Row { value: value.into(), ..row.clone() }
    }

    /// The same value, to be looked at again at this time.
    pub(crate) fn check_at(row: &Row, check_ms: u64) -> Row {
        let mut value = row.value.to_vec();
        value[1..9].copy_from_slice(&check_ms.to_le_bytes());
        Row { value: value.into(), ..row.clone() }
    }
}
