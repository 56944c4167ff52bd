//! SCRAM credentials, as a view of the users' passwords. A change is an `ACL SETUSER` of the caller.

use super::acls::check_count;
use super::{Call, repeated};
use crate::errors::Refusal;
use crate::permissions::{CLUSTER, SEE_USERS};
use crate::wire::*;
use kit::{SCRAM_ITERATIONS, Scram, ScramChange, ScramCredential, User, UserChange, UserError};
use std::collections::BTreeMap;

/// Kafka's numbers for the mechanisms.
const MECHANISMS: [(i8, Scram); 2] = [(1, Scram::Sha256), (2, Scram::Sha512)];
/// As in Kafka.
const ITERATIONS_MAX: u32 = 16_384;
const SALT_BYTES_MAX: usize = 256;

pub async fn describe(
    call: &Call,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    if let Err(Refusal { error, message }) = call.authorize(&SEE_USERS, CLUSTER) {
        return DescribeUserScramCredentialsResponse { error, message, ..default() };
    }
    let mut known = users(call);
    known.retain(|_, user| !user.scram.is_empty());
    let mut names = Vec::from_iter(request.users.into_iter().flatten().map(|user| user.name));
    if names.is_empty() {
        names.extend(known.keys().cloned());
    }
    let info = |(scram, iterations): &(Scram, u32)| {
        let (mechanism, _) = MECHANISMS.into_iter().find(|(_, known)| known == scram)?;
        Some(CredentialInfo { mechanism, iterations: *iterations as i32 })
    };
    let describe = |user: String| match known.get(&user) {
        Some(own) => UserCredentials {
            user,
            credentials: own.scram.iter().filter_map(info).collect(),
            ..default()
        },
        None => {
            let Refusal { error, message } = missing();
            UserCredentials { user, error, message, ..default() }
        }
    };
    let users = super::distinct(names).into_iter().map(describe).collect();
    DescribeUserScramCredentialsResponse { users, ..default() }
}

pub async fn alter(
    call: &Call,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let removed = (request.deletions.iter())
        .map(|it| (it.user.clone(), scram(it.mechanism).map(ScramChange::Remove)));
    let count = request.deletions.len() + request.upsertions.len();
    let set = request
        .upsertions
        .iter()
        .map(|it| (it.user.clone(), check_count(count).and_then(|()| credential(it))));
    let changes = Vec::from_iter(removed.chain(set));
    let twice = repeated(changes.iter().map(|(user, _)| user.clone()));
    let (known, mut results) = (users(call), Vec::new());
    for (user, change) in BTreeMap::from_iter(changes) {
        let Refusal { error, message } = match check_count(count).and(change) {
            _ if twice.contains(&user) => {
                Refusal::new(Code::DUPLICATE_RESOURCE, "a request may change a user only once")
            }
            Ok(change) => Refusal::of(apply(call, &user, known.get(&user), change).await),
            Err(refusal) => refusal,
        };
        results.push(AlteredUser { user, error, message });
    }
    AlterUserScramCredentialsResponse { users: results, throttle_ms: 0 }
}

async fn apply(
    call: &Call,
    name: &str,
    user: Option<&User>,
    change: ScramChange,
) -> Result<(), Refusal> {
    if name.is_empty() {
        return Err(Refusal::new(Code::UNACCEPTABLE_CREDENTIAL, "the user's name is empty"));
    }
    let enabled = match change {
        // A user that was turned off stays so.
        ScramChange::Set(_) => user.is_none().then_some(true),
        ScramChange::Remove(scram)
            if user.is_some_and(|it| it.scram.iter().any(|own| own.0 == scram)) =>
        {
            None
        }
        // The refusal must not tell who has a credential.
        ScramChange::Remove(_) if call.authorize(&SEE_USERS, CLUSTER).is_err() => {
            return Err(UserError::Denied.into());
        }
        ScramChange::Remove(_) => return Err(missing()),
    };
    let change = UserChange { enabled, scram: Some(change), ..default() };
    Ok(call.broker.context.users().change(&call.caller, name, change).await?)
}

fn credential(new: &ScramUpsertion) -> Result<ScramChange, Refusal> {
    let (scram, iterations) = (scram(new.mechanism)?, new.iterations as u32);
    let why = if !(SCRAM_ITERATIONS..=ITERATIONS_MAX).contains(&iterations) {
        format!(
            "got {} iterations, expected {SCRAM_ITERATIONS} to {ITERATIONS_MAX}",
            new.iterations
        )
    } else if !(1..=SALT_BYTES_MAX).contains(&new.salt.len()) {
        format!("the salt has {} bytes, expected 1 to {SALT_BYTES_MAX}", new.salt.len())
    } else if new.salted.len() != scram.hash_bytes() {
        format!(
            "the salted password has {} bytes, expected {}",
            new.salted.len(),
            scram.hash_bytes()
        )
    } else {
        return Ok(ScramChange::Set(ScramCredential::new(
            scram,
            &new.salt,
            iterations,
            &new.salted,
        )));
    };
    Err(Refusal::new(Code::UNACCEPTABLE_CREDENTIAL, why))
}

fn scram(mechanism: i8) -> Result<Scram, Refusal> {
    let known = MECHANISMS.into_iter().find(|(known, _)| *known == mechanism);
    let unknown = || {
        Refusal::new(Code::UNSUPPORTED_SASL_MECHANISM, "expected SCRAM-SHA-256 or SCRAM-SHA-512")
    };
    Ok(known.ok_or_else(unknown)?.1)
}

fn users(call: &Call) -> BTreeMap<String, User> {
    call.broker.context.users().list().into_iter().map(|user| (user.name.clone(), user)).collect()
}

fn missing() -> Refusal {
    Refusal::new(Code::RESOURCE_NOT_FOUND, "the user has no such credential")
}
