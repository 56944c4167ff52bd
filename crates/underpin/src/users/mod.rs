//! `underpin user`: users and their permissions.

mod access_keys;
pub mod quota;

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put, say};
use client::{Client, Command, Value};
use std::path::PathBuf;

/// Manage users and their permissions, for all protocols
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// List the users with their rules
    List(List),
    /// Show a user's rules
    Show(Show),
    /// Create a user, or change its permissions
    ///
    /// The rules are those of Redis' ACL: `~app:*` for keys, `+@read` for categories, `+set` for
    /// commands and `&news` for channels. They add to the user's rules, and `reset` removes all.
    ///
    /// `%L~jobs*` allows locks, `%I~orders` namespaces of IDs, `%T~/app*` paths of the tree, and
    /// `%V~/app*` only reading those paths. `~*` allows all of these. Requests of the tree count as
    /// the command `underpin.tree`, in the category `@read` or `@write`.
    ///
    /// `%B~orders` limits the rules about keys to that key bucket, and `%B~3` to that database.
    /// `allbuckets` removes the limit. Rules in parentheses are a separate set of permissions, such
    /// as `(%B~logs %R~* +@read)`.
    ///
    /// `%S~SERVICE:ACTION:RESOURCE` allows actions in a service, for example `%S~schemas:read:*`.
    /// `resetservices` removes these rules. A user with `+@all ~*` may use every service.
    ///
    /// A user who may see only some keys can list them with a pattern: `SCAN 0 MATCH app:*`.
    Set(Set),
    /// Create a token for HTTP's `Authorization: Bearer`, and show it this once
    ///
    /// It is `NAME:SECRET`, where the secret is one more password of that user.
    /// `underpin user set NAME '<SECRET'` revokes it.
    Token(Show),
    #[command(subcommand)]
    Key(access_keys::Verb),
    Quota(quota::Quota),
    /// Delete users; their connections end
    Delete(Delete),
}

/// `underpin user list`
#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    connect: Connect,
}

/// `underpin user show` and `token`
#[derive(Debug, clap::Args)]
pub struct Show {
    /// The user's name
    name: String,
    #[command(flatten)]
    connect: Connect,
}

/// `underpin user set`
#[derive(Debug, clap::Args)]
pub struct Set {
    /// The user's name
    name: String,
    /// The rules to apply, in order
    #[arg(allow_hyphen_values = true, value_name = "RULE")]
    rules: Vec<String>,
    /// Replace the user's passwords with the first line of this file
    #[arg(long, value_name = "FILE", conflicts_with = "generate")]
    new_password_file: Option<PathBuf>,
    /// Replace the user's passwords with a random one, and show it this once
    #[arg(long)]
    generate: bool,
    #[command(flatten)]
    connect: Connect,
}

/// `underpin user delete`
#[derive(Debug, clap::Args)]
pub struct Delete {
    /// The users' names
    #[arg(required = true)]
    names: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

/// Carries it out.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::List(args) => {
            let mut client = args.connect.client(0)?;
            lines(&mut client)?.iter().try_for_each(|line| crate::report::list(line))
        }
        Verb::Show(args) => put(&line(&mut args.connect.client(0)?, &args.name)?),
        Verb::Token(args) => token(args),
        Verb::Key(verb) => access_keys::run(verb),
        Verb::Quota(args) => quota::run(args),
        Verb::Set(args) => set(args),
        Verb::Delete(args) => {
            let mut client = args.connect.client(0)?;
            let words = ["ACL", "DELUSER"].into_iter().chain(args.names.iter().map(String::as_str));
            let answer = client.call(&Command::repeatable(words)).map_err(Failed::call)?;
            match answer.integer() {
                Some(0) => Err(nobody(&args.names.join(", "))),
                _ => Ok(()),
            }
        }
    }
}

fn nobody(name: &str) -> Failed {
    Failed::new(Exit::No, format!("there is no user `{name}`"))
        .help("`underpin user list` shows who there is")
}

/// All users with their rules, without their passwords.
fn lines(client: &mut Client) -> Result<Vec<String>, Failed> {
    let answer = client.call(&Command::read(["ACL", "LIST"])).map_err(Failed::call)?;
    let Value::Array(lines) = answer else { return Ok(Vec::new()) };
    let words = |line: &Value| {
        let line = line.text().unwrap_or_default().to_owned();
        let words = line.split(' ').skip(1).filter(|word| !word.starts_with('#'));
        words.collect::<Vec<_>>().join(" ")
    };
    Ok(lines.iter().map(words).collect())
}

/// One user with its rules.
fn line(client: &mut Client, name: &str) -> Result<String, Failed> {
    let found = lines(client)?.into_iter().find(|line| line.split(' ').next() == Some(name));
    found.ok_or_else(|| nobody(name))
}

fn draw(client: &mut Client) -> Result<String, Failed> {
    let drawn = client.call(&Command::read(["ACL", "GENPASS"])).map_err(Failed::call)?;
    let drawn = drawn.text().map(str::to_owned);
    drawn.ok_or_else(|| Failed::new(Exit::No, "the server answered ACL GENPASS with no password"))
}

fn token(Show { name, connect }: &Show) -> Done {
    if name.contains(':') {
        let what = format!(
            "`{name}` contains a colon, which HTTP Basic authentication cannot \
                 carry"
        );
        return Err(Failed::new(Exit::Usage, what).help("make a user without one"));
    }
    let mut client = connect.client(0)?;
    if line(&mut client, name)?.split(' ').nth(2) == Some("nopass") {
        let what = format!(
            "`{name}` needs no password, and a token would lock out the clients \
                 that send none"
        );
        return Err(
            Failed::new(Exit::No, what).help("give it one first: `underpin user set --generate`")
        );
    }
    let secret = draw(&mut client)?;
    let rule = format!(">{secret}");
    client.call(&Command::repeatable(["ACL", "SETUSER", name, &rule])).map_err(Failed::call)?;
    say("this token is shown once:");
    put(&format!("{name}:{secret}"))
}

fn set(args: &Set) -> Done {
    let mut client = args.connect.client(0)?;
    let password = match &args.new_password_file {
        Some(path) => {
            let text =
                crate::text::read(path).map_err(|error| Failed::file("read", path, &error))?;
            let line = text.lines().next().unwrap_or_default().to_owned();
            if line.is_empty() {
                let what = format!("`{}` has no password in its first line", path.display());
                return Err(Failed::new(Exit::Usage, what));
            }
            Some(line)
        }
        None if args.generate => Some(draw(&mut client)?),
        None => None,
    };
    let mut words = vec!["ACL".to_owned(), "SETUSER".to_owned(), args.name.clone()];
    if let Some(password) = &password {
        words.extend(["on".to_owned(), "resetpass".to_owned(), format!(">{password}")]);
    }
    words.extend(args.rules.iter().cloned());
    client.call(&Command::repeatable(words)).map_err(Failed::call)?;
    if let Some(password) = password.filter(|_| args.generate) {
        say("this password is shown once:");
        put(&password)?;
    }
    Ok(())
}
