//! Logins with access keys. A client signs the metadata `x-mq-date-time` with HMAC-SHA1.

use crate::error::Result;
use crate::proto::Code;
use axum::http::request::Parts;
use hmac::{Hmac, KeyInit, Mac};
use kit::{Caller, Connection, Context, Credentials, Denied, LoginKind};

const LOGIN: LoginKind = LoginKind::Request("rocketmq");

pub async fn login(context: &Context, head: &Parts) -> Result<Caller> {
    let connection = head.extensions.get::<Connection>().ok_or(Denied::Login)?;
    let field = |name| {
        let mut fields = header(head, "authorization").split([' ', ',']);
        fields.find_map(|field| field.strip_prefix(name)).unwrap_or_default()
    };
    let users = context.users();
    let login = match users.access_key(field("Credential=")).await? {
        Some(key) => {
            // The time is not compared with ours: Python's client sends its local time as UTC.
            let valid = is_signed(&key.secret, header(head, "x-mq-date-time"), field("Signature="));
            let login = context.finish_login(LOGIN, connection, &key.user, valid).await;
            login.and_then(|caller| caller.of_incarnation(key.incarnation))
        }
        // Python's client signs even without credentials, and any key will do for an open cluster.
        None => context.login_as(LOGIN, connection, Credentials::None).await,
    };
    login.map_err(|denied| match denied {
        Denied::Login => Code::Unauthorized
            .because("the access key is missing or wrong; see underpin user key create"),
        other => other.into(),
    })
}

pub fn header<'a>(head: &'a Parts, name: &str) -> &'a str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn is_signed(secret: &str, text: &str, digits: &str) -> bool {
    let mac = Hmac::<sha1::Sha1>::new_from_slice(secret.as_bytes()).expect("a key has any length");
    hex_simd::decode_to_vec(digits)
        .is_ok_and(|signature| mac.chain_update(text).verify_slice(&signature).is_ok())
}
