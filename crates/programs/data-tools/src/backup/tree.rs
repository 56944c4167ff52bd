//! How backups and restores reach the coordination tree.

use super::tree_restore::{BELOW_EPHEMERAL, OVER_QUOTA};
use super::tree_stats::{Stats, lost};
use client::Options;
use client::tree::{TreeClient, TreeError, code, four_letters};
use cmdline::session::Session;
use kit::cli::report::{Exit, Failed};
use std::net::TcpStream;
use std::time::Duration;

/// How the tree is reached.
#[derive(Clone, Debug)]
pub struct Access {
    /// The cluster, if its HTTP port leads to the tree. The endpoints are then not needed.
    pub through_http: Option<Options>,
    /// Where, in the order in which it is tried.
    pub endpoints: Vec<String>,
    /// Who one is: `digest:USER:PASSWORD`.
    pub proofs: Vec<String>,
    /// How long an answer may take.
    pub timeout: Duration,
}

/// The scheme with which an administrator of the cluster passes all access lists.
const ADMINISTRATOR: &str = "underpin-administrator";

impl Access {
    /// The way of an administrator, which is the only one into a closed cluster.
    pub fn over_http(options: &Options) -> Access {
        let (through_http, timeout) = (Some(options.clone()), options.timeout);
        Access { through_http, endpoints: Vec::new(), proofs: Vec::new(), timeout }
    }

    /// Fails if an endpoint belongs to another cluster, or to a real ZooKeeper.
    pub fn check_cluster(&self, cluster: &str) -> Result<(), Failed> {
        for endpoint in &self.endpoints {
            let ask = |word| four_letters(endpoint, word, self.timeout).unwrap_or_default();
            let (id, server) = (ask("clid"), ask("srvr"));
            let id = id.trim();
            let is_id = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
            let what = match (is_id, server.contains("version:")) {
                (true, _) if id == cluster => continue,
                (true, _) => format!("{endpoint} belongs to cluster {id}, not to {cluster}"),
                (false, true) => format!("{endpoint} is not a node of this cluster"),
                // It is down, which `open` reports unless another endpoint answers.
                (false, false) => continue,
            };
            return Err(Failed::new(Exit::Conflict, what)
                .help("name this cluster's nodes with --zookeeper; nothing was changed"));
        }
        Ok(())
    }

    /// Connects and logs in.
    pub fn open(&self) -> Result<TreeClient, Failed> {
        self.with_any_node(Access::open_first)
    }

    /// Tries the nodes in turn. One that is cut off from its peers accepts connections, so only a
    /// session shows whether it is of use.
    fn with_any_node<T>(&self, open: impl Fn(&Access) -> Result<T, Failed>) -> Result<T, Failed> {
        let Some(options) = self.through_http.as_ref().filter(|it| it.endpoints.len() > 1) else {
            return open(self);
        };
        let open_at = |endpoint: &String| {
            let options = Options { endpoints: vec![endpoint.clone()], ..options.clone() };
            open(&Access { through_http: Some(options), ..self.clone() })
        };
        let mut endpoints = options.endpoints.clone();
        let first = endpoints.iter().position(|it| !options.is_silent(it));
        endpoints.rotate_left(first.unwrap_or(0));
        let mut opened = open_at(&endpoints[0]);
        for endpoint in &endpoints[1..] {
            if matches!(opened, Err(Failed { exit: Exit::Unavailable, .. })) {
                opened = open_at(endpoint);
            }
        }
        opened
    }

    fn open_first(&self) -> Result<TreeClient, Failed> {
        self.log_in(match &self.through_http {
            Some(options) => TreeClient::over(tunnel(options)?, self.timeout),
            None => TreeClient::open(&self.endpoints, self.timeout),
        })
    }

    fn log_in(&self, client: Result<TreeClient, TreeError>) -> Result<TreeClient, Failed> {
        let mut client = client.map_err(|error| {
            failed("/", error).help(
                "name its nodes with --zookeeper or UNDERPIN_ZOOKEEPER, or leave it out: --without-tree",
            )
        })?;
        for proof in &self.proofs {
            let parts = proof.split_once(':').ok_or_else(|| {
                Failed::new(
                    Exit::Usage,
                    "a login to the tree must have the form SCHEME:CREDENTIALS",
                )
                .help("write, for example, digest:super:secret")
            })?;
            client.add_auth(parts.0, parts.1).map_err(|error| failed("/", error))?;
        }
        Ok(client)
    }

    /// Two sessions for reading all nodes. Over HTTP, no access list holds an administrator back.
    pub(super) fn open_to_read(&self) -> Result<(TreeClient, Stats), Failed> {
        self.with_any_node(Access::open_both)
    }

    fn open_both(&self) -> Result<(TreeClient, Stats), Failed> {
        let mut client = self.open()?;
        let mut is_administrator = self.through_http.is_some();
        match is_administrator.then(|| client.add_auth(ADMINISTRATOR, "")) {
            None | Some(Ok(())) => {}
            // A cluster without passwords ends the connection.
            Some(Err(TreeError::Refused(_))) => (client, is_administrator) = (self.open()?, false),
            Some(Err(error)) => return Err(failed("/", error)),
        }
        Ok((client, self.open_stats(is_administrator)?))
    }

    fn open_stats(&self, is_administrator: bool) -> Result<Stats, Failed> {
        let greet = |stream: TcpStream| {
            Ok((TreeClient::over(stream.try_clone().map_err(lost)?, self.timeout)?, stream))
        };
        let mut greeted = match &self.through_http {
            Some(options) => greet(tunnel(options)?),
            None => Err(TreeError::Unreachable(Vec::new())),
        };
        for endpoint in self.endpoints.iter().filter(|_| self.through_http.is_none()) {
            let connect = || client::tcp::connect(endpoint, self.timeout).map_err(lost);
            greeted = greeted.or_else(|_| greet(connect()?));
        }
        let (client, stream) = greeted.map_err(|error| failed("/", error))?;
        let mut client = self.log_in(Ok(client))?;
        if is_administrator {
            client.add_auth(ADMINISTRATOR, "").map_err(|error| failed("/", error))?;
        }
        Stats::new(client, stream, self.timeout).map_err(|error| failed("/", lost(error)))
    }
}

fn tunnel(options: &Options) -> Result<TcpStream, Failed> {
    let refused = || Failed::new(Exit::Unavailable, "the node does not lead to the tree");
    upgrade(options)?.ok_or_else(refused)
}

/// A connection to the tree through the HTTP port, if the user's rights allow it.
pub fn upgrade(options: &Options) -> Result<Option<TcpStream>, Failed> {
    Session::new(options.clone()).upgrade("/v1/tree/session", "zookeeper")
}

/// What a request about a node came to.
pub fn failed(path: &str, error: TreeError) -> Failed {
    match error {
        TreeError::Refused(code::NO_AUTH) => {
            Failed::new(Exit::Denied, format!("the access list of {path} does not allow it")).help(
                "authenticate as a user with all rights: digest:super:PASSWORD in --auth-file",
            )
        }
        TreeError::Refused(BELOW_EPHEMERAL) => Failed::new(
            Exit::Conflict,
            format!("{path} cannot be created below an ephemeral znode"),
        ),
        TreeError::Refused(OVER_QUOTA) => {
            Failed::new(Exit::Conflict, format!("{path} would exceed a quota"))
        }
        TreeError::Refused(code) => {
            Failed::new(Exit::Usage, format!("{path}: refused with ZooKeeper's code {code}"))
        }
        error => Failed::new(Exit::Unavailable, format!("the tree: {error}")),
    }
}

/// How many children a node ever had, which is what a numbered one is called by. Its stat counts them when
/// they come and when they go.
pub(super) fn number(stat: &client::tree::Stat) -> i32 {
    ((i64::from(stat.cversion) + i64::from(stat.num_children)) / 2) as i32
}

/// Whether the tree has nodes that somebody made.
pub fn any(client: &mut TreeClient) -> Result<bool, Failed> {
    let names = client.children("/").map_err(|error| failed("/", error))?;
    Ok(names.iter().any(|name| name != "zookeeper"))
}
