//! Flags of the commands that talk to a cluster.

use crate::address::Address;
use client::{Client, Command, Options};
use kit::cli::report::{Exit, Failed, shell_word};
use std::path::PathBuf;
use std::time::Duration;

pub use kit::cli::units::parse_duration as duration;

/// How to reach the cluster.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Connection")]
pub struct Connect {
    /// A node's address for Redis clients: HOST:PORT, redis://[USER:PASSWORD@]HOST:PORT, or
    /// rediss://… for TLS. Repeat the flag or use commas for several nodes
    /// [default: UNDERPIN_ENDPOINT, or 127.0.0.1:6379]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    endpoint: Vec<String>,
    /// The user to log in as [default: UNDERPIN_USER, or `default`]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// A file that holds the password [default: the password in UNDERPIN_PASSWORD]
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// For TLS: the certificate of the authority that signed the nodes' certificates [default: UNDERPIN_CA_FILE]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// For TLS: this client's certificate, if nodes ask for one; its key lies beside it as *.key
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// How long a request may take, retries included
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = duration)]
    timeout: Duration,
}

impl Connect {
    /// The client's options.
    pub fn options(&self, bucket: u8) -> Result<Options, Failed> {
        let addresses = self.addresses()?;
        let login = addresses.iter().find(|address| address.password.is_some());
        let password = match &self.password_file {
            Some(path) => Some(crate::text::read_password(path)?),
            None => login
                .and_then(|login| login.password.clone())
                .or_else(|| std::env::var("UNDERPIN_PASSWORD").ok()),
        };
        let timeout = self.timeout;
        let user = self.user.clone().or_else(|| login.and_then(|login| login.user.clone()));
        let user = user.or_else(|| std::env::var("UNDERPIN_USER").ok());
        let user = user.filter(|user| !user.is_empty());
        let ca_file = self.ca_file.clone();
        let ca_file = ca_file.or_else(|| std::env::var_os("UNDERPIN_CA_FILE").map(PathBuf::from));
        let certificate =
            self.certificate.clone().map(|path| (path.clone(), path.with_extension("key")));
        Ok(Options {
            user,
            ca_file,
            certificate,
            password,
            bucket,
            timeout,
            ..Options::new(addresses.iter().map(Address::client_endpoint))
        })
    }

    /// A client.
    pub fn client(&self, bucket: u8) -> Result<Client, Failed> {
        Ok(Client::new(self.options(bucket)?))
    }

    /// How long a request may take.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Whether `--endpoint` was given.
    pub fn has_endpoint_flag(&self) -> bool {
        !self.endpoint.is_empty()
    }

    /// The endpoints in `--endpoint` or `UNDERPIN_ENDPOINT`, as they were written.
    pub fn named_endpoints(&self) -> Vec<String> {
        if self.has_endpoint_flag() {
            return self.endpoint.clone();
        }
        let variable = std::env::var("UNDERPIN_ENDPOINT").unwrap_or_default();
        let named = variable.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty());
        named.map(str::to_owned).collect()
    }

    /// The connection flags that were given, each after a space and without any password. Advice
    /// ends with them, so that a pasted command reaches the same cluster.
    pub fn flags(&self) -> String {
        let addresses = self.addresses().ok().filter(|_| self.has_endpoint_flag());
        let addresses = addresses.unwrap_or_default();
        let endpoints: Vec<String> = addresses.iter().map(Address::client_endpoint).collect();
        let user = self.user.clone().or_else(|| addresses.iter().find_map(|it| it.user.clone()));
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let flags = [
            ("endpoint", Some(endpoints.join(",")).filter(|all| !all.is_empty())),
            ("user", user),
            ("password-file", path(&self.password_file)),
            ("ca-file", path(&self.ca_file)),
            ("certificate", path(&self.certificate)),
        ];
        let given = flags.into_iter().filter_map(|(name, value)| Some((name, value?)));
        given.map(|(name, value)| format!(" --{name} {}", shell_word(&value))).collect()
    }

    fn addresses(&self) -> Result<Vec<Address>, Failed> {
        let mut endpoints = self.named_endpoints();
        if endpoints.is_empty() {
            endpoints.push("127.0.0.1:6379".to_owned());
        }
        endpoints.iter().map(|endpoint| address(endpoint)).collect()
    }
}

/// The port of another listener ("http", "zookeeper") of the node that `client` reaches, if it has one.
pub fn listener_port(client: &mut Client, listener: &str) -> Result<Option<u16>, Failed> {
    // A user without the rule would get `server` alone without the ports. This way it hears the refusal.
    let info = client.call(&Command::read(["INFO", "server", "cpu"])).map_err(Failed::call)?;
    let field = format!("{listener}_port:");
    let mut lines = info.text().unwrap_or_default().lines();
    Ok(lines.find_map(|line| line.strip_prefix(&field)?.parse().ok()))
}

/// Parses one endpoint. An error never repeats text that may hold a password.
fn address(text: &str) -> Result<Address, Failed> {
    let wrong =
        |why: String| Failed::new(Exit::Usage, why).help("an endpoint is, for example, db1:6379");
    if !text.contains("://") {
        if text.contains('@') {
            return Err(wrong("an endpoint with a password must begin with redis://".into()));
        }
        check_host_and_port(text).map_err(wrong)?;
        return Address::parse(&format!("redis://{text}"));
    }
    let address = Address::parse(text)?;
    match address.database {
        None | Some(0) => Ok(address),
        Some(database) => {
            Err(Failed::new(Exit::Usage, format!("the endpoint selects database {database}"))
                .help("remove it from the URL; commands on keys select one with --bucket"))
        }
    }
}

/// Accepts `host:port`, `1.2.3.4:5` and `[::1]:5`.
fn check_host_and_port(text: &str) -> Result<(), String> {
    let wrong = || format!("`{text}` is not an address of the form host:port");
    let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
    let bracketed = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    if bracketed.map_or(host.is_empty() || host.contains(':'), str::is_empty) {
        return Err(wrong());
    }
    port.parse::<u16>().map(drop).map_err(|_| format!("`{port}` is not a port (0 to 65535)"))
}
