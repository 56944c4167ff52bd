//! The catalog's row with the defaults that topics have from their cluster. [`crate::defaults`]
//! writes it.

use bytes::Bytes;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Its key.
pub const KEY: &str = "defaults";

/// Values by the keys of topics.
pub type Values = BTreeMap<String, String>;

/// Its value.
#[derive(Debug, Default)]
pub struct Inherited {
    /// The defaults that somebody has set.
    pub values: Values,
    /// Whether some topics may still have earlier ones.
    pub is_spreading: bool,
}

impl Inherited {
    pub fn encode(&self) -> Bytes {
        json!({"values": self.values, "spreading": self.is_spreading}).to_string().into()
    }

    /// `None` if the row is unreadable. A missing one has no values.
    pub fn decode(row: Option<Bytes>) -> Option<Inherited> {
        let Some(row) = row else { return Some(Inherited::default()) };
        let json: Value = serde_json::from_slice(&row).ok()?;
        let values = serde_json::from_value(json["values"].clone()).ok()?;
        Some(Inherited { values, is_spreading: json["spreading"].as_bool()? })
    }
}
