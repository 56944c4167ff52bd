//! SHOW GRANTS, SHOW CREATE USER and SHOW PRIVILEGES.

use super::accounts::{Accounts, failed, no_grant, target_text};
use super::roles;
use crate::creators::Creators;
use crate::information_schema::privileges::{LISTED, Level};
use sql_engine::access::{PRIVILEGES, rule_parts};
use sql_engine::listing::{Listing, row};
use sql_engine::session::Session;
use sql_engine::syntax::account::{Roles, User};
use sql_engine::text::quote_name;
use sql_engine::users::{self, Account, Directory, HIDDEN_PASSWORD};
use sql_types::{Context, Error, Result};
use std::collections::BTreeMap;

const ALL: &str = "ALL PRIVILEGES";

/// A session's own grants include those of its active roles, unless `using` names others.
pub async fn grants(
    session: &Session,
    cx: &Context,
    user: Option<&User>,
    using: Option<&Roles>,
) -> Result<Listing> {
    let (accounts, user) = (Accounts::new(session, cx), user.unwrap_or(&User::CURRENT));
    let directory = accounts.read();
    let denied = || session.access().table_denied("SELECT", "user");
    let account = visible(&accounts, &directory, user, denied)?.ok_or_else(|| no_grant(user))?;
    let active = match using {
        Some(roles) => roles::choose(&accounts, &directory, account, roles)?,
        None if accounts.is_own(account) => session.access().roles() & &account.roles,
        None => Default::default(),
    };
    let name = accounts.shown_name(account);
    let grantee = format!("{}@{}", quote_name(name), quote_name(&account.host));
    let creators = Creators::read(&*session.engine().newest_catalog().await?, &directory);
    let grantees = [vec![account], directory.closure(&active)].concat();
    let rules = Vec::from_iter(grantees.into_iter().flat_map(|it| creators.with_grants(it)));
    let mut lines = match account.user.administrator {
        true => vec![format!("GRANT {ALL} ON *.* TO {grantee} WITH GRANT OPTION")],
        false => privilege_lines(&rules, &grantee),
    };
    let roles = role_list(&directory, &account.roles);
    lines.extend((!roles.is_empty()).then(|| format!("GRANT {roles} TO {grantee}")));
    let rows = lines.into_iter().map(|line| row![line]).collect();
    Ok(Listing::of([&*format!("Grants for {name}@{}:text", account.host)].into_iter(), rows))
}

pub async fn create_user(session: &Session, cx: &Context, user: &User) -> Result<Listing> {
    let accounts = Accounts::new(session, cx);
    let directory = accounts.read();
    let denied = || session.access().database_denied("mysql");
    let account = visible(&accounts, &directory, user, denied)?;
    let account = account.ok_or_else(|| failed("SHOW CREATE USER", user))?;
    let mut text =
        format!("CREATE USER {} IDENTIFIED WITH 'caching_sha2_password'", account.quoted());
    let is_role = account.has(users::IS_ROLE);
    if accounts.users.has_password(account).await || !account.user.has_login && !is_role {
        text += &format!(" AS '{HIDDEN_PASSWORD}'");
    }
    if !account.default_roles.is_empty() {
        text += &format!(" DEFAULT ROLE {}", role_list(&directory, &account.default_roles));
    }
    text += if account.has(users::REQUIRES_TLS) { " REQUIRE SSL" } else { " REQUIRE NONE" };
    if account.max_connections() > 0 {
        text += &format!(" WITH MAX_USER_CONNECTIONS {}", account.max_connections());
    }
    text += if is_role { " PASSWORD EXPIRE" } else { " PASSWORD EXPIRE DEFAULT" };
    text += if account.is_locked() { " ACCOUNT LOCK" } else { " ACCOUNT UNLOCK" };
    text += " PASSWORD HISTORY DEFAULT PASSWORD REUSE INTERVAL DEFAULT PASSWORD REQUIRE CURRENT DEFAULT";
    let heading = format!("CREATE USER for {}@{}:text", account.name, account.host);
    Ok(Listing::of([&*heading].into_iter(), vec![row![text]]))
}

pub fn privileges() -> Listing {
    let describe = |(name, level): &(&str, Level)| {
        let context = match level {
            Level::Global => "Server Admin",
            Level::Database => "Databases",
            Level::Table => "Tables",
        };
        let action = PRIVILEGES.iter().find(|(known, _)| known == name);
        let shown = match name.contains('_') {
            true => (*name).to_owned(),
            false => format!("{}{}", &name[..1], name[1..].to_lowercase()),
        };
        row![shown, context, action.map_or("", |(_, action)| action.about)]
    };
    Listing::with("Privilege,Context,Comment", LISTED.iter().map(describe).collect())
}

/// An account that the session may see. Whether another exists is not revealed.
fn visible<'d>(
    accounts: &Accounts<'_>,
    directory: &'d Directory,
    user: &User,
    denied: impl Fn() -> Error,
) -> Result<Option<&'d Account>> {
    let found = accounts.find(directory, user);
    let is_own = user.name.is_none() || found.is_some_and(|it| accounts.is_own(it));
    if is_own || accounts.access.sees_all_grants() { Ok(found) } else { Err(denied()) }
}

fn role_list<'a>(directory: &Directory, users: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(directory.roles(users).into_iter().map(Account::quoted)).join(",")
}

/// The lines for the server, then for databases, and then for tables.
fn privilege_lines(rules: &[String], grantee: &str) -> Vec<String> {
    let mut by_target = BTreeMap::from([((0, "*.*".to_owned()), Vec::new())]);
    for (action, resource) in rules.iter().filter_map(|rule| rule_parts(rule)) {
        let known = PRIVILEGES.iter().find(|(_, known)| known.name == action);
        let target = target_text(resource);
        let rank = u8::from(target != "*.*") + u8::from(!target.ends_with(".*"));
        let name = known.map_or(ALL, |(name, _)| name);
        // MySQL gives its dynamic privileges a line of their own, after the first.
        let rank = if name.contains('_') { 1 } else { 2 * rank };
        by_target.entry((rank, target)).or_default().push(name);
    }
    let line = |((_, target), mut names): ((u8, String), Vec<&str>)| {
        names.sort_by_key(|name| LISTED.iter().position(|(listed, _)| listed == name));
        names.dedup();
        let what = match names[..] {
            [] => "USAGE".into(),
            [ALL, ..] => ALL.into(),
            [first, ..] if first.contains('_') => {
                names.sort_unstable();
                names.join(",")
            }
            _ => names.join(", "),
        };
        format!("GRANT {what} ON {target} TO {grantee}")
    };
    by_target.into_iter().map(line).collect()
}
