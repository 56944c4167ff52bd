//! The statements about users and their privileges.

use super::cursor::{Cursor, bare_word};
use super::program::Kind;
use crate::text::quote_name;
use crate::users::{ANY_HOST, HIDDEN_PASSWORD};
use kit::MysqlHash;
use sql_query::syntax::Token;
use sql_types::{Error, Result};
use std::fmt;

pub enum Account {
    Create { users: Vec<Identified>, if_not_exists: bool, options: Options },
    Alter { users: Vec<Identified>, if_exists: bool, options: Options },
    Drop { users: Vec<User>, if_exists: bool, are_roles: bool },
    Rename(Vec<(User, User)>),
    Grant(Grant),
    Revoke(Grant, Tolerance),
    GrantRoles { roles: Vec<User>, users: Vec<User>, with_admin: bool },
    RevokeRoles { roles: Vec<User>, users: Vec<User>, tolerance: Tolerance },
    DefaultRoles { roles: Roles, users: Vec<User> },
}

pub struct User {
    /// `None` for CURRENT_USER.
    pub name: Option<String>,
    pub host: Option<String>,
}

pub struct Identified {
    pub user: User,
    pub password: Option<Password>,
    /// The present password, after REPLACE.
    pub replaced: Option<Vec<u8>>,
    pub second: Option<SecondPassword>,
}

/// What happens to an account's second password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SecondPassword {
    /// RETAIN CURRENT PASSWORD.
    Retain,
    /// DISCARD OLD PASSWORD.
    Discard,
}

pub enum Password {
    Given(Vec<u8>),
    Hash(MysqlHash),
    /// What SHOW CREATE USER has in place of a hash.
    Hidden,
    /// The statement names only a plugin.
    Omitted,
}

/// The options that a statement names.
#[derive(Default)]
pub struct Options {
    pub is_role: bool,
    pub default_roles: Option<Roles>,
    pub requires_tls: Option<bool>,
    pub is_locked: Option<bool>,
    pub max_connections: Option<u64>,
}

/// Some of the roles that an account has.
pub enum Roles {
    Default,
    AllExcept(Vec<User>),
    Listed(Vec<User>),
}

impl User {
    pub const CURRENT: User = User { name: None, host: None };

    pub fn host(&self) -> &str {
        self.host.as_deref().filter(|host| !host.is_empty()).unwrap_or(ANY_HOST)
    }
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{}@{}", quote_name(name), quote_name(self.host())),
            None => f.write_str("CURRENT_USER()"),
        }
    }
}

impl Options {
    pub fn is_empty(&self) -> bool {
        matches!(
            self,
            Options {
                default_roles: None,
                requires_tls: None,
                is_locked: None,
                max_connections: None,
                ..
            }
        )
    }
}

pub struct Grant {
    /// In upper case, such as `CREATE VIEW`. ALL PRIVILEGES is `ALL`.
    pub privileges: Vec<String>,
    pub target: Target,
    pub users: Vec<User>,
}

/// What may be missing in a REVOKE, with a warning instead of an error.
#[derive(Clone, Copy)]
pub struct Tolerance {
    /// IF EXISTS: the privilege or the role.
    pub of_grants: bool,
    /// IGNORE UNKNOWN USER.
    pub of_users: bool,
}

/// What a privilege applies to.
pub enum Target {
    Everything,
    /// `None` is the current database.
    Database(Option<String>),
    Table(Option<String>, String),
    Routine(Kind, Option<String>, String),
}

pub(crate) fn user(cursor: &mut Cursor) -> Result<User> {
    let is_call = cursor.sees("USER") && cursor.peek_at(1) == &Token::LParen;
    if cursor.take("CURRENT_USER") || (is_call && cursor.take("USER")) {
        if cursor.take_token(&Token::LParen) {
            cursor.expect_token(&Token::RParen)?;
        }
        return Ok(User { name: None, host: None });
    }
    Ok(User { name: Some(cursor.word_or_string()?), host: cursor.take_variable('@') })
}

/// Reads what follows CREATE USER.
pub(crate) fn create(cursor: &mut Cursor) -> Result<Account> {
    let if_not_exists = cursor.take("IF NOT EXISTS");
    let users = cursor.list(identified)?;
    Ok(Account::Create { users, if_not_exists, options: options(cursor)? })
}

/// Reads what follows CREATE ROLE.
pub(crate) fn create_role(cursor: &mut Cursor) -> Result<Account> {
    let if_not_exists = cursor.take("IF NOT EXISTS");
    let users = cursor.list(|it| {
        Ok(Identified { user: user(it)?, password: None, replaced: None, second: None })
    })?;
    let options = Options { is_role: true, is_locked: Some(true), ..Options::default() };
    Ok(Account::Create { users, if_not_exists, options })
}

/// Reads what follows ALTER USER.
pub(crate) fn alter(cursor: &mut Cursor) -> Result<Account> {
    let if_exists = cursor.take("IF EXISTS");
    let users = cursor.list(|cursor| {
        let named = identified(cursor)?;
        let second = match named.password {
            Some(_) => retained(cursor),
            None => cursor.take("DISCARD OLD PASSWORD").then_some(SecondPassword::Discard),
        };
        Ok(Identified { second, ..named })
    })?;
    Ok(Account::Alter { users, if_exists, options: options(cursor)? })
}

/// Reads what follows DROP USER or DROP ROLE.
pub(crate) fn drop(cursor: &mut Cursor, are_roles: bool) -> Result<Account> {
    let if_exists = cursor.take("IF EXISTS");
    Ok(Account::Drop { users: cursor.list(user)?, if_exists, are_roles })
}

/// Reads what follows RENAME USER.
pub(crate) fn rename(cursor: &mut Cursor) -> Result<Account> {
    let pair = |it: &mut Cursor| Ok((user(it)?, it.expect("TO").and_then(|()| user(it))?));
    cursor.list(pair).map(Account::Rename)
}

/// Reads what follows SET PASSWORD.
pub(crate) fn set_password(cursor: &mut Cursor) -> Result<Account> {
    let user = if cursor.take("FOR") { user(cursor)? } else { User::CURRENT };
    cursor.expect_token(&Token::Eq)?;
    let password = Some(Password::Given(cursor.bytes()?));
    let users =
        vec![Identified { user, password, replaced: replaced(cursor)?, second: retained(cursor) }];
    Ok(Account::Alter { users, if_exists: false, options: Options::default() })
}

/// Reads what follows SET ROLE.
pub(crate) fn active_roles(cursor: &mut Cursor) -> Result<Roles> {
    Ok(match cursor.take_any(&["DEFAULT", "ALL EXCEPT"]) {
        Some("DEFAULT") => Roles::Default,
        Some(_) => Roles::AllExcept(cursor.list(user)?),
        None => roles(cursor)?,
    })
}

/// Reads what follows SET DEFAULT ROLE.
pub(crate) fn default_roles(cursor: &mut Cursor) -> Result<Account> {
    let roles = roles(cursor)?;
    cursor.expect("TO")?;
    Ok(Account::DefaultRoles { roles, users: cursor.list(user)? })
}

/// Whether what follows GRANT or REVOKE is a list of roles.
pub(crate) fn names_roles(cursor: &Cursor) -> bool {
    let mut ahead = cursor.clone();
    !cursor.sees("ALL") && ahead.list(user).is_ok() && (ahead.sees("TO") || ahead.sees("FROM"))
}

/// Reads that list and what follows it in a GRANT.
pub(crate) fn grant_roles(cursor: &mut Cursor) -> Result<Account> {
    let roles = cursor.list(user)?;
    cursor.expect("TO")?;
    let users = cursor.list(user)?;
    Ok(Account::GrantRoles { roles, users, with_admin: cursor.take("WITH ADMIN OPTION") })
}

/// Reads what follows REVOKE.
pub(crate) fn revoke(cursor: &mut Cursor) -> Result<Account> {
    let of_grants = cursor.take("IF EXISTS");
    let tolerance =
        |cursor: &mut Cursor| Tolerance { of_grants, of_users: cursor.take("IGNORE UNKNOWN USER") };
    if !names_roles(cursor) {
        return Ok(Account::Revoke(grant(cursor, "FROM")?, tolerance(cursor)));
    }
    let roles = cursor.list(user)?;
    cursor.expect("FROM")?;
    let users = cursor.list(user)?;
    Ok(Account::RevokeRoles { roles, users, tolerance: tolerance(cursor) })
}

/// Reads what follows GRANT, whose `preposition` is TO, or REVOKE, whose is FROM.
pub(crate) fn grant(cursor: &mut Cursor, preposition: &str) -> Result<Grant> {
    let privileges = cursor.list(privilege)?;
    let target = if cursor.take("ON") {
        target(cursor)?
    } else if preposition == "FROM" && privileges[0] == "ALL" {
        Target::Everything
    } else {
        return Err(cursor.error());
    };
    cursor.expect(preposition)?;
    let users = cursor.list(user)?;
    let mut privileges = privileges;
    if cursor.take("WITH GRANT OPTION") {
        privileges.push("GRANT OPTION".into());
    }
    Ok(Grant { privileges, target, users })
}

fn roles(cursor: &mut Cursor) -> Result<Roles> {
    Ok(match cursor.take_any(&["ALL", "NONE"]) {
        Some("ALL") => Roles::AllExcept(Vec::new()),
        Some(_) => Roles::Listed(Vec::new()),
        None => Roles::Listed(cursor.list(user)?),
    })
}

fn identified(cursor: &mut Cursor) -> Result<Identified> {
    let (user, password) = (user(cursor)?, password(cursor)?);
    Ok(Identified { user, password, replaced: replaced(cursor)?, second: None })
}

fn retained(cursor: &mut Cursor) -> Option<SecondPassword> {
    cursor.take("RETAIN CURRENT PASSWORD").then_some(SecondPassword::Retain)
}

fn replaced(cursor: &mut Cursor) -> Result<Option<Vec<u8>>> {
    cursor.take("REPLACE").then(|| cursor.bytes()).transpose()
}

/// The options that ask for what always holds.
const DEFAULTS: &[&str] = &[
    "PASSWORD EXPIRE NEVER",
    "PASSWORD EXPIRE DEFAULT",
    "PASSWORD HISTORY DEFAULT",
    "PASSWORD REUSE INTERVAL DEFAULT",
    "PASSWORD REQUIRE CURRENT DEFAULT",
    "PASSWORD REQUIRE CURRENT OPTIONAL",
];

fn options(cursor: &mut Cursor) -> Result<Options> {
    let mut options = Options::default();
    loop {
        if cursor.take("DEFAULT ROLE") {
            options.default_roles = Some(roles(cursor)?);
        } else if let Some(option) = cursor.take_any(&["REQUIRE NONE", "REQUIRE SSL"]) {
            options.requires_tls = Some(option == "REQUIRE SSL");
        } else if let Some(option) = cursor.take_any(&["ACCOUNT LOCK", "ACCOUNT UNLOCK"]) {
            options.is_locked = Some(option == "ACCOUNT LOCK");
        } else if cursor.take("WITH") {
            options.max_connections = limits(cursor)?;
        } else if cursor.take("PASSWORD EXPIRE ACCOUNT LOCK") {
            // This is how a role is shown. Nobody can log in with a locked account's password.
            options.is_locked = Some(true);
        } else if cursor.take_any(DEFAULTS).is_none() {
            break;
        }
    }
    let words = [0, 1].map(|ahead| bare_word(cursor.peek_at(ahead)).unwrap_or_default());
    match words.join(" ").trim_end() {
        "" => Ok(options),
        option => Err(Error::unsupported(format!("the account option {}", option.to_uppercase()))),
    }
}

/// Reads the limits after WITH, and returns the value of MAX_USER_CONNECTIONS.
fn limits(cursor: &mut Cursor) -> Result<Option<u64>> {
    const NAMES: &[&str] = &[
        "MAX_USER_CONNECTIONS",
        "MAX_QUERIES_PER_HOUR",
        "MAX_UPDATES_PER_HOUR",
        "MAX_CONNECTIONS_PER_HOUR",
    ];
    let (mut most, mut next) = (None, Some(cursor.expect_any(NAMES)?));
    while let Some(name) = next {
        match (name, cursor.number()?) {
            ("MAX_USER_CONNECTIONS", number) => most = Some(number),
            (_, 0) => {}
            _ => return Err(Error::unsupported(format!("the account option {name}"))),
        }
        next = cursor.take_any(NAMES);
    }
    Ok(most)
}

fn password(cursor: &mut Cursor) -> Result<Option<Password>> {
    if !cursor.take("IDENTIFIED") {
        return Ok(None);
    }
    let mut is_native = true;
    if cursor.take("WITH") {
        is_native = match &*cursor.word_or_string()?.to_lowercase() {
            "mysql_native_password" => true,
            "caching_sha2_password" => false,
            plugin => {
                return Err(Error::unsupported(format!("the authentication plugin {plugin}")));
            }
        };
    }
    match cursor.take_any(&["AS", "BY PASSWORD", "BY RANDOM", "BY"]) {
        None => Ok(Some(Password::Omitted)),
        Some("BY") => Ok(Some(Password::Given(cursor.bytes()?))),
        Some("BY RANDOM") => Err(Error::unsupported("random passwords")),
        Some(_) => hash(cursor, is_native).map(Some),
    }
}

fn hash(cursor: &mut Cursor, is_native: bool) -> Result<Password> {
    let literal = cursor.literal()?;
    let text = literal.as_bytes().ok_or_else(|| cursor.error())?;
    if text.is_empty() {
        return Ok(Password::Omitted);
    } else if text == HIDDEN_PASSWORD {
        return Ok(Password::Hidden);
    }
    let hash = MysqlHash::parse(text).filter(|hash| hash.is_native() == is_native);
    let malformed = || Error::new(1827, "The password hash doesn't have the expected format.");
    hash.map(Password::Hash).ok_or_else(malformed)
}

fn privilege(cursor: &mut Cursor) -> Result<String> {
    if cursor.take_any(&["ALL PRIVILEGES", "ALL"]).is_some() {
        return Ok("ALL".into());
    }
    let mut words = vec![cursor.word_or_string()?.to_uppercase()];
    while !matches!(&*cursor.keyword(), "" | "ON" | "TO" | "FROM") {
        words.push(cursor.word()?.to_uppercase());
    }
    if cursor.peek() == &Token::LParen {
        return Err(Error::unsupported("privileges on columns"));
    }
    Ok(words.join(" "))
}

fn target(cursor: &mut Cursor) -> Result<Target> {
    if let Some(kind) =
        [Kind::Procedure, Kind::Function].into_iter().find(|it| cursor.take(it.name()))
    {
        let first = cursor.identifier()?;
        return Ok(match cursor.take_token(&Token::Period) {
            true => Target::Routine(kind, Some(first), cursor.word()?),
            false => Target::Routine(kind, None, first),
        });
    }
    cursor.take("TABLE");
    if cursor.take_token(&Token::Mul) {
        if !cursor.take_token(&Token::Period) {
            return Ok(Target::Database(None));
        }
        return cursor.expect_token(&Token::Mul).map(|()| Target::Everything);
    }
    let first = cursor.identifier()?;
    if !cursor.take_token(&Token::Period) {
        return Ok(Target::Table(None, first));
    }
    if cursor.take_token(&Token::Mul) {
        return Ok(Target::Database(Some(first)));
    }
    Ok(Target::Table(Some(first), cursor.word()?))
}
