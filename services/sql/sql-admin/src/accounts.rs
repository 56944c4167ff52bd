//! GRANT and REVOKE, and what all statements about accounts share.

use super::{roles, users};
use crate::creators::{self, Creators};
use crate::information_schema::privileges::{self, LISTED, is_global};
use kit::{UserChange, UserError};
use sql_engine::access::{self, Access, EMPTY_PRIVILEGES, PRIVILEGES, rule_parts};
use sql_engine::catalog::programs::Detail;
use sql_engine::engine::Engine;
use sql_engine::schema::system_tables::has_topic_tables;
use sql_engine::session::Session;
use sql_engine::syntax::account::{Account as Statement, Grant, Target, Tolerance, User};
use sql_engine::syntax::program::{Action, Kind, ProgramChange};
use sql_engine::text::quote_name;
use sql_engine::users::{Account, Directory, Users, spread};
use sql_query::schema::TableName;
use sql_types::{Context, Error, Level, Result};
use std::collections::BTreeSet;
use std::sync::Arc;

pub async fn execute(session: &Session, cx: &Context, statement: &Statement) -> Result<()> {
    let accounts = &Accounts::new(session, cx);
    // A user may just have been created or deleted through another node or protocol.
    accounts.users.context.users().catch_up().await;
    match statement {
        Statement::Create { users, if_not_exists, options } => {
            users::create(accounts, users, *if_not_exists, options).await
        }
        Statement::Alter { users, if_exists, options } => {
            // In MySQL, SET PASSWORD means the caller there, and ALTER USER USER() the definer.
            let login = session.programs.login.as_ref();
            if login.is_some_and(|it| it.account_name() != session.access().account_name())
                && users.iter().any(|it| it.user.name.is_none() && it.password.is_some())
            {
                return Err(Error::unsupported(
                    "a new password for an unnamed account in a program that runs as another user; \
                     name the account, or use SQL SECURITY INVOKER",
                ));
            }
            users::alter(accounts, users, *if_exists, options).await
        }
        Statement::Drop { users, if_exists, are_roles } => {
            let operation = if *are_roles { "DROP ROLE" } else { "DROP USER" };
            users::drop(accounts, users, *if_exists, operation).await
        }
        Statement::Rename(pairs) => users::rename(accounts, pairs).await,
        Statement::Grant(grant) => accounts.grant(session, grant).await,
        Statement::Revoke(grant, tolerance) => accounts.revoke(session, grant, *tolerance).await,
        Statement::GrantRoles { roles, users, with_admin } => {
            roles::grant(accounts, roles, users, *with_admin).await
        }
        Statement::RevokeRoles { roles, users, tolerance } => {
            roles::revoke(accounts, roles, users, *tolerance).await
        }
        Statement::DefaultRoles { roles, users } => {
            roles::set_default(accounts, roles, users).await
        }
    }
}

/// Revokes all privileges on a routine that the change has dropped, so that they do not pass to the
/// next one of its name. The routine is gone in any case, so a failure is a warning.
pub async fn forget_dropped(session: &Session, cx: &Context, change: &ProgramChange) -> Result<()> {
    let (kind, accounts) = (change.header.kind, Accounts::new(session, cx));
    let drops_routine =
        matches!((&change.action, kind), (Action::Drop, Kind::Procedure | Kind::Function));
    if !drops_routine || session.repeats_definitions() {
        return Ok(());
    }
    let (name, directory) = (session.resolve(&change.name)?, accounts.read());
    let routine = access::routine_resource(kind.name(), &name.database, &name.name);
    for account in Vec::from_iter(directory.all()) {
        let change = revocation(account, &[], &routine, true);
        if !change.revoke.is_empty()
            && let Err(error) = accounts.change(&account.user.name, change).await
        {
            let message = format!(
                "Failed to revoke all privileges to dropped routine. They hold for a new routine \
                 of this name until an administrator revokes them. {}",
                error.message
            );
            cx.record(Level::Warning, Error::new(1405, message));
            break;
        }
    }
    Ok(())
}

/// The accounts, as one statement of a session reads and changes them.
pub struct Accounts<'a> {
    pub access: &'a Access,
    pub users: &'a Users,
    pub cx: &'a Context,
    engine: &'a Arc<Engine>,
}

impl<'a> Accounts<'a> {
    pub fn new(session: &'a Session, cx: &'a Context) -> Accounts<'a> {
        Accounts {
            access: session.access(),
            users: &session.engine().users,
            cx,
            engine: session.engine(),
        }
    }

    pub fn caller(&self) -> Result<&kit::Caller> {
        self.access.caller().ok_or_else(|| user_error(UserError::Denied))
    }

    /// The caller in whose name a user is changed or deleted.
    fn manager(&self, user: &str) -> Result<&kit::Caller> {
        let Some(author) = self.access.limiting_author() else { return self.caller() };
        self.access.audit("account", user, false);
        let message = format!(
            "Access denied; this stored program cannot change users, because its author \
             '{author}' is not an administrator of the cluster"
        );
        Err(Error::new(1227, message))
    }

    pub fn require_administrator(&self) -> Result<()> {
        self.access.require_on_server(&access::ADMIN)
    }

    pub fn read(&self) -> Arc<Directory> {
        self.users.read()
    }

    /// The account that a statement names. The name of the login may be an alias, as `root` is.
    pub fn find<'d>(&self, directory: &'d Directory, user: &User) -> Option<&'d Account> {
        let own = || directory.of(self.access.caller()?);
        let Some(name) = &user.name else { return own() };
        let is_alias = |it: &&Account| name == self.access.login_name() && it.name != *name;
        own().filter(is_alias).or_else(|| directory.find(name, user.host()))
    }

    /// The accounts after the FROM of a REVOKE. `unknown` makes the error for a missing one.
    pub fn grantees<'u, 'd>(
        &self,
        directory: &'d Directory,
        users: &'u [User],
        tolerance: Tolerance,
        unknown: fn(&User) -> Error,
    ) -> Result<Vec<(&'u User, &'d Account)>> {
        let mut grantees = Vec::new();
        for user in users {
            match self.find(directory, user) {
                Some(account) => grantees.push((user, account)),
                None if tolerance.of_users => {
                    let name = user.name.as_deref().unwrap_or_default();
                    let message = format!("Authorization ID {name} does not exist.");
                    self.cx.record(Level::Warning, Error::new(3162, message));
                }
                None => return Err(unknown(user)),
            }
        }
        Ok(grantees)
    }

    pub fn is_own(&self, account: &Account) -> bool {
        self.access.caller().is_some_and(|it| *it == account.caller(it.address))
    }

    /// The name by which the session knows an account.
    pub fn shown_name<'b>(&'b self, account: &'b Account) -> &'b str {
        if self.is_own(account) { self.access.login_name() } else { &account.name }
    }

    /// An account is missing or exists already. That is a note with this `code`, or an error.
    pub fn tolerate(&self, tolerant: bool, code: u16, user: &User, operation: &str) -> Result<()> {
        if !tolerant {
            return Err(failed(operation, user));
        }
        let state = if code == 3162 { "does not exist" } else { "already exists" };
        let message = format!("Authorization ID {} {state}.", single_quoted(user));
        self.cx.record(Level::Note, Error::new(code, message));
        Ok(())
    }

    /// Changes or creates the user with this name.
    pub async fn change(&self, user: &str, change: UserChange) -> Result<()> {
        let changed = self.users.context.users().change(self.manager(user)?, user, change).await;
        self.users.forget();
        self.access.audit("account", user, changed.is_ok());
        changed.map_err(user_error)?;
        spread::await_others(self.users, user).await;
        Ok(())
    }

    /// Warns that the stored programs of an account are about to lose their definer.
    pub async fn warn_of_programs(&self, account: &Account) -> Result<()> {
        let (catalog, mut kinds) = (self.engine.newest_catalog().await?, BTreeSet::new());
        let (name, host) = (&account.name, &account.named_host);
        for program in catalog.programs.iter() {
            if program.definer.user == *name && program.definer.host == *host {
                kinds.insert(match program.detail {
                    Detail::Routine(_) => "a stored routine",
                    Detail::Trigger(_) => "a trigger",
                    Detail::Event(_) => "an event",
                });
            }
        }
        for kind in kinds {
            let message =
                format!("User '{name}'@'{host}' is referenced as a definer account in {kind}.");
            self.cx.record(Level::Warning, Error::new(4005, message));
        }
        Ok(())
    }

    /// Keeps a later account of the same name from passing for the creator of this one's routines.
    pub async fn disown_routines(&self, account: &Account) -> Result<()> {
        let creators = Creators::read(&*self.engine.newest_catalog().await?, &self.read());
        creators::disown(self.engine, &creators.rules(account)).await
    }

    pub async fn delete(&self, user: &str) -> Result<()> {
        let deleted = self.users.context.users().delete(self.manager(user)?, user).await;
        self.users.forget();
        self.access.audit("account", user, deleted.is_ok());
        deleted.map_err(user_error)?;
        spread::await_others(self.users, user).await;
        Ok(())
    }

    async fn grant(&self, session: &Session, grant: &Grant) -> Result<()> {
        self.require_grantor(session, &grant.target)?;
        let rules = self.rules(session, grant)?;
        let concerns_programs = |it: &&String| {
            ["EXECUTE", "CREATE ROUTINE", "ALTER ROUTINE", "EVENT"].contains(&it.as_str())
        };
        if let (Target::Table(..), Some(privilege)) =
            (&grant.target, grant.privileges.iter().find(concerns_programs))
        {
            let message = format!("Illegal GRANT/REVOKE command; a table has no {privilege}");
            return Err(Error::new(1144, message));
        }
        if let Target::Routine(kind, database, name) = &grant.target {
            let database = session.database_or_current(database.as_deref())?;
            let name = TableName { database, name: name.clone() };
            if session.engine().newest_catalog().await?.programs.get(*kind, &name).is_none() {
                return Err(sql_engine::catalog::programs::missing(*kind, &name));
            }
        }
        let directory = self.read();
        let found: Option<Vec<_>> =
            grant.users.iter().map(|it| self.find(&directory, it)).collect();
        let missing = || Error::new(1410, "You are not allowed to create a user with GRANT");
        for account in found.ok_or_else(missing)? {
            let grant = rules.iter().cloned().chain(strictness(account)).collect();
            self.change(&account.user.name, UserChange { grant, ..UserChange::default() }).await?;
        }
        self.warn_of_topic_tables(session, &grant.target)
    }

    /// The privileges of SQL do not apply to the tables of topics and offsets.
    fn warn_of_topic_tables(&self, session: &Session, target: &Target) -> Result<()> {
        let (Target::Database(name) | Target::Table(name, _)) = target else { return Ok(()) };
        let database = session.database_or_current(name.as_deref())?.replace("\\_", "_");
        if has_topic_tables(session.catalog(), &database) {
            let message = format!(
                "A GRANT on {database} has no effect; give the user rules such as \
                 %S~topics:read:TOPIC, %S~topics:write:TOPIC and %S~topics:group:GROUP"
            );
            self.cx.record(Level::Warning, Error::new(1235, message));
        }
        Ok(())
    }

    /// MySQL's error depends on what the privileges apply to.
    fn require_grantor(&self, session: &Session, target: &Target) -> Result<()> {
        if self.access.require_on_server(&access::ADMIN).is_ok() {
            return Ok(());
        }
        Err(match target {
            Target::Everything => {
                Error::new(1045, format!("Access denied for user {}", self.access.account()))
            }
            Target::Database(name) => {
                self.access.database_denied(&session.database_or_current(name.as_deref())?)
            }
            Target::Table(_, table) | Target::Routine(_, _, table) => {
                self.access.table_denied("GRANT", table)
            }
        })
    }

    async fn revoke(&self, session: &Session, grant: &Grant, tolerance: Tolerance) -> Result<()> {
        self.require_grantor(session, &grant.target)?;
        let (rules, resource) = (self.rules(session, grant)?, resource(session, &grant.target)?);
        let all = grant.privileges.iter().any(|privilege| privilege == "ALL");
        // All accounts are checked before the first one is changed.
        let (directory, mut changes) = (self.read(), Vec::new());
        let creators = Creators::read(&*self.engine.newest_catalog().await?, &directory);
        for (user, account) in self.grantees(&directory, &grant.users, tolerance, no_grant)? {
            if account.user.administrator {
                return Err(Error::unsupported("REVOKE from a user with +@all ~*"));
            }
            let change = revocation(account, &rules, &resource, all);
            let mut created = creators.rules(account);
            created.retain(|rule| {
                let is_on_target = rule_parts(rule).is_some_and(|(_, on)| on == resource);
                rules.contains(rule) || all && (is_on_target || resource == "*")
            });
            if !change.revoke.is_empty() || !created.is_empty() {
                changes.push((account, change, created));
            } else if rules.is_empty() || all && resource == "*" {
                // Such as USAGE and GRANT OPTION, which no rule stands for.
            } else if let (Target::Routine(_, _, name), false) =
                (&grant.target, tolerance.of_grants)
            {
                let message = format!("{} on routine '{name}'", no_grant(user).message);
                return Err(Error::new(1403, message));
            } else if tolerance.of_grants || all {
                self.cx.record(Level::Warning, no_grant(user));
            } else {
                return Err(no_grant(user));
            }
        }
        for (account, change, created) in changes {
            self.change(&account.user.name, change).await?;
            creators::disown(self.engine, &created).await?;
        }
        Ok(())
    }

    fn rules(&self, session: &Session, grant: &Grant) -> Result<Vec<String>> {
        let (resource, mut rules) = (resource(session, &grant.target)?, Vec::new());
        for privilege in &grant.privileges {
            let fits_routine = ["EXECUTE", "ALTER ROUTINE", "ALL", "USAGE", "GRANT OPTION"]
                .contains(&&**privilege);
            if matches!(grant.target, Target::Routine(..)) && !fits_routine {
                let message = "Illegal GRANT/REVOKE command; a routine has only the privileges \
                               EXECUTE and ALTER ROUTINE";
                return Err(Error::new(1144, message));
            }
            match grant.target {
                Target::Database(_) if is_global(privilege) => {
                    let message = "Incorrect usage of DB GRANT and GLOBAL PRIVILEGES";
                    return Err(Error::new(1221, message));
                }
                Target::Table(..) if is_global(privilege) => {
                    let message = format!("Illegal GRANT/REVOKE command; {privilege} needs ON *.*");
                    return Err(Error::new(1144, message));
                }
                _ => {}
            }
            let action = match PRIVILEGES.iter().find(|(name, _)| name == privilege) {
                Some((_, action)) => action.name,
                None if privilege == "ALL" => "*",
                None if privilege == "GRANT OPTION" => {
                    let message = "GRANT OPTION is ignored: only administrators manage users";
                    self.cx.record(Level::Warning, Error::new(1235, message));
                    continue;
                }
                None if EMPTY_PRIVILEGES.contains(&&**privilege) => continue,
                None => return Err(Error::unsupported(format!("the privilege {privilege}"))),
            };
            rules.push(format!("sql:{action}:{resource}"));
        }
        Ok(rules)
    }
}

/// What takes these rules, or `all` rules on the resource, from an account.
fn revocation(account: &Account, rules: &[String], resource: &str, all: bool) -> UserChange {
    let mut change = UserChange::default();
    for rule in &account.user.grants {
        let Some((action, on)) = rule_parts(rule) else { continue };
        if on == resource && action == "*" && !all {
            let fitting = PRIVILEGES.iter().filter(|(name, _)| fits(name, on));
            let each = fitting.map(|(_, it)| format!("sql:{}:{on}", it.name));
            change.grant.extend(each.filter(|rule| !rules.contains(rule)));
        } else if !(rules.contains(rule) || all && (on == resource || resource == "*")) {
            continue;
        }
        change.revoke.push(rule.clone());
    }
    change
}

/// Whether MySQL has a privilege on this kind of resource.
fn fits(privilege: &str, resource: &str) -> bool {
    match resource {
        "*" => true,
        _ if access::routine_parts(resource).is_some() => {
            ["EXECUTE", "ALTER ROUTINE"].contains(&privilege)
        }
        _ if resource.ends_with(".*") => !is_global(privilege),
        _ => LISTED.contains(&(privilege, privileges::Level::Table)),
    }
}

fn resource(session: &Session, target: &Target) -> Result<String> {
    Ok(match target {
        Target::Everything => "*".into(),
        Target::Database(name) => {
            // In a database's name `%` is a wildcard. `_` stands only for itself, escaped or not.
            let name = session.database_or_current(name.as_deref())?.replace("\\_", "_");
            let pattern = |it: &str| Vec::from_iter(it.split('%').map(access::escape)).join("*");
            let parts = Vec::from_iter(name.split("\\%").map(pattern));
            format!("{}.*", parts.join(&access::escape("%")))
        }
        Target::Routine(kind, database, name) => {
            let database = session.database_or_current(database.as_deref())?;
            access::routine_resource(kind.name(), &database, name)
        }
        Target::Table(database, table) => {
            access::table_resource(&session.database_or_current(database.as_deref())?, table)
        }
    })
}

/// The rule that a user gets with its first privilege or role.
pub fn strictness(Account { user, .. }: &Account) -> Option<String> {
    let is_first = !user.administrator && !user.grants.iter().any(|rule| may_concern_sql(rule));
    is_first.then(|| access::STRICT_RULE.into())
}

/// Whether a rule's pattern can match the service `sql`.
fn may_concern_sql(rule: &str) -> bool {
    let literal = rule.split(['*', '?', '[', '\\']).next().unwrap_or_default();
    literal.starts_with("sql:") || "sql:".starts_with(literal)
}

pub fn target_text(resource: &str) -> String {
    if let Some((database, kind, name)) = access::routine_parts(resource) {
        return format!("{kind} {}.{}", quote_name(&database), quote_name(&name));
    }
    let name = |part: &str| match part {
        "*" => part.to_owned(),
        _ => quote_name(&access::unescape(&part.replace('*', "%25"))),
    };
    let Some((database, table)) = resource.split_once('.') else { return "*.*".into() };
    if table == "*" {
        return format!("{}.*", quote_name(&access::database_pattern(database)));
    }
    format!("{}.{}", name(database), name(table))
}

pub fn no_grant(user: &User) -> Error {
    let (name, host) = (user.name.as_deref().unwrap_or_default(), user.host());
    Error::new(1141, format!("There is no such grant defined for user '{name}' on host '{host}'"))
}

pub fn failed(operation: &str, user: &User) -> Error {
    Error::new(1396, format!("Operation {operation} failed for {}", single_quoted(user)))
}

fn single_quoted(user: &User) -> String {
    user.name
        .as_ref()
        .map_or_else(|| user.to_string(), |name| format!("'{name}'@'{}'", user.host()))
}

fn user_error(error: UserError) -> Error {
    match error {
        UserError::Denied => Error::new(1227, format!("Access denied; {error}")),
        UserError::Refused(why) => Error::new(1396, why),
        UserError::Unavailable(why) => Error::internal(why),
    }
}
