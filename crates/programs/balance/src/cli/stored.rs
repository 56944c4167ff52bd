//! A configuration that a cluster holds, in a key or in its tree, so that all balancers have the same.

use crate::source::Source;
use client::{Client, Command};
use cmdline::tree;
use kit::cli::report::{Exit, Failed};
use std::sync::{Arc, Mutex, PoisonError};

/// Asks the cluster for the text, and waits for it.
type Fetch = dyn FnMut() -> Result<String, Failed> + Send;

/// A text in a cluster.
pub struct Stored {
    name: String,
    fetch: Arc<Mutex<Fetch>>,
}

impl Stored {
    /// The value of a key.
    pub fn key(mut client: Client, key: &str) -> Stored {
        let get = Command::read(["GET", key]);
        let fetch = move || {
            let value = client.call(&get).map_err(Failed::call)?;
            value.text().map(str::to_owned).ok_or_else(|| {
                Failed::new(Exit::No, "there is no such key, or it holds no text")
                    .help("write it: underpin kv put KEY - < FILE")
            })
        };
        Stored { name: format!("the key \"{key}\""), fetch: Arc::new(Mutex::new(fetch)) }
    }

    /// The data of a node of the tree.
    pub fn path(connect: tree::Connect, path: &str) -> Stored {
        let (name, path) = (format!("the path {path}"), path.to_owned());
        let mut session = None;
        let fetch = move || {
            // A session that fails is not kept: the next one may be at another node.
            let mut client = session.take().map_or_else(|| connect.client(), Ok)?;
            let (data, _) = client.get(&path).map_err(|error| tree::failed(&path, error))?;
            session = Some(client);
            String::from_utf8(data).map_err(|_| Failed::new(Exit::No, "its data are not UTF-8"))
        };
        Stored { name, fetch: Arc::new(Mutex::new(fetch)) }
    }
}

impl Source for Stored {
    fn name(&self) -> String {
        self.name.clone()
    }

    async fn read(&self) -> Result<String, String> {
        let fetch = Arc::clone(&self.fetch);
        let fetch = move || fetch.lock().unwrap_or_else(PoisonError::into_inner)();
        let fetched =
            tokio::task::spawn_blocking(fetch).await.map_err(|error| error.to_string())?;
        fetched.map_err(|Failed { what, lines, .. }| {
            let more = lines.into_iter().map(|(_, line)| line);
            let all: Vec<String> = std::iter::once(what).chain(more).collect();
            format!("cannot read {}: {}", self.name, all.join("; "))
        })
    }
}
