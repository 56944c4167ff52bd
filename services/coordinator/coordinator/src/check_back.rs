//! Check-backs on behalf of other services, so that one list of allowed hosts governs all calls.
//!
//! A service calls its own node under the name `check-back`. The request `{"url"}` only examines
//! the address, and `{"url", "gid"}` asks it as `query_prepared` is asked. The answer's `outcome`
//! is
//! `refused` (with `why`), `allowed`, `success`, `failure`, `undecided` or `unreachable`.

use crate::participants::Participants;
use crate::participants::network::Network;
use crate::transaction::Protocol;
use crate::transaction::progress::Outcome;
use bytes::Bytes;
use kit::Context;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// It is shorter than the time for which the calling service waits.
const TIMEOUT: Duration = Duration::from_secs(3);

pub fn serve(context: &Context, network: Arc<Network>) {
    let db = context.database().clone();
    context.peers().named("check-back").serve(move |_, request: Bytes| {
        let (db, network) = (db.clone(), network.clone());
        async move {
            let request = serde_json::from_slice(&request).unwrap_or_default();
            let answer = db.within(TIMEOUT, answer(&network, request)).await;
            answer.unwrap_or_else(|| json!({"outcome": "unreachable"})).to_string().into()
        }
    });
}

async fn answer(network: &Network, request: Value) -> Value {
    let url = request["url"].as_str().unwrap_or_default();
    if let Err(why) = network.check("check_url", url, Protocol::Http) {
        return json!({"outcome": "refused", "why": why.to_string()});
    }
    let Some(gid) = request["gid"].as_str() else { return json!({"outcome": "allowed"}) };
    json!({"outcome": match network.query_prepared(url, gid).await {
        Ok(Outcome::Success) => "success",
        Ok(Outcome::Failure(_)) => "failure",
        Ok(Outcome::Ongoing | Outcome::Error(_)) => "undecided",
        Err(_) => "unreachable",
    }})
}
