//! Client-side caching: CLIENT TRACKING and its relatives.
//!
//! The node remembers which keys a connection has read, and notifies it when they change. These
//! commands switch that on and show its settings.

use crate::resp::conn::tracking::{Tracking, redirect};
use crate::resp::reply::errors::SYNTAX;
use crate::resp::reply::format::{Format, Plan};
use crate::resp::server::connections::Connections;
use api::{Call, channel};
use base::{Bytes, ConnId};
use state::redis::args::is;
use wire::resp::Out;

/// CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]
pub fn tracking(
    id: ConnId,
    tracking: &mut Option<Tracking>,
    conns: &Connections,
    args: &[Bytes],
) -> Plan {
    let requested = Tracking::of(&args[3..])?;
    let wanted = match &args[2] {
        word if is(word, "off") => None,
        word if is(word, "on") => {
            if requested.redirect.is_some_and(|to| to != id && !conns.by_id.contains_key(&to)) {
                return Err("ERR The client ID you want redirect to does not exist".into());
            }
            let requested = match tracking {
                Some(before) => requested.after(before)?,
                None => requested,
            };
            requested.check_prefixes()?;
            Some(requested)
        }
        _ => return Err(SYNTAX),
    };
    let caching = wanted.as_ref().map(Tracking::caching);
    *tracking = wanted;
    Ok((Call::Channel(Box::new(channel::Call::Cache(caching))), Format::Done))
}

/// CLIENT CACHING YES|NO: about the next request.
pub fn caching(tracking: &Option<Tracking>, args: &[Bytes]) -> Plan {
    let Some(now) = tracking.as_ref().filter(|now| now.opt_in || now.opt_out) else {
        return Err(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with \
                    OPTIN or OPTOUT mode enabled"
                .into(),
        );
    };
    let kept = match &args[2] {
        word if is(word, "yes") && now.opt_in => true,
        word if is(word, "yes") => {
            return Err("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN \
                        mode."
                .into());
        }
        word if is(word, "no") && now.opt_out => false,
        word if is(word, "no") => {
            return Err("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT \
                        mode."
                .into());
        }
        _ => return Err(SYNTAX),
    };
    Ok((Call::Channel(Box::new(channel::Call::CacheNext(kept))), Format::Done))
}

/// CLIENT TRACKINGINFO
pub fn info(tracking: &Option<Tracking>, out: &mut Out) {
    let (on, now) = (tracking.is_some(), tracking.clone().unwrap_or_default());
    let flags = [
        (!on, "off"),
        (on, "on"),
        (now.broadcast, "bcast"),
        (now.opt_in, "optin"),
        (now.opt_out, "optout"),
        (now.no_loop, "noloop"),
    ];
    let flags: Vec<&str> = flags.iter().filter(|(has, _)| *has).map(|(_, flag)| *flag).collect();
    out.map(3);
    out.bulk(b"flags");
    out.set(flags.len());
    flags.iter().for_each(|flag| out.bulk(flag.as_bytes()));
    out.bulk(b"redirect");
    out.integer(redirect(tracking.as_ref()));
    out.bulk(b"prefixes");
    out.array(now.prefixes.len());
    now.prefixes.iter().for_each(|prefix| out.bulk(prefix));
}

/// CLIENT GETREDIR
pub fn getredir(tracking: &Option<Tracking>, out: &mut Out) {
    out.integer(redirect(tracking.as_ref()));
}
