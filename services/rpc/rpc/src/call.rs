//! One call: who makes it, what its reads must see, and how its commands reach the gateway.

use crate::error::{Error, Result, check};
use crate::gateway::{Connection, Profile};
use crate::proto::RequestId;
use crate::{Server, reply, request_ids};
use kit::Caller;
use resp_client::error::{Verdict, verdict};
use resp_client::{Command, ErrorCode, ErrorReason, Value};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tonic::Code;

/// The pauses before a command that was not done is sent again. They bridge a change of leader or
/// a shard's split. After that the client is told, so that it can try another node.
const RETRY_PAUSES_MS: [u64; 4] = [5, 20, 75, 200];
const BUCKET_NAME_BYTES_MAX: usize = 256;

/// A call in progress. Its clones share the token.
#[derive(Clone)]
pub struct Call {
    pub server: Arc<Server>,
    pub caller: Caller,
    /// Empty for the default level.
    consistency: String,
    /// What the client has seen, which is empty at first. `None` if the client uses no tokens.
    token: Option<Arc<Mutex<String>>>,
}

impl Call {
    pub fn new(server: Arc<Server>, caller: Caller, consistency: String, token: String) -> Call {
        let uses_tokens = !consistency.is_empty() || !token.is_empty();
        let token = uses_tokens.then(|| Arc::new(Mutex::new(token)));
        Call { server, caller, consistency, token }
    }

    /// Whether a bucket is one of the sixteen databases.
    pub fn is_database(bucket: &str) -> bool {
        bucket.is_empty() || bucket.parse::<u8>().is_ok_and(|number| number < 16)
    }

    /// What the client has seen after this call.
    pub fn token(&self) -> Option<String> {
        self.locked_token().map(|token| token.clone()).filter(|token| !token.is_empty())
    }

    /// Runs a command.
    pub async fn run(&self, bucket: &str, command: Command) -> Result<Value> {
        check(self.run_unchecked(bucket, command).await?)
    }

    /// Runs a command, and leaves it to the caller to interpret a refusal.
    pub async fn run_unchecked(&self, bucket: &str, command: Command) -> Result<Value> {
        Ok(self.pipeline(bucket, vec![command]).await?.swap_remove(0))
    }

    /// Runs a write, which takes effect only once if it has a request id.
    pub async fn write(
        &self,
        bucket: &str,
        id: Option<RequestId>,
        command: Command,
    ) -> Result<Value> {
        check(self.write_unchecked(bucket, id, command).await?)
    }

    /// Runs a write, and leaves it to the caller to interpret a refusal.
    pub async fn write_unchecked(
        &self,
        bucket: &str,
        id: Option<RequestId>,
        command: Command,
    ) -> Result<Value> {
        match id {
            Some(id) => Box::pin(request_ids::write_once(self, bucket, id, command)).await,
            None => self.run_unchecked(bucket, command).await,
        }
    }

    /// Runs one write or any number of reads, and returns a reply for each. Failures of the cluster
    /// and missing permissions are errors; a command's own refusal is a reply.
    pub async fn pipeline(&self, bucket: &str, commands: Vec<Command>) -> Result<Vec<Value>> {
        let first = &commands[0];
        // A function can reply with any text, also after it has written.
        let retried = if first.words()[0] == "FCALL" { &[][..] } else { &RETRY_PAUSES_MS };
        let mut pauses = retried.iter();
        loop {
            let replies = self.exchange(bucket, &commands).await?;
            let Some(text) = replies.iter().find_map(failure) else { return Ok(replies) };
            match pauses.next() {
                Some(pause) if ErrorCode::of(text) == ErrorCode::TryAgain => {
                    tokio::time::sleep(Duration::from_millis(*pause)).await;
                }
                _ if retried.is_empty() && Error::from_reply(text).code == Code::Unavailable => {
                    return Err(Error::outcome_unknown());
                }
                _ => return Err(adjust(Error::from_reply(text), first)),
            }
        }
    }

    /// A connection that is not shared afterwards, for a subscription.
    pub async fn dedicated_connection(&self) -> Result<Connection> {
        self.server.pool.take(&self.profile("")?).await
    }

    async fn exchange(&self, bucket: &str, commands: &[Command]) -> Result<Vec<Value>> {
        let profile = self.profile(bucket)?;
        let mut connection = self.server.pool.take(&profile).await?;
        if let Some(token) = self.token() {
            connection.prepare(Command::read(["UNDERPIN.TOKEN"]).word(token)).await?;
        } else if self.token.is_some() {
            // A user who may not ask for the token must learn that before the write.
            connection.prepare(Command::read(["UNDERPIN.TOKEN"])).await?;
        }
        connection.send(commands)?;
        let mut replies = Vec::with_capacity(commands.len());
        for _ in commands {
            let reply = connection.receive().await.map_err(|error| match error.code {
                Code::Unavailable => adjust(Error::outcome_unknown(), &commands[0]),
                _ => error,
            });
            replies.push(reply?);
        }
        if self.token.is_some() {
            let token = connection.prepare(Command::read(["UNDERPIN.TOKEN"])).await;
            let token = token.map_err(|_| adjust(Error::outcome_unknown(), &commands[0]))?;
            *self.locked_token().expect("it uses tokens") = reply::text(&token);
        }
        self.server.pool.put_back(profile, connection);
        Ok(replies)
    }

    fn profile(&self, bucket: &str) -> Result<Profile> {
        if bucket.len().max(self.consistency.len()) > BUCKET_NAME_BYTES_MAX {
            let message = format!(
                "the name of a bucket or a level has more than {BUCKET_NAME_BYTES_MAX} bytes"
            );
            return Err(Error::invalid(message));
        }
        let (caller, consistency) = (self.caller.clone(), self.consistency.clone());
        // Selecting database 0 would need a permission that using it does not.
        let bucket = if bucket == "0" { String::new() } else { bucket.to_owned() };
        Ok(Profile { caller, bucket, consistency })
    }

    fn locked_token(&self) -> Option<MutexGuard<'_, String>> {
        self.token.as_ref().map(|token| token.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The text of an error reply that is about the cluster or the user, and not about the command.
fn failure(reply: &Value) -> Option<&str> {
    let Value::Error(text) = reply else { return None };
    // No retry can succeed for a request that its session no longer remembers.
    let is_final = verdict(text) == Verdict::Refused
        || ErrorReason::of(text) == Some(ErrorReason::NumberForgotten);
    (!is_final || ErrorCode::of(text) == ErrorCode::Oom).then_some(text)
}

/// Says what an unknown outcome means for this kind of command.
fn adjust(error: Error, command: &Command) -> Error {
    match (command.is_write(), command.may_repeat()) {
        (false, _) => error.of_read(),
        (true, true) => error.repeatable(),
        (true, false) => error,
    }
}
