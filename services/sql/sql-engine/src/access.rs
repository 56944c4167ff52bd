//! Privileges, as rules of the cluster's users.
//!
//! `GRANT SELECT ON shop.*` is the rule `%S~sql:select:shop.*`. In a rule's names, every byte but
//! letters, digits, `_`, `-` and `$` is written as `%XX`, so that a name cannot hold a separator or
//! a wildcard.
//!
//! Earlier releases accepted some grants without storing them, and asked for fewer privileges than
//! MySQL. The rules that they have stored must not lock their users out. So rules keep that meaning,
//! unless their user also has [`STRICT_RULE`], which a user's first GRANT adds.
//!
//! A role is a user too. A session may do what its own user or one of its active roles may do.
//!
//! SQL's superuser can name any account as a DEFINER, and may have no right outside SQL. So views
//! and programs store their [`Authors`]. A definer lends all its privileges of SQL, but any other
//! right only while each author has it too. Check those with [`Access::callers`] or
//! [`Access::limiting_author`], never with the caller alone.

pub use crate::text::{escape, unescape};

use crate::text::push_escaped;
use crate::users::{ANY_HOST, Directory, Users};
use kit::{Action, AuditEntry, AuditKind, Caller, Context};
use serde::{Deserialize, Serialize};
use sql_query::schema::{Authors, TableName};
use sql_types::{Error, Result};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// How often a long stream looks whether its user has lost a privilege.
const RECHECK: Duration = Duration::from_millis(500);

const fn action(name: &'static str, about: &'static str, audited: bool) -> Action {
    Action { name, about, audited }
}

pub const SELECT: Action = action("select", "Read the rows of DATABASE.TABLE", false);
pub const INSERT: Action = action("insert", "Add rows to DATABASE.TABLE", false);
pub const UPDATE: Action = action("update", "Change rows of DATABASE.TABLE", false);
pub(crate) const DELETE: Action = action("delete", "Remove rows from DATABASE.TABLE", false);
pub const CREATE: Action = action("create", "Create the table or view DATABASE.TABLE", true);
pub const DROP: Action = action("drop", "Drop or truncate DATABASE.TABLE", true);
pub const ALTER: Action = action("alter", "Change the definition of DATABASE.TABLE", true);
pub const INDEX: Action = action("index", "Add and drop indexes of DATABASE.TABLE", true);
pub const REFERENCES: Action = action("references", "Add a foreign key to DATABASE.TABLE", false);
pub const TEMPORARY: Action = action("temporary", "Create the temporary DATABASE.TABLE", false);
pub(crate) const LOCK: Action = action("lock", "Use LOCK TABLES on DATABASE.TABLE", false);
pub const SHOW_VIEW: Action =
    action("showview", "Read the definition of the view DATABASE.TABLE", false);
pub const TRIGGER: Action =
    action("trigger", "Create, drop and run triggers of DATABASE.TABLE", false);
pub const EVENT: Action = action("event", "Create, change and run the events of DATABASE.*", false);
pub const CREATE_ROUTINE: Action =
    action("createroutine", "Create procedures and functions in DATABASE.*", true);
pub const ALTER_ROUTINE: Action = action(
    "alterroutine",
    "Change and drop DATABASE.procedure/NAME or DATABASE.function/NAME",
    true,
);
pub const EXECUTE: Action =
    action("execute", "Call DATABASE.procedure/NAME or DATABASE.function/NAME", false);
pub const PROCESS: Action = action("process", "See the statements of all users; on server", false);
pub const REPLICATE: Action =
    action("replicate", "Read the binlog, which has the changes of all tables; on server", true);
pub const ADMIN: Action =
    action("admin", "Use SET GLOBAL, KILL and FLUSH, and write despite read_only; on server", true);

pub const CREATE_VIEW: Action = action("createview", "Create the view DATABASE.TABLE", true);
pub const MONITOR: Action =
    action("monitor", "See the state of the binlog and of replication; on server", false);
pub(crate) const RELOAD: Action =
    action("reload", "Use FLUSH, also WITH READ LOCK; on server", true);
pub(crate) const CONNECTIONS: Action =
    action("connections", "KILL any session, and write despite read_only; on server", true);
pub(crate) const VARIABLES: Action =
    action("variables", "Use SET GLOBAL, and set sql_log_bin; on server", true);
pub const ANY_DEFINER: Action =
    action("anydefiner", "Name any account as a DEFINER; on server", true);
pub(crate) const RECOVER: Action =
    action("recover", "See and finish the XA branches of all users; on server", true);

/// The actions that another one includes, each with that other one.
const INCLUDED: [(Action, Action); 7] = [
    (CREATE_VIEW, CREATE),
    (MONITOR, PROCESS),
    (RELOAD, ADMIN),
    (CONNECTIONS, ADMIN),
    (VARIABLES, ADMIN),
    (ANY_DEFINER, ADMIN),
    (RECOVER, ADMIN),
];

/// All of SQL's permissions.
pub const ACTIONS: &[Action] = &[
    SELECT,
    INSERT,
    UPDATE,
    DELETE,
    CREATE,
    DROP,
    ALTER,
    INDEX,
    REFERENCES,
    TEMPORARY,
    LOCK,
    SHOW_VIEW,
    TRIGGER,
    EVENT,
    CREATE_ROUTINE,
    ALTER_ROUTINE,
    EXECUTE,
    PROCESS,
    REPLICATE,
    ADMIN,
    CREATE_VIEW,
    MONITOR,
    RELOAD,
    CONNECTIONS,
    VARIABLES,
    ANY_DEFINER,
    RECOVER,
];

/// It allows nothing. It is no rule of `sql`, and so no grant.
pub const STRICT_RULE: &str = "mysql:strict:privileges";
const STRICT: Action = action("strict", "", false);

/// The resource of the actions that concern no database.
pub const SERVER: &str = "server";
/// The name of that database.
pub const INFORMATION_SCHEMA: &str = "information_schema";

/// The actions that make a table visible to a user. CREATE does so by including CREATE VIEW.
const ON_TABLES: [Action; 11] = [
    SELECT,
    INSERT,
    UPDATE,
    DELETE,
    CREATE_VIEW,
    DROP,
    ALTER,
    INDEX,
    REFERENCES,
    SHOW_VIEW,
    TRIGGER,
];

/// MySQL's privileges with their actions.
pub const PRIVILEGES: &[(&str, Action)] = &[
    ("SELECT", SELECT),
    ("INSERT", INSERT),
    ("UPDATE", UPDATE),
    ("DELETE", DELETE),
    ("CREATE", CREATE),
    ("CREATE VIEW", CREATE_VIEW),
    ("DROP", DROP),
    ("REFERENCES", REFERENCES),
    ("INDEX", INDEX),
    ("ALTER", ALTER),
    ("CREATE TEMPORARY TABLES", TEMPORARY),
    ("LOCK TABLES", LOCK),
    ("SHOW VIEW", SHOW_VIEW),
    ("EXECUTE", EXECUTE),
    ("CREATE ROUTINE", CREATE_ROUTINE),
    ("ALTER ROUTINE", ALTER_ROUTINE),
    ("EVENT", EVENT),
    ("TRIGGER", TRIGGER),
    ("PROCESS", PROCESS),
    ("REPLICATION CLIENT", MONITOR),
    ("REPLICATION SLAVE", REPLICATE),
    ("SUPER", ADMIN),
    ("RELOAD", RELOAD),
    ("XA_RECOVER_ADMIN", RECOVER),
    ("SET_ANY_DEFINER", ANY_DEFINER),
    ("CONNECTION_ADMIN", CONNECTIONS),
    ("SYSTEM_VARIABLES_ADMIN", VARIABLES),
];

/// The privileges that everybody has.
pub const EMPTY_PRIVILEGES: &[&str] = &["USAGE", "SHOW DATABASES"];

/// The account that a stored program belongs to, as its statement has named it.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Definer {
    pub user: String,
    pub host: String,
}

impl Definer {
    /// The error for a definer who has no account.
    pub fn missing(&self) -> Error {
        let Definer { user, host } = self;
        let message = format!("The user specified as a definer ('{user}'@'{host}') does not exist");
        Error::new(1449, message)
    }
}

/// What one session may do. The rules are looked up at each use.
#[derive(Clone)]
pub struct Access {
    context: Context,
    /// `None` for the node itself, which may do everything.
    caller: Option<Caller>,
    users: Arc<Users>,
    /// The name under which the client logged in, or that of its user if several accounts share that.
    user: String,
    /// The name and the host of its account.
    name: (String, String),
    /// The users of the active roles. One that is no longer granted has no effect.
    roles: BTreeSet<String>,
    /// The authors of the code that runs with these rights.
    authors: Authors,
}

impl Access {
    /// The account's default roles are active.
    pub fn new(users: Arc<Users>, caller: Option<Caller>, mut user: String) -> Access {
        let (mut name, mut roles) = ((user.clone(), ANY_HOST.to_owned()), BTreeSet::new());
        if let Some(caller) = &caller
            && let Some(account) = users.recent(caller).of(caller)
        {
            if account.name != account.user.name {
                (name.0, user) = (account.name.clone(), account.user.name.clone());
            }
            (name.1, roles) = (account.host.clone(), account.default_roles.clone());
        }
        let (context, authors) = (users.context.clone(), Authors::new());
        Access { context, users, caller, user, name, roles, authors }
    }

    /// The account's name as the client knows it.
    pub fn login_name(&self) -> &str {
        &self.name.0
    }

    /// The result of CURRENT_USER().
    pub(crate) fn current_user(&self) -> String {
        format!("{}@{}", self.name.0, self.name.1)
    }

    /// The result of CURRENT_ROLE().
    pub(crate) fn current_role(&self) -> String {
        let Some(caller) = self.caller.as_ref().filter(|_| !self.roles.is_empty()) else {
            return "NONE".into();
        };
        let directory = self.users.recent(caller);
        let active = directory.of(caller).map(|own| &own.roles & &self.roles).unwrap_or_default();
        let names = Vec::from_iter(directory.roles(&active).iter().map(|role| role.quoted()));
        if names.is_empty() { "NONE".into() } else { names.join(",") }
    }

    /// The active roles.
    pub fn roles(&self) -> &BTreeSet<String> {
        &self.roles
    }

    /// Replaces the active roles.
    pub fn set_roles(&mut self, roles: BTreeSet<String>) {
        self.roles = roles;
    }

    /// Who has logged in, or `None` for the node itself.
    pub fn caller(&self) -> Option<&Caller> {
        self.caller.as_ref()
    }

    /// How long the user's quota lets a statement run.
    pub(crate) fn statement_time_max(&self) -> Option<Duration> {
        self.context.users().statement_time_max(self.caller.as_ref()?)
    }

    /// The context whose lines in the audit log name the login, if this user is a definer.
    pub fn context(&self) -> &Context {
        &self.context
    }

    /// Leaves only those rights outside SQL that these users have too. Returns the earlier authors.
    pub fn limit_to(&mut self, authors: &Authors) -> Authors {
        let all = &self.authors | authors;
        std::mem::replace(&mut self.authors, all)
    }

    /// Undoes [`limit_to`](Access::limit_to) with what that has returned.
    pub(crate) fn restore_limit(&mut self, authors: Authors) {
        self.authors = authors;
    }

    /// The authors of what is defined with these rights.
    pub fn authors(&self) -> Authors {
        let mut authors = self.authors.clone();
        if let Some(caller) = &self.caller
            && !self.users.recent(caller).of(caller).is_some_and(|it| it.user.administrator)
        {
            // No user has the highest number.
            let creation =
                self.context.users().creation(&caller.user).filter(|_| !self.is_deleted());
            authors.insert(format!("{} {}", self.account_name(), creation.unwrap_or(u64::MAX)));
        }
        authors
    }

    /// An author's name, and whether the user who has that name now is that author.
    fn identify<'a>(&self, author: &'a str) -> (&'a str, bool) {
        let Some((name, creation)) = author.split_once(' ') else { return (author, true) };
        (
            name,
            creation
                .parse()
                .is_ok_and(|it| self.context.users().creation(name.as_bytes()) == Some(it)),
        )
    }

    /// All users who need a permission of another service, beginning with this one.
    pub fn callers(&self) -> Vec<Caller> {
        let author = |author: &String| {
            // No user has this incarnation, so an author who was deleted has no permissions.
            let name = author.split(' ').next().unwrap_or_default();
            let incarnation = self.context.users().incarnation(name.as_bytes());
            let incarnation = incarnation.filter(|_| self.identify(author).1).unwrap_or(u64::MAX);
            Caller { user: name.to_owned().into(), incarnation, address: self.address() }
        };
        self.caller.iter().cloned().chain(self.authors.iter().map(author)).collect()
    }

    /// An author who may not change users in this user's name, not even this user's password.
    pub fn limiting_author(&self) -> Option<&str> {
        let own = self.account_name();
        let is_administrator = |name: &str| {
            self.users
                .recent_for(name)
                .get(name)
                .is_some_and(|it| it.user.enabled && it.user.administrator)
        };
        let mut authors = self.authors.iter().map(|author| self.identify(author));
        let limits =
            |(name, exists): &(&str, bool)| !exists || *name != own && !is_administrator(name);
        authors.find(limits).map(|(name, _)| name)
    }

    /// The user's name.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// The name among the cluster's users, which may differ from that of the login.
    pub fn account_name(&self) -> String {
        let name = self.caller.as_ref().map(|caller| String::from_utf8_lossy(&caller.user));
        name.map_or_else(|| self.user.clone(), Into::into)
    }

    /// Whether the user has been deleted. What belongs to its name may then be a successor's.
    pub fn is_deleted(&self) -> bool {
        self.caller.as_ref().is_some_and(|caller| self.context.users().is_deleted(caller))
    }

    /// What another user may do. Returns `None` if that is this user, or if there is no such user.
    pub fn of_user(&self, name: &str) -> Option<Access> {
        let own = self.caller.as_ref().filter(|own| own.user != name)?;
        let incarnation = self.context.users().incarnation(name.as_bytes())?;
        let caller = Caller { user: name.to_owned().into(), incarnation, address: own.address };
        Some(self.borrowing(Access::new(Arc::clone(&self.users), Some(caller), name.to_owned())))
    }

    /// What a routine with SQL SECURITY INVOKER may do, unless that is the same as now. `view` is
    /// the definer of the view that calls it. A client that calls it directly lends it all rights.
    pub(crate) fn of_invoker(&self, view: Option<&str>, authors: &Authors) -> Option<Access> {
        let is_definer = self.context.behalf().is_some();
        let mut user = match view {
            Some(name) => self.of_user(name).unwrap_or_else(|| self.borrowing(self.clone())),
            None if is_definer && !authors.is_subset(&self.authors) => self.clone(),
            None => return None,
        };
        user.limit_to(authors);
        Some(user)
    }

    /// A definer's rights, as this session's login uses them. An event has no login.
    fn borrowing(&self, definer: Access) -> Access {
        let login = self.context.behalf().or(self.caller.as_ref().map(|it| &it.user));
        Access { context: self.context.on_behalf_of(login.cloned().unwrap_or_default()), ..definer }
    }

    fn address(&self) -> SocketAddr {
        self.caller.as_ref().map_or(([127, 0, 0, 1], 0).into(), |it| it.address)
    }

    /// This user as the definer of a new stored program. It has the account's host even while that
    /// is ignored, so that the program still runs once hosts are enforced.
    pub fn as_definer(&self) -> Definer {
        let (name, host) = self.name.clone();
        let named = |caller: &Caller| {
            let directory = self.users.recent(caller);
            directory.of(caller).map(|account| account.named_host.clone())
        };
        let host = self.caller.as_ref().and_then(named).unwrap_or(host);
        Definer { user: if name.is_empty() { self.account_name() } else { name }, host }
    }

    /// The user that a view's DEFINER names. It may not exist.
    pub fn user_of(&self, Definer { user, host }: &Definer) -> String {
        let all = self.users.read();
        let found = all.find(user, host).or_else(|| all.find(user, ANY_HOST));
        found.map_or_else(|| user.clone(), |it| it.user.name.clone())
    }

    /// The DEFINER of a view that belongs to this user.
    pub fn definer_for(&self, user: &str) -> Definer {
        let all =
            self.caller.as_ref().map_or_else(|| self.users.read(), |it| self.users.recent(it));
        let (user, host) =
            all.get(user).map_or((user, ANY_HOST), |it| (&*it.name, &*it.named_host));
        Definer { user: user.to_owned(), host: host.to_owned() }
    }

    /// What the definer of a stored program may do, if there is such an account.
    pub fn of_definer(&self, Definer { user, host }: &Definer) -> Option<Access> {
        let address = self.address();
        // As at a login, `root` stands for the default user of a development node.
        let is_default = user == "root" && self.context.is_dev();
        let find = |all: Arc<Directory>| {
            let found = all.find(user, host).or_else(|| all.find(user, ANY_HOST));
            let found = found.or_else(|| all.get("default").filter(|_| is_default));
            Some(found?.caller(address)).filter(|it| !self.context.users().is_deleted(it))
        };
        let recent = self.caller.as_ref().and_then(|own| find(self.users.recent(own)));
        let caller = recent.or_else(|| find(self.users.read()))?;
        let is_own = self.caller.as_ref() == Some(&caller);
        let mut access = Access::new(Arc::clone(&self.users), Some(caller), user.clone());
        // As in MySQL, a session keeps its active roles in its own programs.
        if is_own {
            access.roles.clone_from(&self.roles);
        }
        Some(self.borrowing(access))
    }

    /// Whether the user is that definer.
    pub fn is_definer(&self, definer: &Definer) -> bool {
        let identity = |it: &Access| it.caller.as_ref().map(|it| (it.user.clone(), it.incarnation));
        self.of_definer(definer).is_some_and(|it| identity(&it) == identity(self))
    }

    /// Whether the user has a privilege on a routine of a kind. Its definer has all.
    pub fn may_on_routine(
        &self,
        action: &Action,
        (kind, name): (&str, &TableName),
        definer: Option<&Definer>,
    ) -> bool {
        self.allows(action, &routine_resource(kind, &name.database, &name.name))
            || definer.is_some_and(|it| self.is_definer(it))
    }

    /// Fails unless the user has a privilege on a routine.
    pub fn require_routine(
        &self,
        action: &Action,
        (kind, name): (&str, &TableName),
        definer: Option<&Definer>,
    ) -> Result<()> {
        let TableName { database, name } = name;
        if definer.is_some_and(|it| self.is_definer(it))
            || self.authorize(action, &routine_resource(kind, database, name))
        {
            return Ok(());
        }
        let (verb, who) =
            (if *action == EXECUTE { "execute" } else { "alter routine" }, self.account());
        let message =
            format!("{verb} command denied to user {who} for routine '{database}.{name}'");
        Err(Error::new(1370, message))
    }

    /// Returns soon after the user has lost a privilege on the server.
    pub(crate) async fn until_denied_on_server(&self, action: &Action) {
        while self.may_on_server(action) {
            self.context.database().sleep(RECHECK).await;
        }
    }

    /// The client's host, as errors show it.
    pub fn host(&self) -> String {
        match &self.caller {
            Some(caller) if !caller.address.ip().is_loopback() => caller.address.ip().to_string(),
            _ => "localhost".into(),
        }
    }

    /// Whether the user has a privilege on a table.
    pub fn may(&self, action: &Action, table: &TableName) -> bool {
        self.allows(action, &resource_of(table))
    }

    /// Whether the user has a privilege on the server.
    pub fn may_on_server(&self, action: &Action) -> bool {
        self.allows(action, SERVER)
    }

    /// Whether the user may see the state of the binlog and of replication.
    pub fn may_see_replication(&self) -> bool {
        [&ADMIN, &REPLICATE, &MONITOR].into_iter().any(|it| self.may_on_server(it))
    }

    /// Whether the user has any privilege on a table.
    pub fn sees(&self, table: &TableName) -> bool {
        table.database == INFORMATION_SCHEMA || ON_TABLES.iter().any(|it| self.may(it, table))
    }

    /// Whether the user has any privilege on all tables of a database.
    pub fn sees_all_in(&self, database: &str) -> bool {
        let resource = database_resource(database);
        let mut actions = ON_TABLES.iter().chain(&[
            LOCK,
            TEMPORARY,
            EVENT,
            CREATE_ROUTINE,
            ALTER_ROUTINE,
            EXECUTE,
        ]);
        database == INFORMATION_SCHEMA || actions.any(|it| self.allows(it, &resource))
    }

    /// Whether `information_schema` shows the columns of a table that the user sees.
    pub fn sees_columns(&self, table: &TableName) -> bool {
        [SELECT, INSERT, UPDATE, REFERENCES].iter().any(|it| self.may(it, table))
            || !self.is_strict()
    }

    /// Whether `information_schema` shows the query of a view that the user sees.
    pub fn sees_definition(&self, view: &TableName, definer: &str) -> bool {
        self.may(&SHOW_VIEW, view) && self.may(&SELECT, view)
            || definer == self.user
            || !self.is_strict()
    }

    /// Whether `information_schema` shows the privileges of other users. MySQL asks for SELECT on
    /// its database `mysql`.
    pub fn sees_all_grants(&self) -> bool {
        self.may_on_server(&ADMIN) || self.allows(&SELECT, &database_resource("mysql"))
    }

    /// Whether the user needs all privileges that MySQL asks for.
    pub fn is_strict(&self) -> bool {
        let may = |caller| self.context.with_authority("mysql").may(caller, &STRICT, "privileges");
        self.caller.as_ref().is_some_and(may)
    }

    /// Checks a privilege that only strict users need.
    pub fn require_if_strict(&self, action: &Action, table: &TableName) -> Result<()> {
        if self.is_strict() { self.require(action, table) } else { Ok(()) }
    }

    /// Checks FOR UPDATE, apart from SELECT.
    pub(crate) fn require_locking_read(&self, table: &TableName) -> Result<()> {
        let may_lock = [UPDATE, DELETE, LOCK].iter().any(|it| self.may(it, table));
        if may_lock || !self.is_strict() || self.authorize(&LOCK, &resource_of(table)) {
            return Ok(());
        }
        Err(self.table_denied("SELECT with locking clause", &table.name))
    }

    /// Checks a privilege that MySQL grants only on databases, and refuses in their name.
    pub fn require_in_database(&self, action: &Action, table: &TableName) -> Result<()> {
        self.require(action, table).map_err(|_| self.database_denied(&table.database))
    }

    /// Records something that no permission stands for.
    pub fn audit(&self, action: &'static str, resource: &str, allowed: bool) {
        if let Some(caller) = &self.caller {
            self.context
                .audit(AuditEntry { allowed, ..AuditEntry::of(caller, action, &[resource]) });
        }
    }

    /// Records an allowed change of these tables' rows, if such writes are audited.
    pub(crate) fn audit_write<'a>(
        &self,
        action: &Action,
        tables: impl Iterator<Item = &'a TableName>,
    ) {
        let Some(caller) = &self.caller else { return };
        let resources: BTreeSet<String> = tables.map(resource_of).collect();
        if !resources.is_empty() {
            let resources: Vec<&str> = resources.iter().map(String::as_str).collect();
            self.context.audit_write(caller, action, &resources);
        }
    }

    /// Fails unless the user has a privilege on a table.
    pub fn require(&self, action: &Action, table: &TableName) -> Result<()> {
        if table.database.eq_ignore_ascii_case(INFORMATION_SCHEMA) && *action != SELECT {
            return Err(self.database_denied(INFORMATION_SCHEMA));
        }
        if self.authorize(action, &resource_of(table)) {
            return Ok(());
        }
        let verb = &action.name.to_uppercase().replace("VIEW", " VIEW");
        Err(self.table_denied(verb, &table.name))
    }

    /// The same for a database.
    pub fn require_database(&self, action: &Action, database: &str) -> Result<()> {
        let allowed = !database.eq_ignore_ascii_case(INFORMATION_SCHEMA)
            && self.authorize(action, &database_resource(database));
        if allowed { Ok(()) } else { Err(self.database_denied(database)) }
    }

    /// Fails unless the user has a privilege on the server.
    pub fn require_on_server(&self, action: &Action) -> Result<()> {
        self.authorize(action, SERVER).then_some(()).ok_or_else(|| server_denied(action))
    }

    /// The same for something that concerns only the user's own session.
    pub(crate) fn require_for_session(&self, action: &Action) -> Result<()> {
        let is_allowed = self.authorize_as(AuditKind::Routine, action, SERVER);
        is_allowed.then_some(()).ok_or_else(|| server_denied(action))
    }

    /// The error for a missing privilege on a table.
    pub fn table_denied(&self, verb: &str, table: &str) -> Error {
        let who = self.account();
        Error::new(1142, format!("{verb} command denied to user {who} for table '{table}'"))
    }

    /// The same for a database.
    pub fn database_denied(&self, database: &str) -> Error {
        let who = self.account();
        Error::new(1044, format!("Access denied for user {who} to database '{database}'"))
    }

    /// The user as `'name'@'host'`.
    pub fn account(&self) -> String {
        format!("'{}'@'{}'", self.name.0, self.host())
    }

    /// Whether the user or an active role may do something with a resource.
    pub fn allows(&self, action: &Action, resource: &str) -> bool {
        let may = |caller| {
            self.context.may(caller, action, resource) || self.role_allows(caller, action, resource)
        };
        self.caller.as_ref().is_none_or(may) || self.wider(action, resource).is_some()
    }

    /// The action that includes this one, if the user has it.
    fn wider(&self, action: &Action, resource: &str) -> Option<Action> {
        let (_, wider) = INCLUDED.into_iter().find(|(own, _)| own == action)?;
        self.allows(&wider, resource).then_some(wider)
    }

    fn role_allows(&self, caller: &Caller, action: &Action, resource: &str) -> bool {
        if self.roles.is_empty() || self.is_deleted() {
            return false;
        }
        let directory = self.users.recent(caller);
        let Some(own) = directory.of(caller).filter(|own| own.user.enabled) else { return false };
        let roles = directory.closure(own.roles.intersection(&self.roles));
        roles.iter().any(|role| self.context.may(&role.caller(caller.address), action, resource))
    }

    fn authorize(&self, action: &Action, resource: &str) -> bool {
        // Replicas, dumps and transaction managers use these each time that they connect.
        let is_routine = [REPLICATE, RELOAD, RECOVER].contains(action);
        let kind = if is_routine { AuditKind::Routine } else { AuditKind::Change };
        self.authorize_as(kind, action, resource)
    }

    fn authorize_as(&self, kind: AuditKind, action: &Action, resource: &str) -> bool {
        let Some(caller) = &self.caller else { return true };
        if let Some(wider) = self.wider(action, resource) {
            return self.authorize_as(kind, &wider, resource);
        } else if !self.role_allows(caller, action, resource) {
            return self.context.authorize_as(kind, caller, action, resource).is_ok();
        }
        if action.audited {
            self.context
                .audit(AuditEntry { kind, ..AuditEntry::of(caller, action.name, &[resource]) });
        }
        true
    }
}

fn server_denied(action: &Action) -> Error {
    let message = format!(
        "Access denied; you need the permission sql:{}:{SERVER} for this operation",
        action.name
    );
    Error::new(1227, message)
}

/// The action and the resource of a rule about SQL.
pub fn rule_parts(rule: &str) -> Option<(&str, &str)> {
    if matches!(rule, "*" | "sql:*") {
        return Some(("*", "*"));
    }
    rule.strip_prefix("sql:")?.split_once(':')
}

fn resource_of(table: &TableName) -> String {
    table_resource(&table.database, &table.name)
}

/// A table's name in rules.
pub fn table_resource(database: &str, table: &str) -> String {
    let mut resource = String::with_capacity(database.len() + 1 + table.len());
    push_escaped(database, &mut resource);
    resource.push('.');
    push_escaped(table, &mut resource);
    resource
}

/// No table has this resource, because a slash in its name would be escaped.
pub fn routine_resource(kind: &str, database: &str, name: &str) -> String {
    format!("{}.{}/{}", escape(database), kind.to_lowercase(), escape(&name.to_lowercase()))
}

/// The database, the kind and the name in a routine's resource.
pub fn routine_parts(resource: &str) -> Option<(String, String, String)> {
    let (database, rest) = resource.split_once('.')?;
    let (kind, name) = rest.split_once('/')?;
    Some((unescape(database), kind.to_uppercase(), unescape(name)))
}

/// The databases of a resource as GRANT names them. Beside a wildcard, `_` is shown not to be one.
pub fn database_pattern(part: &str) -> String {
    let name = Vec::from_iter(part.split('*').map(|it| unescape(it).replace('%', "\\%"))).join("%");
    if part.contains('*') { name.replace('_', "\\_") } else { name }
}

/// Only a rule that ends in a wildcard matches this.
pub fn database_resource(database: &str) -> String {
    format!("{}.*", escape(database))
}
