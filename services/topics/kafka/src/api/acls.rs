//! ACLs, as a view of the users' [rules](crate::permissions).
//!
//! Nothing is stored here. A change is an `ACL SETUSER` of the caller, so only those who may manage
//! users can make one. What rules cannot express is refused: denials, hosts, and all users at once.

use super::Call;
use crate::errors::Refusal;
use crate::permissions::{CLUSTER, Operation, RULES, Resource, SEE_USERS};
use crate::wire::*;
use kit::UserChange;
use std::collections::{BTreeMap, BTreeSet};

/// What a filter has in place of a kind, a pattern's type, an operation or a permission.
const ANY: i8 = 1;
const ALLOW: i8 = 3;
// Types of patterns.
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;

const USER: &str = "User:";
/// The characters that a rule's pattern must escape.
const SPECIAL: &str = r"*?[]\";
/// The most ACLs or filters in one request.
const ENTRIES_MAX: usize = 1_000;
/// No topic, group or transactional id has a longer name.
const NAME_BYTES_MAX: usize = 1_000;

/// An ACL that allows a user something from every host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Acl {
    resource: Resource,
    name: String,
    pattern_type: i8,
    user: String,
    operation: Operation,
}

/// One rule of a user, and the ACLs that show it.
struct Grant {
    user: String,
    pattern: String,
    acls: Vec<Acl>,
}

pub async fn describe(call: &Call, filter: AclFilter) -> DescribeAclsResponse {
    if let Err(Refusal { error, message }) = call.authorize(&SEE_USERS, CLUSTER) {
        return DescribeAclsResponse { error, message, ..default() };
    }
    let all = grants(call).into_iter().flat_map(|grant| grant.acls);
    let mut by_resource = BTreeMap::<_, Vec<_>>::new();
    for acl in BTreeSet::from_iter(all.filter(|acl| acl.matches(&filter))) {
        let (principal, operation) = (format!("{USER}{}", acl.user), acl.operation as i8);
        let entry = AclEntry { principal, host: "*".into(), operation, permission: ALLOW };
        by_resource
            .entry((acl.resource as i8, acl.name, acl.pattern_type))
            .or_default()
            .push(entry);
    }
    let describe =
        |((kind, name, pattern_type), entries)| ResourceAcls { kind, name, pattern_type, entries };
    DescribeAclsResponse { resources: by_resource.into_iter().map(describe).collect(), ..default() }
}

pub async fn create(call: &Call, request: CreateAclsRequest) -> CreateAclsResponse {
    let count = request.acls.len();
    let rules = Vec::from_iter(
        request.acls.iter().map(|acl| check_count(count).and_then(|()| rule_of(acl))),
    );
    let mut changes = BTreeMap::<String, UserChange>::new();
    for (user, rule) in rules.iter().flatten() {
        let change = changes.entry(user.clone()).or_default();
        change.enabled = is_new(call, user).then_some(true);
        change.grant.push(rule.clone());
    }
    let outcomes = apply(call, changes).await;
    let result = |rule: Result<(String, String), Refusal>| {
        let Refusal { error, message } =
            rule.map_or_else(|why| why, |(user, _)| outcomes[&user].clone());
        CreatedAcl { error, message }
    };
    CreateAclsResponse { results: rules.into_iter().map(result).collect(), throttle_ms: 0 }
}

/// A rule goes if the filters match all its ACLs. An ACL is reported for the first filter only.
pub async fn delete(call: &Call, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let filters = &request.filters;
    let Refusal { error, message } =
        Refusal::of(call.authorize(&SEE_USERS, CLUSTER).and(check_count(filters.len())));
    let mut results = vec![DeletedAcls { error, message, acls: Vec::new() }; filters.len()];
    if error != Code::NONE {
        return DeleteAclsResponse { results, throttle_ms: 0 };
    }
    let (mut changes, mut matched) = (BTreeMap::<String, UserChange>::new(), BTreeMap::new());
    for Grant { user, pattern, acls } in grants(call) {
        let filter_of = |acl: &Acl| filters.iter().position(|filter| acl.matches(filter));
        let found =
            Vec::from_iter(acls.iter().filter_map(|acl| Some((filter_of(acl)?, acl.clone()))));
        // A rule for every service allows more than its ACLs show.
        let is_whole = !found.is_empty() && found.len() == acls.len() && !pattern.starts_with('*');
        for key in found {
            let wider: &mut Option<String> = matched.entry(key).or_default();
            *wider = wider.take().or((!is_whole).then(|| pattern.clone()));
        }
        if is_whole {
            changes.entry(user).or_default().revoke.push(pattern);
        }
    }
    let outcomes = apply(call, changes).await;
    for ((filter, acl), wider) in matched {
        let Refusal { error, message } = match wider {
            Some(rule) => Refusal::invalid(format!(
                "this ACL is a part of the user's rule %S~{rule}; delete all ACLs of that rule in \
                 one request, or change it with `underpin user set`"
            )),
            None => outcomes[&acl.user].clone(),
        };
        results[filter].acls.push(DeletedAcl {
            error,
            message,
            kind: acl.resource as i8,
            name: acl.name,
            pattern_type: acl.pattern_type,
            principal: format!("{USER}{}", acl.user),
            host: "*".into(),
            operation: acl.operation as i8,
            permission: ALLOW,
        });
    }
    DeleteAclsResponse { results, throttle_ms: 0 }
}

async fn apply(call: &Call, changes: BTreeMap<String, UserChange>) -> BTreeMap<String, Refusal> {
    let mut outcomes = BTreeMap::new();
    for (user, change) in changes {
        let changed = call.broker.context.users().change(&call.caller, &user, change).await;
        outcomes.insert(user, Refusal::of(changed.map_err(Refusal::from)));
    }
    outcomes
}

/// Whether a change would create this user. It is enabled then, and has no password yet.
pub(super) fn is_new(call: &Call, user: &str) -> bool {
    call.broker.context.users().incarnation(user.as_bytes()).is_none()
}

/// Checks that a request about users has no more entries than are served.
pub(super) fn check_count(count: usize) -> Result<(), Refusal> {
    match count {
        ..=ENTRIES_MAX => Ok(()),
        _ => Err(Refusal::invalid(format!(
            "the request has {count} entries, expected at most {ENTRIES_MAX}"
        ))),
    }
}

/// The user that an ACL is for, and the pattern of its rule.
fn rule_of(acl: &NewAcl) -> Result<(String, String), Refusal> {
    let user = acl.principal.strip_prefix(USER).filter(|user| !matches!(*user, "" | "*"));
    let user =
        user.ok_or_else(|| Refusal::invalid("the principal must be User:NAME, for one user"))?;
    if acl.permission != ALLOW || acl.host != "*" {
        return Err(Refusal::invalid(
            "an ACL must allow, and for the host *; a user may do nothing else",
        ));
    } else if !(1..=NAME_BYTES_MAX).contains(&acl.name.len())
        || acl.name.contains(|it: char| it.is_ascii_whitespace() || it == '\0')
    {
        return Err(Refusal::invalid(format!(
            "a name must have 1 to {NAME_BYTES_MAX} bytes and no white space"
        )));
    } else if acl.kind == Resource::Cluster as i8
        && (acl.name != CLUSTER || acl.pattern_type != LITERAL)
    {
        return Err(Refusal::invalid(format!("the cluster's name is {CLUSTER}")));
    }
    let rule = RULES.iter().find(|rule| {
        rule.resource as i8 == acl.kind
            && matches!(rule.operations, [only] if *only as i8 == acl.operation)
    });
    let rule = rule.ok_or_else(|| {
        Refusal::invalid(
            "no ACL grants this operation on this kind of resource; only administrators change the \
             cluster, and `underpin user set NAME +@all '~*'` makes one",
        )
    })?;
    let escape = |it: char| SPECIAL.contains(it).then_some('\\').into_iter().chain([it]);
    let escaped = String::from_iter(acl.name.chars().flat_map(escape));
    let names = match acl.pattern_type {
        LITERAL if acl.name == "*" => "*".into(),
        LITERAL => escaped,
        PREFIXED => escaped + "*",
        _ => return Err(Refusal::invalid("the type of the pattern must be LITERAL or PREFIXED")),
    };
    Ok((user.into(), format!("{}:{}:{names}", rule.service, rule.action.name)))
}

fn grants(call: &Call) -> Vec<Grant> {
    let mut all = Vec::new();
    for user in call.broker.context.users().list() {
        for pattern in user.grants {
            all.push(Grant {
                acls: acls_of(&user.name, &pattern),
                user: user.name.clone(),
                pattern,
            });
        }
    }
    all
}

/// The ACLs that show a rule. There are none if it has wildcards that Kafka lacks.
fn acls_of(user: &str, pattern: &str) -> Vec<Acl> {
    let (service, action, names) = match Vec::from_iter(pattern.splitn(3, ':'))[..] {
        ["*"] => ("*", "*", "*"),
        [service, "*"] => (service, "*", "*"),
        [service, action, names] => (service, action, names),
        _ => return Vec::new(),
    };
    let Some((name, pattern_type)) = resource_pattern(names) else { return Vec::new() };
    let (mut acls, fits) = (Vec::new(), |part: &str, name: &str| part == "*" || part == name);
    for rule in RULES.iter().filter(|it| fits(service, it.service) && fits(action, it.action.name))
    {
        let name = match rule.resource {
            Resource::Cluster if fits(names, CLUSTER) => CLUSTER,
            Resource::Cluster => continue,
            _ => &name,
        };
        acls.extend(rule.operations.iter().map(|&operation| Acl {
            resource: rule.resource,
            name: name.into(),
            pattern_type,
            user: user.into(),
            operation,
        }));
    }
    acls
}

/// The name and the type of the pattern that matches the same as a glob.
fn resource_pattern(glob: &str) -> Option<(String, i8)> {
    let (mut name, mut rest) = (String::new(), glob.chars());
    while let Some(next) = rest.next() {
        match next {
            '\\' => name.push(rest.next()?),
            '*' if glob == "*" => return Some((glob.into(), LITERAL)),
            '*' if rest.as_str().is_empty() => return Some((name, PREFIXED)),
            _ if SPECIAL.contains(next) => return None,
            _ => name.push(next),
        }
    }
    (name != "*").then_some((name, LITERAL))
}

impl Acl {
    fn matches(&self, filter: &AclFilter) -> bool {
        let has_name = |name: &str| match (filter.pattern_type, self.pattern_type) {
            (MATCH, PREFIXED) => name.starts_with(&self.name),
            (MATCH, _) => name == self.name || self.name == "*",
            _ => name == self.name,
        };
        [ANY, self.resource as i8].contains(&filter.kind)
            && [ANY, MATCH, self.pattern_type].contains(&filter.pattern_type)
            && [ANY, self.operation as i8].contains(&filter.operation)
            && [ANY, ALLOW].contains(&filter.permission)
            && filter.name.as_deref().is_none_or(has_name)
            && filter.host.as_deref().is_none_or(|host| host == "*")
            && filter
                .principal
                .as_deref()
                .is_none_or(|it| it.strip_prefix(USER) == Some(&self.user))
    }
}
