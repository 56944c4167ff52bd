//! A connection's settings for client-side caching, and the invalidation messages that it receives.

use crate::resp::reply::errors::{CommandError, SYNTAX};
use api::channel::Caching;
use base::{Bytes, ConnId};
use bytes::BytesMut;
use state::redis::args::{integer, is};
use wire::resp::Out;

/// The options of CLIENT TRACKING.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tracking {
    /// All changes of keys with these prefixes are reported.
    pub broadcast: bool,
    pub prefixes: Vec<Bytes>,
    pub opt_in: bool,
    pub opt_out: bool,
    pub no_loop: bool,
    /// The connection that receives the invalidations instead.
    pub redirect: Option<ConnId>,
}

impl Tracking {
    pub fn of(args: &[Bytes]) -> Result<Tracking, CommandError> {
        let mut requested = Tracking::default();
        let mut rest = args.iter();
        while let Some(word) = rest.next() {
            if is(word, "redirect") {
                requested.redirect = Some(ConnId(integer(rest.next().ok_or(SYNTAX)?)? as u64));
            } else if is(word, "prefix") {
                let prefix = rest.next().ok_or(SYNTAX)?;
                requested.prefixes.push(Bytes::copy_from_slice(prefix));
            } else {
                *match () {
                    () if is(word, "bcast") => &mut requested.broadcast,
                    () if is(word, "optin") => &mut requested.opt_in,
                    () if is(word, "optout") => &mut requested.opt_out,
                    () if is(word, "noloop") => &mut requested.no_loop,
                    () => return Err(SYNTAX),
                } = true;
            }
        }
        if !requested.prefixes.is_empty() && !requested.broadcast {
            return Err("ERR PREFIX option requires BCAST mode to be enabled".into());
        }
        if requested.broadcast && (requested.opt_in || requested.opt_out) {
            return Err("ERR OPTIN and OPTOUT are not compatible with BCAST".into());
        }
        if requested.opt_in && requested.opt_out {
            return Err("ERR You can't specify both OPTIN mode and OPTOUT mode".into());
        }
        Ok(requested)
    }

    /// Merges these options with those that are in effect.
    pub fn after(mut self, before: &Tracking) -> Result<Tracking, CommandError> {
        let how = "before disabling tracking for this client, and then re-enabling it with a different \
                   mode.";
        if self.broadcast != before.broadcast {
            return Err(format!("ERR You can't switch BCAST mode on/off {how}").into());
        }
        if (self.opt_in, self.opt_out) != (before.opt_in, before.opt_out) {
            return Err(format!("ERR You can't switch OPTIN/OPTOUT mode {how}").into());
        }
        for prefix in std::mem::take(&mut self.prefixes) {
            if !before.prefixes.contains(&prefix) {
                self.prefixes.push(prefix);
            }
        }
        self.prefixes.splice(0..0, before.prefixes.iter().cloned());
        Ok(self)
    }

    pub fn check_prefixes(&self) -> Result<(), CommandError> {
        for (at, prefix) in self.prefixes.iter().enumerate() {
            let overlaps = |other: &&Bytes| other.starts_with(prefix) || prefix.starts_with(other);
            if let Some(other) = self.prefixes[..at].iter().find(overlaps) {
                let (prefix, other) = (prefix.escape_ascii(), other.escape_ascii());
                return Err(format!(
                    "ERR Prefix '{prefix}' overlaps with an existing prefix '{other}'. Prefixes for a \
                     single client must not overlap."
                )
                .into());
            }
        }
        Ok(())
    }

    pub fn caching(&self) -> Caching {
        let prefixes = match self.broadcast && self.prefixes.is_empty() {
            true => vec![Bytes::new()], // All keys begin like that.
            false => self.prefixes.clone(),
        };
        Caching { all: !self.opt_in, prefixes, tell: self.redirect }
    }
}

/// The ID that invalidations are redirected to: 0 without a redirection, -1 without tracking.
pub fn redirect(tracking: Option<&Tracking>) -> i64 {
    tracking.map_or(-1, |now| now.redirect.map_or(0, |id| id.0 as i64))
}

/// Encodes the invalidation of a key, or of all keys. In RESP2 only a subscriber can receive it.
pub fn message(key: Option<&Bytes>, resp3: bool, is_subscribed: bool) -> Option<BytesMut> {
    let mut buffer = BytesMut::new();
    let mut out = Out::new(&mut buffer, resp3);
    if resp3 {
        out.push(2);
        out.bulk(b"invalidate");
    } else if is_subscribed {
        out.push(3);
        out.bulk(b"message");
        out.bulk(b"__redis__:invalidate");
    } else {
        return None;
    }
    match key {
        Some(key) => {
            out.array(1);
            out.bulk(key);
        }
        None => out.null(),
    }
    Some(buffer)
}
