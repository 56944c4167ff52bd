//! The statements of XA transactions.

use super::cursor::Cursor;
use bytes::Bytes;
use sql_query::syntax::Token;
use sql_types::{Context, Error, Result};

const ID_BYTES_MAX: usize = 64;

pub enum Xa {
    Start { xid: Xid, resume: bool },
    End(Xid),
    Prepare(Xid),
    Commit { xid: Xid, one_phase: bool },
    Rollback(Xid),
    Recover { as_hex: bool },
}

/// Names a branch of a global transaction.
#[derive(Clone, PartialEq, Eq)]
pub struct Xid {
    pub global: Bytes,
    pub branch: Bytes,
    pub format: u64,
}

/// Reads what follows XA.
pub fn parse(cursor: &mut Cursor) -> Result<Xa> {
    let verbs = ["START", "BEGIN", "END", "PREPARE", "COMMIT", "ROLLBACK", "RECOVER"];
    let verb = cursor.expect_any(&verbs)?;
    if verb == "RECOVER" {
        return Ok(Xa::Recover { as_hex: cursor.take("CONVERT XID") });
    }
    let xid = xid(cursor)?;
    if cursor.take_any(&["JOIN", "SUSPEND"]).is_some() {
        return Err(Error::new(1398, "XAER_INVAL: Invalid arguments (or unsupported command)"));
    }
    Ok(match verb {
        "END" => Xa::End(xid),
        "PREPARE" => Xa::Prepare(xid),
        "COMMIT" => Xa::Commit { xid, one_phase: cursor.take("ONE PHASE") },
        "ROLLBACK" => Xa::Rollback(xid),
        _ => Xa::Start { xid, resume: cursor.take("RESUME") },
    })
}

fn xid(cursor: &mut Cursor) -> Result<Xid> {
    let mut xid = Xid { global: part(cursor)?, branch: Bytes::new(), format: 1 };
    if cursor.take_token(&Token::Comma) {
        xid.branch = part(cursor)?;
        if cursor.take_token(&Token::Comma) {
            // Connector/J writes the number in hexadecimal digits.
            xid.format = match cursor.peek() {
                Token::HexStringLiteral(digits) => {
                    let format = u64::from_str_radix(digits, 16).map_err(|_| cursor.error())?;
                    cursor.advance();
                    format
                }
                _ => cursor.number()?,
            };
        }
    }
    Ok(xid)
}

fn part(cursor: &mut Cursor) -> Result<Bytes> {
    let error = cursor.error();
    let is_binary =
        matches!(cursor.peek(), Token::HexStringLiteral(_) | Token::BitStringLiteral(_));
    let bytes = match is_binary {
        true => cursor.literal()?.to_bytes(&Context::default()),
        false => cursor.bytes()?.into(),
    };
    if bytes.len() > ID_BYTES_MAX { Err(error) } else { Ok(bytes) }
}
