//! What a new machine needs to know of a cluster that it joins, as one word.
//!
//! ```text
//! underpin2.eyJjbHVzdGVyIjoi…          JSON in base64: cluster, secrets, endpoints, settings
//! ```

use super::inherited::Inherited;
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

/// Its number rises when an earlier `node join` would drop a part of the token.
const PREFIX: &str = "underpin2.";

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
    /// Their settings.
    pub inherited: Inherited,
    /// Whether other machines reach their Redis port without TLS.
    pub opens_resp: bool,
    /// Where clients reach its nodes.
    pub endpoints: Vec<String>,
    /// Whether they take links by TLS only.
    pub tls: bool,
    /// If clients reach the cluster only with TLS, the listeners with which a new node serves them in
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
    let tls = config.peer_tls.as_ref().is_some_and(|tls| tls.required);
    let inherited = Inherited::of(&args.from.loaded()?, &config)?;
    let (secret, opens_resp) = (config.secret, !config.resp.is_loopback());
    put(&Token { cluster, secret, inherited, opens_resp, endpoints, tls, settings }.write())?;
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
    let setting = |(name, Address { host, port }): (&&str, &Address)| {
        let everywhere = if host.contains(':') { "[::]" } else { "0.0.0.0" };
        format!("tls.{name}={everywhere}:{port}")
    };
    listeners.map(setting).collect()
}

impl Token {
    /// What clients must say.
    pub fn password(&self) -> Option<String> {
        match self.inherited.values.get("auth.password") {
            Some(crate::config::Value::Secret(password)) => Some(password.clone()),
            _ => None,
        }
    }

    fn write(&self) -> String {
        let Token { cluster, secret, inherited, opens_resp, endpoints, tls, settings } = self;
        let text = json!({
            "cluster": cluster, "secret": secret, "endpoints": endpoints, "tls": tls,
            "settings": settings, "opens_resp": opens_resp, "inherited": inherited.to_json(),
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
        let other_release = || wrong("another release has made it; use this one on both machines");
        if text.starts_with("underpin1.") {
            return Err(other_release());
        }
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
        let (tls, opens_resp) = (json["tls"] == true, json["opens_resp"] == true);
        match (word("cluster"), word("secret"), Inherited::from_json(&json["inherited"])) {
            (Some(cluster), Some(secret), Some(inherited)) if !endpoints.is_empty() => {
                Ok(Token { cluster, secret, inherited, opens_resp, endpoints, tls, settings })
            }
            _ => Err(other_release()),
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
            inherited: Inherited {
                values: ["auth.password=a b", "audit.rotate_bytes=1MiB", "proxies.trusted=::1,::2"]
                    .map(|flag| crate::config::parse_override(flag).unwrap())
                    .into(),
                files: [("secrets.key_file", "cd\nef\n".into())].into(),
                audit: Some("audit.log".into()),
            },
            opens_resp: false,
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
