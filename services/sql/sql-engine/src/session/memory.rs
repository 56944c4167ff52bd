//! The memory that a session keeps between its statements, as a part of the node's budget.

use kit::resources::memory::Charge;
use kit::resources::{Client, Interrupt, Request};
use sql_types::{Error, Type, Value};
use std::collections::BTreeMap;

/// What a user variable takes besides its name and its value.
const VARIABLE_BYTES: usize = 128;
/// How much memory a transaction takes for each byte of its writes that it keeps in memory.
pub const COPIES_OF_WRITES: usize = 3;

/// A session's share of its node.
pub struct Memory {
    client: Client,
    /// Holds the session's charges. The session ends when this is interrupted.
    pub account: Request,
    kept: Charge,
}

/// The user variables of a session, with their total size.
#[derive(Clone, Default)]
pub struct UserVariables {
    by_name: BTreeMap<String, (Value, Type)>,
    bytes: usize,
}

impl Memory {
    pub fn new(client: Client, user: &[u8]) -> Memory {
        let account = client.unlisted();
        account.set_user(user);
        Memory { client, kept: account.charge(), account }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Notes the connection over which a session that has outlived its first one is used now.
    pub fn move_to(&mut self, client: Client) {
        self.client = client;
    }

    /// The request of a new statement.
    pub fn request(&self) -> Request {
        self.client.of_session(&self.account)
    }

    /// Charges for what the session holds now.
    pub async fn keep(
        &mut self,
        variables: &UserVariables,
        written_bytes: usize,
    ) -> Result<(), Interrupt> {
        let (bytes, before) =
            (variables.bytes + COPIES_OF_WRITES * written_bytes, self.kept.bytes());
        if bytes <= before {
            self.kept.shrink(before - bytes);
            return Ok(());
        }
        self.kept.grow_async(bytes - before).await
    }
}

/// MySQL's error for a session that is closed because of its memory.
pub fn connection_closed(why: Interrupt) -> Error {
    Error::new(4081, format!("Connection closed: {why}"))
}

impl UserVariables {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn get(&self, name: &str) -> Option<&(Value, Type)> {
        self.by_name.get(name)
    }

    pub fn insert(&mut self, name: String, content: (Value, Type)) {
        let size = |(value, _): &(Value, Type)| VARIABLE_BYTES + name.len() + value.size();
        self.bytes = self.bytes + size(&content) - self.by_name.get(&name).map_or(0, size);
        self.by_name.insert(name, content);
    }
}

impl Extend<(String, (Value, Type))> for UserVariables {
    fn extend<I: IntoIterator<Item = (String, (Value, Type))>>(&mut self, variables: I) {
        variables.into_iter().for_each(|(name, content)| self.insert(name, content));
    }
}

impl FromIterator<(String, (Value, Type))> for UserVariables {
    fn from_iter<I: IntoIterator<Item = (String, (Value, Type))>>(variables: I) -> UserVariables {
        let mut all = UserVariables::default();
        all.extend(variables);
        all
    }
}
