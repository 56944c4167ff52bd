//! From four sources to one valid configuration, with the origin of every value.

use super::parts::parts;
use super::problem::{Place, Problem, lookalike, suggest_key, suggest_section};
use super::settings::{Kind, SETTINGS, Setting, find, sections};
use super::{Address, Config, PeerTls, Tls, Value, optional_listeners, proxies};
use crate::text;
use crate::traces::Collector;
use base::{ClusterId, NodeId};
use host::local::Security;
use host::proxies::ByListener;
use host::sizing::{self, Sharing, Sizes};
use kit::secrets::Keys;
use kit::settings::{self as declared, Configured, Given};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// Where the settings are to be taken from.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The file.
    pub file: PathBuf,
    /// Environment variables; only those with our names count.
    pub variables: Vec<(String, String)>,
    /// `--set section.key=value`.
    pub flags: Vec<String>,
}

impl Sources {
    /// This file, this process' variables and these flags.
    pub fn of_process(file: &Path, flags: &[String]) -> Sources {
        let text = |word: std::ffi::OsString| word.to_string_lossy().into_owned();
        let variables = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
        Sources { file: file.to_owned(), variables: variables.collect(), flags: flags.to_vec() }
    }
}

/// Where a value came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The table's default.
    Default,
    /// A line of the file.
    File(Place),
    /// An environment variable.
    Variable(String),
    /// A flag.
    Flag(String),
    /// It is not set, and was derived from this.
    Derived(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Default => f.write_str("default"),
            Origin::File(place) => write!(f, "{}:{}", place.file, place.line),
            Origin::Variable(name) => f.write_str(name),
            Origin::Flag(flag) => write!(f, "--set {flag}"),
            Origin::Derived(source) => write!(f, "derived from {source}"),
        }
    }
}

/// All settings with their values and origins, before they were checked against each other.
#[derive(Default)]
pub struct Loaded {
    /// By full name: the table's setting, its value and its origin.
    values: BTreeMap<&'static str, (Value, Origin)>,
    /// The file's directory: what paths in it are relative to.
    directory: PathBuf,
    file: String,
}

impl Loaded {
    /// Reads the sources. All that is wrong with single settings is reported at once.
    pub fn read(sources: &Sources) -> Result<Loaded, Vec<Problem>> {
        let directory = sources.file.parent().map(Path::to_owned).unwrap_or_default();
        let file = sources.file.display().to_string();
        let mut loaded = Loaded { values: BTreeMap::new(), directory, file };
        let mut problems = Vec::new();
        for setting in SETTINGS.iter() {
            if let Some(value) = setting.default_value() {
                loaded.values.insert(setting.full_name, (value, Origin::Default));
            }
        }
        loaded.read_file(sources, &mut problems);
        loaded.read_variables(&sources.variables, &mut problems);
        loaded.read_flags(&sources.flags, &mut problems);
        if problems.is_empty() { Ok(loaded) } else { Err(problems) }
    }

    /// Every setting in the table's order, with its value and origin if it has one.
    pub fn settings(&self) -> impl Iterator<Item = (&'static Setting, Option<&(Value, Origin)>)> {
        SETTINGS.iter().map(|setting| (setting, self.values.get(setting.full_name)))
    }

    /// Fills in the memory and the cache sizes that are not set, as a server with so many nodes in its
    /// process would derive them on this machine.
    pub fn derive_sizes(&mut self, nodes: u64) {
        let sharing = match (self.values.get("node.id"), self.values.contains_key("cluster.peers"))
        {
            (Some((Value::Number(node), _)), true) => {
                let peers = self.peers().iter().map(|(id, address)| (NodeId(*id), address.clone()));
                Sharing::of(NodeId(*node), &peers.collect(), nodes)
            }
            _ => Sharing { on_machine: nodes, in_process: nodes },
        };
        let source = match sharing.on_machine {
            1 => "the available memory".to_owned(),
            nodes => format!("the available memory, which {nodes} nodes share"),
        };
        let memory = (Value::Number(sizing::available_bytes(sharing)), Origin::Derived(source));
        self.values.entry(sizing::MEMORY).or_insert(memory);
        let memory = self.number(sizing::MEMORY);
        let of_sql = sql::cache_sizes(memory);
        for (name, bytes) in Sizes::of(memory).settings().into_iter().chain(of_sql) {
            let derived = (Value::Number(bytes), Origin::Derived(sizing::MEMORY.to_owned()));
            self.values.entry(name).or_insert(derived);
        }
    }

    fn read_file(&mut self, sources: &Sources, problems: &mut Vec<Problem>) {
        let file = self.file.clone();
        let source = match text::read(&sources.file) {
            Ok(source) => source,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                let problem = Problem::new(format!("there is no {file}"));
                return problems.push(
                    problem.help("write one with `underpin init`, or name another with --config"),
                );
            }
            Err(error) => {
                return problems.push(Problem::new(format!("cannot read {file}: {error}")));
            }
        };
        for part in parts(&source) {
            let tables = match DeTable::parse(&part) {
                Ok(tables) => tables,
                Err(error) => return problems.push(not_toml(&file, &source, &error)),
            };
            for (section, value) in tables.get_ref().iter() {
                self.read_section(&source, section, value, problems);
            }
        }
        // In the file's order, whatever the parser's.
        problems
            .sort_by_key(|problem| problem.place.as_ref().map(|place| (place.line, place.column)));
    }

    fn read_section(
        &mut self,
        source: &str,
        section: &Spanned<impl AsRef<str>>,
        value: &Spanned<DeValue<'_>>,
        problems: &mut Vec<Problem>,
    ) {
        let name = section.get_ref().as_ref();
        let place = |remark: String| Place::new(&self.file, source, section.span(), remark);
        if !sections().contains(&name) {
            let what = format!("unknown section `{name}` in {}", self.file);
            return problems.push(Problem::new(what).at(place(suggest_section(name))));
        }
        let DeValue::Table(table) = value.get_ref() else {
            let what = format!("`{name}` in {} is a section, not a key", self.file);
            return problems.push(Problem::new(what).at(place(format!("write [{name}]"))));
        };
        for (key, value) in table.iter() {
            self.read_key(source, name, key, value, problems);
        }
    }

    fn read_key(
        &mut self,
        source: &str,
        section: &str,
        key: &Spanned<impl AsRef<str>>,
        value: &Spanned<DeValue<'_>>,
        problems: &mut Vec<Problem>,
    ) {
        let name = key.get_ref().as_ref();
        let Some(setting) = find(section, name) else {
            let remark = suggest_key(section, name);
            let place = Place::new(&self.file, source, key.span(), remark);
            let what = format!("unknown key `{name}` in {}", self.file);
            return problems.push(Problem::new(what).at(place));
        };
        if let Some((_, Origin::File(first))) = self.values.get(setting.full_name) {
            let remark = format!("line {} sets it too; keep one of them", first.line);
            let place = Place::new(&self.file, source, key.span(), remark);
            let what = format!("`{}` is set twice in {}", setting.full_name, self.file);
            return problems.push(Problem::new(what).at(place));
        }
        match Value::from_toml(setting.kind, value.get_ref()) {
            Ok(read) => {
                let place = Place::new(&self.file, source, value.span(), "");
                self.values.insert(setting.full_name, (read, Origin::File(place)));
            }
            Err(why) => {
                let place = Place::new(&self.file, source, value.span(), why);
                let what = format!("wrong value for `{}` in {}", setting.full_name, self.file);
                problems.push(Problem::new(what).at(place));
            }
        }
    }

    fn read_variables(&mut self, variables: &[(String, String)], problems: &mut Vec<Problem>) {
        for (variable, text) in variables {
            // Names without two underscores in a row are not settings: UNDERPIN_ENDPOINT, say.
            let Some(name) = variable.strip_prefix("UNDERPIN_") else { continue };
            let Some((section, key)) = name.split_once("__") else { continue };
            let (section, key) = (section.to_lowercase(), key.to_lowercase());
            let origin = Origin::Variable(variable.clone());
            let whose = format!("environment variable {variable}");
            self.read_text(&section, &key, text, origin, &whose, problems);
        }
    }

    fn read_flags(&mut self, flags: &[String], problems: &mut Vec<Problem>) {
        for flag in flags {
            let parts = flag.split_once('=').and_then(|(name, text)| {
                let (section, key) = name.split_once('.')?;
                Some((section, key, text))
            });
            let Some((section, key, text)) = parts else {
                let what = format!("--set {flag} is not of the form section.key=value");
                problems.push(Problem::new(what));
                continue;
            };
            let shown = format!("{section}.{key}");
            let whose = format!("--set {shown}");
            self.read_text(section, key, text, Origin::Flag(shown), &whose, problems);
        }
    }

    fn read_text(
        &mut self,
        section: &str,
        key: &str,
        text: &str,
        origin: Origin,
        whose: &str,
        problems: &mut Vec<Problem>,
    ) {
        if !sections().contains(&section) {
            let problem = Problem::new(format!("{whose}: there is no section `{section}`"));
            return problems.push(problem.help(suggest_section(section)));
        }
        let Some(setting) = find(section, key) else {
            let problem = Problem::new(format!("{whose}: there is no key `{key}`"));
            return problems.push(problem.help(suggest_key(section, key)));
        };
        match Value::from_text(setting.kind, text) {
            Ok(value) => {
                self.values.insert(setting.full_name, (value, origin));
            }
            // A secret's text is not repeated, not even a wrong one's.
            Err(_) if matches!(setting.kind, Kind::Secret) => {
                problems.push(Problem::new(format!("{whose}: not a valid secret")));
            }
            Err(why) => problems.push(Problem::new(format!("{whose}: {why}"))),
        }
    }

    /// Checks the settings against each other, reads the files they name, and gives the result.
    pub fn config(&self) -> Result<Config, Vec<Problem>> {
        let mut problems = Vec::new();
        for (setting, value) in self.settings() {
            let optional =
                matches!(setting.section, "auth" | "tls" | "peer_tls" | "audit" | "traces")
                    || matches!(setting.section, "listen" | "storage" | "secrets" | "proxies")
                    || matches!(setting.full_name, sizing::REQUESTS | sizing::IO_THREADS)
                    || sql::cache_sizes(0).iter().any(|(name, _)| *name == setting.full_name)
                    || matches!(setting.kind, Kind::Plain(declared::Kind::List(_)));
            if value.is_none() && !optional {
                problems.push(self.missing(setting));
            }
        }
        if !problems.is_empty() {
            return Err(problems);
        }
        let node = NodeId(self.number("node.id"));
        let peers: BTreeMap<NodeId, Address> =
            self.peers().iter().map(|(id, address)| (NodeId(*id), address.clone())).collect();
        if !peers.contains_key(&node) {
            problems.push(self.about(
                "cluster.peers",
                format!("`cluster.peers` has no entry for this node, {}", node.0),
                format!("add {} = \"host:port\", or correct `node.id`", node.0),
            ));
        }
        let secret = self.secret(&mut problems);
        let password = self.password(&mut problems);
        let zookeeper_users = self.zookeeper_users(&mut problems);
        let security = Security {
            proxies: self.proxies(&mut problems),
            keys: self.keys(&mut problems),
            compared: super::scope::compared(self, password.as_deref(), &zookeeper_users),
        };
        let closed = password.is_some() || self.login_required();
        self.check_exposure(closed, &mut problems);
        let tls = self.tls(closed, &mut problems);
        let peer_tls = self.peer_tls(&mut problems);
        let resp_advertised = self.advertised(&mut problems);
        let mut advertised = host::services::Advertised {
            plain: self.advertised_in("listen", &mut problems),
            tls: self.advertised_in("tls", &mut problems),
        };
        self.advertise_resp(&mut advertised, &mut problems);
        self.check_ports(&mut problems);
        if self.values.contains_key("tls.sentinel") && !self.values.contains_key("tls.resp") {
            let what = "`tls.sentinel` sends its clients to `tls.resp`, which is not set";
            problems.push(self.about("tls.sentinel", what.into(), "set `tls.resp` too".into()));
        }
        self.check_peers(&mut problems);
        if !problems.is_empty() {
            return Err(problems);
        }
        Ok(Config {
            node,
            data: self.path("node.data").expect("checked above"),
            resp: self.address("listen.resp"),
            resp_advertised,
            advertised,
            peer: self.address("listen.peer"),
            zookeeper: self.address("listen.zookeeper"),
            http: self.address("listen.http"),
            listeners: self.addresses("listen", optional_listeners()),
            settings: self.configured(),
            cluster: ClusterId(self.cluster()),
            peers,
            secret,
            audit: self.path("audit.file").map(|path| host::Audit {
                path,
                bytes_max: self.numbers().get("audit.rotate_bytes").copied(),
            }),
            collector: match self.values.get("traces.endpoint") {
                Some((Value::Text(url), _)) => Some(Collector::parse(url).expect("it was read")),
                _ => None,
            },
            tls,
            peer_tls,
            password,
            login_required: self.login_required(),
            security,
            zookeeper_users,
            zookeeper_open_to_anyone: self.is_tree_open_to_anyone(),
            zookeeper_words: self.shows(&["listen.zookeeper"]),
            zookeeper_names: self.shows(&["listen.zookeeper", "listen.http"]),
            zookeeper_super: match self.values.get("auth.zookeeper_super") {
                Some((Value::Secret(digest), _)) => Some(digest.clone()),
                _ => None,
            },
            compresses_tables: self.text("storage.compression") == "lz4",
            lease_reads: self.text("raft.reads") == "lease",
            numbers: self.numbers(),
            log_level: self.text("logging.level").parse().expect("a choice of the table"),
        })
    }

    /// What the node uses where the cluster stores nothing, and shows to administrators. The values
    /// of the kind [`Kind::Secret`] are hidden.
    fn configured(&self) -> Configured {
        let given = |(value, origin): &(Value, Origin)| Given {
            value: Some(match value {
                Value::Number(number) => declared::Value::Number(*number),
                Value::Text(text) => declared::Value::Text(text.clone()),
                Value::List(items) => declared::Value::List(items.clone()),
                other => declared::Value::Text(other.to_string().replace('"', "")),
            }),
            origin: match origin {
                Origin::Default | Origin::Derived(_) => declared::Origin::Default,
                Origin::File(_) => declared::Origin::File,
                Origin::Variable(_) => declared::Origin::Environment,
                Origin::Flag(_) => declared::Origin::Flag,
            },
        };
        let mut all = super::services::unconfigured();
        all.extend(self.values.iter().map(|(name, value)| ((*name).to_owned(), given(value))));
        all
    }

    /// Whether no source gives a setting that has a default.
    pub(super) fn is_default(&self, name: &str) -> bool {
        matches!(self.values.get(name), Some((_, Origin::Default)))
    }

    fn login_required(&self) -> bool {
        self.text("auth.login") == "required"
    }

    /// Whether other machines reach a listener that is set, directly or through a proxy.
    pub(super) fn is_reached(&self, name: &str) -> bool {
        let mut proxied = ["proxies.proxy_protocol", "proxies.forwarded_headers"].into_iter();
        matches!(self.values.get(name), Some((Value::Address(at), _))
            if !at.is_loopback() || proxied.any(|list| self.list(list).iter().any(|it| it == name)))
    }

    fn proxies(&self, problems: &mut Vec<Problem>) -> ByListener {
        const HEADER: &str = "proxies.user_header";
        let section = proxies::Section {
            trusted: self.list("proxies.trusted"),
            proxy_protocol: self.list("proxies.proxy_protocol"),
            forwarded_headers: self.list("proxies.forwarded_headers"),
            user_header: self.values.contains_key(HEADER).then(|| self.text(HEADER)),
            user_header_from: self.list("proxies.user_header_from"),
        };
        for list in ["proxies.proxy_protocol", "proxies.forwarded_headers"] {
            for name in self.list(list).iter().filter(|it| !self.values.contains_key(it.as_str())) {
                let what = format!("`{list}` names `{name}`, which is not set");
                problems.push(self.about(
                    list,
                    what,
                    "name the listener that the proxy uses".into(),
                ));
            }
        }
        section.by_listener().unwrap_or_else(|(name, what, help)| {
            problems.push(self.about(name, format!("`{name}` {what}"), help.into()));
            ByListener::default()
        })
    }

    fn keys(&self, problems: &mut Vec<Problem>) -> Keys {
        let Some(path) = self.path("secrets.key_file") else { return Keys::default() };
        let data = self.path("node.data").and_then(|data| data.canonicalize().ok());
        let keys = match path.canonicalize().ok().zip(data) {
            Some((file, data)) if file.starts_with(&data) => {
                Err("it lies in the data directory, whose secrets it is to protect".into())
            }
            _ => read_secret(&path).and_then(|text| Keys::parse(&text)),
        };
        keys.unwrap_or_else(|why| {
            problems.push(
                self.about(
                    "secrets.key_file",
                    format!("the key file, {}: {why}", path.display()),
                    "copy it from another node; `openssl rand -hex 32` makes a cluster's first key"
                        .into(),
                ),
            );
            Keys::default()
        })
    }

    fn is_tree_open_to_anyone(&self) -> bool {
        self.text("listen.zookeeper_open_to") == "anyone"
    }

    /// The listeners with TLS. Outside loopback they need the same protection as the plain ones.
    fn tls(&self, password: bool, problems: &mut Vec<Problem>) -> Option<Tls> {
        let names = ["tls.resp", "tls.sentinel", "tls.zookeeper", "tls.http"];
        let client_ca = self.path("tls.client_ca");
        let names_users = self.text("tls.client_user") == "common-name";
        if names_users && client_ca.is_none() {
            let what =
                "`tls.client_user` needs client certificates, but none are requested".to_owned();
            problems.push(self.about("tls.client_user", what, "set `tls.client_ca`".to_owned()));
        }
        let has_login = (
            password || client_ca.is_some(),
            "set `auth.password`, `auth.login` or `tls.client_ca`",
        );
        let safe = [
            has_login,
            has_login,
            (
                has_login.0 || self.is_tree_open_to_anyone(),
                "set `auth.password`, `auth.login`, `tls.client_ca` or `listen.zookeeper_open_to`",
            ),
            (self.text("listen.http_open_to") == "anyone", "set `listen.http_open_to`"),
        ];
        for (name, (safe, help)) in names.iter().zip(safe) {
            if self.is_reached(name) && !safe {
                let what = format!(
                    "`{name}` can be reached by other machines, and no authentication is \
                 configured"
                );
                problems.push(self.about(name, what, help.to_owned()));
            }
        }
        let listeners = self.addresses(
            "tls",
            ["resp", "zookeeper", "http"].into_iter().chain(optional_listeners()),
        );
        let first = &format!("tls.{}", listeners.keys().next()?);
        let (Some(certificate), Some(key)) = (self.path("tls.certificate"), self.path("tls.key"))
        else {
            let what = format!("`{first}` needs `tls.certificate` and `tls.key`");
            problems.push(self.about(first, what, "`underpin cert create` makes them".to_owned()));
            return None;
        };
        Some(Tls {
            files: host::tls::Files { certificate, key, client_ca },
            names_users,
            listeners,
        })
    }

    /// Those of these keys that are set to an address in a section.
    fn addresses(
        &self,
        section: &str,
        keys: impl Iterator<Item = &'static str>,
    ) -> BTreeMap<&'static str, Address> {
        let address = |key| match self.values.get(format!("{section}.{key}").as_str()) {
            Some((Value::Address(address), _)) => Some((key, address.clone())),
            _ => None,
        };
        keys.filter_map(address).collect()
    }

    /// TLS between nodes.
    fn peer_tls(&self, problems: &mut Vec<Problem>) -> Option<PeerTls> {
        const MODE: &str = "peer_tls.mode";
        if self.text(MODE) == "off" {
            return None;
        }
        let paths = ["peer_tls.certificate", "peer_tls.key", "peer_tls.ca"];
        let [Some(certificate), Some(key), Some(ca)] = paths.map(|name| self.path(name)) else {
            let what = format!("`{MODE}` needs `{}`", paths.join("`, `"));
            problems.push(self.about(MODE, what, "`underpin cert create` makes them".to_owned()));
            return None;
        };
        let files = host::tls::Files { certificate, key, client_ca: Some(ca) };
        Some(PeerTls { files, required: self.text(MODE) == "require" })
    }

    /// Whether those who connect at these addresses are told of each other.
    fn shows(&self, addresses: &[&str]) -> bool {
        match self.text("zookeeper.words") {
            "local" => addresses.iter().all(|name| {
                !self.is_reached(name) && !self.is_reached(&name.replace("listen", "tls"))
            }),
            words => words == "all",
        }
    }

    fn missing(&self, setting: &Setting) -> Problem {
        let problem = Problem::new(format!("`{}` is not set", setting.full_name));
        problem.help(format!(
            "add `{}` to [{}] in {}, or set {}",
            setting.key,
            setting.section,
            self.file,
            setting.variable()
        ))
    }

    /// A problem with a value: where it was set is shown, if in the file.
    fn about(&self, name: &str, what: String, remark: String) -> Problem {
        match self.values.get(name) {
            Some((_, Origin::File(place))) => {
                Problem::new(what).at(Place { remark, ..place.clone() })
            }
            Some((_, origin)) => Problem::new(format!("{what} (from {origin})")).help(remark),
            None => Problem::new(what).help(remark),
        }
    }

    /// Everyone who reaches the port for clients may read and write everything, so without a password
    /// only this machine reaches it. HTTP answers health checks without a login: somebody must have
    /// said that everyone may see them.
    fn check_exposure(&self, password: bool, problems: &mut Vec<Problem>) {
        let mut check = |name: &'static str, is_safe: bool, danger: &str, remedy: &str| {
            if is_safe || !self.is_reached(name) {
                return;
            }
            let address = self.address(name);
            let (route, otherwise) = match address.is_loopback() {
                true => (" through a proxy", "take it out of [proxies]"),
                false => ("", "listen on 127.0.0.1"),
            };
            let what =
                format!("`{name}` is {address}, which other machines reach{route}, and {danger}");
            problems.push(self.about(name, what, format!("{remedy}, or {otherwise}")));
        };
        for name in ["listen.resp", "listen.sentinel"] {
            let remedy = "set `auth.password`, `auth.password_file` or `auth.login`";
            check(name, password, "no password is set", remedy);
        }
        check(
            "listen.zookeeper",
            password || self.is_tree_open_to_anyone(),
            "no password is set",
            "set `auth.password` or `auth.login`, or set `listen.zookeeper_open_to` to \"anyone\" \
             if access lists are enough protection",
        );
        check(
            "listen.http",
            self.text("listen.http_open_to") == "anyone",
            "its health checks ask for no password",
            "set `listen.http_open_to` to \"anyone\" if they may be public",
        );
    }

    /// What others are told of `listen.resp`, if it is something to connect to.
    fn advertised(&self, problems: &mut Vec<Problem>) -> Option<Address> {
        self.told("listen.resp_advertised", problems).or_else(|| {
            Some(self.address("listen.resp")).filter(|listening| !listening.is_unspecified())
        })
    }

    /// Adds the addresses that Redis clients discover. `underpin init --tls` gives
    /// `listen.resp_advertised` the port with TLS, which is then not for the other clients.
    fn advertise_resp(&self, to: &mut host::services::Advertised, problems: &mut Vec<Problem>) {
        let given = |name| match self.values.get(name) {
            Some((Value::Address(address), _)) => Some(address.clone()),
            _ => None,
        };
        let (plain, tls_port) =
            (given("listen.resp_advertised"), given("tls.resp").map(|it| it.port));
        let on_same_host = plain.clone().zip(tls_port).map(|(it, port)| Address { port, ..it });
        let tls = self.told("tls.resp_advertised", problems).or(on_same_host);
        to.plain.extend(plain.filter(|it| Some(it.port) != tls_port).map(|it| ("resp", it)));
        to.tls.extend(tls.map(|it| ("resp", it)));
    }

    /// The settings `SECTION.NAME_advertised` of the optional listeners, by name.
    fn advertised_in(
        &self,
        section: &str,
        problems: &mut Vec<Problem>,
    ) -> BTreeMap<&'static str, Address> {
        let told =
            |name| Some((name, self.told(&format!("{section}.{name}_advertised"), problems)?));
        optional_listeners().filter_map(told).collect()
    }

    fn told(&self, name: &str, problems: &mut Vec<Problem>) -> Option<Address> {
        let Some((Value::Address(address), _)) = self.values.get(name) else { return None };
        if address.is_unspecified() || address.port == 0 {
            problems.push(
                self.about(
                    name,
                    format!("`{name}` is {address}, which nobody can connect to"),
                    "give the name or address, and the port, under which clients reach this node"
                        .into(),
                ),
            );
        }
        Some(address.clone())
    }

    /// Two sockets can't listen on one port.
    fn check_ports(&self, problems: &mut Vec<Problem>) {
        let listens = self.settings().filter(|(setting, value)| {
            matches!(value, Some((Value::Address(_), _))) && !setting.key.ends_with("_advertised")
        });
        let names: Vec<&str> = listens.map(|(setting, _)| setting.full_name).collect();
        for (at, name) in names.iter().enumerate() {
            let address = self.address(name);
            if let Some(other) =
                names[..at].iter().find(|other| self.address(other).overlaps(&address))
            {
                problems.push(self.about(
                    name,
                    format!("`{name}` is {address}, and `{other}` listens there too"),
                    "give each a port of its own".into(),
                ));
            }
        }
    }

    fn check_peers(&self, problems: &mut Vec<Problem>) {
        for (node, address) in self.peers() {
            let before = self.peers().range(..node).find(|(_, other)| *other == address);
            if let Some((other, _)) = before {
                problems.push(self.about(
                    "cluster.peers",
                    format!("`cluster.peers` has {address} for node {other} and for node {node}"),
                    "give the address under which each is reached".into(),
                ));
            }
            if address.is_unspecified() {
                problems.push(self.about(
                    "cluster.peers",
                    format!("`cluster.peers` has {address} for node {node}, which nobody can reach"),
                    "give the address under which the others reach it; 0.0.0.0 is for `listen.peer`"
                        .into(),
                ));
            }
        }
    }

    fn secret(&self, problems: &mut Vec<Problem>) -> String {
        let path = self.path("cluster.secret_file").expect("it has a default");
        match read_secret(&path) {
            Ok(secret) => return secret,
            Err(why) => problems.push(self.about(
                "cluster.secret_file",
                format!("the cluster's secret, {}: {why}", path.display()),
                "copy it from another node, or make a cluster with `underpin init`".into(),
            )),
        }
        String::new()
    }

    fn password(&self, problems: &mut Vec<Problem>) -> Option<String> {
        let inline = match self.values.get("auth.password") {
            Some((Value::Secret(password), _)) => Some(password.clone()),
            _ => None,
        };
        let Some(path) = self.path("auth.password_file") else { return inline };
        if inline.is_some() {
            let what = "both `auth.password` and `auth.password_file` are set".to_owned();
            problems.push(self.about("auth.password_file", what, "keep one of them".into()));
            return None;
        }
        match read_secret(&path) {
            Ok(password) => Some(password),
            Err(why) => {
                problems.push(self.about(
                    "auth.password_file",
                    format!("the password file, {}: {why}", path.display()),
                    "write the password there, readable by this user alone".into(),
                ));
                None
            }
        }
    }

    /// The names that ZooKeeper's clients may have, with their passwords.
    fn zookeeper_users(&self, problems: &mut Vec<Problem>) -> BTreeMap<String, String> {
        let Some(path) = self.path("auth.zookeeper_users_file") else { return BTreeMap::new() };
        let mut problem = |why: String| {
            problems.push(self.about(
                "auth.zookeeper_users_file",
                format!("the names of ZooKeeper's clients, {}: {why}", path.display()),
                "write a line NAME:PASSWORD for each, readable by this user alone".into(),
            ));
        };
        let text = match read_secret(&path) {
            Ok(text) => text,
            Err(why) => {
                problem(why);
                return BTreeMap::new();
            }
        };
        let mut users = BTreeMap::new();
        for (number, line) in text.lines().enumerate().filter(|(_, line)| !line.is_empty()) {
            match line
                .split_once(':')
                .filter(|(name, password)| !name.is_empty() && !password.is_empty())
            {
                Some((name, password)) => {
                    if users.insert(name.to_owned(), password.to_owned()).is_some() {
                        problem(format!("line {} names {name} again", number + 1));
                    }
                }
                None => problem(format!("line {} has no name and password", number + 1)),
            }
        }
        users
    }

    fn value(&self, name: &str) -> &Value {
        &self.values.get(name).unwrap_or_else(|| panic!("`{name}` is not set")).0
    }

    fn number(&self, name: &str) -> u64 {
        match self.value(name) {
            Value::Number(number) => *number,
            other => panic!("`{name}` is {other}, not a number"),
        }
    }

    fn numbers(&self) -> BTreeMap<&'static str, u64> {
        let numbers = self.settings().filter_map(|(setting, value)| match value {
            Some((Value::Number(number), _)) if setting.section != "node" => {
                Some((setting.full_name, *number))
            }
            _ => None,
        });
        numbers.collect()
    }

    /// The value of a setting that is an address and has a default.
    pub fn address(&self, name: &str) -> Address {
        match self.value(name) {
            Value::Address(address) => address.clone(),
            other => panic!("`{name}` is {other}, not an address"),
        }
    }

    fn text(&self, name: &str) -> &str {
        match self.value(name) {
            Value::Text(text) => text,
            other => panic!("`{name}` is {other}, not a text"),
        }
    }

    fn list(&self, name: &str) -> &[String] {
        match self.values.get(name) {
            Some((Value::List(items), _)) => items,
            _ => &[],
        }
    }

    fn cluster(&self) -> u128 {
        match self.value("cluster.id") {
            Value::Cluster(id) => *id,
            other => panic!("`cluster.id` is {other}"),
        }
    }

    fn peers(&self) -> &BTreeMap<u64, Address> {
        match self.value("cluster.peers") {
            Value::Peers(peers) => peers,
            other => panic!("`cluster.peers` is {other}"),
        }
    }

    /// A path: one from the file or a default is relative to the file, any other to where we are.
    pub fn path(&self, name: &str) -> Option<PathBuf> {
        let (value, origin) = self.values.get(name)?;
        let Value::Text(text) = value else { panic!("`{name}` is {value}, not a path") };
        match origin {
            Origin::Default | Origin::File(_) | Origin::Derived(_) => {
                Some(self.directory.join(text))
            }
            Origin::Variable(_) | Origin::Flag(_) => Some(PathBuf::from(text)),
        }
    }
}

/// Explains why a file is not valid TOML.
pub fn not_toml(file: &str, source: &str, error: &toml::de::Error) -> Problem {
    let span = error.span().unwrap_or(0..0);
    lookalike(file, source, span.start).unwrap_or_else(|| {
        let what = format!("{file} is not valid TOML: {}", error.message());
        Problem::new(what).at(Place::new(file, source, span, ""))
    })
}

/// A secret's file without the line end that editors add.
fn read_secret(path: &Path) -> Result<String, String> {
    let text = text::read(path).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => "there is no such file".to_owned(),
        _ => error.to_string(),
    })?;
    let secret = text.trim_end_matches(['\r', '\n']);
    if secret.is_empty() { Err("is empty".into()) } else { Ok(secret.to_owned()) }
}
