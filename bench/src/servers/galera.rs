//! Three MariaDB servers in a Galera cluster, each of which flushes its log at every commit.

use std::path::Path;
use std::process::Command;
use std::time::Duration;
use underpin_e2e::files::succeed;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::wait;

const PROVIDER: &str = "/usr/lib/galera/libgalera_smm.so";

/// The running cluster. Its user `root` has no password.
pub struct Galera {
    /// Where each node takes clients.
    pub ports: Vec<u16>,
    /// The servers.
    pub processes: Vec<Process>,
    _folder: Folder,
}

impl Galera {
    /// Starts the nodes one after the other, and waits until each has the cluster's state.
    pub fn start() -> Galera {
        // Each node has a port for clients, for the group, for increments and for a full copy.
        let (folder, first) = (Folder::new("galera"), place::ports(12));
        let ports = vec![first, first + 4, first + 8];
        let start = |&port: &u16| {
            let (data, settings) =
                (folder.join(&format!("data-{port}")), folder.join(&format!("{port}.cnf")));
            let group = if port == first { String::new() } else { address(first + 1) };
            let text = format!("[mysqld]\ndatadir={}\n{}", data.display(), options(port, &group));
            std::fs::write(&settings, text).expect("the settings of a node");
            let mut install = Command::new("mariadb-install-db");
            install.args(["--no-defaults", "--user=root", "--skip-test-db"]);
            install.arg("--auth-root-authentication-method=normal");
            succeed(install.arg(format!("--datadir={}", data.display())));
            if port == first {
                return serve(&folder, port, &settings);
            }
            // The nodes are new and equal, so a joiner may claim to have the cluster's state.
            let [id, last] = ["wsrep_cluster_state_uuid", "wsrep_last_committed"]
                .map(|name| status(first, name).expect("the first node answers"));
            let state = format!("version: 2.1\nuuid: {id}\nseqno: {last}\nsafe_to_bootstrap: 0\n");
            std::fs::write(data.join("grastate.dat"), state).expect("the state of a node");
            serve(&folder, port, &settings)
        };
        Galera { processes: ports.iter().map(start).collect(), ports, _folder: folder }
    }
}

fn serve(folder: &Folder, port: u16, settings: &Path) -> Process {
    let mut server = Command::new("mariadbd");
    server.arg(format!("--defaults-file={}", settings.display()));
    let process = Process::start(&mut server, &folder.join(&format!("{port}.log")));
    wait::until("a Galera node to be synced", Duration::from_secs(60), || {
        status(port, "wsrep_local_state_comment").filter(|state| state == "Synced")
    });
    process
}

fn status(port: u16, name: &str) -> Option<String> {
    let mut client = Command::new("mariadb");
    client.args(["--no-defaults", "-h127.0.0.1", "-uroot", &format!("-P{port}"), "-Ne"]);
    let output = client.arg(format!("SHOW STATUS LIKE '{name}'")).output().ok()?;
    Some(String::from_utf8_lossy(&output.stdout).split_whitespace().nth(1)?.to_owned())
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

fn options(port: u16, group: &str) -> String {
    let [own, increments, copies] = [1, 2, 3].map(|offset| address(port + offset));
    format!(
        "user=root\nbind_address=127.0.0.1\nport={port}\nsocket=its.sock\n\
         innodb_flush_log_at_trx_commit=1\ninnodb_buffer_pool_size=512M\n\
         innodb_autoinc_lock_mode=2\nbinlog_format=ROW\n\
         wsrep_on=ON\nwsrep_provider={PROVIDER}\nwsrep_slave_threads=4\n\
         wsrep_cluster_address=gcomm://{group}\nwsrep_node_address={own}\n\
         wsrep_sst_receive_address={copies}\nwsrep_sst_method=skip\n\
         wsrep_provider_options=\"gmcast.listen_addr=tcp://{own};ist.recv_addr={increments}\"\n"
    )
}
