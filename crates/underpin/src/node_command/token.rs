//! What a new machine needs to know of a cluster that it joins, as one word.
//!
//! ```text
//! underpin1.eyJjbHVzdGVyIjoi…          JSON in base64: cluster, secrets, endpoints, TLS
//! ```

use crate::cli::Done;
use crate::config::{Address, Config};
use crate::config_command::From;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put, say};
use crate::status::ask;
use base::base64;
use client::Client;
use serde_json::{Value, json};
use std::io::IsTerminal;

const PREFIX: &str = "underpin1.";

/// Print the secret token that a new machine needs to join
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    from: From,
    #[command(flatten)]
    connect: Connect,
}

/// What is in a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// The cluster's id.
    pub cluster: String,
    /// What its nodes prove to each other.
    pub secret: String,
    /// The text of their file of keys for stored secrets, if they have one.
    pub keys: Option<String>,
    /// Whether their metrics need a login.
    pub metrics_need_login: bool,
    /// What clients must say.
    pub password: Option<String>,
    /// Where clients reach its nodes.
    pub endpoints: Vec<String>,
    /// Whether they take links by TLS only.
    pub tls: bool,
    /// If clients reach the cluster only with TLS, the settings with which a new node serves them in
    /// the same way, as for `--set`. Otherwise there are none.
    pub settings: Vec<String>,
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let config = args.from.config()?;
    let mut options = args.connect.options(0)?;
    options.password = options.password.or_else(|| config.password.clone());
    let mut endpoints = options.endpoints.clone();
    let status = ask(&mut Client::new(options))?;
    let settings = client_settings(&config);
    let scheme = if settings.is_empty() { "" } else { "rediss://" };
    for node in status["nodes"].as_array().into_iter().flatten() {
        let address = node["client_address"].as_str().unwrap_or_default();
        let endpoint = format!("{scheme}{address}");
        if !address.is_empty() && !endpoints.contains(&endpoint) {
            endpoints.push(endpoint);
        }
    }
    if !settings.is_empty() {
        // The plain port is on loopback, where the new machine would find itself.
        endpoints.retain(|endpoint| endpoint.starts_with(scheme));
    }
    let cluster = config.cluster.to_string();
    let tls = config.peer_tls.is_some_and(|tls| tls.required);
    let (secret, password) = (config.secret, config.password);
    let keys = Some(config.security.keys.to_file()).filter(|text| !text.is_empty());
    let metrics_need_login = config.security.metrics_need_login;
    put(&Token { cluster, secret, keys, metrics_need_login, password, endpoints, tls, settings }
        .write())?;
    if std::io::stdout().is_terminal() {
        say("\nAnyone with this token can join the cluster and read all its data. On the new \
             machine:");
        say("  underpin node join TOKEN");
    }
    Ok(())
}

/// See [`Token::settings`]. A cluster that asks for clients' certificates is set up by hand.
fn client_settings(config: &Config) -> Vec<String> {
    let Some(tls) = config.tls.as_ref().filter(|tls| tls.files.client_ca.is_none()) else {
        return Vec::new();
    };
    let is_open = tls.listeners.get("resp").is_some_and(|address| !address.is_loopback());
    let is_advertised = config.resp_advertised.as_ref().is_some_and(|it| !it.is_loopback());
    if !is_open || !is_advertised || !config.resp.is_loopback() {
        return Vec::new();
    }
    let listeners = tls.listeners.iter().filter(|(_, address)| !address.is_loopback());
    let mut settings = Vec::new();
    for (name, Address { host, port }) in listeners {
        let everywhere = if host.contains(':') { "[::]" } else { "0.0.0.0" };
        settings.push(format!("tls.{name}={everywhere}:{port}"));
        match *name {
            "http" => settings.push("listen.http_open_to=anyone".into()),
            "zookeeper" if !config.login_required => {
                settings.push("listen.zookeeper_open_to=anyone".into());
            }
            _ => {}
        }
    }
    settings.extend(config.login_required.then(|| "auth.login=required".into()));
    let hosts = config.services.get("sql").and_then(|sql| sql.choices.get("account_hosts"));
    settings.extend(hosts.map(|hosts| format!("sql.account_hosts={hosts}")));
    settings
}

impl Token {
    fn write(&self) -> String {
        let Token { cluster, secret, keys, metrics_need_login, password, endpoints, tls, settings } =
            self;
        let text = json!({
            "cluster": cluster, "secret": secret, "password": password, "endpoints": endpoints,
            "tls": tls, "settings": settings, "keys": keys, "metrics_need_login": metrics_need_login,
        });
        format!("{PREFIX}{}", base64::encode(text.to_string().as_bytes()))
    }

    /// Reads one as people paste it: with white space around it and line breaks in it.
    pub fn read(text: &str) -> Result<Token, Failed> {
        let text: String = text.split_whitespace().collect();
        let wrong = |why: &str| {
            Failed::new(Exit::Usage, format!("that is not a join token: {why}"))
                .help("`underpin node token`, run on a node of the cluster, prints one")
        };
        let Some(coded) = text.strip_prefix(PREFIX) else {
            return Err(wrong(&format!("it does not begin with `{PREFIX}`")));
        };
        let json = base64::decode(coded).and_then(|json| String::from_utf8(json).ok());
        let json: Value = json
            .and_then(|json| serde_json::from_str(&json).ok())
            .ok_or_else(|| wrong("it is damaged; copy all of it, up to its last letter"))?;
        let word = |name: &str| json[name].as_str().map(str::to_owned);
        let words = |name: &str| -> Vec<String> {
            let items = json[name].as_array().into_iter().flatten();
            items.filter_map(|item| item.as_str().map(str::to_owned)).collect()
        };
        let (endpoints, settings) = (words("endpoints"), words("settings"));
        let tls = json["tls"] == true;
        match (word("cluster"), word("secret")) {
            (Some(cluster), Some(secret)) if !endpoints.is_empty() => {
                let (password, keys) = (word("password"), word("keys"));
                let metrics_need_login = json["metrics_need_login"] == true;
                Ok(Token {
                    cluster,
                    secret,
                    keys,
                    metrics_need_login,
                    password,
                    endpoints,
                    tls,
                    settings,
                })
            }
            _ => Err(wrong("it is of another version")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_as_people_paste_it_and_a_piece_of_one_is_refused() {
        let token = Token {
            cluster: "00".into(),
            secret: "ab".into(),
            keys: Some("cd\nef\n".into()),
            metrics_need_login: true,
            password: None,
            endpoints: vec!["db1:6379".into()],
            tls: true,
            settings: vec!["tls.resp=0.0.0.0:6380".into()],
        };
        let text = token.write();
        let (start, end) = text.split_at(text.len() / 2);
        assert_eq!(Token::read(&format!("  {start}\r\n{end}\n")).unwrap(), token);
        for (wrong, why) in
            [(start, "damaged"), ("hello", "does not begin"), ("", "does not begin")]
        {
            let said = Token::read(wrong).unwrap_err().what;
            assert!(said.contains(why), "{wrong}: {said}");
        }
    }
}
