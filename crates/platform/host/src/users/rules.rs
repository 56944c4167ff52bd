//! Finds the `%S~` rules that could never allow anything, and what they were meant to be.

use kit::Service;
use kit::cli::spelling::nearest;
use state::keyspace::glob;

/// What a node's Redis gateway asks about new rules.
#[derive(Debug)]
pub(crate) struct NodeRules {
    pub services: &'static [Service],
}

impl gateway::resp::RuleCheck for NodeRules {
    fn check_service_pattern(&self, pattern: &[u8]) -> Result<(), String> {
        check(self.services, &String::from_utf8_lossy(pattern))
    }
}

/// Checks the pattern of a `%S~` rule against the actions that these services declare.
pub fn check(services: &[Service], pattern: &str) -> Result<(), String> {
    // A colon after an escape or inside a set may not end its part.
    if pattern.split(':').take(2).any(|part| part.contains(['\\', '['])) {
        return Ok(());
    }
    let mut parts = Vec::from_iter(pattern.splitn(3, ':'));
    let is_complete = parts.len() == 3 || pattern.ends_with('*');
    parts.resize(3, "*");
    let (service, action, resource) = (parts[0], parts[1], parts[2]);
    let actions_of = |service: &str| {
        let named = services.iter().filter(|it| matches(service, it.name));
        Vec::from_iter(named.flat_map(|it| it.actions).map(|action| action.name))
    };
    // SQL keeps an account's host, roles and other attributes in rules such as `mysql:require:ssl`.
    if service == "mysql" && !actions_of("sql").iter().any(|it| matches(&action.to_lowercase(), it))
    {
        return Ok(());
    }
    let names = services.iter().filter(|it| !it.actions.is_empty()).map(|it| it.name);
    let right_service = match service {
        "mysql" => "sql",
        "s3" | "fs" => "files",
        "kafka" | "rocketmq"
            if !actions_of(service).iter().any(|it| matches(action, it))
                && actions_of("topics").contains(&action) =>
        {
            "topics"
        }
        _ => corrected("service", service, &Vec::from_iter(names))?,
    };
    let right_action = corrected("action", action, &actions_of(right_service))?;
    let is_one_name = |separator: char| {
        !(resource.contains(separator) || resource.starts_with('*') || resource.ends_with('*'))
    };
    let rest = match right_service {
        _ if resource.is_empty() => "*",
        "sql" if is_one_name('.') && resource != "server" => ".*",
        "files" | "jobs" if is_one_name('/') && resource != "cluster" => "/*",
        _ => "",
    };
    if is_complete && (right_service, right_action, rest) == (service, action, "") {
        return Ok(());
    }
    let right = format!("%S~{right_service}:{right_action}:{resource}{rest}");
    Err(format!("this rule would allow nothing; did you mean `{right}`?"))
}

/// A part of a pattern if it matches one of the names, and otherwise the nearest name.
fn corrected<'a>(what: &str, part: &'a str, names: &[&'a str]) -> Result<&'a str, String> {
    if names.iter().any(|name| matches(part, name)) {
        return Ok(part);
    }
    nearest(&part.to_lowercase(), names.iter().copied())
        .ok_or_else(|| format!("there is no {what} `{part}`; expected one of {}", names.join(", ")))
}

fn matches(pattern: &str, name: &str) -> bool {
    glob::matches(pattern.as_bytes(), name.as_bytes())
}
