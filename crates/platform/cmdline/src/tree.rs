//! The flags and errors of commands that use the coordination tree.

use crate::connect::duration;
use client::tree::{TreeClient, TreeError, code, four_letters, is_word_disabled};
use kit::cli::report::{Exit, Failed};
use std::time::Duration;

/// How to reach the tree.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Connection")]
pub struct Connect {
    /// A node's address for ZooKeeper clients. Repeat the option or use commas for several nodes
    /// [default: UNDERPIN_ZOOKEEPER, or 127.0.0.1:2181]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    zookeeper: Vec<String>,
    /// Authenticate: digest:USER:PASSWORD
    #[arg(long, value_name = "LOGIN")]
    pub auth: Vec<String>,
    /// How long to wait for the answer
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub timeout: Duration,
}

impl Connect {
    /// For a command that has these flags among its own.
    pub fn new(zookeeper: &[String], auth: &[String], timeout: Duration) -> Connect {
        Connect { zookeeper: zookeeper.to_vec(), auth: auth.to_vec(), timeout }
    }

    /// The addresses of the flag, of the variable, or the default.
    pub fn endpoints(&self) -> Vec<String> {
        let mut endpoints = self.zookeeper.clone();
        if endpoints.is_empty() {
            let variable = std::env::var("UNDERPIN_ZOOKEEPER").unwrap_or_default();
            let named = variable.split(',').map(str::trim).filter(|name| !name.is_empty());
            endpoints = named.map(str::to_owned).collect();
        }
        if endpoints.is_empty() {
            endpoints.push("127.0.0.1:2181".to_owned());
        }
        endpoints
    }

    /// A client that has proven to be all of these.
    pub fn client(&self) -> Result<TreeClient, Failed> {
        let proofs = proofs(&self.auth)?;
        let client = TreeClient::open(&self.endpoints(), self.timeout);
        let mut client = client.map_err(|error| failed("/", error))?;
        for (scheme, proof) in proofs {
            client.add_auth(&scheme, &proof).map_err(|error| failed("/", error))?;
        }
        Ok(client)
    }

    /// What the first server says that answers.
    pub fn word(&self, word: &str) -> Result<String, Failed> {
        let mut tried = Vec::new();
        for endpoint in self.endpoints() {
            match four_letters(&endpoint, word, self.timeout) {
                Ok(said) if is_word_disabled(&said) => {
                    let what = format!("{endpoint} does not answer `{word}`");
                    return Err(Failed::new(Exit::Usage, what)
                        .help("set [zookeeper] words = \"all\" on the servers"));
                }
                Ok(said) => return Ok(said),
                Err(why) => tried.push((endpoint, why)),
            }
        }
        Err(failed("/", TreeError::Unreachable(tried)))
    }
}

/// Schemes, each with its proof.
pub fn proofs(given: &[String]) -> Result<Vec<(String, String)>, Failed> {
    let split = |proof: &String| match proof.split_once(':') {
        Some((scheme, proof)) => Ok((scheme.to_owned(), proof.to_owned())),
        None => Err(Failed::new(Exit::Usage, format!("`{proof}` proves nothing"))
            .help("write, for example, digest:ann:secret")),
    };
    given.iter().map(split).collect()
}

/// The path of a child.
pub fn below(path: &str, name: &str) -> String {
    if path == "/" { format!("/{name}") } else { format!("{path}/{name}") }
}

/// What a client's request about `path` came to.
pub fn failed(path: &str, error: TreeError) -> Failed {
    match error {
        TreeError::Unreachable(tried) => {
            let failed = Failed::new(Exit::Unavailable, "cannot reach the tree");
            let lines = tried.into_iter().enumerate();
            lines
                .fold(failed, |failed, (n, (endpoint, why))| {
                    failed.line(if n == 0 { "tried" } else { "" }, format!("{endpoint}   {why}"))
                })
                .help("name its nodes with --zookeeper or UNDERPIN_ZOOKEEPER")
        }
        TreeError::Lost(why) => Failed::new(Exit::Unknown, format!("outcome unknown: {why}"))
            .help("check the outcome before trying again"),
        TreeError::Refused(code) => {
            let (exit, what) = match code {
                code::NO_NODE => (Exit::No, format!("there is no node {path}")),
                code::NO_AUTH => {
                    (Exit::Denied, format!("the access list of {path} does not allow it"))
                }
                code::BAD_VERSION => (Exit::Conflict, format!("{path} has another version")),
                code::NODE_EXISTS => (Exit::Conflict, format!("there is a node {path} already")),
                code::NOT_EMPTY => (Exit::Conflict, format!("{path} has children")),
                -7 => (Exit::Unavailable, "the cluster is overloaded or its disk is full".into()),
                -8 => (Exit::Usage, format!("`{path}` is not a valid path, or may not be changed")),
                -125 => (Exit::Conflict, format!("the quota above {path} is used up")),
                code => (Exit::Usage, format!("{path}: refused with ZooKeeper's code {code}")),
            };
            let failed = Failed::new(exit, what);
            match code {
                code::NO_AUTH => failed.help("authenticate with --auth digest:USER:PASSWORD"),
                code::NOT_EMPTY => failed.help("--recursive deletes them too"),
                _ => failed,
            }
        }
    }
}
