//! The users as services see them: verifiers, access keys, and changes through the Redis gateway.

use super::host::{Access, LOGIN_MAX, LOGIN_POLL, SharedAccounts, anonymous, redis_world};
use crate::users::{access_keys, seal, usage};
use api::{Call, Consistency, Reply};
use base::Bytes;
use gateway::book::Book;
use gateway::guard::{is_locked, may_log_in};
use handle::Later;
use kit::quota::{Exceeded, Seat};
use kit::{
    AccessKey, Caller, Connection, Denied, SCRAM_ITERATIONS, Scram, ScramChange, User, UserChange,
    UserError, Verifier, Verifiers,
};
use resp_client::{Command, Value};
use ring::hmac;
use state::kv::{Answer, Batch, Bucket, Op, Outcome};
use state::users::DEFAULT;
use std::sync::{Arc, OnceLock};
use wire::visitor::AnonymousAccess;

/// The access key of `default` in `underpin dev`, for as long as that user needs no password.
/// If `dev` was started with a password, that is the key's secret.
pub const DEV_KEY: (&str, &str) = ("underpin", "underpin-secret");

/// Begins the rules by which a user of SQL chooses among the roles that it has.
const DEFAULT_ROLE: &str = "mysql:defaultrole:";

/// One node's implementation of [`kit::Users`].
#[derive(Clone)]
pub struct NodeUsers(Arc<Shared>);

struct Shared {
    node: runtime::Cluster,
    accounts: SharedAccounts,
    access: Access,
    dev: bool,
    /// The verifier of the password in the configuration.
    configured: OnceLock<Verifier>,
    /// Held while a user's own new password is hashed, so that those take one thread.
    hashing: Arc<tokio::sync::Mutex<()>>,
}

impl NodeUsers {
    pub(super) fn new(
        node: runtime::Cluster,
        accounts: SharedAccounts,
        access: Access,
        dev: bool,
    ) -> NodeUsers {
        let (configured, hashing) = Default::default();
        NodeUsers(Arc::new(Shared { node, accounts, access, dev, configured, hashing }))
    }

    /// Runs `work` once the node has read the users.
    fn when_known<T>(
        &self,
        work: impl FnOnce(&Shared) -> T + Send + 'static,
    ) -> Later<Result<T, Denied>> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move {
            let began = tokio::time::Instant::now();
            await_reading(shared.access.policy.book.as_deref(), Book::own_change).await;
            while !shared.accounts.locked().knows_users() {
                if began.elapsed() > LOGIN_MAX {
                    return Err(Denied::Unavailable);
                }
                tokio::time::sleep(LOGIN_POLL).await;
            }
            Ok(work(&shared))
        })
    }

    /// Runs an ACL command as the caller, so that its rules and the audit log apply.
    async fn run(self, caller: Caller, words: Vec<Bytes>) -> Result<Value, UserError> {
        let world = redis_world(&self.0.node, &caller);
        // Hashing a new password is slow on purpose, and slower on a busy node.
        let timeout = std::time::Duration::from_secs(60);
        let redis =
            resp_client::Cluster::new(world, resp_client::Settings { timeout, ..<_>::default() });
        let answer =
            redis.call(&Command::repeatable(words)).await.map_err(|error| match error {
                resp_client::Error::Denied { .. } => UserError::Denied,
                resp_client::Error::Refused { message, .. } => UserError::Refused(message),
                error => UserError::Unavailable(error.to_string()),
            })?;
        self.read_again().await;
        Ok(answer)
    }

    /// Applies rules to a user with the node's own rights.
    async fn change_own(
        self,
        user: Arc<state::users::User>,
        rules: Vec<Bytes>,
    ) -> Result<(), UserError> {
        let (turn, seals) = (Arc::clone(&self.0.hashing).lock_owned().await, user.seals.clone());
        let sealed = tokio::task::spawn_blocking(move || (seal::rules(rules, seals), turn).0).await;
        let sealed = sealed.map_err(|error| UserError::Unavailable(error.to_string()))?;
        // Removing a password fails if the user has been deleted or has got another one meanwhile.
        let guard =
            |seal: &Bytes| [b"!", b"#"].map(|sign| Bytes::from([&sign[..], &seal[..]].concat()));
        let head = ["ACL".into(), "SETUSER".into(), user.name.clone()];
        let words = head.into_iter().chain(user.seals.iter().flat_map(guard)).chain(sealed);
        let call = Call::Kv(Batch::one(Bucket(0), Op::Command(words.collect())));
        match self.0.node.call(call, Consistency::Strong, LOGIN_MAX).await {
            Ok(Reply::Kv(Outcome::Answers(answers)))
                if !matches!(answers[..], [Answer::Error(_)]) => {}
            Ok(_) => {
                return Err(UserError::Refused("the user has just been changed; try again".into()));
            }
            Err(_) => {
                return Err(UserError::Unavailable("the cluster did not answer; try again".into()));
            }
        }
        self.read_again().await;
        Ok(())
    }

    /// Waits until this node knows the changes that have been made so far.
    async fn read_again(&self) {
        await_reading(self.0.access.policy.book.as_deref(), Book::read_again).await;
    }
}

/// Waits until the users have been read for a ticket, or a login has waited long enough.
pub(super) async fn await_reading(book: Option<&Book>, ticket: fn(&Book) -> u64) {
    let Some(book) = book else { return };
    let (ticket, began) = (ticket(book), tokio::time::Instant::now());
    while !book.has_read(ticket) && began.elapsed() < LOGIN_MAX {
        tokio::time::sleep(LOGIN_POLL).await;
    }
}

impl Shared {
    fn verifiers(&self, name: &[u8], anonymous: AnonymousAccess) -> Verifiers {
        let (user, open) = {
            let mut accounts = self.accounts.locked();
            // MySQL says that an account is locked only to a client with the right password.
            (accounts.user(name).filter(|user| user.on), accounts.needs_no_proof(name, anonymous))
        };
        let seals = user.as_ref().map_or(&[][..], |user| &user.seals);
        let mut passwords: Vec<Verifier> =
            seals.iter().filter_map(|it| seal::verifier(it)).collect();
        let salt = passwords.last().map_or_else(|| self.invented_salt(name), Verifier::salt);
        let usable = passwords.iter().filter(|it| it.salt() == salt).count();
        let incomplete = usable < seals.len();
        if let Some(password) = self.access.password.as_ref()
            && name == DEFAULT
            && user.is_some()
        {
            let derive = || Verifier::new(password, salt);
            let known = self.configured.get_or_init(derive);
            passwords.push(if known.salt() == salt { known.clone() } else { derive() });
        }
        Verifiers {
            salt,
            passwords,
            credentials: seals.iter().filter_map(|it| seal::credential(it)).collect(),
            mysql_hashes: seals.iter().filter_map(|it| seal::mysql_hash(it)).collect(),
            open,
            incomplete,
            incarnation: user.map_or(0, |user| user.incarnation),
        }
    }

    /// A salt for a user who has none. It is the same on every node, as a stored one is.
    fn invented_salt(&self, name: &[u8]) -> [u8; 16] {
        let tag = hmac::sign(&self.access.salt_key, name);
        *tag.as_ref().first_chunk().expect("the tag has 32 bytes")
    }

    fn access_key(&self, id: String) -> Option<AccessKey> {
        let mut accounts = self.accounts.locked();
        let (user, secret) = accounts.access_key(&id).or_else(|| {
            let user = accounts.user(DEFAULT).filter(|it| self.dev && id == DEV_KEY.0 && it.on)?;
            let secret = match &self.access.password {
                Some(password) => str::from_utf8(password).ok()?,
                None => accounts.is_open(DEFAULT, AnonymousAccess::Usual).then_some(DEV_KEY.1)?,
            };
            Some((user, secret.to_owned()))
        })?;
        drop(accounts);
        // The node reports a secret that it cannot open when it reads the users.
        let secret = self.access.secrets.keys().open(&secret, &access_keys::purpose(&id)).ok()?;
        Some(AccessKey { id, secret, user: user.name.clone(), incarnation: user.incarnation })
    }
}

impl kit::Users for NodeUsers {
    fn login_required(&self, connection: &Connection) -> Later<Result<bool, Denied>> {
        let (certified, anonymous) = (connection.certified_user.clone(), anonymous(connection));
        self.when_known(move |shared| {
            let mut accounts = shared.accounts.locked();
            match certified {
                Some(name) => !accounts.user(&name).is_some_and(|user| may_log_in(&user)),
                None => !accounts.is_open(DEFAULT, anonymous),
            }
        })
    }

    fn verifiers(&self, connection: &Connection, user: &[u8]) -> Later<Result<Verifiers, Denied>> {
        let (name, anonymous) = (user.to_vec(), anonymous(connection));
        self.when_known(move |shared| shared.verifiers(&name, anonymous))
    }

    fn access_key(&self, id: &str) -> Later<Result<Option<AccessKey>, Denied>> {
        let id = id.to_owned();
        self.when_known(move |shared| shared.access_key(id))
    }

    fn finish_login(&self, from: &Connection, user: &[u8], valid: bool) -> Result<Caller, Denied> {
        let found = self.0.accounts.locked().user(user).filter(|user| may_log_in(user));
        let incarnation = found.as_ref().map_or(u64::MAX, |user| user.incarnation);
        let caller =
            Caller { user: Bytes::copy_from_slice(user), incarnation, address: from.address };
        if valid && found.is_some() {
            return Ok(caller);
        }
        Err(Denied::Login)
    }

    fn incarnation(&self, user: &[u8]) -> Option<u64> {
        self.0.accounts.locked().user(user).map(|user| user.incarnation)
    }

    fn is_shut_out(&self, caller: &Caller) -> bool {
        let user = self.0.accounts.locked().user(&caller.user);
        user.is_none_or(|user| user.incarnation != caller.incarnation || is_locked(&user))
    }

    fn creation(&self, user: &[u8]) -> Option<u64> {
        self.0.access.policy.book.as_ref()?.with_creation(user, |_, creation| creation)
    }

    fn catch_up(&self) -> Later<()> {
        let users = self.clone();
        Box::pin(async move { users.read_again().await })
    }

    fn has_quotas(&self) -> bool {
        self.0.access.policy.book.as_ref().is_some_and(|book| book.has_quotas())
    }

    fn statement_time_max(&self, caller: &Caller) -> Option<std::time::Duration> {
        let user = self.has_quotas().then(|| self.0.accounts.locked().user(&caller.user))??;
        Some(std::time::Duration::from_millis(user.quota.statement_ms)).filter(|it| !it.is_zero())
    }

    fn connect(&self, caller: &Caller) -> Result<Option<Box<dyn Seat>>, Exceeded> {
        self.0
            .access
            .policy
            .book
            .as_ref()
            .map(|book| usage::connect(book, caller.incarnation))
            .transpose()
    }

    fn list(&self) -> Vec<User> {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let users = self.0.accounts.locked().users();
        let describe = |user: &Arc<state::users::User>| User {
            name: text(&user.name),
            incarnation: user.incarnation,
            enabled: user.on,
            administrator: user.is_administrator(),
            grants: user.service_patterns().map(text).chain(connections(user)).collect(),
            has_login: user.open || !user.seals.is_empty(),
            scram: mechanisms(&user.seals),
            max_bytes_per_s: user.quota.bytes_per_s,
        };
        users.iter().map(describe).collect()
    }

    fn change(&self, by: &Caller, user: &str, change: UserChange) -> Later<Result<(), UserError>> {
        let head = ["ACL", "SETUSER", user].map(|word| Bytes::from(word.to_owned()));
        let known = self.0.accounts.locked().user(user.as_bytes());
        // Clients without a login are `default`.
        let is_own = by.user == user && by.user != DEFAULT && is_personal(&change);
        let rules = rules(change, known.as_ref().map_or(&[], |user| &user.seals));
        let is_living = |it: &Arc<state::users::User>| it.on && it.incarnation == by.incarnation;
        if let Some(own) = known.filter(|it| is_own && is_living(it) && !it.is_administrator()) {
            return Box::pin(self.clone().change_own(own, rules));
        }
        let run = self.clone().run(by.clone(), head.into_iter().chain(rules).collect());
        Box::pin(async move { run.await.map(drop) })
    }

    fn delete(&self, by: &Caller, user: &str) -> Later<Result<bool, UserError>> {
        let words = ["ACL", "DELUSER", user].map(|word| Bytes::from(word.to_owned()));
        let run = self.clone().run(by.clone(), words.into());
        Box::pin(async move { Ok(run.await?.integer() != Some(0)) })
    }
}

/// Whether a change gives its user nothing: it sets a password, or chooses default roles.
fn is_personal(change: &UserChange) -> bool {
    let UserChange { kept_password, password, revoke, grant, .. } = change.clone();
    password.as_ref().is_none_or(|password| !password.is_empty())
        && revoke.iter().chain(&grant).all(|rule| rule.starts_with(DEFAULT_ROLE))
        && *change == UserChange { kept_password, password, revoke, grant, ..UserChange::default() }
}

/// A user's quota of connections in the form of a pattern, from which SQL's catalogs read it.
fn connections(user: &state::users::User) -> Option<String> {
    (user.quota.connections > 0).then(|| format!("quota:connections:{}", user.quota.connections))
}

/// The SCRAM mechanisms that these seals serve, each with its iteration count.
fn mechanisms(seals: &[Bytes]) -> Vec<(Scram, u32)> {
    let has_password = seals.iter().any(|it| seal::verifier(it).is_some());
    let describe = |scram: Scram| {
        let own = seals.iter().filter_map(|it| seal::credential(it)).rfind(|it| it.scram == scram);
        Some((scram, own.map(|it| it.iterations).or(has_password.then_some(SCRAM_ITERATIONS))?))
    };
    [Scram::Sha256, Scram::Sha512].into_iter().filter_map(describe).collect()
}

/// Passwords serve both mechanisms, so they go with either. Otherwise a password that was replaced
/// or revoked through Kafka would go on working.
fn scram_rules(change: ScramChange, seals: &[Bytes]) -> Vec<Bytes> {
    let (scram, new) = match change {
        ScramChange::Set(credential) => (credential.scram, Some(seal::of_credential(&credential))),
        ScramChange::Remove(scram) => (scram, None),
    };
    let stays = |seal: &&Bytes| seal::credential(seal).is_some_and(|it| it.scram != scram);
    let rule = |sign: &[u8], seal: &Bytes| Bytes::from([sign, seal].concat());
    let kept = Vec::from_iter(seals.iter().filter(stays));
    // Removing them first fails if this node's view is outdated, so none is brought back.
    let checks = kept.iter().map(|seal| rule(b"!", seal));
    let added = kept.iter().copied().chain(&new).map(|seal| rule(b"#", seal));
    checks.chain(["resetpass".into()]).chain(added).collect()
}

/// The rules that make a change, for a user who has these seals.
fn rules(change: UserChange, seals: &[Bytes]) -> Vec<Bytes> {
    let mut rules: Vec<Bytes> = Vec::new();
    rules.extend(change.enabled.map(|on| if on { "on".into() } else { "off".into() }));
    let rule = |sign: &[u8], rest: &Bytes| Bytes::from([sign, rest].concat());
    let kept = change.kept_password.and_then(|which| match which {
        kit::KeptPassword::Newest => seals.last(),
        kit::KeptPassword::Previous => seals.iter().nth_back(1),
    });
    if let Some(kept) = kept {
        // Removing it first fails if this node's view is outdated, so it is not brought back.
        rules.extend([rule(b"!", kept), "resetpass".into(), rule(b"#", kept)]);
    }
    let reset = || kept.is_none().then(|| Bytes::from("resetpass")).into_iter();
    match change.password {
        Some(password) if password.is_empty() => rules.push("nopass".into()),
        Some(password) => rules.extend(reset().chain([rule(b">", &password)])),
        None => {}
    }
    if let Some(hash) = &change.mysql_hash {
        rules.extend(reset().chain([rule(b"#", &seal::of_mysql_hash(hash))]));
    }
    rules.extend(change.scram.into_iter().flat_map(|change| scram_rules(change, seals)));
    let words: &[&'static str] = match change.administrator {
        Some(true) => &["allcommands", "allkeys", "allbuckets"],
        Some(false) => &["nocommands", "resetkeys"],
        None => &[],
    };
    rules.extend(words.iter().map(|word| Bytes::from(*word)));
    rules.extend(change.max_connections.map(|most| Bytes::from(format!("maxconnections:{most}"))));
    rules.extend(change.max_bytes_per_s.map(|most| Bytes::from(format!("maxbytes:{most}"))));
    rules.extend(change.revoke.iter().map(|pattern| Bytes::from(format!("%S!{pattern}"))));
    rules.extend(change.grant.iter().map(|pattern| Bytes::from(format!("%S~{pattern}"))));
    rules
}
