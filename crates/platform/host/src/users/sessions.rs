//! The tokens of the web page's sessions.
//!
//! ```text
//! USER.EXPIRY.SIGNATURE       the user and the signature in base64, the expiry in Unix milliseconds
//! ```
//!
//! The signature also covers the user's creation and passwords. So a token ends with its user, and
//! with any change of those passwords. It also ends with its [logout](super::logouts). A node that has
//! not been able to read the logouts since its start accepts only the tokens that it has given out
//! since then.

use super::logouts::Logouts;
use crate::services::wall_clock;
use base::codec::Writer;
use base::{Bytes, base64};
use gateway::book::Book;
use gateway::guard::may_log_in;
use handle::{Later, Live, locked};
use kit::{Caller, Denied};
use ring::hmac;
use state::users::DEFAULT;
use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use web::Session;

/// How long a request waits for the first reading of the logouts, and how often it looks.
const READING_MAX: Duration = Duration::from_secs(10);
const READING_POLL: Duration = Duration::from_millis(10);
/// How many tokens are remembered that were given out before that reading.
const EARLY_MAX: usize = 1_000;

/// Signs with a key that all nodes derive from the cluster's secret.
pub struct Signer {
    key: hmac::Key,
    book: Arc<Book>,
    /// The one that the configuration gives the user `default`.
    password: Option<Bytes>,
    lifetime: Live<Duration>,
}

/// The sessions as one node knows them.
pub struct Sessions {
    signer: Signer,
    logouts: Arc<Logouts>,
    /// The tokens that were given out before the logouts had been read.
    early: Mutex<VecDeque<String>>,
}

impl Signer {
    /// The signer of a node.
    pub fn new(
        cluster_secret: &str,
        book: Arc<Book>,
        password: Option<Bytes>,
        lifetime: Live<Duration>,
    ) -> Signer {
        let key = super::derive_key(cluster_secret, b"underpin sessions 1");
        Signer { key, book, password, lifetime }
    }

    /// What is signed for the user who has this name now and may log in, and that user's incarnation.
    fn claims(&self, name: &[u8], expires_ms: u64) -> Option<(Bytes, u64)> {
        self.book.with_creation(name, |user, creation| {
            let mut out = Writer::new();
            out.blob(name);
            out.u64(expires_ms);
            out.u64(creation);
            out.bool(user.open);
            out.option(self.password.as_ref().filter(|_| name == DEFAULT), |out, it| out.blob(it));
            user.seals.iter().for_each(|seal| out.blob(seal));
            may_log_in(user).then(|| (out.finish(), user.incarnation))
        })?
    }

    fn sign(&self, caller: &Caller) -> Option<(String, u64)> {
        let expires_ms = (wall_clock() + self.lifetime.get()).as_millis() as u64;
        let (claims, incarnation) = self.claims(&caller.user, expires_ms)?;
        let signature = base64::encode(hmac::sign(&self.key, &claims).as_ref());
        let token = format!("{}.{expires_ms}.{signature}", base64::encode(&caller.user));
        (incarnation == caller.incarnation).then_some((token, expires_ms))
    }

    fn verify(&self, token: &str) -> Option<Session> {
        let mut parts = token.splitn(3, '.');
        let (user, expires_ms) = (base64::decode(parts.next()?)?, parts.next()?.parse().ok()?);
        let (claims, incarnation) = self.claims(&user, expires_ms)?;
        hmac::verify(&self.key, &claims, &base64::decode(parts.next()?)?).ok()?;
        let is_current = wall_clock() < Duration::from_millis(expires_ms);
        is_current.then(|| Session { user: user.into(), incarnation, expires_ms })
    }
}

impl Sessions {
    pub fn new(signer: Signer, logouts: Arc<Logouts>) -> Sessions {
        Sessions { signer, logouts, early: Mutex::default() }
    }

    /// Whether this node would know of the logout of a token.
    fn can_judge(&self, token: &str) -> bool {
        self.logouts.has_read() || locked(&self.early).iter().any(|own| own == token)
    }
}

impl web::Sessions for Sessions {
    fn begin(&self, caller: &Caller) -> Option<(String, u64)> {
        let (token, expires_ms) = self.signer.sign(caller)?;
        if !self.logouts.has_read() {
            let mut early = locked(&self.early);
            early.truncate(EARLY_MAX - 1);
            early.push_front(token.clone());
        }
        Some((token, expires_ms))
    }

    fn prepare(&self, token: &str) -> Later<()> {
        let must_wait = !self.logouts.has_read()
            && self.signer.verify(token).is_some()
            && !self.can_judge(token);
        let (logouts, began) = (Arc::clone(&self.logouts), tokio::time::Instant::now());
        Box::pin(async move {
            while must_wait && !logouts.has_read() && began.elapsed() < READING_MAX {
                tokio::time::sleep(READING_POLL).await;
            }
        })
    }

    fn resume(&self, token: &str) -> Result<Session, Denied> {
        let goes_on =
            |it: &Session| self.can_judge(token) && !self.logouts.includes(&it.user, it.expires_ms);
        self.signer.verify(token).filter(goes_on).ok_or(Denied::Login)
    }

    fn end(&self, session: Session) -> Later<bool> {
        let logouts = Arc::clone(&self.logouts);
        Box::pin(async move { logouts.add(&session.user, session.expires_ms).await })
    }
}

impl fmt::Debug for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sessions").field("lifetime", &self.signer.lifetime).finish_non_exhaustive()
    }
}
