//! Policies of buckets and sessions: statements that allow or deny actions on resources.
//!
//! Whatever is not understood is refused when a policy is stored, because ignoring a part would
//! grant more than its author meant.

use super::conditions::Condition;
use super::facts::{Facts, Key};
use super::pattern::Pattern;
use super::{one_or_many, policy_actions, wildcard_matches};
use crate::error::{Code, Error, Result};
use serde_json::Value;

const BYTES_MAX: usize = 20 << 10;
const ARN_PREFIX: &str = "arn:aws:s3:::";

/// The variants are ordered by precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    Allow,
    Deny,
}

#[derive(Debug)]
pub struct Policy(Vec<Statement>);

#[derive(Debug)]
struct Statement {
    effect: Effect,
    principals: Selection<Principal>,
    /// Patterns in lower case.
    actions: Selection<String>,
    /// Patterns of `BUCKET` or `BUCKET/KEY`, each with its text.
    resources: Selection<(Pattern, String)>,
    conditions: Vec<Condition>,
}

/// A field such as `Action`, or its opposite such as `NotAction`.
#[derive(Debug)]
struct Selection<T> {
    items: Vec<T>,
    is_negated: bool,
}

#[derive(Debug)]
enum Principal {
    /// Also a client without a login.
    Everyone,
    /// One to whom something is granted.
    User(String),
    /// The users whose names match a pattern.
    Users(String),
}

impl Policy {
    /// Reads the policy of a bucket. Without one, it is that of a session, which has no principals.
    pub fn parse(json: &str, bucket: Option<&str>) -> Result<Policy> {
        if json.len() > BYTES_MAX {
            return Err(malformed("it is longer than 20 KiB"));
        }
        let document: Value = serde_json::from_str(json).map_err(|e| malformed(&e.to_string()))?;
        let statements = one_or_many(&document["Statement"]);
        if statements.is_empty() {
            return Err(malformed("it has no Statement"));
        }
        statements.iter().map(|it| Statement::parse(it, bucket)).collect::<Result<_>>().map(Policy)
    }

    /// Checks a policy that is about to be stored. Parts that would be ignored are refused only
    /// here, because a stored policy that cannot be parsed would close its bucket.
    pub fn check_new(json: &str, bucket: Option<&str>) -> Result<Policy> {
        let policy = Policy::parse(json, bucket)?;
        policy.0.iter().try_for_each(|it| it.check_denies(bucket))?;
        policy.0.iter().try_for_each(Statement::check_conditions)?;
        let document: Value = serde_json::from_str(json).unwrap_or_default();
        check_fields(json, &document)?;
        for statement in one_or_many(&document["Statement"]) {
            check_principal(&statement["Principal"])?;
            check_principal(&statement["NotPrincipal"])?;
        }
        Ok(policy)
    }

    /// What the policy says about a request on `BUCKET` or `BUCKET/KEY`, if anything.
    pub fn effect(&self, facts: &Facts, resource: &str) -> Option<Effect> {
        let action = facts.action.to_ascii_lowercase();
        let applies = |statement: &&Statement| {
            let holds = |condition: &Condition| match condition.key.is_checked_elsewhere(facts) {
                true => statement.effect == Effect::Allow,
                false if condition.key.is_unknown(facts) => statement.effect == Effect::Deny,
                false => condition.holds(facts),
            };
            statement.principals.includes(|principal| principal.includes(facts.user))
                && statement.actions.includes(|pattern| wildcard_matches(pattern, &action))
                && statement.resources.includes(|it| it.0.matches(resource, facts.user))
                && statement.conditions.iter().all(holds)
        };
        self.0.iter().filter(applies).map(|statement| statement.effect).max()
    }

    /// The names that it allows something, or exempts from a `Deny`.
    pub fn grantees(&self) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .flat_map(|statement| &statement.principals.items)
            .filter_map(Principal::grantee)
    }

    /// Takes a name out of those.
    pub fn remove_grantee(&mut self, name: &str) {
        for statement in &mut self.0 {
            statement.principals.items.retain(|principal| principal.grantee() != Some(name));
        }
    }

    /// Whether it allows anything to all clients without a login, wherever they are.
    pub fn is_public(&self) -> bool {
        self.0.iter().any(|statement| {
            statement.effect == Effect::Allow
                && statement.principals.includes(|principal| principal.includes(None))
                && !statement.conditions.iter().any(Condition::excludes_the_public)
        })
    }

    /// Whether a condition asks for the tags of an existing object.
    pub fn reads_tags(&self) -> bool {
        let mut conditions = self.0.iter().flat_map(|statement| &statement.conditions);
        conditions.any(|condition| matches!(condition.key, Key::ExistingTag(_)))
    }
}

impl Statement {
    fn parse(statement: &Value, bucket: Option<&str>) -> Result<Statement> {
        const BASIC: [&str; 5] = ["Sid", "Effect", "Principal", "Action", "Resource"];
        const EXTENDED: [&str; 4] = ["Condition", "NotPrincipal", "NotAction", "NotResource"];
        let fields = statement.as_object().ok_or_else(|| malformed("a Statement is no object"))?;
        let others = Vec::from_iter(fields.keys().filter(|field| !BASIC.contains(&field.as_str())));
        if let Some(other) = others.iter().find(|field| !EXTENDED.contains(&field.as_str())) {
            return Err(malformed(&format!("a Statement has the unknown field {other}")));
        }
        let effect = match statement["Effect"].as_str() {
            Some("Allow") => Effect::Allow,
            Some("Deny") => Effect::Deny,
            _ => return Err(malformed("Effect must be Allow or Deny")),
        };
        let principals = match bucket {
            Some(_) => Statement::parse_principals(statement, effect)?,
            None if fields.keys().any(|field| field.ends_with("Principal")) => {
                return Err(malformed("the policy of a session has no Principal"));
            }
            None => Selection { items: vec![Principal::Everyone], is_negated: false },
        };
        let actions = Selection::parse(statement, "Action", |action| {
            (action == "*" || action.starts_with("s3:")).then(|| action.to_ascii_lowercase())
        })?;
        let resources = Selection::parse(statement, "Resource", |arn| {
            let resource = if arn == "*" { arn } else { arn.strip_prefix(ARN_PREFIX)? };
            let name = resource.split('/').next()?;
            let fits = bucket.is_none_or(|bucket| wildcard_matches(name, bucket));
            fits.then_some((Pattern::parse(resource, true)?, resource.to_owned()))
        })?;
        let conditions = fields.get("Condition").map(Condition::parse_all).transpose();
        let conditions = conditions.map_err(|why| malformed(&why))?.unwrap_or_default();
        Ok(Statement { effect, principals, actions, resources, conditions })
    }

    fn parse_principals(statement: &Value, effect: Effect) -> Result<Selection<Principal>> {
        let names = Selection::parse(statement, "Principal", |name| {
            (!name.starts_with("arn:") || name.contains(":user/")).then(|| name.to_owned())
        })?;
        let is_negated = names.is_negated;
        if is_negated && effect == Effect::Allow {
            return Err(malformed("NotPrincipal needs the Effect Deny"));
        }
        // The exceptions from a Deny are read as narrowly as an Allow.
        let effect = if is_negated { Effect::Allow } else { effect };
        let items = names.items.iter().flat_map(|name| Principal::named(name, effect)).collect();
        Ok(Selection { items, is_negated })
    }

    /// Refuses a `Deny` of an action that would stay allowed, or a misspelled exception. Nobody would
    /// notice that, unlike an `Allow` without effect.
    fn check_denies(&self, bucket: Option<&str>) -> Result<()> {
        if self.effect == Effect::Allow && !self.actions.is_negated {
            return Ok(());
        }
        let resources = Vec::from_iter(self.resources.items.iter().map(|it| it.1.clone()));
        let is_plain = !self.actions.is_negated && !self.resources.is_negated;
        for action in &self.actions.items {
            if let Some(bucket) = bucket.filter(|_| is_plain)
                && let Some(why) = policy_actions::why_ineffective(action, &resources, bucket)
            {
                return Err(malformed(&format!(
                    "the Deny of {action} would have no effect; {why}"
                )));
            }
            if policy_actions::covered_by(action).next().is_none() {
                return Err(malformed(&format!("there is no action {action}; check its spelling")));
            }
        }
        Ok(())
    }

    /// Refuses a condition on something that none of the actions has, or that a denied one lacks.
    fn check_conditions(&self) -> Result<()> {
        let stages = Vec::from_iter(self.conditions.iter().filter_map(|it| it.key.stage()));
        if self.effect == Effect::Deny && stages.iter().any(|stage| *stage != stages[0]) {
            return Err(malformed(
                "no request of a multipart upload has all keys of a Deny's Condition, so it could \
                 not be enforced; write a Deny for each key",
            ));
        }
        for Condition { key, .. } in self.conditions.iter().filter(|_| !self.actions.is_negated) {
            let has_key =
                |action: &String| policy_actions::covered_by(action).any(|it| key.applies_to(it));
            let (with, without): (Vec<_>, Vec<_>) =
                self.actions.items.iter().partition(|it| has_key(it));
            if let Some(action) =
                without.first().filter(|_| with.is_empty() || self.effect == Effect::Deny)
            {
                return Err(malformed(&format!(
                    "a key of its Condition does not apply to {action}"
                )));
            }
        }
        Ok(())
    }
}

impl<T> Selection<T> {
    fn parse(statement: &Value, field: &str, read: impl Fn(&str) -> Option<T>) -> Result<Self> {
        let (value, is_negated) = match (statement.get(field), statement.get(format!("Not{field}")))
        {
            (Some(value), None) => (value, false),
            (None, Some(value)) => (value, true),
            _ => return Err(malformed(&format!("a Statement needs either {field} or Not{field}"))),
        };
        let value = value.get("AWS").filter(|_| field == "Principal").unwrap_or(value);
        let items: Option<Vec<T>> =
            one_or_many(value).iter().map(|it| read(it.as_str()?)).collect();
        let invalid = || malformed(&format!("{value} is not a valid {field} here"));
        let items = items.filter(|items| !items.is_empty()).ok_or_else(invalid)?;
        Ok(Selection { items, is_negated })
    }

    fn includes(&self, matches: impl Fn(&T) -> bool) -> bool {
        self.items.iter().any(matches) != self.is_negated
    }
}

impl Principal {
    /// Whom a name or a user's ARN stands for. Users have neither an account nor a path, so a `Deny`
    /// of an account or a pattern covers all whom it could mean.
    fn named(name: &str, effect: Effect) -> Vec<Principal> {
        let [whole, last] = names_of(name);
        match effect {
            _ if name == "*" => vec![Principal::Everyone],
            Effect::Deny if whole == "*" => vec![Principal::Everyone],
            Effect::Allow if whole == "*" => vec![Principal::Users("*".into())],
            Effect::Deny if is_account(name) => vec![Principal::Users("*".into())],
            Effect::Deny => vec![Principal::Users(whole.into()), Principal::Users(last.into())],
            Effect::Allow => vec![Principal::User(whole.into()), Principal::User(last.into())],
        }
    }

    fn grantee(&self) -> Option<&str> {
        match self {
            Principal::User(name) => Some(name),
            Principal::Everyone | Principal::Users(_) => None,
        }
    }

    fn includes(&self, user: Option<&str>) -> bool {
        match (self, user) {
            (Principal::Everyone, _) => true,
            (Principal::User(name), Some(user)) => name == user,
            (Principal::Users(pattern), Some(user)) => wildcard_matches(pattern, user),
            (_, None) => false,
        }
    }
}

/// The names that a principal can mean: that in an ARN with its path, and without.
pub fn names_of(principal: &str) -> [&str; 2] {
    match principal.split_once(":user/").filter(|_| principal.starts_with("arn:")) {
        Some((_, path)) => [path, path.rsplit('/').next().unwrap_or(path)],
        None => [principal, principal],
    }
}

fn is_account(name: &str) -> bool {
    name.replace('-', "").len() == 12
        && name.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
}

/// Refuses fields beside the statements, and one that is given twice, of which only the last counts.
fn check_fields(json: &str, document: &Value) -> Result<()> {
    let mut fields = document.as_object().into_iter().flat_map(|fields| fields.keys());
    if let Some(other) = fields.find(|it| !["Version", "Id", "Statement"].contains(&it.as_str())) {
        return Err(malformed(&format!("it has {other}, expected Version, Id or Statement")));
    }
    match count_fields(json) == count_fields(&document.to_string()) {
        true => Ok(()),
        false => Err(malformed("a field is given twice; put its values into one list")),
    }
}

/// Counts the colons outside of strings.
fn count_fields(json: &str) -> usize {
    let unescaped = json.replace(r"\\", "").replace(r#"\""#, "");
    unescaped.split('"').step_by(2).map(|outside| outside.matches(':').count()).sum()
}

fn check_principal(principal: &Value) -> Result<()> {
    let kinds = principal.as_object().into_iter().flat_map(|kinds| kinds.keys());
    let other_kinds = kinds.map(String::as_str).filter(|kind| *kind != "AWS");
    let names = one_or_many(principal.get("AWS").unwrap_or(principal));
    let other_names = names
        .iter()
        .filter_map(Value::as_str)
        .filter(|name| is_account(name) || *name != "*" && name.contains(['*', '?']));
    match other_kinds.chain(other_names).next() {
        Some(other) => Err(malformed(&format!(
            "the Principal {other} is not one user; there are no accounts or patterns, so list \
             users by name or ARN under AWS, or give \"*\" for everyone"
        ))),
        None => Ok(()),
    }
}

fn malformed(why: &str) -> Error {
    Error::new(Code::MalformedPolicy, format!("The policy is invalid: {why}."))
}

#[cfg(test)]
mod tests {
    use super::Policy;
    use crate::rules::facts::{Details, Facts, Sent};
    use serde_json::json;

    #[test]
    fn a_stored_principal_that_is_no_single_user_is_denied_widely_and_allowed_narrowly() {
        // Whether the statement applies to alice, to bob and to a client without a login.
        for (effect, principal, expected) in [
            ("Deny", "123456789012", [true, true, false]),
            ("Deny", "arn:aws:iam::123456789012:user/staff/*", [true, true, false]),
            ("Deny", "arn:aws:iam::123456789012:user/staff/alice", [true, false, false]),
            ("Deny", "al*", [true, false, false]),
            ("Deny", "*", [true, true, true]),
            ("Allow", "123456789012", [false, false, false]),
            ("Allow", "arn:aws:iam::123456789012:user/staff/*", [false, false, false]),
            ("Allow", "arn:aws:iam::123456789012:user/staff/alice", [true, false, false]),
            ("Allow", "arn:aws:iam::123456789012:user/*", [true, true, false]),
        ] {
            let document = json!({"Statement": {
                "Effect": effect, "Principal": {"AWS": principal},
                "Action": "s3:*", "Resource": "arn:aws:s3:::b/*",
            }});
            let policy = Policy::parse(&document.to_string(), Some("b")).unwrap();
            let applies = [Some("alice"), Some("bob"), None].map(|user| {
                let (action, address) = ("s3:GetObject", Some([127, 0, 0, 1].into()));
                let (sent, details) = (&Sent::default(), Details::default());
                let facts =
                    Facts { action, user, address, is_secure: false, now_ms: 0, sent, details };
                policy.effect(&facts, "b/k").is_some()
            });
            assert_eq!(applies, expected, "{effect} {principal}");
        }
    }
}
