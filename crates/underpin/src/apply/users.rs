//! The section `[users.NAME]`. All changes of a user are one `ACL SETUSER`.

use super::Redis;
use crate::report::Failed;
use crate::users::quota::milliseconds;
use base::Bytes;
use host::users::{rules, seal};
use kit::apply::{self, Change, Items, KeyKind, Section, Sections, Settings, expected};
use kit::cli::{Remote, escape};
use serde_json::{Map, Value};
use state::users::{DEFAULT, User, decode, words};
use std::collections::{BTreeMap, BTreeSet};

pub const NAME: &str = "users";
/// Each quota's key and rule.
const QUOTAS: [(&str, &str); 4] = [
    ("quota.connections", "maxconnections"),
    ("quota.requests", "maxrequests"),
    ("quota.bytes", "maxbytes"),
    ("quota.statement_time", "maxstatementms"),
];
const WITHOUT_RULES: [&str; 6] =
    ["resetkeys", "resetchannels", "allbuckets", "resetservices", "nocommands", "clearselectors"];

#[derive(Debug)]
pub struct Users<'a>(pub &'a Redis);

impl Users<'_> {
    fn all(&self) -> Result<BTreeMap<Bytes, User>, Failed> {
        Ok(decode(self.0.call(&["UNDERPIN.USERS"])?.bytes().unwrap_or_default()))
    }
}

impl Section for Users<'_> {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self) -> Vec<(&'static str, KeyKind)> {
        let own = [
            ("disabled", KeyKind::Kept),
            ("nopass", KeyKind::Kept),
            ("password", KeyKind::Secret),
            ("access_keys", KeyKind::Secret),
            ("rules", KeyKind::Prunable),
        ];
        own.into_iter().chain(QUOTAS.map(|(key, _)| (key, KeyKind::Prunable))).collect()
    }

    fn check_name(&self, name: &str) -> Result<(), String> {
        let is_valid = !name.is_empty() && !name.contains(|c: char| c == '\0' || c.is_whitespace());
        if is_valid { Ok(()) } else { Err("a user's name must not be empty or have spaces".into()) }
    }

    fn normalize(&self, _: &str, key: &str, value: &Value) -> Result<Value, String> {
        match key {
            "disabled" | "nopass" => Ok(apply::boolean(value)?.then_some(true).into()),
            "password" => passwords(value),
            "access_keys" => access_keys(value),
            "rules" => permissions(value).map(|user| rules_of(&user)),
            "quota.bytes" => Ok(quota(key, apply::bytes(value)?)),
            "quota.statement_time" if *value != 0 => {
                let text =
                    value.as_str().ok_or_else(|| expected(value, "a time such as \"30s\""))?;
                let ms = milliseconds(text)?;
                i64::try_from(ms)
                    .map(|_| quota(key, ms))
                    .map_err(|_| expected(value, "a shorter time"))
            }
            _ => Ok(quota(key, value.as_u64().ok_or_else(|| expected(value, "a whole number"))?)),
        }
    }

    fn read(&self, remote: &dyn Remote, wanted: Option<&Items>) -> Result<Items, Failed> {
        let mut users = self.all()?;
        users.entry(DEFAULT.into()).or_insert_with(User::anybody);
        let item = |user: User| {
            let name = String::from_utf8_lossy(&user.name).into_owned();
            let settings = describe(remote, &user, wanted.and_then(|it| it.get(&name)))?;
            Ok((name, settings))
        };
        users.into_values().map(item).collect()
    }

    fn check(&self, change: &Change, after: &Sections) -> Result<(), String> {
        if *change.value("nopass") == true && !change.value("password").is_null() {
            return Err("`nopass` is for a user without a password; write `password = []`".into());
        }
        let is_administrator = |user: &Settings| {
            let rules = user.get("rules").and_then(|it| parse(it).ok());
            !user.contains_key("disabled") && rules.is_some_and(|it| it.is_administrator())
        };
        match change.before.as_ref().is_some_and(is_administrator) {
            true if !after[NAME].values().any(is_administrator) => {
                Err("no administrator would be left; give a user the rules +@all and ~*".into())
            }
            _ => Ok(()),
        }
    }

    fn write(&self, _: &dyn Remote, change: &Change) -> Result<(), Failed> {
        if change.after.is_none() {
            return self.0.call(&["ACL", "DELUSER", &change.name]).map(drop);
        }
        let state = if change.value("disabled").is_null() { "on" } else { "off" };
        let mut words = Vec::from(["ACL", "SETUSER", &change.name, state].map(str::to_owned));
        if change.changed("password").or(change.changed("nopass")).is_some() {
            words
                .push(if change.value("nopass").is_null() { "resetpass" } else { "nopass" }.into());
            words.extend(texts(change.value("password")).map(|password| format!(">{password}")));
        }
        if let Some(keys) = change.changed("access_keys") {
            words.extend(
                pairs(change.old("access_keys")).map(|(id, _)| format!("noaccesskey:{id}")),
            );
            words.extend(pairs(keys).map(|(id, secret)| format!("accesskey:{id}:{secret}")));
        }
        if let Some(rules) = change.changed("rules") {
            let old = self.all()?.get(change.name.as_bytes()).map(rules_of).unwrap_or_default();
            let all = texts(rules).chain(texts(&old).filter(|rule| is_kept(rule, rules)));
            words.extend(WITHOUT_RULES.into_iter().chain(all).map(str::to_owned));
        }
        for (key, rule) in QUOTAS {
            let number = |value: &Value| match value.as_str() {
                Some(time) if key == "quota.statement_time" => milliseconds(time),
                _ => apply::bytes(value),
            };
            words.extend(
                change.changed(key).map(|it| format!("{rule}:{}", number(it).unwrap_or(0))),
            );
        }
        self.0.call(&words).map(drop)
    }

    fn holds_data(&self) -> bool {
        false
    }
}

/// A user's settings. Its secrets are compared with the wanted ones.
fn describe(
    remote: &dyn Remote,
    user: &User,
    wanted: Option<&Settings>,
) -> Result<Settings, Failed> {
    let is_compared = wanted.is_some();
    let wanted = |key: &str| wanted.and_then(|it| it.get(key)).unwrap_or(&Value::Null);
    // A password without verifiers does not work in MySQL and Kafka until it is set again.
    let has = |password: &str| {
        seal::prove(&user.seals, password.as_bytes())
            .is_some_and(|it| seal::verifier(&it).is_some())
    };
    let password = match wanted("password") {
        _ if user.seals.is_empty() => Value::Null,
        list if texts(list).count() == user.seals.len() && texts(list).all(has) => list.clone(),
        _ => true.into(),
    };
    let mut keys = Map::new();
    for (id, stored) in &user.access_keys {
        let secret = &wanted("access_keys")[id];
        let is_same = match secret.as_str() {
            Some(_) if stored.starts_with("$sealed") => {
                let path = format!("/v1/files/keys/{}/check", escape(id));
                remote.http("POST", &path, Some(secret))?.json()? == true
            }
            plain => plain == Some(stored.as_str()),
        };
        keys.insert(id.clone(), if is_same { secret.clone() } else { true.into() });
    }
    let quotas = user.quota.rules().filter_map(|(rule, number)| {
        QUOTAS.iter().find(|it| it.1 == rule).map(|(key, _)| (*key, quota(key, number)))
    });
    let rules = rules_of(user);
    let rules = texts(&rules).filter(|rule| !(is_compared && is_kept(rule, wanted("rules"))));
    let rules = Vec::from_iter(rules);
    let own = [
        ("disabled", (!user.on).then_some(true).into()),
        // Setting a password ends this.
        ("nopass", (user.open && wanted("password").is_null()).then_some(true).into()),
        ("password", password),
        ("access_keys", (!keys.is_empty()).then_some(keys).into()),
        ("rules", (!rules.is_empty()).then_some(rules).into()),
    ];
    Ok(apply::settings(own.into_iter().chain(quotas)))
}

fn quota(key: &str, number: u64) -> Value {
    match key {
        _ if number == 0 => Value::Null,
        "quota.bytes" => apply::size(number),
        "quota.statement_time" if number.is_multiple_of(1000) => {
            format!("{}s", number / 1000).into()
        }
        "quota.statement_time" => format!("{number}ms").into(),
        _ => number.into(),
    }
}

/// One password or several, as a list.
fn passwords(value: &Value) -> Result<Value, String> {
    let list = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    let all: Option<BTreeSet<&str>> = list.iter().map(Value::as_str).collect();
    let all = all.ok_or("expected { env = \"NAME\" }, { file = \"PATH\" } or a list of these")?;
    Ok((!all.is_empty()).then(|| Value::from_iter(all)).into())
}

fn access_keys(value: &Value) -> Result<Value, String> {
    let keys = value.as_object().filter(|keys| keys.values().all(Value::is_string));
    let keys = keys.ok_or("expected a secret for each ID: access_keys.ID = { env = \"NAME\" }")?;
    for (id, secret) in pairs(value) {
        let mut user = User::default();
        if user.take(format!("accesskey:{id}:{secret}").as_bytes()).is_err() || id.contains(':') {
            return Err(format!("{id}: {}", state::users::RuleError::AccessKey.text()));
        }
    }
    Ok((!keys.is_empty()).then(|| value.clone()).into())
}

/// A user with these rules, all of which are spelled right.
fn permissions(value: &Value) -> Result<User, String> {
    let user = parse(value)?;
    for pattern in user.service_patterns().map(|it| String::from_utf8_lossy(it)) {
        rules::check(crate::services::ALL, &pattern)
            .map_err(|why| format!("`%S~{pattern}`: {why}"))?;
    }
    Ok(user)
}

fn parse(value: &Value) -> Result<User, String> {
    if !value.as_array().is_some_and(|list| list.iter().all(Value::is_string)) {
        return Err("expected a list such as [\"~shop:*\", \"+@read\"]".into());
    }
    let line = Vec::from_iter(texts(value).flat_map(str::split_whitespace)).join(" ");
    let mut user = User::default();
    for word in words(line.as_bytes()) {
        if word.starts_with(b">") || word.starts_with(b"accesskey:") {
            return Err("secrets belong in the keys `password` and `access_keys`".into());
        }
        let taken = if word.starts_with(b"(") { user.take(word) } else { user.root.take(word) };
        taken.and_then(|()| gateway::resp::check_commands_exist(word)).map_err(|why| {
            format!("`{}` is no permission: {}", String::from_utf8_lossy(word), why.text())
        })?;
    }
    Ok(user)
}

/// A user's rules as it shows them, without those that every new user has.
fn rules_of(user: &User) -> Value {
    let (root, selectors) = (user.root.clone(), user.selectors.clone());
    let line = User { root, selectors, ..User::new(b"-") }.line();
    let all =
        words(&line).into_iter().skip("user - off".split(' ').count()).map(String::from_utf8_lossy);
    let rules = Vec::from_iter(all.filter(|word| word != "resetchannels" && word != "-@all"));
    (!rules.is_empty()).then_some(rules).into()
}

/// Whether a rule stays although the `wanted` ones lack it. Removing an account's lock or host would
/// open it, so only another rule of the same kind replaces such an attribute.
fn is_kept(rule: &str, wanted: &Value) -> bool {
    attribute(rule).is_some_and(|kind| texts(wanted).all(|it| attribute(it) != Some(kind)))
}

/// The kind of a rule that describes a MySQL account and allows nothing.
fn attribute(rule: &str) -> Option<&str> {
    let rest = rule.strip_prefix("%S~mysql:")?;
    match rest.split_once(':')?.0 {
        "host" | "ignoredhost" => Some("host"),
        "account" => Some(rest),
        kind @ ("name" | "require" | "password" | "copiedfrom") => Some(kind),
        _ => None,
    }
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// The IDs and secrets of access keys. A secret that is not known is empty.
fn pairs(keys: &Value) -> impl Iterator<Item = (&String, &str)> {
    keys.as_object().into_iter().flatten().map(|(id, it)| (id, it.as_str().unwrap_or_default()))
}
