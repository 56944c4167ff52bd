//! What a client says about itself when it connects, such as its `program_name`.

use serde::{Deserialize, Serialize};

/// The attribute with the name of the client's program.
pub const PROGRAM_NAME: &str = "program_name";
/// The attribute by which a client of the HTTP API finds its own session in the process list.
pub const SESSION_TAG: &str = "_session_tag";
/// The HTTP headers that set those two.
pub const PROGRAM_HEADER: &str = "underpin-program";
/// See [`PROGRAM_HEADER`].
pub const TAG_HEADER: &str = "underpin-session-tag";

/// The bytes of names and values that are kept, as by default in MySQL.
const BYTES_MAX: usize = 512;

/// Names with their values, in the client's order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Attributes(pub Vec<(String, String)>);

impl Attributes {
    /// Adds an attribute if there is room for it.
    pub fn add(&mut self, name: &[u8], value: &[u8]) {
        // Each one takes two bytes for its lengths, so empty ones are limited too.
        let used: usize = self.0.iter().map(|(name, value)| name.len() + value.len() + 2).sum();
        if used + name.len() + value.len() + 2 <= BYTES_MAX {
            let [name, value] = [name, value].map(|it| String::from_utf8_lossy(it).into_owned());
            self.0.push((name, value));
        }
    }

    /// The name of the client's program.
    pub fn program(&self) -> Option<&str> {
        self.0.iter().find(|(name, _)| name == PROGRAM_NAME).map(|(_, value)| &**value)
    }
}
