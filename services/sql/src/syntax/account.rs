//! The statements about users and their privileges.

use super::cursor::Cursor;
use sql_query::syntax::Token;
use sql_types::{Error, Result};

pub enum Account {
    Create {
        users: Vec<(User, Option<Vec<u8>>)>,
        if_not_exists: bool,
        max_connections: Option<u64>,
    },
    SetPasswords {
        users: Vec<(User, Option<Vec<u8>>)>,
        if_exists: bool,
        max_connections: Option<u64>,
    },
    Drop {
        users: Vec<User>,
        if_exists: bool,
    },
    Grant(Grant),
    Revoke(Grant),
}

pub struct User {
    /// `None` for CURRENT_USER.
    pub name: Option<String>,
    pub host: Option<String>,
}

pub struct Grant {
    /// In upper case, such as `CREATE VIEW`. ALL PRIVILEGES is `ALL`.
    pub privileges: Vec<String>,
    pub target: Target,
    pub users: Vec<User>,
}

/// What a privilege applies to.
pub enum Target {
    Everything,
    /// `None` is the current database.
    Database(Option<String>),
    Table(Option<String>, String),
}

pub fn user(cursor: &mut Cursor) -> Result<User> {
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
pub fn create(cursor: &mut Cursor) -> Result<Account> {
    let if_not_exists = cursor.take("IF NOT EXISTS");
    let users = identified_users(cursor)?;
    Ok(Account::Create { users, if_not_exists, max_connections: options(cursor)? })
}

/// Reads what follows ALTER USER.
pub fn alter(cursor: &mut Cursor) -> Result<Account> {
    let if_exists = cursor.take("IF EXISTS");
    let users = identified_users(cursor)?;
    Ok(Account::SetPasswords { users, if_exists, max_connections: options(cursor)? })
}

/// Reads what follows DROP USER.
pub fn drop(cursor: &mut Cursor) -> Result<Account> {
    let if_exists = cursor.take("IF EXISTS");
    Ok(Account::Drop { users: cursor.list(user)?, if_exists })
}

/// Reads what follows SET PASSWORD.
pub fn set_password(cursor: &mut Cursor) -> Result<Account> {
    let user = if cursor.take("FOR") { user(cursor)? } else { User { name: None, host: None } };
    cursor.expect_token(&Token::Eq)?;
    Ok(Account::SetPasswords {
        users: vec![(user, Some(cursor.bytes()?))],
        if_exists: false,
        max_connections: None,
    })
}

/// Reads what follows GRANT, whose `preposition` is TO, or REVOKE, whose is FROM.
pub fn grant(cursor: &mut Cursor, preposition: &str) -> Result<Grant> {
    let privileges = cursor.list(privilege)?;
    let target = if cursor.take("ON") {
        target(cursor)?
    } else if preposition == "FROM" && privileges[0] == "ALL" {
        Target::Everything
    } else {
        return Err(Error::unsupported("roles"));
    };
    cursor.expect(preposition)?;
    let users = cursor.list(user)?;
    let mut privileges = privileges;
    if cursor.take("WITH GRANT OPTION") {
        privileges.push("GRANT OPTION".into());
    }
    Ok(Grant { privileges, target, users })
}

fn identified_users(cursor: &mut Cursor) -> Result<Vec<(User, Option<Vec<u8>>)>> {
    cursor.list(|cursor| Ok((user(cursor)?, password(cursor)?)))
}

/// Reads the options of accounts, and returns the value of MAX_USER_CONNECTIONS.
fn options(cursor: &mut Cursor) -> Result<Option<u64>> {
    let defaults = ["REQUIRE NONE", "PASSWORD EXPIRE NEVER", "PASSWORD EXPIRE DEFAULT"];
    while cursor.take_any(&defaults).is_some() {}
    let most = cursor.take("WITH MAX_USER_CONNECTIONS").then(|| cursor.number()).transpose()?;
    while cursor.take_any(&defaults).is_some() {}
    match cursor.keyword() {
        option if option.is_empty() => Ok(most),
        option => Err(Error::unsupported(format!("the account option {option}"))),
    }
}

fn password(cursor: &mut Cursor) -> Result<Option<Vec<u8>>> {
    if !cursor.take("IDENTIFIED") {
        return Ok(None);
    }
    if cursor.take("WITH") {
        let plugin = cursor.word_or_string()?.to_lowercase();
        if !matches!(&*plugin, "caching_sha2_password" | "mysql_native_password") {
            return Err(Error::unsupported(format!("the authentication plugin {plugin}")));
        }
    }
    if cursor.sees("AS") || cursor.sees("BY RANDOM") {
        return Err(Error::unsupported("hashed and random passwords"));
    }
    cursor.take("BY").then(|| cursor.bytes()).transpose()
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
