//! The tokens of the web page's sessions.
//!
//! ```text
//! USER.EXPIRY.SIGNATURE       the user and the signature in base64, the expiry in Unix milliseconds
//! ```
//!
//! The signature also covers the user's creation and passwords. So a token ends with its user, and
//! with any change of those passwords.

use crate::services::wall_clock;
use base::codec::Writer;
use base::{Bytes, base64};
use gateway::book::Book;
use kit::{Caller, Denied};
use ring::hmac;
use state::users::DEFAULT;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Signs with a key that all nodes derive from the cluster's secret.
pub struct Sessions {
    key: hmac::Key,
    book: Arc<Book>,
    /// The one that the configuration gives the user `default`.
    password: Option<Bytes>,
    lifetime: Duration,
}

impl Sessions {
    pub fn new(
        cluster_secret: &str,
        book: Arc<Book>,
        password: Option<Bytes>,
        lifetime: Duration,
    ) -> Sessions {
        let key = super::derive_key(cluster_secret, b"underpin sessions 1");
        Sessions { key, book, password, lifetime }
    }

    /// What is signed for the enabled user who has this name now, and that user's incarnation.
    fn claims(&self, name: &[u8], expires_ms: u64) -> Option<(Bytes, u64)> {
        self.book.with_creation(name, |user, creation| {
            let mut out = Writer::new();
            out.blob(name);
            out.u64(expires_ms);
            out.u64(creation);
            out.bool(user.open);
            out.option(self.password.as_ref().filter(|_| name == DEFAULT), |out, it| out.blob(it));
            user.seals.iter().for_each(|seal| out.blob(seal));
            user.on.then(|| (out.finish(), user.incarnation))
        })?
    }
}

impl web::Sessions for Sessions {
    fn begin(&self, caller: &Caller) -> Option<(String, u64)> {
        let expires_ms = (wall_clock() + self.lifetime).as_millis() as u64;
        let (claims, incarnation) = self.claims(&caller.user, expires_ms)?;
        let signature = base64::encode(hmac::sign(&self.key, &claims).as_ref());
        let token = format!("{}.{expires_ms}.{signature}", base64::encode(&caller.user));
        (incarnation == caller.incarnation).then_some((token, expires_ms))
    }

    fn resume(&self, token: &str) -> Result<(Bytes, u64), Denied> {
        let verify = || {
            let mut parts = token.splitn(3, '.');
            let (user, expires_ms) = (base64::decode(parts.next()?)?, parts.next()?.parse().ok()?);
            let (claims, incarnation) = self.claims(&user, expires_ms)?;
            hmac::verify(&self.key, &claims, &base64::decode(parts.next()?)?).ok()?;
            (wall_clock() < Duration::from_millis(expires_ms)).then(|| (user.into(), incarnation))
        };
        verify().ok_or(Denied::Login)
    }
}

impl fmt::Debug for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sessions").field("lifetime", &self.lifetime).finish_non_exhaustive()
    }
}
