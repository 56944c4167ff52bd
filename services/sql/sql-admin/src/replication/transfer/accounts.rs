//! COPY ACCOUNTS FROM REPLICATION SOURCE, which runs with the rights of its client.
//!
//! An account that is here already may be another application's, so it is left alone. Only one that
//! was copied from the same server gets further privileges.

use super::gaps::Sides;
use crate::accounts::{self, Accounts};
use crate::users::random_password;
use kit::UserChange;
use sql_engine::access::PRIVILEGES;
use sql_engine::listing::{Listing, row};
use sql_engine::session::Session;
use sql_engine::syntax::{self, Statement};
use sql_replication::replica::{Account, Copier};
use sql_types::{Error, Result, SqlMode};
use std::collections::BTreeSet;

/// What has become of an account.
enum Outcome {
    /// With the warnings.
    Copied(Vec<String>),
    /// The cluster's own account of this name has all its privileges.
    Replaced(String),
}

pub async fn copy(session: &mut Session, copier: &mut Copier<'_>) -> Result<Listing> {
    let (all, address) = (copier.accounts().await?, copier.address());
    let before = Sides::read(session, &all, &address).await?;
    let (mut outcomes, mut copied) = (Vec::new(), BTreeSet::new());
    for account in &all {
        let outcome = match substitute(&before, account) {
            Some(own) => Ok(Outcome::Replaced(own)),
            None => create(session, account, &before.origin).await.map(Outcome::Copied),
        };
        copied.extend(matches!(outcome, Ok(Outcome::Copied(_))).then(|| account.quoted()));
        outcomes.push(outcome);
    }
    for (account, outcome) in all.iter().zip(&mut outcomes) {
        if let Ok(Outcome::Copied(warnings)) = outcome {
            let granted = grant(session, account, (&before, &copied), std::mem::take(warnings));
            *outcome = granted.await.map(Outcome::Copied);
        }
    }
    let (gaps, mut rows) = (Sides::read(session, &all, &address).await?.gaps()?, Vec::new());
    for (account, outcome) in all.iter().zip(outcomes) {
        let name = account.quoted();
        let remedy = gaps.iter().find(|it| it.account == name).and_then(|it| it.remedy());
        let with_remedy =
            |notes: Vec<String>| Vec::from_iter(notes.into_iter().chain(remedy)).join("; ");
        rows.push(match outcome {
            Ok(Outcome::Copied(warnings)) => row![name, "", with_remedy(warnings), "Yes"],
            Ok(Outcome::Replaced(own)) => {
                let note =
                    format!("the cluster's account {own} takes its place, with its own password");
                row![name, "", with_remedy(vec![note]), "No"]
            }
            Err(error) => row![name, with_remedy(vec![error.message]), "", "No"],
        });
    }
    Ok(Listing::with("Account,Error:text,Warning:text,Copied", rows))
}

/// The cluster's own account that makes a copy needless. A copy for a narrower host would take its
/// logins, for example those of the administrator `root` from `localhost`.
fn substitute(sides: &Sides<'_>, theirs: &Account) -> Option<String> {
    let own = sides.counterpart(theirs).filter(|it| !it.has(&sides.origin) && !theirs.is_role)?;
    let is_declined = own.is_locked() && theirs.defines.is_empty();
    (is_declined || sides.lacking(own, theirs).is_empty()).then(|| own.quoted())
}

/// Returns the warnings.
async fn create(session: &mut Session, account: &Account, origin: &str) -> Result<Vec<String>> {
    let find = |session: &Session| {
        let directory = session.engine().users.read();
        let found = directory.find(&account.name, &account.host)?;
        Some((found.user.name.clone(), found.has(origin) && found.named_host == account.host))
    };
    match (&account.problem, find(session)) {
        (_, Some((_, true))) => return Ok(Vec::new()),
        (_, Some(_)) => {
            let message = "an account of this name exists here already, and was not changed";
            return Err(Error::new(1396, message));
        }
        // The remedy names the problem of an account that is needed.
        (Some(_), None) if account.logs_in => return Err(Error::new(1396, "it is missing here")),
        (Some(problem), None) => return Err(Error::new(1396, problem.clone())),
        (None, None) => {}
    }
    let name = account.quoted();
    let statement = match &account.options {
        _ if account.is_role => format!("CREATE ROLE {name}"),
        Some(options) => format!("CREATE USER {name} {options}"),
        None => format!("CREATE USER {name} IDENTIFIED BY '{}' ACCOUNT LOCK", random_password()?),
    };
    let warnings = run(session, &statement).await?;
    let (user, _) = find(session).ok_or_else(|| Error::new(1396, "it was dropped meanwhile"))?;
    let change = UserChange { grant: vec![origin.to_owned()], ..UserChange::default() };
    let cx = session.new_context();
    Accounts::new(session, &cx).change(&user, change).await.map(|()| warnings)
}

/// `copied` has the accounts and roles that are the source's. Returns the warnings with further ones.
async fn grant(
    session: &mut Session,
    account: &Account,
    (sides, copied): (&Sides<'_>, &BTreeSet<String>),
    mut warnings: Vec<String>,
) -> Result<Vec<String>> {
    let (name, mut statements) = (account.quoted(), Vec::new());
    warnings.extend(account.losses.iter().cloned());
    if account.logs_in
        && account.host == "localhost"
        && session.engine().users.read().enforces_hosts
    {
        warnings
            .push("it can log in only from a node's own machine; RENAME USER changes that".into());
    }
    for (on, privileges) in &account.grants {
        if !sides.exists(on) {
            warnings.push(format!("{on} does not exist here"));
            continue;
        }
        let is_known = |it: &&str| PRIVILEGES.iter().any(|(known, _)| known == it);
        let (known, unknown): (Vec<&str>, Vec<&str>) =
            privileges.iter().map(String::as_str).partition(is_known);
        if !known.is_empty() {
            statements.push(format!("GRANT {} ON {on} TO {name}", known.join(", ")));
        }
        if !unknown.is_empty() {
            warnings.push(format!("{} on {on} does not exist here", unknown.join(", ")));
        }
    }
    let mut defaults = BTreeSet::new();
    for (role, is_default) in &account.roles {
        if copied.contains(role) {
            statements.push(format!("GRANT {role} TO {name}"));
            defaults.extend((*is_default && !account.is_role).then(|| role.clone()));
        } else {
            warnings.push(format!("it lacks the role {role}, which was not copied"));
        }
    }
    if !defaults.is_empty() {
        // An earlier import may have given it others.
        let directory = session.engine().users.read();
        let own = directory.find(&account.name, &account.host);
        let earlier = own.map(|it| directory.roles(&it.default_roles)).unwrap_or_default();
        defaults.extend(earlier.iter().map(|role| role.quoted()));
        statements
            .push(format!("SET DEFAULT ROLE {} TO {name}", Vec::from_iter(defaults).join(", ")));
    }
    for statement in statements {
        warnings.extend(run(session, &statement).await?);
    }
    Ok(warnings)
}

/// Returns the warnings.
async fn run(session: &mut Session, text: &str) -> Result<Vec<String>> {
    let Statement::Account(statement) = syntax::parse(text.as_bytes(), SqlMode::default())? else {
        return Err(Error::internal("the source's account gave another kind of statement"));
    };
    let cx = session.new_context();
    Box::pin(accounts::execute(session, &cx, &statement)).await?;
    Ok(cx.take_warnings().into_iter().map(|warning| warning.error.message).collect())
}
