//! Grants roles, and chooses those that are active.

use super::accounts::{Accounts, strictness};
use kit::UserChange;
use sql_engine::session::Session;
use sql_engine::syntax::account::{Roles, Tolerance, User};
use sql_engine::users::{self, Account, Directory, rule};
use sql_types::{Context, Error, Level, Result};
use std::collections::BTreeSet;

/// The roles that a statement names. A missing one is an error with the number `code`.
pub fn find<'d>(
    accounts: &Accounts<'_>,
    directory: &'d Directory,
    roles: &[User],
    code: u16,
) -> Result<Vec<&'d Account>> {
    let find = |role: &User| match accounts.find(directory, role) {
        Some(account) if account.has(users::IS_ROLE) => Ok(account),
        Some(_) => Err(Error::unsupported(format!("the user {role} as a role; use CREATE ROLE"))),
        None => Err(unknown(code, role)),
    };
    roles.iter().map(find).collect()
}

pub async fn grant(
    accounts: &Accounts<'_>,
    roles: &[User],
    users: &[User],
    with_admin: bool,
) -> Result<()> {
    accounts.require_administrator()?;
    let directory = accounts.read();
    let roles = find(accounts, &directory, roles, 3523)?;
    let grantees = grantees(accounts, &directory, users)?;
    for role in &roles {
        let inner = directory.closure([&role.user.name]);
        let is_inner = |it: &&&Account| inner.iter().any(|own| own.user.name == it.user.name);
        if let Some(grantee) = grantees.iter().find(is_inner) {
            let message = format!(
                "User account {} is directly or indirectly granted to the role {}. The GRANT would \
                 create a loop",
                grantee.quoted(),
                role.quoted()
            );
            return Err(Error::new(4027, message));
        }
    }
    if with_admin {
        let message = "ADMIN OPTION is ignored: only administrators manage users";
        accounts.cx.record(Level::Warning, Error::new(1235, message));
    }
    for grantee in grantees {
        let rules = roles.iter().map(|role| rule(users::ROLE, &role.user.name));
        let grant = rules.chain(strictness(grantee)).collect();
        accounts.change(&grantee.user.name, UserChange { grant, ..<_>::default() }).await?;
    }
    Ok(())
}

pub async fn revoke(
    accounts: &Accounts<'_>,
    roles: &[User],
    users: &[User],
    tolerance: Tolerance,
) -> Result<()> {
    accounts.require_administrator()?;
    let (directory, mut found) = (accounts.read(), Vec::new());
    for role in roles {
        if tolerance.of_grants && accounts.find(&directory, role).is_none() {
            accounts.cx.record(Level::Warning, unknown(3523, role));
        } else {
            found.extend(find(accounts, &directory, std::slice::from_ref(role), 3523)?);
        }
    }
    let grantees = accounts.grantees(&directory, users, tolerance, |user| unknown(3523, user))?;
    for (_, grantee) in grantees {
        let revoke = found.iter().flat_map(|role| rules_of(&role.user.name)).collect();
        accounts.change(&grantee.user.name, UserChange { revoke, ..<_>::default() }).await?;
    }
    Ok(())
}

/// Takes a role from all that have it.
pub async fn forget(accounts: &Accounts<'_>, role: &str) -> Result<()> {
    let directory = accounts.read();
    let grantees = Vec::from_iter(directory.all().filter(|it| it.roles.contains(role)));
    for grantee in grantees {
        let revoke = rules_of(role).into();
        accounts.change(&grantee.user.name, UserChange { revoke, ..<_>::default() }).await?;
    }
    Ok(())
}

/// SET DEFAULT ROLE. Every user may choose its own.
pub async fn set_default(accounts: &Accounts<'_>, roles: &Roles, users: &[User]) -> Result<()> {
    let (directory, mut changes) = (accounts.read(), Vec::new());
    for user in users {
        let found = accounts.find(&directory, user);
        if !found.is_some_and(|it| accounts.is_own(it)) {
            accounts.require_administrator()?;
        }
        let (account, mut change) =
            (found.ok_or_else(|| unknown(3523, user))?, UserChange::default());
        set_defaults(accounts, &directory, account, roles, &mut change)?;
        changes.push((account, change));
    }
    for (account, change) in changes {
        accounts.change(&account.user.name, change).await?;
    }
    Ok(())
}

/// Adds to a change what makes these roles an account's default roles.
pub fn set_defaults(
    accounts: &Accounts<'_>,
    directory: &Directory,
    account: &Account,
    roles: &Roles,
    change: &mut UserChange,
) -> Result<()> {
    let chosen = choose(accounts, directory, account, roles)?;
    change.revoke.extend(account.rules(users::DEFAULT_ROLE));
    change.grant.extend(chosen.iter().map(|role| rule(users::DEFAULT_ROLE, role)));
    Ok(())
}

/// SET ROLE.
pub fn activate(session: &mut Session, cx: &Context, roles: &Roles) -> Result<()> {
    let accounts = Accounts::new(session, cx);
    let directory = accounts.read();
    let chosen = match directory.of(accounts.caller()?) {
        Some(own) => choose(&accounts, &directory, own, roles)?,
        None => BTreeSet::new(),
    };
    session.set_roles(chosen);
    session.forget_plans();
    Ok(())
}

/// The users of those of an account's roles that a statement chooses.
pub fn choose(
    accounts: &Accounts<'_>,
    directory: &Directory,
    account: &Account,
    roles: &Roles,
) -> Result<BTreeSet<String>> {
    let key = |role: &User| accounts.find(directory, role).map(|it| it.user.name.clone());
    let granted = |role: &User| {
        let missing = || Error::new(3530, format!("{role} is not granted to {}", account.quoted()));
        key(role).filter(|it| account.roles.contains(it)).ok_or_else(missing)
    };
    match roles {
        Roles::Default => Ok(account.default_roles.clone()),
        Roles::AllExcept(others) => Ok(&account.roles - &others.iter().filter_map(key).collect()),
        Roles::Listed(listed) => listed.iter().map(granted).collect(),
    }
}

fn grantees<'d>(
    accounts: &Accounts<'_>,
    directory: &'d Directory,
    users: &[User],
) -> Result<Vec<&'d Account>> {
    users.iter().map(|it| accounts.find(directory, it).ok_or_else(|| unknown(3523, it))).collect()
}

fn rules_of(role: &str) -> [String; 2] {
    [users::ROLE, users::DEFAULT_ROLE].map(|prefix| rule(prefix, role))
}

fn unknown(code: u16, user: &User) -> Error {
    Error::new(code, format!("Unknown authorization ID {user}"))
}
