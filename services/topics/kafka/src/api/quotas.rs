//! Client quotas, as a view of the users' quota of bytes. That is one limit for both directions, so
//! Kafka's two rates are two names for it. A change is an `ACL SETUSER` of the caller.

use super::Call;
use super::acls::{check_count, is_new};
use crate::errors::Refusal;
use crate::permissions::{CLUSTER, SEE_QUOTAS};
use crate::wire::*;
use kit::{UserChange, UserError};

const RATES: [&str; 2] = ["consumer_byte_rate", "producer_byte_rate"];
const USER: &str = "user";
// How a filter matches. The third way asks for the default entity, which has no quota here.
const BY_NAME: i8 = 0;
const ANY_NAME: i8 = 2;

pub async fn describe(
    call: &Call,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    let count = request.components.len();
    if let Err(Refusal { error, message }) =
        call.authorize(&SEE_QUOTAS, CLUSTER).and(check_count(count))
    {
        return DescribeClientQuotasResponse { error, message, ..default() };
    }
    let is_asked = |user: &kit::User| {
        let matches = |filter: &QuotaFilter| match filter.match_type {
            BY_NAME => filter.kind == USER && filter.name.as_ref() == Some(&user.name),
            other => filter.kind == USER && other == ANY_NAME,
        };
        user.max_bytes_per_s > 0
            && request.components.iter().all(matches)
            && (count > 0 || !request.strict)
    };
    let describe = |user: kit::User| Quotas {
        values: RATES
            .map(|key| QuotaValue { key: key.into(), value: user.max_bytes_per_s as f64 })
            .into(),
        entity: vec![QuotaEntity { kind: USER.into(), name: Some(user.name) }],
    };
    let users = call.broker.context.users().list().into_iter().filter(is_asked);
    DescribeClientQuotasResponse { entries: Some(users.map(describe).collect()), ..default() }
}

pub async fn alter(call: &Call, request: AlterClientQuotasRequest) -> AlterClientQuotasResponse {
    let (count, mut entries) = (request.entries.len(), Vec::new());
    for entry in request.entries {
        let Refusal { error, message } = match check_count(count) {
            Ok(()) => Refusal::of(change(call, &entry, request.validate_only).await),
            Err(refusal) => refusal,
        };
        entries.push(AlteredQuotas { error, message, entity: entry.entity });
    }
    AlterClientQuotasResponse { entries, throttle_ms: 0 }
}

async fn change(call: &Call, entry: &QuotaChanges, validate_only: bool) -> Result<(), Refusal> {
    let user = match &entry.entity[..] {
        [QuotaEntity { kind, name: Some(name) }] if kind == USER && !name.is_empty() => name,
        _ => {
            return Err(Refusal::invalid(
                "a quota belongs to one named user, not to a client id, an address or a default",
            ));
        }
    };
    let mut max_bytes_per_s = None;
    for QuotaChange { key, value, remove } in &entry.changes {
        let rate = if *remove { 0 } else { *value as i64 as u64 };
        if !RATES.contains(&key.as_str()) {
            return Err(Refusal::invalid(format!(
                "got {key}, expected {}; `underpin user quota` limits requests and connections",
                RATES.join(" or ")
            )));
        } else if !remove && (*value < 1.0 || value.fract() != 0.0) {
            return Err(Refusal::invalid(format!(
                "{key} is {value}, expected a whole number from 1"
            )));
        } else if max_bytes_per_s.replace(rate).is_some_and(|other| other != rate) {
            return Err(Refusal::invalid(
                "a user has one quota for both directions; give both rates the same value",
            ));
        }
    }
    let (context, is_new) = (&call.broker.context, is_new(call, user));
    if validate_only || max_bytes_per_s.is_none_or(|rate| rate == 0 && is_new) {
        let is_allowed = context.is_administrator(&call.caller);
        return if is_allowed { Ok(()) } else { Err(UserError::Denied.into()) };
    }
    Ok(context
        .users()
        .change(
            &call.caller,
            user,
            UserChange { enabled: is_new.then_some(true), max_bytes_per_s, ..default() },
        )
        .await?)
}
