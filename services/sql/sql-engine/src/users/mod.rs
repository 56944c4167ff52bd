//! The cluster's users as MySQL's accounts: with a host, roles and options.
//!
//! What MySQL knows about an account is stored in rules of its user that begin with `mysql:`, so it
//! is changed, backed up and deleted together with the user. These rules allow nothing. They are
//! read literally, because a pattern such as `*` must not make an administrator a member of all roles.
//!
//! | rule | meaning |
//! | --- | --- |
//! | `mysql:host:HOST` | the account uses SQL only from this host |
//! | `mysql:ignoredhost:HOST` | the same on nodes that enforce hosts; it was named while they did not |
//! | `mysql:name:NAME` | the name in SQL, if it is not that of the user |
//! | `mysql:require:ssl`, `mysql:account:locked` | REQUIRE SSL, and ACCOUNT LOCK, which all protocols obey |
//! | `mysql:account:role` | it is a role |
//! | `mysql:role:USER`, `mysql:defaultrole:USER` | it has this role, and activates it at login |
//! | `mysql:password:retained` | the password before its newest is a second one, which a change keeps |
//! | `mysql:copiedfrom:ADDRESS` | an import has copied it from this server |
//!
//! MySQL can have several accounts of one name. The first is the user of that name, and each further
//! one is a user `NAME@HOST`, with a password and privileges of its own.

pub mod hosts;
pub mod spread;

use crate::settings::ACCOUNT_HOSTS;
use crate::text::{escape, quote_name, unescape};
use handle::locked;
use kit::{Caller, Connection, Context};
use sql_types::Error;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

pub const HOST: &str = "mysql:host:";
pub const IGNORED_HOST: &str = "mysql:ignoredhost:";
pub const NAME: &str = "mysql:name:";
pub const ROLE: &str = "mysql:role:";
pub const DEFAULT_ROLE: &str = "mysql:defaultrole:";
pub const REQUIRES_TLS: &str = "mysql:require:ssl";
pub const LOCKED: &str = "mysql:account:locked";
pub const IS_ROLE: &str = "mysql:account:role";
pub const RETAINED: &str = "mysql:password:retained";
pub const COPIED_FROM: &str = "mysql:copiedfrom:";
/// The host of an account that may connect from anywhere.
pub const ANY_HOST: &str = "%";

/// Stands for every password in SHOW CREATE USER and `mysql.user`. MySQL takes it for a hash that
/// no password has, so an account that is copied with it is closed until it gets a password.
pub const HIDDEN_PASSWORD: &str =
    "$A$005$THISISACOMBINATIONOFINVALIDSALTANDPASSWORDTHATMUSTNEVERBRBEUSED";

/// A change through another protocol takes effect this much later.
pub const KEPT_FOR: Duration = Duration::from_millis(100);

/// A node's view of the accounts.
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Users {
    pub context: Context,
    latest: Mutex<Option<(Instant, Arc<Directory>)>>,
}

/// All accounts at one instant.
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Directory {
    /// By the names of their users.
    accounts: BTreeMap<String, Account>,
    pub enforces_hosts: bool,
}

/// One account or role.
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Account {
    pub user: kit::User,
    pub name: String,
    /// The host that is enforced.
    pub host: String,
    /// The host that it was given, enforced or not.
    pub named_host: String,
    /// The users of the roles that were granted to it.
    pub roles: BTreeSet<String>,
    pub default_roles: BTreeSet<String>,
}

impl Users {
    /// It reads no user until it is asked.
    pub fn new(context: &Context) -> Arc<Users> {
        Arc::new(Users { context: context.clone(), latest: Mutex::default() })
    }

    /// The accounts as this node knows them now. The cost grows with their number.
    pub fn read(&self) -> Arc<Directory> {
        // Under the lock, an older reading cannot replace a newer one.
        self.renew(&mut locked(&self.latest))
    }

    fn renew(&self, latest: &mut Option<(Instant, Arc<Directory>)>) -> Arc<Directory> {
        let enforces_hosts = self.context.settings().is(ACCOUNT_HOSTS, "enforce");
        let entry = |user: kit::User| (user.name.clone(), Account::new(user, enforces_hosts));
        let accounts = self.context.users().list().into_iter().map(entry).collect();
        let directory = Arc::new(Directory { accounts, enforces_hosts });
        *latest = Some((Instant::now(), Arc::clone(&directory)));
        directory
    }

    /// Makes a change of this node take effect at once.
    pub fn forget(&self) {
        *locked(&self.latest) = None;
    }

    /// A recent reading, in which the caller's user is not missing for being new.
    pub fn recent(&self, caller: &Caller) -> Arc<Directory> {
        self.recent_if(|it| it.of(caller).is_some() || self.context.users().is_deleted(caller))
    }

    /// A recent reading that is right about whether this user exists. So logins, which any client
    /// can attempt, cause no more readings than changes and the passing time do.
    pub fn recent_for(&self, user: &str) -> Arc<Directory> {
        let incarnation = self.context.users().incarnation(user.as_bytes());
        self.recent_if(|it| it.get(user).map(|account| account.user.incarnation) == incarnation)
    }

    /// Those who find the reading too old at the same time share one new reading.
    fn recent_if(&self, is_complete: impl Fn(&Directory) -> bool) -> Arc<Directory> {
        let known = locked(&self.latest).clone().filter(|(read, _)| read.elapsed() < KEPT_FOR);
        if let Some((_, known)) = known.filter(|(_, it)| is_complete(it)) {
            return known;
        }
        let mut latest = locked(&self.latest);
        match &*latest {
            Some((read, it)) if read.elapsed() < KEPT_FOR && is_complete(it) => Arc::clone(it),
            _ => self.renew(&mut latest),
        }
    }

    /// Whether an account can be used with a password, or only without one or not at all.
    pub async fn has_password(&self, account: &Account) -> bool {
        if !account.user.scram.is_empty() {
            return true;
        }
        let connection = own_connection(SocketAddr::from(([127, 0, 0, 1], 0)));
        let found = self.context.users().verifiers(&connection, account.user.name.as_bytes()).await;
        found.is_ok_and(|it| it.incomplete || !it.passwords.is_empty())
    }
}

impl Directory {
    /// All accounts.
    pub fn all(&self) -> impl Iterator<Item = &Account> {
        self.accounts.values()
    }

    /// The account of the user with this name.
    pub fn get(&self, user: &str) -> Option<&Account> {
        self.accounts.get(user)
    }

    /// The account of a caller, unless its user has been deleted.
    pub fn of(&self, caller: &Caller) -> Option<&Account> {
        let found = self.get(&String::from_utf8_lossy(&caller.user));
        found.filter(|it| it.user.incarnation == caller.incarnation)
    }

    /// The account that a statement names. Unless hosts are enforced, the name is enough.
    pub fn find(&self, name: &str, host: &str) -> Option<&Account> {
        let exact = self.named(name).find(|it| it.host == host);
        exact.or_else(|| self.get(name).filter(|_| !self.enforces_hosts))
    }

    /// The account that a client gets: of those with its name, the one with the narrowest host.
    pub(crate) fn for_login(&self, name: &str, address: Option<IpAddr>) -> Option<&Account> {
        let fitting = self.named(name).filter(|it| it.is_for(address));
        fitting.max_by_key(|it| hosts::narrowness(&it.host))
    }

    /// The roles that these users are.
    pub fn roles<'a>(&self, users: impl IntoIterator<Item = &'a String>) -> Vec<&Account> {
        users.into_iter().filter_map(|it| self.get(it)).filter(|it| it.has(IS_ROLE)).collect()
    }

    /// The same with all roles that they have, directly or not.
    pub fn closure<'a>(&self, users: impl IntoIterator<Item = &'a String>) -> Vec<&Account> {
        let (mut found, mut unvisited) = (BTreeMap::new(), self.roles(users));
        while let Some(role) = unvisited.pop() {
            if found.insert(&role.user.name, role).is_none() {
                unvisited.extend(self.roles(&role.roles));
            }
        }
        found.into_values().collect()
    }

    fn named<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Account> {
        let further = self.accounts.range(format!("{name}@")..format!("{name}A"));
        let all = self.get(name).into_iter().chain(further.map(|(_, account)| account));
        all.filter(move |account| account.name == name)
    }
}

impl Account {
    fn new(user: kit::User, enforces_hosts: bool) -> Account {
        let values = |prefix: &str| -> BTreeSet<String> {
            user.grants.iter().filter_map(|rule| rule.strip_prefix(prefix)).map(unescape).collect()
        };
        let newest = |prefix: &str| {
            user.grants.iter().rev().find_map(|rule| rule.strip_prefix(prefix)).map(unescape)
        };
        let host = newest(HOST).or(newest(IGNORED_HOST).filter(|_| enforces_hosts));
        let roles = values(ROLE);
        Account {
            name: newest(NAME).unwrap_or_else(|| user.name.clone()),
            host: host.unwrap_or_else(|| ANY_HOST.into()),
            named_host: newest(HOST).or(newest(IGNORED_HOST)).unwrap_or_else(|| ANY_HOST.into()),
            default_roles: &values(DEFAULT_ROLE) & &roles,
            roles,
            user,
        }
    }

    /// Whether its user has exactly this rule.
    pub fn has(&self, rule: &str) -> bool {
        self.user.grants.iter().any(|it| it == rule)
    }

    /// Its rules that begin like this.
    pub fn rules(&self, prefix: &'static str) -> impl Iterator<Item = String> {
        self.user.grants.iter().filter(move |rule| rule.starts_with(prefix)).cloned()
    }

    /// Its quota of connections, which the node lists among the rules. 0 means no limit.
    pub fn max_connections(&self) -> u64 {
        let mut rules = self.user.grants.iter().rev();
        rules.find_map(|rule| rule.strip_prefix("quota:connections:")?.parse().ok()).unwrap_or(0)
    }

    /// Whether ACCOUNT LOCK is in effect.
    pub fn is_locked(&self) -> bool {
        self.has(LOCKED) || !self.user.enabled
    }

    /// Why a connection is not one from which the account may use SQL.
    pub(crate) fn objection(&self, connection: &Connection) -> Option<&'static str> {
        if !self.is_for(connection.client_ip()) {
            return Some(match connection.is_address_known {
                true => "the account is for another host",
                false => {
                    "the account is for one host, and a proxy hides the client's; see [proxies]"
                }
            });
        }
        (self.has(REQUIRES_TLS) && !connection.tls).then_some("the account requires TLS")
    }

    /// Fails if the account may not use SQL on a connection on which it has logged in.
    pub fn admit(&self, connection: &Connection) -> Result<(), Error> {
        let (name, host) = (&self.name, connection.address.ip());
        let denied = format!("Access denied for user '{name}'@'{host}'");
        match self.objection(connection) {
            Some(why) => Err(Error::new(1045, format!("{denied}: {why}"))),
            None if self.has(LOCKED) => Err(self.locked(connection)),
            None => Ok(()),
        }
    }

    /// The error for a login while the account is locked.
    pub fn locked(&self, connection: &Connection) -> Error {
        let (name, host) = (&self.name, connection.address.ip());
        Error::new(3118, format!("Access denied for user '{name}'@'{host}'. Account is locked."))
    }

    /// Whether its host covers a client's address, which may be unknown.
    fn is_for(&self, address: Option<IpAddr>) -> bool {
        address.map_or(self.host == ANY_HOST, |address| hosts::matches(&self.host, address))
    }

    /// A caller with its user's rights.
    pub fn caller(&self, address: SocketAddr) -> Caller {
        Caller { user: self.user.name.clone().into(), incarnation: self.user.incarnation, address }
    }

    /// `name`@`host`.
    pub fn quoted(&self) -> String {
        format!("{}@{}", quote_name(&self.name), quote_name(&self.host))
    }
}

/// The rule that has a name or a host as its value.
pub fn rule(prefix: &str, value: &str) -> String {
    format!("{prefix}{}", escape(value))
}

/// What the node's checks of passwords need to know, when a session asks for one.
pub fn own_connection(address: SocketAddr) -> Connection {
    Connection {
        address,
        is_address_known: true,
        certified_user: None,
        certified_incarnation: None,
        proxies: None,
        exposed: false,
        tls: false,
        client: <_>::default(),
    }
}
