//! Compares the source's accounts with the cluster's, and words the statements that make up the difference.
//!
//! Nobody knows what a program or an application will do, so an account needs here all that it may do
//! with the databases on the source. How it gets that, by a grant, a role or a rule, does not matter.

use crate::users::random_password;
use sql_engine::access::{self, Access, Definer, PRIVILEGES};
use sql_engine::catalog::Catalog;
use sql_engine::session::Session;
use sql_engine::syntax::program::Kind;
use sql_engine::text::quote_name;
use sql_engine::users::{self, ANY_HOST, COPIED_FROM, Directory, hosts};
use sql_replication::replica::{Account, Gap, Grants, Scope};
use sql_types::Result;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The accounts of both sides at one instant.
pub struct Sides<'a> {
    /// By their quoted names.
    theirs: BTreeMap<String, &'a Account>,
    ours: Arc<Directory>,
    access: Access,
    catalog: Arc<Catalog>,
    /// The rule of the accounts that were copied from this source.
    pub origin: String,
}

impl<'a> Sides<'a> {
    /// `address` is that of the source.
    pub async fn read(session: &Session, all: &'a [Account], address: &str) -> Result<Sides<'a>> {
        let engine = session.engine();
        // An account may just have been created through another node.
        engine.users.context.users().catch_up().await;
        Ok(Sides {
            theirs: all.iter().map(|it| (it.quoted(), it)).collect(),
            catalog: engine.newest_catalog().await?,
            ours: engine.users.read(),
            access: Access::new(Arc::clone(&engine.users), None, String::new()),
            origin: users::rule(COPIED_FROM, address),
        })
    }

    /// What each account lacks that can log in or that is a definer.
    pub fn gaps(&self) -> Result<Vec<Gap>> {
        let (mut gaps, mut renamed) = (Vec::new(), BTreeSet::new());
        for &theirs in self.theirs.values().filter(|it| it.logs_in || !it.defines.is_empty()) {
            let (ours, is_definer) = (self.counterpart(theirs), !theirs.defines.is_empty());
            let is_locked = ours.is_some_and(users::Account::is_locked);
            if is_locked && !is_definer {
                continue;
            }
            let (account, purpose) = (theirs.quoted(), purpose(theirs));
            let mut gap = Gap { account, is_definer, purpose, ..Gap::default() };
            match ours {
                Some(ours) => self.add_privileges(&mut gap, ours, theirs),
                None => self.add_creation(&mut gap, theirs)?,
            }
            if !is_locked && self.is_unreachable(theirs) && renamed.insert(&theirs.name) {
                let obstacle = "names of hosts are not resolved here, so put its clients' network \
                                in place of %";
                gap.obstacles.push(obstacle.into());
                let name = quote_name(&theirs.name);
                gap.statements.push(format!("RENAME USER {} TO {name}@`%`", gap.account));
            }
            gaps.extend((gap.needs_copy || !gap.statements.is_empty()).then_some(gap));
        }
        Ok(gaps)
    }

    /// The account that takes the place of one of the source: the one with its name and host, or else
    /// one with its name and all its privileges.
    pub fn counterpart(&self, theirs: &Account) -> Option<&users::Account> {
        self.ours.find(&theirs.name, &theirs.host).or_else(|| {
            let wider = self.access_of(&theirs.name, &theirs.host);
            let wider = wider.and_then(|it| self.ours.of(it.caller()?));
            // Such a host means something else here, so the operator may have changed it.
            let is_local = theirs.host == "localhost" || hosts::matches_nothing(&theirs.host);
            let may_move = is_local && theirs.defines.is_empty();
            let moved = self.ours.all().filter(|it| may_move && it.name == theirs.name);
            wider.into_iter().chain(moved).find(|it| self.lacking(it, theirs).is_empty())
        })
    }

    /// Those privileges of the source's account that ours does not have.
    pub fn lacking(&self, ours: &users::Account, theirs: &Account) -> Grants {
        let Some(at_login) = self.access_of(&ours.name, &ours.host) else { return Grants::new() };
        let mut with_all_roles = at_login.clone();
        with_all_roles.set_roles(ours.roles.clone());
        let mut lacking = Grants::new();
        for (access, has_all_roles) in [(at_login, false), (with_all_roles, true)] {
            for holder in self.holders(theirs, has_all_roles) {
                for grants in [&holder.grants, &holder.column_grants] {
                    self.collect(&mut lacking, grants, Some(&access));
                }
            }
        }
        lacking
    }

    /// Whether something can be granted on this. A routine may have been left out.
    pub fn exists(&self, scope: &Scope) -> bool {
        let Scope::Routine(kind, name) = scope else { return true };
        let kind = if kind == "FUNCTION" { Kind::Function } else { Kind::Procedure };
        self.catalog.programs.get(kind, name).is_some()
    }

    fn add_privileges(&self, gap: &mut Gap, ours: &users::Account, theirs: &Account) {
        let lacking = self.lacking(ours, theirs);
        if lacking.is_empty() {
            return;
        }
        gap.obstacles.push(match ours.has(&self.origin) {
            true => "it lacks privileges here".into(),
            false => format!(
                "{} lacks privileges here; make sure that it is not another application's",
                ours.quoted()
            ),
        });
        self.add_grants(gap, &lacking, &ours.quoted(), theirs);
    }

    fn add_creation(&self, gap: &mut Gap, theirs: &Account) -> Result<()> {
        gap.needs_copy = theirs.problem.is_none();
        if let Some(problem) = &theirs.problem {
            gap.obstacles.push(format!(
                "it cannot be copied, because {problem}, so its clients need the new password"
            ));
            let (name, password) = (&gap.account, random_password()?);
            gap.statements
                .push(format!("CREATE USER IF NOT EXISTS {name} IDENTIFIED BY '{password}'"));
        }
        let holders = self.holders(theirs, true);
        let is_copied = |role: &&Account| {
            let ours = self.ours.find(&role.name, &role.host);
            role.is_role && ours.is_none_or(|it| it.has(&self.origin))
        };
        let gets_grants = gap.needs_copy && holders[1..].iter().all(is_copied);
        if gap.needs_copy && !gets_grants {
            gap.obstacles.push("one of its roles cannot be copied".into());
        }
        let mut lacking = Grants::new();
        for holder in holders {
            self.collect(&mut lacking, &holder.column_grants, None);
            if !gets_grants {
                self.collect(&mut lacking, &holder.grants, None);
            }
        }
        self.add_grants(gap, &lacking, &theirs.quoted(), theirs);
        Ok(())
    }

    fn add_grants(&self, gap: &mut Gap, grants: &Grants, grantee: &str, theirs: &Account) {
        let mut on_columns =
            self.holders(theirs, true).into_iter().flat_map(|it| &it.column_grants);
        if on_columns.any(|(scope, _)| grants.contains_key(scope)) {
            let obstacle = "there are no privileges on columns here, so it would get whole tables";
            gap.obstacles.push(obstacle.into());
        }
        for (scope, privileges) in grants {
            let privileges = Vec::from_iter(privileges.iter().map(String::as_str)).join(", ");
            gap.statements.push(format!("GRANT {privileges} ON {scope} TO {grantee}"));
        }
    }

    /// Adds those of `grants` that can be granted here, except for what `access` allows.
    fn collect(&self, all: &mut Grants, grants: &Grants, access: Option<&Access>) {
        for (scope, names) in grants.iter().filter(|(scope, _)| self.exists(scope)) {
            let resource = match scope {
                Scope::Database(name) => access::database_resource(name),
                Scope::Table(it) => access::table_resource(&it.database, &it.name),
                Scope::Routine(kind, it) => access::routine_resource(kind, &it.database, &it.name),
            };
            for (name, action) in PRIVILEGES.iter().filter(|(name, _)| names.contains(*name)) {
                if !access.is_some_and(|it| it.allows(action, &resource)) {
                    all.entry(scope.clone()).or_default().insert((*name).to_owned());
                }
            }
        }
    }

    /// An account, followed by its default roles or all of them, and by their roles.
    fn holders<'b>(&'b self, account: &'b Account, has_all_roles: bool) -> Vec<&'b Account> {
        let granted = account.roles.iter().filter(|(_, is_default)| has_all_roles || **is_default);
        let mut unvisited = Vec::from_iter(granted.map(|(name, _)| name));
        let (mut holders, mut seen) = (vec![account], BTreeSet::new());
        while let Some(name) = unvisited.pop() {
            if let Some(&role) = self.theirs.get(name).filter(|_| seen.insert(name)) {
                unvisited.extend(role.roles.keys());
                holders.push(role);
            }
        }
        holders
    }

    /// Whether its host is a name, and its clients will find no other account to log in as.
    fn is_unreachable(&self, account: &Account) -> bool {
        let ours = self.ours.all().map(|it| (&it.name, &it.host));
        let mut all = ours.chain(self.theirs.values().map(|it| (&it.name, &it.host)));
        let is_remote = |host: &str| host != "localhost" && !hosts::matches_nothing(host);
        account.logs_in
            && self.ours.enforces_hosts
            && hosts::matches_nothing(&account.host)
            && self.counterpart(account).is_none_or(|it| it.host != ANY_HOST)
            && !all.any(|(name, host)| *name == account.name && is_remote(host))
    }

    fn access_of(&self, name: &str, host: &str) -> Option<Access> {
        self.access.of_definer(&Definer { user: name.to_owned(), host: host.to_owned() })
    }
}

fn purpose(account: &Account) -> String {
    let name = account.quoted();
    match &account.defines[..] {
        [] => format!("the account {name} uses these databases"),
        [only] => format!("the account {name} is the definer of {only}"),
        [first, rest @ ..] => {
            format!("the account {name} is the definer of {first} and of {} more", rest.len())
        }
    }
}
