//! `underpin user key`: the access keys of S3 and RocketMQ clients.

use super::line;
use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, list, put, say};
use client::{Client, Command};
use host::users::seal;
use state::users::{Users, decode};

/// Manage access keys, with which S3 and RocketMQ clients act as a user
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Create an access key, and show its secret this once
    Create {
        /// The user whose permissions the key has
        user: String,
        #[command(flatten)]
        connect: Connect,
    },
    /// List the IDs of access keys with their users
    List {
        /// Only the keys of this user
        user: Option<String>,
        #[command(flatten)]
        connect: Connect,
    },
    /// Delete an access key
    Delete {
        /// Its ID
        id: String,
        #[command(flatten)]
        connect: Connect,
    },
}

/// Runs the command.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::Create { user, connect } => {
            let mut client = connect.client(0)?;
            line(&mut client, user)?;
            let id = format!("UP{}", draw::<18>(b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"));
            let secret = draw::<40>(b"abcdefghijklmnopqrstuvwxyz234567");
            change(&mut client, user.as_bytes(), &format!("accesskey:{id}:{secret}"))?;
            say("the secret is shown once:");
            put(&format!("AWS_ACCESS_KEY_ID={id}\nAWS_SECRET_ACCESS_KEY={secret}"))
        }
        Verb::List { user: wanted, connect } => {
            let mut client = connect.client(0)?;
            wanted.iter().try_for_each(|name| line(&mut client, name).map(drop))?;
            let mut users = users(&mut client)?;
            users.retain(|name, _| wanted.as_ref().is_none_or(|wanted| name == wanted));
            for (name, user) in users {
                let name = String::from_utf8_lossy(&name);
                user.access_keys.keys().try_for_each(|id| list(&format!("{id} {name}")))?;
            }
            Ok(())
        }
        Verb::Delete { id, connect } => {
            let mut client = connect.client(0)?;
            let owner =
                users(&mut client)?.into_values().find(|it| it.access_keys.contains_key(id));
            let owner = owner.ok_or_else(|| {
                Failed::new(Exit::No, format!("there is no access key `{id}`"))
                    .help("`underpin user key list` shows the keys")
            })?;
            change(&mut client, &owner.name, &format!("noaccesskey:{id}"))
        }
    }
}

fn users(client: &mut Client) -> Result<Users, Failed> {
    let row = client.call(&Command::read(["UNDERPIN.USERS"])).map_err(Failed::call)?;
    Ok(decode(row.bytes().unwrap_or_default()))
}

fn change(client: &mut Client, user: &[u8], rule: &str) -> Done {
    let words = [b"ACL", &b"SETUSER"[..], user, rule.as_bytes()].map(base::Bytes::copy_from_slice);
    client.call(&Command::repeatable(words)).map(drop).map_err(Failed::call)
}

fn draw<const N: usize>(alphabet: &[u8; 32]) -> String {
    seal::random::<N>().iter().map(|byte| char::from(alphabet[usize::from(byte % 32)])).collect()
}
