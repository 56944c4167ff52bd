//! COPY ACCOUNTS FROM REPLICATION SOURCE, which runs with the rights of its client.
//!
//! An account that is here already may be another application's, so it is left alone. Only one that
//! was copied from the same server gets further privileges.

use crate::accounts::{self, Accounts};
use kit::UserChange;
use sql_engine::access::PRIVILEGES;
use sql_engine::listing::{Listing, row};
use sql_engine::session::Session;
use sql_engine::syntax::{self, Statement};
use sql_engine::users::{self, COPIED_FROM};
use sql_replication::replica::{Account, Copier};
use sql_types::{Error, Result, SqlMode};
use std::collections::BTreeSet;

pub async fn copy(session: &mut Session, copier: &mut Copier<'_>) -> Result<Listing> {
    let (all, origin) = (copier.accounts().await?, users::rule(COPIED_FROM, &copier.address()));
    let (mut outcomes, mut copied) = (Vec::new(), BTreeSet::new());
    for account in &all {
        let created = create(session, account, &origin).await;
        copied.extend(created.is_ok().then(|| account.quoted()));
        outcomes.push(created);
    }
    let mut rows = Vec::new();
    for (account, created) in all.iter().zip(outcomes) {
        let granted = match created {
            Ok(notes) => grant(session, account, &copied, notes).await,
            failed => failed,
        };
        rows.push(match granted {
            Ok(notes) => row![account.quoted(), "", notes.join("; ")],
            Err(error) => row![account.quoted(), error.message, ""],
        });
    }
    Ok(Listing::with("Account,Error:text,Warning:text", rows))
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
        (Some(problem), _) => return Err(Error::new(1396, problem.clone())),
        (None, Some(_)) => {
            let message = "an account of this name exists here already, and was not changed";
            return Err(Error::new(1396, message));
        }
        (None, None) => {}
    }
    let statement = match account.is_role {
        true => format!("CREATE ROLE {}", account.quoted()),
        false => format!("CREATE USER {} {}", account.quoted(), account.options),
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
    copied: &BTreeSet<String>,
    mut warnings: Vec<String>,
) -> Result<Vec<String>> {
    let (name, mut statements) = (account.quoted(), Vec::new());
    warnings.extend(account.losses.iter().cloned());
    for (on, privileges) in &account.grants {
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
