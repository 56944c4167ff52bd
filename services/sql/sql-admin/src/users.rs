//! CREATE, ALTER, RENAME and DROP USER, and the same for roles.

use super::accounts::{Accounts, failed};
use super::roles;
use kit::{Credentials, Denied, KeptPassword, LoginKind, UserChange};
use ring::rand::{SecureRandom, SystemRandom};
use sql_engine::access;
use sql_engine::syntax::account::{Identified, Options, Password, Roles, SecondPassword, User};
use sql_engine::users::{self, ANY_HOST, Account, Directory, hosts, rule};
use sql_types::{Error, Level, Result};
use std::collections::BTreeSet;

/// The longest host of an account.
const HOST_MAX: usize = 255;

pub async fn create(
    accounts: &Accounts<'_>,
    users: &[Identified],
    if_not_exists: bool,
    options: &Options,
) -> Result<()> {
    accounts.require_administrator()?;
    let (directory, mut granted) = (accounts.read(), Vec::new());
    if let Some(Roles::Listed(listed)) = &options.default_roles {
        for role in roles::find(accounts, &directory, listed, 3162)? {
            granted.extend([users::ROLE, users::DEFAULT_ROLE].map(|it| rule(it, &role.user.name)));
            granted.push(access::STRICT_RULE.into());
        }
    }
    let operation = if options.is_role { "CREATE ROLE" } else { "CREATE USER" };
    let mut named = BTreeSet::new();
    for Identified { user, .. } in users {
        check_host(user)?;
        let is_repeated =
            !named.insert((&user.name, directory.enforces_hosts.then(|| user.host())));
        if !if_not_exists && (is_repeated || accounts.find(&directory, user).is_some()) {
            return Err(failed(operation, user));
        }
    }
    for Identified { user, password, .. } in users {
        let directory = accounts.read();
        let (None, Some(name)) = (accounts.find(&directory, user), &user.name) else {
            accounts.tolerate(if_not_exists, 3163, user, operation)?;
            continue;
        };
        let mut change = change_of(options);
        let key = match directory.get(name) {
            None => name.clone(),
            Some(_) => {
                change.grant.push(rule(users::NAME, name));
                // An account that RENAME USER has given another host may still have this name.
                let mut key = format!("{name}@{}", user.host());
                while directory.get(&key).is_some() {
                    key.push('+');
                }
                key
            }
        };
        change.enabled = Some(true);
        change.grant.extend(granted.iter().cloned());
        change.grant.push(host_rule(accounts, user, directory.enforces_hosts));
        change.password = match password {
            _ if options.is_role => None,
            Some(Password::Given(password)) => Some(password.clone().into()),
            Some(Password::Hash(hash)) => {
                change.mysql_hash = Some(hash.clone());
                None
            }
            Some(Password::Hidden) => Some(unknown_password(accounts, user)?.into()),
            Some(Password::Omitted) | None => Some(Default::default()),
        };
        // A role that was deleted through another protocol has left its grants behind.
        roles::forget(accounts, &key).await?;
        accounts.change(&key, change).await?;
    }
    Ok(())
}

pub async fn alter(
    accounts: &Accounts<'_>,
    users: &[Identified],
    if_exists: bool,
    options: &Options,
) -> Result<()> {
    let (directory, mut changes) = (accounts.read(), Vec::new());
    for Identified { user, password, replaced, second } in users {
        let found = accounts.find(&directory, user);
        let is_own = found.is_some_and(|it| accounts.is_own(it));
        let only_password = matches!(password, Some(Password::Given(_))) && options.is_empty();
        let only_roles = password.is_none()
            && options.default_roles.is_some()
            && matches!(
                options,
                Options { requires_tls: None, is_locked: None, max_connections: None, .. }
            );
        if !(is_own && (only_password || only_roles)) || second.is_some() {
            accounts.require_administrator()?;
        }
        let Some(account) = found else {
            accounts.tolerate(if_exists, 3162, user, "ALTER USER")?;
            continue;
        };
        if let Some(replaced) = replaced {
            check_current_password(accounts, is_own, replaced).await?;
        }
        let mut change = change_of(options);
        change.password = match password {
            Some(Password::Given(password)) => {
                check_new_password(accounts, account, password)?;
                Some(password.clone().into())
            }
            Some(Password::Hash(hash)) => {
                change.mysql_hash = Some(hash.clone());
                None
            }
            Some(Password::Hidden) if !accounts.users.has_password(account).await => {
                Some(unknown_password(accounts, user)?.into())
            }
            // MySQL removes the password, and lets anybody log in who then sets a new one.
            Some(Password::Omitted) if accounts.users.has_password(account).await => {
                return Err(Error::unsupported(
                    "IDENTIFIED WITH without a password for an account that has one; add BY \
                     'password', or use ACCOUNT LOCK",
                ));
            }
            _ => None,
        };
        keep_second_password(accounts, account, *second, &mut change).await?;
        if let Some(chosen) = &options.default_roles {
            roles::set_defaults(accounts, &directory, account, chosen, &mut change)?;
        }
        if options.requires_tls == Some(true) {
            warn_of_administrator(accounts, account);
        }
        changes.push((account, change));
    }
    if options.is_locked == Some(true) {
        keep_an_administrator(&directory, &Vec::from_iter(changes.iter().map(|it| it.0)))?;
    }
    for (account, change) in changes {
        accounts.change(&account.user.name, change).await?;
    }
    Ok(())
}

pub async fn drop(
    accounts: &Accounts<'_>,
    users: &[User],
    if_exists: bool,
    operation: &str,
) -> Result<()> {
    accounts.require_administrator()?;
    let (directory, mut found) = (accounts.read(), Vec::new());
    for user in users {
        match accounts.find(&directory, user) {
            Some(account) => found.push(account),
            None => accounts.tolerate(if_exists, 3162, user, operation)?,
        }
    }
    for account in found {
        accounts.warn_of_programs(account).await?;
        accounts.disown_routines(account).await?;
        roles::forget(accounts, &account.user.name).await?;
        accounts.delete(&account.user.name).await?;
    }
    Ok(())
}

/// Gives accounts other hosts. A user's name cannot change, because other services know it.
pub async fn rename(accounts: &Accounts<'_>, pairs: &[(User, User)]) -> Result<()> {
    accounts.require_administrator()?;
    for (old, new) in pairs {
        check_host(new)?;
        let directory = accounts.read();
        let account = accounts.find(&directory, old).ok_or_else(|| failed("RENAME USER", old))?;
        if new.name.as_ref() != Some(&account.name) {
            return Err(Error::unsupported(
                "RENAME USER to another name; only the host can change",
            ));
        }
        if accounts.find(&directory, new).is_some_and(|it| it.host == new.host()) {
            return Err(failed("RENAME USER", old));
        }
        let revoke = account.rules(users::HOST).chain(account.rules(users::IGNORED_HOST)).collect();
        let is_enforced = directory.enforces_hosts || account.host != ANY_HOST;
        if is_enforced && new.host() != ANY_HOST {
            warn_of_administrator(accounts, account);
        }
        accounts.warn_of_programs(account).await?;
        accounts.disown_routines(account).await?;
        let grant = vec![host_rule(accounts, new, is_enforced)];
        accounts.change(&account.user.name, UserChange { revoke, grant, ..<_>::default() }).await?;
    }
    Ok(())
}

fn change_of(options: &Options) -> UserChange {
    let mut change = UserChange { max_connections: options.max_connections, ..<_>::default() };
    for (is_on, rule) in [
        (options.requires_tls, users::REQUIRES_TLS),
        (options.is_locked, users::LOCKED),
        (options.is_role.then_some(true), users::IS_ROLE),
    ] {
        match is_on {
            Some(true) => change.grant.push(rule.into()),
            Some(false) => change.revoke.push(rule.into()),
            None => {}
        }
    }
    // A user that is disabled is shown as locked.
    change.enabled = (options.is_locked == Some(false)).then_some(true);
    change
}

fn check_host(user: &User) -> Result<()> {
    if user.host().chars().count() <= HOST_MAX {
        return Ok(());
    }
    let message = format!(
        "String '{:.70}' is too long for host name (should be no longer than {HOST_MAX})",
        user.host()
    );
    Err(Error::new(1470, message))
}

/// The rule that stores an account's host. It warns if the host will not work as it does in MySQL.
fn host_rule(accounts: &Accounts<'_>, user: &User, is_enforced: bool) -> String {
    let host = user.host();
    if host != ANY_HOST && !is_enforced {
        let message = format!(
            "The host '{host}' is ignored: the user may log in from any host until \
             sql.account_hosts is set to enforce"
        );
        accounts.cx.record(Level::Warning, Error::new(1235, message));
        return rule(users::IGNORED_HOST, host);
    }
    if hosts::matches_nothing(host) {
        let message = format!(
            "No client can log in from '{host}', because names of hosts are not resolved; use an \
             address or a network"
        );
        accounts.cx.record(Level::Warning, Error::new(1285, message));
    }
    rule(users::HOST, host)
}

/// A lock closes every protocol, so nobody could undo that of the last administrator.
fn keep_an_administrator(directory: &Directory, locked: &[&Account]) -> Result<()> {
    let can_unlock = |it: &&Account| it.user.administrator && it.user.has_login && !it.is_locked();
    let stays = |it: &Account| locked.iter().all(|other| other.user.name != it.user.name);
    match locked.iter().copied().find(can_unlock) {
        Some(last) if !directory.all().filter(can_unlock).any(stays) => {
            let message = format!(
                "Operation ALTER USER failed for {}: no administrator would be left to unlock it; \
                 create another one first",
                last.quoted()
            );
            Err(Error::new(1396, message))
        }
        _ => Ok(()),
    }
}

fn warn_of_administrator(accounts: &Accounts<'_>, account: &Account) {
    if account.user.administrator {
        let message = format!(
            "The restriction holds only for SQL. {} is an administrator of the cluster, and can \
             read all data and remove the restriction through other protocols",
            account.quoted()
        );
        accounts.cx.record(Level::Warning, Error::new(1235, message));
    }
}

/// Adds to a change which password stays beside its new one. As in MySQL, a second password lasts
/// until it is discarded, another is retained, or the first is removed.
async fn keep_second_password(
    accounts: &Accounts<'_>,
    account: &Account,
    second: Option<SecondPassword>,
    change: &mut UserChange,
) -> Result<()> {
    let is_removed = change.password.as_ref().is_some_and(|it| it.is_empty());
    let is_set = change.mysql_hash.is_some() || change.password.is_some() && !is_removed;
    let (name, has_second) = (account.quoted(), account.has(users::RETAINED));
    match second {
        Some(SecondPassword::Retain) if !accounts.users.has_password(account).await => {
            let message =
                format!("Empty password can not be retained as second password for user {name}.");
            return Err(Error::new(3878, message));
        }
        Some(SecondPassword::Retain) if !is_set => {
            let message = format!(
                "Current password can not be retained for user {name} because new password is empty."
            );
            return Err(Error::new(3895, message));
        }
        Some(SecondPassword::Retain) => {
            change.kept_password = Some(KeptPassword::Newest);
            change.grant.push(users::RETAINED.into());
        }
        Some(SecondPassword::Discard) if has_second => {
            change.kept_password = Some(KeptPassword::Newest);
            change.revoke.push(users::RETAINED.into());
        }
        None if has_second && is_set => change.kept_password = Some(KeptPassword::Previous),
        None if has_second && is_removed => change.revoke.push(users::RETAINED.into()),
        _ => {}
    }
    Ok(())
}

/// A password that nobody knows.
fn unknown_password(accounts: &Accounts<'_>, user: &User) -> Result<Vec<u8>> {
    let message =
        format!("{user} cannot log in until it gets a password; a cluster shows no hashes");
    accounts.cx.record(Level::Warning, Error::new(1235, message));
    random_password().map(Into::into)
}

/// A password of hexadecimal digits that nobody can guess.
pub fn random_password() -> Result<String> {
    let mut bytes = [0; 16];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| Error::internal("the operating system gave no random bytes"))?;
    Ok(sql_engine::text::hex(&bytes))
}

/// A password holds for all protocols. So only the users of SQL may change their own, and a user
/// that has only a certificate may not give itself one.
fn check_new_password(accounts: &Accounts<'_>, account: &Account, password: &[u8]) -> Result<()> {
    let is_for_sql = account.rules("mysql:").chain(account.rules("sql:")).next().is_some();
    if !is_for_sql || !account.user.has_login {
        return accounts.require_administrator();
    }
    if password.is_empty() && !accounts.access.may_on_server(&access::ADMIN) {
        let message = "Your password does not satisfy the current policy requirements: only an \
                       administrator can remove a password";
        return Err(Error::new(1819, message));
    }
    Ok(())
}

/// REPLACE. It is checked as a login is, so that wrong guesses are slowed down and audited.
async fn check_current_password(accounts: &Accounts<'_>, is_own: bool, given: &[u8]) -> Result<()> {
    if !is_own {
        let message = "Do not specify the current password while changing it for other users.";
        return Err(Error::new(3893, message));
    }
    let caller = accounts.caller()?;
    let proof =
        Credentials::Password { user: caller.user.clone(), password: given.to_vec().into() };
    let (context, connection) = (&accounts.users.context, users::own_connection(caller.address));
    match context.login_as(LoginKind::Session("mysql"), &connection, proof).await {
        Ok(_) => Ok(()),
        Err(why @ Denied::Unavailable) => {
            Err(Error::new(1297, format!("Got temporary error: {why}")))
        }
        Err(_) => {
            let message = "Incorrect current password. Specify the correct password which has to be replaced.";
            Err(Error::new(3891, message))
        }
    }
}
