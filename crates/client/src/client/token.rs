//! What one client has seen, handed to another.

use super::Client;
use resp_client::{Command, Error};

impl Client {
    /// What this client has seen, as a word for another one to [follow](Client::follow): in a message, a
    /// cookie, a header.
    pub fn token(&mut self) -> Result<String, Error> {
        self.call_for_token(&Command::read(["UNDERPIN.TOKEN"]))
    }

    /// From now on this client's reads see what the giver of the token had seen, at [`crate::Level::Session`] and
    /// all levels above.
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
