//! Logins: SASL PLAIN (RFC 4616) and SCRAM (RFC 5802), with the cluster's users.

use crate::connection::{Answer, Close};
use crate::settings;
use crate::wire::*;
use base::base64;
use bytes::Bytes;
use kit::{Caller, Connection, Context, Credentials, Denied, Scram, Verifiers};
use ring::rand::{SecureRandom, SystemRandom};
use std::sync::Once;

const LOGIN: kit::LoginKind = kit::LoginKind::Session("kafka");
pub const MECHANISMS: [(&str, Option<Scram>); 3] = [
    ("PLAIN", None),
    ("SCRAM-SHA-256", Some(Scram::Sha256)),
    ("SCRAM-SHA-512", Some(Scram::Sha512)),
];

/// How far a connection's login is.
#[derive(Debug, Default)]
pub struct Login {
    step: Step,
    /// After version 0 of the handshake, tokens travel without a request around them.
    is_bare: bool,
}

#[derive(Debug, Default)]
enum Step {
    #[default]
    Start,
    Plain,
    ScramFirst(Scram),
    ScramFinal(Box<Challenge>),
    Done(Caller),
    Failed,
}

/// What the server remembers between SCRAM's two rounds.
#[derive(Debug)]
struct Challenge {
    scram: Scram,
    user: String,
    verifiers: Verifiers,
    /// What the client's final message must begin with: its channel binding and the nonce.
    binding: String,
    client_nonce: String,
    nonce: String,
    /// The first two parts of the AuthMessage.
    transcript: String,
}

impl Login {
    pub fn caller(&self) -> Option<Caller> {
        if let Step::Done(caller) = &self.step { Some(caller.clone()) } else { None }
    }

    pub fn is_done(&self) -> bool {
        matches!(self.step, Step::Done(_))
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.step, Step::Failed)
    }

    pub fn expects_bare_token(&self) -> bool {
        self.is_bare && matches!(self.step, Step::Plain | Step::ScramFirst(_) | Step::ScramFinal(_))
    }

    /// Logs in the user of the client's certificate, the one to whom the listener is open, or else
    /// `default` if that needs no password.
    pub async fn try_without_credentials(&mut self, context: &Context, connection: &Connection) {
        if !matches!(self.step, Step::Start) {
            return;
        }
        let Ok(is_required) = context.users().login_required(connection).await else { return };
        let anonymous = settings::anonymous_user(context.settings(), connection.tls);
        let caller = match anonymous.filter(|_| connection.certified_user.is_none()) {
            // A user that is missing or disabled must not count as the client's failed login.
            Some(user)
                if context.users().finish_login(connection, user.as_bytes(), true).is_ok() =>
            {
                context.finish_login(LOGIN, connection, user.as_bytes(), true).await
            }
            None if !is_required => context.login(connection, Credentials::None).await,
            Some(user) => {
                static WARNING: Once = Once::new();
                return WARNING.call_once(|| {
                    tracing::warn!(
                        "clients without a login are refused, because the user {user:?} of \
                         kafka.open_to_anyone_as is missing or disabled"
                    );
                });
            }
            None => return,
        };
        if let Ok(caller) = caller {
            self.step = Step::Done(caller);
        }
    }

    pub fn handshake(
        &mut self,
        request: SaslHandshakeRequest,
        version: i16,
    ) -> SaslHandshakeResponse {
        let chosen = MECHANISMS.iter().find(|(name, _)| *name == request.mechanism);
        self.step =
            chosen.map_or(Step::Failed, |(_, scram)| scram.map_or(Step::Plain, Step::ScramFirst));
        self.is_bare = version == 0;
        let error = Code::of(chosen.ok_or(Code::UNSUPPORTED_SASL_MECHANISM));
        SaslHandshakeResponse { error, mechanisms: MECHANISMS.map(|(name, _)| name.into()).into() }
    }

    pub async fn authenticate(
        &mut self,
        context: &Context,
        connection: &Connection,
        request: SaslAuthenticateRequest,
    ) -> Result<SaslAuthenticateResponse, Close> {
        let error = match self.step {
            Step::Start | Step::Done(_) => Code::ILLEGAL_SASL_STATE,
            _ => Code::SASL_AUTHENTICATION_FAILED,
        };
        match self.advance(context, connection, &request.token).await {
            Ok(token) => Ok(SaslAuthenticateResponse { token: token.into(), ..default() }),
            // Clients give up for good after a failed login, but retry after a closed connection.
            Err(Denied::Unavailable) => Err(Close::Quietly),
            Err(why) => {
                Ok(SaslAuthenticateResponse { error, message: Some(why.to_string()), ..default() })
            }
        }
    }

    pub async fn bare_token(
        &mut self,
        context: &Context,
        connection: &Connection,
        token: &[u8],
    ) -> Answer {
        let token = self.advance(context, connection, token).await.map_err(|_| Close::Quietly)?;
        Ok([&(token.len() as u32).to_be_bytes(), token.as_bytes()].concat().into())
    }

    /// Takes the client's next token, and returns ours.
    async fn advance(
        &mut self,
        context: &Context,
        connection: &Connection,
        token: &[u8],
    ) -> Result<String, Denied> {
        let text = str::from_utf8(token).map_err(|_| Denied::Login);
        match std::mem::replace(&mut self.step, Step::Failed) {
            Step::Plain => {
                let credentials = plain(token).ok_or(Denied::Login)?;
                self.step = Step::Done(context.login(connection, credentials).await?);
                Ok(String::new())
            }
            Step::ScramFirst(scram) => {
                let first = ClientFirst::parse(text?).ok_or(Denied::Login)?;
                let verifiers =
                    context.users().verifiers(connection, first.user.as_bytes()).await?;
                let (challenge, answer) = first.challenge(scram, verifiers)?;
                self.step = Step::ScramFinal(Box::new(challenge));
                Ok(answer)
            }
            Step::ScramFinal(challenge) => {
                let signature = challenge.check(text?);
                let user = challenge.user.as_bytes();
                let caller =
                    context.finish_login(LOGIN, connection, user, signature.is_some()).await;
                let Verifiers { incomplete, credentials, .. } = &challenge.verifiers;
                let is_incomplete = signature.is_none() && *incomplete && credentials.is_empty();
                self.step =
                    Step::Done(if is_incomplete { Err(Denied::NoVerifier) } else { caller }?);
                if self
                    .caller()
                    .is_some_and(|caller| caller.incarnation != challenge.verifiers.incarnation)
                {
                    self.step = Step::Failed;
                    return Err(Denied::Login);
                }
                Ok(format!("v={}", base64::encode(&signature.unwrap_or_default())))
            }
            Step::Start | Step::Done(_) | Step::Failed => Err(Denied::Login),
        }
    }
}

/// Reads `AUTHORIZATION \0 USER \0 PASSWORD`. Nobody may act as another user.
fn plain(token: &[u8]) -> Option<Credentials> {
    let mut parts = token.splitn(3, |byte| *byte == 0).map(Bytes::copy_from_slice);
    let (acts_as, user, password) = (parts.next()?, parts.next()?, parts.next()?);
    (acts_as.is_empty() || acts_as == user).then_some(Credentials::Password { user, password })
}

/// SCRAM's first message: `n,,n=USER,r=NONCE`.
struct ClientFirst<'a> {
    header: &'a str,
    bare: &'a str,
    user: String,
    nonce: &'a str,
}

impl ClientFirst<'_> {
    fn parse(text: &str) -> Option<ClientFirst<'_>> {
        let (acts_as, bare) = text.strip_prefix(['n', 'y'])?.strip_prefix(',')?.split_once(',')?;
        let mut fields = bare.split(',');
        let (user, nonce) =
            (fields.next()?.strip_prefix("n=")?, fields.next()?.strip_prefix("r=")?);
        if !acts_as.is_empty() && acts_as.strip_prefix("a=") != Some(user) {
            return None;
        }
        let user = user.replace("=2C", ",").replace("=3D", "=");
        Some(ClientFirst { header: &text[..text.len() - bare.len()], bare, user, nonce })
    }

    fn challenge(self, scram: Scram, verifiers: Verifiers) -> Result<(Challenge, String), Denied> {
        let mut random = [0; 18];
        SystemRandom::new().fill(&mut random).map_err(|_| Denied::Unavailable)?;
        let nonce = format!("{}{}", self.nonce, base64::encode(&random));
        let (salt, iterations) = verifiers.scram_parameters(scram);
        let answer = format!("r={nonce},s={},i={iterations}", base64::encode(salt));
        let challenge = Challenge {
            binding: format!("c={},r=", base64::encode(self.header.as_bytes())),
            transcript: format!("{},{answer}", self.bare),
            client_nonce: self.nonce.into(),
            user: self.user,
            scram,
            verifiers,
            nonce,
        };
        Ok((challenge, answer))
    }
}

impl Challenge {
    /// Checks the client's final message, and returns the server's signature.
    fn check(&self, text: &str) -> Option<Vec<u8>> {
        let (without_proof, proof) = text.rsplit_once(",p=")?;
        let nonce = without_proof.strip_prefix(&self.binding)?.split(',').next()?;
        // librdkafka before 2.6.1 sends its own nonce a second time, in front.
        if nonce != self.nonce && nonce.strip_prefix(&self.client_nonce) != Some(&self.nonce) {
            return None;
        }
        let message = format!("{},{without_proof}", self.transcript);
        self.verifiers.check_scram(self.scram, message.as_bytes(), &base64::decode(proof)?)
    }
}
