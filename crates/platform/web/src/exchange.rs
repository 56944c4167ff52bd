//! Sends the commands of one HTTP request to the Redis gateway, and returns their replies.
//!
//! All commands are sent at once. Those that set up the connection (login, bucket and consistency
//! level) form the *preface*. The gateway reads nothing after a preface command that fails, so no
//! command runs as another user or in another bucket.

use crate::password::{Login, LoginQueues};
use crate::redis::{Unanswered, Words};
use crate::{Client, Site};
use axum::http::StatusCode;
use base::Bytes;
use kit::resources::Request;
use runtime::Cluster;
use std::sync::Arc;
use std::time::Duration;
use wire::resp::{ErrorCode, ErrorReason, Replies, Value as RespValue, write_request};
use wire::visitor::Visitor;

/// How long all commands may take, those that wait for others' writes too.
const WITHIN: Duration = Duration::from_secs(30);
/// The number of the gateway of Redis' clients among a node's.
const GATEWAY: usize = 0;
/// What a value of a reply takes besides its bytes, while it is turned into JSON.
const VALUE_BYTES: usize = 128;

/// Who speaks, and what comes first.
#[derive(Clone)]
pub(crate) struct Exchange {
    client: Client,
    visitor: Visitor,
    /// Who the client says that it is.
    user: Bytes,
    /// The queue in which the client must wait, besides that of its user.
    alias: Option<(Arc<dyn LoginQueues>, Bytes)>,
    /// Each with the part of the request that it stands for.
    preface: Vec<(String, Words)>,
}

impl Exchange {
    pub(crate) fn new(site: &Site, client: Client, login: &Login) -> Exchange {
        let auth = login.words().map(|words| ("Authorization".to_owned(), words));
        Exchange {
            client,
            visitor: login.visitor(site, client),
            user: login.user(),
            alias: login.alias().and_then(|it| Some((site.login_queues.clone()?, it.clone()))),
            preface: auth.into_iter().collect(),
        }
    }

    /// This must succeed first. `what` names it in an error.
    pub(crate) fn first(&mut self, what: String, command: Words) {
        self.preface.push((what, command));
    }

    /// Whether the user may run a command, which is not carried out.
    pub(crate) async fn rehearse(mut self, site: &Site, command: Words) -> Result<(), Unanswered> {
        if !site.has_users {
            return Ok(());
        }
        self.visitor.rehearsal = true;
        match self.ask(&site.nodes[0], &[command]).await?.remove(0) {
            RespValue::Error(why) => Err(Unanswered(status(&why), why)),
            _ => Ok(()),
        }
    }

    /// Has a node of this process carry out commands, in order; one answer for each.
    pub(crate) async fn ask(
        mut self,
        node: &Cluster,
        commands: &[Words],
    ) -> Result<Vec<RespValue>, Unanswered> {
        if let Some((queues, alias)) = &self.alias {
            queues.wait(self.client.from, alias).await;
        }
        self.visitor.preface = u8::try_from(self.preface.len()).expect("a preface is short");
        let mut request_bytes = Vec::new();
        for command in self.preface.iter().map(|(_, command)| command).chain(commands) {
            write_request(command.iter(), &mut request_bytes);
        }
        write_request(["QUIT"].iter(), &mut request_bytes);
        let visitor = self.visitor.clone();
        let heard = node
            .traced(self.client.trace)
            .exchange(GATEWAY, visitor, request_bytes.into(), WITHIN)
            .await?;
        // A wrong login would have made the first reply an error.
        if heard.first().is_some_and(|piece| !piece.starts_with(b"-")) {
            Request::set_current_user(&self.user);
        }
        let pieces = Vec::from_iter(heard.iter().map(|piece| &piece[..]));
        let values = count_values(&pieces);
        kit::http::hold_for_json(kit::http::json_bytes(&pieces) + VALUE_BYTES * values).await?;
        let odd = |why: String| Unanswered(StatusCode::BAD_GATEWAY, why);
        let (mut replies, mut answers) = (Replies::default(), Vec::new());
        heard.iter().for_each(|piece| replies.push(piece));
        while let Some(reply) = replies.next_reply().map_err(|why| odd(why.to_string()))? {
            answers.push(reply);
        }
        self.check(&answers)?;
        answers.drain(..self.preface.len().min(answers.len()));
        if answers.pop().is_none() || answers.len() != commands.len() {
            return Err(odd(
                "a command did not return exactly one reply: such commands need a Redis client"
                    .into(),
            ));
        }
        Ok(answers)
    }

    /// Whether the client came in, and all of the preface succeeded.
    fn check(&self, answers: &[RespValue]) -> Result<(), Unanswered> {
        let unknown = |why: &str| {
            ErrorCode::of(why) == ErrorCode::NoAuth
                || ErrorReason::of(why) == Some(ErrorReason::TooLargeBeforeLogin)
        };
        match answers.first() {
            Some(RespValue::Error(why)) if unknown(why) => {
                return Err(Unanswered(StatusCode::UNAUTHORIZED, crate::password::HOW.into()));
            }
            None if self.visitor.user.is_some() => {
                let why = "no answer: this node may not have read the users yet; ask again";
                return Err(Unanswered(StatusCode::SERVICE_UNAVAILABLE, why.into()));
            }
            _ => {}
        }
        self.preface.iter().zip(answers).try_for_each(|((what, _), answer)| match answer {
            RespValue::Error(why) => Err(Unanswered(status(why), format!("{what}: {why}"))),
            _ => Ok(()),
        })
    }
}

/// Counts the values of RESP2 replies without decoding them. A piece may end anywhere.
fn count_values(pieces: &[&[u8]]) -> usize {
    // The first byte of the line that is being read, and the length that it gives a bulk string.
    let (mut count, mut kind, mut length, mut to_skip) = (0, None, 0, 0);
    for mut rest in pieces.iter().copied() {
        loop {
            let skipped = rest.len().min(to_skip);
            to_skip -= skipped;
            let Some((&byte, after)) = rest[skipped..].split_first() else { break };
            rest = after;
            match (kind, byte) {
                (None, _) => (count, kind, length) = (count + 1, Some(byte), 0),
                (Some(b'$'), b'0'..=b'9') => length = 10 * length + usize::from(byte - b'0'),
                (Some(b'$'), b'\n') => (kind, to_skip) = (None, length + 2),
                // A null has no bytes.
                (Some(b'$'), b'-') => kind = Some(byte),
                (_, b'\n') => kind = None,
                _ => {}
            }
        }
    }
    count
}

/// HTTP's code for an error after which nothing was done.
fn status(error: &str) -> StatusCode {
    match ErrorCode::of(error) {
        ErrorCode::WrongPass => StatusCode::UNAUTHORIZED,
        ErrorCode::NoPerm => StatusCode::FORBIDDEN,
        ErrorCode::Err => StatusCode::BAD_REQUEST,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

#[cfg(test)]
#[test]
fn values_are_counted_however_the_replies_are_cut_and_whatever_the_strings_hold() {
    let replies = b"*3\r\n$12\r\n\r\n$1\r\n-a\r\n+b\r\n$-1\r\n:-7\r\n$0\r\n\r\n+OK\r\n";
    for cut in 0..=replies.len() {
        assert_eq!(count_values(&[&replies[..cut], &replies[cut..]]), 6, "{cut}");
    }
}
