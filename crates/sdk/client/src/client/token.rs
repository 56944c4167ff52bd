//! Session tokens, which let one client read at least what another has seen.

use super::Client;
use resp_client::{Command, Error};

impl Client {
    /// Returns a token for what this client has seen. Pass it in a message, cookie or header to
    /// another client, which can [follow](Client::follow) it.
    pub fn token(&mut self) -> Result<String, Error> {
        self.call_for_token(&Command::read(["UNDERPIN.TOKEN"]))
    }

    /// Makes this client's later reads see everything that the token's client had seen. This holds
    /// at [`crate::Level::Session`] and all stronger levels.
    pub fn follow(&mut self, token: &str) -> Result<(), Error> {
        self.call_for_token(&Command::read(["UNDERPIN.TOKEN", token])).map(drop)
    }

    fn call_for_token(&mut self, command: &Command) -> Result<String, Error> {
        let answer = self.call(command)?;
        answer.text().map(str::to_owned).ok_or_else(|| Error::Refused {
            code: "ERR".into(),
            message: format!("the server answered {answer:?} where a token was expected"),
        })
    }
}
